"""Tests of ``vizd.stream.groups``, ``head_reader`` and ``budget_reader``."""

from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import draft, followed, memory_log, window_event
from tests.support.stream.conversation import Listener
from tests.support.stream.groups import serve_groups
from vizd.messages.websocket import Pong
from vizd.stream import groups
from vizd.stream.budget.conflated_stream import ConflatedStreams
from vizd.stream.budget.source import ConflationSource
from vizd.stream.encoding import MESSAGEPACK
from vizd.stream.filter import Filter
from vizd.stream.frames import FrameCache
from vizd.stream.groups import ClientGroups
from vizd.stream.head_reader import POSITION_INTERVAL_MS


class ClientGroupTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.log = memory_log()
        self.frames = FrameCache(self.log.epoch)
        self.audiences = ClientGroups()
        self.made = 0
        self.now_ms = 0.0

    def listener(self, **named: Any) -> Listener:
        return Listener(self.audiences, self.log, frames=self.frames, **named)

    def append(self, name: str = "Wal.Fsync", count: int = 1) -> None:
        first, self.made = self.made, self.made + count
        self.log.append(
            draft(1_000 + 50 * self.log.head.seq, [window_event(name, ts=1 + first + at) for at in range(count)])
        )

    def tell(self, ms: float = 50) -> None:
        self.now_ms += ms
        serve_groups(self.audiences, self.now_ms)

    def test_equal_clients_receive_one_frame(self) -> None:
        two = [self.listener(), self.listener()]
        self.assertTrue(all(each.sit_down() for each in two))
        self.append()
        self.tell()
        self.assertEqual(len({id(frame) for each in two for frame in each.given}), 1)

    def test_different_clients_receive_different_frames(self) -> None:
        ours, theirs = self.listener(), self.listener(encoder=MESSAGEPACK)
        raft = self.listener(by=Filter.of(["raft"]))
        for each in (ours, theirs, raft):
            self.assertTrue(each.sit_down())
        self.append()
        self.tell()
        self.assertEqual([len(each.given) for each in (ours, theirs, raft)], [1, 1, 0])
        self.assertNotEqual(ours.given[0].is_binary, theirs.given[0].is_binary)

    def test_a_member_receives_what_it_would_have_pulled_alone(self) -> None:
        seated, alone = self.listener(), self.listener()
        seated.sit_down()
        pulled = []
        for _ in range(5):
            self.append()
            self.tell()
            pulled += alone.hear_all()
        self.assertEqual(seated.heard, pulled)

    def test_a_client_that_leaves_continues_at_the_position_of_the_group(self) -> None:
        one = self.listener()
        one.sit_down()
        for _ in range(3):
            self.append()
            self.tell()
        one.session.leave_group()
        self.assertEqual((one.hear_all(), one.session.stats_fields()["lag_windows"]), ([], 0))
        self.append()
        [batch] = one.hear_all()
        self.assertEqual([event["ts"] for event in batch["data"]["events"]], [4])

    def test_frames_are_counted_from_the_time_when_a_client_has_joined(self) -> None:
        first = self.listener()
        first.sit_down()
        self.append(count=2)
        self.tell()
        second = self.listener()
        second.sit_down()
        self.append(count=5)
        self.tell()
        self.assertEqual((first.session.sent.batches, first.session.sent.events), (2, 7))
        second.session.leave_group()
        self.append()
        self.tell()
        self.assertEqual((second.session.sent.batches, second.session.sent.events), (1, 5))
        self.assertEqual(first.session.stats_fields()["bytes_sent"], first.session.sent.size_bytes)

    def test_a_client_that_needs_messages_of_its_own_does_not_join(self) -> None:
        self.append()
        busy = self.listener()
        busy.session.send_message(Pong(timestamp_ms=0))
        self.assertFalse(busy.session.join_group(self.audiences, busy.take, busy), "it has a reply")
        paused = self.listener()
        paused.tell(type="pause")
        self.assertFalse(paused.sit_down(), "it is paused")
        behind = self.listener()
        self.append()
        self.assertFalse(behind.session.join_group(self.audiences, behind.take, behind), "it is behind the head")
        reading = self.listener()
        reading.tell(type="history", from_ms=0, to_ms=10**9)
        self.assertFalse(reading.session.join_group(self.audiences, reading.take, reading), "it reads a history")

    def test_a_client_does_not_join_a_group_that_has_more_to_read(self) -> None:
        self.listener().sit_down()
        self.append()
        late = self.listener()
        self.assertFalse(late.sit_down())
        self.tell()
        self.assertTrue(late.sit_down())
        self.append()
        self.tell()
        self.assertEqual([event["ts"] for event in late.heard[0]["data"]["events"]], [2])

    def test_an_error_of_one_client_does_not_affect_the_others(self) -> None:
        one, faulty, other = self.listener(), self.listener(), self.listener()
        for each in (one, faulty, other):
            each.sit_down()
        faulty.fails = True
        self.append()
        self.tell()
        self.assertEqual([len(each.given) for each in (one, other)], [1, 1])
        self.assertEqual([type(error) for error in faulty.errors], [ZeroDivisionError])

    def test_a_group_that_is_too_far_behind_is_dissolved(self) -> None:
        one = self.listener()
        one.sit_down()
        for _ in range(100):  # More than ``NEAR_WINDOWS``.
            self.append()
        self.tell()
        self.assertEqual((one.given, one.dismissals), ([], 1))
        self.assertEqual([event["ts"] for said in one.hear_all() for event in said["data"]["events"]], [*range(1, 101)])

    def test_a_group_that_has_too_much_to_send_is_dissolved(self) -> None:
        self.patch(groups, "MAX_BYTES_PER_ITERATION", 10)
        one = self.listener()
        one.sit_down()
        self.append()
        self.tell()
        self.assertEqual((len(one.given), one.dismissals), (1, 1))
        self.assertTrue(one.sit_down())

    def test_a_position_is_sent_after_five_seconds_without_events(self) -> None:
        one = self.listener(by=Filter.of(["raft"]))
        one.sit_down()
        self.append()
        self.tell(POSITION_INTERVAL_MS - 1)
        self.assertEqual(one.heard, [])
        self.tell(1)
        [position] = one.heard
        self.assertEqual(position, {"type": "position", "position": self.frames.position_text(self.log.head)})

    def test_a_position_is_sent_for_windows_that_a_client_has_skipped_before_it_joined(self) -> None:
        one = self.listener(by=Filter.of(["raft"]))
        self.append()
        self.assertTrue(one.sit_down())
        self.assertEqual(one.alone, [])
        self.tell(POSITION_INTERVAL_MS)
        self.assertEqual([each["type"] for each in one.heard], ["position"])

    def test_a_client_that_joins_late_receives_its_position_no_later_than_alone(self) -> None:
        one = self.listener(by=Filter.of(["raft"]))
        one.sit_down()
        self.now_ms = 3_000.0
        self.append()
        two = self.listener(by=Filter.of(["raft"]))
        self.tell(0)
        two.sit_down()
        self.tell(POSITION_INTERVAL_MS)
        self.assertEqual([each["type"] for each in two.heard], ["position"])


