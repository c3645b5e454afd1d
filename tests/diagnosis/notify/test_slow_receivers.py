"""Receivers that are slow at one step of a delivery, or hang. The first timeouts of Apprise are shortened."""

import socket
import ssl
import threading
from functools import partial
from pathlib import Path

from apprise import URLBase
from twisted.internet.defer import Deferred, ensureDeferred
from twisted.trial.unittest import SynchronousTestCase

from tests.support.certificates import Authority
from tests.support.mail_server import MailServer
from tests.support.notifications import ThreadsClock
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.tcp_proxy import Proxy
from tests.support.web.webhook import Webhook
from vizd.diagnosis.notify import receivers
from vizd.diagnosis.notify.attempt import watch_libraries
from vizd.diagnosis.notify.connection_errors import NO_ANSWER
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.outcome import HAND_OVER_FAILURES, Attempt
from vizd.diagnosis.notify.plugins import adapter_of, load_plugin
from vizd.diagnosis.notify.receivers import Receiver
from vizd.diagnosis.notify.transport import SEND_TIMEOUT_S, ThreadTransport

FIRST_TIMEOUT_S = 0.05
SLOW_STEP_S = 0.2
PAGE = Message("Title", "Body", "failure")
HTTP_URL = "json://127.0.0.1:{}/?format=text"
MAIL_URL = "mailto://127.0.0.1:{}?from=a@b.example"


def receiver_of(url: str) -> Receiver:
    watch_libraries()
    return Receiver(url, line=1, cluster_name="")


class SlowStepTests(SynchronousTestCase):
    def setUp(self) -> None:
        mail_plugin = type(load_plugin(MAIL_URL.format(25)))
        self.patch(mail_plugin, "socket_connect_timeout", FIRST_TIMEOUT_S)
        self.patch(URLBase, "socket_connect_timeout", FIRST_TIMEOUT_S)
        self.patch(URLBase, "socket_read_timeout", FIRST_TIMEOUT_S)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(*Authority(Path(self.mktemp()).absolute()).signed("127.0.0.1"))

    def slow_handshake(self, parameters: str = "") -> Receiver:
        self.webhook = Webhook(tls=self.tls)
        self.addCleanup(self.webhook.close)
        self.proxy = Proxy(self.webhook.port, connect_s=SLOW_STEP_S)
        self.addCleanup(self.proxy.close)
        return receiver_of(f"jsons://127.0.0.1:{self.proxy.port}/?verify=no{parameters}")

    def slow_confirmation(self, parameters: str = "") -> Receiver:
        self.mail = MailServer(self)
        self.mail.before_confirming = lambda: threading.Event().wait(SLOW_STEP_S)
        self.proxy = Proxy(self.mail.port)
        self.addCleanup(self.proxy.close)
        return receiver_of(MAIL_URL.format(self.proxy.port) + parameters)

    def time_out(self, receiver: Receiver) -> None:
        self.proxy.stall(self.proxy.down)
        self.assertEqual(receiver.send(PAGE), NO_ANSWER)
        self.proxy.heal()

    def test_a_slow_step_succeeds_after_the_first_timeout(self) -> None:
        for create in (self.slow_handshake, self.slow_confirmation):
            receiver = create()
            self.time_out(receiver)
            self.assertIsNone(receiver.send(PAGE))
        self.assertEqual((len(self.webhook.posts), self.mail.mail_count), (1, 1))

    def test_with_rto_it_succeeds_at_once(self) -> None:
        for create in (self.slow_handshake, self.slow_confirmation):
            self.assertIsNone(create("&rto=20").send(PAGE))
        self.assertEqual((len(self.webhook.posts), self.mail.mail_count), (1, 1))

    def test_a_mail_port_that_waits_for_tls_gets_advice_that_works(self) -> None:
        url = f"mailtos://{MailServer(self, self.tls).address}?from=a@b.example&verify=no"
        advice = "if its port expects TLS from the start, as 465 does, add mode=ssl to the URL"
        self.assertEqual(receiver_of(url).send(PAGE), f"{NO_ANSWER}; {advice}")
        self.assertIsNone(receiver_of(f"{url}&mode=ssl&rto=20").send(PAGE))

    def test_that_advice_is_only_for_a_url_that_can_have_this_mistake(self) -> None:
        for start, is_given in (
            ("mailtos://a.example:465?", True),
            ("mailto://a.example:465?", True),
            ("mailtos://a.example:465?mode=ssl&", False),
            ("mailtos://a.example?", False),
        ):
            plugin = load_plugin(f"{start}from=a@b.example")
            self.assertEqual(adapter_of(plugin).timeout_advice(plugin) is not None, is_given, start)

    def connect_timeouts(self) -> list[float]:
        """Return a list that receives the timeout of each further TCP connection, except those of the proxy."""
        timeouts_s = []

        def record(client: socket.socket, address: tuple[str, int]) -> None:
            if client.gettimeout():
                timeouts_s.append(round(client.gettimeout(), 2))
            super(socket.socket, client).connect(address)

        self.patch(socket.socket, "connect", record)
        return timeouts_s

    def dropping_port(self) -> int:
        """Return a port whose queue is full, so that it drops the packets of new connections."""
        address = self.enterContext(socket.create_server(("127.0.0.1", 0), backlog=0)).getsockname()
        self.enterContext(socket.create_connection(address))
        return address[1]

    def test_cto_wins(self) -> None:
        receiver = self.slow_handshake("&rto=20&cto=0.02")
        # With the time of rto, the message would arrive then.
        may_continue = threading.Timer(10, self.proxy.heal)
        self.addCleanup(may_continue.cancel)
        may_continue.start()
        self.time_out(receiver)
        self.time_out(receiver)

    def waits_for_dropped_packets(self, url: str) -> list[float]:
        """Return how long each attempt waits for its TCP connection, up to the first one after a possible hand-over."""
        receiver = receiver_of(url.format(self.dropping_port()))
        timeouts_s = self.connect_timeouts()
        waits_s = []
        for _ in range(HAND_OVER_FAILURES + 1):
            timeouts_s.clear()
            self.assertEqual(receiver.send(PAGE), NO_ANSWER)
            waits_s.append(sum(timeouts_s))
        return waits_s

    def test_a_host_that_drops_packets_does_not_get_the_time_of_a_slow_receiver(self) -> None:
        self.patch(receivers, "_SLOW_ANSWER_S", 2 * FIRST_TIMEOUT_S)
        for url in (HTTP_URL, MAIL_URL):
            self.assertEqual(self.waits_for_dropped_packets(url), [FIRST_TIMEOUT_S] * (HAND_OVER_FAILURES + 1))

    def test_rto_lengthens_the_connect_except_while_another_daemon_gets_its_chance(self) -> None:
        long_s = 2 * FIRST_TIMEOUT_S
        for url in (HTTP_URL, MAIL_URL):
            waits_s = self.waits_for_dropped_packets(f"{url}&rto={long_s}")
            self.assertEqual(waits_s, [long_s, FIRST_TIMEOUT_S, FIRST_TIMEOUT_S, long_s])

    def test_cto_lengthens_each_connect(self) -> None:
        long_s = 2 * FIRST_TIMEOUT_S
        waits_s = self.waits_for_dropped_packets(f"{HTTP_URL}&cto={long_s}")
        self.assertEqual(waits_s, [long_s] * (HAND_OVER_FAILURES + 1))

    def test_rto_does_not_lengthen_the_wait_for_a_dead_address_beside_one_that_works(self) -> None:
        webhook = Webhook()
        self.addCleanup(webhook.close)
        resolve = partial(socket.getaddrinfo, "127.0.0.1", type=socket.SOCK_STREAM)
        dead = resolve(self.dropping_port())
        self.patch(socket, "getaddrinfo", lambda _host, port, *_: dead + resolve(port))
        timeouts_s = self.connect_timeouts()
        for url in (HTTP_URL.format(webhook.port), MAIL_URL.format(MailServer(self).port)):
            self.assertIsNone(receiver_of(f"{url}&rto=20").send(PAGE))
        self.assertEqual(timeouts_s, [FIRST_TIMEOUT_S] * 4)


