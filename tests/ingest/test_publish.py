"""``Publish`` calls over real gRPC, see ``docs/reference/grpc.md``."""

import contextlib
import socket
import time

from grpc import StatusCode
from twisted.logger import LogLevel

from tests.support.grpc.server import NOW_MS, PATIENCE_S, Node, RawNode, ServerTests, fsync, said
from tests.support.log_lines import logged
from vizd import __version__
from vizd.eventlog.marks import PublisherId
from vizd.events.watchers import STAND_IN, WATCHER
from vizd.ingest import publish, publish_call, second_process
from vizd.wire.vizd_pb2 import Events, Hello, PublishRequest, VizEvent

BAD = VizEvent(compaction={"level": 256, "start": {}})
UNKNOWN = VizEvent(swim={"node": 1, "kind": 99})


class Greeting(ServerTests):
    def test_hello_is_answered_with_the_stored_seq_and_the_limits(self) -> None:
        welcome = self.node().hello()
        self.assertEqual((welcome.stored_through, welcome.restate), (0, False))
        self.assertEqual((welcome.max_in_flight, welcome.max_message_bytes), (50_000, 1 << 20))
        self.assertEqual(welcome.daemon_version, __version__)

    def test_acked_through_of_an_unknown_incarnation_is_trusted(self) -> None:
        node = self.node()
        welcome = node.hello(next_seq=41, acked_through=40)
        self.assertEqual((welcome.stored_through, welcome.restate), (40, True))
        node.send(2)
        node.stored_through(42)
        self.assertEqual([mark.lost for mark in self.daemon.marks], [0, 0])

    def test_a_watcher_that_has_to_wait_is_no_warning_but_a_node_with_a_taken_number_is(self) -> None:
        self.connected(node=1, node_name="watcher", incarnation=WATCHER | 1)
        self.connected(node=2, node_name="db-2")
        with logged() as lines:
            for hello in (
                {"node": 1, "node_name": "watcher", "incarnation": WATCHER | 2},
                {"node": 2, "node_name": "other"},
            ):
                refused = self.node()
                refused.say_hello(**hello)
                self.assertEqual(refused.ended()[0], StatusCode.ALREADY_EXISTS)
        [warning] = [text for level, text in lines if level is LogLevel.warn]
        self.assertIn("node 2 is connected as 'db-2'", warning)

    def test_only_the_streams_of_a_watcher_get_acks_without_events(self) -> None:
        self.patch(publish_call, "WATCHER_ACK_S", 0.02)
        node = self.connected(node=1, node_name="db-1")
        for number, prefix in ((2, WATCHER), (3, STAND_IN)):
            stream = self.connected(node=number, node_name=f"db-{number}", incarnation=prefix | 1)
            self.assertEqual([stream.ack().stored_through for _ in range(2)], [0, 0])
        self.assertFalse(node.has_answer)

    def test_a_connect_is_marked_before_the_events_of_the_node(self) -> None:
        node = self.connected(next_seq=4)
        node.stored_through(node.send(2, first_seq=4))
        first, second = self.daemon.marks
        self.assertEqual((first.connected, first.lost, first.events), (True, 3, 0))
        self.assertEqual((second.connected, second.events, second.first_seq, second.last_seq), (None, 2, 4, 5))

    def test_a_stream_must_begin_with_hello(self) -> None:
        for first in (PublishRequest(events=Events(first_seq=1)), PublishRequest()):
            node = self.node()
            node.say(first)
            self.assertEqual(
                node.ended(), (StatusCode.INVALID_ARGUMENT, "the first message of a stream must be a Hello")
            )

    def test_a_stream_that_is_closed_without_a_hello_gets_the_same_error_and_is_no_warning(self) -> None:
        node = self.node()
        with logged() as lines:
            node.no_more()
            status = node.ended()
        self.assertEqual(status, (StatusCode.INVALID_ARGUMENT, "the first message of a stream must be a Hello"))
        self.assertEqual([text for level, text in lines if level is LogLevel.warn], [])

    def test_a_stream_without_a_hello_is_ended_after_the_timeout(self) -> None:
        self.patch(publish, "HELLO_TIMEOUT_S", 0.2)
        self.assertEqual(self.node().ended(), (StatusCode.INVALID_ARGUMENT, "received no Hello within 0.2 s"))

    def test_a_node_needs_a_name(self) -> None:
        node = self.node()
        node.say_hello(node_name="")
        code, details = node.ended()
        self.assertEqual(code, StatusCode.INVALID_ARGUMENT)
        self.assertIn("node_name is empty", details)

    def test_a_second_hello_on_a_stream_is_an_error(self) -> None:
        node = self.connected()
        node.say_hello()
        code, details = node.ended()
        self.assertEqual(code, StatusCode.INVALID_ARGUMENT)
        self.assertIn("a second Hello", details)


