"""Plays the recordings in ``tests/real/outside/`` from servers with real gRPC and HTTP, in simulated time.

A node is asked on its ports while it is stopped or frozen, and until it has answered afterwards. Its further answers go
directly to the watcher's parsers, because the transport would take most of the time of a replay.

``python -m tests.support.watch.recordings [NAME]...`` prints what happened, and each sentence that the daemon said.
With ``+published`` after a name, the nodes also publish the events of that name in ``tests/real/published/``.
"""

import asyncio
import gzip
import json
import re
import sys
from collections import Counter, deque
from functools import cache
from typing import Any

from tests.support.paths import REAL
from tests.support.sim import recordings as published
from tests.support.sim.daemon import SimulatedDaemon
from tests.support.sim.messages import Messages
from tests.support.sim.node_process import Stream
from tests.support.sim.score import Sample
from tests.support.watch.server import NodeServer, encode_view
from vizd.events.watchers import STAND_IN, WATCHER
from vizd.watch.answers import Health, RequestTotals, View, parse_health, parse_metrics, parse_view
from vizd.watch.changes import Changes
from vizd.watch.node_number import node_number
from vizd.watch.probe import NoAnswer, Probe, Refused
from vizd.watch.request_counter import RequestCounter
from vizd.watch.restarts import Process
from vizd.wire.vizd_pb2 import Events, Hello, NodeEnded, PublishRequest, VizEvent, WatchEvt

NAMES = sorted(each.name.partition(".")[0] for each in (REAL / "outside").glob("*.ndjson.gz"))
PAIRS = [name for name in NAMES if (REAL / "published" / f"{name}.ndjson.gz").exists()]
"""The recordings whose nodes have also published. Their clients have written only now and then."""


def read_recording(name: str) -> list[dict[str, Any]]:
    """Return the lines of a recording, with times since its start."""
    with gzip.open(REAL / "outside" / f"{name}.ndjson.gz", "rt") as file:
        lines = sorted(map(json.loads, file), key=lambda each: each["t_ms"])
    return [each | {"t_ms": each["t_ms"] - lines[0]["t_ms"]} for each in lines]


def act_out(server: NodeServer, line: dict[str, Any]) -> None:
    """Let a server answer as a line of its node says. A node whose ``/health`` hangs is taken to hang on both ports."""
    source, body, error = line["source"], line.get("body"), line.get("error", "")
    if error.startswith(("UNAVAILABLE", "ConnectionRefused")):
        if source in ("watch", "health"):
            server.stop()
    elif (source, error) == ("health", "TimeoutError") or body == "SIGSTOP":
        server.running.clear()
    elif source == "watch" and body:
        server.view = encode_view(body)
        if not server.is_started:
            server.describe_health({})
            server.bodies["/metrics"] = b"# EOF\n"
            server.start()
    elif source == "metrics" and body:
        server.bodies["/metrics"] = body.encode()
    elif source == "health" and body:
        server.bodies["/health"] = json.dumps(body).encode()
        server.running.set()


class _SimulatedStream:
    """A stream to the simulated daemon. It continues the seqs of its incarnation."""

    def __init__(self, daemon: WatchedRecording, name: str) -> None:
        self.is_open = False
        self._daemon = daemon
        self._name = name
        self._stream = Stream()
        self._seqs = Counter[int]()
        self._incarnation = 0

    @property
    def unread(self) -> bool:
        return bool(self._stream.unread)

    def open(self, incarnation: int) -> None:
        self.is_open = True
        self._incarnation = incarnation
        self._stream = Stream()
        self._stream.task = self._daemon.loop.create_task(self._stream.converse(self._daemon.calls))
        next_seq = self._seqs[incarnation] + 1
        hello = Hello(node=node_number(self._name), node_name=self._name, incarnation=incarnation, next_seq=next_seq)
        self._stream.send(PublishRequest(hello=hello).SerializeToString())

    def send(self, events: list[VizEvent]) -> None:
        message = Events(first_seq=self._seqs[self._incarnation] + 1, events=events)
        self._stream.send(PublishRequest(events=message).SerializeToString())
        self._seqs[self._incarnation] += len(events)

    def end_node(self) -> None:
        if self.is_open:
            self._stream.send(PublishRequest(node_ended=NodeEnded()).SerializeToString())
        self.is_open = False

    def cancel(self) -> None:
        if self.is_open and self._stream.task is not None:
            self._stream.task.cancel()
        self.is_open = False


