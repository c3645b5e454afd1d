"""Tests of ``vizd.stream.session``: the messages of a client, and the replies."""

import msgpack
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.small_blocks import seal_early
from tests.support.events.decoded import memory_log
from tests.support.stream.conversation import Conversation, append, numbers
from vizd.eventlog.window import ExcerptLimits
from vizd.stream import excerpt_reader, history
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.filter import Filter


class FilterMessageTests(SynchronousTestCase):
    """Changes of the filter."""

    def test_a_filter_applies_from_the_next_batch_on(self) -> None:
        log = memory_log()
        conversation = Conversation(log)
        append(log, 0, node=1)
        conversation.tell(type="filter", nodes=[2])
        append(log, 1, node=2)
        append(log, 2, node=1)
        self.assertEqual(numbers(conversation.hear_all()), [1])
        conversation.tell(type="filter")
        append(log, 3, node=1)
        self.assertEqual(numbers(conversation.hear_all()), [3])

    def test_an_unknown_type_or_a_malformed_list_is_an_error_and_the_old_filter_stays(self) -> None:
        log = memory_log()
        conversation = Conversation(log)
        conversation.tell(type="filter", nodes=[2])
        for wrong in ({"types": ["Raft", "Waal"]}, {"types": "Raft"}, {"nodes": [-1]}, {"shards": ["1"]}):
            conversation.tell(type="filter", **wrong)
            error = conversation.hear()
            self.assertEqual((error["type"], error["code"]), ("error", "invalid"))
            self.assertIn(next(iter(wrong)), error["message"])
        append(log, 0, node=1)
        append(log, 1, node=2)
        self.assertEqual(numbers(conversation.hear_all()), [1])


class ReplyTests(SynchronousTestCase):
    """Replies to a client."""

    def test_a_ping_is_answered_with_the_time(self) -> None:
        for encoder in (JSON, MESSAGEPACK):
            conversation = Conversation(memory_log(), encoder)
            conversation.session.receive(b'{"type":"ping"}', False, 77)
            conversation.session.receive(msgpack.packb({"type": "ping"}), True, 78)
            self.assertEqual(
                conversation.hear_all(), [{"type": "pong", "timestamp_ms": 77}, {"type": "pong", "timestamp_ms": 78}]
            )

    def test_replies_are_sent_in_order_and_before_batches(self) -> None:
        log = memory_log()
        conversation = Conversation(log)
        append(log, 0)
        conversation.tell(type="ping")
        conversation.tell(type="nonsense")
        self.assertEqual([each["type"] for each in conversation.hear_all()], ["pong", "error", "batch"])

    def test_malformed_input_is_an_error_and_changes_nothing(self) -> None:
        log = memory_log()
        conversation = Conversation(log)
        for payload, is_binary in ((b"{", False), (b"\xc1", True), (b"[]", False), (b"\xff", False)):
            conversation.session.receive(payload, is_binary, 0)
            error = conversation.hear()
            self.assertEqual((list(error), error["code"]), (["type", "message", "code"], "malformed"))
        append(log, 0)
        self.assertEqual(numbers(conversation.hear_all()), [0])


