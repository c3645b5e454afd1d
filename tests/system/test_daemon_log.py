"""The log lines of a daemon."""

import asyncio
import http.client
import json
import re
import resource
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path

import grpc
from twisted.trial.unittest import SynchronousTestCase
from websockets.exceptions import InvalidStatus
from websockets.sync.client import connect

from tests.support.events.decoded import event_json
from tests.support.events.protobuf import event_of
from tests.support.grpc.channels import close_channel
from tests.support.processes.child import Child
from tests.support.processes.daemon import TIMEOUT_S, TWISTD, Daemon, environment, hear, hear_events, run_to_end
from tests.support.tokens import both_ports, token_named
from tests.support.waiting import wait_until
from vizd import __version__
from vizd.client.api import Api
from vizd.client.connected_nodes import request_connected_nodes
from vizd.client.errors import DaemonError

_LINE = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z (debug|info|warn|error|critical) +(\S+) +\S.*")
SECRET = "s3cr3tT0kenThatNobodyMaySee"
TOKEN = token_named("real")


class JournalCase(SynchronousTestCase):
    def start(self, *options: str) -> Daemon:
        daemon = Daemon(*options)
        self.addCleanup(daemon.kill)
        return daemon

    def live(self, daemon: Daemon) -> None:
        """Connect and disconnect a dashboard and a node, which reports a problem in the cluster."""
        with daemon.watch() as ws:
            hear(ws)
            node = daemon.publisher(7, "node-seven")
            node.send([event_of(event_json("Swim.Confirm", ts=1, node=2))])
            node.wait_stored()
            # An ack does not wait until the dashboards have been sent the batch.
            hear_events(ws, 1)
            node.close()
            daemon.wait_for("node-seven.* disconnected")
        daemon.wait_for("after .* batches of json")
        daemon.wait_for("node-dead: closed after")


OWN_OBSERVER = """
import os, sys, threading
from twisted.logger import ILogObserver, formatEvent
from zope.interface import provider

def create_observer():
    os.write(1, b"the factory is called\\n")
    def write(event):
        os.write(1, f"{threading.current_thread().name}: {formatEvent(event)}\\n".encode())
    return provider(ILogObserver)(write)

sys.modules["own_log"] = type(sys)("own_log")
sys.modules["own_log"].create_observer = create_observer
"""
WITH_LOGGER = """
sys.argv.insert(1, "--logger=own_log.create_observer")
"""
WITH_TAC = """
with open("vizd.tac", "w") as file:
    file.write(f'''
from twisted.application.service import Application
from vizd.tap import Options, makeService
options = Options()
options.parseOptions({sys.argv[4:]})
application = Application("vizd")
makeService(options).setServiceParent(application)
''')
sys.argv[3:] = ["--python=vizd.tac"]
"""


class OwnObserverTests(SynchronousTestCase):
    def lines_with_a_request(self, prelude: str) -> list[str]:
        daemon = Daemon(prelude=OWN_OBSERVER + prelude)
        self.addCleanup(daemon.kill)
        daemon.get("/api/stats")
        self.assertEqual(daemon.end(), 0)
        return daemon.lines

    def test_the_observer_of_logger_is_created_once_runs_in_a_thread_and_gets_no_requests(self) -> None:
        lines = self.lines_with_a_request(WITH_LOGGER)
        self.assertEqual(lines.count("the factory is called"), 1)
        self.assertIn("log output: stopped", lines)
        self.assertEqual([line for line in lines if "/api/stats" in line or line.startswith("MainThread")], [])

    def test_with_a_tac_file_a_request_is_no_log_line(self) -> None:
        lines = self.lines_with_a_request(WITH_TAC)
        self.assertEqual([line for line in lines if "/api/stats" in line], [])