class Incarnations(ServerTests):
    REMEDY = "Hello.incarnation has to be random at each start"

    def warnings_for(self, **hello: int) -> list[str]:
        """Return the warnings that are logged before the Welcome."""
        with logged() as lines:
            self.connected(**hello)
        return [text for level, text in lines if level is LogLevel.warn]

    def with_events(self, **hello: int) -> Node:
        node = self.connected(**hello)
        node.stored_through(node.send(3))
        return node

    def test_a_hello_without_an_incarnation_is_refused_and_displaces_no_stream(self) -> None:
        running = self.connected()
        node = self.node()
        node.say_hello(incarnation=0)
        code, details = node.ended()
        self.assertEqual(code, StatusCode.INVALID_ARGUMENT)
        self.assertRegex(details, "^Hello.incarnation is unset or 0.*choose a random 64-bit number at each start")
        running.stored_through(running.send(1))

    def test_a_start_with_the_incarnation_of_an_ended_process_is_one_warning(self) -> None:
        node = self.with_events()
        node.no_more()
        self.assertEqual(node.ended()[0], StatusCode.OK)
        [warning] = self.warnings_for()
        self.assertRegex(warning, rf"^one \(node 1\) connects like a new process, .* up to seq 3 .*: {self.REMEDY}$")
        self.assertEqual(self.warnings_for(), [])

    def test_a_start_is_noticed_while_the_stream_of_a_crashed_process_is_open(self) -> None:
        self.with_events()
        [warning] = self.warnings_for(next_seq=0)
        self.assertIn("connects like a new process", warning)

    def test_a_reconnect_and_a_new_incarnation_are_no_warning(self) -> None:
        self.connected()
        self.assertEqual(self.warnings_for(), [], "it has sent no events")
        self.with_events()
        self.assertEqual(self.warnings_for(next_seq=3, acked_through=2), [])
        self.connected(next_seq=4, acked_through=3).cut()
        self.assertEqual(self.warnings_for(incarnation=0xB), [])

    def test_a_watcher_may_continue_an_incarnation(self) -> None:
        self.with_events(incarnation=STAND_IN | 1)
        self.assertEqual(self.warnings_for(incarnation=STAND_IN | 1), [])


