"""Checks the tokens that clients and nodes send, and limits how many invalid ones an address may send.

The valid tokens are in a file, one in each line, which the ``Reloader`` reads again when it changes. They are
kept as digests, and error messages contain the number of a line instead of its text.

A file can be read while it is half written. So a token is *revoked*, which ends its connections, only when the file has
not listed it for ``REVOKE_AFTER_S``. A valid file applies to new requests at once. An invalid one adds no token, and
a missing one lists none. Neither does one that was changed, and that the daemon may no longer read.

A valid token is accepted however many invalid ones came from the same address: all clients behind a proxy have one
address, and an attacker must not be able to lock out the others. The length of a token protects it against guessing.
"""

import hashlib
import hmac
import re
import secrets
import threading
import time
from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from typing import NamedTuple

from twisted.logger import Logger

from vizd.access.rate_limits import RateLimits, client_network
from vizd.access.reloader import Reloadable, Stamp
from vizd.util.shown_names import MIN_TOKEN_CHARS
from vizd.util.text_file import AccessDenied, content_lines, decode_text, describe_read_error, read_start

__all__ = ["FailedTokens", "TokenFile", "TokenLine", "header_digest"]

_logger = Logger("vizd.tokens")
_failures_logger = Logger("vizd.failures")

MAX_FILE_BYTES = 64 * 1024
"""256 bytes for each of ``MAX_TOKENS``."""
MAX_TOKENS = 256
"""One for each person or team. Each received token is compared with all of them, which takes a few microseconds."""
REVOKE_AFTER_S = 2.5
"""A program may take 2 s to write the file, and a removed token has to lose its connections within 5 s."""
LOG_EVERY_S = 60.0
"""How often the same error of the file, or the number of invalid tokens, is logged."""
FAILURES_PER_S = 1.0
"""The rate of invalid tokens that one address may send for a long time."""
MAX_BURST = 20
"""How many it may send at once. A page with an old token sends about a dozen requests before its first refusal."""

_FEW_CHARACTERS = 4
"""A token with at most this many different characters is a line of dashes, or the like."""
_LEAST_VOWEL_SHARE = 0.25
"""About 38 % of the letters of English words are vowels, and 19 % of random letters."""

_TOKEN = re.compile(r"[A-Za-z0-9_-]+")
_SEPARATORS = re.compile(r"[-_]+")
_WORDS = re.compile(
    r"""
      (?: [A-Z]?[a-z]{1,15} | [A-Z]{1,15} )? [0-9]{0,4}   # dashboard, EU, Team2, 2027
    | (?: [A-Z][a-z]{3,15} )+ [A-Z]{0,2}                  # DashboardTokens, NoriKV
    | [a-z][0-9][a-z]                                     # k8s
    """,
    re.VERBOSE,
)
"""Matches a part of a heading between two separators. A random token mixes its cases and digits."""
_VOWEL = re.compile("[aeiou]", re.IGNORECASE)
_CONSONANT_RUN = re.compile("[b-df-hj-np-tv-xz]{5}", re.IGNORECASE)
"""Matches five consonants in a row, which hardly any English word has."""
_BEARER = re.compile(r"bearer +(?P<token>[A-Za-z0-9_-]+) *", re.ASCII | re.IGNORECASE)


class TokenLine(NamedTuple):
    """A line of a token file. Only operators have a name."""

    token: str
    name: str = ""


class _Content(NamedTuple):
    """What a token file contains.

    :ivar names: by the digest of the token of each valid line.
    :ivar error: why the file is invalid; ``None``: it is valid.
    """

    names: Mapping[bytes, str]
    error: str | None


