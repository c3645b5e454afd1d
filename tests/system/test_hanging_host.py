"""Daemons on a host whose files, pipes and threads hang."""

import os
import re
import select
import signal
import socket
import ssl
import time
from pathlib import Path
from typing import Any

import grpc
import httpx
from websockets.sync.client import connect

from tests.support.certificates import Authority
from tests.support.ports import reserved_port
from tests.support.processes.child import WAIT_LIMIT_S, Child
from tests.support.processes.daemon import TIMEOUT_S, TWISTD, Daemon, environment, hear, hear_events
from tests.support.processes.shared_case import SharedCase
from tests.support.programs import program
from tests.support.tokens import both_ports, token_named
from tests.support.waiting import wait_until
from tests.support.watch.server import NodeServer
from tests.support.web.secure_client import threaded_client_context
from tests.support.web.webhook import Webhook
from vizd.client.publisher import Publisher as Client
from vizd.wire.vizd_pb2 import SWIM_KIND_CONFIRM, SwimEvt, VizEvent

TOKEN = token_named("viewer")
FILE_CALLS = "%file,read,write,readv,writev,pread64,pwrite64,fsync,fdatasync,getdents64,flock,fstat,fstatfs"
PATH_IN_CALL = re.compile(r'^\w+\((?:AT_FDCWD<[^>]*>, )?"([^"]+)"|^\w+\(\d+<(/[^>]*)>')
"""Matches the file in a line of ``strace -y``: its name in the first arguments, or that of the descriptor."""


