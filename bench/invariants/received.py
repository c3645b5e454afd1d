"""Converts a message of the daemon to a record of the transcript. Messages that violate the protocol are faults."""

from array import array
from typing import Any

import msgspec

from bench.harness.filters import SUMMARY_NAMES
from bench.invariants.events import Forms, StrayEvent
from bench.invariants.transcript import Batch, Note, Record

__all__ = ["record_of"]

_COUNT_NAMES = tuple(SUMMARY_NAMES.values())
_TOLD = ("connected", "pong", "gap", "position", "history_end", "error")


class _Data(msgspec.Struct, forbid_unknown_fields=True):
    """The data of a batch. ``events`` is an array that is not decoded yet."""

    window_start: int
    window_end: int
    events: msgspec.Raw
    summary: dict[str, int]


class _Message(msgspec.Struct):
    type: str
    data: _Data | None = None
    position: str | None = None
    history: bool = False
    snapshot: bool = False
    provisional: bool = False
    sent: int | None = None
    of: int | None = None


_JSON = msgspec.json.Decoder(_Message)
_PACKED = msgspec.msgpack.Decoder(_Message)
_PACKED_EVENTS = msgspec.msgpack.Decoder(list[msgspec.Raw])


def record_of(
    payload: bytes, is_text: bool, is_json: bool, at_us: int, forms: Forms, *, has_budget: bool = False
) -> Record:
    """Return the record for a message.

    :param is_json: whether the client requested JSON.
    :param at_us: the time of receipt, in microseconds since the Unix epoch.
    """
    try:
        if is_text != is_json:
            raise StrayEvent(f"a {'text' if is_text else 'binary'} message")
        message = (_JSON if is_text else _PACKED).decode(payload)
        if message.type == "batch" and has_budget:
            return Note(at_us, "budgeted", _budgeted(message, len(payload), is_text, forms))
        if message.type == "batch":
            return _batch(message, is_text, at_us, forms)
        fields: dict[str, Any] = msgspec.json.decode(payload) if is_text else msgspec.msgpack.decode(payload)
        del fields["type"]
        if message.type not in _TOLD:
            raise StrayEvent(f"a message of type {message.type}: {fields}")
    except (StrayEvent, msgspec.MsgspecError) as why:
        return Note(at_us, "fault", {"why": str(why)})
    return Note(at_us, message.type, fields)


def _batch(message: _Message, is_text: bool, at_us: int, forms: Forms) -> Record:
    data = message.data
    if data is not None and message.provisional and message.position is None:
        return Note(at_us, "provisional", {"start_ms": data.window_start, "end_ms": data.window_end})
    if data is None or message.snapshot or message.provisional:
        raise StrayEvent(f"a batch that was not requested, with data: {data is not None}")
    counts = _counts(data)
    ids = _ids(data, is_text, forms)
    return Batch(at_us, data.window_start, data.window_end, message.position, counts, ids.tobytes(), message.history)


def _budgeted(message: _Message, size_bytes: int, is_text: bool, forms: Forms) -> dict[str, Any]:
    """Return the fields of the note for a batch to a client with a budget."""
    data = message.data
    if data is None or message.history:
        raise StrayEvent(f"a batch that was not requested, with data: {data is not None}")
    if message.position is None and not message.snapshot and not message.provisional:
        raise StrayEvent("a live batch without a position")
    return {
        "end_ms": data.window_end,
        "position": message.position,
        "is_state": message.snapshot,
        "is_provisional": message.provisional,
        "bytes": size_bytes,
        "sent": message.sent,
        "of": message.of,
        "counts": _counts(data),
        "ids": _ids(data, is_text, forms).tolist(),
    }


def _counts(data: _Data) -> tuple[int, ...]:
    if set(data.summary) != set(_COUNT_NAMES):
        raise StrayEvent(f"a summary with {list(data.summary)}")
    return tuple(data.summary[name] for name in _COUNT_NAMES)


def _ids(data: _Data, is_text: bool, forms: Forms) -> array[int]:
    if is_text:
        return forms.ids_from_json(bytes(data.events))
    return forms.ids_from_messagepack(_PACKED_EVENTS.decode(data.events))