class Storing(ServerTests):
    def test_events_are_in_the_log_in_order_when_they_are_acked(self) -> None:
        node = self.connected()
        node.stored_through(node.send([fsync(ms) for ms in range(100)]))
        self.assertEqual(self.daemon.fragments, [said(ms) for ms in range(100)])

    def test_events_are_not_acked_before_they_are_stored(self) -> None:
        node = self.connected()
        node.stored_through(node.send(1))
        self.daemon.hold()
        for _ in range(5):
            node.send(10)
        self.daemon.until(lambda: self.daemon.inbox.event_count == 50, "all has arrived")
        self.assertFalse(node.has_answer)
        self.daemon.release()
        ack = node.ack()
        self.assertEqual((ack.stored_through, ack.received_through), (51, 51))

    def test_an_ack_contains_the_received_seq_and_the_stored_seq(self) -> None:
        node = self.connected()
        node.stored_through(node.send(10))
        ack = node.acks[-1]
        self.assertGreaterEqual(ack.received_through, ack.stored_through)
        self.assertEqual(ack.received_through, 10)

    def test_a_node_that_closes_its_stream_receives_all_acks_and_the_status_ok(self) -> None:
        node = self.connected()
        last_seq = node.send(100)
        node.no_more()
        self.assertEqual(node.ended(), (StatusCode.OK, ""))
        self.assertEqual(node.acks[-1].stored_through, last_seq)
        self.daemon.until(lambda: self.daemon.comings_and_goings() == [True, False], "the disconnect is marked")

    def test_so_does_a_node_that_closes_it_while_an_ack_is_being_written(self) -> None:
        for number in range(1, 101):
            node = self.connected(node=number, node_name=f"db-{number}")
            self.daemon.hold()
            last_seq = node.send(5)
            node.heartbeat()
            node.ack()
            node.no_more()
            self.daemon.tick()
            self.daemon.release()
            self.assertEqual(node.ended(), (StatusCode.OK, ""))
            self.assertEqual(node.acks[-1].stored_through, last_seq)

    def test_an_event_without_ts_gets_the_daemons_clock(self) -> None:
        node = self.connected()
        node.stored_through(node.send([VizEvent(raft={"step_down": {}})]))
        self.assertTrue(self.daemon.fragments[0].startswith(b'{"ts":%d,' % NOW_MS))

    def test_invalid_events_use_their_seqs_and_the_first_16_are_listed(self) -> None:
        node = self.connected()
        node.stored_through(node.send([fsync(1), *[BAD] * 20, fsync(2)]))
        named = [each for ack in node.acks for each in ack.rejected]
        self.assertEqual([each.seq for each in named], list(range(2, 18)))
        self.assertEqual({(each.field, each.reason) for each in named}, {("compaction.level", named[0].reason)})
        self.assertEqual(sum(ack.rejected_count for ack in node.acks), 20)
        self.assertEqual(self.daemon.fragments, [said(1), said(2)])
        mark = self.daemon.marks[-1]
        self.assertEqual((mark.events, mark.invalid, mark.unknown, mark.first_seq, mark.last_seq), (2, 20, 0, 1, 22))

    def test_a_rejected_event_is_listed_in_one_ack_only(self) -> None:
        node = self.connected()
        for _ in range(3):
            node.stored_through(node.send([BAD, fsync(1)]))
        self.assertEqual([each.seq for ack in node.acks for each in ack.rejected], [1, 3, 5])
        self.assertTrue(all(ack.rejected_count == len(ack.rejected) for ack in node.acks))

    def test_a_message_with_only_invalid_events_is_acked(self) -> None:
        node = self.connected()
        node.stored_through(node.send([VizEvent(), BAD]))
        self.assertEqual([each.field for ack in node.acks for each in ack.rejected], ["event", "compaction.level"])
        self.assertEqual(self.daemon.registry.totals.invalid, 2)

    def test_events_of_a_newer_node_are_counted_as_unknown_and_not_rejected(self) -> None:
        node = self.connected()
        node.stored_through(node.send([UNKNOWN, fsync(1), UNKNOWN]))
        self.assertEqual(sum(ack.rejected_count for ack in node.acks), 0)
        self.assertEqual(self.daemon.fragments, [said(1)])
        self.assertEqual(self.daemon.marks[-1].unknown, 2)

    def test_the_first_unknown_event_of_a_node_is_a_warning_that_says_to_upgrade(self) -> None:
        node = self.connected(node=7, node_name="db-7")
        with logged() as lines:
            node.stored_through(node.send([UNKNOWN, UNKNOWN]))
            node.stored_through(node.send([UNKNOWN]))
        [warning] = [text for level, text in lines if level is LogLevel.warn]
        self.assertRegex(warning, r"^db-7 \(node 7\) sends events .* dropped: upgrade norikv-vizd$")

    def test_a_message_that_is_neither_hello_nor_events_is_ignored(self) -> None:
        node = self.connected()
        node.say(PublishRequest())
        node.say(b"\x7a\x03new")  # Field 15, of a newer node.
        node.stored_through(node.send(1))

    def test_losses_are_marked_when_they_are_detected(self) -> None:
        node = self.connected()
        node.stored_through(node.send(2))
        node.stored_through(node.send(1, first_seq=6))
        node.stored_through(node.send(1, dropped=4))
        self.assertEqual([mark.lost for mark in self.daemon.marks], [0, 0, 3, 4])
        self.assertEqual(self.daemon.registry.totals.lost, 7)

    def test_a_heartbeat_is_marked_only_if_it_shows_a_loss(self) -> None:
        node = self.connected()
        node.heartbeat(first_seq=5)
        node.heartbeat(first_seq=5)
        node.stored_through(node.send(1))
        self.assertEqual([(mark.lost, mark.first_seq, mark.last_seq) for mark in self.daemon.marks[1:]],
                         [(4, 1, 0), (0, 5, 5)])  # fmt: skip

    def test_restated_events_are_marked_as_restated(self) -> None:
        node = self.connected()
        node.send(2, restated=True)
        node.stored_through(node.send(1))
        self.assertEqual([(mark.events, mark.restated) for mark in self.daemon.marks[1:]], [(2, True), (1, False)])


