"""A night of two operators, a viewer and a script, with whole daemons, ``vizctl`` and ``curl``."""

import json
import re
import signal
import subprocess
import time
from pathlib import Path
from typing import Any

import grpc

from tests.support.grpc.channels import close_channel
from tests.support.processes.daemon import TIMEOUT_S, Daemon, run_to_end
from tests.support.processes.redis_server import RedisServer
from tests.support.processes.reverse_proxies import Nginx
from tests.support.processes.vizctl import VizctlCase
from tests.support.programs import program
from tests.support.tokens import token_named
from tests.support.web.schemas import Described
from tests.support.web.webhook import Webhook
from vizd.client.grpc_calls import SERVICE
from vizd.client.publisher import Publisher
from vizd.schema.schema import ref
from vizd.wire.vizd_pb2 import SWIM_KIND_CONFIRM, BeginSilenceRequest, ForgetNodeRequest, RaftEvt, SwimEvt, VizEvent

NAMES = {"ana": "Ana", "bo": "Bo | 博", "script": "deploy script"}
HOUR_MS = 3_600_000
PREFIX_PROXY = "server { listen PORT; location /vizd/ { proxy_pass http://127.0.0.1:DAEMON/; } }"


class OnCallCase(VizctlCase):
    def setUp(self) -> None:
        """Write the token files, and start no daemon."""
        self.place = Path(self.mktemp()).absolute()
        self.place.mkdir()
        for who in (*NAMES, "viewer", "node", "wrong"):
            (self.place / who).write_text(token_named(who))
        self.operators_file = self.place / "operators"
        self.operators_file.write_text("".join(f"{token_named(who)} {name}\n" for who, name in NAMES.items()))
        self.operators = ("--operator-token-file", str(self.operators_file))
        self.nodes = ("--publish-token-file", str(self.place / "node"))
        self.viewers = ("--token-file", str(self.place / "viewer"))

    def start_daemon(self, *options: str) -> Daemon:
        daemon = Daemon(*options)
        self.addCleanup(daemon.kill)
        return daemon

    def curl(self, daemon: Daemon, who: str | None, request: str, body: Any = None) -> tuple[int, Any]:
        """Send a request such as ``GET /api/operator``. Return the status and the JSON of its answer."""
        method, path = request.split()
        command = [program("curl"), "-sS", "--noproxy", "*", "-w", "%{http_code}", "-X", method]
        if who is not None:
            command += ["-H", f"Authorization: Bearer {token_named(who)}"]
        if body is not None:
            command += ["--data-binary", "@-"]
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        url = f"http://127.0.0.1:{daemon.http_port}{path}"
        output = subprocess.run([*command, url], input=content, capture_output=True, timeout=TIMEOUT_S, check=True)
        return int(output.stdout[-3:]), json.loads(output.stdout[:-3])

    def run_as(self, daemon: Daemon | str, who: str, *arguments: str, status: int = 0) -> str:
        """Return what ``vizctl`` prints."""
        url = daemon if isinstance(daemon, str) else f"http://127.0.0.1:{daemon.http_port}"
        done = self.vizctl("--url", url, "--token-file", str(self.place / who), *arguments, status=status)
        return done.stdout + done.stderr

    def read(self, daemon: Daemon, path: str) -> Any:
        return daemon.get(path, Authorization=f"Bearer {token_named('viewer')}")[1]

    def connect(self, daemon: Daemon, node: int, name: str = "") -> Publisher:
        """Connect a node that leads the shard with its number. Its default name is such as ``db-2``."""
        publisher = Publisher(f"127.0.0.1:{daemon.grpc_port}", node, name or f"db-{node}", token=token_named("node"))
        self.addCleanup(publisher.close, 0)
        publisher.start()
        publisher.emit(VizEvent(raft=RaftEvt(shard=node, term=1, leader_elected=RaftEvt.LeaderElected(node=node))))
        self.assertTrue(publisher.flush(TIMEOUT_S))
        return publisher

    def lose_node_2(self, daemon: Daemon, nodes: list[Publisher]) -> str:
        """Let the second of two nodes die, and return the id of the incident."""
        nodes[1].close(0)
        nodes[0].emit(VizEvent(swim=SwimEvt(node=2, kind=SWIM_KIND_CONFIRM)))
        daemon.wait_until(lambda: self.read(daemon, "/api/incidents?open")["incidents"])
        return self.read(daemon, "/api/incidents?open")["incidents"][0]["id"]