class _ServerReader:
    """Returns what a ``Probe`` gets from a running server, without a connection."""

    def __init__(self, server: NodeServer) -> None:
        self._server = server

    async def view(self) -> View:
        return parse_view(self._server.view)

    async def health(self) -> Health:
        return parse_health(self._server.bodies["/health"])

    async def requests(self) -> RequestTotals:
        return parse_metrics(self._server.bodies["/metrics"])


class _WatchedNode:
    """A server, and the parts of the watcher that ask it. Its streams are those of the simulated daemon."""

    def __init__(self, name: str, daemon: WatchedRecording) -> None:
        self.server = NodeServer(name)
        self.probe = Probe(self.server.address)
        self.stand_in = _SimulatedStream(daemon, name)
        self.own = _SimulatedStream(daemon, f"watcher of {name}")
        self.own.open(WATCHER)
        self.has_answered = False
        """Since the watcher has started."""
        self._daemon = daemon
        self._process: Process | None = None
        self._processes = 0
        self._has_timed_out = False
        self._answering_start: int | None = None
        """``server.starts`` at the last question, if that was answered."""

    def stop_watching(self) -> None:
        self.stand_in.cancel()
        self.has_answered = False
        self._daemon.refusing.discard(self.server.name)

    async def ask(self) -> None:
        """Ask once. A question to a frozen node is open until the node continues, so it is asked only once."""
        is_frozen = not self.server.running.is_set()
        if is_frozen and self._has_timed_out:
            return
        self._has_timed_out = is_frozen
        self.probe.timeout_s = 0.02 if is_frozen else 60
        keeps_running = self.server.is_started and not is_frozen and self.server.starts == self._answering_start
        source = _ServerReader(self.server) if keeps_running else self.probe
        self._answering_start = None
        try:
            view = await source.view()
        except Refused as why:
            self._process_refusal(why)
        except NoAnswer:
            assert is_frozen
        else:
            await self._publish(view, source)
            self._answering_start = self.server.starts

    def _process_refusal(self, why: Refused) -> None:
        if self._process is not None:
            self._process.has_refused = True
        if self.has_answered:
            self._daemon.refusing.add(self.server.name)
            self.stand_in.end_node()
        elif self._daemon.has_started_nodes:
            trouble = WatchEvt.Trouble(address=self.server.name, reason=str(why), cause=why.cause)
            self.own.send([VizEvent(watch=WatchEvt(trouble=trouble))])

    async def _publish(self, view: View, source: Probe | _ServerReader) -> None:
        name = self.server.name
        node = node_number(name)
        now_ms = self._daemon.now_ms
        self._daemon.refusing.discard(name)
        is_restart = False
        if self._process is not None and self._process.is_source_of(view, now_ms):
            self._process.update(view, now_ms)
        else:
            is_restart = True
            self._process = Process(view, now_ms)
            self._processes += 1
            self.stand_in.end_node()
        if self._daemon.is_published:
            if is_restart:
                self._requests = RequestCounter(node)
            self.has_answered = True
            self.own.send(self._requests.advance(await source.requests(), now_ms))
            return
        events = []
        if is_restart or not self.has_answered:
            self.stand_in.open(STAND_IN | self._processes)
            self._changes = Changes(node)
            self._requests = RequestCounter(node)
            events += self._changes.alive_events()
        assert self.stand_in.is_open, f"the restart of {name} was not noticed"
        self.has_answered = True
        events += self._changes.view_events(view, self._daemon.refusing)
        # The name of a node serves as its address.
        for each in [name, *(peer for peer in view.peers if not self._daemon.nodes[peer].has_answered)]:
            events += self._changes.location_events(node_number(each), each)
        events += self._changes.health_events(await source.health())
        events += self._requests.advance(await source.requests(), now_ms)
        self.stand_in.send(events)


