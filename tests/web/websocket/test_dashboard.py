"""Tests of ``vizd.web.websocket.dashboard``."""

from typing import Any

import msgpack
from twisted.internet.defer import Deferred
from twisted.logger import LogLevel
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.slow_logs import SlowLog
from tests.support.events.decoded import draft, memory_log, window_event
from tests.support.log_lines import logged
from tests.support.web.fake_sockets import WALL_MS, FakeSocketClient, FakeSocketServer
from tests.support.web.memory_http import step
from vizd import __version__
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window import ExcerptLimits, Position
from vizd.schema.examples import CLIENT_EXAMPLES
from vizd.stream import excerpt_reader, groups, head_reader
from vizd.stream.budget import catch_up
from vizd.stream.encoding import MESSAGEPACK
from vizd.stream.filter import Filter
from vizd.stream.position import position_to_text
from vizd.web import read_slots
from vizd.web.admission import Refused
from vizd.web.scheduling import SLICE_S
from vizd.web.websocket import dashboard
from vizd.web.websocket.protocol import HANDSHAKE_TIMEOUT_S


class BeginTests(SynchronousTestCase):
    def test_connected_contains_the_range_of_the_log(self) -> None:
        server = FakeSocketServer()
        server.append()
        server.append()
        [connected] = FakeSocketClient(server).heard()
        self.assertEqual(
            connected,
            {"type": "connected", "version": __version__, "oldest_timestamp_ms": 1_000, "newest_timestamp_ms": 1_100,
             "server_time_ms": WALL_MS, "coalesce_ms": 50,
             "position": position_to_text(server.log.epoch, server.log.head)},
        )  # fmt: skip
        self.assertEqual(next(iter(connected)), "type")

    def test_the_times_are_null_if_the_log_is_empty(self) -> None:
        [connected] = FakeSocketClient(FakeSocketServer(), MESSAGEPACK).heard()
        self.assertEqual((connected["oldest_timestamp_ms"], connected["newest_timestamp_ms"]), (None, None))

    def test_new_events_follow(self) -> None:
        server = FakeSocketServer()
        server.append()
        one, two = FakeSocketClient(server), FakeSocketClient(server, MESSAGEPACK, Filter.of(["swim"]))
        server.append()
        self.assertEqual((one.numbers(), len(server.clients)), ([1], 2))
        self.assertEqual([each["type"] for each in two.heard()], ["connected"])

    def test_a_client_that_connects_as_paused_receives_no_live_events_until_it_resumes(self) -> None:
        server = FakeSocketServer()
        position = position_to_text(server.log.epoch, server.log.head)
        server.append()
        for budget in (None, 1_000):
            peer = FakeSocketClient(server, position=position, paused=True, max_kbps=budget)
            server.append()
            self.assertEqual([each["type"] for each in peer.heard()], ["connected"])
            peer.tell(type="resume", catch_up=True)
            server.clock.advance(0)
            self.assertTrue(peer.heard())

    def test_a_client_that_waits_for_the_log_counts_and_is_closed_when_the_daemon_stops(self) -> None:
        log = memory_log()
        log.peer_lag_s = 5.0
        server = FakeSocketServer(log, max_clients=1)
        ahead = position_to_text(log.epoch, Position(9, 9, 9_000))
        peer = FakeSocketClient(server, position=ahead)
        server.append()
        self.assertEqual((peer.heard(), len(server.clients)), ([], 1))
        self.assertRaises(Refused, server.clients.check_capacity)
        peer.dashboard.drain_and_close()
        server.pass_time(10)
        self.assertEqual((peer.heard(), peer.socket.close_codes), ([], [1001]))

    def test_a_position_after_the_head_is_a_restart_only_if_the_log_does_not_lag(self) -> None:
        for is_lagging, types, close_codes in ((True, [], [1013]), (False, ["connected", "gap"], [])):
            log = memory_log()
            log.peer_lag_s = 0.1
            log.is_lagging = is_lagging
            server = FakeSocketServer(log)
            peer = FakeSocketClient(server, position=position_to_text(log.epoch, Position(9, 9, 9_000)))
            server.pass_time(1)
            self.assertEqual([each["type"] for each in peer.heard()], types)
            self.assertEqual(peer.socket.close_codes, close_codes)

    def test_an_error_after_the_wait_for_the_log_is_logged_and_ends_the_connection(self) -> None:
        log = memory_log()
        log.peer_lag_s = 0.1
        server = FakeSocketServer(log)
        peer = FakeSocketClient(server, position=position_to_text(log.epoch, Position(9, 9, 9_000)))
        peer.socket.send = lambda frame: 1 / 0
        server.pass_time(1)
        self.assertEqual(peer.socket.did, ["abort"])
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)

    def test_connected_is_sent_before_the_first_batch(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        server.append()
        self.assertEqual([each["type"] for each in peer.heard()], ["connected", "batch"])


class TickTests(SynchronousTestCase):
    def test_windows_that_one_tick_appends_are_one_batch(self) -> None:
        server = FakeSocketServer()
        peer, other = FakeSocketClient(server), FakeSocketClient(server, by=Filter.of(["wal"]))
        for _ in range(3):
            server.append(turn=False)
        server.clock.advance(0)
        for each in (peer, other):
            [_, batch] = each.heard()
            self.assertEqual(len(batch["data"]["events"]), 3)
            self.assertEqual((batch["data"]["window_start"], batch["data"]["window_end"]), (1_000, 1_150))

    def test_clients_with_the_same_request_share_a_frame(self) -> None:
        server = FakeSocketServer()
        people = [FakeSocketClient(server, by=Filter.of(["wal"])) for _ in range(3)]
        server.append()
        self.assertEqual(len({id(peer.socket.frames[-1]) for peer in people}), 1)


class IntervalTests(SynchronousTestCase):
    """``interval_ms``."""

    def test_the_windows_of_an_interval_are_one_batch_for_all_clients(self) -> None:
        server = FakeSocketServer()
        people = [FakeSocketClient(server, interval_ms=250) for _ in range(3)]
        every_window = FakeSocketClient(server)
        for _ in range(100):
            server.append()
            server.clock.advance(0.05)
        server.clock.advance(0.25)
        for peer in people:
            batches = [each for each in peer.heard() if each["type"] == "batch"]
            self.assertIn(len(batches), range(20, 23))
            numbers = [event["event"]["data"]["kind"]["ms"] for each in batches for event in each["data"]["events"]]
            self.assertEqual(numbers, list(range(100)), "the last ones arrive without another window")
        self.assertEqual(len(every_window.heard()), 101)
        self.assertEqual(len({id(peer.socket.frames[-1]) for peer in people}), 1)

    def test_nothing_is_held_back_when_the_daemon_stops(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server, interval_ms=5_000)
        for _ in range(3):
            server.append()
        peer.dashboard.drain_and_close()
        self.assertEqual((peer.numbers(), peer.socket.close_codes), ([0, 1, 2], [1001]))


class ReconnectTests(SynchronousTestCase):
    """Many clients with a budget resume at the same time, as after a restart of the daemon."""

    def setUp(self) -> None:
        self.patch(catch_up, "EXCERPT_LIMITS", ExcerptLimits(windows=4))
        self.server = server = FakeSocketServer()
        position = position_to_text(server.log.epoch, server.log.head)
        for _ in range(200):
            server.append()
        self.people = [FakeSocketClient(server, position=position, max_kbps=1_000) for _ in range(30)]

    def test_all_catch_up_although_the_log_grows_with_each_read(self) -> None:
        for _ in range(200):
            self.server.append(turn=False)
            step(self.server.clock)
        self.assertEqual({peer.dashboard.lag_ms() < 200 for peer in self.people}, {True})
        self.server.pass_time(1)  # The last counts wait for the budget.
        self.server.append()
        for peer in self.people:
            self.assertEqual(sum(each.get("of", 0) for each in peer.heard()), 401)

    def test_they_are_not_woken_while_they_wait_for_a_read(self) -> None:
        self.assertEqual(len(self.server.clients.waker._woken_individually), 0)


class FullSocketTests(SynchronousTestCase):
    """A client that does not read."""

    def test_nothing_is_sent_or_read_while_the_socket_is_full(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        peer.stall()
        self.assertFalse(peer.socket.reading)
        for _ in range(3):
            server.append()
        self.assertEqual(peer.numbers(), [])
        peer.take()
        self.assertEqual((peer.numbers(), peer.socket.reading), ([0, 1, 2], True))

    def test_the_events_of_that_time_are_sent_as_one_batch(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        peer.stall()
        for _ in range(100):
            server.append()
        peer.take()
        server.clock.advance(0)
        self.assertEqual([each["type"] for each in peer.heard()], ["connected", "batch"])

    def test_a_full_socket_does_not_delay_other_clients(self) -> None:
        server = FakeSocketServer()
        slow, quick = FakeSocketClient(server), FakeSocketClient(server)
        slow.stall()
        server.append()
        self.assertEqual(quick.numbers(), [0])

    def test_sending_stops_when_the_socket_is_full_again(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        peer.stall()
        for _ in range(4):
            server.append(10_000)
        peer.take(2)
        self.assertEqual(len(peer.heard()), 1 + 2)
        self.assertFalse(peer.socket.reading)
        peer.take()
        self.assertEqual(len(peer.heard()), 2)

    def test_a_long_backlog_is_sent_in_several_iterations(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        peer.tell(type="pause")
        for _ in range(40):
            server.append(250)
        self.patch(excerpt_reader, "CATCH_UP_BYTES", {"json": 300_000})
        peer.tell(type="resume", catch_up=True)
        self.assertEqual(peer.numbers(), [], "nothing is read in the iteration of the request")
        numbers: list[int] = []
        turns = 0
        while len(numbers) < 10_000:
            step(server.clock)
            new = peer.numbers()
            self.assertLess(len(new), 10_000)
            numbers += new
            turns += 1
        self.assertEqual(numbers, list(range(10_000)))
        self.assertGreater(turns, 1)

    def test_the_bytes_that_are_sent_in_one_iteration_are_limited(self) -> None:
        self.patch(dashboard, "MAX_BYTES_PER_ITERATION", 70_000)
        self.patch(groups, "MAX_BYTES_PER_ITERATION", 70_000)
        self.patch(head_reader, "MAX_EVENTS", 500)
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        peer.heard()
        for _ in range(8):
            server.append(250, turn=False)
        turns = []
        for _ in range(3):
            step(server.clock)
            turns.append(len(peer.heard()))
        self.assertEqual(turns, [2, 2, 0])

    def test_a_client_that_lags_by_more_than_ten_seconds_continues_at_the_head_after_a_gap(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        peer.stall()
        for _ in range(202):
            server.append()
        peer.take()
        server.append()
        _, gap, batch = peer.heard()
        self.assertEqual((gap["type"], gap["reason"], gap["windows"]), ("gap", "slow", 202))
        self.assertEqual(len(batch["data"]["events"]), 1)
        self.assertEqual((peer.socket.did, peer.socket.reading), ([], True))

    def test_a_client_that_reads_just_fast_enough_misses_nothing(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        peer.stall()
        for _ in range(3):
            for _ in range(199):
                server.append()
            peer.take()
            server.clock.advance(0)
            peer.stall()
        self.assertEqual(peer.numbers(), list(range(597)))

    def test_a_client_can_set_its_maximum_lag(self) -> None:
        server = FakeSocketServer()
        patient, hasty = FakeSocketClient(server, max_lag_ms=0), FakeSocketClient(server, max_lag_ms=100)
        for peer in (patient, hasty):
            peer.stall()
        for _ in range(300):
            server.append()
        for peer in (patient, hasty):
            peer.take()
            server.clock.advance(0)
        self.assertEqual(patient.numbers(), list(range(300)))
        self.assertEqual([each.get("reason") for each in hasty.heard()], [None, "slow"])

    def test_a_client_that_reconnects_continues_after_its_position(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        server.append()
        position = peer.heard()[-1]["position"]
        for _ in range(500):
            server.append()
        again = FakeSocketClient(server, position=position)
        server.clock.advance(0)
        self.assertEqual(again.numbers(), list(range(1, 501)))

    def test_all_clients_that_catch_up_share_the_time_of_one_slice_in_each_iteration(self) -> None:
        server = FakeSocketServer()
        begins = FakeSocketClient(server).heard()[0]["position"]
        for _ in range(500):
            server.append(20)
        log = server.log
        reads: list[int] = []
        read = log.read_excerpt
        self.patch(log, "read_excerpt", lambda position, *rest: reads.append(position.seq) or read(position, *rest))
        # The clock of the CPU: two excerpts use up a slice.
        self.patch(server.turns, "_thread_time", lambda: len(reads) * 0.6 * SLICE_S)
        # Each filter matches all events but is different, so that no client can use the excerpts of another.
        readers = [FakeSocketClient(server, by=Filter.of(nodes=[1, 100 + each]), position=begins) for each in range(20)]
        live = FakeSocketClient(server)
        live.heard()
        server.append(turn=False)
        for turn in range(1, 10):
            step(server.clock)
            self.assertEqual(len(reads), 2 * turn)
        self.assertEqual(len(live.numbers()), 1, "in the first of these iterations")
        self.assertEqual(reads, [0] * 18, "in the order of the requests")
        server.clock.advance(0)
        for reader in readers:
            self.assertEqual(reader.numbers(), list(range(10_001)))

    def test_clients_with_the_same_request_share_the_excerpts_that_were_read(self) -> None:
        server = FakeSocketServer()
        begins = FakeSocketClient(server).heard()[0]["position"]
        for _ in range(500):
            server.append(20)
        reads: list[int] = []
        read = server.log.read_excerpt
        self.patch(
            server.log, "read_excerpt", lambda position, *rest: reads.append(position.seq) or read(position, *rest)
        )
        readers = [FakeSocketClient(server, position=begins) for _ in range(20)]
        server.clock.advance(0)
        for reader in readers:
            self.assertEqual(reader.numbers(), list(range(10_000)))
        self.assertEqual(len(set(reads)), len(reads), "nothing is read twice")

    def test_a_client_can_disconnect_while_it_waits_for_a_read(self) -> None:
        server = FakeSocketServer()
        begins = FakeSocketClient(server).heard()[0]["position"]
        for _ in range(500):
            server.append()
        peer = FakeSocketClient(server, position=begins)
        peer.dashboard.on_disconnected(1006, "")
        server.clock.advance(0)
        self.assertEqual([each["type"] for each in peer.heard()], ["connected"])

    def test_a_slow_client_stays_connected_while_it_acknowledges_bytes(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        peer.stall()
        for number in range(5):
            server.pass_time(40)
            peer.socket.taken = number
        self.assertEqual(peer.socket.close_codes, [])
        server.pass_time(62)
        self.assertEqual(peer.socket.close_codes, [4008])


class KeepAliveTests(SynchronousTestCase):
    """Pings and timeouts."""

    def setUp(self) -> None:
        self.server = FakeSocketServer()
        self.peer = FakeSocketClient(self.server)

    def pings(self, seconds: int) -> int:
        before = self.peer.socket.did.count("ping")
        self.server.pass_time(seconds)
        return self.peer.socket.did.count("ping") - before

    def test_a_ping_is_sent_every_twenty_seconds(self) -> None:
        counts = []
        for _ in range(6):
            counts.append(self.pings(20))
            self.peer.dashboard.record_activity()
        self.assertEqual(counts, [1] * 6)

    def test_a_client_that_sends_nothing_for_sixty_seconds_is_closed_with_4008(self) -> None:
        self.server.pass_time(60)
        self.assertEqual(self.peer.socket.close_codes, [])
        self.server.pass_time(1)
        [(code, reason)] = [each for each in self.peer.socket.did if each != "ping"]
        self.assertEqual((code, "60" in reason), (4008, True))
        self.assertEqual(self.pings(40), 0)

    def test_pongs_and_all_messages_keep_the_connection_open(self) -> None:
        for sign in (
            self.peer.dashboard.record_activity,
            lambda: self.peer.tell(type="ping"),
            lambda: self.peer.tell(x=1),
        ):
            for _ in range(3):
                self.server.pass_time(50)
                sign()
        self.assertEqual(self.peer.socket.close_codes, [])

    def test_a_client_that_reads_nothing_for_sixty_seconds_is_closed_with_4008(self) -> None:
        self.server.pass_time(30)
        self.peer.dashboard.record_activity()
        self.peer.stall()
        self.server.pass_time(60)
        self.assertEqual(self.peer.socket.close_codes, [])
        self.server.pass_time(1)
        [(code, reason)] = [each for each in self.peer.socket.did if each != "ping"]
        self.assertEqual((code, "60" in reason), (4008, True))

    def test_the_timeout_starts_again_when_the_socket_is_drained(self) -> None:
        self.server.pass_time(30)
        self.peer.stall()
        self.server.pass_time(55)
        self.peer.take()
        self.server.pass_time(59)
        self.assertEqual(self.peer.socket.close_codes, [])
        self.server.pass_time(2)
        self.assertEqual(self.peer.socket.close_codes, [4008])

    def test_a_client_that_has_closed_is_aborted_when_it_reads_nothing_for_sixty_seconds(self) -> None:
        self.server.pass_time(15)
        self.peer.dashboard.on_close_sent()
        for acknowledged_bytes in range(3):
            self.server.pass_time(55)
            self.peer.socket.taken = acknowledged_bytes
        self.server.pass_time(61)
        self.assertEqual(self.peer.socket.did, [])
        self.server.pass_time(1)
        self.assertEqual(self.peer.socket.did, ["abort"])

    def test_a_stuck_client_has_time_to_answer_the_close_of_the_daemon(self) -> None:
        self.peer.stall()
        self.server.pass_time(61 + HANDSHAKE_TIMEOUT_S)
        self.assertEqual(self.peer.socket.did, [(4008, "read nothing for 60 s")])

    def test_a_full_socket_is_not_pinged(self) -> None:
        self.peer.stall()
        self.assertEqual(self.pings(50), 0)


class HistoryTests(SynchronousTestCase):
    def fill(self, log: MemoryLog, windows: int = 600) -> FakeSocketServer:
        server = FakeSocketServer(log)
        for _ in range(windows):
            server.append()
        return server

    def test_a_history_is_read_excerpt_by_excerpt_and_ends_with_history_end(self) -> None:
        log = SlowLog()
        server = self.fill(log)
        peer = FakeSocketClient(server)
        peer.tell(type="history", from_ms=0, to_ms=10**12)
        self.assertEqual(len(peer.heard()), 1, "nothing is read in the iteration of the request")
        server.clock.advance(0)
        heard = peer.heard()
        self.assertEqual((len(heard), heard[-1]["type"], heard[-1]["batches"]), (601, "history_end", 600))
        self.assertGreaterEqual(log.reads, 3)
        self.assertEqual(server.slots.taken, 0)

    def ask_history(self, server: FakeSocketServer, **fields: float) -> FakeSocketClient:
        peer = FakeSocketClient(server)
        peer.tell(type="history", from_ms=0, to_ms=10**12, **fields)
        return peer

    def test_200_histories_at_once_are_all_answered_eight_at_a_time(self) -> None:
        log = SlowLog()
        server = self.fill(log, 3)
        peers = [self.ask_history(server) for _ in range(200)]
        self.assertEqual(server.slots.taken, 8)
        server.clock.advance(0)
        self.assertEqual([peer.heard()[-1]["batches"] for peer in peers], [3] * 200)

    def test_a_history_is_busy_while_the_queue_is_full(self) -> None:
        self.patch(read_slots, "MAX_WAITING", 2)
        server = self.fill(memory_log(), 3)
        *_, waiting, refused = [self.ask_history(server) for _ in range(11)]
        self.assertEqual(refused.heard()[-1]["code"], "busy")
        waiting.tell(type="history_cancel")
        accepted = self.ask_history(server)
        server.clock.advance(0)
        self.assertEqual((accepted.heard()[-1]["batches"], server.slots.taken), (3, 0))

    def test_paced_histories_and_clients_that_do_not_read_hold_no_slot(self) -> None:
        server = self.fill(memory_log(), 150)
        for _ in range(9):
            self.ask_history(server, speed=0.001)
            self.ask_history(server).dashboard.on_socket_full()
        peer = self.ask_history(server)
        server.clock.advance(0)
        self.assertEqual((peer.heard()[-1]["batches"], server.slots.taken), (150, 0))

    def test_live_batches_are_sent_during_a_history(self) -> None:
        server = self.fill(memory_log())
        peer = FakeSocketClient(server)
        peer.tell(type="history", from_ms=0, to_ms=10**12)
        peer.heard()
        step(server.clock)
        server.append(turn=False)
        for _ in range(3):
            step(server.clock)
        heard = peer.heard()
        live = [at for at, each in enumerate(heard) if each["type"] == "batch" and "history" not in each]
        self.assertEqual(len(live), 1)
        server.clock.advance(0)
        self.assertEqual((heard + peer.heard())[-1]["type"], "history_end")
        self.assertLess(live[0], 599)

    def test_nothing_is_read_while_the_socket_is_full(self) -> None:
        log = SlowLog()
        server = self.fill(log)
        peer = FakeSocketClient(server)
        peer.socket.room = 10
        peer.tell(type="history", from_ms=0, to_ms=10**12)
        server.clock.advance(0)
        server.pass_time(30)
        self.assertEqual((len(peer.heard()), log.reads), (11, 1))
        peer.take()
        server.clock.advance(0)
        self.assertEqual(peer.heard()[-1]["type"], "history_end")

    def test_a_history_with_a_speed_is_paced(self) -> None:
        server = self.fill(memory_log(), 4)
        peer = FakeSocketClient(server)
        peer.tell(type="history", from_ms=0, to_ms=10**12, speed=0.05)
        server.clock.advance(0)
        self.assertEqual(len(peer.heard()), 2)
        server.clock.advance(0.999)
        self.assertEqual(len(peer.heard()), 0)
        server.clock.advance(0.001)
        self.assertEqual(len(peer.heard()), 1)
        server.clock.advance(1)
        server.clock.advance(1)
        self.assertEqual([each["type"] for each in peer.heard()], ["batch", "batch", "history_end"])

    def test_an_excerpt_of_a_cancelled_history_does_not_affect_the_live_stream(self) -> None:
        log = SlowLog()
        server = self.fill(log, 10)
        peer, other = FakeSocketClient(server), FakeSocketClient(server)
        log.wait = Deferred()
        peer.tell(type="history", from_ms=1_000, to_ms=1_200)
        server.clock.advance(0)
        peer.tell(type="history_cancel")
        server.append()
        wait, log.wait = log.wait, None
        wait.callback(None)
        server.clock.advance(0)
        server.append()
        server.append()
        for each in (peer, other):
            self.assertEqual(each.numbers(), [10, 11, 12])

    def test_an_excerpt_of_a_cancelled_history_is_not_used_for_the_next_history(self) -> None:
        log = SlowLog()
        server = self.fill(log, 10)
        peer = FakeSocketClient(server)
        log.wait = Deferred()
        peer.tell(type="history", from_ms=1_000, to_ms=1_200)
        server.clock.advance(0)
        peer.tell(type="history", from_ms=1_300, to_ms=1_500)
        wait, log.wait = log.wait, None
        wait.callback(None)
        server.clock.advance(0)
        heard = [each for each in peer.heard() if each["type"] in ("batch", "history_end")]
        self.assertEqual(
            [each.get("cancelled", each.get("data", {}).get("window_start")) for each in heard],
            [True, 1_300, 1_350, 1_400, 1_450, False],
        )

    def test_a_read_error_closes_with_1011_and_is_logged(self) -> None:
        log = SlowLog()
        server = self.fill(log, 10)
        peer = FakeSocketClient(server)
        log.wait = Deferred()
        peer.tell(type="history", from_ms=0, to_ms=10**12)
        server.clock.advance(0)
        log.wait.errback(OSError("the disk is gone"))
        self.assertEqual(peer.socket.close_codes, [1011])
        self.assertEqual(len(self.flushLoggedErrors(OSError)), 1)

    def test_the_state_for_a_history_does_not_delay_the_live_stream(self) -> None:
        log = SlowLog()
        server = self.fill(log, 10)
        peer = FakeSocketClient(server)
        log.wait = Deferred()
        peer.tell(type="history", from_ms=1_200, to_ms=1_300, state=True)
        server.clock.advance(0)
        self.assertEqual(server.around.past_states.slots.pending_count, 1)
        peer.heard()
        peer.tell(type="filter", types=["wal"], state=True)
        step(server.clock)
        server.append()
        self.assertEqual(["snapshot" in each for each in peer.heard()], [True, False])
        self.assertEqual(
            server.around.past_states.slots.pending_count, 1, "the state for the history is still being computed"
        )

    def test_no_state_is_computed_for_a_disconnected_client_or_a_cancelled_history(self) -> None:
        log = SlowLog()
        server = self.fill(log, 10)
        log.wait = Deferred()
        peer, other = FakeSocketClient(server), FakeSocketClient(server)
        for each in (peer, other):
            each.tell(type="history", from_ms=1_200, to_ms=1_300, state=True)
        server.clock.advance(0)
        self.assertEqual(server.around.past_states.slots.pending_count, 2)
        peer.dashboard.on_disconnected(1006, "")
        other.tell(type="history_cancel")
        self.assertEqual(server.around.past_states.slots.pending_count, 0)

    def test_a_client_that_disconnects_during_a_history_releases_its_slot(self) -> None:
        for speed in ({}, {"speed": 0.1}):
            log = SlowLog()
            server = self.fill(log, 10)
            peer = FakeSocketClient(server)
            log.wait = Deferred()
            peer.tell(type="history", from_ms=0, to_ms=10**12, **speed)
            server.clock.advance(0)
            peer.dashboard.on_disconnected(1006, "")
            self.assertEqual((server.slots.taken, len(server.clients)), (0, 0))
            log.wait.callback(None)
            server.clock.advance(0)
            self.assertEqual((server.slots.taken, len(peer.heard())), (0, 1))
            server.clients.stopService()
            self.assertEqual(server.clock.getDelayedCalls(), [])


class FinishTests(SynchronousTestCase):
    """The shutdown of the daemon."""

    def finish(self, peer: FakeSocketClient) -> list[Any]:
        done: list[Any] = []
        peer.dashboard.drain_and_close().addCallback(done.append)
        return done

    def test_the_remaining_events_are_sent_before_the_close_with_1001(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        for _ in range(3):
            server.append(turn=False)
        done = self.finish(peer)
        server.clock.advance(0)
        self.assertEqual((peer.numbers(), peer.socket.close_codes, done), ([0, 1, 2], [1001], []))
        peer.dashboard.on_disconnected(1001, "")
        self.assertEqual(done, [None])

    def test_a_client_with_a_full_socket_receives_the_rest_when_it_reads_again(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        peer.stall()
        server.append()
        self.finish(peer)
        self.assertEqual(peer.socket.close_codes, [])
        peer.take()
        server.clock.advance(0)
        self.assertEqual((peer.numbers(), peer.socket.close_codes), ([0], [1001]))

    def test_a_long_backlog_is_sent_completely(self) -> None:
        self.patch(dashboard, "MAX_BYTES_PER_ITERATION", 50_000)
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        peer.tell(type="pause")
        for _ in range(30):
            server.append(1_000)
        peer.tell(type="resume", catch_up=True)
        self.finish(peer)
        server.clock.advance(0)
        self.assertEqual((len(peer.numbers()), peer.socket.close_codes), (30_000, [1001]))

    def test_a_paused_client_is_closed_immediately(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        peer.tell(type="pause")
        server.append()
        self.finish(peer)
        self.assertEqual((peer.numbers(), peer.socket.close_codes), ([], [1001]))

    def test_a_history_ends_as_cancelled(self) -> None:
        for speed in ({"speed": 0.001}, {}):
            server = FakeSocketServer()
            for _ in range(500):
                server.append()
            peer = FakeSocketClient(server)
            peer.tell(type="history", from_ms=0, to_ms=10**12, **speed)
            step(server.clock)
            self.finish(peer)
            server.clock.advance(0)
            end = peer.heard()[-1]
            self.assertEqual((end["type"], end["cancelled"]), ("history_end", True))
            self.assertEqual((peer.socket.close_codes, server.slots.taken), ([1001], 0))

    def test_finish_waits_for_a_connection_that_is_already_closing(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        server.pass_time(61)
        done = self.finish(peer)
        self.assertEqual((peer.socket.close_codes, done), ([4008], []))
        peer.dashboard.on_disconnected(4008, "")
        self.assertEqual(done, [None])

    def test_nothing_is_sent_or_scheduled_after_the_end_of_the_connection(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        peer.tell(type="history", from_ms=0, to_ms=10**12)
        peer.dashboard.on_disconnected(1000, "bye")
        peer.heard()
        server.append()
        peer.dashboard.on_socket_drained()
        peer.tell(type="ping")
        server.clients.stopService()
        self.assertEqual((peer.heard(), server.clock.getDelayedCalls()), ([], []))


class MixedTests(SynchronousTestCase):
    def test_a_batch_that_cannot_be_encoded_ends_the_connection_instead_of_being_skipped(self) -> None:
        server = FakeSocketServer()
        in_group, alone = FakeSocketClient(server, MESSAGEPACK), FakeSocketClient(server, MESSAGEPACK)
        alone.stall()
        facet, text = window_event("Wal.Fsync")
        server.log.append(draft(1_000, [(facet, text[:-1])]))
        server.clock.advance(0)
        alone.take()
        server.append()
        for client in (in_group, alone):
            self.assertEqual((client.numbers(), client.socket.did), ([], ["abort"]))
        self.assertEqual(len(self.flushLoggedErrors()), 2)

    def test_windows_whose_events_were_joined_are_sent_in_messagepack(self) -> None:
        server = FakeSocketServer()
        client = FakeSocketClient(server, MESSAGEPACK, interval_ms=2_000)
        for _ in range(30):
            server.append(2)
        server.pass_time(2)
        self.assertEqual(client.numbers(), list(range(60)))

    def test_a_malformed_message_is_answered_with_an_error_and_the_stream_continues(self) -> None:
        server = FakeSocketServer()
        peer = FakeSocketClient(server)
        peer.dashboard.on_message(b"\xff\x00", True)
        server.append()
        self.assertEqual([each["type"] for each in peer.heard()], ["connected", "error", "batch"])
        self.assertEqual(peer.socket.did, [])

    def test_the_traffic_includes_disconnected_clients(self) -> None:
        server = FakeSocketServer()
        one, two = FakeSocketClient(server), FakeSocketClient(server, by=Filter.of(["swim"]))
        server.append(3)
        server.log.append(draft(2_000, [window_event("Swim.Alive")]))
        server.clock.advance(0)
        before = server.clients.total_traffic()
        self.assertEqual((before.batches, before.events), (3, 5))
        self.assertEqual(before.sent["json"].frames, 5, "including a connected message for each")
        one.dashboard.on_disconnected(1000, "")
        two.dashboard.on_disconnected(1006, "")
        self.assertEqual(server.clients.total_traffic(), before)
        self.assertEqual(server.clients.closes, {1000: 1, 1006: 1})


class UnknownKeyTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.client = FakeSocketClient(FakeSocketServer(), by=Filter.of(["swim"]))
        self.client.heard()

    def warnings_for(self, message: dict[Any, Any]) -> list[str]:
        with logged() as lines:
            self.client.dashboard.on_message(msgpack.packb(message), is_binary=True)
        return [text for level, text in lines if level is LogLevel.warn]

    def test_a_filter_with_a_mistaken_key_is_refused_and_the_old_one_stays(self) -> None:
        self.client.dashboard.on_message(b'{"type":"filter","node":[1]}', is_binary=False)
        [error] = self.client.heard()
        self.assertEqual((error["code"], error["message"]), ("invalid", "filter: 'node' is unknown here: use nodes"))
        self.assertEqual(self.client.dashboard.stats_fields()["filter"], {"types": ["Swim"]})

    def test_each_type_of_message_gets_a_hint(self) -> None:
        for message, hint in (
            ({"type": "filter", "level": 1}, "the known ones are nodes, types, shards, state"),
            ({"type": "resume", "catchUp": True}, "the nearest known one is catch_up"),
            ({"type": "history", "from_ms": 0, "to_ms": 1, "speedup": 2}, "the nearest known one is speed"),
            ({"type": "history_cancel", "id": 1}, "it has no key but type"),
            ({"type": "pause", "for_ms": 1}, "it has no key but type"),
            ({"type": "ping", "id": 1}, "it has no key but type"),
        ):
            [warning] = self.warnings_for(message)
            self.assertEqual(warning.partition(": ")[2], hint)

    def test_a_binary_key_is_an_error_and_no_warning(self) -> None:
        self.assertEqual(self.warnings_for({"type": "filter", b"nodes": [1]}), [])
        self.assertEqual([message["code"] for message in self.client.heard()], ["invalid"])

    def test_known_keys_cause_no_warning(self) -> None:
        for message_type, fields in CLIENT_EXAMPLES.items():
            self.assertEqual(self.warnings_for({"type": message_type, **fields}), [])

    def test_only_the_starts_of_a_few_keys_are_logged_and_no_value(self) -> None:
        warnings = self.warnings_for({"type": "ping"} | {letter * 1_000: "secret" for letter in "abcdef"})
        self.assertEqual([text.split("'")[1] for text in warnings], ["a" * 20, "b" * 20, "c" * 20])
        self.assertNotIn("secret", "".join(warnings))