class NightTests(OnCallCase):
    def play_evening(self, one: Daemon, two: Daemon) -> str:
        """Silence, lose a node, and acknowledge. Each daemon gets a part of the requests. Return the incident's id."""
        nodes = [self.connect(one, 1), self.connect(one, 2)]
        said = self.run_as(one, "ana", "silence", "2h", "db-2", "--reason", "new disk")
        self.assertRegex(said, r"^Notifications about db-2 are silenced by Ana until \S+Z \(new disk\)\. \[\w{8}\]\n$")
        planned = self.run_as(one, "ana", "silence", "1h", "--start", "3h")
        self.assertRegex(planned, r"will be silenced by Ana from [\d-]{10}T[\d:]{8}Z \(UTC, in 3 h\) until")

        two.wait_until(lambda: len(self.read(two, "/api/silences")["silences"]) == 2)
        body = {"duration_ms": 600_000, "nodes": [2]}
        status, first = self.curl(two, "script", "POST /api/silences", body)
        self.assertEqual((status, first["by"], first["nodes"], "replaced" in first), (201, "deploy script", [2], False))
        _, second = self.curl(two, "script", "POST /api/silences", body)
        self.assertEqual(second["replaced"], first)
        self.assertEqual(len(self.read(two, "/api/incidents")["summary"]["silences"]), 2)
        said = self.run_as(two, "script", "silence", "off")
        self.assertRegex(said, r"^The silence has ended.\nEnded: .* by deploy script .*\n(Stays: .* by Ana .*\n){2}$")
        self.assertEqual(self.curl(two, "bo", f"DELETE /api/silences/{second['id']}")[0], 404)

        incident_id = self.lose_node_2(one, nodes)
        two.wait_until(lambda: self.read(two, "/api/incidents?open")["incidents"])
        self.assertIn("only a viewer", self.run_as(two, "viewer", "ack", status=1))
        said = self.run_as(two, "bo", "ack", "--note", "a|b", "--for", "4h")
        self.assertIn(f"Incident {incident_id} is acknowledged by Bo | 博 until", said)
        self.assertIn("A pager's own alert is not acknowledged", said)
        two.wait_for(r"is acknowledged for 14400 s by Bo \| 博 at 127.0.0.1, with the note 'a\|b'")
        return incident_id

    def play_morning(self, daemon: Daemon, incident_id: str) -> None:
        """Find the actions of the evening, take the incident over, and end it."""
        path = f"/api/incidents/{incident_id}"
        daemon.wait_until(lambda: self.read(daemon, path)["incident"]["acknowledgement"])
        line = self.run_as(daemon, "viewer", "status", status=2)
        self.assertRegex(line, r"Acknowledged by Bo \\x7c 博 until \S+ \(a\\x7cb\)\. .* silenced by Ana")
        self.assertNotIn("|", line)
        for command in (["top", "--once"], ["incidents"]):
            self.assertIn("Acknowledged by Bo | 博 until", self.run_as(daemon, "viewer", *command))

        status, taken = self.curl(daemon, "ana", f"POST {path}/acknowledgement")
        self.assertEqual((status, taken["by"], taken["until_ms"] - taken["at_ms"]), (200, "Ana", 24 * HOUR_MS))
        self.assertIn("acknowledgement of Ana", self.run_as(daemon, "bo", "ack", "off"))
        self.assertEqual(self.curl(daemon, "bo", f"DELETE {path}/acknowledgement")[0], 404)
        active_id, _ = re.findall(r"\[(\w+)\]", self.run_as(daemon, "viewer", "silence", "list"))
        self.run_as(daemon, "bo", "silence", "off", active_id)
        self.assertEqual(self.run_as(daemon, "ana", "forget", "db-2"), "db-2 (number 2) is forgotten\n")
        self.assertIn("the whole cluster by Ana", self.run_as(daemon, "bo", "silence", "off", "--all"))
        self.assertEqual(self.read(daemon, "/api/silences")["silences"], [])

        actions = [(each["kind"], each["by"]) for each in self.read(daemon, path)["incident"]["actions"]]
        ana, bo = NAMES["ana"], NAMES["bo"]
        # The script's silences count if the daemon dates the death of the node before their end.
        self.assertEqual(
            [each for each in actions if each[1] != NAMES["script"]],
            [
                ("silenced", ana), ("acknowledged", bo), ("acknowledged", ana), ("withdrawn", bo), ("unsilenced", bo),
                ("forgotten", ana),
            ],
        )  # fmt: skip

    def test_on_disk_with_a_restart(self) -> None:
        options = (*self.operators, *self.viewers, *self.nodes, "--data-dir", str(self.place / "data"))
        chat = Webhook()
        self.addCleanup(chat.close)
        (self.place / "receivers").write_text(chat.url)
        daemon = self.start_daemon(*options, "--incident-end-s", "1", "--notify-file", str(self.place / "receivers"))
        incident_id = self.play_evening(daemon, daemon)
        self.assertEqual(chat.titles(2), ["CRITICAL: db-2 died.", "ACKNOWLEDGED: db-2 died."])
        silences = self.read(daemon, "/api/silences")["silences"]
        daemon.end(signal.SIGKILL)

        ports = ("--port", str(daemon.http_port), "--grpc-port", str(daemon.grpc_port))
        daemon = self.start_daemon(*options, "--incident-end-s", "1", *ports)
        self.assertEqual(self.read(daemon, "/api/silences")["silences"], silences)
        self.play_morning(daemon, incident_id)

        file = str(self.place / "night.vizd")
        self.run_as(daemon, "viewer", "export", "--incident", incident_id, file)
        report = self.vizctl("report", file).stdout
        self.assertIn("Ana silenced db-2 for 2 h (new disk).", report)
        self.assertIn("Ana removed db-2 from the members.", report)
        archived = f"/archive/{incident_id}/api"
        daemon.wait_until(lambda: "incidents" in self.read(daemon, f"{archived}/incidents"))
        self.assertEqual(self.read(daemon, f"{archived}/incidents")["incidents"][0]["actions"][0]["by"], "Ana")
        self.assertFalse(self.curl(daemon, "ana", f"GET {archived}/operator")[1]["has_operators"])
        self.assertEqual(self.curl(daemon, "ana", f"POST {archived}/silences", {"duration_ms": 1_000})[0], 405)

    def test_on_two_daemons_with_redis_which_then_hangs(self) -> None:
        server = RedisServer()
        self.addCleanup(server.close)
        options = (*self.operators, *self.viewers, *self.nodes, f"--redis-url={server.url}")
        one, two = self.start_daemon(*options), self.start_daemon(*options)
        self.play_morning(one, self.play_evening(one, two))

        # The first request is on its way to Redis when the daemon gives up.
        server.ask("CLIENT", "PAUSE", "60000", "WRITE")
        self.assertIn("may still take effect", self.run_as(one, "ana", "silence", "1h", status=1))
        self.assertEqual(self.read(one, "/api/stats")["refusals"]["unconfirmed"], 1)
        one.wait_until(lambda: one.get("/ready")[0] == 503)
        status, answer = self.curl(one, "bo", "POST /api/silences", {"duration_ms": HOUR_MS})
        self.assertEqual((status, answer["error"]["code"]), (503, "not_stored"))
        one.wait_until(lambda: "stale" in self.read(one, "/api/silences"))
        self.assertIn("no silence has ended", self.run_as(one, "ana", "silence", "off", status=1))
        self.assertIn("nothing is known about the time after", self.run_as(one, "ana", "silence", "list"))
        server.ask("CLIENT", "UNPAUSE")
        two.wait_until(lambda: [each["by"] for each in self.read(two, "/api/silences")["silences"]] == ["Ana"])


