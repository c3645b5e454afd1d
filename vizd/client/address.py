"""The address of a daemon for HTTP and WebSocket clients, with the token and the CA for it."""

import re
import ssl
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit, urlunsplit

from vizd.client.credentials import Token, bearer_authorization, read_authorities
from vizd.client.errors import DaemonError

__all__ = ["Address", "Token"]

_WEBSOCKET_SCHEMES = {"http": "ws", "https": "wss"}


@dataclass(frozen=True, slots=True)
class Address:
    """The address of a daemon and the credentials for it.

    :ivar url: such as ``http://127.0.0.1:9090``. It can have a path, but no user name, query or fragment.
    :ivar token: never part of ``repr`` or of an error message.
    :ivar ca: PEM file with the CA of the daemon's certificate; ``None``: Python's CAs, or ``SSL_CERT_FILE``.
    :ivar socket_path: a Unix socket to which the client connects instead of the host of ``url``.
    """

    url: str
    token: Token | None = field(default=None, repr=False)
    ca: str | Path | None = None
    socket_path: Path | None = None

    def __post_init__(self) -> None:
        """:raises ValueError: the URL is invalid, or it is ``https`` and ``ca`` cannot be read."""
        # The class is frozen, so a plain assignment would raise an error.
        object.__setattr__(self, "url", _normalize_url(self.url))
        # Report an unusable ``ca`` now, and not at the first connection.
        self.tls()

    @property
    def websocket_url(self) -> str:
        """The URL of the WebSocket endpoint."""
        scheme, rest = self.url.split(":", 1)
        return f"{_WEBSOCKET_SCHEMES[scheme]}:{rest}/ws/events"

    def headers(self) -> dict[str, str]:
        """Return the ``Authorization`` header, if there is a token.

        :raises DaemonError: the token file cannot be read, or the token has several lines.
        """
        try:
            authorization = bearer_authorization(self.token)
        except ValueError as error:
            raise DaemonError(str(error)) from None
        if authorization is None:
            return {}
        return {"Authorization": authorization}

    def tls(self) -> ssl.SSLContext | None:
        """Return the TLS context for ``https``, and ``None`` for ``http``.

        :raises ValueError: ``ca`` cannot be read.
        """
        if not self.url.startswith("https:"):
            return None
        if not self.ca:
            return ssl.create_default_context()
        return ssl.create_default_context(cadata=read_authorities(self.ca))


def _normalize_url(url: str) -> str:
    """Return the URL of a daemon without a slash at its end.

    :raises ValueError: it is invalid. The message repeats no secret that is in it.
    """
    harmless_part = _without_secrets(url)
    wrong_form = f"{harmless_part!r}: the URL must be http://HOST:PORT or https://HOST:PORT"
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError:
        # The text of this error can repeat a password.
        raise ValueError(wrong_form) from None
    if parts.scheme not in _WEBSOCKET_SCHEMES or not parts.hostname or port == 0:
        raise ValueError(wrong_form)
    if parts.username or parts.password or parts.query or parts.fragment:
        raise ValueError(
            f"{harmless_part!r}: use http(s)://HOST:PORT without user name, query and fragment; "
            "tokens in URLs are not supported"
        )
    path = parts.path.rstrip("/")
    return urlunsplit((parts.scheme, parts.netloc, path, "", ""))


def _without_secrets(url: str) -> str:
    """Return the part of a URL that an error may quote: after any password, and before any query or fragment.

    The URL may be invalid, so it is not parsed. If a password contains ``?``, or a query contains ``@``, there is no
    such part, and the result is ``...``.
    """
    after_password = url.rfind("@") + 1
    query = re.search("[?#]", url)
    before_query = query.start() if query else len(url)
    return url[after_password:before_query] or "..."