class Clocks(ServerTests):
    def skews(self) -> list[int | None]:
        return [mark.skew_ms for mark in self.daemon.marks[1:]]

    def test_the_clock_difference_of_a_node_is_marked_again_only_when_it_has_changed(self) -> None:
        node = self.connected()
        for skew_ms in (5_000, 5_000, 5_249, 4_751, 5_250, 5_300, -1_000):
            node.heartbeat(sent_ms=NOW_MS + skew_ms)
        node.stored_through(node.send(1))
        self.assertEqual(self.skews(), [5_000, 5_250, -1_000, None])

    def test_an_unchanged_clock_difference_is_marked_again_after_a_reconnect(self) -> None:
        node = self.connected()
        node.heartbeat(sent_ms=NOW_MS + 10_000)
        node.stored_through(node.send(1))
        node.cut()
        again = self.connected(next_seq=2, acked_through=1)
        again.heartbeat(sent_ms=NOW_MS + 10_000)
        again.stored_through(again.send(1, first_seq=2))
        self.assertEqual([skew for skew in self.skews() if skew is not None], [10_000, 10_000])

    def test_a_node_that_does_not_send_its_time_has_no_clock_difference(self) -> None:
        node = self.connected()
        node.heartbeat()
        node.stored_through(node.send(1))
        self.assertEqual(self.skews(), [None])

    def test_a_heartbeat_with_a_new_clock_difference_accounts_for_no_seq(self) -> None:
        node = self.connected()
        node.send(10)
        node.heartbeat(sent_ms=NOW_MS + 9_000)
        node.stored_through(node.send(1))
        self.assertEqual(
            [(mark.first_seq, mark.last_seq, mark.events) for mark in self.daemon.marks[1:]],
            [(1, 10, 10), (11, 10, 0), (11, 11, 1)],
        )

    def test_duplicates_with_a_new_clock_difference_account_for_no_seq(self) -> None:
        node = self.connected()
        node.stored_through(node.send(10))
        again = self.connected()
        again.send(4, first_seq=1, sent_ms=NOW_MS + 9_000)
        again.stored_through(again.send(2, first_seq=11))
        marks = [mark for mark in self.daemon.marks if mark.connected is None]
        self.assertEqual(
            [(mark.first_seq, mark.last_seq, mark.events, mark.skew_ms) for mark in marks],
            [(1, 10, 10, None), (11, 10, 0, 9_000), (11, 12, 2, None)],
        )


class Reconnecting(ServerTests):
    def test_events_that_are_sent_again_are_stored_once(self) -> None:
        first = self.connected()
        first.stored_through(first.send([fsync(ms) for ms in range(10)]))
        first.cut()
        second = self.node()
        self.assertEqual(second.hello(next_seq=1, acked_through=4).stored_through, 10)
        second.stored_through(second.send([fsync(ms) for ms in range(5, 15)], first_seq=6))
        self.assertEqual(self.daemon.fragments, [said(ms) for ms in range(15)])
        self.assertEqual(self.daemon.registry.totals.duplicates, 5)

    def test_received_events_are_duplicates_even_before_they_are_stored(self) -> None:
        first = self.connected()
        self.daemon.until(lambda: not self.daemon.inbox.event_count, "the connect is stored")
        self.daemon.hold()
        first.send(10)
        self.daemon.until(lambda: self.daemon.inbox.event_count == 10, "it has arrived")
        second = self.node()
        self.assertEqual(second.hello().stored_through, 0)
        second.send(12)
        self.daemon.until(lambda: self.daemon.registry.totals.received == 12, "the rest has arrived")
        self.daemon.release()
        second.stored_through(12)
        self.assertEqual(len(self.daemon.fragments), 12)

    def test_an_incomplete_message_has_no_effect(self) -> None:
        hello = PublishRequest(hello=Hello(node=1, node_name="one", incarnation=0xA, next_seq=1))
        first = PublishRequest(events=Events(first_seq=1, events=[fsync(1)] * 10))
        second = PublishRequest(events=Events(first_seq=11, events=[fsync(2)] * 500))
        for end in (RawNode.reset, RawNode.close):
            known = len(self.daemon.fragments)
            raw = RawNode(self.daemon.port)
            self.addCleanup(raw.close)
            raw.say(hello)
            raw.say(first)
            self.daemon.until(lambda: len(self.daemon.fragments) == 10, "the first message is stored")
            raw.say(second, through=0.6)
            end(raw)
            self.daemon.until(lambda: not self.daemon.comings_and_goings()[-1], "the disconnect is marked")
            self.assertEqual(self.daemon.fragments[known:], [] if known else [said(1)] * 10)
            self.daemon.registry.streams.clear()
        node = self.node()
        self.assertEqual(node.hello().stored_through, 10)
        node.stored_through(node.send([fsync(2)] * 500, first_seq=11))
        self.assertEqual(len(self.daemon.fragments), 510)

    def test_a_lost_connection_is_marked_as_a_disconnect_and_its_events_are_kept(self) -> None:
        node = self.connected()
        node.stored_through(node.send(10))
        node.cut()
        self.daemon.until(lambda: self.daemon.comings_and_goings() == [True, False], "the disconnect is marked")
        self.assertEqual((len(self.daemon.fragments), self.daemon.marks[-1].end), (10, "closed"))


