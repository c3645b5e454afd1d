"""Tests of the command ``vizctl``, with a daemon."""

import asyncio
import io
import json
import os
import re
import shutil
import signal
import subprocess
from contextlib import redirect_stdout
from pathlib import Path
from typing import Any

import msgspec
from rich.cells import cell_len
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import event_json
from tests.support.file_content import read_content
from tests.support.incident_maps import incident as incident_map
from tests.support.processes.bad_network import numbered, numbers
from tests.support.processes.daemon import TIMEOUT_S, Daemon
from tests.support.processes.redis_server import RedisServer
from tests.support.processes.vizctl import VIZCTL, RunningCommand, VizctlCase, environment, run_in_terminal
from tests.support.programs import program
from tests.support.tcp_proxy import Proxy
from tests.support.tokens import both_ports, token_named
from tests.support.web.scripted_daemon import ScriptedDaemon, closing
from vizd.cli.commands import tail
from vizd.cli.filters import FilterOptions
from vizd.cli.main import vizctl
from vizd.cli.options import CommonOptions
from vizd.client.errors import DaemonError
from vizd.client.subscription import Subscription
from vizd.incident_file.writer import IncidentWriter
from vizd.wire.vizd_pb2 import (
    SWIM_KIND_ALIVE,
    SWIM_KIND_CONFIRM,
    CacheEvt,
    SwimEvt,
    VizEvent,
    WalEvt,
)

RESTART_LINE = "-- missing: unknown number of events (restart)"