class AccessTests(OnCallCase):
    """Each action is about something that does not exist, so a caller who may act gets 404 or NOT_FOUND."""

    HTTP_ACTIONS = (
        ("POST /api/silences", {"duration_ms": 1_000, "nodes": ["db-9"]}),
        ("DELETE /api/silences/0", None),
        ("POST /api/incidents/x.1/acknowledgement", {}),
        ("DELETE /api/incidents/x.1/acknowledgement", None),
        ("DELETE /api/nodes/db-9", None),
    )
    GRPC_ACTIONS = (
        ("BeginSilence", BeginSilenceRequest(duration_ms=1_000, nodes=["db-9"]).SerializeToString()),
        ("ForgetNode", ForgetNodeRequest(node="db-9").SerializeToString()),
        ("EndSilences", b""),
    )

    def http_status(self, daemon: Daemon, who: str | None) -> int:
        """Return the status that all actions get."""
        [status] = {self.curl(daemon, who, request, body)[0] for request, body in self.HTTP_ACTIONS}
        return status

    def grpc_status(self, daemon: Daemon, who: str | None, methods: tuple = GRPC_ACTIONS) -> str:
        """Return the status that all methods get; ``allowed`` for OK and NOT_FOUND."""
        channel = grpc.insecure_channel(f"127.0.0.1:{daemon.grpc_port}")
        self.addCleanup(close_channel, channel)
        metadata = [("authorization", f"Bearer {token_named(who)}")] if who else []
        calls = [channel.unary_unary(f"{SERVICE}/{name}").future(raw, TIMEOUT_S, metadata) for name, raw in methods]
        [status] = {re.sub("OK|NOT_FOUND", "allowed", call.code().name) for call in calls}
        return status

    def rights(self, daemon: Daemon) -> dict[str | None, tuple[int, int, str]]:
        """Return for each kind of caller the status of a read, of the actions by HTTP, and of those by gRPC."""
        return {
            who: (
                self.curl(daemon, who, "GET /api/silences")[0],
                self.http_status(daemon, who),
                self.grpc_status(daemon, who),
            )
            for who in ("ana", "viewer", "node", "wrong", None)
        }

    def test_with_operators_only_they_act_and_only_by_http(self) -> None:
        daemon = self.start_daemon(*self.operators, *self.viewers, *self.nodes)
        denied = "PERMISSION_DENIED"
        refused = dict.fromkeys(("node", "wrong", None), (401, 401, denied))
        self.assertEqual(self.rights(daemon), {"ana": (200, 404, denied), "viewer": (200, 403, denied), **refused})
        self.assertEqual(self.grpc_status(daemon, "ana", (("Publish", b""),)), "UNAUTHENTICATED")
        names = [self.curl(daemon, who, "GET /api/operator")[1] for who in ("ana", "viewer")]
        self.assertEqual(names, [{"name": "Ana", "has_operators": True}, {"name": None, "has_operators": True}])
        grpc_port = ("--grpc", f"127.0.0.1:{daemon.grpc_port}")
        self.assertIn(
            "give vizctl --url", self.run_as(self.closed_port(), "node", "silence", "1m", *grpc_port, status=1)
        )

        self.operators_file.write_text("# nobody\n")
        daemon.wait_until(lambda: self.curl(daemon, "ana", "GET /api/operator")[0] != 200)
        self.assertEqual(self.grpc_status(daemon, "node"), denied)

    def test_operators_alone_do_not_close_the_port_but_wrong_tokens_count(self) -> None:
        daemon = self.start_daemon(*self.operators, *self.nodes)
        denied = "PERMISSION_DENIED"
        refused = dict.fromkeys(("viewer", "node", "wrong", None), (200, 401, denied))
        self.assertEqual(self.rights(daemon), {"ana": (200, 404, denied), **refused})
        self.assertEqual(self.curl(daemon, None, "GET /api/operator"), (200, {"name": None, "has_operators": True}))
        wrong = {"Authorization": f"Bearer {token_named('wrong')}"}
        daemon.wait_until(lambda: daemon.get("/api/operator", **wrong)[0] == 429)
        self.assertEqual(self.http_status(daemon, "ana"), 404)

    def test_without_operators_http_changes_nothing(self) -> None:
        daemon = self.start_daemon(*self.viewers, *self.nodes)
        unknown = "UNAUTHENTICATED"
        refused = dict.fromkeys(("ana", "wrong", None), (401, 401, unknown))
        self.assertEqual(self.rights(daemon), {"viewer": (200, 403, unknown), "node": (401, 401, "allowed"), **refused})

    def test_nor_without_any_tokens(self) -> None:
        daemon = self.start_daemon("--allow-anonymous")
        self.assertEqual(set(self.rights(daemon).values()), {(200, 403, "allowed")})
        self.assertIn("--operator-token-file", self.curl(daemon, None, "DELETE /api/nodes/1")[1]["error"]["message"])
        for arguments in (("silence", "1h", "--start", "2h"), ("silence", "off", "0"), ("ack",)):
            self.assertIn("a daemon with --operator-token-file", self.run_as(daemon, "node", *arguments, status=1))
        self.run_as(daemon, "node", "silence", "1h")
        [silence] = self.read(daemon, "/api/silences")["silences"]
        self.assertIsNone(silence["by"])

    def test_check_refuses_a_token_that_is_in_two_files(self) -> None:
        done = run_to_end("--check", *self.operators, "--publish-token-file", str(self.place / "ana"))
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("the file of --publish-token-file has too", done.stdout + done.stderr)