class Errors(ServerTests):
    def status_after_ten_events(
        self, *fault: PublishRequest | bytes, end: str = "interrupted"
    ) -> tuple[StatusCode, str]:
        """Send ten valid events, then ``fault``, and return how the stream ends. The ten events stay stored."""
        node = self.connected()
        node.send(10)
        for each in fault:
            node.say(each)
        ended = node.ended()
        self.daemon.until(lambda: len(self.daemon.fragments) == 10, "the earlier events are stored")
        self.daemon.until(lambda: self.daemon.comings_and_goings() == [True, False], "the disconnect is marked")
        self.assertEqual(self.daemon.marks[-1].end, end)
        self.last_acks = node.acks
        again = self.node()
        self.assertEqual(again.hello().stored_through, 10)
        again.stored_through(again.send(1))
        return ended

    def test_a_seq_of_0_ends_the_stream(self) -> None:
        code, details = self.status_after_ten_events(PublishRequest(events=Events(first_seq=0, events=[fsync(1)])))
        self.assertEqual(code, StatusCode.INVALID_ARGUMENT)
        self.assertIn("first_seq is 0", details)
        self.assertEqual(self.last_acks[-1].stored_through, 10, "the last ack comes before the end")

    def test_a_seq_below_the_previous_ones_ends_the_stream(self) -> None:
        code, details = self.status_after_ten_events(PublishRequest(events=Events(first_seq=10, events=[fsync(1)])))
        self.assertEqual(code, StatusCode.INVALID_ARGUMENT)
        self.assertIn("first_seq is 10", details)
        self.assertEqual(self.last_acks[-1].stored_through, 10, "the last ack comes before the end")

    def test_bytes_that_are_not_a_message_end_the_stream(self) -> None:
        code, details = self.status_after_ten_events(b"\xff" * 40)
        self.assertEqual(code, StatusCode.INVALID_ARGUMENT)
        self.assertIn("40 bytes are not a PublishRequest", details)

    def test_text_that_is_not_utf8_ends_the_stream(self) -> None:
        event = VizEvent(cache={"name": "abcd"})
        message = PublishRequest(events=Events(first_seq=11, events=[event])).SerializeToString()
        code, _details = self.status_after_ten_events(message.replace(b"abcd", b"\xff\xfe\xfd\xfc"))
        self.assertEqual(code, StatusCode.INVALID_ARGUMENT)

    def test_more_than_10000_events_in_a_message_end_the_stream(self) -> None:
        many = PublishRequest(events=Events(first_seq=11, events=[fsync(1)] * 10_001))
        code, details = self.status_after_ten_events(many)
        self.assertEqual((code, details), (StatusCode.RESOURCE_EXHAUSTED, "10001 events in a message: at most 10000"))

    def test_a_message_over_1_mib_ends_the_stream(self) -> None:
        name = "x" * 256
        heavy = PublishRequest(events=Events(first_seq=11, events=[VizEvent(cache={"name": name})] * 4_200))
        self.assertGreater(heavy.ByteSize(), 1 << 20)
        code, details = self.status_after_ten_events(heavy)
        self.assertEqual(code, StatusCode.RESOURCE_EXHAUSTED)
        self.assertEqual(details, f"{heavy.ByteSize()} bytes in a message: at most 1048576")

    def test_each_refused_message_is_a_warning_with_the_node_and_the_cause(self) -> None:
        named = PublishRequest(events=Events(first_seq=1, events=[VizEvent(cache={"name": "abcd"})]))
        faults = {
            "first_seq is 0": PublishRequest(events=Events(first_seq=0, events=[fsync(1)])),
            "are not a PublishRequest": named.SerializeToString().replace(b"abcd", b"\xff\xfe\xfd\xfc"),
            "a second Hello": PublishRequest(hello=Hello(node=1)),
            "at most 1048576": bytes(2 << 20),
        }
        for cause, fault in faults.items():
            node = self.connected()
            with logged() as lines:
                node.say(fault)
                node.ended()
            [warning] = [text for level, text in lines if level is LogLevel.warn]
            self.assertRegex(warning, rf"^refused a message of one \(node 1, .*{cause}")

    def test_a_replaced_stream_and_a_stop_are_no_warning(self) -> None:
        with logged() as lines:
            replaced = self.connected()
            stopped = self.connected()
            self.assertEqual(replaced.ended()[0], StatusCode.ABORTED)
            self.daemon.drain_by_hand()
            self.daemon.server.stop_reading().result(PATIENCE_S)
            self.daemon.server.stop(PATIENCE_S).result(PATIENCE_S)
            self.assertEqual(stopped.ended()[0], StatusCode.UNAVAILABLE)
        self.assertEqual([text for level, text in lines if level is LogLevel.warn], [])

    def test_a_call_that_grpc_ends_is_not_logged_as_closed_by_the_node(self) -> None:
        with logged() as lines:
            code, _details = self.status_after_ten_events(bytes(5 << 20), end="closed")
        self.assertEqual(code, StatusCode.RESOURCE_EXHAUSTED)
        [line] = [text for _, text in lines if "disconnected" in text]
        self.assertRegex(line, r"127\.0\.0\.1.* a message over 4 MiB")

    def test_10000_events_and_a_message_of_almost_1_mib_are_accepted(self) -> None:
        node = self.connected()
        node.stored_through(node.send([fsync(1)] * 10_000))
        name = "x" * 256
        heavy = PublishRequest(events=Events(first_seq=10_001, events=[VizEvent(cache={"name": name})] * 3_900))
        self.assertGreater(heavy.ByteSize(), 1_000_000)
        node.say(heavy)
        node.stored_through(13_900)

    def test_a_malformed_hello_ends_the_stream(self) -> None:
        node = self.node()
        node.say(b"\x0a\xff\xff")
        code, details = node.ended()
        self.assertEqual(code, StatusCode.INVALID_ARGUMENT)
        self.assertIn("3 bytes are not a PublishRequest", details)

    def test_an_error_of_the_daemon_does_not_count_as_the_end_of_the_node(self) -> None:
        def fail() -> None:
            raise RuntimeError("a bug")

        node = self.connected()
        self.daemon.inbox.on_appended = fail
        with self.assertLogs("grpc._cython.cygrpc", "ERROR"):
            node.send(1)
            code, _details = node.ended()
        self.assertEqual(code, StatusCode.UNKNOWN)
        self.daemon.until(lambda: self.daemon.comings_and_goings() == [True, False], "the disconnect is marked")
        self.assertEqual(self.daemon.marks[-1].end, "interrupted")

    def test_random_bytes_on_the_port_do_not_affect_other_nodes(self) -> None:
        node = self.connected()
        for noise in (b"\0" * 1_000, b"GET / HTTP/1.1\r\nHost: a\r\n\r\n", bytes(range(256)) * 40, b"\x16\x03\x01\x02"):
            stranger = socket.create_connection(("127.0.0.1", self.daemon.port), timeout=PATIENCE_S)
            with stranger, contextlib.suppress(OSError):  # The server may have closed it already.
                stranger.sendall(noise)
                stranger.shutdown(socket.SHUT_WR)
                while stranger.recv(4_096):
                    pass
            node.stored_through(node.send(1))