class OutputTests(VizctlCase):
    """What commands print."""

    def test_history_prints_one_line_per_event_and_escapes_names(self) -> None:
        self.publish()
        done = self.vizctl("history", "--url", self.url)
        self.assertEqual(
            done.stdout.splitlines(),
            [
                "2023-11-14T22:13:20.001Z  Raft  s7           no\\x1b[31mde elected, term 3",
                "2023-11-14T22:13:20.002Z  Wal   no\\x1b[31mde s2 fsync 1,240 ms",
                "2023-11-14T22:13:20.003Z  Cache no\\x1b[31mde blo[red]ck\\x07 cache, 0.50 hit",
            ],
        )
        self.assertEqual(done.stderr, "3 events\n")

    def test_an_empty_history_says_where_the_log_begins(self) -> None:
        self.publish()
        warning = r"vizctl: warning: the daemon's log begins at 20\S+Z: it knows nothing before that\n\Z"
        for options in ((), ("--last", "1"), ("--csv",), ("--json",)):
            done = self.vizctl("history", "--url", self.url, "--types", "Lsm.L0Stall", *options)
            self.assertRegex(done.stderr, warning)
            self.assertNotIn("log begins", done.stdout)

    def test_a_history_from_before_the_log_says_so_once(self) -> None:
        self.publish()
        done = self.vizctl("history", "--url", self.url, "--from", "-1h")
        self.assertEqual((len(done.stdout.splitlines()), done.stderr.count("log begins at")), (3, 1))
        first_line = self.ask("history", "--from", "-1h", "--json").splitlines()[0]
        self.assertEqual(json.loads(first_line)["gap"]["reason"], "restart")

    def test_history_and_export_say_that_the_future_is_not_final(self) -> None:
        self.publish()
        in_an_hour = str(self.daemon.get("/api/state")[1]["at"] + 3_600_000)
        last_line = self.ask("history", "--to", in_an_hour).splitlines()[-1]
        self.assertRegex(last_line, r"^-- not final from \S+ to \S+: ask for this time again later \(pending\)$")
        for end, is_pending in ((in_an_hour, True), ("now", False)):
            done = self.vizctl("export", "--url", self.url, "--to", end, "--json", self.mktemp())
            self.assertEqual("the rest is not final" in done.stderr, is_pending)
            self.assertEqual(json.loads(done.stdout)["pending_from_ms"] is not None, is_pending)

    def test_filters_and_limits_select_events(self) -> None:
        self.publish()
        self.assertEqual(len(self.ask("history", "--types", "RAFT,wal").splitlines()), 2)
        self.assertEqual(len(self.ask("history", "--shards", "2", "--types", "wal,raft").splitlines()), 1)
        self.assertEqual(self.ask("history", "--nodes", "9"), "")
        self.assertEqual(self.ask("history", "--to", "2020-01-01"), "")
        self.assertEqual(len(self.ask("history", "--from", "-5m", "--to", "now", "--limit", "1").splitlines()), 3)

    def test_empty_items_of_a_filter_are_ignored(self) -> None:
        self.publish()
        lines = self.ask("history", "--types", "wal,raft,", "--nodes", ",1", "--shards", "2, ,7").splitlines()
        self.assertEqual(len(lines), 2)

    def test_state_prints_a_table_for_any_time(self) -> None:
        self.publish()
        lines = self.ask("state", "--types", "raft,cache").splitlines()
        self.assertEqual(lines[0].split(), ["type", "subject", "since"])
        self.assertIn("blo[red]ck\\x07 cache", lines[1])
        self.assertRegex(lines[2], r"^Raft +s7 +no\\x1b\[31mde elected, term 3 +2023-11-14T22:13:20.001Z")
        self.assertIn("410", self.trouble("state", "--at", "1000", "--url", self.url))

    def test_state_prints_the_verdicts_also_about_subjects_without_an_event(self) -> None:
        publisher = self.publish()
        publisher.send([VizEvent(swim=SwimEvt(node=2, kind=SWIM_KIND_CONFIRM))])
        publisher.wait_stored()
        text = self.ask("state", COLUMNS="200")
        self.assertRegex(text, r"(?m)^Swim +no\\x1b\[31mde +up ")
        self.assertRegex(text, r"(?m)^Swim +node 2 +unreachable ")
        self.assertRegex(text, r"(?m)^Raft +s2 +writes not known: \w.*\. ")
        self.assertNotIn("dead", text)

    def test_json_has_no_unprintable_characters(self) -> None:
        name = "a\x9b31m\x7f\u202e\u2028\U000e0001é"
        publisher = self.daemon.publisher(2, name)
        self.addCleanup(publisher.close)
        publisher.send([VizEvent(cache=CacheEvt(name=name, hit_ratio=0.5))])
        publisher.wait_stored()

        def check(*command: str) -> None:
            text = self.ask("--json", *command)
            self.assertTrue(text.replace("\n", "").isprintable(), text)
            items = [json.loads(line) for line in text.splitlines()]
            self.assertIn(json.dumps(name), json.dumps(items), command)

        check("stats")
        publisher.close()
        self.publish().send([VizEvent(swim=SwimEvt(node=2, kind=SWIM_KIND_CONFIRM))])
        self.daemon.wait_until(lambda: bool(self.daemon.get("/api/incidents")[1]["incidents"]))
        for command in ("findings", "state", "history", "top --once"):
            check(*command.split())

    def test_stats_prints_a_table(self) -> None:
        self.publish()
        text = self.ask("stats")
        self.assertRegex(text, r"events +3 stored; 0 lost")
        self.assertRegex(text, r"1 +no\\x1b\[31mde +connected +3 +0 +0")

    def test_state_and_stats_list_db_2_before_db_10(self) -> None:
        for node, name in enumerate(("db-10", "db-1", "db-2"), 1):
            publisher = self.daemon.publisher(node, name)
            self.addCleanup(publisher.close)
            publisher.send([VizEvent(swim=SwimEvt(node=node, kind=SWIM_KIND_ALIVE))])
            publisher.wait_stored()
        for command in ("state", "stats"):
            names = [word for word in self.ask(command).split() if word.startswith("db-")]
            self.assertEqual(names, ["db-1", "db-2", "db-10"], command)

    def test_each_command_can_print_json_with_one_item_per_line(self) -> None:
        self.assertEqual(self.items("findings"), [])
        self.publish()
        [stats] = self.items("stats")
        self.assertEqual(stats["total_events_received"], 3)
        *events, rest = self.items("state")
        self.assertEqual((len(events), rest["truncated"]), (3, False))
        *events, totals = self.items("history")
        self.assertEqual([each["ts"] % 10 for each in events], [1, 2, 3])
        log_from_ms = self.daemon.get("/api/history")[1]["log_from_ms"]
        self.assertEqual(totals, {"total_events": 3, "next_from": None, "log_from_ms": log_from_ms})
        after = self.vizctl("history", "--json", "--url", self.url)
        self.assertEqual((len(after.stdout.splitlines()), after.stderr), (4, ""))

    def test_findings_are_printed_with_their_time_and_can_be_followed(self) -> None:
        self.assertRegex(
            self.vizctl("findings", "--url", self.url).stderr, r"\Ano findings in the \d+ s that the log has\n"
        )
        following = self.start("findings", "--follow", "--json")
        publisher = self.publish()
        self.daemon.wait_for_stats(lambda stats: stats["connected_clients"] == 1)
        publisher.send([VizEvent(swim=SwimEvt(node=2, kind=each)) for each in (SWIM_KIND_ALIVE, SWIM_KIND_CONFIRM)])
        publisher.wait_stored()
        self.assertEqual(json.loads(self.line(following))["rule"], "node-dead")
        self.assertEqual(self.end(following)[0], 0)
        self.assertRegex(self.ask("findings"), r"(?m)^critical .*\[node-dead, for \d+ s, since 20\d\d-")

    def test_incidents_are_printed_with_their_steps_for_any_time(self) -> None:
        publisher = self.publish()
        done = self.vizctl("incidents", "--url", self.url)
        self.assertEqual(done.stdout, "")
        self.assertRegex(done.stderr, r"\Ano incidents in the \d+ s that the log has\n")
        publisher.close()
        other = self.daemon.publisher(2, "node-2")
        self.addCleanup(other.close)
        other.send([VizEvent(swim=SwimEvt(node=1, kind=SWIM_KIND_CONFIRM))])
        other.wait_stored()
        self.daemon.wait_until(lambda: "died" in self.daemon.get("/api/incidents")[1]["summary"]["title"])
        done = self.vizctl("incidents", "--url", self.url)
        title, step, *_ = done.stdout.splitlines()
        self.assertRegex(title, r"^critical 20\d\d-.*Z  no_31mde died\. .*\[open for \d+ s, node-dead\.[\w.-]+\]$")
        self.assertRegex(step, r"^  \d\d:\d\d:\d\d\.\d{3}  ")
        self.assertRegex(done.stderr, "died")
        [item] = self.items("incidents")
        self.assertEqual((item["cause"], item["nodes"]), ("node-dead", [1]))
        self.assertEqual(self.items("incidents", "--to", "-1h"), [])
        self.assertEqual(self.items("incidents", "--at", "-1h"), [])

    def test_incidents_can_be_followed(self) -> None:
        publisher = self.publish()
        process = self.start("incidents", "--follow")
        self.daemon.wait_for_stats(lambda stats: stats["connected_clients"] == 1)
        publisher.send([VizEvent(swim=SwimEvt(node=2, kind=each)) for each in (SWIM_KIND_ALIVE, SWIM_KIND_CONFIRM)])
        self.assertRegex(self.line(process), r"^critical .* Node 2 does not answer\. .*\[open for ")
        publisher.send([VizEvent(swim=SwimEvt(node=2, kind=SWIM_KIND_ALIVE))])
        self.wait_for_line(process, "Node 2 came back.")
        self.assertEqual(self.end(process), (0, ""))

    def test_tail_prints_new_events_until_ctrl_c(self) -> None:
        publisher = self.publish()
        process = self.start("tail", "--types", "swim")
        self.daemon.wait_for_stats(lambda stats: stats["connected_clients"] == 1)
        publisher.send([VizEvent(ts_ms=1_700_000_000_004, swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE))])
        self.assertEqual(self.line(process), "2023-11-14T22:13:20.004Z  Swim  no\\x1b[31mde alive\n")
        self.assertEqual(self.end(process), (0, ""))

    def test_tail_reconnects_and_reports_missing_events(self) -> None:
        process = self.start("tail")
        self.daemon.wait_for_stats(lambda stats: stats["connected_clients"] == 1)
        port = self.daemon.http_port
        self.daemon.kill()
        self.daemon = Daemon("--port", str(port))
        self.addCleanup(self.daemon.kill)
        self.assertEqual(self.line(process), f"{RESTART_LINE}; vizctl history may have these events\n")
        status, said = self.end(process)
        self.assertEqual(status, 0)
        self.assertRegex(said, r"reconnecting in \d")

    def test_history_with_follow_can_start_before_the_first_event(self) -> None:
        process = self.start("history", "--follow", "--from", "-1h")
        self.daemon.wait_for_stats(lambda stats: stats["connected_clients"] == 1)
        self.publish()
        self.assertIn("elected", self.line(process))
        status, said = self.end(process)
        self.assertEqual(status, 0)
        self.assertRegex(said, r"\Avizctl: warning: the daemon's log begins at \S+: it knows nothing before that\n\Z")

    def test_history_with_follow_warns_about_a_start_in_the_future(self) -> None:
        publisher = self.publish()
        command = ("history", "--from", "2200-01-01")
        processes = [self.start(*command, "--follow"), self.start(*command, "--follow", "--last", "2")]
        self.daemon.wait_for_stats(lambda stats: stats["connected_clients"] == 2)
        publisher.send([VizEvent(swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE))])
        warning = "vizctl: warning: the time from 2200-01-01T00:00:00.000Z is outside the daemon's history, which is"
        self.assertIn(warning, self.vizctl("--url", self.url, *command).stderr)
        for process in processes:
            self.assertIn("alive", self.line(process))
            self.assertIn(warning, self.end(process)[1])

    def test_history_with_follow_prints_each_event_once(self) -> None:
        publisher = self.publish()
        process = self.start("history", "--follow", "--json", "--from", "0")
        heard = [json.loads(self.line(process))["ts"] for _ in range(3)]
        publisher.send([VizEvent(ts_ms=1_700_000_000_004, swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE))])
        heard.append(json.loads(self.line(process))["ts"])
        self.assertEqual([each % 10 for each in heard], [1, 2, 3, 4])
        self.assertEqual(self.end(process), (0, ""))

    def test_the_newest_events_can_be_followed(self) -> None:
        publisher = self.publish()
        processes = [self.start(*command, "--last", "2", "--json") for command in (["tail"], ["history", "--follow"])]
        for process in processes:
            self.assertEqual([json.loads(self.line(process))["ts"] % 10 for _ in range(2)], [2, 3])
        publisher.send([VizEvent(ts_ms=1_700_000_000_004, swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE))])
        for process in processes:
            self.assertEqual(json.loads(self.line(process))["ts"] % 10, 4)
            self.assertEqual(self.end(process), (0, ""))

    def test_a_wide_name_does_not_shift_the_columns_of_events(self) -> None:
        for node, name in ((1, "db"), (2, "数据库")):
            publisher = self.daemon.publisher(node, name)
            self.addCleanup(publisher.close)
            publisher.send([VizEvent(wal={"node": node, "fsync": {"ms": 3}})])
            publisher.wait_stored()
        narrow, wide = (line.partition("fsync")[0] for line in self.ask("history").splitlines())
        self.assertIn("数据库", wide)
        self.assertEqual(cell_len(wide), cell_len(narrow))


