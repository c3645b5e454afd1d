"""Checks that the libraries still have the private names that the daemon reads, sets or overrides.

A name also counts as private if it has no underscore, but is in none of the library's interfaces.

Python would not notice that an override is never called. A limit or a notification would then be off without a sign.
"""

from collections.abc import Iterable
from dis import get_instructions
from inspect import getmodule, isfunction
from pkgutil import resolve_name

__all__ = ["require_class", "require_server_names"]

_SERVER_NAMES = {
    "twisted.web.http.HTTPChannel": (
        "_log",
        "_respondToBadRequestAndDisconnect",
        "allContentReceived",
        "allHeadersReceived",
        "checkPersistence",
        "requestDone",
        "totalHeadersSize",
    ),
    "twisted.web.server.Request": (
        "_encoder",
        "_handleStar",
        "gotLength",
        "handleContentChunk",
        "parseCookies",
        "requestReceived",
    ),
    "twisted.protocols.tls.TLSMemoryBIOProtocol": ("_handshakeDone",),
    "twisted.internet.tcp.Server": ("socket", "dataBuffer", "_tempDataBuffer"),
    "autobahn.twisted.websocket.WebSocketServerProtocol": (
        "_closeConnection",
        "_fail_connection",
        "closedByMe",
        "current_frame",
        "data",
        "failedByMe",
        "onFrameBegin",
        "processData",
        "sendCloseFrame",
    ),
    "autobahn.websocket.compress.PerMessageDeflate": ("_decompressor",),
}


def require_server_names() -> None:
    """Call ``require_class`` for the classes of Twisted and Autobahn."""
    for path, names in _SERVER_NAMES.items():
        require_class(path, names)


def require_class(path: str, names: Iterable[str]) -> type:
    """Return the class with this dotted path. Raise ``SystemExit`` if it is gone, or has lost one of the names."""
    library, _, _ = path.partition(".")
    advice = f"install the version of {library} in constraints.txt: pip install -c constraints.txt ."
    try:
        owner: type = resolve_name(path)
    except (ImportError, AttributeError):
        raise SystemExit(f"vizd: the installed {library} has no {path}; {advice}") from None
    for name in names:
        if not _defines(owner, name):
            raise SystemExit(f"vizd: the installed {library} has no {path}.{name}; {advice}")
    return owner


def _defines(owner: type, name: str) -> bool:
    """Return whether the class or its module has the name, or a method assigns it to an instance."""
    if hasattr(owner, name) or hasattr(getmodule(owner), name):
        return True
    methods = [member for base in owner.__mro__ for member in vars(base).values() if isfunction(member)]
    steps = (step for method in methods if name in method.__code__.co_names for step in get_instructions(method))
    return any(step.opname == "STORE_ATTR" and step.argval == name for step in steps)