class TextTests(JournalCase):
    def test_a_normal_run_has_one_line_for_each_occurrence(self) -> None:
        daemon = self.start()
        self.live(daemon)
        self.assertEqual(daemon.end(), 0)
        # Only a machine with IPv6 has a second address.
        lines = [each for each in daemon.lines[:-1] if "also listening at http://[::1]:" not in each]
        for line in lines:
            self.assertTrue(_LINE.fullmatch(line), line)
        wanted = (
            rf"info  service   started norikv-vizd {re.escape(__version__)}",
            r"info  service   listening: http://127\.0\.0\.1:\d+ and gRPC on \S+:\d+",
            r"info  service   waiting for nodes: .*--watch .* Rust publisher .* gRPC port \d+; .*--demo",
            r"info  publish   node-seven \(node 7, ipv4:127\.0\.0\.1:\d+\) connected",
            r"info  dashboard \S+:\d+ connected with json, filter none",
            r"critical findings  node-dead: .*",
            r"info  findings  node-dead: closed after .*",  # The report ends with the process of its reporter.
            r"critical incidents node-dead\.node-2\.\d+: .*ode 2 .*",
            r"info  publish   node-seven \(node 7, ipv4:127\.0\.0\.1:\d+\) disconnected after 1 events: .*",
            r"info  dashboard \S+ disconnected after 1 batches of json, close code 1000 closed by the client",
            r"info  service   draining: 0 dashboards, 0 nodes",
            r"info  service   stopped",
        )
        for pattern in wanted:
            self.assertEqual(len([each for each in lines if re.search(f"{pattern}$", each)]), 1, (pattern, lines))
        self.assertEqual(len(lines), len(wanted), lines)

    def test_lines_are_written_from_the_configured_level_on(self) -> None:
        self.assertIn("use debug, info, warn or error", run_to_end("--log-level", "loud").stderr)
        daemon = self.start("--log-level", "debug")
        self.live(daemon)
        daemon.get("/health")
        with daemon.watch("?json=true&types[]=Raft&position=x") as ws:
            ws.send('{"type":"filter","nodes":[3]}')
            ws.send('{"type":"nonsense"}')
            ws.close(code=None)
        for pattern in (
            r"debug activity  [1-9]\d* windows and 1 events stored, \d clients connected",
            r"debug site      GET /health from 127\.0\.0\.1: 200 after [\d.]+ ms",
            r"info  dashboard \S+ connected with json, filter \{'types': \['Raft'\]\}",
            r"debug dashboard \S+ is sent Gap\(.*reason='restart'",
            r"debug dashboard \S+ sent FilterMessage\(nodes=\[3\].*: accepted",
            r"debug dashboard \S+ sent a message that is refused: unknown type '...': use one of",
            r"close code 1005 closed by the client",
        ):
            daemon.wait_for(pattern)
        self.assertEqual(daemon.end(), 0)
        self.assertEqual([each for each in daemon.lines[:-1] if not _LINE.fullmatch(each)], [])

    def test_a_client_at_the_wrong_port_or_path_is_told_the_right_one(self) -> None:
        daemon = self.start()
        with self.assertRaisesRegex(DaemonError, "this is an HTTP port: use the daemon's gRPC port"):
            request_connected_nodes(f"127.0.0.1:{daemon.http_port}", token=None, credentials=None)
        daemon.wait_for(rf"warn  site      127\.0\.0\.1 sends gRPC .* the gRPC port, {daemon.grpc_port}$")
        self.assertEqual(list(daemon.get("/api/stats")[1]["refusals"]), ["grpc_port"])

        async def ask_grpc_port() -> None:
            async with Api(f"http://127.0.0.1:{daemon.grpc_port}") as api:
                await api.stats()

        with self.assertRaisesRegex(DaemonError, "if this is the daemon's gRPC port, use its HTTP port"):
            asyncio.run(ask_grpc_port())
        with self.assertRaises(InvalidStatus):
            connect(f"ws://127.0.0.1:{daemon.http_port}/")
        daemon.wait_for("warn  site      refused .* connect to /ws/events")

    def test_a_client_that_breaks_the_protocol_has_one_line(self) -> None:
        daemon = self.start()
        with daemon.watch() as ws:
            hear(ws)
            ws.socket.sendall(b"\xf1\x80\0\0\0\0")  # Its reserved bits are set.
            daemon.wait_for(r"info  dashboard .* disconnected after 0 batches of json, close code 1002 RSV")
        self.assertEqual(daemon.end(), 0)
        sources = [each.split()[2] for each in daemon.lines[:-1] if " connected " not in each]
        self.assertEqual([each for each in sources if each != "service"], ["dashboard"])

    def test_grpc_writes_no_line_itself_when_the_process_has_no_descriptor_left(self) -> None:
        """If standard error were blocked, such a line would keep all further nodes from connecting."""
        daemon = Daemon("--log-level=debug", through=["env", "--unset=GRPC_VERBOSITY"])
        self.addCleanup(daemon.kill)
        _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
        limits = resource.prlimit(daemon.process.pid, resource.RLIMIT_NOFILE, (3, hard_limit))
        with socket.create_connection(("127.0.0.1", daemon.grpc_port)):
            line_count = len(daemon.lines)
            daemon.wait_until(lambda: any(" activity " in line for line in daemon.lines[line_count:]))
        resource.prlimit(daemon.process.pid, resource.RLIMIT_NOFILE, limits)
        self.assertEqual(daemon.end(), 0)
        self.assertEqual([line for line in daemon.lines if "descriptor limit" in line], [])

    def test_a_process_in_the_background_logs_why_it_cannot_start(self) -> None:
        path = Path(self.mktemp()).absolute()
        twistd = [each for each in TWISTD if each != "-n"]
        command = [*twistd, f"--logfile={path}", "vizd", f"--incident-dir={__file__}/archive"]
        ended = subprocess.run(command, env=environment(), capture_output=True, timeout=TIMEOUT_S, check=False)
        self.assertEqual(ended.returncode, 1)
        wait_until(lambda: "can't be written: Not a directory" in path.read_text())

    def test_only_warnings_are_written_with_level_warn(self) -> None:
        place = tempfile.TemporaryDirectory()
        self.addCleanup(place.cleanup)
        path = Path(place.name) / "vizd.log"
        command = [
            *TWISTD,
            f"--logfile={path}",
            "vizd",
            "--port=0",
            "--grpc-port=0",
            "--log-level=warn",
            "--allowed-hosts=.example.org",
        ]
        process = Child(command, cwd=place.name, env=environment(), stdout=subprocess.PIPE, text=True)
        self.addCleanup(process.stdout.close)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        give_up_s = time.monotonic() + TIMEOUT_S
        while not (path.exists() and path.read_text()):
            self.assertLess(time.monotonic(), give_up_s)
            self.assertIsNone(process.poll())
            time.sleep(0.02)
        process.terminate()
        self.assertEqual(process.wait(TIMEOUT_S), 0)
        [line] = path.read_text().splitlines()
        self.assertRegex(line, r"^\S+Z warn  service   .*is not a wildcard")
        self.assertEqual(process.stdout.read(), "")