def shifted_clock(seconds: int) -> str:
    """Return the prelude of a daemon whose clock is ahead by this time."""
    return f"import time; real_ns = time.time_ns; time.time_ns = lambda: real_ns() + {seconds} * 10**9"


class FollowedRestartTests(VizctlCase):
    """``history --follow`` connects to a restarted daemon only after the nodes have sent it their buffered events."""

    def store(self, *event_numbers: int) -> None:
        """Store each event in a window of its own. Each call is another node, so that its seqs can start at 1."""
        publisher = self.daemon.publisher(event_numbers[0], f"db-{event_numbers[0]}")
        self.addCleanup(publisher.close)
        for number in event_numbers:
            publisher.send(numbered(number, 1))
            publisher.wait_stored()

    def restart(self, *options: str, prelude: str = "") -> None:
        self.daemon.end()
        self.daemon = Daemon("--port", str(self.daemon.http_port), *options, prelude=prelude)
        self.addCleanup(self.daemon.kill)

    def restart_unnoticed(self, command: RunningCommand, *options: str, stored: tuple[int, ...]) -> None:
        command.send_signal(signal.SIGSTOP)
        self.restart(*options)
        self.store(*stored)
        command.send_signal(signal.SIGCONT)

    def printed(self, command: RunningCommand, count: int) -> list[int | str]:
        """Return the number of each event, and the reason of each gap."""
        items = [json.loads(self.line(command)) for _ in range(count)]
        return [item["gap"]["reason"] if "gap" in item else numbers([item])[0] for item in items]

    def test_it_prints_what_the_new_log_has_after_each_restart(self) -> None:
        self.store(1)
        command = self.start("history", "--follow", "--json")
        self.assertEqual(self.printed(command, 1), [1])
        self.restart_unnoticed(command, stored=(2, 3))
        self.store(4)
        self.assertEqual(self.printed(command, 4), ["restart", 2, 3, 4])
        self.restart_unnoticed(command, stored=(5,))
        self.assertEqual(self.printed(command, 2), ["restart", 5])
        self.assertEqual(self.end(command)[0], 0)

    def test_the_gap_is_between_the_printed_windows(self) -> None:
        self.store(1)
        [last_window] = self.daemon.get("/api/history")[1]["batches"]
        command = self.start("history", "--follow", "--json")
        self.assertEqual(self.printed(command, 1), [1])
        self.restart_unnoticed(command, stored=(2, 3))
        gap = json.loads(self.line(command))["gap"]
        self.assertEqual(self.printed(command, 2), [2, 3])
        first_window, _ = self.daemon.get("/api/history")[1]["batches"]
        self.assertEqual((gap["from_ms"], gap["to_ms"]), (last_window["window_end"], first_window["window_start"]))

    def test_it_prints_all_of_a_new_log_if_the_old_one_was_ahead_of_the_clock(self) -> None:
        self.restart(prelude=shifted_clock(3_600))
        self.store(1)
        command = self.start("history", "--follow", "--json")
        self.assertEqual(self.printed(command, 1), [1])
        self.restart_unnoticed(command, stored=(2,))
        gap = json.loads(self.line(command))["gap"]
        self.assertEqual(self.printed(command, 1), [2])
        [window] = self.daemon.get("/api/history")[1]["batches"]
        self.assertEqual((gap["from_ms"], gap["to_ms"]), (None, window["window_start"]))

    def test_it_does_not_repeat_a_backup_if_the_old_log_was_ahead_of_the_clock(self) -> None:
        backup = f"--data-dir={Path(self.mktemp()).absolute()}"
        self.restart(backup, prelude=shifted_clock(-60))
        self.store(1)
        self.restart(prelude=shifted_clock(3_600))
        self.store(2)
        command = self.start("history", "--follow", "--json")
        self.assertEqual(self.printed(command, 1), [2])
        self.restart_unnoticed(command, backup, stored=(3,))
        self.assertEqual(self.printed(command, 2), ["restart", 3])

    def test_the_gap_ends_before_a_window_that_is_not_stored_yet(self) -> None:
        self.store(1)
        command = self.start("history", "--follow", "--json")
        self.assertEqual(self.printed(command, 1), [1])
        command.send_signal(signal.SIGSTOP)
        self.restart("--coalesce-ms=1000")
        node = self.daemon.publisher()
        self.addCleanup(node.close)
        node.send(numbered(2, 1))
        command.send_signal(signal.SIGCONT)
        gap = json.loads(self.line(command))["gap"]
        self.assertEqual(self.printed(command, 1), [2])
        self.assertEqual(self.daemon.get(f"/api/history?to={gap['to_ms']}")[1]["batches"], [])

    def test_it_continues_after_redis_has_lost_the_log(self) -> None:
        redis = RedisServer()
        self.addCleanup(redis.close)
        self.restart(f"--redis-url={redis.url}")
        self.store(1)
        command = self.start("history", "--follow", "--json")
        self.assertEqual(self.printed(command, 1), [1])
        redis.ask("FLUSHALL")
        gap = json.loads(self.line(command))["gap"]
        self.store(2)
        self.assertEqual(self.printed(command, 1), [2])
        [window] = self.daemon.get("/api/history")[1]["batches"]
        self.assertEqual(gap["reason"], "restart")
        self.assertTrue(gap["from_ms"] < gap["to_ms"] <= window["window_start"], (gap, window))

    def test_it_repeats_nothing_of_a_log_that_was_restored_from_a_backup(self) -> None:
        directory = Path(self.mktemp()).absolute()
        backup = Path(self.mktemp()).absolute()
        self.restart(f"--data-dir={directory}")
        self.store(1)
        self.restart()
        shutil.copytree(directory, backup)
        self.restart(f"--data-dir={directory}")
        command = self.start("history", "--follow", "--json", "--last", "5")
        self.assertEqual(self.printed(command, 1), [1])
        self.store(2)
        self.assertEqual(self.printed(command, 1), [2])
        self.restart_unnoticed(command, f"--data-dir={backup}", stored=(3,))
        self.assertEqual(self.printed(command, 2), ["restart", 3])