class OverdueDeliveryTests(SynchronousTestCase):
    """A mail is confirmed only after the limit for a whole delivery."""

    def setUp(self) -> None:
        may_confirm = threading.Event()
        self.mail = MailServer(self)
        self.mail.before_confirming = lambda: may_confirm.wait(TIMEOUT_S)
        self.receiver = receiver_of(MAIL_URL.format(self.mail.port))
        self.clock = ThreadsClock()
        self.transport = ThreadTransport([self.receiver], self.clock)
        first = self.start(PAGE)
        self.clock.advance(SEND_TIMEOUT_S)
        self.assertEqual(self.successResultOf(first).error, "it has not answered within 30 s")
        self.assertIn("has not finished", self.successResultOf(self.start(PAGE)).error)
        may_confirm.set()
        self.clock.run(0)

    def start(self, message: Message) -> Deferred[Attempt]:
        return ensureDeferred(self.transport.send(self.receiver, message))

    def mails_after(self, message: Message) -> int:
        sending = self.start(message)
        self.clock.run(0)
        self.assertIsNone(self.successResultOf(sending).error)
        return self.mail.mail_count

    def test_it_counts_for_one_retry(self) -> None:
        self.assertEqual([self.mails_after(PAGE), self.mails_after(PAGE)], [1, 2])

    def test_another_message_is_sent(self) -> None:
        self.assertEqual(self.mails_after(PAGE._replace(text="Worse")), 2)

    def test_an_equal_message_is_sent_an_hour_later(self) -> None:
        self.clock.advance(3_600)
        self.assertEqual(self.mails_after(PAGE), 2)
