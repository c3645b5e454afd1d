"""Reads the two kinds of records that are stored as the mark of a refused watcher, which all folds skip.

These are the counts of refused tokens, and the requests about silences of the releases up to 2.0.0. No other code looks
at such a mark, and no further kind may be stored in this way: see ``requests``.
"""

import hashlib
from collections.abc import Sequence
from typing import NamedTuple

from vizd.eventlog.marks import UNAUTHENTICATED, PublisherMark, SilenceRequest
from vizd.eventlog.requests import BeginSilence, EndSilences, OperatorRequest
from vizd.eventlog.window import Window

__all__ = ["RefusedTokens", "derived_silence_id", "refused_tokens_of", "requests_of"]


class RefusedTokens(NamedTuple):
    """How many streams a daemon has refused for their token since its last such record."""

    streams: int


def refused_tokens_of(mark: PublisherMark) -> RefusedTokens | None:
    """Return what a ``token_refusals_mark`` stores; ``None`` for any other mark."""
    return RefusedTokens(mark.invalid) if mark.end == UNAUTHENTICATED else None


def requests_of(window: Window) -> Sequence[OperatorRequest]:
    """Return the requests of operators in a window, whichever release has stored them."""
    # Release 3.0.0 has repeated the requests of such a window in its marks.
    if window.requests:
        return window.requests
    return [_convert(mark.silence, window.end_ms) for mark in window.marks if mark.silence is not None]


def _convert(stored: SilenceRequest, at_ms: int) -> OperatorRequest:
    if stored.ends_all:
        return EndSilences(id="", by=None, silence_id=None)
    silence_id = derived_silence_id(at_ms, stored.nodes)
    return BeginSilence(
        id=silence_id, by=None, duration_ms=stored.duration_ms, nodes=stored.nodes, reason=stored.reason
    )


def derived_silence_id(from_ms: int, nodes: Sequence[int]) -> str:
    """Return the id of a silence that was stored without one. It is the same from its mark and from a keyframe."""
    subject = ",".join(map(str, (from_ms, *nodes)))
    return hashlib.sha256(subject.encode()).hexdigest()[:8]
