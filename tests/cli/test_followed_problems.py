"""What ``incidents --follow`` and ``findings --follow`` print after a lost connection."""

import io
import json
from contextlib import redirect_stdout
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.incident_maps import incident
from tests.support.processes.daemon import Daemon
from tests.support.processes.vizctl import RunningCommand, VizctlCase
from tests.support.tcp_proxy import Proxy
from tests.support.web.scripted_daemon import ScriptedDaemon, closing
from vizd.cli.commands.incidents import _as_problem, _FollowedIncidents
from vizd.cli.output import Output
from vizd.client.api import Api
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE, SWIM_KIND_CONFIRM, SwimEvt, VizEvent


class RealDaemonTests(VizctlCase):
    options = ("--incident-end-s", "1")

    def setUp(self) -> None:
        super().setUp()
        self.publisher = self.daemon.publisher()
        self.addCleanup(self.publisher.close)

    def follow(self, *options: str) -> list[RunningCommand]:
        commands = [self.start(name, "--follow", *options) for name in ("incidents", "findings")]
        self.daemon.wait_for_stats(lambda stats: stats["connected_clients"] == 2)
        return commands

    def report(self, node: int, kind: Any, open_count: int) -> None:
        self.publisher.send([VizEvent(swim=SwimEvt(node=node, kind=kind))])
        self.daemon.wait_until(lambda: len(self.daemon.get("/api/incidents?open=true")[1]["incidents"]) == open_count)

    def die_and_return(self, node: int) -> None:
        self.report(node, SWIM_KIND_CONFIRM, open_count=1)
        self.report(node, SWIM_KIND_ALIVE, open_count=0)

    def test_what_began_and_ended_meanwhile_is_printed_but_nothing_from_before_the_start(self) -> None:
        self.die_and_return(3)
        proxy = Proxy(self.daemon.http_port)
        self.addCleanup(proxy.close)
        commands = self.follow("--json", "--url", f"http://127.0.0.1:{proxy.port}")
        proxy.stall(proxy.up, proxy.down)
        proxy.reset()
        self.die_and_return(2)
        proxy.heal()
        for command in commands:
            first = json.loads(self.line(command))
            self.assertEqual(("node-2" in first["id"], first["open"]), (True, False))
            self.assertNotIn("warning", self.end(command)[1])

    def test_it_goes_on_and_misses_nothing_if_the_first_handshake_is_cut_off(self) -> None:
        self.die_and_return(3)
        proxy = Proxy(self.daemon.http_port, refused="/ws/")
        self.addCleanup(proxy.close)
        url = f"http://127.0.0.1:{proxy.port}"
        commands = []
        for name in ("incidents", "findings"):
            commands.append(self.start(name, "--follow", "--json", "--url", url))
            handshake = f"{name}=true"
            self.daemon.wait_until(lambda: handshake in "".join(proxy.first_lines))  # noqa: B023
        self.die_and_return(2)
        proxy.refused = ""
        for command in commands:
            first = json.loads(self.line(command))
            self.assertEqual(("node-2" in first["id"], first["open"]), (True, False))

    def test_an_open_problem_gets_a_last_line_after_a_restart_without_the_log(self) -> None:
        commands = self.follow()
        self.report(2, SWIM_KIND_CONFIRM, open_count=1)
        for command in commands:
            self.wait_for_line(command, "node-dead")
        port = self.daemon.http_port
        self.daemon.kill()
        self.daemon = Daemon("--port", str(port))
        self.addCleanup(self.daemon.kill)
        for command in commands:
            self.wait_for_line(command, "end not known: the daemon no longer has it")


START_MS = 1_000_000
LATER_MS = 9_000_000
ID = "node-dead.node-2.7"
NAME = f"19700101T001640Z-{ID}"
OPEN = incident(from_ms=START_MS)


def ended(from_ms: int = START_MS, **fields: Any) -> Any:
    return incident(from_ms=from_ms, to_ms=from_ms + 5_000, open=False, **fields)


