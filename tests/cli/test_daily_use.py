"""Tests of ``vizctl status`` and ``vizctl shards``, and of the names and times that all commands accept."""

import json
import os
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.incident_maps import START_MS, incident
from tests.support.processes import preloaded
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.processes.vizctl import VizctlCase, environment
from tests.support.top_inputs import shard_is
from tests.support.web.scripted_daemon import ScriptedDaemon
from tests.support.web.whole_answers import whole_answer
from vizd.cli.shard_text import SHARD_COLUMNS, ShardTable
from vizd.cli.times import TIME_TYPE
from vizd.client.timestamps import time_text
from vizd.diagnosis.verdicts.labels import short_name
from vizd.wire.vizd_pb2 import SWIM_KIND_CONFIRM, SwimEvt, VizEvent, WalEvt


class TimeTests(SynchronousTestCase):
    def test_usual_spellings_and_our_own_output_are_times(self) -> None:
        for typed, plain in (
            ("07:51:07 UTC", "07:51:07"),
            ("07:51:07 UTC on 2026-01-31", "2026-01-31T07:51:07Z"),
            ("2026-01-31 07:51 UTC", "2026-01-31T07:51:00Z"),
            ("-1h30m", "-90m"),
            ("25 min 10 s", "-1510s"),
            ("now-5m", "-5m"),
            ("-1w", "-7d"),
        ):
            self.assertEqual(TIME_TYPE.convert(typed, None, None), TIME_TYPE.convert(plain, None, None))

    def test_each_form_is_resolved_with_the_time_of_the_daemon(self) -> None:
        for typed, expected in (
            ("now", "2023-11-14T22:13:20.123Z"),
            ("-5m", "2023-11-14T22:08:20.123Z"),
            ("18:51", "2023-11-14T18:51:00.000Z"),
            ("22:13:20.124Z", "2023-11-13T22:13:20.124Z"),
            ("1600000000", "2020-09-13T12:26:40.000Z"),
            ("1600000000001", "2020-09-13T12:26:40.001Z"),
            ("1000", "1970-01-01T00:00:01.000Z"),
        ):
            self.assertEqual(time_text(TIME_TYPE.convert(typed, None, None).resolve(START_MS)), expected, typed)

    def test_a_time_of_day_as_the_end_follows_the_beginning(self) -> None:
        end = TIME_TYPE.convert("22:20", None, None).resolve(START_MS, after_ms=START_MS - 60_000)
        self.assertEqual(time_text(end), "2023-11-14T22:20:00.000Z")


class ShardLoadTests(SynchronousTestCase):
    def test_a_load_below_1_has_decimals(self) -> None:
        table = ShardTable({}, {1: "up"}, {})
        status = shard_is(1, leader=1) | {"writes": "yes", "writes_reason": "majority"}
        for per_s, text in ((0.0, "0"), (0.02, "0.02"), (0.25, "0.25"), (0.5, "0.5"), (1.25, "1"), (1240.0, "1,240")):
            _, line = table.lines([status | {"reads_per_s": per_s, "writes_per_s": per_s}], 200)
            self.assertIn(f" {text} reads/s, {text} writes/s", line.plain)


class ShardOrderTests(SynchronousTestCase):
    def test_leaders_are_in_the_natural_order_of_their_whole_names(self) -> None:
        names = {1: "amsterdam", 2: "bonn", 3: "norikv-storage-node-2-frankfurt", 4: "norikv-storage-node-10-frankfurt"}
        table = ShardTable({node: short_name(node, name) for node, name in names.items()}, {}, {}, names)
        rows = [shard_is(5 - node, leader=node) for node in names]
        self.assertEqual([row["leader"] for row in table.sort(rows, "leader")], [1, 2, 3, 4])

    def test_each_column_has_the_worst_first_and_unknown_values_last(self) -> None:
        def row(shard: int, leader: int | None, writes: str, reason: str, nodes: list[int], **more: Any) -> Any:
            status = shard_is(shard, leader, "led" if leader else "none") | {"replicas": nodes}
            return status | {"writes": writes, "writes_reason": reason} | more

        def load(reads: int, writes: int) -> Any:
            return {"reads_per_s": reads, "writes_per_s": writes}

        rows = [
            row(1, 2, "unknown", "not-open", [1, 2]),
            row(2, 1, "yes", "majority", [1, 2], elections=0, fsync_p99_ms=9, stalls=0, heat=0.0) | load(1, 400),
            row(3, 1, "yes", "majority", [1], elections=2, fsync_p99_ms=3, stalls=4, heat=0.5) | load(500, 2),
            row(4, None, "no", "no-leader", [1, 3], elections=1, fsync_p99_ms=5, stalls=1, heat=0.9),
        ]
        table = ShardTable({}, {1: "up", 2: "up", 3: "dead"}, {})
        orders = ["".join(str(each["shard"]) for each in table.sort(rows, column)) for column in SHARD_COLUMNS]
        self.assertEqual(orders, ["1234", "4321", "4231", "4312", "3421", "2431", "3421", "4321", "3214"])
        self.assertTrue(table.lines(rows, 200)[2].plain.endswith("1 reads/s, 400 writes/s"))
        self.assertNotIn("load", table.lines(rows[:1], 200)[0].plain)
        narrow = [line.plain for line in table.lines(rows, 50, kept_column="heat")]
        self.assertLessEqual(max(map(len, narrow)), 50)
        self.assertTrue(narrow[0].endswith("heat"))


