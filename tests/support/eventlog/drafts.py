"""Drafts, marks and messages for tests of the log."""

import random
from collections.abc import Sequence

from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.window import WindowDraft
from vizd.eventlog.window_builder import ReceivedMessage
from vizd.events.catalogue import KINDS
from vizd.events.facet import Facet, FacetRow, Facets

PUBLISHER = PublisherId(1, "one", 0xABCD)
_FACETS = Facets()


class NewerFacet(Facet):
    """Is stored with a kind that this version does not know."""

    def to_row(self) -> FacetRow:
        return "Wal.Newer", self.nodes, self.shard


def draft(
    opened_ms: int = 0, events: int = 1, length_ms: int = 50, *, kind: int = 0, marks: Sequence[PublisherMark] = ()
) -> WindowDraft:
    """Return a draft with ``events`` events of one kind. Each event contains its number."""
    facet = _FACETS.facet_of(KINDS[kind], (1,), None)
    fragments = [f'{{"ts":{opened_ms},"is":{number}}}'.encode() for number in range(events)]
    return WindowDraft(opened_ms, length_ms, [facet] * events, fragments, marks)


def sized_draft(opened_ms: int, plain_bytes: int, stored_bytes: int, length_ms: int = 50) -> WindowDraft:
    """Return a draft with one event that has about these sizes before and after its compression."""
    noise = random.Random(opened_ms).randbytes(stored_bytes).hex().encode()
    fragment = b'{"ts":%d,"is":"%s"}' % (opened_ms, noise.ljust(plain_bytes))
    return WindowDraft(opened_ms, length_ms, [_FACETS.facet_of(KINDS[0], (1,), None)], [fragment], ())


def mark(last_seq: int, events: int = 1, publisher: PublisherId = PUBLISHER) -> PublisherMark:
    """Return the mark of ``events`` events that end with ``last_seq``."""
    return PublisherMark(publisher, last_seq - events + 1, last_seq, events=events)


def received(last_seq: int, events: int = 1, size_bytes: int | None = None) -> ReceivedMessage:
    """Return a message whose fragments are the seqs of its events.

    :param size_bytes: replaces the real size.
    """
    fragments = [b"%d" % seq for seq in range(last_seq - events + 1, last_seq + 1)]
    size_bytes = sum(map(len, fragments)) if size_bytes is None else size_bytes
    return ReceivedMessage(
        mark(last_seq, events), [_FACETS.facet_of(KINDS[0], (1,), None)] * events, fragments, size_bytes
    )