class Ownership(ServerTests):
    def test_a_new_stream_of_the_same_process_replaces_the_old_one_at_once(self) -> None:
        old = self.connected()
        old.stored_through(old.send(10))
        new = self.node()
        self.assertEqual(new.hello().stored_through, 10)
        code, details = old.ended()
        self.assertEqual(code, StatusCode.ABORTED)
        self.assertIn("replaced by a newer stream of 'one' for node 1", details)
        new.stored_through(new.send(1))
        self.assertEqual(self.daemon.comings_and_goings(), [True, True])

    def test_a_process_can_replace_its_own_stream_that_reads_nothing(self) -> None:
        raw = RawNode(self.daemon.port, takes=0)
        self.addCleanup(raw.close)
        raw.say(PublishRequest(hello=Hello(node=1, node_name="one", incarnation=0xA, next_seq=1)))
        self.daemon.until(lambda: self.daemon.comings_and_goings() == [True], "it is connected")
        node = self.connected()
        node.stored_through(node.send(1))

    def refusal_of_second_process(self) -> StatusCode:
        second = self.node()
        second.say_hello(incarnation=0xB)
        return second.ended()[0]

    def test_the_first_process_keeps_its_number_and_only_a_lasting_second_one_is_marked(self) -> None:
        self.patch(second_process, "QUIET_WAIT_S", 0.05)
        first = self.connected()
        self.assertEqual(self.refusal_of_second_process(), StatusCode.ALREADY_EXISTS)
        first.stored_through(first.send(1))
        self.assertEqual([mark for mark in self.daemon.marks if mark.refused], [])
        self.patch(second_process, "CERTAIN_AFTER_S", 0.05)
        self.assertEqual(self.refusal_of_second_process(), StatusCode.ALREADY_EXISTS)
        first.stored_through(first.send(1))
        refused = [mark.publisher for mark in self.daemon.marks if mark.refused]
        self.assertEqual(refused, [PublisherId(1, "one", 0xB)])

    def test_a_second_process_does_not_wait_for_a_silence_while_the_first_sends_heartbeats(self) -> None:
        self.patch(second_process, "WAIT_S", 0.05)
        self.patch(second_process, "QUIET_WAIT_S", 2 * PATIENCE_S)
        self.patch(second_process, "CERTAIN_AFTER_S", 2 * PATIENCE_S)
        first = self.connected()
        second = self.node()
        with logged() as lines:
            second.say_hello(incarnation=0xB)

            def is_refused() -> bool:
                first.heartbeat()
                return any("refused a node" in text for _, text in lines)

            self.daemon.until(is_refused, "the second one is refused")
        self.assertEqual(second.ended()[0], StatusCode.ALREADY_EXISTS)

    def test_a_new_incarnation_waits_for_the_end_of_the_old_one_and_fences_it(self) -> None:
        self.patch(second_process, "QUIET_WAIT_S", PATIENCE_S)
        self.patch(second_process, "CERTAIN_AFTER_S", PATIENCE_S)
        self.patch(publish, "FENCING_MS", 0)
        old = self.connected()
        new = self.node()
        with logged() as lines:
            new.say_hello(incarnation=0xB)
            self.daemon.until(lambda: any("waits until" in text for _, text in lines), "the new one waits")
        old.cut()
        self.assertEqual(new.answer().WhichOneof("message"), "welcome")
        refused = self.node()
        refused.say_hello()
        code, details = refused.ended()
        self.assertEqual(code, StatusCode.FAILED_PRECONDITION)
        self.assertIn("two processes have the same number and name", details)
        new.stored_through(new.send(1))
        self.assertEqual(self.daemon.comings_and_goings(), [True, False, True])

    def test_a_process_that_is_refused_repeatedly_is_marked_once(self) -> None:
        node = self.connected()
        for _ in range(3):
            other = self.node()
            other.say_hello(node_name="other", incarnation=0xC)
            other.ended()
        node.stored_through(node.send(1))
        refused = [mark.publisher for mark in self.daemon.marks if mark.refused]
        self.assertEqual(refused, [PublisherId(1, "other", 0xC)])

    def test_another_name_for_a_connected_node_number_is_refused(self) -> None:
        node = self.connected()
        other = self.node()
        other.say_hello(node_name="other", incarnation=0xC)
        code, details = other.ended()
        self.assertEqual(code, StatusCode.ALREADY_EXISTS)
        self.assertIn("node 1 is connected as 'one'", details)
        node.stored_through(node.send(1))

    def test_another_name_can_use_a_node_number_that_is_not_connected(self) -> None:
        self.connected().cut()
        self.daemon.until(lambda: self.daemon.comings_and_goings() == [True, False], "the disconnect is marked")
        other = self.connected(node_name="other", incarnation=0xC)
        other.stored_through(other.send(1))


