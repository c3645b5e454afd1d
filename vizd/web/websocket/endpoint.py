"""``GET /ws/events``: the HTTP request that opens a WebSocket, and its parameters.

The whole request is checked here, while an HTTP error can still be sent. Then ``protocol`` takes over the connection.
"""

import re

from twisted.web.server import Request

from vizd.access.forwarded import Client
from vizd.schema.openapi import Operation, Parameter
from vizd.schema.schema import STRING, string_enum
from vizd.stream.budget.byte_budget import MAX_KBPS, MIN_KBPS
from vizd.stream.encoding import JSON, MESSAGEPACK, IEncoder
from vizd.stream.head_reader import MAX_INTERVAL_MS
from vizd.stream.live import MAX_LAG_MS
from vizd.stream.snapshot import StateRequest
from vizd.web.admission import Refused
from vizd.web.api_endpoint import ApiEndpoint
from vizd.web.base_endpoint import uses_tls
from vizd.web.query import FILTER, Query, flag, invalid_value, number
from vizd.web.request_headers import header, headers, list_header
from vizd.web.stream_parts import StreamParts
from vizd.web.websocket.options import ConnectionOptions
from vizd.web.websocket.protocol import Upgrader

__all__ = ["EventsEndpoint", "subprotocol_tokens"]

TOKEN_PREFIX = "bearer."  # noqa: S105 -- a prefix, no token
"""Prefix of a subprotocol that contains a token, because a page cannot set headers of its WebSocket."""
_KEY = re.compile(r"[A-Za-z0-9+/]{22}==")
"""A valid ``Sec-WebSocket-Key``: 16 bytes in base64."""


def _parse_state(text: str | None) -> StateRequest:
    text = (text or "true").lower()
    try:
        return StateRequest(text)
    except ValueError:
        raise invalid_value("state", text, "true, all, once or false") from None


_JSON = flag("json", "JSON in text frames, not MessagePack in binary frames")
_POSITION: Parameter[str | None] = Parameter(
    "position", STRING, "continue after this position; an invalid one causes a gap, not an error", lambda text: text
)
_STATE = Parameter(
    "state",
    string_enum(("true", "all", "once", "false")) | {"default": "true"},
    "how much of the state to send: `true`: its newest events; `all`: all of them; `once`: as `true`, but after a gap"
    " only what has changed; `false`: none",
    _parse_state,
)
_MAX_KBPS = number(
    "max_kbps",
    "a budget: the client's limit on its bandwidth, in kbit/s",
    expected=f"kilobits a second, a number from {MIN_KBPS} to {MAX_KBPS}",
    minimum=MIN_KBPS,
    maximum=MAX_KBPS,
)
_MAX_LAG = number(
    "max_lag_ms",
    "the lag at which the client skips to new events, with a gap; 0: no limit but the length of the log",
    expected="a number of milliseconds",
)
_INTERVAL = number(
    "interval_ms",
    "merge the windows of this time into one batch",
    expected=f"a number of milliseconds from 0 to {MAX_INTERVAL_MS}",
    maximum=MAX_INTERVAL_MS,
)
_PAUSED = flag("paused", "start as after a pause message")
_PROVISIONAL = flag("provisional", "while the log stalls, also send the events that are not stored yet")
_FINDINGS = flag("findings", "also send findings")
_INCIDENTS = flag("incidents", "also send incidents and the summary")


class EventsEndpoint(ApiEndpoint[StreamParts]):
    """Opens the WebSocket with the live stream. ``docs/reference/websocket.md`` describes its messages."""

    log_source = "websocket"
    is_compressed = False
    operation = Operation(
        path="/ws/events",
        name="events",
        summary="The live stream",
        parameters=(
            _JSON,
            *FILTER,
            _POSITION,
            _STATE,
            _MAX_KBPS,
            _MAX_LAG,
            _INTERVAL,
            _PAUSED,
            _FINDINGS,
            _INCIDENTS,
            _PROVISIONAL,
        ),
    )

    def __init__(self, parts: StreamParts) -> None:
        super().__init__(parts)
        self._upgrader = Upgrader(parts)

    def authorization_values(self, request: Request) -> list[str]:
        """Return the tokens in the headers or, if there are none, those among the subprotocols."""
        return super().authorization_values(request) or subprotocol_tokens(request)

    def get(self, request: Request) -> int:
        options = _read_options(self.query(request))
        client = self.client_of(request)
        _check_upgrade(request, client)
        self.parts.clients.check_capacity()
        return self._upgrader.upgrade(request, options, client, self.authorization_values(request))


def subprotocol_tokens(request: Request) -> list[str]:
    """Return the tokens among the subprotocols of a request, each as the value of an ``Authorization`` header."""
    # Not ``list_header``, which would change the case of a token.
    offered = ",".join(headers(request, "sec-websocket-protocol"))
    subprotocols = [name.strip() for name in offered.split(",")]
    return [f"Bearer {name.removeprefix(TOKEN_PREFIX)}" for name in subprotocols if name.startswith(TOKEN_PREFIX)]


def _read_options(query: Query) -> ConnectionOptions:
    max_lag_ms = query[_MAX_LAG]
    # 0 has a meaning of its own: no limit.
    if max_lag_ms is None:
        max_lag_ms = MAX_LAG_MS
    encoder: IEncoder = JSON if query[_JSON] else MESSAGEPACK
    return ConnectionOptions(
        encoder=encoder,
        filter=query.filter(),
        position=query[_POSITION],
        max_lag_ms=max_lag_ms,
        state=query[_STATE],
        max_kbps=query[_MAX_KBPS],
        findings=query[_FINDINGS],
        incidents=query[_INCIDENTS],
        paused=query[_PAUSED],
        interval_ms=query[_INTERVAL] or 0,
        provisional=query[_PROVISIONAL],
        may_send_filter=query.names <= {_JSON.name, _PROVISIONAL.name},
    )


def _websocket_url(request: Request, client: Client) -> str:
    """Return the URL under which the client reaches the WebSocket."""
    scheme = "wss" if uses_tls(request, client) else "ws"
    return f"{scheme}://{header(request, 'host') or 'HOST:PORT'}/ws/events"


def _check_upgrade(request: Request, client: Client) -> None:
    """Refuse an invalid upgrade with a JSON error, before Autobahn refuses it in its own format."""
    is_upgrade = "websocket" in list_header(request, "upgrade") and "upgrade" in list_header(request, "connection")
    if request.method != b"GET" or not is_upgrade:
        url = _websocket_url(request, client)
        raise Refused(
            400, "upgrade", f"this is a WebSocket: connect to {url}; a proxy in between must support WebSocket"
        )
    if "13" not in list_header(request, "sec-websocket-version"):
        request.setHeader(b"Sec-WebSocket-Version", b"13")
        raise Refused(400, "upgrade", "Sec-WebSocket-Version is missing or wrong: use 13")
    key = header(request, "sec-websocket-key") or ""
    if not _KEY.fullmatch(key.strip()):
        raise Refused(400, "upgrade", "Sec-WebSocket-Key is missing or wrong: use 16 random bytes in base64")