class TokenFile(Reloadable):
    """The valid tokens: those of the file, and those of ``issue_token``.

    Only the thread of ``reload`` changes the sets of digests, and it replaces them, so any thread can read them.

    :ivar accepted: the digests of the file's tokens for new requests, each with its ``TokenLine.name``.
    """

    FILE_ADVICE = "use a file with one token per line, of letters, digits, - and _"
    LINE_ADVICE = "use a token that the command 'openssl rand -hex 32' prints, or put # before a label"

    # A removed token has to stop working at once, as far as a person can tell. A check is a single system call.
    RELOAD_INTERVAL_S = 0.1

    def __init__(
        self, path: Path, monotonic: Callable[[], float] = time.monotonic, *, outlasts_deletion: bool = False
    ) -> None:
        """
        :param monotonic: a monotonic clock, in seconds.
        :param outlasts_deletion: the tokens stay valid while the file is missing or denied. Nodes would lose events
            otherwise.
        :raises ValueError: the file cannot be used; the message contains the reason and what to use instead.
        """
        super().__init__(path)
        self._monotonic = monotonic
        self._outlasts_deletion = outlasts_deletion
        self._problem: str | None = None
        self._logged_s = 0.0
        self._file_stamp: Stamp | None
        self._file_stamp, self._content = self._read_file()
        if self._content.error is not None or not self._content.names:
            raise ValueError(self._content.error or f"it contains no token; {self.FILE_ADVICE}")
        self.accepted = self._content.names
        self._unrevoked = frozenset(self.accepted)
        """The tokens whose connections stay open."""
        self._unlisted_since_s: dict[bytes, float] = {}
        self._issued_digests: tuple[bytes, ...] = ()

    def problem(self) -> str | None:
        """Return a clause if the daemon would not start with the file as it is now. It has no path and no token."""
        if self._problem is not None:
            return self._problem
        return None if self.accepted else "has only comments: add a token"

    def issue_token(self) -> str:
        """Return a new token for a part of this process. It stays valid until the process ends."""
        token = secrets.token_urlsafe()
        self._issued_digests += (_hash_token(token),)
        return token

    def accepts_header(self, header: str | None) -> bool:
        """Return whether ``header``, the value of ``Authorization`` (``Bearer T``), contains a valid token.

        The time that it takes does not reveal how near a token is to a valid one.
        """
        digest = header_digest(header)
        is_known = False
        # The loop does not end at a match, which would reveal its place.
        for valid_digest in (*self.accepted, *self._issued_digests):
            is_known |= hmac.compare_digest(digest, valid_digest)
        return is_known

    def is_revoked(self, digest: bytes) -> bool:
        """Return whether the connections of a token have to end.

        :param digest: the ``header_digest`` of a header that was accepted.
        """
        return digest not in self._unrevoked and digest not in self._issued_digests

    def reload(self) -> None:
        stamp = None
        try:
            stamp = self.stamp()
            if stamp != self._file_stamp:
                self._read_again()
        except (OSError, ValueError) as error:
            has_changed = stamp is not None and not stamp.has_content_of(self._file_stamp)
            self._process_failed_read(error, has_changed=has_changed)
            return
        self._revoke_unlisted(listed=self._content.names)
        if self._content.error is None:
            self._problem = None
        else:
            self._report(f"is rejected, and only previous tokens that it still lists stay valid: {self._content.error}")

    def _process_failed_read(self, error: OSError | ValueError, *, has_changed: bool) -> None:
        is_missing = isinstance(error, FileNotFoundError | NotADirectoryError)
        if is_missing and not self._outlasts_deletion:
            # The same file can come back, as when its directory was renamed.
            self._file_stamp = None
            self._revoke_unlisted(listed=())
            self._report("is missing, which revokes its tokens: restore it, or write a new one")
        elif has_changed and isinstance(error, AccessDenied) and not self._outlasts_deletion:
            # The change may have removed any token.
            self._revoke_unlisted(listed=())
            self._report(f"has changed, which revokes its tokens, because {error}")
        else:
            self._revoke_unlisted(listed=self.accepted)
            self._report(f"is rejected, and the previous tokens stay valid: {describe_read_error(error)}")

    def _read_again(self) -> None:
        self._file_stamp, self._content = self._read_file()
        if self._content.error is None:
            # In this order, so that another thread never finds a token accepted and revoked.
            self._unrevoked = self._unrevoked.union(self._content.names)
            self.accepted = self._content.names
            _logger.info("{path} has changed: {count} tokens are valid", path=self.path, count=len(self.accepted))

    def _revoke_unlisted(self, listed: Collection[bytes]) -> None:
        """Revoke the tokens that have not been among ``listed`` for ``REVOKE_AFTER_S``."""
        now_s = self._monotonic()
        since_s = {digest: self._unlisted_since_s.get(digest, now_s) for digest in self._unrevoked.difference(listed)}
        self._unlisted_since_s = since_s
        revoked = {digest for digest in since_s if now_s - since_s[digest] >= REVOKE_AFTER_S}
        if revoked:
            self.accepted = {digest: name for digest, name in self.accepted.items() if digest not in revoked}
            self._unrevoked -= revoked
            _logger.info("{path}: revoked {count} tokens, whose connections end", path=self.path, count=len(revoked))

    def _report(self, problem: str) -> None:
        now_s = self._monotonic()
        if problem != self._problem or now_s - self._logged_s >= LOG_EVERY_S:
            self._problem = problem
            self._logged_s = now_s
            _logger.warn("{path} {trouble}", path=self.path, trouble=problem)

    def _read_file(self) -> tuple[Stamp, _Content]:
        """Return the stamp of the file, and its content.

        :raises ValueError: the file cannot be read.
        """
        try:
            # The status is read first, so that a change during the read is found by the next check.
            stamp = self.stamp()
        except (OSError, ValueError) as error:
            raise ValueError(f"it can't be read ({describe_read_error(error)}); {self.FILE_ADVICE}") from None
        # The tokens at the start of a file that is too long stay valid, so its size is no error here.
        return stamp, self._parse(read_start(self.path, MAX_FILE_BYTES + 1, self.FILE_ADVICE))

    def _parse(self, content: bytes) -> _Content:
        text = decode_text(content)
        names: dict[bytes, str] = {}
        errors = []
        if len(content) > MAX_FILE_BYTES:
            errors.append(f"it is over {MAX_FILE_BYTES} bytes long; {self.FILE_ADVICE}")
        # An empty file may be half written. One with only comments is valid: its last token has been removed.
        if not text.strip():
            errors.append(f"it contains no token; {self.FILE_ADVICE}")
        for number, line in enumerate(content_lines(text), start=1):
            if not line:
                continue
            token, name = self._split_line(line)
            if problem := _token_problem(token):
                errors.append(f"line {number} is not a valid token, because it {problem}; {self.LINE_ADVICE}")
            elif problem := self._name_problem(name):
                errors.append(f"line {number} {problem}")
            elif names.setdefault(_hash_token(token), name) != name:
                errors.append(f"line {number} repeats a token with another name: give each name a token of its own")
        if len(names) > MAX_TOKENS:
            errors.append(f"it contains more than {MAX_TOKENS} tokens; use fewer")
        return _Content(names, error=errors[0] if errors else None)

    def _split_line(self, line: str) -> TokenLine:
        return TokenLine(line)

    def _name_problem(self, name: str) -> str | None:
        """Return what is wrong with a line that has this name, without its text; or ``None``."""
        return None


