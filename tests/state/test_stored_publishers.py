"""Tests of ``vizd.state.stored_publishers``: a registry that is restored from them gives the same answers."""

from typing import Any

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.windows import Windows
from tests.support.search import examples, given
from vizd.daemon.log_service import known_publishers
from vizd.eventlog.marks import CLOSED, FENCING_MS, INTERRUPTED, PublisherId, PublisherMark
from vizd.ingest import registry as registry_module
from vizd.ingest.errors import CallError
from vizd.ingest.registry import Registry
from vizd.state.stored_publishers import StoredPublishers

PUBLISHERS = [PublisherId(node, name, process) for node in (1, 2) for name in ("a", "b") for process in (7, 8)]
SEQS = st.integers(1, 9)
CALLS = st.lists(
    st.one_of(
        st.tuples(st.just("connect"), st.sampled_from(PUBLISHERS), SEQS, st.integers(0, 3)),
        st.tuples(st.just("send"), st.sampled_from((1, 2)), st.integers(0, 3), st.integers(0, 3), st.integers(0, 2)),
        st.tuples(st.just("disconnect"), st.sampled_from((1, 2)), st.sampled_from((CLOSED, INTERRUPTED))),
        st.tuples(st.just("silence"), st.sampled_from((1, 2))),
        st.tuples(st.just("hold")),
    ),
    max_size=30,
)
"""Calls of ``Daemon`` methods. After the node, ``send`` has the numbers of skipped, sent and dropped events."""


def known(registry: Registry) -> dict[PublisherId, tuple[Any, ...]]:
    """Return the data from which a registry answers ``Hello``."""
    return {
        publisher: (data.stored_through, data.accounted_through, data.given_up, data.fenced, data.is_interrupted)
        for publisher, data in registry._known.by_id.items()
    }


class Daemon:
    """A registry whose marks are stored immediately."""

    def __init__(self) -> None:
        self.registry = Registry()
        self.positions = StoredPublishers()
        self._windows = Windows()
        self._now_ms = 0

    def do(self, method: str, *arguments: Any) -> list[PublisherMark] | str:
        """Call the method with this name. Return its marks, or the text of its error."""
        try:
            marks = list(getattr(self, method)(*arguments))
        except CallError as why:
            return f"{why.code}: {why.details}"
        self.registry.record_stored_marks(marks)
        self.positions.fold(self._windows.make(self._now_ms, marks=marks))
        return marks

    def connect(self, publisher: PublisherId, next_seq: int, acked_through: int) -> list[PublisherMark]:
        # A node can't have acks for events that are not stored, unless they are from a daemon with another log.
        known = self.registry._known.by_id.get(publisher)
        if known:
            acked_through = min(acked_through, known.stored_through)
        return self.registry.connect(publisher, next_seq, acked_through, lambda _: None)[1]

    def send(self, node: int, jump: int, events: int, gave_up: int) -> list[PublisherMark]:
        """Receive a message that skips ``jump`` seqs, has ``events`` events, and reports ``gave_up`` dropped ones."""
        stream = self.registry.streams.get(node)
        if stream is None:
            return []
        data = stream.known
        marks = self.registry.mark_active(stream)
        # Up to two events can be duplicates.
        first_seq = max(stream.next_seq, data.accounted_through + 1 - 2) + jump
        intake = self.registry.account_message(stream, first_seq, events, data.given_up + gave_up)
        if events > intake.duplicates:
            first_seq += intake.duplicates
        elif intake.lost:
            first_seq = data.received_through + 1
        else:
            return marks
        last_seq = data.received_through
        marks.append(PublisherMark(data.publisher, first_seq, last_seq, lost=intake.lost, given_up=data.given_up))
        return marks

    def disconnect(self, node: int, end: str = CLOSED) -> list[PublisherMark]:
        stream = self.registry.streams.get(node)
        return self.registry.disconnect(stream, end) if stream else []

    def silence(self, node: int) -> list[PublisherMark]:
        stream = self.registry.streams.get(node)
        return self.registry.mark_silent(stream) if stream else []

    def hold(self) -> list[PublisherMark]:
        """Let the time pass after which the connected processes fence the earlier ones."""
        self._now_ms += FENCING_MS + 1_000
        for stream in self.registry.streams.values():
            if not stream.silent:
                self.registry.fence_earlier(stream)
        return []

    def restarted(self) -> Daemon:
        """Return a daemon that was restored from a keyframe of this one."""
        daemon = Daemon()
        daemon._now_ms = self._now_ms
        daemon.positions.restore(list(self.positions.keyframe()))
        for each in known_publishers(daemon.positions):
            daemon.registry.add_stored_publisher(each)
        return daemon


class StoredPublishersTests(SynchronousTestCase):
    @examples(50)
    @given(CALLS, CALLS)
    def test_a_restarted_daemon_answers_publishers_as_before(self, before: list[Any], after: list[Any]) -> None:
        first = Daemon()
        for method, *arguments in before:
            first.do(method, *arguments)
        second = first.restarted()
        self.assertEqual(known(second.registry), known(first.registry))
        for node in (1, 2):
            first.do("disconnect", node)
        for method, *arguments in after:
            self.assertEqual(second.do(method, *arguments), first.do(method, *arguments))

    def test_a_second_process_that_connects_first_after_a_restart_does_not_lock_out_the_first(self) -> None:
        first, second = PublisherId(1, "one", 0xA), PublisherId(1, "one", 0xB)
        daemon = Daemon()
        daemon.do("connect", first, 1, 0)
        daemon.do("disconnect", 1, INTERRUPTED)
        daemon = daemon.restarted()
        daemon.do("connect", second, 1, 0)
        daemon.do("disconnect", 1)
        daemon = daemon.restarted()
        daemon.do("connect", first, 1, 0)
        self.assertEqual(daemon.positions.connected(), [first])

    def test_a_process_fences_the_earlier_one_only_after_it_has_held_the_number(self) -> None:
        first, second = PublisherId(1, "one", 0xA), PublisherId(1, "one", 0xB)
        daemon = Daemon()
        daemon.do("connect", first, 1, 0)
        daemon.do("disconnect", 1)
        daemon.do("connect", second, 1, 0)
        self.assertFalse(daemon.positions.is_fenced(first))
        daemon = daemon.restarted()
        daemon.do("hold")
        self.assertTrue(daemon.positions.is_fenced(first))

    def test_a_keyframe_says_which_publishers_are_connected(self) -> None:
        daemon = Daemon()
        daemon.do("connect", PUBLISHERS[0], 1, 0)
        daemon.do("connect", PUBLISHERS[-1], 1, 0)
        daemon.do("disconnect", 1)
        self.assertEqual([stored.connected for _, stored in daemon.restarted().positions], [False, True])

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
