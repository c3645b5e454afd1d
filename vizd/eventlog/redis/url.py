"""Parses the address of a Redis server, as given with ``--redis-url``."""

import re
from dataclasses import dataclass, field
from urllib.parse import SplitResult, unquote, urlsplit

__all__ = ["RedisAddress", "parse_address"]

DEFAULT_PORT = 6379
_DATABASE = re.compile(r"[0-9]{1,4}")
"""Redis has 16 databases by default, so four digits are plenty."""
_EXPECTED = "use redis://[[user]:password@]host[:port][/database], or rediss:// for TLS, with special characters as %XX"


@dataclass(frozen=True, slots=True)
class RedisAddress:
    """The address of a Redis server. ``str`` leaves out the user and the password, so it can be logged.

    :ivar database: the number of the database.
    :ivar username: ``None`` for the default user of Redis.
    """

    host: str
    port: int = DEFAULT_PORT
    database: int = 0
    username: str | None = None
    password: str | None = field(default=None, repr=False)
    is_tls: bool = False

    def __str__(self) -> str:
        scheme = "rediss" if self.is_tls else "redis"
        is_ipv6 = ":" in self.host
        host = f"[{self.host}]" if is_ipv6 else self.host
        return f"{scheme}://{host}:{self.port}/{self.database}"


def parse_address(text: str) -> RedisAddress:
    """Parse the URL of a Redis server.

    :raises ValueError: the URL is invalid. The message does not contain it, because it may contain a password.
    """
    try:
        url = urlsplit(text)
        port = url.port
    except ValueError:
        raise ValueError(_EXPECTED) from None
    database = url.path.removeprefix("/") or "0"
    # ``urlsplit`` drops tabs and line breaks without an error.
    is_plain_text = text.isprintable() and " " not in text
    if not (is_plain_text and _has_valid_parts(url) and _DATABASE.fullmatch(database)):
        raise ValueError(_EXPECTED)
    return RedisAddress(
        host=str(url.hostname),
        port=port or DEFAULT_PORT,
        database=int(database),
        username=_decode_credential(url.username),
        password=_decode_credential(url.password),
        is_tls=url.scheme == "rediss",
    )


def _has_valid_parts(url: SplitResult) -> bool:
    """Return whether the URL has the form of ``_EXPECTED``, apart from its path."""
    if url.scheme not in ("redis", "rediss") or not url.hostname or url.port == 0:
        return False
    if url.username and not url.password:
        return False
    return not url.query and not url.fragment


def _decode_credential(encoded: str | None) -> str | None:
    """Return a user or a password without its %XX; ``None`` if it is missing or empty."""
    return unquote(encoded) if encoded else None
