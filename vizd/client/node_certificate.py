"""Reads the certificate of a node and its key for gRPC, in all forms in which the daemon reads its own.

A file can be a pipe, as in ``--tls-key <(secrets get ...)``, which has its content only for the first read.
"""

import os
import ssl
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from vizd.access.certificates import (
    check_key_belongs,
    encode_key,
    parse_certificates,
    parse_key,
    standard_certificates,
)
from vizd.util.text_file import decode_text, read_limited

__all__ = ["read_chain_and_key"]

MAX_FILE_BYTES = 16 << 20
"""Ends the read of an endless pipe or device. A chain has a few kilobytes."""


class _File(NamedTuple):
    """A file that was read."""

    path: Path
    text: str

    @property
    def is_empty(self) -> bool:
        """Whether gRPC would abort the process for an empty key or chain. It reads them only up to a null byte."""
        return not self.text or self.text.startswith("\0")


def read_chain_and_key(cert: Path, key: Path) -> tuple[bytes, bytes]:
    """Return the certificate with its chain, and its key, both in PEM format. Neither is empty.

    :raises ValueError: a file is invalid, or ``key`` does not belong to ``cert``.
    """
    try:
        cert_file = _read(cert)
        key_file = cert_file if key == cert else _read(key)
        return _chain_and_key(cert_file, key_file)
    except ValueError as error:
        raise ValueError(f"{str(cert)!r} and {str(key)!r} are not a PEM certificate and its key: {error}") from None


def _read(path: Path) -> _File:
    """:raises ValueError: the file cannot be read, or is too long."""
    with _naming_file(path):
        content = read_limited(path, MAX_FILE_BYTES, "use a file in PEM format", allows_pipe=True)
    return _File(path, decode_text(content))


def _chain_and_key(cert: _File, key: _File) -> tuple[bytes, bytes]:
    """:raises ValueError: a file is invalid, or ``key`` does not belong to ``cert``."""
    try:
        with _naming_file(cert.path):
            certificates = parse_certificates(cert.text)
        with _naming_file(key.path):
            private_key = parse_key(key.text)
            check_key_belongs(private_key, certificates[0], cert.path)
    except ValueError:
        # OpenSSL and gRPC accept a few forms that the daemon refuses for its own files, such as a TRUSTED CERTIFICATE.
        if not (cert.is_empty or key.is_empty) and _openssl_accepts(cert, key):
            return cert.text.encode(), key.text.encode()
        raise
    return standard_certificates(cert.text), encode_key(private_key)


@contextmanager
def _naming_file(path: Path) -> Iterator[None]:
    """Put the name of the file in front of a ``ValueError``, which calls the file "it"."""
    try:
        yield
    except ValueError as error:
        raise ValueError(f"{path.name}: {error}") from None


def _openssl_accepts(cert: _File, key: _File) -> bool:
    try:
        with _path_for_openssl(cert) as cert_path, _path_for_openssl(key) as key_path:
            # Without a function for the password, OpenSSL asks for one in the terminal.
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(cert_path, key_path, password=lambda: "")
    except OSError:
        return False
    return True


@contextmanager
def _path_for_openssl(file: _File) -> Iterator[Path]:
    """Yield a path with the content of a file. The module ``ssl`` loads a chain and a key only from paths."""
    if file.path.is_file():
        yield file.path
        return
    # A temporary file would write a key to the disk, which the user of a pipe wants to avoid.
    reading, writing = os.pipe()
    # The content may not fit into the pipe, so a thread writes it. Closing the other end first ends that thread.
    with ThreadPoolExecutor(1) as writer, os.fdopen(reading, "rb"):
        writer.submit(_write_and_close, writing, file.text.encode())
        yield Path(f"/dev/fd/{reading}")


def _write_and_close(descriptor: int, content: bytes) -> None:
    with os.fdopen(descriptor, "wb") as pipe:
        pipe.write(content)
