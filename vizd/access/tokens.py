"""Tokens: files with one in each line, which are read again when they change, and a limit for invalid ones.

Tokens are kept as digests, and error messages contain the number of a line instead of its text.
``TokenFile.accepts_header`` is thread-safe.

A valid token is accepted however many invalid ones came from the same address: all clients behind a proxy have one
address, and an attacker must not be able to lock out the others. The length of a token protects it against guessing.
"""

import hashlib
import hmac
import os
import re
import secrets
import stat
import threading
import time
from collections.abc import Callable
from pathlib import Path

from twisted.logger import Logger

from vizd.access.rate_limits import RateLimits, client_network
from vizd.util.text_file import to_utf8

__all__ = ["TokenFile", "FailedTokens"]

_logger = Logger("vizd.tokens")
_failures_logger = Logger("vizd.failures")

MAX_FILE_BYTES = 64 * 1024
MAX_TOKENS = 256
"""One for each person or team. Each received token is compared with all of them, which takes a few microseconds."""
CHECK_EVERY_S = 1.0
"""How often the file is checked for changes. It is only checked when a client sends a token."""
LOG_EVERY_S = 60.0
"""How often the same error of the file is logged."""

_TOKEN = re.compile(rb"[A-Za-z0-9_-]+")
_LINE_END = re.compile(rb"\r\n|\r|\n")
_BEARER = re.compile(r"bearer +([A-Za-z0-9_-]+) *", re.ASCII | re.IGNORECASE)
_FILE_ADVICE = "use a file with one token per line, of letters, digits, - and _"


class TokenFile:
    """The valid tokens: those of the file, or the last ones that could be read from it."""

    def __init__(self, path: Path, monotonic: Callable[[], float] = time.monotonic) -> None:
        """
        :param monotonic: a monotonic clock, in seconds.
        :raises ValueError: the file cannot be used; the message contains the reason and what to use instead.
        """
        self._path = path
        self._monotonic = monotonic
        self._lock = threading.Lock()
        self._checked_s = monotonic()
        self._logged_error: str | None = None
        self._logged_s = 0.0
        self._file_stamp, self._digests = _read_file(path)
        self._issued_digests: tuple[bytes, ...] = ()

    def issue_token(self) -> str:
        """Return a new token for a part of this process. It stays valid until the process ends."""
        token = secrets.token_urlsafe()
        self._issued_digests += (_hash_token(token.encode()),)
        return token

    def accepts_header(self, header: str | None) -> bool:
        """Return whether ``header``, the value of ``Authorization`` (``Bearer T``), contains a valid token.

        The time that this takes does not depend on the tokens.
        """
        self._reload_if_changed()
        found = _BEARER.fullmatch(header or "")
        if not found:
            return False
        digest = _hash_token(found[1].encode())
        is_known = False
        for each in (*self._digests, *self._issued_digests):
            is_known |= hmac.compare_digest(digest, each)
        return is_known

    def _reload_if_changed(self) -> None:
        """Read the file again if it has changed. If another thread is reading it, keep the current tokens."""
        now_s = self._monotonic()
        if now_s - self._checked_s < CHECK_EVERY_S or not self._lock.acquire(blocking=False):
            return
        try:
            self._checked_s = now_s
            if _read_stamp(self._path) == self._file_stamp:
                self._logged_error = None
                return
            self._file_stamp, self._digests = _read_file(self._path)
            self._logged_error = None
            _logger.info("{path} has changed: {count} tokens are valid", path=self._path, count=len(self._digests))
        except (OSError, ValueError) as why:
            self._log_error(getattr(why, "strerror", None) or str(why), now_s)
        finally:
            self._lock.release()

    def _log_error(self, error: str, now_s: float) -> None:
        if error != self._logged_error or now_s - self._logged_s >= LOG_EVERY_S:
            self._logged_error, self._logged_s = error, now_s
            _logger.warn("{path}: {trouble}; the previous tokens stay valid", path=self._path, trouble=error)


def _read_stamp(path: Path) -> tuple[int, ...]:
    return _make_stamp(path.stat())


def _make_stamp(found: os.stat_result) -> tuple[int, ...]:
    return found.st_mtime_ns, found.st_ctime_ns, found.st_size, found.st_ino, found.st_dev


def _read_file(path: Path) -> tuple[tuple[int, ...], tuple[bytes, ...]]:
    """Return a stamp that changes with the file, and the digests of its tokens.

    :raises ValueError: the file cannot be used.
    """
    try:
        # Opening a pipe could block.
        with os.fdopen(os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC), "rb") as file:
            # Before the content, so that a change during the read is found by the next check.
            found = os.fstat(file.fileno())
            content = file.read(MAX_FILE_BYTES + 1) if stat.S_ISREG(found.st_mode) else None
    except (OSError, ValueError) as why:  # A path with a null byte raises ValueError.
        raise ValueError(f"it can't be read ({getattr(why, 'strerror', None) or why}); {_FILE_ADVICE}") from None
    if content is None:
        raise ValueError(f"it is not a regular file; {_FILE_ADVICE}")
    return _make_stamp(found), _parse_tokens(content)


def _parse_tokens(content: bytes) -> tuple[bytes, ...]:
    if len(content) > MAX_FILE_BYTES:
        raise ValueError(f"it is over {MAX_FILE_BYTES} bytes long; {_FILE_ADVICE}")
    digests = set()
    for number, line in enumerate(_LINE_END.split(to_utf8(content)), 1):
        token = line.strip()
        if token and not _TOKEN.fullmatch(token):
            raise ValueError(f"line {number} is not a valid token; {_FILE_ADVICE}")
        if token:
            digests.add(_hash_token(token))
    if not digests:
        raise ValueError(f"it contains no token; {_FILE_ADVICE}")
    if len(digests) > MAX_TOKENS:
        raise ValueError(f"it contains more than {MAX_TOKENS} tokens; use fewer")
    return tuple(digests)


def _hash_token(token: bytes) -> bytes:
    return hashlib.sha256(token).digest()


FAILURES_PER_S = 1.0
MAX_BURST = 20
"""A page with an old token sends about a dozen requests before it receives the first refusal."""


class FailedTokens:
    """The invalid tokens of all addresses. Thread-safe."""

    def __init__(self, monotonic: Callable[[], float]) -> None:
        """
        :param monotonic: a monotonic clock, in seconds.
        """
        self._monotonic = monotonic
        self._rates = RateLimits(FAILURES_PER_S, MAX_BURST, monotonic)
        self._lock = threading.Lock()
        self._unlogged_count = 0
        self._logged_s: float | None = None

    def record_failure(self, address: str) -> bool:
        """Record an invalid token from ``address``, and return whether the address is still within its limit."""
        with self._lock:
            self._unlogged_count += 1
            now_s = self._monotonic()
            if self._logged_s is None or now_s - self._logged_s >= LOG_EVERY_S:
                _failures_logger.warn(
                    "invalid tokens since the last report: {count}; last address: {peer}",
                    count=self._unlogged_count,
                    peer=address,
                )
                self._logged_s, self._unlogged_count = now_s, 0
            return self._rates.try_acquire(client_network(address))

    def retry_after_s(self) -> int:
        """Return the number of seconds after which a refused client can try again."""
        return self._rates.retry_after_s()
