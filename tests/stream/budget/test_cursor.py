"""Tests of ``vizd.stream.budget.cursor``, through the session that it is part of."""

from collections.abc import Callable
from typing import Any

from tests.support.eventlog.small_blocks import seal_early
from tests.support.events.decoded import memory_log, window_event
from tests.support.stream.budget_case import StreamCase, batches, events_of, heats, slots_of, swims
from tests.support.stream.conversation import Conversation
from vizd.eventlog.segment import Segment
from vizd.stream.budget import catch_up_reader, source, stream_budget
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.filter import Filter
from vizd.stream.position import parse_position, position_to_text
from vizd.stream.snapshot import StateRequest


def times(heard: list[dict[str, Any]]) -> list[int]:
    """Return the ``ts`` of the transitions in these messages, without those of snapshots."""
    live = [each for each in heard if "snapshot" not in each]
    return [each["ts"] for each in events_of(live) if each["event"]["type"] == "Swim"]


def counted(heard: list[dict[str, Any]]) -> int:
    return sum(each.get("of", 0) for each in heard)


class BudgetCursorCase(StreamCase):
    """A log that trims old windows, if a test needs that."""

    def short_log(self) -> None:
        seal_early(self.patch)
        self.patch(Segment, "MAX_AGE_MS", 300)
        self.use(memory_log(max_age_ms=2_000))

    def sealing_log(self) -> None:
        seal_early(self.patch)
        self.use(memory_log())

    def text(self) -> str:
        return position_to_text(self.log.epoch, self.log.head)


class BeginTests(BudgetCursorCase):
    """The beginning of a connection."""

    def test_without_a_position_and_state_it_begins_at_the_head(self) -> None:
        self.window(*swims(3))
        client = self.reconnect_at(None)
        self.assertEqual(client.connected["position"], self.text())
        self.assertEqual(client.hear_all(), [])

    def test_the_state_comes_first_and_has_the_position(self) -> None:
        self.window(*swims(1), *heats(range(2)))
        client = self.reconnect_at(None, kbps=22, state=StateRequest.NEWEST)
        self.assertNotIn("position", client.connected)
        [state] = client.hear_all()
        self.assertEqual((state["snapshot"], state["position"]), (True, self.text()))
        self.assertEqual(len(state["data"]["events"]), 3)

    def test_the_rest_of_a_large_state_is_sent_beside_the_stream(self) -> None:
        self.window(*heats(range(100)))
        client = self.client(100, state=StateRequest.NEWEST)
        heard: list[dict[str, Any]] = []
        for turn in range(400):
            self.window(*swims(1, turn))
            heard += client.hear_all()
            self.assertEqual(times(heard), list(range(1, turn + 2)), "live transitions do not wait for it")
        state = [each for each in heard if "snapshot" in each]
        self.assertTrue(all("position" not in each and "truncated" not in each for each in state))
        self.assertGreater(len(state), 3)
        self.assertEqual(len(set(slots_of(heard))), len(slots_of(heard)))

    def test_with_an_interval_all_transitions_arrive_in_few_batches(self) -> None:
        client = self.client(1_000, interval_ms=500)
        heard: list[dict[str, Any]] = []
        for turn in range(40):
            self.window(*swims(1, turn), *heats(range(3), turn))
            heard += client.hear_all()
        for _ in range(10):
            self.window()
            heard += client.hear_all()
        self.assertEqual(times(heard), list(range(1, 41)))
        self.assertEqual(len(batches(heard)), 5)

    def test_with_a_small_budget_the_state_is_truncated_and_the_rest_is_not_sent(self) -> None:
        self.window(*swims(1), *heats(range(100)))
        client = self.reconnect_at(None, 8, state=StateRequest.NEWEST)
        [state] = client.hear_all()
        self.assertTrue(state["truncated"])
        self.assertEqual(batches(self.silence(60, client)[0]), [])

    def test_with_a_position_the_transitions_since_then_come_before_the_state(self) -> None:
        position = self.text()
        for turn in range(10):
            self.window(*swims(2, 2 * turn), *heats(range(5), ts=turn + 1))
        client = self.reconnect_at(position, state=StateRequest.NEWEST)
        self.assertEqual(client.connected["position"], position)
        since, state, *_ = client.hear_all()
        self.assertEqual((times([since]), since["sent"], since["of"]), (list(range(1, 21)), 20, 70))
        self.assertTrue(state["snapshot"])

    def test_with_a_position_and_without_state_it_receives_transitions_and_counts(self) -> None:
        position = self.text()
        for turn in range(10):
            self.window(*swims(2, 2 * turn), *heats(range(5)))
        [since] = self.reconnect_at(position).hear_all()
        self.assertEqual((since["sent"], since["of"]), (20, 70))

    def test_gauges_without_transitions_are_counted_at_the_head(self) -> None:
        position = self.text()
        for _ in range(10):
            self.window(*heats(range(5)))
        [since] = self.reconnect_at(position).hear_all()
        self.assertEqual((since["sent"], since["of"]), (0, 50))
        self.assertEqual(parse_position(self.log.epoch, since["position"]).position, self.log.head)

    def test_after_an_invalid_position_it_receives_a_gap_and_the_state(self) -> None:
        self.window(*swims(1))
        client = self.reconnect_at("nonsense", state=StateRequest.NEWEST)
        self.assertNotIn("position", client.connected)
        gap, state = client.hear_all()
        self.assertEqual((gap["reason"], gap["windows"]), ("restart", None))
        self.assertEqual((state["snapshot"], state["position"]), (True, self.text()))


