"""Read and check the certificates and private keys in PEM files, before a port is opened with them."""

import re
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes, PublicKeyTypes
from cryptography.x509.oid import NameOID, PublicKeyAlgorithmOID
from OpenSSL import SSL

from vizd.util.text_file import decode_text, read_limited

__all__ = [
    "certificates_pem",
    "check_key_belongs",
    "check_key_matches",
    "encode_key",
    "grpc_key_problem",
    "host_name_of",
    "invalid_authority",
    "key_pem",
    "parse_certificates",
    "parse_key",
    "period_problem",
    "read_certificates",
    "read_key",
    "standard_certificates",
    "use_chain",
    "validity_warning",
    "why_worse",
]

MAX_PEM_BYTES = 1 << 20
"""A bundle of all public CAs has a quarter of that."""
_CERTIFICATE_ADVICE = "use a file with certificates in PEM format"
_KIND_ADVICE = "use RSA, or ECDSA on P-256 or P-384"
_KEY_ADVICE = "use a file with a private key in PEM format, without a passphrase"
_GRPC_CURVES = (ec.SECP256R1, ec.SECP384R1)
"""The elliptic curves with which nodes can connect over gRPC: P-256 and P-384."""
_TRUSTED_CERTIFICATE = re.compile(r"-----BEGIN TRUSTED CERTIFICATE-----[^-]*-----END TRUSTED CERTIFICATE-----")
"""OpenSSL's own form of a certificate with trust settings. gRPC reads it, but ``cryptography`` skips it."""


def read_certificates(path: Path) -> list[x509.Certificate]:
    """Return the certificates in the file; there is at least one.

    :raises ValueError: the file cannot be used; the message contains the reason and what to use instead.
    """
    return parse_certificates(_read_pem(path, _CERTIFICATE_ADVICE))


def parse_certificates(text: str) -> list[x509.Certificate]:
    """The same as ``read_certificates``, for the text of a file."""
    try:
        return x509.load_pem_x509_certificates(text.encode())
    except ValueError, x509.InvalidVersion:
        raise ValueError(f"it contains no certificate, or a damaged one; {_CERTIFICATE_ADVICE}") from None


def read_key(path: Path) -> PrivateKeyTypes:
    """Return the private key in the file.

    :raises ValueError: the file cannot be used; the message contains the reason and what to use instead, but
        nothing of the key.
    """
    return parse_key(_read_pem(path, _KEY_ADVICE))


def parse_key(text: str) -> PrivateKeyTypes:
    """The same as ``read_key``, for the text of a file."""
    try:
        return serialization.load_pem_private_key(text.encode(), password=None)
    except TypeError:
        raise ValueError(f"the key is protected by a passphrase; {_KEY_ADVICE}") from None
    except Exception:
        # Usually a ValueError or an UnsupportedAlgorithm.
        raise ValueError(f"it contains no private key, or a damaged one; {_KEY_ADVICE}") from None


def certificates_pem(path: Path) -> bytes:
    """Return the certificates in the file in the standard form of PEM. gRPC cannot read indented lines, for example.

    :raises ValueError: the file cannot be used, as in ``read_certificates``.
    """
    return standard_certificates(_read_pem(path, _CERTIFICATE_ADVICE))


def standard_certificates(text: str) -> bytes:
    """The same as ``certificates_pem``, for the text of a file."""
    blocks = [certificate.public_bytes(serialization.Encoding.PEM) for certificate in parse_certificates(text)]
    blocks += [block.encode() for block in _TRUSTED_CERTIFICATE.findall(text)]
    return b"\n".join(blocks)


def key_pem(path: Path) -> bytes:
    """Return the private key in the file in the standard form of PEM.

    :raises ValueError: the file cannot be used, as in ``read_key``.
    """
    return encode_key(read_key(path))


def encode_key(key: PrivateKeyTypes) -> bytes:
    """Return a private key in the standard form of PEM."""
    return key.private_bytes(
        encoding=serialization.Encoding.PEM,
        format=serialization.PrivateFormat.PKCS8,
        encryption_algorithm=serialization.NoEncryption(),
    )


def grpc_key_problem(path: Path) -> str | None:
    """Return a message if gRPC cannot use the kind of key of the first certificate in the file, else ``None``.

    :raises ValueError: the file cannot be used.
    """
    certificate = read_certificates(path)[0]
    key = _public_key_of(certificate)
    if isinstance(key, ec.EllipticCurvePublicKey):
        if isinstance(key.curve, _GRPC_CURVES):
            return None
        kind = f"ECDSA on {key.curve.name}"
    elif isinstance(key, rsa.RSAPublicKey):
        if certificate.public_key_algorithm_oid != PublicKeyAlgorithmOID.RSASSA_PSS:
            return None
        kind = "RSA-PSS"
    else:
        # Such as "Ed25519".
        kind = type(key).__name__.removesuffix("PublicKey")
    return f"{path}: the key of the certificate is {kind}, with which nodes cannot connect over gRPC: {_KIND_ADVICE}"


