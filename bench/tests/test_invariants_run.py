"""The conditions for a whole run, and a reference that did not receive all events."""

from array import array
from collections.abc import Callable
from dataclasses import replace

from twisted.trial.unittest import SynchronousTestCase

from bench.invariants.check import Checked, Row
from bench.invariants.http_history import History, Window, history_is_the_log
from bench.invariants.kinds import KINDS, budget_plans, plans
from bench.invariants.log import Log
from bench.invariants.run import MIB, Options, Ran, Sample
from bench.tests.transcripts import FORMS, WINDOWS, batches, changed, gap, log, opened, position, windows

OPTIONS = Options(
    seconds=600, clients=2, rate=10, nodes=2, seed=1, buffer_mb=16, retention_s=0, max_events_per_s=5
)  # fmt: skip


def ran() -> Ran:
    """Return a run without violations."""
    return Ran(
        OPTIONS,
        samples=[Sample(float(at), 100 * MIB, at / 10) for at in range(600)],
        acked={1: 10, 2: 20},
        expected=30,
        rss_base_bytes=80 * MIB,
        rss_peak_bytes=120 * MIB,
        stats={"total_events_received": 30, "ingest": {"lost": 0, "invalid": 0, "unknown": 0, "duplicates": 7}},
        exit_status=0,
        checked=Checked([], [], {1: 10, 2: 20}),
    )


class RunTests(SynchronousTestCase):
    """The conditions that do not belong to a client."""

    def test_a_correct_run_has_no_violations(self) -> None:
        self.assertEqual(ran().violations, [])
        self.assertEqual(round(ran().cpu_share, 2), 0.1)

    def test_each_error_is_one_violation(self) -> None:
        def lose(run: Ran) -> None:
            run.checked.stored[2] = 19

        def store_more(run: Ran) -> None:
            run.checked.stored[2] = 21

        def leave_out(run: Ran) -> None:
            run.expected = 31

        def count_twice(run: Ran) -> None:
            run.stats["total_events_received"] = 31

        def count_lost(run: Ran) -> None:
            run.stats["ingest"]["lost"] = 1

        def grow(run: Ran) -> None:
            run.rss_peak_bytes = 300 * MIB

        def creep(run: Ran) -> None:
            run.samples += [Sample(600.0 + at, 140 * MIB, 60) for at in range(60)]

        def crash(run: Ran) -> None:
            run.exit_status = -9

        def complain(run: Ran) -> None:
            run.complaints = ["Traceback"]

        def tell(run: Ran) -> None:
            run.checked.violations.append("of a client")

        def fail_a_tick(run: Ran) -> None:
            run.stats["tick_failures"] = 1

        def overfill(run: Ran) -> None:
            run.samples[5] = replace(run.samples[5], log_bytes=17 * MIB)

        spoilers: list[Callable[[Ran], None]] = [lose, store_more, leave_out, count_twice, count_lost, grow, creep]
        spoilers += [crash, complain, tell, fail_a_tick, overfill]
        for spoil in spoilers:
            spoiled = ran()
            spoil(spoiled)
            self.assertEqual(len(spoiled.violations), 1, spoil)


class SteadyRunTests(SynchronousTestCase):
    """The further conditions of a run without faults."""

    def setUp(self) -> None:
        self.row = Row("reference", batches=4, events=30)
        options = replace(OPTIONS, steady=True, seconds=3)
        self.ran = replace(ran(), options=options, streams={1: 1, 2: 1}, published_s=3.1)
        self.ran.checked.rows.append(self.row)
        self.ran.stats |= {"total_events_sent": 30, "total_batches_sent": 4, "ingest": {"duplicates": 0}}

    def test_the_rate_is_not_kept(self) -> None:
        self.ran.published_s = 6
        self.assertEqual(self.ran.violations, ["the daemon took 5 events/s instead of 10"])

    def test_a_node_reconnects_and_repeats_events(self) -> None:
        self.ran.streams[2] = 2
        self.ran.stats["ingest"]["duplicates"] = 3
        self.assertEqual(self.ran.violations, ["node 2 had 2 streams", "/api/stats: 3 duplicates"])

    def test_the_daemon_counts_more_than_it_has_sent(self) -> None:
        self.row.batches = 3
        self.assertEqual(
            self.ran.violations, ["/api/stats: total_batches_sent is 4, but all clients together received 3"]
        )

    def test_a_client_falls_behind(self) -> None:
        self.row.gaps["slow"] = 2
        self.row.late_ms.append(31_000)
        self.assertEqual(self.ran.violations, ["reference: 2 gaps", "reference: a batch arrived 31 s late"])


