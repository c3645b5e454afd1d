"""Findings, ``/api/state``, ``/api/incidents``, ``vizctl top`` and the page agree about events of real clusters.

Each case has its own nodes and shards in one of two clusters. All cases run once. Then the five sources are read, and
each test checks their answers about its case.
"""

import json
import tempfile
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any
from zlib import crc32

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import event_json
from tests.support.events.protobuf import event_of
from tests.support.page.chromium import open_page
from tests.support.page.event_table import EventTable
from tests.support.processes import preloaded
from tests.support.processes.daemon import TIMEOUT_S, Daemon, environment
from vizd.client.publisher import Publisher

THRESHOLDS = {rule: {"after_s": 0} for rule in ("shard-without-leader", "stall-without-compaction", "write-pressure")}
"""Findings open immediately. The tests of the rules check how long a condition has to hold."""
THRESHOLDS["shard-at-risk"] = {"after_s": 3_600}
"""Otherwise the stall would get a second finding after 10 s, which a busy machine needs to read the answers."""


def number_of(name: str) -> int:
    """Return the node number that real nodes use: a hash of the name."""
    return crc32(name.encode())


@dataclass
class Answers:
    """The answers of the five sources.

    :ivar findings: all findings, open and closed.
    :ivar state: the answer of ``/api/state``.
    :ivar incidents: the answer of ``/api/incidents``.
    :ivar top: the output of ``vizctl top --json``.
    :ivar headline: the first sentences of the page.
    :ivar second: the line below the headline.
    :ivar glyph: the symbol beside the headline.
    :ivar story: the incidents on the page. Those that have ended follow the heading "Earlier".
    :ivar rows: by node, the symbol of its state on the page.
    :ivar cells: by shard, its label on the page.
    :ivar events: the event list of the page.
    """

    findings: list[dict[str, Any]]
    state: dict[str, Any]
    incidents: dict[str, Any]
    top: dict[str, Any]
    headline: str
    second: str
    glyph: str
    story: str
    rows: dict[int, str]
    cells: dict[int, str]
    events: str = ""

    @property
    def problems(self) -> str:
        """All sentences about problems that last, from all sources."""
        summary = self.incidents["summary"]
        open_incidents, _, _ = self.story.partition("Earlier")
        page = (self.headline, self.second, open_incidents)
        return " ".join((summary["title"], summary["rest"], summary["also"], self.top["verdict"], *page))

    def found(self, **subject: int) -> set[str]:
        """Return the rules with an open finding about this subject."""
        open_findings = [finding for finding in self.findings if finding["open"]]
        return {finding["rule"] for finding in open_findings if subject.items() <= finding["subject"].items()}

    def shard_status(self, number: int) -> dict[str, Any]:
        """Return the status of a shard in ``/api/state``."""
        [status] = (status for status in self.state["shards"] if status["shard"] == number)
        return status

    def shard(self, number: int) -> tuple[str, int | None]:
        """Return the state of a shard and its leader in ``/api/state``."""
        status = self.shard_status(number)
        return status["state"], status["leader"]

    def node(self, name: str) -> tuple[str, str, str]:
        """Return the verdict about a node in ``/api/state``, in ``vizctl top`` and on the page."""
        [status] = (status for status in self.state["nodes"] if status["node"] == number_of(name))
        [row] = (row for row in self.top["nodes"] if row["node"] == number_of(name))
        return status["verdict"], row["verdict"], self.rows[number_of(name)]

    def kinds(self, name: str) -> set[str]:
        """Return the kinds of the Lsm and Compaction events about the node that are in the state."""
        return _kinds_of(self.state, name)


def _kinds_of(state: dict[str, Any], name: str) -> set[str]:
    events = (entry["event"] for entry in state["events"])
    return {
        event["data"]["kind"]["kind"]
        for event in events
        if event["type"] in ("Lsm", "Compaction") and event["data"]["node"] == number_of(name)
    }