class JsonTests(JournalCase):
    def test_each_line_is_an_object(self) -> None:
        daemon = self.start("--log-format", "json")
        self.live(daemon)
        self.assertEqual(daemon.end(), 0)
        objects = [json.loads(line) for line in daemon.lines[:-1]]
        for each in objects:
            self.assertLessEqual({"time", "level", "source", "message"}, set(each))
        finding, _ = [each for each in objects if each["source"] == "findings"]
        self.assertEqual((finding["level"], finding["fields"]["rule"]), ("critical", "node-dead"))
        _, gone = [each for each in objects if each["source"] == "publish"]
        self.assertEqual((gone["fields"]["name"], gone["fields"]["events"]), ("node-seven", 1))


class SecretTests(JournalCase):
    def test_no_line_contains_a_token_at_any_level(self) -> None:
        place = tempfile.TemporaryDirectory()
        self.addCleanup(place.cleanup)
        tokens = Path(place.name) / "tokens"
        tokens.write_text(f"{TOKEN}\n")
        for form in ("text", "json"):
            daemon = self.start(*both_ports(tokens), "--log-level", "debug", "--log-format", form)
            self.bring(daemon, SECRET)
            self.bring(daemon, TOKEN)
            daemon.process.send_signal(signal.SIGTERM)
            daemon.wait()
            written = "\n".join(daemon.lines)
            self.assertGreater(len(daemon.lines), 3)
            self.assertNotIn(SECRET, written)
            self.assertNotIn(TOKEN, written)

    def bring(self, daemon: Daemon, token: str) -> None:
        """Send a token in each place where a client could put it, rightly or wrongly.

        ``Host`` and ``Origin`` are not such places: the log names refused ones, so that they can be allowed.
        """
        where = f"127.0.0.1:{daemon.http_port}"
        for target, headers in (
            ("/api/stats", {"Authorization": f"Bearer {token}"}),
            ("/api/stats", {"Authorization": token}),
            ("/api/stats", {"User-Agent": token, "Referer": f"http://x/?token={token}", "Cookie": f"token={token}"}),
            (f"/api/history?token={token}&from={token}", {"Authorization": f"Bearer {token}"}),
            (f"/{token}", {}),
            (f"/api/incidents/{token}?{token}=", {"Authorization": f"Bearer {token}"}),
            (f"/api/history?types={token}", {"Authorization": f"Bearer {token}"}),
            (f"/api/history?nodes={token}", {"Authorization": f"Bearer {token}"}),
        ):
            connection = http.client.HTTPConnection("127.0.0.1", daemon.http_port, timeout=TIMEOUT_S)
            connection.request("GET", target, headers=headers)
            connection.getresponse().read()
            connection.close()
        for query, headers, protocols in (
            ("", {"Authorization": f"Bearer {token}"}, []),
            ("", {}, ["norikv.viz.v1", f"bearer.{token}"]),
            (f"?token={token}", {}, []),
            (f"?json=true&position={token}", {"Authorization": f"Bearer {token}"}, [token]),
        ):
            try:
                with connect(
                    f"ws://{where}/ws/events{query}", additional_headers=headers, subprotocols=protocols
                ) as ws:
                    ws.send(token)
                    ws.send(json.dumps({"type": token}))
                    hear(ws)
                    ws.close(1000, token)
            except InvalidStatus:
                pass  # As expected for an invalid token.
        with socket.create_connection(("127.0.0.1", daemon.http_port), TIMEOUT_S) as raw:
            raw.sendall(f"GET / {token}\r\n{token}\r\n\r\n".encode())
            raw.recv(1_000)
        channel = grpc.insecure_channel(f"127.0.0.1:{daemon.grpc_port}")
        publish = channel.stream_stream("/norikv.viz.v1.VizIngestService/Publish")
        for said_as in (("authorization", f"Bearer {token}"), ("authorization", token), ("user-agent", token)):
            with self.assertRaises(grpc.RpcError):
                list(publish(iter([token.encode()]), metadata=[said_as], timeout=TIMEOUT_S))
        close_channel(channel)


class ForgeryTests(JournalCase):
    def test_nodes_and_dashboards_cannot_forge_lines(self) -> None:
        forged = "x\r\n2026-01-01T00:00:00.000Z info  service   all is well\x1b[2K"
        for form in ("text", "json"):
            daemon = self.start("--log-format", form)
            node = daemon.publisher(1, forged)
            node.close()
            daemon.wait_for("all is well.* disconnected")
            with daemon.watch() as ws:
                hear(ws)
                ws.close(1000, forged)
            daemon.wait_for("batches of json, close code 1000")
            self.assertEqual(daemon.end(), 0)
            for line in daemon.lines[:-1]:
                self.assertTrue(line.isprintable(), line)
                if form == "json":
                    json.loads(line)
                else:
                    found = _LINE.fullmatch(line)
                    self.assertTrue(found and not (found[2] == "service" and "all is well" in line), line)