class EndedIncidentTests(VizctlCase):
    options = ("--incident-end-s", "1")

    def test_an_incident_that_ends_while_the_connection_is_lost_is_printed(self) -> None:
        publisher = self.publish()
        proxy = Proxy(self.daemon.http_port)
        self.addCleanup(proxy.close)
        publisher.send([VizEvent(swim=SwimEvt(node=2, kind=SWIM_KIND_CONFIRM))])
        process = self.start("incidents", "--follow", "--url", f"http://127.0.0.1:{proxy.port}")
        self.assertIn("[open for", self.line(process))
        proxy.stall(proxy.up, proxy.down)
        proxy.reset()
        publisher.send([VizEvent(swim=SwimEvt(node=2, kind=SWIM_KIND_ALIVE))])
        self.daemon.wait_until(lambda: not self.daemon.get("/api/incidents?open=true")[1]["incidents"])
        proxy.heal()
        self.wait_for_line(process, "[ended after")
        self.assertIn("reconnecting", self.end(process)[1])


EVENT = event_json("Swim.Alive", node=1) | {"ts": 1_000, "node": 1}
EVENT_LINE = "1970-01-01T00:00:01.000Z  Swim  node 1       alive"
WINDOW = {"window_start": 1_000, "window_end": 1_050, "events": [EVENT], "summary": {}}
BATCH = {"type": "batch", "data": WINDOW}
ERROR = {"type": "error", "message": "the end"}
GAP = {"from_ms": 0, "to_ms": 1_000, "windows": 20, "events": 1_234, "reason": "trimmed"}
TOTALS = {"total_events": 1, "next_from": None, "log_from_ms": 0}
HISTORY = [{"gap": GAP}, WINDOW, TOTALS]
STATE = {"at": 1_000, "position": "here", "events": [EVENT], "unknown": [], "truncated": False}
STATE |= {"nodes": [], "shards": []}


