"""``permessage-deflate`` (RFC 7692): which offer the daemon accepts, and how it compresses a message.

No message of the daemon refers to an earlier one, so the compressed bytes are the same for all clients.
"""

import re
import zlib

__all__ = ["CLIENT_KEEPS_NO_CONTEXT", "deflate", "select_offer"]

CLIENT_KEEPS_NO_CONTEXT = "client_no_context_takeover"
"""The answer has this parameter if, and only if, the offer has it. gorilla needs it. Netty and Tornado do not offer it,
and fail with it, although the RFC allows that answer."""

_MAX_OFFERS_CHARACTERS = 1_024
"""A longer header is ignored, so that it costs no time. Usual ones have less than 100 characters."""
_SUPPORTED_PARAMETER = re.compile(r"(server|client)_no_context_takeover|client_max_window_bits(=([89]|1[0-5]))?")
_FULL_WINDOW = "server_max_window_bits=15"
"""A client that needs a smaller window could not read the shared messages."""
_MIN_BYTES = 256
"""A shorter message would hardly shrink."""
_FLUSH_MARKER = b"\x00\x00\xff\xff"
"""Each flush ends with these bytes. The receiver adds them again."""


def select_offer(header: str) -> str | None:
    """Return the first acceptable offer of ``Sec-WebSocket-Extensions``, with the parameters that the daemon uses."""
    if len(header) > _MAX_OFFERS_CHARACTERS:
        return None
    offers = re.sub(r'[\s"]', "", header.lower())
    for offer in offers.split(","):
        name, *parameters = offer.split(";")
        are_supported = all(each == _FULL_WINDOW or _SUPPORTED_PARAMETER.fullmatch(each) for each in parameters)
        if name == "permessage-deflate" and are_supported:
            repeated = [each for each in (_FULL_WINDOW, CLIENT_KEEPS_NO_CONTEXT) if each in parameters]
            return "; ".join([name, "server_no_context_takeover", *repeated])
    return None


def deflate(payload: bytes) -> bytes | None:
    """Return the compressed payload of a message; ``None``: it is better sent as it is."""
    if len(payload) < _MIN_BYTES:
        return None
    compressor = zlib.compressobj(level=zlib.Z_BEST_SPEED, wbits=-zlib.MAX_WBITS)
    flushed = compressor.compress(payload) + compressor.flush(zlib.Z_SYNC_FLUSH)
    deflated = flushed.removesuffix(_FLUSH_MARKER)
    return deflated if len(deflated) < len(payload) else None