class BehindTests(BudgetCursorCase):
    """A client that is more than a second behind."""

    def test_each_transition_is_sent_once_and_each_event_is_counted(self) -> None:
        self.sealing_log()
        for encoder in (JSON, MESSAGEPACK):
            position, first = self.text(), self.log.head.total_events
            for turn in range(150):
                self.window(*swims(2, 2 * turn), *heats(range(3)))
            client = self.reconnect_at(position, encoder=encoder)
            self.assertIsNotNone(client.wants())
            heard = client.hear_all()
            self.assertEqual(times(heard), list(range(1, 301)))
            self.assertEqual(counted(heard), self.log.head.total_events - first)
            self.assertEqual(client.session.stats_fields()["lag_windows"], 0)

    def test_further_clients_with_the_same_filter_need_no_excerpts_and_receive_the_same(self) -> None:
        self.sealing_log()
        position = self.text()
        for turn in range(250):
            self.window(*swims(turn % 3 == 0, turn), *heats(range(3)))
        for by in (Filter.of(), Filter.of(["swim"])):
            first, second = self.reconnect_at(position, by=by), self.reconnect_at(position, by=by)
            self.assertIsNotNone(second.wants())
            expected = first.hear_all()
            heard = [second.hear()]
            self.assertEqual(second.session.stats_fields()["lag_windows"], 0)
            heard += second.hear_all()
            self.assertEqual(times(heard), list(range(1, 251, 3)))
            self.assertEqual(counted(heard), counted(expected))

    def test_while_a_client_is_behind_the_steps_of_its_stream_are_kept_for_it(self) -> None:
        self.patch(source, "_MAX_LIVE_STEPS", 30)
        self.sealing_log()
        live = self.client()
        behind = self.reconnect_at(self.text())
        for turn in range(150):
            self.window(*swims(1, turn))
            live.hear_all()
            self.assertIsNone(behind.wants(), "it never needs an excerpt")
        self.assertEqual(times(behind.hear_all()), list(range(1, 151)))

    def test_a_message_ends_at_the_window_that_fills_it(self) -> None:
        self.patch(catch_up_reader, "MAX_EVENTS", 25)
        position = self.text()
        for turn in range(15):
            self.window(*swims(10, 10 * turn), *heats(range(1)))
        heard = self.reconnect_at(position).hear_all()
        self.assertEqual([(each["sent"], each["of"]) for each in heard], [(30, 33)] * 5)
        self.assertEqual(times(heard), list(range(1, 151)))

    def test_only_events_that_pass_the_filter_are_sent_and_counted(self) -> None:
        position = self.text()
        for turn in range(10):
            self.window(
                *swims(1, turn), window_event("Raft.LeaderElected", shard=turn, node=1, term=1), *heats(range(9))
            )
        [since] = self.reconnect_at(position, by=Filter.of(["raft", "heat"])).hear_all()
        self.assertEqual((since["sent"], since["of"], since["data"]["summary"]["swim_count"]), (10, 100, 0))

    def test_trimmed_windows_are_a_gap_before_the_rest_and_the_state(self) -> None:
        self.short_log()
        self.window(*swims(1))
        position = self.text()
        for turn in range(300):
            self.window(*swims(1, turn + 1))
        client = self.reconnect_at(position, state=StateRequest.NEWEST)
        heard = client.hear_all()
        gap = heard[0]
        self.assertEqual((gap["type"], gap["reason"]), ("gap", "budget"))
        self.assertEqual(gap["windows"], gap["events"])
        self.assertEqual(times(heard), list(range(gap["windows"] + 2, 302)))
        self.assertTrue(any("snapshot" in each for each in heard))
        self.assertEqual(client.session.stats_fields()["gaps"], {"budget": 1})

    def test_windows_that_are_trimmed_while_it_does_not_read_are_a_gap(self) -> None:
        self.short_log()
        ours = self.client(20)
        for turn in range(300):
            self.window(*swims(1, turn))
        heard = ours.hear_all()
        self.assertEqual((heard[0]["reason"], heard[0]["windows"] + len(times(heard))), ("budget", 300))


