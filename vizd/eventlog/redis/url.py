"""Parse the address of a Redis server, as given with ``--redis-url``."""

from dataclasses import dataclass, field
from urllib.parse import unquote, urlsplit

__all__ = ["RedisAddress", "parse_address"]

DEFAULT_PORT = 6379
MAX_DATABASE = 9_999
_EXPECTED = "use redis://[[user]:password@]host[:port][/database], or rediss:// for TLS, with special characters as %XX"


@dataclass(frozen=True, slots=True)
class RedisAddress:
    """The address of a Redis server. Its text contains neither the user nor the password.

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
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{'rediss' if self.is_tls else 'redis'}://{host}:{self.port}/{self.database}"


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
    is_right = (
        url.scheme in ("redis", "rediss")
        and url.hostname
        and text.isprintable()
        and " " not in text
        and port != 0
        and not url.query
        and not url.fragment
        and database.isascii()
        and database.isdigit()
        and len(database) <= len(str(MAX_DATABASE))
        and (not url.username or url.password)
    )
    if not is_right:
        raise ValueError(_EXPECTED)
    return RedisAddress(
        str(url.hostname),
        port or DEFAULT_PORT,
        int(database),
        unquote(url.username) if url.username else None,
        unquote(url.password) if url.password else None,
        url.scheme == "rediss",
    )