class RareAnswerTests(VizctlCase):
    """What commands do with answers that a daemon gives when its log is full, damaged or unavailable."""

    def setUp(self) -> None:
        """Do not start the daemon of ``VizctlCase``."""

    def run_with(self, daemon: ScriptedDaemon, *arguments: str, status: int = 0) -> tuple[list[str], list[str]]:
        """Return the lines of the output and of the messages."""
        done = self.vizctl("--url", daemon.url, *arguments, status=status)
        return done.stdout.splitlines(), done.stderr.splitlines()

    def test_history_prints_a_gap(self) -> None:
        daemon = ScriptedDaemon(self, stats=[{"newest_event_ms": 1_050}], history=[HISTORY])
        missing = (
            "-- missing from 1970-01-01T00:00:00.000Z to 1970-01-01T00:00:01.000Z: 1,234 events in 20 windows (trimmed)"
        )
        self.assertEqual(self.run_with(daemon, "history")[0], [missing, EVENT_LINE])
        self.assertEqual(json.loads(self.run_with(daemon, "history", "--json")[0][0]), {"gap": GAP})

    def test_the_text_names_the_reporter_of_an_event_and_csv_has_it_in_a_column(self) -> None:
        reports = [EVENT | {"node": reporter} for reporter in (2, 3)]
        history = [WINDOW | {"events": reports}, TOTALS | {"total_events": 2}]
        daemon = ScriptedDaemon(
            self, stats=[{"newest_event_ms": 1_050}], history=[history], state=[STATE | {"events": reports[:1]}]
        )
        self.assertEqual(
            self.run_with(daemon, "history")[0],
            [f"{EVENT_LINE}, reported by node 2", f"{EVENT_LINE}, reported by node 3"],
        )
        self.assertIn("alive, reported by node 2", self.run_with(daemon, "state")[0][1])
        self.assertIn(",2,,Swim,Alive,,alive,", self.run_with(daemon, "history", "--csv")[0][1])

    def test_state_names_the_nodes_without_a_stream_in_the_order_of_its_table(self) -> None:
        _, messages = self.run_with(ScriptedDaemon(self, state=[STATE | {"unknown": [10, 2]}]), "state")
        self.assertIn("may have changed: node 2, node 10", "".join(messages))

    def test_tail_reports_each_stall(self) -> None:
        began, ended = ({"type": "log_stall", "open": is_open} for is_open in (True, False))
        coverage = [{"nodes": [{"node": 2, "name": "db-2"}]}]
        daemon = ScriptedDaemon(self, [began, ended, BATCH, began, ERROR], coverage=coverage)
        stalled = "the daemon cannot store events now; new events are shown when they are stored"
        self.assertEqual(
            self.run_with(daemon, "tail", status=1),
            ([EVENT_LINE], [stalled, stalled, f"vizctl: {daemon.url}: the end"]),
        )

    def test_tail_requests_the_name_of_a_new_node_until_it_gets_it(self) -> None:
        self.patch(tail, "NAMES_INTERVAL_S", -1.0)
        coverage: list[Any] = [{"nodes": []}, 503, {"nodes": [{"node": 1, "name": "db-1"}]}]
        daemon = ScriptedDaemon(self, [BATCH, BATCH, BATCH, ERROR], coverage=coverage)
        with redirect_stdout(io.StringIO()) as output, self.assertRaisesRegex(DaemonError, "the end"):
            asyncio.run(tail.print_stream(CommonOptions(daemon.url), Subscription(), FilterOptions((), (), ())))
        self.assertEqual(re.findall("node 1|db-1", output.getvalue()), ["node 1", "db-1", "db-1"])
        self.assertEqual(sum(target.startswith("/api/coverage") for target in daemon.targets), 4)

    def test_history_with_follow_tries_again_if_the_oldest_window_was_just_deleted(self) -> None:
        stats = [{"oldest_event_ms": ms} for ms in (500, 600)]
        daemon = ScriptedDaemon(self, [BATCH, ERROR], stats=stats, state=[410, STATE], history=[TOTALS])
        self.assertEqual(self.run_with(daemon, "history", "--follow", status=1)[0], [EVENT_LINE])
        self.assertRegex(" ".join(daemon.targets), "at=500.*at=600.*/ws/events.*=here")

    def test_history_with_follow_prints_the_first_events_that_arrive_during_its_start(self) -> None:
        stats = [{"oldest_event_ms": ms} for ms in (None, 500)]
        daemon = ScriptedDaemon(
            self, [BATCH, ERROR], stats=stats, state=[STATE | {"position": "late"}, STATE], history=[TOTALS]
        )
        self.assertEqual(self.run_with(daemon, "history", "--follow", status=1)[0], [EVENT_LINE])
        self.assertRegex(" ".join(daemon.targets), "at=500.*/ws/events.*=here")

    def test_history_with_follow_waits_for_a_daemon_that_fails_again_after_a_restart(self) -> None:
        restart = {"type": "gap", "from_ms": None, "to_ms": 2_000, "windows": None, "events": None, "reason": "restart"}
        stats: list[Any] = [{"oldest_event_ms": 500}, 502, {"oldest_event_ms": 500}]
        states = [STATE, STATE | {"at": 2_000, "position": "new"}]
        window = WINDOW | {"window_start": 1_500, "window_end": 1_550}
        history = [TOTALS, [window, {"total_events": 1, "next_from": None}]]
        resumed = [BATCH | {"data": window}, ERROR]
        daemon = ScriptedDaemon(self, [BATCH, restart], resumed, stats=stats, state=states, history=history)
        lines, messages = self.run_with(daemon, "history", "--follow", status=1)
        span = "from 1970-01-01T00:00:01.050Z to 1970-01-01T00:00:01.500Z"
        self.assertEqual(lines, [EVENT_LINE, f"-- missing {span}: unknown number of events (restart)", EVENT_LINE])
        self.assertRegex(messages[0], "status 502.*reconnecting")
        self.assertRegex(" ".join(daemon.targets), "=here.*at=1050.*/ws/events.*=new")

    def test_history_with_follow_asks_again_while_the_start_of_the_new_log_is_pending(self) -> None:
        restart = {"type": "gap", "from_ms": None, "to_ms": 2_000, "windows": None, "events": None, "reason": "restart"}
        pending = GAP | {"from_ms": 1_400, "to_ms": 2_000, "reason": "pending"}
        window = WINDOW | {"window_start": 1_500, "window_end": 1_550}
        history = [TOTALS, [{"gap": pending}, TOTALS], [window, TOTALS]]
        states = [STATE, STATE | {"at": 2_000, "position": "new"}]
        stats = [{"oldest_event_ms": 500}]
        daemon = ScriptedDaemon(self, [BATCH, restart], [ERROR], stats=stats, state=states, history=history)
        lines, messages = self.run_with(daemon, "history", "--follow", status=1)
        self.assertIn("to 1970-01-01T00:00:01.500Z", lines[-1])
        self.assertIn("has not stored its newest events yet", messages[0])

    def test_tail_refers_to_history_only_for_events_that_the_log_may_have(self) -> None:
        gaps = [GAP | {"type": "gap", "reason": reason} for reason in ("slow", "trimmed")]
        lines, _ = self.run_with(ScriptedDaemon(self, [*gaps, ERROR]), "tail", status=1)
        ends = [line.partition(" windows ")[2] for line in lines]
        self.assertEqual(ends, ["(slow); vizctl history may have these events", "(trimmed)"])

    def test_tail_with_last_prints_the_events_that_arrive_during_its_start_once(self) -> None:
        def window(start_ms: int, *times: int) -> dict[str, Any]:
            return WINDOW | {"window_start": start_ms, "events": [EVENT | {"ts": ts} for ts in times]}

        newest = [{"gap": GAP}, window(1_050, 2, 3, 4), {"total_events": 3}]
        overlap = [window(1_000, 1), window(1_050, 2, 3, 4), {"total_events": 4}]
        stream = [BATCH | {"data": window(1_000, 1, 2, 3, 4, 5)}, BATCH | {"data": window(1_150, 6)}, ERROR]
        daemon = ScriptedDaemon(
            self, stream, stats=[{"newest_event_ms": 900}], state=[STATE], history=[newest, overlap]
        )
        lines, _ = self.run_with(daemon, "tail", "--last", "2", "--json", status=1)
        self.assertEqual([json.loads(line)["ts"] for line in lines], [3, 4, 5, 6])
        self.assertRegex(" ".join(daemon.targets), "/api/state.*last=2.*/ws/events.*=here.*from=1000&to=1051$")

    def test_tail_with_last_says_why_it_has_fewer_events(self) -> None:
        daemon = ScriptedDaemon(self, [ERROR], stats=[{"newest_event_ms": 900}], state=[STATE], history=[HISTORY])
        lines, _ = self.run_with(daemon, "tail", "--last", "2", "--json", status=1)
        self.assertEqual([json.loads(line) for line in lines], [{"gap": GAP}, EVENT])

    def test_the_attempts_to_get_the_oldest_state_are_limited(self) -> None:
        daemon = ScriptedDaemon(self, stats=[{"oldest_event_ms": 500}], history=[HISTORY], state=[410])
        self.assertIn("status 410", self.trouble("--url", daemon.url, "history", "--follow"))
        self.assertEqual(sum(each.startswith("/api/state") for each in daemon.targets), 3)

    def test_an_export_contains_its_gaps_and_reports_them(self) -> None:
        answer = io.BytesIO()
        writer = IncidentWriter(answer)
        writer.start(url="", from_ms=0, to_ms=1_050, at_ms=1_050, state_is_truncated=False, unknown=(), coverage={})
        writer.add_state(msgspec.msgpack.encode(EVENT))
        writer.add_gap(msgspec.msgpack.encode({"gap": GAP}))
        writer.add_window(msgspec.msgpack.encode(WINDOW), 1_000, 1_050, 1)
        writer.end()
        file = Path(self.mktemp())
        _, messages = self.run_with(ScriptedDaemon(self, export=[answer.getvalue()]), "export", str(file))
        self.assertIn("the file lists 1 gap", messages[1])
        with file.open("rb") as source:
            content = read_content(source)
        self.assertEqual((content.keys, content.events, content.gaps), (1, 1, 1))

    def test_an_incomplete_file_of_an_incident_is_not_kept(self) -> None:
        file = Path(self.mktemp())
        recorded = Path(__file__).parent.parent / "incident_file" / "node-crash.viz"
        daemon = ScriptedDaemon(
            self, x=[{"incident": incident_map(), "parts": []}], file=[recorded.read_bytes()[:1_000]]
        )
        self.assertIn("not complete", self.trouble("--url", daemon.url, "export", "--incident", "x", str(file)))
        self.assertEqual(list(file.parent.glob(f"{file.name}*")), [])

    def test_state_says_that_keys_are_missing(self) -> None:
        _, messages = self.run_with(ScriptedDaemon(self, state=[STATE | {"truncated": True}]), "state")
        self.assertIn("some keys are missing: there are more than the daemon keeps", messages)

    def test_findings_with_follow_reports_a_lost_connection(self) -> None:
        daemon = ScriptedDaemon(self, [closing(1001)], insight=[{}])
        _, messages = self.run_with(daemon, "findings", "--follow", status=1)
        self.assertRegex(messages[0], r"the daemon is shutting down; reconnecting in \d")

    def test_findings_with_follow_repeats_no_finding_after_a_lost_connection_and_reports_those_that_closed(
        self,
    ) -> None:
        connected = {"type": "connected", "version": ""}
        fields = {"type": "finding", "rule": "node-dead", "severity": "warning", "subject": {}, "detail": ""}
        fields |= {"first_ms": 1, "last_ms": 1, "open": True, "conclusive": True}
        lasting = fields | {"id": "lasting"}
        ending = fields | {"id": "ending"}
        daemon = ScriptedDaemon(
            self,
            [connected, lasting, ending, closing(1001)],
            [connected, lasting, "no message"],
            insight=[{"findings": [lasting, ending | {"open": False}]}],
        )
        lines, _ = self.run_with(daemon, "findings", "--follow", "--json", status=1)
        printed = [(finding["id"], finding["open"]) for finding in map(json.loads, lines)]
        self.assertEqual(printed, [("lasting", True), ("ending", True), ("ending", False)])

    def test_top_ends_with_the_error_of_its_stream(self) -> None:
        daemon = ScriptedDaemon(self, ["no message"])
        self.assertIn("invalid message", self.trouble("--url", daemon.url, "top", "--json"))

    def test_top_ends_if_it_does_not_understand_a_polled_answer(self) -> None:
        daemon = ScriptedDaemon(self, [{"type": "connected", "version": ""}], cluster=[b"{}"])
        self.assertIn("the answer is not understood", self.trouble("--url", daemon.url, "top", "--json", "--once"))

    def test_without_a_command_the_help_is_printed(self) -> None:
        self.assertRegex(self.vizctl(status=2).stderr, r"(?s)^Usage: vizctl .*\n  history ")

    def test_the_help_groups_the_commands_and_cuts_no_description(self) -> None:
        text = " ".join(self.vizctl("--help").stdout.split())
        self.assertRegex(text, r"See the cluster: top .* Operate: ack ")
        for name, command in vizctl.commands.items():
            first_paragraph = command.help.split("\n\n")[0]
            self.assertIn(f" {name} {first_paragraph}".replace("- ", "-"), text.replace("- ", "-"))


