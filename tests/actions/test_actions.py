"""Silences and removals, from the call to the folds. ``tests/system/test_on_call.py`` has whole daemons."""

from typing import Any

from twisted.internet.defer import ensureDeferred
from twisted.trial.unittest import SynchronousTestCase

from tests.support.actions import HOUR_MS, ActingDaemon
from vizd.actions import store
from vizd.actions.errors import ActionError, Reason
from vizd.actions.store import Caller
from vizd.ingest.inbox import Inbox
from vizd.state.silences import Silences
from vizd.util.time_units import DAY_MS

ANA = Caller("Ana", "192.0.2.1")
BO = Caller("Bo", "192.0.2.2")


class ActionCase(SynchronousTestCase):
    def setUp(self) -> None:
        self.daemon = ActingDaemon()
        self.silences = self.daemon.silences

    def done(self, action: Any) -> Any:
        return self.successResultOf(self.daemon.run(action))

    def assertFails(self, result: Any, reason: Reason, part: str) -> None:
        error = self.failureResultOf(result, ActionError).value
        self.assertEqual(error.reason, reason)
        self.assertIn(part, error.text)


class SilenceTests(ActionCase):
    def test_callers_in_one_window_each_get_their_own_silence(self) -> None:
        requests = ((ANA, 60_000), (BO, 120_000), (ANA, 180_000))
        results = [ensureDeferred(self.silences.begin(caller, [], duration_ms, "")) for caller, duration_ms in requests]
        self.daemon.wait(0.1)
        first, second, third = map(self.successResultOf, results)
        answers = [(each.silence.by, each.silence.until_ms - each.silence.from_ms) for each in (first, second, third)]
        self.assertEqual(answers, [("Ana", 60_000), ("Bo", 120_000), ("Ana", 180_000)])
        self.assertEqual((first.replaced, second.replaced, third.replaced.id), (None, None, first.silence.id))

    def test_an_invalid_request_is_refused_with_its_reason_and_ends_nothing(self) -> None:
        held, _ = self.done(self.silences.begin(ANA, [], HOUR_MS, ""))
        now_ms = self.daemon.now_ms()
        for duration_ms, reason, from_ms, part in (
            (0, "", None, "from 1 s to 7 days"),
            (7 * DAY_MS + 1, "", None, "from 1 s to 7 days"),
            (1_000, "x" * 201, None, "at most 200"),
            (1_000, "a\x1b[2J", None, "control character '\\x1b'"),
            (1_000, "", now_ms - 61_000, "in the past"),
            (1_000, "", now_ms + 30 * DAY_MS + 60_000, "more than 30 days ahead"),
        ):
            result = self.daemon.run(self.silences.begin(ANA, [], duration_ms, reason, from_ms))
            self.assertFails(result, Reason.INVALID, part)
        self.assertEqual(self.daemon.folds.silences.pending, (held,))

    def test_a_start_that_has_just_passed_means_now(self) -> None:
        silence, _ = self.done(self.silences.begin(ANA, [], 10_000, "", from_ms=self.daemon.now_ms() - 50_000))
        self.assertEqual(self.daemon.folds.silences.current, (silence,))
        self.assertEqual(silence.until_ms - silence.from_ms, 10_000)

    def test_planned_silences_count_towards_the_limit_but_a_replacement_does_not(self) -> None:
        starts_ms = [self.daemon.now_ms() + HOUR_MS + index for index in range(Silences.MAX_SILENCES)]
        for from_ms in starts_ms:
            self.done(self.silences.begin(ANA, [], HOUR_MS, "", from_ms))
        self.assertFails(self.daemon.run(self.silences.begin(BO, [], HOUR_MS, "")), Reason.TOO_MANY, "20 silences")
        self.assertIsNotNone(self.done(self.silences.begin(ANA, [], 2 * HOUR_MS, "", starts_ms[0])).replaced)

    def test_anybody_can_end_a_silence_once(self) -> None:
        silence, _ = self.done(self.silences.begin(ANA, [], HOUR_MS, ""))
        self.assertEqual(self.done(self.silences.end(BO, silence.id)).id, silence.id)
        self.assertFails(self.daemon.run(self.silences.end(BO, silence.id)), Reason.NOT_FOUND, "it is over")


class StoreTests(ActionCase):
    def begin(self) -> Any:
        return self.daemon.run(self.silences.begin(ANA, [], HOUR_MS, ""))

    def test_a_request_wakes_a_sleeping_daemon(self) -> None:
        self.daemon.wait(5.3)
        self.successResultOf(self.begin())

    def test_a_full_inbox_does_not_delay_it(self) -> None:
        self.patch(Inbox, "MAX_EVENTS", 0)
        self.successResultOf(self.begin())

    def test_it_is_refused_at_once_while_nothing_is_stored(self) -> None:
        self.daemon.obstacle = "the daemon is shutting down"
        self.assertFails(self.begin(), Reason.UNAVAILABLE, "shutting down")
        self.assertEqual(self.daemon.folds.silences.pending, ())

    def test_one_that_the_log_has_not_accepted_in_time_never_takes_effect(self) -> None:
        self.daemon.can_append = False
        result = self.begin()
        self.daemon.wait(store.STORE_TIMEOUT_S)
        self.assertFails(result, Reason.UNAVAILABLE, "has no effect")
        self.daemon.can_append = True
        self.daemon.wait(2)
        self.assertEqual(self.daemon.folds.silences.pending, ())

    def test_it_is_stored_with_the_time_at_which_it_was_accepted(self) -> None:
        times_ms: list[int] = []
        self.daemon.log.listen(lambda window: times_ms.extend(request.asked_ms for request in window.requests))
        self.daemon.can_append = False
        accepted_ms = self.daemon.now_ms()
        self.begin()
        self.daemon.wait(3)
        self.daemon.can_append = True
        self.daemon.wait(1)
        self.assertEqual(times_ms, [accepted_ms])

    def test_the_number_of_waiting_requests_is_limited(self) -> None:
        self.patch(store, "MAX_WAITING", 1)
        self.daemon.can_append = False
        self.assertNoResult(self.begin())
        self.assertFails(self.begin(), Reason.UNAVAILABLE, "try again later")


class RemovalTests(ActionCase):
    def setUp(self) -> None:
        super().setUp()
        self.daemon.receive_mark(2, connected=True)
        self.daemon.wait(0.1)

    def forget(self) -> Any:
        removals = self.daemon.removals
        return self.daemon.run(removals.forget(ANA, removals.select_member("db-2")))

    def disconnect(self) -> None:
        self.daemon.receive_mark(2, connected=False)
        self.daemon.wait(0.1)

    def test_only_a_node_that_does_not_send_is_forgotten(self) -> None:
        self.assertFails(self.forget(), Reason.CONFLICT, "is sending")
        self.disconnect()
        self.successResultOf(self.forget())
        self.assertEqual(self.daemon.list_members(), [])

    def test_a_node_that_connects_just_before_the_request_is_stored_stays(self) -> None:
        self.disconnect()
        self.daemon.receive_mark(2, connected=True)
        self.assertFails(self.forget(), Reason.CONFLICT, "is sending")