def check_key_matches(certificates: Path, key: Path) -> None:
    """Check that ``key`` belongs to the first of ``certificates``.

    :raises ValueError: it does not, or one of the files cannot be used.
    """
    first_certificate = read_certificates(certificates)[0]
    check_key_belongs(read_key(key), first_certificate, certificates)


def check_key_belongs(key: PrivateKeyTypes, certificate: x509.Certificate, path: Path) -> None:
    """Check that ``key`` belongs to ``certificate``, which is the first one in the file ``path``.

    :raises ValueError: it does not, or the kind of the certificate's key is not supported.
    """
    if _public_key_bytes(_public_key_of(certificate)) != _public_key_bytes(key.public_key()):
        raise ValueError(
            f"it is not the key of the first certificate in {str(path)!r};"
            " use its key, and put the certificates of the CAs last"
        )


def use_chain(context: SSL.Context, chain: Sequence[x509.Certificate], key: PrivateKeyTypes) -> None:
    """Make the connections of ``context`` present ``chain``, which starts with the certificate of ``key``.

    :raises ValueError: OpenSSL refuses them.
    """
    own_certificate, *ca_certificates = chain
    try:
        context.use_certificate(own_certificate)
        for ca_certificate in ca_certificates:
            context.add_extra_chain_cert(ca_certificate)
        # There are more kinds of keys than pyOpenSSL declares. pyOpenSSL checks the kind itself.
        context.use_privatekey(key)  # type: ignore[arg-type]
    except SSL.Error as error:
        raise ValueError(
            f"OpenSSL refuses the certificate or its key ({error}); use a certificate with its own key:"
            " RSA of at least 2048 bits, or ECDSA on P-256 or P-384"
        ) from None


def host_name_of(certificate: x509.Certificate) -> str | None:
    """Return a host name or address that the certificate is valid for, or ``None``.

    A wildcard is valid for any label, so ``*.example.org`` gives ``demo.example.org``.
    """
    try:
        alternatives = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        common_names = certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
        hosts = [str(name.value) for name in common_names]
    else:
        hosts = [name.replace("*", "demo") for name in alternatives.get_values_for_type(x509.DNSName)]
        hosts += [str(address) for address in alternatives.get_values_for_type(x509.IPAddress)]
    return hosts[0] if hosts else None


def validity_warning(path: Path) -> str | None:
    """Return a warning if the chain in the file has expired or is not valid yet, else ``None``.

    :raises ValueError: the file cannot be used.
    """
    own, *authorities = read_certificates(path)
    now = datetime.now(UTC)
    problem = period_problem(own, now) or invalid_authority(authorities, now)
    return f"{path}: {problem}" if problem else None


def period_problem(certificate: x509.Certificate, now: datetime, name: str = "the certificate") -> str | None:
    """Return a clause about ``name`` if the certificate has expired or is not valid yet, else ``None``."""
    if now > certificate.not_valid_after_utc:
        return f"{name} expired at {certificate.not_valid_after_utc:%Y-%m-%dT%H:%M:%SZ}"
    if now < certificate.not_valid_before_utc:
        return f"{name} is not valid before {certificate.not_valid_before_utc:%Y-%m-%dT%H:%M:%SZ}"
    return None


def invalid_authority(authorities: Sequence[x509.Certificate], now: datetime) -> str | None:
    """Return a clause about the first CA that has no valid certificate among ``authorities``, else ``None``."""
    valid_subjects = {each.subject for each in authorities if period_problem(each, now) is None}
    for authority in authorities:
        if authority.subject not in valid_subjects:
            return period_problem(authority, now, f"the CA {authority.subject.rfc4514_string()!r}")
    return None


def why_worse(new: list[x509.Certificate], used: list[x509.Certificate], now: datetime) -> str | None:
    """Return why the new chain should not replace the one in use now, or ``None``."""
    problem = period_problem(new[0], now, "the new one")
    if problem is not None:
        return problem
    # Clients may not need the invalid CA of a chain, so it can replace a chain that is invalid too.
    if period_problem(used[0], now) or invalid_authority(used[1:], now):
        return None
    return invalid_authority(new[1:], now)


def _public_key_of(certificate: x509.Certificate) -> PublicKeyTypes:
    """:raises ValueError: the key is damaged, or of a kind that ``cryptography`` does not support."""
    try:
        return certificate.public_key()
    except UnsupportedAlgorithm:
        raise ValueError(f"the certificate has an unsupported kind of key; {_KIND_ADVICE}") from None


def _public_key_bytes(key: PublicKeyTypes) -> bytes:
    return key.public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)


def _read_pem(path: Path, advice: str) -> str:
    """Return the text of a file in PEM format.

    :param advice: what to use instead if the file cannot be read.
    :raises ValueError: the file cannot be read; the message contains the reason and ``advice``.
    """
    return decode_text(read_limited(path, MAX_PEM_BYTES, advice))