class ReconnectTests(VizctlCase):
    """Cases that need hours, or a second log with the same ids."""

    def setUp(self) -> None:
        """Do not start the daemon of ``VizctlCase``."""

    def follow(self, *connections: list[Any], listed: list[Any], **answers: Any) -> list[dict[str, Any]]:
        """Return what is printed for connections with these incidents. ``listed`` is each answer after the first."""
        scripts = []
        for index, incidents in enumerate(connections):
            connected = {"type": "connected", "version": "", "server_time_ms": START_MS + index * LATER_MS}
            scripts.append([connected, *({"type": "incident", **each} for each in incidents), closing(1001)])
        daemon = ScriptedDaemon(self, *scripts, **{"incidents": [{"incidents": listed}]} | answers)
        done = self.vizctl("--url", daemon.url, "incidents", "--follow", "--json", status=1)
        self.messages = done.stderr
        return [json.loads(line) for line in done.stdout.splitlines()]

    def test_the_end_comes_from_the_archive_and_only_once(self) -> None:
        archived = ended(archived=True)
        self.assertEqual(self.follow([OPEN], [], [], listed=[archived]), [OPEN, archived])

    def test_a_merged_incident_is_requested_by_its_id(self) -> None:
        merged = ended(part_of="another")
        self.assertEqual(self.follow([OPEN], [], listed=[], **{ID: [{"incident": merged}]}), [OPEN, merged])

    def test_an_incident_of_a_new_log_does_not_continue_one_with_its_id(self) -> None:
        newer = incident(from_ms=LATER_MS)
        _, last_line, first_line = self.follow([OPEN], [newer], listed=[newer])
        self.assertEqual((last_line["from_ms"], last_line["open"], last_line["end_unknown"]), (START_MS, False, True))
        self.assertEqual(first_line, newer)

    def test_the_archive_has_the_end_under_a_name_if_the_id_is_in_use_again(self) -> None:
        newer, archived = incident(from_ms=LATER_MS), ended(id=NAME, archived=True)
        self.assertEqual(self.follow([OPEN], [newer], listed=[newer, archived]), [OPEN, archived, newer])

    def test_an_archived_incident_of_an_earlier_log_ends_none_with_its_id(self) -> None:
        older = ended(START_MS - 60_000, id=NAME, archived=True)
        self.assertEqual(self.follow([OPEN], [OPEN], listed=[OPEN, older]), [OPEN, OPEN])

    def test_an_incident_that_ends_during_the_request_is_not_printed_as_open_again(self) -> None:
        self.assertEqual(self.follow([], [OPEN, ended()], listed=[ended()]), [ended()])

    def test_only_the_unrecorded_time_since_the_lost_connection_causes_a_warning(self) -> None:
        periods = [{"from_ms": 0, "to_ms": START_MS}, {"from_ms": 2_000_000, "to_ms": 3_000_000}]
        self.follow([], [], listed=[], incidents=[{"incidents": [], "unrecorded": periods}])
        self.assertIn("no record of the time from 1970-01-01T00:33:20.000Z to 1970-01-01T00:50:00.000Z,", self.messages)

    def test_a_failed_request_causes_a_warning(self) -> None:
        self.assertEqual(self.follow([OPEN], [], listed=[], incidents=[{}, 503]), [OPEN])
        self.assertRegex(self.messages, "warning: incidents may have ended .*status 503")


class LimitTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.patch(_FollowedIncidents, "MAX_KEPT", 3)
        output = Output(is_json=False)
        output.clock.set(LATER_MS)
        self.followed = _FollowedIncidents(output, Api("http://127.0.0.1:9090"))

    def printed_for(self, fields: Any) -> str:
        with redirect_stdout(io.StringIO()) as printed:
            self.followed.receive(_as_problem(fields))
        return printed.getvalue()

    def test_beyond_the_limit_the_oldest_open_problem_is_printed_anew(self) -> None:
        for number in range(4):
            self.printed_for(incident(id=str(number)))
        self.assertEqual(self.printed_for(incident(id="1")), "")
        self.assertNotEqual(self.printed_for(incident(id="0")), "")

    def test_only_the_newest_ends_are_kept(self) -> None:
        for number in range(5):
            self.printed_for(ended(START_MS + number, id=str(number)))
        self.assertEqual(list(self.followed._printed_ends_ms), ["2", "3", "4"])
