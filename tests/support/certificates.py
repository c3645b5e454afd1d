"""A certificate authority for tests."""

from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

PEM = serialization.Encoding.PEM
_SIGNS_CERTIFICATES = x509.KeyUsage(
    key_cert_sign=True, crl_sign=True, digital_signature=False, content_commitment=False, key_encipherment=False,
    data_encipherment=False, key_agreement=False, encipher_only=False, decipher_only=False,
)  # fmt: skip
"""Python refuses a CA without this extension and without key identifiers."""


def _name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])


def _written(path: Path, content: bytes) -> Path:
    path.write_bytes(content)
    return path


def key_pem(key: ec.EllipticCurvePrivateKey, passphrase: bytes | None = None) -> bytes:
    """Return ``key`` in PEM format."""
    lock = serialization.BestAvailableEncryption(passphrase) if passphrase else serialization.NoEncryption()
    return key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, lock)


class Authority:
    """A CA that creates certificates.

    :ivar path: its own certificate, in ``place``. All other files are written there, too.
    """

    def __init__(self, place: Path, name: str = "an authority", *, has_key_usage: bool = True) -> None:
        """
        :param has_key_usage: ``False``: Python refuses the CA.
        """
        place.mkdir(parents=True, exist_ok=True)
        self._place = place
        self._name = _name(name)
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._made = 0
        now = datetime.now(UTC)
        draft = (
            self._draft(self._name, self._key, now - timedelta(days=1), now + timedelta(days=10))
            .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(self._key.public_key()), critical=False)
        )
        if has_key_usage:
            draft = draft.add_extension(_SIGNS_CERTIFICATES, critical=True)
        self.certificate = draft.sign(self._key, hashes.SHA256())
        self.path = _written(place / f"{name.replace(' ', '-')}.pem", self.certificate.public_bytes(PEM))

    def signed(
        self, *names: str, common_name: str = "", begins_days: float = -1, ends_days: float = 5, key: Any = None
    ) -> tuple[Path, Path]:
        """Create a certificate for DNS names, IP or e-mail addresses; return the paths of its chain and its key.

        :param begins_days: days from now. :param ends_days: days from now. :param key: ``None``: a new one, on P-256.
        """
        key, now = key or ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
        subject = _name(common_name or (names[0] if names else "nobody"))
        draft = self._draft(subject, key, now + timedelta(days=begins_days), now + timedelta(days=ends_days))
        if names:
            draft = draft.add_extension(x509.SubjectAlternativeName([_general(each) for each in names]), critical=False)
        certificate = draft.sign(self._key, hashes.SHA256())
        self._made += 1
        stem = self._place / f"{self.path.stem}-{self._made}"
        chain = certificate.public_bytes(PEM) + self.certificate.public_bytes(PEM)
        return _written(stem.with_suffix(".crt"), chain), _written(stem.with_suffix(".key"), key_pem(key))

    def _draft(
        self, subject: x509.Name, key: ec.EllipticCurvePrivateKey, begins: datetime, ends: datetime
    ) -> x509.CertificateBuilder:
        return (
            x509.CertificateBuilder()
            .subject_name(subject)
            .issuer_name(self._name)
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(begins)
            .not_valid_after(ends)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), critical=False)
        )


def _general(name: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(name))
    except ValueError:
        return x509.RFC822Name(name) if "@" in name else x509.DNSName(name)