class ClientMessageTests(BudgetCursorCase):
    """Messages of the client."""

    def test_a_filter_applies_from_the_next_batch_on(self) -> None:
        client = self.client(20)
        client.tell(type="filter", types=["swim"])
        self.window(*swims(1), *heats(range(3)))
        [batch] = client.hear_all()
        self.assertEqual((batch["sent"], batch["of"]), (1, 1))
        client.tell(type="filter")
        self.window(*swims(1), *heats(range(3)))
        self.assertEqual(counted(client.hear_all()), 4)
        self.assertEqual(len(self.streams), 1, "it has left the old stream")

    def test_a_requested_state_has_the_new_filter(self) -> None:
        client = self.client(50, state=StateRequest.NONE)
        self.window(*swims(1), *heats(range(3)))
        client.hear_all()
        client.tell(type="filter", types=["swim"], state=True)
        [state] = client.hear_all()
        self.assertEqual((state["snapshot"], len(state["data"]["events"])), (True, 1))

    def test_an_invalid_filter_changes_nothing(self) -> None:
        client = self.client(20)
        client.tell(type="filter", types=["waal"])
        self.window(*swims(1), *heats(range(2)))
        error, batch = client.hear_all()
        self.assertEqual((error["type"], batch["of"]), ("error", 3))

    def test_a_paused_client_receives_nothing_and_a_gap_when_it_resumes(self) -> None:
        client = self.client(20)
        client.tell(type="pause")
        for turn in range(5):
            self.window(*swims(2, turn))
        self.assertEqual(client.hear_all(), [])
        self.assertTrue(client.session.stats_fields()["paused"])
        self.assertEqual(len(self.streams), 0, "it reads nothing meanwhile")
        client.tell(type="resume")
        [gap] = client.hear_all()
        self.assertEqual((gap["reason"], gap["windows"], gap["events"]), ("paused", 5, 10))
        self.window(*swims(1))
        self.assertEqual(counted(client.hear_all()), 1)

    def test_with_catch_up_it_receives_the_transitions_and_no_gap(self) -> None:
        client = self.client(20)
        client.tell(type="pause")
        for turn in range(5):
            self.window(*swims(2, 2 * turn), *heats(range(3)))
        client.tell(type="resume", catch_up=True)
        heard = client.hear_all()
        self.assertEqual((times(heard), counted(heard)), (list(range(1, 11)), 25))
        self.assertEqual({each["type"] for each in heard}, {"batch"})

    def test_resume_without_pause_has_no_effect(self) -> None:
        client = self.client(20)
        client.tell(type="resume")
        self.assertEqual(client.hear_all(), [])

    def test_a_history_is_complete_and_live_batches_are_sent_meanwhile(self) -> None:
        for turn in range(5):
            self.window(*heats(range(100)), *swims(1, turn))
        client = self.client(20)
        client.tell(type="history", from_ms=0, to_ms=10**10)
        client.feed()
        self.window(*swims(1, 99))
        heard = client.hear_all()
        past = [each for each in heard if each.get("history")]
        self.assertEqual(len(events_of(past)), 505)
        self.assertEqual(times([each for each in batches(heard) if "history" not in each]), [100])
        self.assertEqual(heard[-1]["type"], "history_end")


