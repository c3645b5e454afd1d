"""The address of a daemon for HTTP and WebSocket clients, with the token and the CA for it."""

import re
import ssl
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit, urlunsplit

from vizd.client.credentials import read_authorities
from vizd.client.errors import DaemonError

__all__ = ["Address", "Token"]

Token = str | Callable[[], str]
"""A token, or a function that returns it. The function is called for each connection, so a token file can change."""

_SCHEMES = {"http": "ws", "https": "wss"}


@dataclass(frozen=True, slots=True)
class Address:
    """The address of a daemon and the credentials for it.

    :ivar url: such as ``http://127.0.0.1:9090``, without user name, query and fragment.
    :ivar token: never part of ``repr`` or of an error message.
    :ivar ca: PEM file with the CA that signed the daemon's certificate; ``None``: the CAs that the machine trusts.
    """

    url: str
    token: Token | None = field(default=None, repr=False)
    ca: Path | None = None

    def __post_init__(self) -> None:
        """
        :raises ValueError: the URL is invalid, or ``ca`` cannot be read.
        """
        shown = _without_secrets(self.url)
        wrong_form = f"{shown!r}: the URL must be http://HOST:PORT or https://HOST:PORT"
        try:
            parts = urlsplit(self.url)
            port = parts.port
        except ValueError:  # Its text can repeat a password.
            raise ValueError(wrong_form) from None
        if parts.scheme not in _SCHEMES or not parts.hostname or port == 0:
            raise ValueError(wrong_form)
        if parts.username or parts.password or parts.query or parts.fragment:
            raise ValueError(
                f"{shown!r}: use http(s)://HOST:PORT without user name, query and fragment; "
                "tokens in URLs are not supported"
            )
        object.__setattr__(self, "url", urlunsplit((parts.scheme, parts.netloc, parts.path.rstrip("/"), "", "")))
        self.tls()

    @property
    def websocket_url(self) -> str:
        """The URL of the WebSocket endpoint."""
        scheme, rest = self.url.split(":", 1)
        return f"{_SCHEMES[scheme]}:{rest}/ws/events"

    def headers(self) -> dict[str, str]:
        """Return the ``Authorization`` header, if there is a token.

        :raises DaemonError: the token file cannot be read.
        """
        try:
            token = self.token() if callable(self.token) else self.token
        except ValueError as error:
            raise DaemonError(str(error)) from None
        return {"Authorization": f"Bearer {token}"} if token else {}

    def tls(self) -> ssl.SSLContext | None:
        """Return the TLS context for ``https``, and ``None`` for ``http``.

        :raises ValueError: ``ca`` cannot be read.
        """
        if not self.url.startswith("https:"):
            return None
        return ssl.create_default_context(cadata=read_authorities(self.ca) if self.ca else None)


def _without_secrets(url: str) -> str:
    """Return the part of an invalid URL that is neither a user name or password, nor in its query or fragment.

    A password can contain ``?`` and ``#``, and a token ``@``. Then no part is certain to be harmless, and none is left.
    """
    after_password = url.rfind("@") + 1
    query = re.search("[?#]", url)
    before_query = query.start() if query else len(url)
    return url[after_password:before_query] or "..."
