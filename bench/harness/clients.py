"""WebSockets without a client library, for clients whose own CPU time must be small."""

import socket

__all__ = ["connected", "upgrade"]


def upgrade(port: int, query: str, *, deflates: bool = False) -> bytes:
    """Return the request that opens a WebSocket.

    :param query: the query for ``/ws/events``, without the question mark.
    :param deflates: offer compression.
    """
    offer = "Sec-WebSocket-Extensions: permessage-deflate\r\n" if deflates else ""
    return (
        f"GET /ws/events?{query} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
        f"{offer}Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n"
    ).encode()


def connected(port: int, query: str) -> socket.socket:
    """Open a WebSocket without parsing what it receives."""
    client = socket.create_connection(("127.0.0.1", port))
    client.sendall(upgrade(port, f"{query}&state=false"))
    return client
