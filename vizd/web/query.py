"""Parses and checks query parameters, and the headers in which a client lists what it accepts.

Unknown parameters are ignored, like unknown keys of messages, so that a newer client works with an older daemon.
"""

from collections.abc import Mapping, Sequence

from vizd.stream.budget.byte_budget import MAX_KBPS, MIN_KBPS
from vizd.stream.filter import Filter, ids_from_text
from vizd.stream.live import MAX_INTERVAL_MS
from vizd.stream.snapshot import StateRequest

__all__ = ["Query", "accepts_gzip", "parse_weights"]

_MAX_MS = 2**64 - 1


class Query:
    """The parameters of one request. If a parameter is given more than once, the last value is used.

    Every method raises ``ValueError`` with a text that names the parameter and describes valid values. Parameters that
    are not given are ``None``, unless a method says otherwise.
    """

    def __init__(self, arguments: Mapping[bytes, list[bytes]]) -> None:
        self._arguments = arguments

    def text(self, name: str) -> str | None:
        """Return the value without spaces around it."""
        values = self._arguments.get(name.encode())
        return values[-1].decode("utf-8", "replace").strip() if values else None

    def milliseconds(self, name: str) -> int | None:
        """Return milliseconds since the Unix epoch."""
        return self._number(name, 0, _MAX_MS, "milliseconds since the Unix epoch, such as 1765000000000")

    def range_ms(self) -> tuple[int | None, int | None]:
        """Return ``from`` and ``to``, in milliseconds since the Unix epoch."""
        from_ms, to_ms = self.milliseconds("from"), self.milliseconds("to")
        if from_ms is not None and to_ms is not None and from_ms > to_ms:
            raise ValueError(f"from: {from_ms} is after to, {to_ms}: use a from that is not after to")
        return from_ms, to_ms

    def duration_ms(self, name: str) -> int | None:
        """Return a duration in milliseconds."""
        return self._number(name, 0, _MAX_MS, "a number of milliseconds")

    def count(self, name: str) -> int | None:
        """Return a number of at least 1."""
        return self._number(name, 1, _MAX_MS, "a number of 1 or more")

    def number(self, name: str) -> int | None:
        """Return a number of at least 0."""
        return self._number(name, 0, _MAX_MS, "a number of 0 or more")

    def kbps(self, name: str) -> int | None:
        """Return a budget in kilobits a second."""
        return self._number(name, MIN_KBPS, MAX_KBPS, f"kilobits a second, a number from {MIN_KBPS} to {MAX_KBPS}")

    def interval_ms(self, name: str) -> int | None:
        """Return the interval between two batches in milliseconds."""
        return self._number(name, 0, MAX_INTERVAL_MS, f"a number of milliseconds from 0 to {MAX_INTERVAL_MS}")

    def _number(self, name: str, least: int, most: int, expected: str) -> int | None:
        text = self.text(name)
        if text is None:
            return None
        if not (text.isascii() and text.isdigit() and len(text) <= 20 and least <= int(text) <= most):
            raise ValueError(f"{name}: {text[:40]!r} is wrong: use {expected}")
        return int(text)

    def flag(self, name: str) -> bool:
        """Return a boolean; false if it is not given."""
        text = (self.text(name) or "false").lower()
        if text not in ("true", "false", "1", "0"):
            raise ValueError(f"{name}: {text[:40]!r} is wrong: use true or false")
        return text in ("true", "1")

    def state(self) -> StateRequest:
        """Return the requested state; ``StateRequest.NEWEST`` if it is not given."""
        text = (self.text("state") or "true").lower()
        try:
            return StateRequest(text)
        except ValueError:
            raise ValueError(f"state: {text[:40]!r} is wrong: use true, all, once or false") from None

    def filter(self) -> Filter:
        """Return the filter from ``types``, ``nodes`` and ``shards``."""
        types = filter(None, map(str.strip, (self.text("types") or "").split(",")))
        nodes, shards = (ids_from_text(name, self.text(name) or "") for name in ("nodes", "shards"))
        return Filter.of(types, nodes, shards)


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
