"""TLS for the WebSocket client of the tests."""

import ssl
from pathlib import Path

__all__ = ["threaded_client_context"]


def threaded_client_context(ca: Path) -> ssl.SSLContext:
    """Return the TLS settings with which ``websockets.sync`` connects reliably to a server that ``ca`` has signed.

    This client reads and writes one connection in two threads, which OpenSSL does not support. In TLS 1.3 it reads the
    server's session tickets while it writes its request. On a busy machine, about one request in 600 is then lost.
    """
    context = ssl.create_default_context(cafile=str(ca))
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    return context