class ErrorTests(VizctlCase):
    """How commands report errors."""

    def test_without_a_daemon_each_command_reports_an_error(self) -> None:
        url = f"http://{self.closed_port()}"
        self.assertEqual(
            self.trouble("stats", "--url", url),
            f"vizctl: no daemon at {url}: Connection refused",
        )
        for command in ("state", "history", "tail", "findings", "incidents"):
            self.assertIn("no daemon at", self.trouble(command, VIZCTL_URL=url))
        self.assertIn("http://HOST:PORT", self.trouble("stats", "--url", "localhost"))

    def test_an_invalid_option_is_reported_in_one_line(self) -> None:
        for arguments, said in (
            (("history", "--from", "yesterday"), "2026-01-31T12:00:00Z, now, or -5m"),
            (("state", "--types", "walrus"), "Compaction"),
            (("tail", "--shards", "one"), "numbers such as 2 or s2"),
            (("history", "--last", "1", "--limit", "1"), "--last"),
            (("history", "--follow", "--limit", "3"), "--follow"),
            (("incidents", "--follow", "--at", "now"), "--follow"),
            (("export", "x", "--incident", "y", "--to", "now"), "--incident"),
            (("look",), "look"),
            (("stats", "--colour"), "--colour"),
        ):
            self.assertIn(said, self.trouble(*arguments, status=2))

    def test_the_error_for_a_duration_in_last_names_the_option_for_times(self) -> None:
        for command in ("history", "tail"):
            error = self.trouble(command, "--last", "5m", status=2)
            self.assertRegex(error, "'5m': --last counts events.*vizctl history --from -5m")
            self.assertIn("not in the range", self.trouble(command, "--last", "0", status=2))

    def test_an_unknown_option_gets_the_nearest_name_or_all_names(self) -> None:
        for arguments, hint in (
            (("history", "--since", "-5m"), "the nearest known one is --from (see vizctl history --help)"),
            (("export", "x", "--until=now"), "the nearest known one is --to ("),
            (("tail", "--token", "x"), "the nearest known one is --token-file ("),
            (("tail", "--node", "1"), "the nearest known one is --nodes ("),
            (("tail", "--since", "-5m"), "no such option '--since': the known ones are --last, --"),
            (("export", "-o", "x"), "no such option '-o': the known ones are --"),
            (("history", "-t", "raft"), "no such option '-t': the known ones are --from, --"),
            (("state", "-a", "now"), "no such option '-a': the known ones are --at, --"),
        ):
            self.assertIn(hint, self.trouble(*arguments, status=2))

    def test_a_closed_pipe_ends_a_command_without_an_error_message(self) -> None:
        publisher = self.publish()
        for _ in range(20):
            publisher.send([VizEvent(wal=WalEvt(node=1, seg=1, fsync=WalEvt.Fsync(ms=1)))] * 1_000)
        publisher.wait_stored()
        script = f'"{VIZCTL}" --url {self.url} history | head -n 1; echo "${{PIPESTATUS[0]}}"'
        done = subprocess.run(
            [program("bash"), "-c", script],
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
            env=environment(),
            check=False,
        )
        self.assertEqual((done.stdout.splitlines()[1:], done.stderr), (["141"], ""))

    def test_a_full_disk_is_reported(self) -> None:
        self.publish()
        script = f'"{VIZCTL}" --url {self.url} stats --json > /dev/full'
        done = subprocess.run(
            [program("bash"), "-c", script],
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
            env=environment(),
            check=False,
        )
        self.assertEqual((done.returncode, done.stderr), (1, "vizctl: standard output: No space left on device\n"))

    def test_a_closed_stream_is_an_error_only_if_it_is_used(self) -> None:
        self.publish()
        for arguments, expected in {
            "stats >&-": (1, "vizctl: standard output: it is closed\n"),
            "status >&-": (3, "vizctl: standard output: it is closed\n"),
            "--help > /dev/full": (1, "vizctl: standard output: No space left on device\n"),
            "state --file - <&-": (1, "vizctl: standard input cannot be read: Bad file descriptor\n"),
            f"export {self.mktemp()} <&- >&- 2>&-": (0, ""),
        }.items():
            command = [program("bash"), "-c", f'"{VIZCTL}" {arguments}']
            variables = environment(VIZCTL_URL=self.url)
            done = subprocess.run(
                command, capture_output=True, text=True, timeout=TIMEOUT_S, env=variables, check=False
            )
            self.assertEqual((done.returncode, done.stderr), expected, arguments)

    def test_characters_that_the_terminal_cannot_show_are_escaped(self) -> None:
        publisher = self.daemon.publisher(2, "nœud-1")
        self.addCleanup(publisher.close)
        publisher.send([VizEvent(swim=SwimEvt(node=2, kind=SWIM_KIND_ALIVE))])
        publisher.wait_stored()
        self.assertIn("n\\u0153ud-1", self.ask("history", PYTHONIOENCODING="latin-1"))
        for encoding in ("latin-1", "ascii"):
            [item] = map(json.loads, self.ask("stats", "--json", PYTHONIOENCODING=encoding).splitlines())
            self.assertEqual(item["publishers"][0]["name"], "nœud-1")

    def test_simulate_runs_the_simulator(self) -> None:
        target = f"127.0.0.1:{self.daemon.grpc_port}"
        options = ("--seconds", "1", "--nodes", "2", "--rate", "100")
        done = self.vizctl("--json", "simulate", *options, "--url", self.url)  # The URL tells the gRPC port.
        self.assertGreater(json.loads(done.stdout)["acked"], 0)
        self.assertIn("node-crash", self.vizctl("simulate", "--help").stdout)
        self.assertIn("Invalid value for '--nodes'", self.vizctl("simulate", "--nodes", "0", status=2).stderr)
        process = self.start("simulate", "--grpc", target, "--nodes", "2")
        self.daemon.wait_for_stats(lambda stats: stats["connected_publishers"] == 2)
        self.assertEqual(self.end(process)[0], 0)