class WatchedRecording(SimulatedDaemon):
    """A recording that has been played.

    :ivar truth: its lines of the sources ``truth`` and ``writes``.
    :ivar samples: what the daemon said, once a second.
    """

    def __init__(self, name: str) -> None:
        self.is_published = name.endswith("+published")
        super().__init__(tick_ms=100 if self.is_published else 500)
        name = name.removesuffix("+published")
        published_lines = published.read_recording(f"published/{name}")[1] if self.is_published else deque()
        self._publishers = published.RecordedPublishers(self, published_lines)
        self.messages = Messages(self.folds)
        self._lines = deque(read_recording(name))
        self.truth = [each for each in self._lines if each["source"] in ("truth", "writes")]
        self.refusing: set[str] = set()
        self.samples: list[Sample] = []
        self._is_watching = not any(str(each["body"]).startswith("daemon started") for each in self.truth)
        names = sorted({each["node"] for each in self._lines if each["source"] == "watch"})
        self.nodes = {each: _WatchedNode(each, self) for each in names}
        with asyncio.Runner() as self._runner:
            try:
                while self._lines:
                    self.receive(1)
            finally:
                for node in self.nodes.values():
                    self._runner.run(node.probe.close())
                    node.server.stop()
        self.end()
        for at_ms in range(1_000, self.now_ms - self.start_ms + 1, 1_000):
            self.fold_until(self.start_ms + at_ms)
            self.messages.deliver(at_ms)
            self.samples.append(Sample(self.folds, at_ms))

    def has_unread(self) -> bool:
        watchers = self.nodes.values()
        return self._publishers.has_unread() or any(each.stand_in.unread or each.own.unread for each in watchers)

    @property
    def has_started_nodes(self) -> bool:
        """Whether the first seconds are over, in which the recorder starts the nodes."""
        return self.now_ms - self.start_ms > 10_000

    def publish(self) -> None:
        self._publishers.publish()
        while self._lines and self.start_ms + self._lines[0]["t_ms"] <= self.now_ms:
            line = self._lines.popleft()
            if line.get("node") in self.nodes:
                act_out(self.nodes[line["node"]].server, line)
            elif str(line.get("body")).startswith("daemon "):
                self._is_watching = line["body"].startswith("daemon started")
                for node in self.nodes.values():
                    node.stop_watching()
        if self._is_watching and self.now_ms % 1_000 == 500:
            for node in self.nodes.values():
                self._runner.run(node.ask())


@cache
def played(name: str) -> WatchedRecording:
    """Play a recording such as ``three-nodes``, once for all tests."""
    return WatchedRecording(name)


def _print_story(name: str) -> None:
    recording, last = played(name), None
    lines = [(each["t_ms"], f"TRUE {each['node']} {each['body'][:80]}") for each in recording.truth]
    lines = lines if len(lines) < 100 else [each for each in lines if "TRUE shard" not in each[1]]
    for sample in recording.samples:
        summary = sample.summary
        text = f"[{summary.severity}] {summary.title} {summary.rest} {summary.also}"
        if last != (last := re.sub(r"\d+ (min|m?s)( \d+ s)?", "", text)):
            lines.append((sample.at_ms, text))
    shown = [name, *(f"  {at_ms / 1_000:6.1f}  {line}" for at_ms, line in sorted(lines))]
    for incident in recording.incidents.between(None, None):
        shown.append(f"  INCIDENT [{incident.severity}] {incident.title} {incident.rest} {incident.impact}")
        shown += [f"    {(each.at_ms - recording.start_ms) / 1_000:6.1f}  {each.text}" for each in incident.steps]
        shown += [f"    {each.text}" for each in (*incident.changes, *incident.advice)]
    sys.stdout.write("\n".join(shown) + "\n")


if __name__ == "__main__":
    for each_name in sys.argv[1:] or NAMES:
        _print_story(each_name)