class HttpHistoryTests(SynchronousTestCase):
    """``/api/history`` from the tenth window on."""

    def setUp(self) -> None:
        self.windows = [Window(start_ms, array("q", ids).tobytes()) for start_ms, _, ids in windows()[10:]]
        self.history = History(self.windows[0].start_ms, self.windows)

    def violations(self) -> int:
        return len(list(history_is_the_log(self.history, log())))

    def test_it_is_the_log(self) -> None:
        self.assertEqual(self.violations(), 0)

    def test_a_window_is_missing(self) -> None:
        del self.windows[0]
        self.assertEqual(self.violations(), 1)

    def test_a_window_has_other_events(self) -> None:
        self.windows[3] = self.windows[3]._replace(ids=self.windows[4].ids)
        self.assertEqual(self.violations(), 1)

    def test_a_window_has_another_time(self) -> None:
        self.windows[3] = self.windows[3]._replace(start_ms=self.windows[4].start_ms)
        self.assertEqual(self.violations(), 1)


class ReferenceTests(SynchronousTestCase):
    """The reference has to receive the whole log, because the other clients are compared with it."""

    def test_a_complete_reference_has_no_faults(self) -> None:
        made = windows()
        self.assertEqual(Log([*opened(), *batches(made, 0, WINDOWS)], FORMS).faults, [])

    def test_a_position_with_another_number_of_events_than_the_reference_has_counted_is_detected(self) -> None:
        whole = [*opened(), *batches(windows(), 0, WINDOWS)]
        spoiled = changed(whole, 3, lambda each: [replace(each, position=position(5))])
        [fault] = Log(spoiled, FORMS).faults
        self.assertIn("does not name the place of its batch, after 96 events", fault)

    def test_an_incomplete_reference_is_detected(self) -> None:
        made = windows()
        whole = [*opened(), *batches(made, 0, WINDOWS)]
        for spoiled in (
            changed(whole, 3, lambda _: []),
            changed(whole, 3, lambda each: [each, each]),
            [*opened(), *batches(made, 0, 10), gap(made, 10, 11, "slow"), *batches(made, 11, WINDOWS)],
        ):
            self.assertTrue(Log(spoiled, FORMS).faults)


class PlansTests(SynchronousTestCase):
    """The plans of the clients."""

    def test_all_kinds_occur_and_few_clients_request_all_events(self) -> None:
        for clients in (13, 100):
            found = plans(clients, 20_000, 500, FORMS, seed=1, retention_s=60, seconds=600)
            self.assertEqual(len({each.name for each in found}), clients)
            self.assertEqual({each.kind for each in found + budget_plans(seed=1, seconds=600)}, set(KINDS))
            self.assertEqual(sum(each.asked.is_open for each in found), 5)
            for each in found:
                self.assertTrue(each.asked.is_open or FORMS.share(each.asked) * 20_000 <= 500, each)

    def test_the_seed_determines_the_plans(self) -> None:
        def planned(seed: int) -> object:
            return plans(30, 20_000, 500, FORMS, seed, 60, 600)

        self.assertEqual(planned(3), planned(3))
        self.assertNotEqual(planned(3), planned(4))