class Silence(ServerTests):
    def setUp(self) -> None:
        self.patch(publish, "SILENT_AFTER_S", 0.3)
        self.patch(publish, "MAX_LISTENING_STEP_S", 0.06)
        super().setUp()

    def test_a_silent_node_counts_as_disconnected_until_it_sends_something(self) -> None:
        node = self.connected()
        self.daemon.until(lambda: self.daemon.comings_and_goings() == [True, False], "it has fallen silent")
        self.assertEqual(self.daemon.marks[-1].end, "silent")
        node.heartbeat()
        self.daemon.until(lambda: self.daemon.comings_and_goings()[:3] == [True, False, True], "it has sent something")
        node.stored_through(node.send(1))

    def test_after_a_pause_the_daemon_reads_before_it_marks_nodes_as_silent(self) -> None:
        node = self.connected()
        self.daemon.server._loop.call_soon_threadsafe(time.sleep, 1.0)
        node.stored_through(node.send(1))
        self.assertEqual(self.daemon.comings_and_goings(), [True])

    def test_a_new_process_is_not_refused_while_the_stream_of_a_dead_one_falls_silent(self) -> None:
        # A refused publisher would wait up to 5 s before its next Hello.
        self.patch(second_process, "WAIT_S", 0)
        dead = self.connected()
        new = self.connected(incarnation=0xB)
        self.assertEqual(dead.ended()[0], StatusCode.ABORTED)
        new.stored_through(new.send(1))

    def test_another_name_can_use_the_number_of_a_silent_node(self) -> None:
        node = self.connected()
        self.daemon.until(lambda: self.daemon.comings_and_goings() == [True, False], "it has fallen silent")
        other = self.connected(node_name="other", incarnation=0xC)
        self.assertEqual(node.ended()[0], StatusCode.ABORTED)
        other.stored_through(other.send(1))