class HistoryMessageTests(SynchronousTestCase):
    """The history of a client."""

    def test_live_batches_are_sent_between_those_of_the_history(self) -> None:
        log = memory_log()
        for number in range(3):
            append(log, number)
        conversation = Conversation(log)
        conversation.tell(type="history", from_ms=0, to_ms=10_000)
        self.assertIsNone(conversation.hear())
        conversation.feed()
        kinds = []
        for number in range(3, 6):
            kinds.append(conversation.hear().get("history"))
            append(log, number)
            kinds.append(conversation.hear().get("history"))
        self.assertEqual(kinds, [True, None] * 3)
        self.assertEqual(conversation.hear()["type"], "history_end")

    def test_its_filter_is_the_one_of_the_request(self) -> None:
        log = memory_log()
        append(log, 0, node=1)
        append(log, 1, node=2)
        conversation = Conversation(log, by=Filter.of(nodes=[1]))
        conversation.tell(type="history", from_ms=0, to_ms=10_000)
        conversation.tell(type="filter", nodes=[2])
        heard = conversation.hear_all()
        self.assertEqual([each["data"]["window_start"] for each in heard[:-1]], [1_000])

    def test_a_history_continues_from_the_same_time_with_a_new_filter(self) -> None:
        log = memory_log()
        for number, node in enumerate((2, 2, 1, 2)):
            append(log, number, node=node)
        conversation = Conversation(log)
        conversation.tell(type="history", from_ms=0, to_ms=10_000, speed=1)
        [last] = conversation.hear_all()
        conversation.tell(type="history_cancel")
        conversation.tell(type="filter", nodes=[2])
        conversation.tell(type="history", from_ms=last["data"]["window_start"] + 1, to_ms=10_000)
        _, *batches, _ = conversation.hear_all()
        self.assertEqual([each["data"]["window_start"] for each in batches], [1_050, 1_150])

    def test_a_new_request_cancels_the_previous_one(self) -> None:
        log = memory_log()
        append(log, 0)
        conversation = Conversation(log)
        conversation.tell(type="history", from_ms=0, to_ms=1)
        conversation.tell(type="history", from_ms=0, to_ms=10_000)
        cancelled, batch, end = conversation.hear_all()
        self.assertEqual((cancelled["cancelled"], cancelled["to_ms"], cancelled["batches"]), (True, 1, 0))
        self.assertEqual((batch["history"], end["cancelled"], end["to_ms"]), (True, False, 10_000))

    def test_history_cancel_ends_a_history_and_has_no_effect_without_one(self) -> None:
        log = memory_log()
        append(log, 0)
        conversation = Conversation(log)
        conversation.tell(type="history_cancel")
        self.assertEqual(conversation.hear_all(), [])
        conversation.tell(type="history", from_ms=0, to_ms=10_000, speed=1)
        conversation.tell(type="history_cancel")
        [end] = conversation.hear_all()
        self.assertEqual((end["type"], end["cancelled"]), ("history_end", True))

    def test_a_client_that_disconnects_has_no_more_messages(self) -> None:
        log = memory_log()
        append(log, 0)
        conversation = Conversation(log)
        conversation.tell(type="history", from_ms=0, to_ms=10_000)
        wanted = conversation.wants()
        conversation.session.close()
        conversation.session.complete_request(wanted, conversation.read(wanted))
        self.assertEqual((conversation.hear(), conversation.wants()), (None, None))

    def test_an_invalid_request_is_an_error_and_the_previous_history_continues(self) -> None:
        log = memory_log()
        append(log, 0)
        conversation = Conversation(log)
        conversation.tell(type="history", from_ms=0, to_ms=10_000)
        conversation.tell(type="history", from_ms=2, to_ms=1)
        self.assertEqual([each["type"] for each in conversation.hear_all()], ["error", "batch", "history_end"])

    def test_a_history_and_a_live_stream_that_catches_up_are_read_alternately(self) -> None:
        seal_early(self.patch)
        self.patch(excerpt_reader, "CATCH_UP_WINDOWS", 5)
        self.patch(history, "EXCERPT_LIMITS", ExcerptLimits(windows=5))
        log = memory_log()
        position = Conversation(log).connected["position"]
        for number in range(60):
            append(log, number)
        conversation = Conversation(log, position=position)
        conversation.tell(type="history", from_ms=0, to_ms=10_000)
        order = []
        while (message := conversation.hear()) or conversation.feed():
            if message and message["type"] == "batch":
                order.append("past" if message.get("history") else "live")
        self.assertEqual(order[:12], ["live", *["past"] * 5] * 2)
        self.assertEqual(order.count("past"), 60)


class DescribedTests(SynchronousTestCase):
    """The fields of a client in ``/api/stats``."""

    def test_it_has_the_options_and_the_lag_of_the_client(self) -> None:
        log = memory_log()
        conversation = Conversation(log, MESSAGEPACK, by=Filter.of(["raft"], [3]))
        for number in range(3):
            append(log, number, node=3)
        said = conversation.session.stats_fields()
        self.assertGreater(said.pop("bytes_sent"), 50)
        self.assertEqual(
            said,
            {"encoding": "messagepack", "filter": {"types": ["Raft"], "nodes": [3]}, "paused": False,
             "lag_windows": 3, "lag_ms": 100, "gaps": {}, "batches_sent": 0, "events_sent": 0},
        )  # fmt: skip
        conversation.tell(type="pause")
        conversation.tell(type="resume")
        self.assertEqual(conversation.session.stats_fields()["gaps"], {"paused": 1})