class DaemonTests(VizctlCase):
    def send(self, node: int, name: str, *durations_ms: int) -> Any:
        """Publish an fsync of shard 2 for each duration."""
        publisher = self.daemon.publisher(node, name)
        self.addCleanup(publisher.close)
        publisher.send(
            [VizEvent(owner_shard=2, wal=WalEvt(node=node, fsync=WalEvt.Fsync(ms=ms))) for ms in durations_ms]
        )
        publisher.wait_stored()
        return publisher

    def test_status_and_shards_follow_the_cluster(self) -> None:
        without_nodes = self.vizctl("status", "--url", self.url, status=3)
        self.assertEqual(without_nodes.stdout, "UNKNOWN: No node has sent data yet.\n")
        self.assertRegex(without_nodes.stderr, r"vizctl .* watch .*\n.* Rust publisher .*\n.*vizctl .* simulate")
        publisher = self.publish()
        heading, first, second = (" ".join(line.split()) for line in self.ask("shards").splitlines())
        self.assertEqual(heading, "shard writes leader replicas elections fsync p99 stalls heat")
        self.assertRegex(first, r"^2 not known, [\w ]+ \? no_31mde 0 1,240 ms 0 -$")
        self.assertEqual(second, "7 yes no_31mde - 0 - - -")
        self.assertEqual([each["fsync_p99_ms"] for each in self.items("shards", "--sort", "FSYNC")], [1_240, None])
        publisher.send([VizEvent(swim=SwimEvt(node=2, kind=SWIM_KIND_CONFIRM))])
        self.daemon.wait_until(lambda: self.daemon.get("/api/incidents")[1]["summary"]["severity"] == "critical")
        self.assertRegex(self.vizctl("status", "--url", self.url, status=2).stdout, r"^CRITICAL: Node 2 does not.*\n$")

    def test_each_printed_name_is_one_node_and_works_in_a_filter(self) -> None:
        long_names = [f"norikv-prod-{each}.norikv.default.svc.cluster.local" for each in (0, 1)]
        for node, name in enumerate(("node-2", "db-b", "db-b", *long_names), 900):
            self.send(node, name, node)
        printed = [line.split()[2] for line in self.ask("history").splitlines()]
        self.assertEqual(printed, ["node-2", "db-b#901", "db-b#902", "norikv-prod-0", "norikv-prod-1"])
        for options, expected in (
            (("--nodes", "2", "--nodes", "db-b#902,norikv-prod-1"), [900, 902, 904]),
            (("--nodes", f"node 2,db-b,{long_names[0]}", "--shards", "s2"), [900, 901, 902, 903]),
            (("--nodes", "901", "--types", "wal", "--types", "Comp"), [901]),
        ):
            self.assertEqual([each["node"] for each in self.items("history", *options)[:-1]], expected)
        self.assertIn(
            "no node 'db-c'; it has db-b#901", self.trouble("--url", self.url, "tail", "--nodes", "db-c", status=2)
        )
        unknown = self.vizctl("--url", self.url, "--json", "state", "--nodes", "7", "--shards", "2,8").stderr
        self.assertRegex(unknown, r"no node '7'.*\n.*no shard 8\n$")

    def test_a_finding_tells_nodes_with_the_same_name_apart(self) -> None:
        gone, other = self.send(1, "db-b", 1), self.send(2, "db-b", 1)
        gone.close()
        other.send([VizEvent(swim=SwimEvt(node=1, kind=SWIM_KIND_CONFIRM))])
        self.daemon.wait_until(lambda: "node-dead" in str(self.daemon.get("/api/insight")[1]["findings"]))
        self.assertRegex(self.ask("findings"), r"db-b#1 .*\[node-dead")

    def test_the_newest_events_and_a_time_outside_the_history(self) -> None:
        self.send(1, "db-1", 1, 2, 3)
        self.send(2, "db-2", 4, 5)
        for count, expected in (("3", [3, 4, 5]), ("9", [1, 2, 3, 4, 5])):
            *events, totals = self.items("history", "--last", count)
            self.assertEqual([each["event"]["data"]["kind"]["ms"] for each in events], expected)
            self.assertEqual(totals["total_events"], len(expected))
        for command in ("history", "incidents"):
            messages = self.vizctl("--url", self.url, command, "--to", "1600000000").stderr
            self.assertIn(
                "the time to 2020-09-13T12:26:40.000Z is outside the daemon's history, which is from", messages
            )

    def test_a_limit_ends_before_the_window_that_would_exceed_it(self) -> None:
        self.send(1, "db-1", 1)
        self.send(2, "db-2", 2, 3, 4)
        self.assertEqual(self.items("history", "--limit", "3")[-1]["total_events"], 1)

    def test_tail_says_how_to_connect_nodes_before_it_refuses_a_name(self) -> None:
        messages = self.vizctl("--url", self.url, "tail", "--nodes", "db-1", status=2).stderr
        self.assertRegex(messages, "(?s)simulate.*knows no node 'db-1'")

    def test_a_mistaken_exclusion_gets_a_hint(self) -> None:
        self.send(1, "db-1", 1)
        self.send(2, "db-2", 2)
        history = ("--url", self.url, "--json", "history")
        for option in ("--nodes", "--shards"):
            self.assertIn("to leave out 3, use not:3", self.trouble(*history, option, "-3", status=2))
            warning = f"vizctl: warning: {option}: this selects only 2; to leave out the whole list, use not:1,not:2\n"
            self.assertEqual(self.vizctl(*history, option, "not:1,2").stderr, warning)
        self.assertEqual(self.vizctl(*history, "--nodes", "2,not:1", "--shards", "not:1,not:3").stderr, "")
        self.assertEqual(self.vizctl(*history, "--nodes", "not:2,1,2").stderr, "")

    def test_an_empty_list_selects_everything_with_a_warning(self) -> None:
        self.send(1, "db-1", 1)
        history = ("--url", self.url, "--json", "history")
        for name in ("nodes", "shards", "types"):
            result = self.vizctl(*history, f"--{name}", "")
            self.assertIn('"Fsync"', result.stdout)
            self.assertEqual(result.stderr, f"vizctl: warning: --{name} is empty, so it selects all {name}\n")
        self.assertEqual(self.vizctl(*history, "--nodes", "", "--nodes", "1,").stderr, "")

    def test_kinds_exclusions_and_a_range_that_begins_before_the_log(self) -> None:
        self.send(1, "db-1", 1)
        self.send(2, "db-2", 2).send([VizEvent(swim=SwimEvt(node=2, kind=SWIM_KIND_CONFIRM))])
        self.daemon.wait_until(lambda: self.daemon.get("/api/history")[1]["total_events"] == 3)
        options = ("--types", "-swim.confirm", "--nodes", "not:db-1", "--from", "1600000000.5")
        result = self.vizctl("--url", self.url, "--json", "history", *options)
        [first, event, _totals] = map(json.loads, result.stdout.splitlines())
        self.assertEqual((first["gap"]["reason"], event["node"], event["event"]["type"]), ("restart", 2, "Wal"))
        self.assertRegex(result.stderr, r"log begins at 20\S+Z: it knows nothing before that")
        self.assertIn("use Lsm.L0Stall", self.trouble("history", "--types", "L0Stall", status=2))
        self.assertIn("18:51 (UTC)", self.trouble("history", "--from", "18.51", status=2))

    def test_a_quiet_follower_ends_when_its_reader_has_gone(self) -> None:
        for command in ("tail", "incidents --follow", "findings --follow"):
            reading, writing = os.pipe()
            process = preloaded.PreloadedProcess(
                "vizctl", "--url", self.url, *command.split(), cwd=str(Path.cwd()), environment=environment(),
                stdout=writing, stderr=writing,
            )  # fmt: skip
            self.addCleanup(process.kill)
            os.close(writing)
            os.close(reading)
            self.assertEqual(process.wait(TIMEOUT_S), 141)