class BudgetGroupTests(SynchronousTestCase):
    """Clients that share a conflated stream."""

    def test_they_receive_its_batches(self) -> None:
        log = memory_log()
        projection = followed(log)
        frames = FrameCache(log.epoch)
        streams = ConflatedStreams(ConflationSource(log, frames, projection.view, projection.are_newest))
        audiences = ClientGroups()
        two = [
            Listener(audiences, log, frames=frames, projection=projection, streams=streams, max_kbps=100)
            for _ in range(2)
        ]
        now_ms = 0.0
        seated = [False, False]
        while not all(seated):  # Each client first receives its state, and a batch of its own.
            now_ms += 1_000
            self.assertLess(now_ms, 60_000)
            log.append(draft(int(now_ms), [window_event("Raft.StepDown", shard=1, term=1, ts=int(now_ms))]))
            for at, each in enumerate(two):
                each.now_ms = now_ms
                seated[at] = seated[at] or each.sit_down()
            serve_groups(audiences, now_ms)
        before = [len(each.given) for each in two]
        log.append(draft(90_000, [window_event("Raft.StepDown", shard=2, term=2, ts=90_000)]))
        serve_groups(audiences, 90_000)
        self.assertEqual([len(each.given) - was for each, was in zip(two, before, strict=True)], [1, 1])
        self.assertIs(two[0].given[-1], two[1].given[-1])
        self.assertEqual(two[0].heard[-1]["of"], 1)
        self.assertEqual(two[0].session.stats_fields()["lag_windows"], 0)
