"""Checks that the libraries still have the private names that the daemon reads, sets or overrides.

A name also counts as private if it has no underscore, but is in none of the library's interfaces.

Python would not notice that an override is never called. A limit or a notification would then be off without a sign.
"""

from collections.abc import Iterable
from pkgutil import resolve_name
from typing import Any

__all__ = ["require_names", "require_server_names"]

_CLASS_NAMES = {
    "twisted.web.http.HTTPChannel": "_log _respondToBadRequestAndDisconnect allContentReceived allHeadersReceived"
    " checkPersistence persistent requestDone totalHeadersSize",
    "twisted.web.server.Request": "_encoder _handleStar gotLength handleContentChunk parseCookies requestReceived",
    "twisted.internet.abstract.FileDescriptor": "startWriting",
    "twisted.internet.task.LoopingCall": "starttime",
    "twisted.protocols.tls.TLSMemoryBIOProtocol": "_handshakeDone",
    "autobahn.twisted.websocket.WebSocketServerProtocol": "STATE_OPEN _closeConnection _fail_connection dropConnection"
    " onFrameBegin processData sendCloseFrame",
}
"""By the path of each class, so that users of ``require_names`` need not import the server."""
_OPEN_WEBSOCKET_NAMES = (
    "closedByMe current_frame data failedByMe http_headers localCloseCode localCloseReason state"
    " websocket_extensions_in_use"
)
_HANDSHAKE = (
    b"GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
    b"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n\r\n"
)


def require_names(library: str, owner: object, names: Iterable[str]) -> None:
    """Raise ``ValueError`` if a module, class or object of a library lacks one of the names."""
    owner_name = getattr(owner, "__name__", type(owner).__name__)
    for name in names:
        # Unlike ``hasattr``, this runs no property.
        if name not in dir(owner):
            raise _missing_error(library, f"{owner_name}.{name}")


def require_server_names() -> None:
    """Call ``require_names`` for Twisted and Autobahn."""
    for path, names in _CLASS_NAMES.items():
        library, _, _ = path.partition(".")
        require_names(library, _require(path), names.split())
    defer = _require("twisted.internet.defer")
    for queue in (defer.DeferredSemaphore(1), defer.DeferredLock(), defer.DeferredQueue()):
        require_names("twisted", queue, ["waiting"])
    require_names("autobahn", _open_websocket(), _OPEN_WEBSOCKET_NAMES.split())
    message_class = _require("autobahn.websocket.protocol.PreparedMessage")
    message = message_class(b"", True, applyMask=False, doNotCompress=True)
    require_names("autobahn", message, ["payloadHybi"])
    deflate_class = _require("autobahn.websocket.compress.PerMessageDeflate")
    extension = deflate_class(True, False, False, server_max_window_bits=0, client_max_window_bits=0, mem_level=0)
    require_names("autobahn", extension, ["_decompressor"])


def _open_websocket() -> object:
    """Return a connection without a socket. Autobahn sets some attributes only after the handshake."""
    protocol = _require("autobahn.twisted.websocket.WebSocketServerProtocol")()
    factory_class = _require("autobahn.twisted.websocket.WebSocketServerFactory")
    # No reactor and no timer: ``twistd`` has not chosen its reactor yet.
    protocol.factory = factory_class(reactor=_require("twisted.internet.task.Clock")())
    protocol.factory.setProtocolOptions(openHandshakeTimeout=0)
    protocol.makeConnection(_require("twisted.internet.testing.StringTransport")())
    protocol.dataReceived(_HANDSHAKE)
    return protocol


def _require(path: str) -> Any:
    """Return the class or module with this dotted path. Raise ``ValueError`` if it is gone."""
    try:
        return resolve_name(path)
    except ImportError, AttributeError:
        library, _, _ = path.partition(".")
        raise _missing_error(library, path) from None


def _missing_error(library: str, name: str) -> ValueError:
    advice = f"install the version of {library} in constraints.txt: pip install -c constraints.txt ."
    return ValueError(f"the installed {library} has no {name}; {advice}")