class Backpressure(ServerTests):
    def setUp(self) -> None:
        super().setUp()
        self.daemon.inbox.MAX_EVENTS = 100

    def blocked(self, **fields: object) -> Node:
        """Return a node that has sent one event, and then 1,000 messages of 10 while the daemon does not tick."""
        node = self.connected(**fields)
        node.stored_through(node.send(1))
        self.daemon.hold()
        for _ in range(1_000):
            node.send(10)
        self.daemon.until(lambda: self.daemon.inbox.is_full, "the inbox is full")
        return node

    def test_the_daemon_does_not_read_while_its_inbox_is_full(self) -> None:
        node = self.blocked()
        for number in range(20):  # They are handled by the thread that would read from the blocked stream.
            other = self.node()
            other.say_hello(node_name="")
            self.assertEqual(other.ended()[0], StatusCode.INVALID_ARGUMENT, number)
        self.assertLess(self.daemon.inbox.event_count, 110)
        self.assertFalse(node.has_answer, "nothing is acked")
        self.daemon.release()
        node.stored_through(10_001)
        self.assertEqual(len(self.daemon.fragments), 10_001)

    def test_every_waiting_stream_continues(self) -> None:
        nodes = [self.connected(node=number, node_name=f"n{number}") for number in range(1, 6)]
        self.daemon.until(lambda: not self.daemon.inbox.event_count, "all connects are stored")
        self.daemon.hold()
        for _ in range(100):
            for node in nodes:
                node.send(10)
        self.daemon.until(lambda: self.daemon.inbox.is_full, "the inbox is full")
        self.daemon.release()
        for node in nodes:
            node.stored_through(1_000)
        self.assertEqual(len(self.daemon.fragments), 5_000)

    def test_a_node_does_not_count_as_silent_while_the_daemon_does_not_read(self) -> None:
        self.blocked()
        idle = self.node()
        self.daemon.inbox.MAX_EVENTS = 10_000  # Allows the Hello. The first node still waits.
        idle.hello(node=2, node_name="two")
        streams = self.daemon.registry.streams
        self.patch(publish, "SILENT_AFTER_S", 0.0)
        self.daemon.until(lambda: streams[2].silent, "the idle one counts as silent")
        self.assertFalse(streams[1].silent)
        self.daemon.release()


class ManyNodes(ServerTests):
    def test_200_open_streams_are_all_served_at_once(self) -> None:
        nodes = []
        for number in range(200):
            nodes.append(self.node())
            nodes[-1].say_hello(node=number, node_name=f"node-{number}")
        for node in nodes:
            self.assertEqual(node.answer().WhichOneof("message"), "welcome")
        for _ in range(3):
            for node in nodes:
                node.send(5)
        for node in nodes:
            node.stored_through(15)
        self.assertEqual(len(self.daemon.fragments), 3_000)