class TokenTests(VizctlCase):
    """Tests with a daemon that requires a token."""

    def setUp(self) -> None:
        self.tokens = Path(self.mktemp()).absolute()
        self.tokens.write_text(token_named("secret-one") + "\n")
        self.options = both_ports(self.tokens)
        super().setUp()

    def test_a_pipe_serves_all_requests_of_a_command(self) -> None:
        # Each of these sends several requests.
        for arguments in (("history", "--from", "-1m"), ("top", "--once"), ("incidents",)):
            command = [VIZCTL, "--url", self.url, "--token-file", "/dev/stdin", *arguments]
            done = subprocess.run(
                command, input=self.tokens.read_text(), capture_output=True, text=True, timeout=TIMEOUT_S, check=False
            )
            self.assertEqual(done.returncode, 0, done.stderr)

    def test_simulate_uses_the_token_file_from_before_the_command(self) -> None:
        daemon = Daemon("--publish-token-file", str(self.tokens))
        self.addCleanup(daemon.kill)
        url = f"http://127.0.0.1:{daemon.http_port}"
        said = ("simulate", "--url", url, "--grpc", f"127.0.0.1:{daemon.grpc_port}", "--seconds", "1", "--nodes", "2")
        done = self.vizctl("--json", "--token-file", str(self.tokens), *said)
        self.assertGreater(json.loads(done.stdout)["acked"], 0)

    def test_the_token_file_can_be_set_before_or_after_the_command_or_in_the_environment(self) -> None:
        for said in (("--token-file", str(self.tokens), "stats"), ("stats", "--token-file", str(self.tokens))):
            self.assertIn("version", self.ask(*said))
        self.assertIn("version", self.ask("stats", VIZCTL_TOKEN_FILE=str(self.tokens)))

    def test_a_missing_or_invalid_token_is_reported(self) -> None:
        wrong = Path(self.mktemp())
        wrong.write_text("secret-two\n")
        for arguments in ((), ("--token-file", str(wrong))):
            for command in ("stats", "tail"):
                line = self.trouble("--url", self.url, command, *arguments)
                self.assertRegex(line, "401: [a-z ]+: give vizctl a valid one in --token-file FILE")
                self.assertNotIn("secret", line)
        self.assertIn("absent", self.trouble("--url", self.url, "stats", "--token-file", "absent"))


class TerminalTests(VizctlCase):
    """The output in a terminal."""

    def in_terminal(self, columns: int, *arguments: str, stdout: tuple[int, ...] = (), **extra: str) -> str:
        """Return everything that a command prints to a terminal of this width.

        :param stdout: the two ends of a pipe for standard output.
        """
        for each in stdout:
            self.addCleanup(os.close, each)
        _, writing_end = stdout or (None, None)
        return run_in_terminal(columns, "--url", self.url, *arguments, stdout=writing_end, **extra)

    def test_colours_are_only_for_terminals_and_can_be_disabled(self) -> None:
        self.publish()
        self.assertIn("\x1b[33m", self.in_terminal(120, "history"))
        self.assertNotIn("\x1b", self.ask("history"))
        for options, extra in ((("--no-color",), {}), ((), {"NO_COLOR": "1"})):
            self.assertNotIn("\x1b[3", self.in_terminal(120, "history", *options, **extra))
            self.assertNotIn("\x1b[3", self.in_terminal(120, "stats", *options, **extra))

    def test_incidents_and_findings_are_wrapped_between_words(self) -> None:
        self.publish().send([VizEvent(swim=SwimEvt(node=2, kind=SWIM_KIND_CONFIRM))])
        self.daemon.wait_until(lambda: bool(self.daemon.get("/api/incidents")[1]["incidents"]))
        for command in ("incidents", "findings"):
            lines = self.in_terminal(50, command, NO_COLOR="1").splitlines()
            self.assertLessEqual(max(len(line) for line in lines if "$ " not in line), 50)
            self.assertIn("node-dead", " ".join(lines))

    def test_history_has_no_progress_bar_if_its_output_is_a_pipe(self) -> None:
        self.publish()
        self.assertEqual(self.in_terminal(120, "history", stdout=os.pipe(), NO_COLOR="1"), "3 events\r\n")

    def test_an_export_shows_its_progress(self) -> None:
        self.publish()
        self.assertRegex(self.in_terminal(120, "export", self.mktemp()), r"(?s)\d%.*3 events in 1 window")

    def test_forced_colours_cause_no_progress_bar_without_a_terminal(self) -> None:
        self.publish()
        done = self.vizctl("--url", self.url, "export", self.mktemp(), FORCE_COLOR="1", TERM="xterm")
        self.assertRegex(done.stderr, r"\A3 events in 1 window.*\n\Z")

    def test_the_output_fits_into_twenty_columns(self) -> None:
        self.publish()
        lines = self.in_terminal(20, "stats", NO_COLOR="1").splitlines()
        self.assertLessEqual(max(len(re.sub(r"\x1b\[[0-9;]*m", "", line)) for line in lines), 20)
        self.assertIn("22:13:20 s7 ", self.in_terminal(20, "history", NO_COLOR="1"))


