"""Tests of ``vizd.stream.snapshot``, through the session that sends the state."""

import json
from functools import partial
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import WindowEvent, draft, followed, memory_log, window_event
from tests.support.stream.conversation import Conversation
from vizd.eventlog.window import Position
from vizd.stream import snapshot, state_scan
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.filter import Filter
from vizd.stream.frames import FrameCache
from vizd.stream.head_reader import NEAR_WINDOWS
from vizd.stream.position import parse_position, position_to_text
from vizd.stream.snapshot import StateRequest


def heat(slot: int, value: float = 0.5, node: int = 1) -> WindowEvent:
    return window_event("SlotHeat", node=node, slot=slot, heat=value)


def events_of(heard: list[dict[str, Any]]) -> list[Any]:
    return [event for each in heard if each["type"] == "batch" for event in each["data"]["events"]]


class StateFirstTests(SynchronousTestCase):
    """The state for a client that connects without a position."""

    def setUp(self) -> None:
        self.log = memory_log()
        self.projection = followed(self.log)

    def append(self, *events: WindowEvent) -> None:
        self.log.append(draft(self.log.head.end_ms or 1_000, events))

    def connect(
        self, state: StateRequest = StateRequest.NEWEST, encoder: Any = JSON, by: Filter | None = None
    ) -> Conversation:
        return Conversation(self.log, encoder, by=by, state=state, projection=self.projection)

    @property
    def head(self) -> str:
        return position_to_text(self.log.epoch, self.log.head)

    def test_the_newest_event_of_each_key_is_sent_in_a_snapshot_batch(self) -> None:
        self.append(heat(1, 0.1), heat(2, 0.2), window_event("Swim.Alive", node=3, ts=77))
        self.append(heat(1, 0.9), window_event("Lsm.FlushTriggered"))
        conversation = self.connect()
        self.assertNotIn("position", conversation.connected)
        [batch] = conversation.hear_all()
        self.assertEqual(
            {name: value for name, value in batch.items() if name != "data"},
            {"type": "batch", "snapshot": True, "position": self.head},
        )
        data = batch["data"]
        self.assertEqual((data["window_start"], data["window_end"]), (1_100, 1_100), "both are the time of the state")
        self.assertEqual(
            [json.loads(each[1]) for each in (window_event("Swim.Alive", node=3, ts=77), heat(2, 0.2), heat(1, 0.9))],
            data["events"],
        )
        self.assertEqual(
            {name: count for name, count in data["summary"].items() if count}, {"swim_count": 1, "heat_count": 2}
        )

    def test_live_events_follow_the_state_without_a_gap(self) -> None:
        self.append(heat(1))
        conversation = self.connect()
        self.append(heat(2))
        state, live = conversation.hear_all()
        self.assertEqual(("snapshot" in state, "snapshot" in live), (True, False))
        self.assertEqual([each["event"]["data"]["slot"] for each in events_of([state, live])], [1, 2])

    def test_a_position_message_replaces_an_empty_state(self) -> None:
        self.append(window_event("Lsm.FlushTriggered"))
        for by in (None, Filter.of(["raft"])):
            conversation = self.connect(by=by)
            self.assertNotIn("position", conversation.connected)
            self.assertEqual(conversation.hear_all(), [{"type": "position", "position": self.head}])

    def test_a_client_that_requests_no_state_or_has_a_position_receives_none(self) -> None:
        self.append(heat(1))
        without = self.connect(StateRequest.NONE)
        resumed = Conversation(self.log, position=self.head, state=StateRequest.ALL, projection=self.projection)
        for conversation in (without, resumed):
            self.assertEqual((conversation.connected["position"], conversation.hear_all()), (self.head, []))

    def test_the_filter_applies_to_the_newest_event_of_each_key(self) -> None:
        self.append(window_event("Raft.LeaderElected", publisher=1, shard=4, term=2, node=1))
        self.append(window_event("Raft.StepDown", publisher=1, shard=4, term=3))
        by = Filter.of(["raft"])
        [batch] = self.connect(by=by).hear_all()
        self.assertEqual([each["event"]["data"]["kind"]["kind"] for each in events_of([batch])], ["StepDown"])
        self.append(window_event("Raft.LeaderElected", publisher=2, shard=4, term=4, node=2))
        self.assertEqual(events_of(self.connect(by=Filter.of(["raft"], [1])).hear_all()), [])

    def test_a_batch_has_at_most_a_thousand_events_and_only_the_last_has_the_position(self) -> None:
        for first in range(0, 2_500, 500):
            self.append(*[heat(slot) for slot in range(first, first + 500)])
        for encoder in (JSON, MESSAGEPACK):
            heard = self.connect(encoder=encoder).hear_all()
            self.assertEqual([len(each["data"]["events"]) for each in heard], [1_000, 1_000, 500])
            self.assertEqual(["position" in each for each in heard], [False, False, True])
            self.assertFalse(any("truncated" in each for each in heard))
            self.assertEqual(sorted(each["event"]["data"]["slot"] for each in events_of(heard)), list(range(2_500)))

    def test_a_thousand_events_are_one_batch(self) -> None:
        self.append(*[heat(slot) for slot in range(1_000)])
        [batch] = self.connect().hear_all()
        self.assertEqual((len(batch["data"]["events"]), batch["position"]), (1_000, self.head))

    def test_the_oldest_event_is_first_whatever_its_class(self) -> None:
        """A dashboard that treats the state as new events ends with the newest value of what it shows."""
        seq_of: dict[bytes, int] = {}
        self.log.listen(lambda window: seq_of.update(dict.fromkeys(window.fragments, window.seq)))
        order = ["SlotHeat", "Swim.Alive", "Compaction.Start", "Wal.Fsync", "Raft.LeaderElected", "Cache"]
        for number in range(700):
            self.append(*[window_event(order[number % 6], ts=number + 1, **({"name": "x"} if number % 6 == 5 else {}))])
            self.append(heat(number, node=2), window_event("Swim.Alive", node=10 + number, ts=number + 1))
        for state in (StateRequest.NEWEST, StateRequest.ALL):
            for most in (5_000, 200):  # With and without events that are left out.
                self.patch(StateRequest, "max_events", property(lambda _, most=most: most))
                events = events_of(self.connect(state).hear_all())
                seqs = [seq_of[json.dumps(each, separators=(",", ":")).encode()] for each in events]
                self.assertEqual((len(events), seqs), (min(most, 1_406), sorted(seqs)))

    def test_five_thousand_events_are_the_default_the_most_important_classes_first(self) -> None:
        for first in range(0, 7_000, 1_000):
            self.append(*[heat(slot) for slot in range(first, first + 1_000)])
        self.append(window_event("Swim.Alive", node=3), window_event("Compaction.Start", node=1, level=2))
        heard = self.connect().hear_all()
        events = events_of(heard)
        self.assertEqual(len(events), 5_000)
        self.assertEqual([each["event"]["type"] for each in events[-3:]], ["SlotHeat", "Swim", "Compaction"])
        slots = sorted(each["event"]["data"]["slot"] for each in events[:-2])
        self.assertEqual(slots, list(range(7_000 - 4_998, 7_000)))
        self.assertEqual([each.get("truncated") for each in heard], [None] * 4 + [True])
        everything = self.connect(StateRequest.ALL).hear_all()
        self.assertEqual((len(events_of(everything)), "truncated" in everything[-1]), (7_002, False))

    def test_a_state_of_exactly_five_thousand_events_is_not_truncated(self) -> None:
        for first in range(0, 5_000, 1_000):
            self.append(*[heat(slot) for slot in range(first, first + 1_000)])
        heard = self.connect().hear_all()
        self.assertEqual((len(events_of(heard)), "truncated" in heard[-1]), (5_000, False))

    def test_a_state_that_has_dropped_keys_is_truncated(self) -> None:
        self.projection._entries._max_keys = 10
        self.append(*[heat(slot) for slot in range(20)])
        [batch] = self.connect().hear_all()
        self.assertEqual((len(events_of([batch])), batch["truncated"]), (10, True))

    def test_a_large_state_is_scanned_in_steps_and_does_not_change_meanwhile(self) -> None:
        self.patch(state_scan, "ENTRIES_PER_STEP", 512)
        for first in range(0, 20_000, 1_000):
            self.append(*[heat(slot, node=1 + slot % 2) for slot in range(first, first + 1_000)])
        as_of = self.head
        conversation = self.connect(StateRequest.ALL, by=Filter.of(nodes=[1]))
        turns = 0
        heard: list[Any] = []
        while not heard or "position" not in heard[-1]:
            message = conversation.hear()
            if message:
                heard.append(message)
            else:
                self.assertTrue(conversation.feed())
                turns += 1
                self.append(heat(turns % 20_000, value=0.9, node=1))
        self.assertGreaterEqual(turns, 20_000 // 512)
        self.assertEqual((len(events_of(heard)), heard[-1]["position"]), (10_000, as_of))
        self.assertEqual({each["event"]["data"]["heat"] for each in events_of(heard)}, {0.5})
        live = conversation.hear_all()
        self.assertEqual(len(events_of(live)), turns, "all events that came meanwhile")

    def test_equal_clients_share_its_frames(self) -> None:
        self.append(heat(1))
        frames = FrameCache(self.log.epoch)
        shared = []
        for by in (Filter.of(), Filter.of(), Filter.of(["heat"])):
            conversation = Conversation(
                self.log, by=by, state=StateRequest.ALL, projection=self.projection, frames=frames
            )
            conversation.feed()
            shared.append(conversation.session.pull(0))
        self.assertIs(shared[0], shared[1])
        self.assertIsNot(shared[0], shared[2])

    def test_a_client_joins_a_large_state_that_is_recent_and_still_being_sent(self) -> None:
        for first in range(0, 6_000, 1_000):
            self.append(*[heat(slot) for slot in range(first, first + 1_000)])
        frames = FrameCache(self.log.epoch)
        connect = partial(Conversation, self.log, state=StateRequest.NEWEST, projection=self.projection, frames=frames)
        stuck = connect()
        while stuck.feed():
            pass
        first_batch = stuck.hear()
        self.append(heat(1, 0.9))
        joined = connect()
        self.assertIsNone(joined.wants())
        heard = joined.hear_all()
        self.assertEqual(heard, [first_batch, *stuck.hear_all()])
        self.assertEqual((len(events_of(heard)), heard[-1]["position"]), (5_001, self.head))

        stuck = connect()
        for _ in range(NEAR_WINDOWS + 1):
            self.append(heat(1))
        last = connect().hear_all()[-1]
        self.assertEqual((last["snapshot"], last["position"]), (True, self.head))


class FilterWithStateTests(SynchronousTestCase):
    """``filter`` with ``"state":true``, and filters that change before the state is complete."""

    def setUp(self) -> None:
        self.log = memory_log()
        self.projection = followed(self.log)
        self.log.append(draft(1_000, [heat(1, node=1), heat(2, node=2)]))

    def slots(self, heard: list[dict[str, Any]]) -> list[int]:
        return [each["event"]["data"]["slot"] for each in events_of(heard)]

    def test_the_state_under_the_new_filter_is_sent_first(self) -> None:
        for state in (StateRequest.NONE, StateRequest.NEWEST):
            conversation = Conversation(self.log, state=state, projection=self.projection)
            conversation.hear_all()
            conversation.tell(type="filter", nodes=[2], state=True)
            [batch] = conversation.hear_all()
            self.assertEqual((self.slots([batch]), batch["snapshot"]), ([2], True))
            conversation.tell(type="filter", nodes=[1])
            self.assertEqual(conversation.hear_all(), [])

    def test_a_filter_also_applies_to_a_state_that_was_not_sent_yet(self) -> None:
        conversation = Conversation(self.log, state=StateRequest.NEWEST, projection=self.projection)
        conversation.tell(type="filter", nodes=[2])
        self.log.append(draft(1_100, [heat(3, node=2), heat(4, node=1)]))
        heard = conversation.hear_all()
        self.assertEqual(self.slots(heard), [2, 3])
        self.assertEqual(["snapshot" in each for each in heard], [True, False])

    def test_live_events_are_sent_however_often_the_filter_changes(self) -> None:
        self.patch(state_scan, "ENTRIES_PER_STEP", 1)
        self.log.append(draft(1_050, [heat(slot, node=1) for slot in range(3_000)]))
        conversation = Conversation(self.log, state=StateRequest.NEWEST, projection=self.projection)
        heard: list[dict[str, Any]] = []
        for slot in range(10_000, 10_100):
            conversation.tell(type="filter", nodes=[2, 3 + slot % 2])
            self.log.append(draft(self.log.head.end_ms or 0, [heat(slot, node=2)]))
            for _ in range(3):  # Not enough steps to complete the state.
                heard += [message for message in (conversation.hear(),) if message]
                conversation.feed()
        self.assertEqual({"snapshot" in each for each in heard}, {False})
        self.assertGreater(len(self.slots(heard)), 70)
        again = Conversation(
            self.log, by=Filter.of(nodes=[2]), position=heard[-1]["position"], state=StateRequest.NEWEST,
            projection=self.projection,
        )  # fmt: skip
        for client in (conversation, again):
            rest = client.hear_all()
            self.assertTrue(any("snapshot" in each for each in rest), "the state is still sent")
            self.assertEqual(set(self.slots(heard + rest)), {2, *range(10_000, 10_100)})

    def test_a_paused_client_receives_the_state_and_stays_paused(self) -> None:
        conversation = Conversation(self.log, state=StateRequest.NONE, projection=self.projection)
        conversation.tell(type="pause")
        conversation.tell(type="filter", state=True)
        self.log.append(draft(1_100, [heat(3)]))
        heard = conversation.hear_all()
        self.assertEqual((sorted(self.slots(heard)), len(heard)), ([1, 2], 1))
        conversation.tell(type="resume", catch_up=True)
        self.assertEqual(self.slots(conversation.hear_all()), [3])


class AfterAGapTests(SynchronousTestCase):
    """A client receives the state again after a gap."""

    def setUp(self) -> None:
        self.log = memory_log()
        self.projection = followed(self.log)

    def fill(self, count: int) -> None:
        for number in range(count):
            self.log.append(draft(self.log.head.end_ms or 1_000, [heat(number)]))

    def place(self, message: dict[str, Any]) -> Position:
        return parse_position(self.log.epoch, message["position"]).position

    def test_the_state_is_as_of_the_position_of_the_gap(self) -> None:
        for state in StateRequest:
            conversation = Conversation(self.log, state=state, projection=self.projection, max_lag_ms=100)
            conversation.hear_all()
            self.fill(10)
            gap, *rest = conversation.hear_all()
            self.assertEqual((gap["reason"], self.place(gap)), ("slow", self.log.head))
            if state is StateRequest.NONE:
                self.assertEqual(rest, [])
            else:
                [batch] = rest
                self.assertEqual((batch["snapshot"], self.place(batch)), (True, self.log.head))
                self.assertEqual(len(events_of(rest)), 10)

    def test_with_once_only_keys_that_changed_in_the_gap_are_sent(self) -> None:
        self.fill(5)
        conversation = Conversation(self.log, state=StateRequest.ONCE, projection=self.projection, max_lag_ms=100)
        self.assertEqual(len(events_of(conversation.hear_all())), 5)
        for slot in (3, 4, 5, 6, 7, 3):
            self.log.append(draft(self.log.head.end_ms or 0, [heat(slot, 0.9)]))
        gap, batch = conversation.hear_all()
        self.assertEqual((gap["reason"], batch["snapshot"]), ("slow", True))
        self.assertEqual([each["event"]["data"]["slot"] for each in events_of([batch])], [4, 5, 6, 7, 3])
        self.assertEqual(self.place(batch), self.log.head)
        again = Conversation(self.log, position="old", state=StateRequest.ONCE, projection=self.projection)
        self.assertEqual(len(events_of(again.hear_all())), 8, "the daemon does not know what the client has")

    def test_a_state_that_was_not_complete_is_sent_whole_although_its_position_was_trimmed(self) -> None:
        self.log = memory_log(max_age_ms=2_000)
        self.projection = followed(self.log)
        self.fill(3)
        position = position_to_text(self.log.epoch, self.log.head, is_before_state=True)
        while self.log.oldest.seq <= 3:
            self.log.append(draft(self.log.head.end_ms))
        for state in StateRequest:
            gap, *rest = Conversation(self.log, position=position, state=state, projection=self.projection).hear_all()
            self.assertEqual((gap["reason"], len(events_of(rest))), ("trimmed", 3), state)

    def test_a_requested_state_is_as_of_the_head_after_empty_windows_were_skipped(self) -> None:
        self.fill(3)
        conversation = Conversation(self.log, projection=self.projection)
        conversation.tell(type="pause")
        self.log.append(draft(self.log.head.end_ms))
        conversation.tell(type="filter", state=True)
        conversation.tell(type="resume")
        [batch] = conversation.hear_all()
        self.assertEqual((len(events_of([batch])), self.place(batch)), (3, self.log.head))

    def test_a_client_that_disconnects_after_the_gap_receives_the_state_when_it_reconnects(self) -> None:
        self.fill(1)
        for budget in (None, 1_000):
            first = Conversation(
                self.log, position="old", state=StateRequest.NEWEST, projection=self.projection, max_kbps=budget
            )
            gap = first.hear()
            assert gap is not None
            for _ in range(2):  # The client may disconnect again after ``connected``.
                self.fill(1)
                again = Conversation(
                    self.log, position=gap["position"], state=StateRequest.NEWEST, projection=self.projection,
                    max_kbps=budget,
                )  # fmt: skip
                self.assertTrue(any("snapshot" in each for each in again.hear_all()), budget)

    def test_a_state_that_takes_long_does_not_cause_another_gap(self) -> None:
        self.patch(snapshot, "BATCH_EVENTS", 2)
        self.fill(20)
        conversation = Conversation(self.log, state=StateRequest.ALL, projection=self.projection, max_lag_ms=100)
        heard = []
        for _ in range(100):
            message = conversation.hear()
            heard += [message] if message else []
            conversation.feed()
            self.fill(1)
        self.assertEqual({each["type"] for each in heard}, {"batch"})

    def test_if_the_state_is_no_longer_available_it_continues_at_the_head_after_a_gap(self) -> None:
        self.fill(3)
        begins = Conversation(self.log).connected["position"]
        self.fill(300)
        conversation = Conversation(self.log, position=begins, state=StateRequest.NEWEST, projection=self.projection)
        conversation.tell(type="filter", state=True)
        wanted = conversation.wants()
        conversation.session.complete_request(wanted, None)
        gap, batch = conversation.hear_all()
        self.assertEqual((gap["type"], gap["reason"], gap["windows"]), ("gap", "trimmed", 300))
        self.assertEqual((batch["snapshot"], self.place(batch)), (True, self.place(gap)))


class HistoryWithStateTests(SynchronousTestCase):
    """A history that begins with the state at its beginning."""

    def test_the_state_is_sent_first_and_is_not_counted(self) -> None:
        log = memory_log()
        projection = followed(log)
        for number in range(10):
            log.append(draft(1_000 + 50 * number, [heat(number % 3, value=number / 10)]))
        for encoder in (JSON, MESSAGEPACK):
            conversation = Conversation(log, encoder, state=StateRequest.NONE, projection=projection)
            conversation.tell(type="history", from_ms=1_200, to_ms=1_350, state=True)
            state, *batches, end = conversation.hear_all()
            self.assertEqual((state["history"], state["snapshot"], "position" in state), (True, True, False))
            self.assertEqual((state["data"]["window_start"], state["data"]["window_end"]), (1_200, 1_200))
            self.assertEqual([each["event"]["data"]["heat"] for each in events_of([state])], [0.1, 0.2, 0.3])
            self.assertEqual([each["data"]["window_start"] for each in batches], [1_200, 1_250, 1_300])
            self.assertEqual((end["batches"], end["events"]), (3, 3))

    def test_there_is_no_message_for_an_empty_state(self) -> None:
        log = memory_log()
        log.append(draft(1_000, [heat(1)]))
        conversation = Conversation(log, projection=followed(log))
        conversation.tell(type="history", from_ms=0, to_ms=2_000, state=True)
        self.assertEqual(["snapshot" in each for each in conversation.hear_all()], [False, False])
