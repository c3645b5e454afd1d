"""Tests of ``vizd.state.stored_publishers``: a registry that is restored from them gives the same answers."""

from typing import Any

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.windows import Windows
from tests.support.search import examples, given
from vizd.eventlog.window import PublisherId, PublisherMark
from vizd.ingest import registry as registry_module
from vizd.ingest.errors import StreamError
from vizd.ingest.registry import KnownPublisher, Registry
from vizd.state.stored_publishers import StoredPublishers

PUBLISHERS = [PublisherId(node, name, process) for node in (1, 2) for name in ("a", "b") for process in (7, 8)]
SEQS = st.integers(1, 9)
CALLS = st.lists(
    st.one_of(
        st.tuples(st.just("connect"), st.sampled_from(PUBLISHERS), SEQS, st.integers(0, 3)),
        st.tuples(st.just("send"), st.sampled_from((1, 2)), st.integers(0, 3), st.integers(0, 3), st.integers(0, 2)),
        st.tuples(st.just("disconnect"), st.sampled_from((1, 2))),
        st.tuples(st.just("silence"), st.sampled_from((1, 2))),
    ),
    max_size=30,
)
"""Calls of ``Daemon`` methods. After the node, ``send`` has the numbers of skipped, sent and dropped events."""


def known(registry: Registry) -> dict[PublisherId, tuple[Any, ...]]:
    """Return the data from which a registry answers ``Hello``."""
    return {
        publisher: (each.stored_through, each.accounted_through, each.given_up, each.fenced)
        for publisher, each in registry._known.items()
    }


class Daemon:
    """A registry whose marks are stored immediately."""

    def __init__(self) -> None:
        self.registry = Registry()
        self.positions = StoredPublishers()
        self._windows = Windows()
        self._gave_up = 0

    def do(self, what: str, *how: Any) -> list[PublisherMark] | str:
        """Call the method ``what``. Return its marks, or the text of its error."""
        try:
            marks = list(getattr(self, what)(*how))
        except StreamError as why:
            return f"{why.code}: {why.details}"
        self.registry.record_stored_marks(marks)
        self.positions.fold(self._windows.make(0, marks=marks))
        return marks

    def connect(self, publisher: PublisherId, next_seq: int, acked_through: int) -> list[PublisherMark]:
        # A node can't have acks for events that are not stored, unless they are from a daemon with another log.
        known = self.registry._known.get(publisher)
        acked_through = min(acked_through, known.stored_through if known else acked_through)
        return self.registry.connect(publisher, next_seq, acked_through, lambda _: None)[1]

    def send(self, node: int, jump: int, events: int, gave_up: int) -> list[PublisherMark]:
        stream = self.registry.streams.get(node)
        if stream is None:
            return []
        each = stream.known
        marks = self.registry.mark_active(stream)
        first_seq = max(stream.next_seq, each.accounted_through + 1 - 2) + jump
        intake = self.registry.account_message(stream, first_seq, events, each.given_up + gave_up)
        if events > intake.duplicates or intake.lost:
            new = events > intake.duplicates
            first_seq = first_seq + intake.duplicates if new else each.received_through + 1
            marks.append(
                PublisherMark(
                    each.publisher, first_seq, each.received_through, lost=intake.lost, given_up=each.given_up
                )
            )
        return marks

    def disconnect(self, node: int) -> list[PublisherMark]:
        stream = self.registry.streams.get(node)
        return self.registry.disconnect(stream) if stream else []

    def silence(self, node: int) -> list[PublisherMark]:
        stream = self.registry.streams.get(node)
        return self.registry.mark_silent(stream) if stream else []

    def restarted(self) -> "Daemon":
        """Return a daemon that was restored from a keyframe of this one."""
        daemon = Daemon()
        daemon.positions.restore(list(self.positions.keyframe()))
        for publisher, place in daemon.positions:
            through = place.stored_through
            daemon.registry.add_stored_publisher(
                KnownPublisher(
                    publisher, through, through, place.accounted_through, place.given_up, fenced=place.fenced
                )
            )
        return daemon


class StoredPublishersTests(SynchronousTestCase):
    @examples(50)
    @given(CALLS, CALLS)
    def test_a_restarted_daemon_answers_publishers_as_before(self, before: list[Any], behind: list[Any]) -> None:
        first = Daemon()
        for what, *how in before:
            first.do(what, *how)
        second = first.restarted()
        self.assertEqual(known(second.registry), known(first.registry))
        for node in (1, 2):
            first.do("disconnect", node)
        for what, *how in behind:
            self.assertEqual(second.do(what, *how), first.do(what, *how))

    def test_the_positions_contain_which_publishers_are_connected(self) -> None:
        daemon = Daemon()
        daemon.do("connect", PUBLISHERS[0], 1, 0)
        daemon.do("connect", PUBLISHERS[-1], 1, 0)
        daemon.do("disconnect", 1)
        self.assertEqual([place.connected for _, place in daemon.restarted().positions], [False, True])

    def test_the_limit_is_that_of_the_registry(self) -> None:
        self.assertEqual(StoredPublishers.MAX_KNOWN, registry_module.MAX_KNOWN)

    def test_beyond_the_limit_the_disconnected_publisher_that_connected_first_is_deleted(self) -> None:
        self.patch(StoredPublishers, "MAX_KNOWN", 3)
        self.patch(registry_module, "MAX_KNOWN", 3)
        daemon = Daemon()
        for node in range(1, 5):
            daemon.do("connect", PublisherId(node, "n", 1), 1, 0)
            if node > 1:
                daemon.do("disconnect", node)
        self.assertEqual([publisher.node for publisher, _ in daemon.positions], [1, 3, 4])
        self.assertEqual(list(known(daemon.registry)), [publisher for publisher, _ in daemon.positions])
