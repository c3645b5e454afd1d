"""Reads version 1 of the part ``silences``, which the releases up to 2.0.0 wrote. It has only the active silences."""

from collections.abc import Iterable

import msgspec

from vizd.eventlog.disguised_marks import derived_silence_id
from vizd.state.codec import KeyframeCodec
from vizd.state.silences import Silence

__all__ = ["codec", "read_silences"]


class _Silence(msgspec.Struct, array_like=True, tag="silence"):
    nodes: tuple[int, ...]
    from_ms: int
    until_ms: int
    reason: str = ""


codec: KeyframeCodec[_Silence] = KeyframeCodec(1, _Silence)


def read_silences(pieces: Iterable[bytes]) -> list[Silence]:
    """Return the silences, which have no owner.

    :raises ValueError: the pieces can't be read.
    """
    return [
        Silence(old.nodes, old.from_ms, old.until_ms, old.reason, id=derived_silence_id(old.from_ms, old.nodes))
        for old in codec.decode_pieces(pieces)
    ]
