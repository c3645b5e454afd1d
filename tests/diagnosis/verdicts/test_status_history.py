"""Tests of ``vizd.diagnosis.verdicts.status_history``."""

from collections.abc import Iterable
from itertools import chain

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import examples, given
from vizd.diagnosis.verdicts.status import FORGOTTEN, NodeStatus, ShardStatus, SubjectStatus, is_new_election
from vizd.diagnosis.verdicts.status_history import Omission, Segment, StatusHistory, StoredHistory
from vizd.state.packed_history import Chunk, PackedHistory, pack

START_MS = 1_000_000
CHANGES = st.tuples(st.integers(0, 2), st.integers(0, 2), st.sampled_from(("led", "none", FORGOTTEN)))
"""The milliseconds since the previous change, a shard, and its state."""


def states_of(statuses: Iterable[SubjectStatus]) -> list[str]:
    return [status.state for status in statuses]


def shard_status(shard: int, state: str, at_ms: int) -> ShardStatus:
    leader, writes = (1, "yes") if state == "led" else (None, "no")
    return ShardStatus(shard, state, "elected", at_ms, leader=leader, term=at_ms, writes=writes, changed_ms=at_ms)


def newest_of(statuses: Iterable[SubjectStatus]) -> set[SubjectStatus]:
    by_key = {status.key: status for status in statuses}
    return {status for status in by_key.values() if status.state != FORGOTTEN}


class StatusChangesTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.history = StatusHistory()

    def put(self, *states: tuple[int, str], node: int = 1) -> None:
        """Store statuses of a node, each given by its time and its state."""
        for at_ms, state in states:
            self.history.append(NodeStatus(node=node, name="n", state=state, since_ms=at_ms, changed_ms=at_ms))

    def test_it_returns_the_statuses_at_any_time(self) -> None:
        self.put((START_MS, "alive"), (START_MS + 10, "dead"))
        for at_ms, states in ((START_MS - 1, []), (START_MS, ["alive"]), (START_MS + 9, ["alive"]), (2**63, ["dead"])):
            self.assertEqual(states_of(self.history.at(at_ms)), states)
        known, changes = self.history.between(START_MS, START_MS + 10)
        self.assertEqual((states_of(known), states_of(changes)), (["alive"], ["dead"]))

    def test_a_late_report_counts_from_when_it_was_known(self) -> None:
        self.put((10, "connected"))
        self.history.append(NodeStatus(node=1, name="n", state="dead", since_ms=12, changed_ms=20))
        self.assertEqual([self.history.at(at_ms)[0].state for at_ms in (15, 20)], ["connected", "dead"])

    def test_trimming_keeps_the_last_status_of_each_subject(self) -> None:
        self.put((1, "alive"), (2, "suspect"), (3, "dead"))
        self.history.trim(3)
        self.assertEqual([states_of(self.history.at(at_ms)) for at_ms in (1, 2, 3)], [[], ["suspect"], ["dead"]])

    def test_beyond_the_limit_it_says_since_when_it_is_complete(self) -> None:
        self.patch(StatusHistory, "SEGMENT_CHANGES", 2)
        self.patch(StatusHistory, "MAX_BYTES", 0)
        self.put((1, "alive"), (2, "suspect"), (3, "dead"))
        self.assertEqual(self.history.complete_from_ms, 2)
        self.assertEqual([states_of(self.history.at(at_ms)) for at_ms in (1, 2)], [[], ["suspect"]])
        self.assertIsNone(self.history.changed_since(1))
        self.history.trim(2)
        self.assertEqual(self.history.complete_from_ms, 0)

    def test_a_chunk_that_would_need_too_much_memory_is_refused(self) -> None:
        chunk = Chunk(0, 10, pack(bytes(65 << 20)))
        self.history.restore(StoredHistory(Segment(), PackedHistory([chunk]), log_start_ms=0))
        self.assertIn("more than", str(self.assertRaises(ValueError, self.history.at, 5)))

    def test_far_from_an_instant_it_has_only_the_nodes_and_the_counts_of_shards(self) -> None:
        changes = [shard_status(at_ms % 100, "none", at_ms) for at_ms in range(1, 40_000)]
        for status in changes:
            self.history.append(status)
            if status.changed_ms == 30_000:
                self.put((30_000, "dead"))
        parts = list(self.history.between(0, 2**63, around_ms=10))
        omissions = [part for part in parts if isinstance(part, Omission)]
        statuses = list(chain.from_iterable(part for part in parts if not isinstance(part, Omission)))
        self.assertEqual((omissions[0].from_ms, omissions[-1].to_ms), (20_481, 36_863))
        self.assertEqual(omissions[0].write_counts[0], (20_481, 100, 0, 0))
        self.assertEqual(statuses.pop(20_480).state, "dead")
        self.assertEqual(statuses, changes[:20_480] + changes[36_763:])

    @examples(60)
    @given(st.lists(CHANGES, min_size=15, max_size=60), st.integers(0, 30), st.integers(0, 30))
    def test_segments_answer_like_one_list(self, steps: list[tuple[int, int, str]], from_ms: int, span_ms: int) -> None:
        self.patch(StatusHistory, "SEGMENT_CHANGES", 3)
        history = StatusHistory()
        to_ms = from_ms + span_ms
        now_ms = 1
        changes: list[ShardStatus] = []
        elected = []
        for after_ms, shard, state in steps:
            now_ms += after_ms
            status = shard_status(shard, state, now_ms)
            before = newest_of(earlier for earlier in changes if earlier.shard == shard)
            if before and is_new_election(status, *before):
                # Some elections change no status.
                for _ in range(1 + 4 * (now_ms % 2)):
                    history.append_election(now_ms, shard)
                    if from_ms < now_ms <= to_ms:
                        elected.append(shard)
            changes.append(status)
            history.append(status)
        for count in range(len(changes) + 1):
            self.assertEqual(history.changed_since(count), changes[count:])

        in_file = StatusHistory()
        in_file.restore(history.stored((from_ms, to_ms)))
        in_file.trim(from_ms)
        in_file.rewind(to_ms)
        self.assertEqual(in_file.change_count, sum(status.changed_ms <= to_ms for status in changes))
        for each in (history, in_file):
            known, *later = each.between(from_ms, to_ms)
            self.assertEqual(set(known), newest_of(status for status in changes if status.changed_ms <= from_ms))
            self.assertEqual(list(chain(*later)), [one for one in changes if from_ms < one.changed_ms <= to_ms])
            self.assertEqual(list(chain(*each.elections(from_ms, to_ms))), elected)
