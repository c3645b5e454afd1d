"""Headers in which a client lists what it accepts, with weights: ``Accept`` and ``Accept-Encoding``."""

from collections.abc import Sequence

__all__ = ["accepts_gzip", "parse_weights"]

MAX_READ_BYTES = 2_048
"""Browsers and Prometheus send less than 400. Entries after these bytes are ignored: 128 KiB would take 0.1 s."""


def parse_weights(values: Sequence[bytes]) -> dict[bytes, float]:
    """Return the weight of each entry, in lower case. 0 means that the client does not accept it.

    Entries that differ only in their parameters, such as a version, have the highest of their weights.

    :param values: all values of the header.
    """
    weights: dict[bytes, float] = {}
    text = b",".join(values)
    if len(text) > MAX_READ_BYTES:
        text = text[:MAX_READ_BYTES].rpartition(b",")[0]
    for entry in text.split(b","):
        name, *parameters = (part.strip().lower() for part in entry.split(b";"))
        if name:
            weight = next((_parse_weight(each) for each in parameters if each.startswith(b"q=")), 1.0)
            weights[name] = max(weights.get(name, 0.0), weight)
    return weights


def _parse_weight(parameter: bytes) -> float:
    try:
        return float(parameter[2:])
    except ValueError:
        return 0.0


def accepts_gzip(accept_encoding: Sequence[bytes]) -> bool:
    """Return whether a client accepts gzip.

    :param accept_encoding: the values of its ``Accept-Encoding`` headers.
    """
    weights = parse_weights(accept_encoding)
    return weights.get(b"gzip", weights.get(b"*", 0.0)) > 0