def header_digest(header: str | None) -> bytes:
    """Return the digest of the token in a value of ``Authorization``; an empty one if it has no token."""
    match = _BEARER.fullmatch(header or "")
    return _hash_token(match["token"]) if match else b""


def _token_problem(token: str) -> str | None:
    """Return why a line is no token, without its text; ``None`` if it is one."""
    if not _TOKEN.fullmatch(token):
        return "has other characters than letters, digits, - and _"
    if len(token) < MIN_TOKEN_CHARS:
        return f"has fewer than {MIN_TOKEN_CHARS} characters"
    if _is_heading(token):
        return "does not look random"
    return None


def _is_heading(token: str) -> bool:
    """Return whether a long token consists of plain words, or of very few different characters."""
    if len(set(token)) <= _FEW_CHARACTERS:
        return True
    parts = _SEPARATORS.split(token)
    # Random letters in groups have the form of words. But the groups have equal lengths, and mostly too few vowels.
    has_equal_groups = len(parts) > 2 and len({len(part) for part in parts}) == 1
    vowel_share = len(_VOWEL.findall(token)) / sum(map(len, parts))
    is_pronounceable = vowel_share >= _LEAST_VOWEL_SHARE and not _CONSONANT_RUN.search(token)
    return is_pronounceable and not has_equal_groups and all(_WORDS.fullmatch(part) for part in parts)


def _hash_token(token: str) -> bytes:
    return hashlib.sha256(token.encode()).digest()


class FailedTokens:
    """Limits the invalid tokens of each address, and logs their number from time to time. Thread-safe."""

    def __init__(self, monotonic: Callable[[], float]) -> None:
        """:param monotonic: a monotonic clock, in seconds."""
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
                self._logged_s = now_s
                self._unlogged_count = 0
            return self._rates.try_acquire(client_network(address))

    def retry_after_s(self) -> int:
        """Return the number of seconds after which a refused client can try again."""
        return self._rates.retry_after_s()