class WaitingValuesTests(BudgetCursorCase):
    """Phases and gauges that were counted, and not sent when the client left its stream."""

    def check(self, leave: Callable[[Conversation, int], None], state: StateRequest) -> None:
        client = self.client(64, state=state)
        self.window(*heats(range(500)))
        heard = client.hear_all()
        self.assertLess(len(slots_of(heard)), 100)
        for turn in range(3):
            leave(client, turn)
            heard += self.silence(1, client)[0]
        heard += self.silence(60, client)[0]
        self.assertEqual(set(slots_of(heard)), set(range(500)))
        self.assertEqual(counted(heard), 500)

    def test_they_are_sent_after_a_filter_message(self) -> None:
        for state in (StateRequest.NEWEST, StateRequest.NONE):
            self.check(lambda client, turn: client.tell(type="filter", types=["heat", "raft"][: 1 + turn % 2]), state)

    def test_they_are_sent_although_the_client_changes_its_filter_after_each_message(self) -> None:
        client = self.client(64)
        self.window(*heats(range(200)))
        slots: set[int] = set()
        for turn in range(600):
            self.window(length_ms=100)
            message = client.hear_all()
            slots.update(slots_of(message))
            if message:
                client.tell(type="filter", types=["heat", "raft"][: 1 + turn % 2])
        self.assertEqual(slots, set(range(200)))

    def test_they_are_sent_after_a_pause(self) -> None:
        def pause(client: Conversation, _: int) -> None:
            client.tell(type="pause")
            client.tell(type="resume", catch_up=True)

        for state in (StateRequest.NEWEST, StateRequest.NONE):
            self.check(pause, state)


class ChangingFilterTests(BudgetCursorCase):
    """A client that changes its filter all the time."""

    def test_it_receives_no_more_than_its_budget(self) -> None:
        client = self.client(64)
        sent: list[tuple[float, int]] = []
        for turn in range(100):
            self.window(*heats(range(300), ts=turn + 1), length_ms=100)
            before = client.session.sent.size_bytes
            client.hear_all()
            client.tell(type="filter", shards=[turn])
            client.hear_all()
            sent.append((self.now_ms, client.session.sent.size_bytes - before))
        for now_ms, _ in sent:
            self.assertLessEqual(sum(size for at_ms, size in sent if 0 <= now_ms - at_ms < 2_000), 64 * 250)


class ResumeTests(BudgetCursorCase):
    """A client that pauses and resumes before it has received the first state."""

    def test_its_positions_never_decrease(self) -> None:
        for catch_up in (False, True):
            self.window(*heats(range(5)))
            client = self.reconnect_at(None, state=StateRequest.NEWEST)
            self.assertIsNone(client.hear(), "the state has begun, and needs to be scanned")
            client.tell(type="pause")
            for turn in range(3):
                self.window(*swims(1, turn))
            client.tell(type="resume", catch_up=catch_up)
            heard = client.hear_all()
            places = [
                parse_position(self.log.epoch, each["position"]).position.seq for each in heard if "position" in each
            ]
            self.assertEqual(places, sorted(places))
            self.assertEqual(places[-1], self.log.head.seq)
            self.assertEqual(sum("snapshot" in each for each in heard), 1)