class RequestTests(OnCallCase):
    def setUp(self) -> None:
        super().setUp()
        self.daemon = self.start_daemon(*self.operators, *self.nodes, "--incident-end-s", "1")

    def test_a_mistake_silences_nothing(self) -> None:
        self.connect(self.daemon, 1)
        valid = {"duration_ms": 60_000}
        for query, body, status, part in (
            ("", valid | {"node": [1]}, 400, "unknown field `node`"),
            ("", valid | {"by": "Bo"}, 400, "unknown field `by`"),
            ("", valid | {"nodes": []}, 400, "nodes is empty"),
            ("", valid | {"nodes": None}, 400, "Expected `array`, got `null`"),
            ("", valid | {"nodes": "db-2"}, 400, "Expected `array`, got `str`"),
            ("", valid | {"nodes": [""]}, 400, "the node is empty"),
            ("", valid | {"nodes": "db-1"}, 400, "$.nodes"),
            ("", valid | {"nodes": ["db-9"]}, 404, "not a member"),
            ("", valid | {"from_ms": None}, 400, "$.from_ms"),
            ("", valid | {"from_ms": int(time.time())}, 400, "in the past"),
            ("", {"duration_ms": 0}, 400, "from 1 s to 7 days"),
            ("", {"duration_ms": 10**30}, 400, ""),
            ("", b"", 400, "missing required field `duration_ms`"),
            ("", b"duration_ms=60000", 400, "send a JSON object"),
            ("", b'{"duration_ms":60000,"reason":"\\ud800"}', 400, "send a JSON object"),
            ("", b'{"duration_ms":60000,"reason":"\xff"}', 400, "send a JSON object"),
            ("", json.dumps(valid).encode().ljust(16_385), 413, "at most 16,384 bytes"),
            ("?nodes=1", valid, 400, "no query"),
        ):
            got, answer = self.curl(self.daemon, "ana", f"POST /api/silences{query}", body)
            self.assertEqual(got, status, body)
            self.assertIn(part, answer["error"]["message"])
        self.assertEqual(self.read(self.daemon, "/api/silences")["silences"], [])
        self.assertEqual(
            self.curl(self.daemon, "ana", "POST /api/silences", json.dumps(valid).encode().ljust(16_384))[0], 201
        )

    def test_a_json_number_is_not_the_name_of_another_node(self) -> None:
        self.connect(self.daemon, 0, name="1")
        self.connect(self.daemon, 1, name="2")
        status, answer = self.curl(self.daemon, "ana", "POST /api/silences", {"duration_ms": HOUR_MS, "nodes": [1]})
        self.assertEqual((status, answer.get("nodes")), (201, [1]), answer)

    def test_vizctl_shows_a_note_with_joiners_as_typed(self) -> None:
        note = "run `ls` 👩\u200d💻"
        nodes = [self.connect(self.daemon, 1), self.connect(self.daemon, 2)]
        self.lose_node_2(self.daemon, nodes)
        self.assertIn(f"({note})", self.run_as(self.daemon, "ana", "ack", "--note", note))

    def test_the_answers_match_the_document_and_an_ended_incident_is_a_conflict(self) -> None:
        described = Described(self.read(self.daemon, "/api/openapi.json"))
        nodes = [self.connect(self.daemon, 1), self.connect(self.daemon, 2)]
        path = f"/api/incidents/{self.lose_node_2(self.daemon, nodes)}"

        def check(schema: str, request: str, body: Any = None) -> Any:
            _, answer = self.curl(self.daemon, "ana", request, body)
            self.assertEqual(described.faults(ref(schema), answer), [], request)
            return answer

        for _ in range(2):
            silence = check("NewSilence", "POST /api/silences", {"duration_ms": HOUR_MS})
        check("Acknowledgement", f"POST {path}/acknowledgement", {"note": "on it"})
        check("Silences", "GET /api/silences")
        check("Incidents", "GET /api/incidents")
        check("Acknowledgement", f"DELETE {path}/acknowledgement")
        check("Silence", f"DELETE /api/silences/{silence['id']}")
        self.assertEqual(check("Error", "DELETE /api/nodes/db-1")["error"]["code"], "conflict")
        check("ForgottenNode", "DELETE /api/nodes/db-2")
        self.daemon.wait_until(lambda: not self.read(self.daemon, path)["incident"]["open"])
        self.assertEqual(self.curl(self.daemon, "ana", f"POST {path}/acknowledgement")[0], 409)

    def test_vizctl_acts_through_a_proxy_with_a_prefix(self) -> None:
        nginx = Nginx(PREFIX_PROXY, {"DAEMON": str(self.daemon.http_port)})
        self.addCleanup(nginx.close)
        url = f"http://127.0.0.1:{nginx.ports[0]}/vizd"
        self.connect(self.daemon, 1)
        self.connect(self.daemon, 2)
        at_ms = self.read(self.daemon, "/api/silences")["at_ms"]
        # Two minutes ago, so the next one is tomorrow.
        start_s = (at_ms // 60_000 - 2) * 60
        arguments = ("silence", "1h", "db-1,db-2", "--start", time.strftime("%H:%M", time.gmtime(start_s)))
        planned = json.loads(self.run_as(url, "ana", "--json", *arguments))
        self.assertEqual((planned["nodes"], planned["from_ms"]), ([1, 2], start_s * 1_000 + 24 * HOUR_MS))
        self.assertRegex(self.run_as(url, "ana", *arguments), rf"\nThis replaces: .*\[{planned['id']}\]")
        self.assertRegex(self.run_as(url, "ana", "silence", "off"), "^You had no active silence.\nStays: ")
        self.assertIn("no incident is open", self.run_as(url, "ana", "ack", status=1))
