"""Reads the headers of a request: single values, lists, and what the client accepts.

A client can send any bytes in a header. No value makes these functions raise an error.
"""

from collections.abc import Sequence

from twisted.web.server import Request

__all__ = ["accepts_gzip", "header", "headers", "is_websocket", "list_header", "parse_weights"]

MAX_READ_BYTES = 2_048
"""How much of a header with weights is parsed. Browsers and Prometheus send less than 400 bytes, and the largest
possible header would take 0.1 s."""


def header(request: Request, name: str) -> str | None:
    """Return the last value of a header, or ``None``. Unlike ``Request.getHeader``, it need not be UTF-8."""
    values = headers(request, name)
    return values[-1] if values else None


def headers(request: Request, name: str) -> list[str]:
    """Return all values of a header. They are decoded as Latin-1, in which all bytes are valid."""
    return [value.decode("latin-1") for value in request.requestHeaders.getRawHeaders(name.encode(), [])]


def list_header(request: Request, name: str) -> list[str]:
    """Return the entries of a header that is a list separated by commas, in lower case."""
    entries = ",".join(headers(request, name)).split(",")
    return [entry.strip().lower() for entry in entries]


def is_websocket(request: Request) -> bool:
    """Return whether a request is the handshake of a WebSocket."""
    # ``Upgrade`` alone does not show it, because some proxies set that header on all requests.
    return "websocket" in list_header(request, "upgrade") and header(request, "sec-websocket-key") is not None


def parse_weights(values: Sequence[bytes]) -> dict[bytes, float]:
    """Parse a header such as ``Accept``. Return the weight of each entry, by its name in lower case.

    For example, ``text/html, */*;q=0.8`` gives the weights 1 and 0.8.

    A weight of 0 means that the client does not accept it. Entries that differ only in their parameters, such as a
    version, have the highest of their weights.

    :param values: all values of the header.
    """
    text = b",".join(values)
    if len(text) > MAX_READ_BYTES:
        # The entry that the limit cuts is dropped as a whole.
        text, _, _ = text[:MAX_READ_BYTES].rpartition(b",")

    weights: dict[bytes, float] = {}
    for entry in text.lower().split(b","):
        name, *parameters = [part.strip() for part in entry.split(b";")]
        if name:
            weights[name] = max(weights.get(name, 0.0), _weight_of(parameters))
    return weights


def _weight_of(parameters: Sequence[bytes]) -> float:
    """Return the value of the parameter ``q``: 1 if there is none, and 0 if it is not a number."""
    for parameter in parameters:
        if parameter.startswith(b"q="):
            try:
                return float(parameter.removeprefix(b"q="))
            except ValueError:
                return 0.0
    return 1.0


def accepts_gzip(accept_encoding: Sequence[bytes]) -> bool:
    """Return whether a client accepts gzip.

    :param accept_encoding: the values of its ``Accept-Encoding`` headers.
    """
    weights = parse_weights(accept_encoding)
    wildcard_weight = weights.get(b"*", 0.0)
    return weights.get(b"gzip", wildcard_weight) > 0