class PositionTests(BudgetCursorCase):
    """The positions and the lag of a client."""

    def test_a_position_is_sent_every_5_s_if_nothing_else_is(self) -> None:
        client = self.client(20, by=Filter.of(["cache"]))
        [heard] = self.silence(11, client)
        self.assertEqual([each["type"] for each in heard], ["position"] * 2)
        self.assertEqual(self.reconnect_at(heard[-1]["position"]).connected["position"], heard[-1]["position"])

    def test_positions_are_sent_even_if_the_budget_only_allows_counts(self) -> None:
        for kbps in (1, 2, 4, 8):
            client = self.client(kbps)
            heard: list[tuple[float, dict[str, Any]]] = []
            for _ in range(60):
                self.window(*heats(range(20)), length_ms=1_000)
                heard += [(self.now_ms, each) for each in client.hear_all()]
            times = [at_ms for at_ms, each in heard if "position" in each]
            self.assertGreaterEqual(len(times), 8, kbps)
            self.assertLess(max(map(float.__sub__, times[1:], times, strict=False)), 8_000)

    def test_positions_are_sent_while_the_rest_of_the_state_is_sent(self) -> None:
        self.window(*heats(range(3_000)))
        client = self.client(64, state=StateRequest.NEWEST)
        without_ms = 0.0
        for _ in range(300):
            self.window(length_ms=100)
            heard = client.hear_all()
            without_ms = 0 if any("position" in each for each in heard) else without_ms + 100
            self.assertLess(without_ms, 6_000)

    def test_no_position_is_sent_before_the_batch_that_counts_the_events_up_to_it(self) -> None:
        client = self.client(1)
        self.window(*heats(range(5)))
        [heard] = self.silence(20, client)
        self.assertEqual((heard[0]["sent"], heard[0]["of"]), (0, 5))
        self.assertEqual({each["type"] for each in heard[1:]}, {"position"})

    def test_a_client_that_has_read_all_batches_has_no_lag(self) -> None:
        client = self.client(20)
        self.window(*heats(range(500)))
        client.hear_all()
        self.window(*heats(range(500)))
        client.hear_all()
        described = client.session.stats_fields()
        self.assertEqual((described["max_kbps"], described["lag_windows"], described["lag_ms"]), (20, 0, 0))

    def test_a_client_that_has_not_read_all_batches_has_a_lag(self) -> None:
        ours, theirs = self.client(20), self.client(20)
        for turn in range(3):
            self.window(*swims(1, turn))
            theirs.hear_all()
        described = ours.session.stats_fields()
        self.assertEqual((described["lag_windows"], described["lag_ms"]), (3, 150))
        ours.hear()
        self.assertEqual(ours.session.stats_fields()["lag_ms"], 100)

    def test_the_stream_has_the_whole_budget_again_after_the_state(self) -> None:
        self.window(*heats(range(60)))
        client = self.client(100, state=StateRequest.NEWEST)
        stream = self.streams.get_stream(Filter.of(), JSON, 100, self.now_ms, sends_provisional=True)
        self.assertEqual(stream.budget.reserved_share_count, 1)
        self.silence(20, client)
        self.assertEqual(stream.budget.reserved_share_count, 0)

    def test_a_client_that_disconnects_during_the_state_leaves_no_stream(self) -> None:
        self.patch(stream_budget, "MIN_BATCH_BYTES", 500)
        self.window(*heats(range(900)))
        ours, theirs = self.client(100, state=StateRequest.NEWEST), self.client(100)
        stream = self.streams.get_stream(Filter.of(), JSON, 100, self.now_ms, sends_provisional=True)
        ours.session.close()
        theirs.session.close()
        self.assertEqual((stream.budget.reserved_share_count, stream.reader_count, len(self.streams)), (0, 0, 0))
