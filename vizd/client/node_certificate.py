"""Reads the certificate of a node and its key for gRPC, in all forms in which the daemon reads its own."""

import ssl
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TypeVar

from vizd.access.certificates import certificates_pem, check_key_matches, key_pem
from vizd.util.text_file import to_utf8

__all__ = ["read_chain_and_key"]

T = TypeVar("T")


def read_chain_and_key(cert: Path, key: Path) -> tuple[bytes, bytes]:
    """Return the certificate with its chain, and its key, both in PEM format.

    :raises ValueError: a file is invalid, or ``key`` does not belong to ``cert``.
    """
    try:
        chain = _naming_file(certificates_pem, cert)
        private_key = _naming_file(key_pem, key)
        _naming_file(partial(check_key_matches, cert), key)
    except ValueError as error:
        # OpenSSL and gRPC accept a few forms that the daemon refuses for its own files, such as a TRUSTED CERTIFICATE.
        if _openssl_accepts(cert, key):
            return to_utf8(cert.read_bytes()), to_utf8(key.read_bytes())
        raise ValueError(f"{str(cert)!r} and {str(key)!r} are not a PEM certificate and its key: {error}") from None
    return chain, private_key


def _naming_file(read: Callable[[Path], T], path: Path) -> T:
    """Return ``read(path)``. Its ``ValueError`` calls the file "it", and gets the name of the file in front."""
    try:
        return read(path)
    except ValueError as error:
        raise ValueError(f"{path.name}: {error}") from None


def _openssl_accepts(cert: Path, key: Path) -> bool:
    try:
        # Without a function for the password, OpenSSL asks for one in the terminal.
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(cert, key, password=lambda: "")
    except OSError:
        return False
    return True
