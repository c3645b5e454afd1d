"""What happens to open HTTP connections when a daemon stops, or replaces its log."""

import contextlib
import http.client
import json
import os
import re
import signal
import socket
import ssl
from pathlib import Path

from tests.support.certificates import Authority
from tests.support.processes.bad_network import numbered
from tests.support.processes.daemon import LISTENING, TIMEOUT_S, Daemon
from tests.support.processes.shared_case import SharedCase
from tests.support.web.memory_http import Answer
from tests.support.web.port_case import UPGRADE
from vizd.client.credentials import tls_credentials
from vizd.client.publisher import Publisher
from vizd.wire.vizd_pb2 import VizEvent

EVENTS = 60_000
"""Their history has about 7 MB. The buffers of a connection take at most 4 MiB of it."""
PATIENT = "import vizd.service; vizd.service.ANSWERS_TIMEOUT_S = 600"
"""With this prelude, a daemon that waits in vain for a connection logs that the drain did not finish."""
IMPATIENT = "import vizd.service; vizd.service.ANSWERS_TIMEOUT_S = 0.2"


def request(path: str) -> bytes:
    return f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode()


def read_answer(connection: socket.socket) -> tuple[int, bytes]:
    """Return the status and the body of the only answer that the connection is to receive."""
    response = http.client.HTTPResponse(connection)
    response.begin()
    return response.status, response.read()


def read_to_end(connection: socket.socket) -> bytes:
    with connection.makefile("rb") as received:
        return received.read()


def has_open(daemon: Daemon, file: Path) -> bool:
    for descriptor in Path(f"/proc/{daemon.process.pid}/fd").iterdir():
        # It may have been closed since it was listed.
        with contextlib.suppress(FileNotFoundError):
            if descriptor.samefile(file):
                return True
    return False