def summary(severity: str | None, up: int = 2) -> dict[str, Any]:
    counts = {"nodes": {"total": 2, "up": up}, "shards": {"total": 1, "led": 1, "with_writes": 1}}
    return {"summary": {"severity": severity, "title": "It.", "rest": "", "also": "", "short": "", **counts}}


class OtherDaemonTests(VizctlCase):
    """Daemons with another clock, or with problems of their own."""

    def setUp(self) -> None:
        """Do not start the daemon of ``VizctlCase``."""

    def test_relative_times_and_ages_use_the_clock_of_the_daemon(self) -> None:
        daemon = ScriptedDaemon(self, state=[{"at": START_MS + 11_000}], incidents=[{"incidents": [dict(incident())]}])
        self.assertIn("[open for 11 s,", self.vizctl("--url", daemon.url, "incidents", "--from", "-11s").stdout)
        self.assertIn(f"/api/incidents?from={START_MS}", daemon.targets)
        daemon = ScriptedDaemon(self, [{"type": "connected", "version": "", "server_time_ms": START_MS}])
        at_ms = json.loads(self.vizctl("--url", daemon.url, "top", "--json", "--once").stdout)["at_ms"]
        self.assertEqual(time_text(at_ms)[:10], "2023-11-14")

    def test_an_answer_of_an_older_daemon_is_refused_with_the_reason(self) -> None:
        older = {name: value for name, value in incident().items() if name not in ("acknowledgement", "actions")}
        whole = whole_answer("/api/incidents", summary("critical"))
        answers = [json.dumps(whole | {"incidents": [older]}).encode()]
        for command, status in ("incidents", 1), ("status", 3):
            daemon = ScriptedDaemon(self, state=[{"at": START_MS}], incidents=answers)
            ended = self.vizctl("--url", daemon.url, command, status=status)
            # ``status`` prints its errors as its result.
            self.assertRegex(ended.stdout + ended.stderr, r"missing required field `a\w+`.*; .* at least as new")

    def test_status_ends_the_sentence_about_the_daemon_because_silences_can_follow(self) -> None:
        for warnings, status in (["the disk is full"], 1), ([], 3):
            health = {"status": "degraded", "reasons": ["the disk is full"], "warnings": warnings}
            daemon = ScriptedDaemon(self, incidents=[summary(None)], health=[health])
            line = self.vizctl("status", "--url", daemon.url, status=status).stdout
            self.assertIn("The daemon is degraded: the disk is full.", line)

    def test_status_shows_a_warning_of_the_daemon_during_an_outage_too(self) -> None:
        degraded = {"status": "degraded", "reasons": ["the pager fails"], "warnings": ["the pager fails"]}
        for health, line in (degraded, "It. The daemon is degraded: the pager fails."), (500, "It."):
            daemon = ScriptedDaemon(self, incidents=[summary("critical")], health=[health])
            self.assertEqual(self.vizctl("status", "--url", daemon.url, status=2).stdout, f"CRITICAL: {line}\n")

    def test_the_exit_status_of_status(self) -> None:
        well, degraded = [{"status": "ok"}], [{"status": "degraded", "reasons": ["the disk is full"]}]
        idle = summary(None)
        idle["summary"]["shards"] = {"total": 3, "led": 3, "with_writes": 0, "pausing": 3}
        unopened = summary(None)
        unopened["summary"]["shards"] = {"total": 3, "led": 1, "with_writes": 1, "unopened": 2}
        cases: list[tuple[dict[str, Any], int]] = [
            ({"incidents": [idle], "health": well}, 0),
            ({"incidents": [unopened], "health": well}, 0),
            ({"incidents": [summary("warning")]}, 1),
            ({"incidents": [summary(None, up=1)]}, 3),
            ({"incidents": [summary(None)], "health": degraded}, 3),
            ({"incidents": [summary(None)], "health": [{**degraded[0], "reasons": ["a"], "warnings": ["a"]}]}, 1),
            ({"incidents": [summary(None)], "health": [{**degraded[0], "reasons": ["b", "a"], "warnings": ["a"]}]}, 3),
            ({"incidents": [{"another": "program"}]}, 3),
            ({"incidents": [401]}, 3),
            ({"incidents": [404], "health": well}, 3),
        ]
        for answers, status in cases:
            self.vizctl("status", "--url", ScriptedDaemon(self, **answers).url, status=status)
        self.assertIn(
            "UNKNOWN: no daemon", self.vizctl("status", "--url", f"http://{self.closed_port()}", status=3).stdout
        )
        for arguments in (("status", "--all"), ("--all", "status")):
            self.trouble(*arguments, status=3)