class CompletionTests(SynchronousTestCase):
    """Shell completion."""

    def complete(self, *words: str) -> list[str]:
        variables = {
            "_VIZCTL_COMPLETE": "bash_complete",
            "COMP_WORDS": " ".join(("vizctl", *words)),
            "COMP_CWORD": str(len(words)),
        }
        done = subprocess.run(
            [VIZCTL], capture_output=True, text=True, timeout=60, env=environment(**variables), check=False
        )
        return [line.partition(",")[2] for line in done.stdout.splitlines()]

    def test_commands_and_types(self) -> None:
        self.assertEqual(self.complete("st"), ["state", "stats", "status"])
        self.assertEqual(self.complete("tail", "--types", "raft,s"), ["raft,swim", "raft,shard", "raft,slotheat"])


class IncidentTests(VizctlCase):
    """The commands ``export`` and ``replay``."""

    def exported(self) -> Path:
        self.publish()
        file = Path(self.mktemp())
        self.ask("export", str(file))
        return file

    def test_an_export_can_be_replayed_to_another_daemon(self) -> None:
        file = self.exported()
        [said] = self.items("export", str(file), "--force")
        self.assertEqual((said["events"], said["bytes"]), (3, file.stat().st_size))
        other = Daemon()
        self.addCleanup(other.kill)
        target = f"127.0.0.1:{other.grpc_port}"
        url = f"http://127.0.0.1:{other.http_port}"
        options = ("--grpc", target, "--url", url, "--speed", "max", "--keep-times", "--json")
        said = json.loads(self.vizctl("replay", str(file), *options).stdout)
        self.assertEqual((said["events"], said["stored"], said["damage"]), (3, True, []))
        theirs = self.vizctl("history", "--url", url).stdout
        self.assertEqual(theirs, self.ask("history"))

    def test_the_file_of_an_incident_can_be_exported(self) -> None:
        self.publish().send([VizEvent(swim=SwimEvt(node=2, kind=SWIM_KIND_CONFIRM))])
        self.daemon.wait_until(lambda: bool(self.daemon.get("/api/incidents")[1]["incidents"]))
        [incident] = self.items("incidents")
        file = Path(self.mktemp())
        [said] = self.items("export", "--incident", incident["id"], str(file))
        self.assertEqual((said["events"], said["gaps"], said["bytes"]), (4, 0, file.stat().st_size))
        [same] = self.items("export", str(file), "--force")
        self.assertEqual({**same, "bytes": 0, "to_ms": 0}, {**said, "bytes": 0, "to_ms": 0})

    def test_an_incident_that_does_not_exist_leaves_no_file(self) -> None:
        file = Path(self.mktemp())
        line = self.trouble("--url", self.url, "export", "--incident", "node 9/..", str(file))
        self.assertIn("there is no incident 'node 9/..'", line)
        self.assertEqual(list(file.parent.glob(f"{file.name}*")), [])

    def test_an_existing_file_is_only_replaced_with_force(self) -> None:
        file = self.exported()
        content = file.read_bytes()
        self.assertIn("--force", self.trouble("--url", self.url, "export", str(file)))
        self.assertEqual(file.read_bytes(), content)

    def test_sigterm_during_an_export_leaves_no_file(self) -> None:
        folder = Path(self.mktemp())
        folder.mkdir()
        self.daemon.process.send_signal(signal.SIGSTOP)
        self.addCleanup(self.daemon.process.send_signal, signal.SIGCONT)
        process = self.start("export", str(folder / "x.inc"))
        self.daemon.wait_until(lambda: bool(list(folder.iterdir())))
        self.assertEqual(self.end(process, signal.SIGTERM)[0], 143)
        self.assertEqual(list(folder.iterdir()), [])

    def test_a_failed_export_leaves_no_file(self) -> None:
        file = Path(self.mktemp())
        self.assertIn("has no events", self.trouble("--url", self.url, "export", str(file)))
        self.publish()
        self.assertIn("has no events", self.trouble("--url", self.url, "export", str(file), "--to", "1000"))
        self.assertIn("No such file", self.trouble("--url", self.url, "export", str(file / "absent" / "x")))
        self.assertEqual([each.name for each in file.parent.glob(f"{file.name}*")], [])

    def test_an_export_that_is_too_large_is_reported_and_deleted(self) -> None:
        publisher = self.publish()
        for number in range(30):
            publisher.send(
                [VizEvent(wal=WalEvt(node=1, seg=number * 7_919**2 + each * 104_729, fsync=WalEvt.Fsync(ms=each)))
                 for each in range(2_000)]
            )  # fmt: skip
        publisher.wait_stored()
        file = Path(self.mktemp()).absolute()
        script = f'ulimit -f 64; exec "{VIZCTL}" --url {self.url} export {file}'
        done = subprocess.run(
            [program("bash"), "-c", script],
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
            env=environment(),
            check=False,
        )
        self.assertEqual(done.returncode, 1, done.stderr)
        [line] = done.stderr.splitlines()
        self.assertRegex(line, r"cannot be written: File too large; .* reached 20\d\d-.* file is deleted")
        self.assertEqual(list(file.parent.glob(f"{file.name}*")), [])

    def test_an_incomplete_file_is_replayed_and_reported(self) -> None:
        file = self.exported()
        file.write_bytes(file.read_bytes()[:-40])
        done = self.vizctl("replay", str(file), "--grpc", f"127.0.0.1:{self.daemon.grpc_port}", "--force", status=1)
        self.assertIn("3 events in", done.stderr)
        self.assertIn("the end is missing", done.stderr)

    def test_a_replay_that_is_not_possible_is_reported(self) -> None:
        file = self.exported()
        other = Path(self.mktemp())
        other.write_text("something else\n")
        closed = self.closed_port()
        options = ("--grpc", closed, "--url", self.url)
        self.assertIn("not an incident", self.trouble("replay", str(other), *options))
        self.assertIn("No such file", self.trouble("replay", "absent", *options))
        self.assertIn(f"no daemon at {closed}", self.trouble("replay", str(file), *options, "--force"))
        for wrong in ("0", "61", "fast"):
            self.assertIn("max", self.trouble("replay", str(file), "--grpc", "x:1", "--speed", wrong, status=2))

    def test_ctrl_c_ends_a_replay(self) -> None:
        publisher = self.publish()
        first_ms = self.daemon.get("/api/stats")[1]["oldest_event_ms"]
        self.daemon.wait_for_stats(lambda stats: stats["uptime_ms"] > 4_000)
        publisher.send([VizEvent(swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE))])
        publisher.wait_stored()
        file = Path(self.mktemp())
        self.ask("export", str(file), "--from", str(first_ms))
        other = Daemon()
        self.addCleanup(other.kill)
        options = ("--url", f"http://127.0.0.1:{other.http_port}", "--grpc", f"127.0.0.1:{other.grpc_port}")
        process = self.start("replay", str(file), *options, "--speed", "0.1")
        other.wait_for_stats(lambda stats: stats["total_events_received"] == 3)
        self.assertEqual(self.end(process)[0], 130)