class Cluster:
    """Nodes that publish the events of the cases.

    :ivar daemon: receives the events.
    """

    def __init__(self, daemon: Daemon, stack: ExitStack) -> None:
        self.daemon = daemon
        self._stack = stack
        self._processes: dict[str, Publisher] = {}

    def start(self, *names: str) -> None:
        """Start a process of each node. If one is running, it is replaced."""
        for name in names:
            self.stop(name)
            process = Publisher(f"127.0.0.1:{self.daemon.grpc_port}", number_of(name), name)
            process.start()
            self._stack.callback(process.close, 0)
            self._processes[name] = process
            self.tell(name, "Lsm.FlushTriggered")

    def stop(self, name: str) -> None:
        """End the process of a node, if one is running."""
        if name in self._processes:
            self._processes.pop(name).close(TIMEOUT_S)

    def tell(self, name: str, kind: str, **values: Any) -> None:
        """Publish an event of a node about itself, or about ``node``, and wait until the event is stored."""
        values.setdefault("node", number_of(name))
        event = event_json(kind, number_of(name), ts=time.time_ns() // 1_000_000, **values)
        self._processes[name].emit(event_of(event))
        if not self._processes[name].flush(TIMEOUT_S):
            raise AssertionError(self._processes[name].stats)

    def elect(self, name: str, shard: int, term: int) -> None:
        """Publish an election as real nodes do: the leader is a hash of the name and the shard."""
        self.tell(name, "Raft.LeaderElected", shard=shard, term=term, node=number_of(f"{name}-shard{shard}"))


def _publish_cases(cluster: Cluster) -> None:
    """Publish the events of all cases, except those that nodes repeat."""
    cluster.start("restarted", "killed", "old", "new", "failing", "stalled", "busy", "calm", "hashed")
    # A shard that is open and never gets a leader would be a problem of its own.
    for name, shard in (("failing", 50), ("stalled", 60), ("busy", 70), ("calm", 80)):
        cluster.elect(name, shard=shard, term=1)
    cluster.tell("calm", "Lsm.L0Stall", owner=80, file_count=12, threshold=12)

    cluster.elect("restarted", shard=10, term=7)
    cluster.start("restarted")

    cluster.elect("killed", shard=20, term=7)
    cluster.start("killed")
    cluster.tell("killed", "Wal.CorruptionTruncated", owner=20)
    cluster.elect("killed", shard=20, term=8)

    cluster.elect("old", shard=40, term=90)
    cluster.start("old", "new")
    cluster.elect("new", shard=40, term=1)

    for _ in range(4):
        cluster.tell("failing", "Compaction.Start", owner=50, level=0)

    cluster.elect("hashed", shard=90, term=1)
    cluster.tell("hashed", "Wal.Fsync", node=0, ms=3)

    def is_stall_of_calm_over() -> bool:
        findings = cluster.daemon.get("/api/insight")[1]["findings"]
        is_found = any(finding["open"] and finding["subject"].get("shard") == 80 for finding in findings)
        return not is_found and "L0Stall" not in _kinds_of(cluster.daemon.get("/api/state")[1], "calm")

    cluster.daemon.wait_until(is_stall_of_calm_over)


def _report_gauges(cluster: Cluster) -> None:
    cluster.tell("busy", "Lsm.WritePressureUpdate", owner=70, ratio=0.9, high=True, threshold=0.5)
    cluster.tell("stalled", "Lsm.L0Stall", owner=60, file_count=2, threshold=12)


_READ_PAGE = """
const all = selector => [...document.querySelectorAll(selector)]
const text = part => all(`[data-part=${part}]`)[0]?.textContent.replace(/\\s+/g, ' ').trim() ?? ''
return document.documentElement.dataset.mode === 'live' && [
    text('headline'),
    text('second'),
    all('#headline-glyph .glyph')[0].classList[1],
    text('incident'),
    all('#rows [data-node]').map(row => [row.dataset.node, row.querySelector('.symbol .glyph').classList[1]]),
    all('[data-shard]').map(cell => [cell.dataset.shard, cell.ariaLabel ?? cell.title]),
]
"""
"""A script that reads all parts of the page at one instant. It returns false while the page is stale, which can happen
on a busy machine."""


def _read_top(daemon: Daemon) -> Any:
    options = ("--url", f"http://127.0.0.1:{daemon.http_port}", "top", "--json", "--once")
    ran = preloaded.run("vizctl", *options, environment=environment(), timeout=TIMEOUT_S)
    ran.check_returncode()
    return json.loads(ran.stdout)


def _read_answers(
    publish: Callable[[Cluster], None],
    report: Callable[[Cluster], None],
    shown: Mapping[str, str],
    query: str,
    **look: int,
) -> Answers:
    """Publish events to a new daemon, and read its answers.

    :param publish: publishes the events that happen once.
    :param report: publishes the events that nodes repeat during a problem. It is called once a second.
    :param shown: for some parts of the page, a text that the part contains once it is up to date.
    :param query: the query of the page's URL.
    :param look: see ``open_page``.
    """
    with ExitStack() as stack:
        config_path = Path(stack.enter_context(tempfile.TemporaryDirectory()), "thresholds.json")
        config_path.write_text(json.dumps(THRESHOLDS))
        daemon = Daemon("--insight-config", str(config_path))
        stack.callback(daemon.kill)
        page = open_page(f"http://127.0.0.1:{daemon.http_port}/{query}", **look)
        stack.callback(page.close)
        cluster = Cluster(daemon, stack)
        publish(cluster)
        report(cluster)
        is_read = threading.Event()

        def repeat_report() -> None:
            while not is_read.wait(1):
                report(cluster)

        reporter = threading.Thread(target=repeat_report)
        reporter.start()
        stack.callback(reporter.join)
        stack.callback(is_read.set)
        for part, text in shown.items():
            page.wait_for(f"{text!r} is shown", lambda part=part, text=text: text in page.part(part))
        page.wait_for("the shards are shown", lambda: page.find("[data-shard]"))
        top = _read_top(daemon)
        headline, second, glyph, story, rows, cells = page.wait_for("it is live", lambda: page.run(_READ_PAGE))
        found = Answers(
            findings=daemon.get("/api/insight")[1]["findings"],
            state=daemon.get("/api/state")[1],
            incidents=daemon.get("/api/incidents")[1],
            top=top,
            headline=headline,
            second=second,
            glyph=glyph,
            story=story,
            rows={int(node): symbol for node, symbol in rows},
            cells={int(shard): label for shard, label in cells},
        )
        page.press("e")
        table = EventTable(page)
        table.loaded_rows()
        found.events = table.text
        return found


@cache
def answers() -> Answers:
    """Return the answers about the cluster with all cases. They are read once in each test process."""
    # The page has the width of a phone, because there it shows a row for each of up to 24 nodes.
    return _read_answers(
        _publish_cases,
        report=_report_gauges,
        shown={"headline": "stalled", "incident": "stalled"},
        query="?filter=raft,swim,wal",
        width=390,
    )


class ConsistencyTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.answers = answers()

    def assertLeader(self, shard: int, name: str | None) -> None:
        """Check that all sources name this leader of a shard; ``None``: that it is not known."""
        if name is None:
            self.assertEqual(self.answers.shard(shard), ("unknown", None))
            label = f"Shard {shard}, leader not known"
        else:
            self.assertEqual(self.answers.shard(shard), ("led", number_of(name)))
            label = f"Shard {shard}, led by {name}"
        self.assertEqual(shard in self.answers.top["leader_unknown"], name is None)
        self.assertNotIn(shard, self.answers.top["leaderless"])
        self.assertEqual(self.answers.found(shard=shard), set())
        status = self.answers.shard_status(shard)
        self.assertEqual(shard in self.answers.top["writes_unknown"], status["writes"] == "unknown")
        if status["writes"] != "yes":
            label += f". It is not known whether it takes writes. {status['writes_detail']}"
        self.assertEqual(self.answers.cells[shard], label)

    def assertNoIncident(self, name: str) -> None:
        """Check that a node has no finding and no incident, open or closed."""
        number = number_of(name)
        for finding in self.answers.findings:
            self.assertNotEqual(finding["subject"].get("node"), number, finding)
        for incident in self.answers.incidents["incidents"]:
            self.assertNotIn(number, incident["nodes"], incident)
        self.assertNotIn(name, self.answers.problems + self.answers.story)

    def test_all_sources_have_the_same_summary(self) -> None:
        summary = self.answers.incidents["summary"]
        self.assertEqual(summary["severity"], "critical")
        self.assertEqual(self.answers.top["severity"], "critical")
        sentences = f"{summary['title']} {summary['rest']}"
        self.assertEqual(self.answers.headline, sentences)
        self.assertTrue(self.answers.top["verdict"].startswith(sentences), self.answers.top["verdict"])
        self.assertEqual(summary["nodes"], {"total": 9, "up": 9})
        self.assertIn("all 9 nodes are up", self.answers.second)

    def test_after_a_restart_the_leader_is_unknown_and_there_is_no_incident(self) -> None:
        self.assertLeader(10, None)
        self.assertNoIncident("restarted")
        self.assertEqual(self.answers.node("restarted"), ("up", "up", "alive"))

    def test_a_truncated_wal_is_only_a_row_in_the_table_of_events(self) -> None:
        self.assertNoIncident("killed")
        self.assertRegex(self.answers.events, r"killed \d* Wal.CorruptionTruncated tail cut after a crash")
        self.assertNotIn(" cut ", self.answers.problems)

    def test_the_newest_leader_counts_after_the_terms_have_restarted(self) -> None:
        self.assertLeader(40, "new")

    def test_compactions_that_fail_are_found(self) -> None:
        subject = {"node": number_of("failing"), "shard": 50, "level": 0}
        self.assertEqual(self.answers.found(**subject), {"compaction-failing"})
        self.assertTrue(any(name.startswith("compaction-failing/") for name in self.answers.top["findings"]))
        for text in (self.answers.top["verdict"], self.answers.second, self.answers.story):
            self.assertIn("ompactions on failing fail", text)
        self.assertEqual(self.answers.kinds("failing") & {"Start", "Finish"}, {"Start"})

    def test_a_stall_names_no_cause_that_the_numbers_do_not_support(self) -> None:
        open_findings = [finding for finding in self.answers.findings if finding["open"]]
        [finding] = (finding for finding in open_findings if finding["subject"].get("shard") == 60)
        self.assertIn("Level 0 is not the cause", finding["detail"])
        self.assertIn("has stopped taking writes. No flush runs.", self.answers.headline)
        self.assertNotIn("no compaction", self.answers.problems.lower())
        self.assertIn(finding["id"], self.answers.top["findings"])
        self.assertIn("L0Stall", self.answers.kinds("stalled"))

    def test_high_write_pressure_without_a_stall_is_no_incident(self) -> None:
        self.assertNoIncident("busy")
        self.assertNotIn("pressure", self.answers.problems)
        self.assertIn("WritePressureUpdate", self.answers.kinds("busy"), "the reading must be in the state")

    def test_a_stall_that_has_ended_is_no_problem_any_more(self) -> None:
        self.assertEqual(self.answers.found(node=number_of("calm")), set())
        self.assertNotIn("L0Stall", self.answers.kinds("calm"))
        self.assertNotIn("calm", f"{self.answers.headline} {self.answers.second} {self.answers.top['verdict']}")
        steps = [step for incident in self.answers.incidents["incidents"] for step in incident["steps"]]
        self.assertEqual({step["over"] for step in steps if "calm" in step["text"]}, {True})
        self.assertIn("Shard 80 on calm stopped taking writes", self.answers.story)

    def test_all_sources_show_names_instead_of_hashes_and_node_0(self) -> None:
        self.assertLeader(90, "hashed")
        self.assertIn("hashed 90 Raft.LeaderElected hashed elected", self.answers.events)
        for text in (self.answers.problems, self.answers.story, self.answers.events):
            self.assertNotRegex(text, r"(?i)\bnode 0\b|\b\d{8,}\b")
        names = {row["name"] for row in self.answers.top["nodes"]}
        self.assertEqual(len(names), 9)
        self.assertEqual(len(self.answers.rows), 9)
        self.assertNotIn(0, {row["node"] for row in self.answers.top["nodes"]} | set(self.answers.rows))


_NO_ELECTION = "All 3 nodes are up. It is not known whether the shard takes writes."


def _publish_death(cluster: Cluster) -> None:
    """Let a node die and return. This needs its own cluster, or its incident would include the other restarts."""
    cluster.start("watcher", "other", "dead")
    cluster.stop("dead")
    cluster.tell("watcher", "Swim.Confirm", node=number_of("dead"))
    cluster.daemon.wait_until(lambda: "dead died" in cluster.daemon.get("/api/incidents")[1]["summary"]["title"])
    cluster.start("dead")
    cluster.tell("watcher", "Lsm.FlushTriggered", owner=0)


@cache
def answers_without_elections() -> Answers:
    """Return the answers about a cluster in which no node has reported an election."""
    return _read_answers(_publish_death, report=lambda _: None, shown={"headline": _NO_ELECTION}, query="?types=lsm")


class NoElectionTests(SynchronousTestCase):
    def test_a_dead_node_is_up_again_after_a_new_process_has_started(self) -> None:
        found = answers_without_elections()
        self.assertEqual(found.found(), set())
        self.assertEqual(found.node("dead"), ("up", "up", "alive"))

    def test_a_cluster_without_any_election_is_unknown_and_not_healthy(self) -> None:
        found = answers_without_elections()
        self.assertEqual([finding for finding in found.findings if "shard" in finding["subject"]], [])
        self.assertEqual([incident["shards"] for incident in found.incidents["incidents"]], [[]])
        self.assertEqual(found.shard(0), ("unknown", None))
        self.assertEqual(found.top["severity"], "unknown")
        self.assertEqual(found.headline, _NO_ELECTION)
        self.assertTrue(found.top["verdict"].startswith(_NO_ELECTION), found.top["verdict"])
        self.assertEqual(found.glyph, "nodata")
        [status] = found.state["shards"]
        doubt = f"It is not known whether it takes writes. {status['writes_detail']}"
        self.assertEqual(found.cells, {0: f"Shard 0, leader not known. {doubt}"})