def confirm_of(node: int) -> VizEvent:
    return VizEvent(ts_ms=time.time_ns() // 1_000_000, swim=SwimEvt(node=node, kind=SWIM_KIND_CONFIRM))


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Case(SharedCase):
    def setUp(self) -> None:
        self.place = Path(self.mktemp()).absolute()
        self.place.mkdir()
        self.webhook = Webhook()
        self.addCleanup(self.webhook.close)
        self.receivers = self.place / "receivers"
        self.receivers.write_text(self.webhook.url)

    def alone(self, *options: str, **arguments: Any) -> Daemon:
        daemon = Daemon(*options, **arguments)
        self.addCleanup(daemon.kill)
        return daemon


class FileAccessTests(Case):
    """``strace`` records the system calls of each thread in a file of its own."""

    def test_the_reactor_and_the_grpc_thread_touch_no_file_after_the_start(self) -> None:
        self.authority = Authority(self.place / "authority")
        self.redis(tls=self.authority.signed("127.0.0.1"))
        client_cert, client_key = self.authority.signed("vizd")
        in_redis = [f"--redis-url={self.server.url}", f"--redis-cert={client_cert}", f"--redis-key={client_key}"]
        in_redis.append(f"--default-data-dir={self.place / 'alerts'}")
        for name, log_options in {"disk": [f"--data-dir={self.place / 'data'}"], "redis": in_redis}.items():
            folder = self.place / name
            folder.mkdir()
            self.assertEqual(self.trace(folder, log_options), [], name)

    def trace(self, folder: Path, log_options: list[str]) -> list[str]:
        """Use a daemon in all ways, and return the calls with which its two threads have touched a file."""
        cert, key = self.authority.signed("localhost")
        tokens = folder / "tokens"
        tokens.write_text(TOKEN)
        node = NodeServer().start()
        self.addCleanup(node.stop)
        monitor = Webhook()
        self.addCleanup(monitor.close)
        self.log = folder / "vizd.log"
        self.http_port, self.grpc_port = reserved_port(), reserved_port()
        strace = [program("strace"), "-ff", "-y", "-ttt", "--seccomp-bpf", "-e", f"trace=bind,{FILE_CALLS}"]
        options = [
            *log_options, f"--port={self.http_port}", f"--grpc-port={self.grpc_port}", "--log-level=debug",
            *both_ports(tokens), f"--tls-cert={cert}", f"--tls-key={key}", f"--watch={node}",
            f"--notify-file={self.receivers}", f"--heartbeat-url=http://127.0.0.1:{monitor.port}/",
            f"--incident-dir={folder / 'incidents'}",
        ]  # fmt: skip
        pid_file = folder / "pid"
        twistd = [*TWISTD, f"--pidfile={pid_file}", f"--logfile={self.log}"]
        tracer = Child(
            [*strace, "-o", str(folder / "calls"), *twistd, "vizd", *options],
            env=environment(SSL_CERT_FILE=str(self.authority.path)),
        )
        self.addCleanup(tracer.wait)
        # strace stops the daemon at each file that it imports. On a busy machine, the start can take a minute.
        wait_until(lambda: pid_file.exists() and pid_file.stat().st_size > 0, WAIT_LIMIT_S)
        pid = int(pid_file.read_text())
        try:
            self.wait_for_line("listening")
            started_s = time.time()
            self.use_daemon(pid, tokens)
        finally:
            os.kill(pid, signal.SIGKILL)
        tracer.wait()

        calls = {file.suffix[1:]: file.read_text() for file in folder.glob("calls.*")}
        # gRPC reads the resolver's configuration while a thread opens its ports. That is the start of this thread.
        opening = re.compile(rf"bind\(.*htons\({self.grpc_port}\)")
        of_grpc_threads = [text.rpartition("bind(")[2] for text in calls.values() if opening.search(text)]
        self.assertEqual(len(of_grpc_threads), self.log_text.count("listening:"))
        touches = []
        for line in "".join([calls[str(pid)], *of_grpc_threads]).splitlines():
            at_s, _, call = line.partition(" ")
            found = PATH_IN_CALL.match(call)
            if found and float(at_s) > started_s and not (found[1] or found[2]).startswith("/proc"):
                touches.append(call)
        return touches

    def wait_for_line(self, text: str) -> None:
        wait_until(lambda: self.log.exists() and text in self.log.read_text())

    def use_daemon(self, pid: int, tokens: Path) -> None:
        trust = ssl.create_default_context(cafile=str(self.authority.path))
        headers = {"Authorization": f"Bearer {TOKEN}"}
        address = f"localhost:{self.http_port}"
        credentials = grpc.ssl_channel_credentials(self.authority.path.read_bytes())
        target = f"localhost:{self.grpc_port}"
        sent_count = len(self.webhook.posts)
        ws_trust = threaded_client_context(self.authority.path)
        with connect(f"wss://{address}/ws/events?types=swim", ssl=ws_trust, additional_headers=headers) as ws:
            nodes = [Client(target, node, f"db-{node}", token=TOKEN, credentials=credentials) for node in (1, 2)]
            for each in nodes:
                self.addCleanup(each.close, 0)
                each.start()
                wait_until(lambda each=each: each.connected)
            nodes[1].close(TIMEOUT_S)
            nodes[0].emit(confirm_of(2))
            hear_events(ws, 1)
        self.webhook.titles(sent_count + 1)

        with httpx.Client(base_url=f"https://{address}", verify=trust, headers=headers, timeout=TIMEOUT_S) as http:
            incident, *_ = http.get("/api/incidents").json()["incidents"]
            paths = [re.sub(r"\{\w+\}", incident["id"], path) for path in http.get("/api/openapi.json").json()["paths"]]
            for path in ("/", "/unknown", *paths):
                if path == "/ready":
                    # On a busy machine, it is 503 while a commit is slow.
                    wait_until(lambda: http.get("/ready").status_code == 200)
                else:
                    self.assertLess(http.get(path, params={"from": 0}).status_code, 500, path)
            tokens.write_text(f"{TOKEN}-2")
            wait_until(lambda: http.get("/api/stats").status_code == 401)

        if "read the log in" in self.log.read_text():
            self.server.ask("CLIENT", "KILL", "TYPE", "normal")
            self.wait_for_line("the log in Redis is available again")
            # The process now creates a new daemon, with a new gRPC thread.
            self.server.ask("FLUSHALL")
            wait_until(lambda: self.log.read_text().count("listening:") == 2)
        self.log_text = self.log.read_text()
        self.log.unlink()
        os.kill(pid, signal.SIGHUP)
        wait_until(self.log.exists)
        os.kill(pid, signal.SIGUSR1)
        wait_until(Path(f"{self.log}.1").exists)
        nodes[0].close(0)


STICK_THREAD = """
import asyncio, gc, os, signal, threading

def stick(*_):
    [thread] = (each for each in threading.enumerate() if each.name == {name!r})
    loops = (each for each in gc.get_objects() if isinstance(each, asyncio.BaseEventLoop))
    [loop] = (each for each in loops if each._thread_id == thread.ident)
    loop.call_soon_threadsafe(lambda: open({pipe!r}).close())

signal.signal(signal.SIGUSR2, stick)
"""
"""On SIGUSR2, a thread of the daemon opens a named pipe, and so waits until the test opens it too."""


class StuckThreadTests(Case):
    def start(self, thread: str, *options: str) -> Daemon:
        self.pipe = self.place / "pipe"
        os.mkfifo(self.pipe)
        prelude = STICK_THREAD.format(name=thread, pipe=str(self.pipe))
        self.systemd = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        self.systemd.bind("")  # Linux selects an abstract name.
        variables = {"NOTIFY_SOCKET": f"@{self.systemd.getsockname()[1:].decode()}", "WATCHDOG_USEC": "300000"}
        options = (f"--notify-file={self.receivers}", f"--data-dir={self.place / 'data'}", *options)
        return self.alone(*options, prelude=prelude, **variables)

    def take_signals(self) -> list[bytes]:
        """Return what systemd has received since the last call."""
        signals = []
        while select.select([self.systemd], [], [], 0)[0]:
            signals.append(self.systemd.recv(4_096))
        return signals

    def check_stale_and_recovery(self, daemon: Daemon, thread: str, node_count: int) -> None:
        def summary() -> Any:
            return daemon.get("/api/incidents")[1]["summary"]

        daemon.wait_until(lambda: summary()["nodes"]["up"] == node_count)
        daemon.process.send_signal(signal.SIGUSR2)
        [title] = self.webhook.titles(1)
        self.assertIn("CRITICAL: The daemon on", title)
        self.assertIn("Restart the daemon.", self.webhook.posts[0]["message"])
        stale = summary()["stale"]
        self.assertIn(f"its {thread} is stuck", stale["reason"])
        self.take_signals()
        daemon.wait_until(lambda: summary()["stale"]["duration_ms"] >= stale["duration_ms"] + 1_500)
        self.assertEqual(self.take_signals(), [])
        self.assertEqual((daemon.get("/health")[1]["status"], daemon.get("/ready")[0]), ("degraded", 503))

        self.pipe.open("w").close()
        daemon.wait_until(lambda: summary()["nodes"]["up"] == node_count)
        daemon.wait_until(lambda: b"WATCHDOG=1" in self.take_signals())
        incidents = daemon.get("/api/incidents?from=0")[1]["incidents"]
        self.assertEqual([each["title"] for each in incidents if each["nodes"]], [])

    def test_a_stuck_grpc_thread_makes_the_daemon_stale_and_no_node_is_blamed(self) -> None:
        daemon = self.start("grpc")
        for node in (1, 2, 3):
            self.client(daemon, node, f"db-{node}")
        self.check_stale_and_recovery(daemon, "gRPC thread", node_count=3)

    def test_so_does_a_stuck_watcher(self) -> None:
        node = NodeServer().start()
        self.addCleanup(node.stop)
        daemon = self.start("vizd-watch", f"--watch={node}")
        self.check_stale_and_recovery(daemon, "thread for --watch", node_count=1)


SHORT_STOP = """
import vizd.service, vizd.tap
vizd.tap.STOP_LIMIT_S, vizd.service.DRAIN_TIMEOUT_S = 3, 2
"""
ENDLESS_JOB = """
import threading, vizd.tap
from twisted.internet import reactor
vizd.tap._NORMAL_EXIT_S = 0.1
reactor.callInThread(threading.Event().wait)
"""
"""Occupies a thread of the reactor's pool, as a look-up in DNS that hangs does."""


class HangingFileTests(Case):
    def test_a_record_of_notifications_that_cannot_be_written_holds_back_no_message(self) -> None:
        os.mkfifo(self.place / "notifications.new")
        self.check_that_messages_are_sent()

    def test_nor_does_one_that_cannot_be_read(self) -> None:
        os.mkfifo(self.place / "notifications.json")
        self.check_that_messages_are_sent()

    def check_that_messages_are_sent(self) -> None:
        daemon = self.alone(f"--notify-file={self.receivers}", f"--data-dir={self.place}", "--incident-end-s=1")
        self.publisher(daemon, 2, "db-2").close()
        daemon.wait_for_stats(lambda stats: not stats["publishers"])
        self.publisher(daemon, 1, "db-1").send([confirm_of(2)])
        self.assertEqual(self.webhook.titles(1), ["CRITICAL: db-2 died."])
        self.client(daemon, 2, "db-2")
        self.assertEqual(self.webhook.titles(2)[1], "ENDED: db-2 died.")

    def test_with_a_blocked_log_output_the_stream_goes_on_and_the_process_ends(self) -> None:
        pipe = self.place / "log"
        os.mkfifo(pipe)
        descriptor = os.open(pipe, os.O_RDWR | os.O_NONBLOCK)
        self.addCleanup(os.close, descriptor)
        while os.write(descriptor, bytes(1 << 20)) == 1 << 20:
            pass
        prelude = f"import os; os.dup2(os.open({str(pipe)!r}, os.O_WRONLY), 1); os.write(2, b'begun\\n'){SHORT_STOP}"
        http_port, grpc_port = reserved_port(), reserved_port()
        daemon = self.alone(f"--port={http_port}", f"--grpc-port={grpc_port}", prelude=prelude, until="begun")
        daemon.http_port, daemon.grpc_port = http_port, grpc_port
        node = self.client(daemon)
        daemon.wait_until(lambda: node.connected)
        # The HTTP port opens after that of gRPC.
        daemon.wait_until(lambda: is_listening(http_port))
        with daemon.watch() as ws:
            hear(ws)
            daemon.watch().close()
            node.emit(confirm_of(2))
            self.assertEqual(len(hear_events(ws, 1)), 1)
        self.assertEqual(daemon.end(), 0)

    def test_a_thread_that_never_ends_does_not_keep_the_process_alive(self) -> None:
        daemon = self.alone(prelude=ENDLESS_JOB)
        self.assertEqual(daemon.end(), 0)
        self.assertTrue(daemon.has_said("stopped"))
