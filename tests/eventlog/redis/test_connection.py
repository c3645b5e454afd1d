"""The time limit of a connection to Redis, with a simulated clock."""

from twisted.internet.defer import Deferred, ensureDeferred
from twisted.internet.task import Clock
from twisted.internet.testing import StringTransport
from twisted.trial.unittest import SynchronousTestCase

from vizd.eventlog.redis.connection import SILENCE_TIMEOUT_S, RedisConnection, RedisError, _Factory
from vizd.eventlog.redis.url import parse_address


class SilenceTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.transport = StringTransport()
        self.protocol = _Factory().buildProtocol(None)
        self.protocol.callLater = self.clock.callLater
        self.protocol.makeConnection(self.transport)
        self.connection = RedisConnection(self.protocol, parse_address("redis://127.0.0.1"))

    def get(self) -> Deferred[bytes]:
        return ensureDeferred(self.connection.call("GET", "key"))

    def test_answers_may_take_any_time_while_data_arrives(self) -> None:
        first, second = self.get(), self.get()
        for byte in b"$5\r\nfirst\r\n$6\r\nsecond\r\n":
            self.clock.advance(SILENCE_TIMEOUT_S - 1)
            self.protocol.dataReceived(bytes([byte]))
        self.assertEqual((self.successResultOf(first), self.successResultOf(second)), (b"first", b"second"))
        self.assertFalse(self.transport.disconnected)

    def test_an_idle_connection_stays_open(self) -> None:
        self.get()
        self.protocol.dataReceived(b"+OK\r\n")
        self.clock.advance(10 * SILENCE_TIMEOUT_S)
        self.assertFalse(self.transport.disconnected)

    def test_silence_within_an_answer_fails_all_commands_although_more_are_sent(self) -> None:
        first = self.get()
        self.protocol.dataReceived(b"$5\r\nfi")
        self.clock.advance(SILENCE_TIMEOUT_S - 1)
        second = self.get()
        self.clock.advance(1)
        self.assertTrue(self.transport.disconnected)
        self.protocol.connectionLost()
        for answer in (first, second):
            self.assertEqual(
                self.failureResultOf(answer, RedisError).getErrorMessage(), "Redis has not answered for 5 s"
            )