class OpenConnectionTests(SharedCase):
    authority: Authority | None = None
    """That of the daemon's certificate; ``None``: the daemon uses no TLS."""

    def start(self, *options: str, prelude: str = PATIENT) -> Daemon:
        daemon = Daemon(*options, prelude=prelude)
        self.addCleanup(daemon.kill)
        return daemon

    def dial(self, daemon: Daemon) -> socket.socket:
        connection = socket.socket()
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65_536)
        connection.settimeout(TIMEOUT_S)
        connection.connect(("127.0.0.1", daemon.http_port))
        if self.authority is not None:
            trust = ssl.create_default_context(cafile=self.authority.path)
            connection = trust.wrap_socket(connection, server_hostname="127.0.0.1")
        self.addCleanup(connection.close)
        return connection

    def idle_connection(self, daemon: Daemon) -> socket.socket:
        connection = self.dial(daemon)
        connection.sendall(request("/api/stats"))
        self.assertEqual(read_answer(connection)[0], 200)
        return connection

    def fill_log(self, daemon: Daemon, event_count: int = EVENTS) -> None:
        credentials = self.authority and tls_credentials(ca=self.authority.path)
        node = Publisher(f"127.0.0.1:{daemon.grpc_port}", 1, "one", credentials=credentials)
        node.start()
        node.emit_all(numbered(0, event_count))
        self.assertTrue(node.close(TIMEOUT_S))

    def begin_history(self, daemon: Daemon) -> tuple[socket.socket, bytes]:
        """Request a history between two pipelined requests. Return the connection, and the start of that answer."""
        self.fill_log(daemon)
        connection = self.dial(daemon)
        connection.sendall(request("/health") + request("/api/history") + request("/api/stats"))
        received = b""
        while b"batches" not in received:
            received += connection.recv(1_000)
        return connection, Answer(received).rest

    def check_whole_history(self, connection: socket.socket, start: bytes) -> None:
        """Check that the answer is complete, and that the connection ends without a further one."""
        connection.sendall(request("/api/stats"))
        answer = Answer(start + read_to_end(connection))
        self.assertEqual((answer.status, answer.is_whole, answer.rest), (200, True, b""))
        self.assertEqual(answer.json["total_events"], EVENTS)

    def replace_log(self, daemon: Daemon) -> None:
        self.server.ask("FLUSHALL")
        daemon.wait_until(lambda: sum(bool(re.search(LISTENING, line)) for line in daemon.lines) == 2)

    def check_sigterm(self, daemon: Daemon) -> None:
        """An idle client that never reads does not delay the end."""
        answered, start = self.begin_history(daemon)
        unread = self.idle_connection(daemon)
        half_sent = self.idle_connection(daemon)
        half_sent.sendall(b"GET /api/stats HT")
        idle = self.idle_connection(daemon)
        daemon.process.send_signal(signal.SIGTERM)
        self.assertEqual([read_to_end(idle), read_to_end(half_sent)], [b"", b""])
        self.check_whole_history(answered, start)
        self.assertEqual(daemon.wait(), 0)
        self.assertEqual(read_to_end(unread), b"")
        self.assertEqual([line for line in daemon.lines if re.search(" (error|critical|aborted) ", line)], [])

    def test_sigterm_closes_waiting_connections_and_finishes_an_answer(self) -> None:
        self.check_sigterm(self.start(f"--data-dir={Path(self.mktemp()).absolute()}"))

    def test_sigterm_does_the_same_with_tls(self) -> None:
        self.authority = Authority(Path(self.mktemp()).absolute())
        cert, key = self.authority.signed("127.0.0.1")
        self.check_sigterm(self.start(f"--tls-cert={cert}", f"--tls-key={key}"))

    def test_a_client_that_confirms_the_end_of_tls_causes_no_error(self) -> None:
        self.authority = Authority(Path(self.mktemp()).absolute())
        cert, key = self.authority.signed("127.0.0.1")
        daemon = self.start(f"--tls-cert={cert}", f"--tls-key={key}", f"--redis-url={self.redis().url}")
        kept = self.idle_connection(daemon)
        # Unlike after SIGTERM, the process surely still runs when the client answers.
        self.replace_log(daemon)
        self.assertEqual(kept.recv(1), b"")
        self.assertEqual(kept.unwrap().recv(1), b"")
        self.idle_connection(daemon)
        self.assertEqual(daemon.end(), 0)
        self.assertEqual([line for line in daemon.lines if " critical " in line], [])

    def test_a_client_that_does_not_read_delays_the_end_only_until_the_timeout(self) -> None:
        daemon = self.start(prelude=IMPATIENT)
        connection, start = self.begin_history(daemon)
        self.idle_connection(daemon)
        self.assertEqual(daemon.end(), 0)
        self.assertEqual(sum("aborted 1 HTTP answer," in line for line in daemon.lines), 1)
        self.assertFalse(daemon.has_said("finish"), daemon.lines)
        self.assertNotIn(b"total_events", start + read_to_end(connection))

    def test_a_range_that_waits_is_answered_without_its_timeout(self) -> None:
        # With these limits, only the stop can end the wait.
        prelude = (
            f"{PATIENT}; import vizd.web.open_ranges as ranges"
            "; ranges.MAX_CLIENT_AHEAD_MS = 10**9; ranges.STORE_TIMEOUT_S = 600"
        )
        daemon = self.start(prelude=prelude)
        self.fill_log(daemon, event_count=3)
        to_ms = daemon.get("/api/state")[1]["at"] + 600_000
        connection = self.dial(daemon)
        connection.sendall(request("/health") + request(f"/api/history?to={to_ms}"))
        first_bytes = connection.recv(1_000)
        self.assertEqual(daemon.end(), 0)
        health = Answer(first_bytes + read_to_end(connection))
        history = Answer(health.rest).json
        self.assertEqual(history["total_events"], 3)
        # The next daemon can store windows in the rest of the range.
        self.assertEqual([(gap["reason"], gap["to_ms"]) for gap in history["gaps"]], [("pending", to_ms)])

    def test_ready_answers_during_the_drain(self) -> None:
        daemon = self.start()
        kept = self.idle_connection(daemon)
        # The drain waits for this dashboard, which does not answer the close.
        dashboard = self.dial(daemon)
        dashboard.sendall(UPGRADE % daemon.http_port)
        self.assertIn(b" 101 ", dashboard.recv(1_000))
        daemon.process.send_signal(signal.SIGTERM)
        daemon.wait_for("draining")
        for connection in (kept, self.dial(daemon)):
            connection.sendall(request("/ready"))
            status, body = read_answer(connection)
            self.assertEqual((status, json.loads(body)["status"]), (503, "not ready"))
        dashboard.close()
        self.assertEqual(daemon.wait(), 0)

    def test_a_replaced_log_finishes_an_answer_beside_the_new_one_and_answers_no_later_request(self) -> None:
        daemon = self.start(f"--redis-url={self.redis().url}")
        answered, start = self.begin_history(daemon)
        idle = self.idle_connection(daemon)
        self.replace_log(daemon)
        self.assertEqual(read_to_end(idle), b"")
        self.assertEqual(daemon.get("/api/history")[1]["total_events"], 0)
        self.check_whole_history(answered, start)
        self.assertFalse(daemon.has_said("finish"), daemon.lines)

    def test_a_replaced_log_finishes_the_download_of_an_archived_file_and_closes_it(self) -> None:
        archive = Path(self.mktemp()).absolute()
        daemon = self.start(f"--incident-dir={archive}")
        # Two leaders in one term are an incident at once.
        publisher = daemon.publisher()
        self.addCleanup(publisher.close)
        publisher.send(VizEvent(raft={"shard": 1, "term": 1, "leader_elected": {"node": node}}) for node in (1, 2))
        daemon.wait_until(lambda: daemon.get("/api/incidents")[1]["incidents"])
        daemon.end()
        [file] = archive.glob("*two-leaders*.begin.vizd")
        daemon = self.start(f"--redis-url={self.redis().url}", f"--incident-dir={archive}")
        daemon.wait_until(lambda: daemon.get("/api/incidents?from=0")[1]["incidents"])
        os.truncate(file, 10_000_000)

        connection = self.dial(daemon)
        connection.sendall(request(f"/api/incidents/{file.name.removesuffix('.begin.vizd')}/file?part=begin"))
        response = http.client.HTTPResponse(connection)
        response.begin()
        self.assertTrue(has_open(daemon, file))
        self.replace_log(daemon)
        self.assertEqual(len(response.read()), 10_000_000)
        daemon.wait_until(lambda: not has_open(daemon, file))

    def test_a_late_request_does_not_cut_off_an_answer_that_waits_in_the_kernel(self) -> None:
        daemon = self.start(f"--redis-url={self.redis().url}", "--log-level=debug")
        self.fill_log(daemon, event_count=2_000)
        connection = self.dial(daemon)
        connection.sendall(request("/api/history"))
        daemon.wait_for("GET /api/history from .*: 200")
        self.replace_log(daemon)
        connection.sendall(request("/api/stats"))
        answer = Answer(read_to_end(connection))
        self.assertEqual((answer.json["total_events"], answer.rest), (2_000, b""))
