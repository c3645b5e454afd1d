"""Plays the recordings of real clusters in ``tests/real/`` into a daemon, in simulated time.

``python -m tests.support.sim.recordings [NAME]...`` prints what happened, and each sentence that the daemon said. A
name can also be the path of a recording.
"""

import gzip
import json
import re
import sys
from bisect import bisect_right
from collections import deque
from functools import cache
from pathlib import Path
from typing import Any

from tests.support.paths import REAL
from tests.support.sim.daemon import SimulatedDaemon
from tests.support.sim.messages import Messages
from tests.support.sim.node_process import Stream
from tests.support.sim.score import SAMPLE_MS, Sample, Score
from tests.support.sim.setups import with_late_daemon, without_node
from vizd.diagnosis.incidents.tracking.impact import impact_sentences
from vizd.wire.vizd_pb2 import Events, Hello, PublishRequest

NAMES = sorted(
    f"{each.parent.name}/{each.name.partition('.')[0]}"
    for kind in ("busy", "doubt", "norikv", "probed", "raft", "random", "traffic")
    for each in (REAL / kind).glob("*.ndjson.gz")
)


def _with_numbers(fields: dict[str, Any]) -> dict[str, Any]:
    """Return the arguments for a protobuf message. Its JSON has 64-bit numbers as text, and ``ParseDict`` is slow."""
    return {name: _number(value) if isinstance(value, str) else value for name, value in fields.items()}


def _number(text: str) -> float | str:
    if text == "Infinity":
        return float(text)
    return int(text) if text.isdigit() else text


def read_recording(name: str) -> tuple[dict[str, Any], deque[dict[str, Any]]]:
    """Return the truth of a recording and its other lines. Each event has the arguments for a ``VizEvent``."""
    path = Path(name) if name.endswith(".gz") else REAL / f"{name}.ndjson.gz"
    with gzip.open(path, "rt") as file:
        return json.loads(next(file)), deque(map(json.JSONDecoder(object_hook=_with_numbers).decode, file))


class RecordedPublishers:
    """The streams of the nodes of a recording.

    :ivar messages_ms: when each node has sent messages.
    """

    def __init__(self, daemon: SimulatedDaemon, lines: deque[dict[str, Any]]) -> None:
        self.messages_ms: dict[int, list[int]] = {}
        self._daemon = daemon
        self._lines = lines
        self._streams: dict[int, Stream] = {}
        self._next_seqs: dict[tuple[int, int], int] = {}
        self._incarnations: dict[int, int] = {}

    def has_unread(self) -> bool:
        return any(each.unread for each in self._streams.values())

    def publish(self) -> None:
        """Send the lines that are due."""
        daemon = self._daemon
        while self._lines and daemon.start_ms + self._lines[0]["t_ms"] <= daemon.now_ms:
            line = self._lines.popleft()
            node = line["node"]
            if "connect" in line:
                daemon.loop.settle(self.has_unread)
                incarnation = self._incarnations[node] = line["connect"]["incarnation"]
                acked = line["connect"].get("acked_through", 0)
                next_seq = self._next_seqs.setdefault((node, incarnation), acked + 1)
                hello = Hello(
                    node=node,
                    node_name=line["connect"]["name"],
                    incarnation=incarnation,
                    next_seq=next_seq,
                    acked_through=acked,
                    voters=line["connect"].get("voters"),
                )
                stream = self._streams[node] = Stream()
                stream.task = daemon.loop.create_task(stream.converse(daemon.calls))
                stream.send(PublishRequest(hello=hello).SerializeToString())
            elif "disconnect" in line:
                self._streams[node].send(None)
            else:
                events = [each | {"ts_ms": daemon.start_ms + each["ts_ms"]} for each in line["events"]]
                process = node, self._incarnations[node]
                message = Events(
                    first_seq=self._next_seqs[process],
                    sent_ms=daemon.start_ms + line["sent_ms"],
                    events=events,
                    restated=line.get("restated", False),
                )
                self._next_seqs[process] += len(events)
                self._streams[node].send(PublishRequest(events=message).SerializeToString())
                self.messages_ms.setdefault(node, []).append(line["t_ms"])


class Recording(SimulatedDaemon):
    """A recording that has been played.

    :ivar truth: its first line; see ``tests/real/README.md``.
    :ivar samples: what the daemon said, twice a second.
    """

    def __init__(self, name: str, *, without: str = "", from_ms: int = 0, tick_ms: int = 100) -> None:
        """
        :param without: the name of a node that does not publish.
        :param from_ms: the daemon receives nothing before this time, as if it started then without a log.
        :param tick_ms: the length of a window. Shorter ones show more of the reports that last only a moment.
        """
        super().__init__(tick_ms)
        self.truth, all_lines = read_recording(name)
        lines = deque(with_late_daemon(without_node(all_lines, without), from_ms))
        self.samples: list[Sample] = []
        self.score = Score()
        self.messages = Messages(self.folds)
        self._publishers = RecordedPublishers(self, lines)
        no_writes = {int(shard): spans for shard, spans in self.truth["no_writes"].items()}
        sample_times_ms = range(SAMPLE_MS, self.truth["length_ms"] - 1_000, SAMPLE_MS)
        self.receive(sample_times_ms[-1] / 1_000)
        for at_ms in sample_times_ms:
            self.fold_until(self.start_ms + at_ms)
            self.messages.deliver(at_ms)
            self.samples.append(Sample(self.folds, at_ms))
            sending = [node for node in self._publishers.messages_ms if self._sends(node, at_ms)]
            self.score.add(self.samples[-1], no_writes, sending)
        self.end()
        if not self.truth.get("planned"):
            incidents = self.incidents.between(None, None)
            self.score.add_outages(no_writes, self.messages.alarms_ms, incidents, self.start_ms)

    def _sends(self, node: int, at_ms: int) -> bool:
        """Return whether a node has run, and sent messages, throughout the last 4 s."""
        if not any(begin <= at_ms - 4_000 and at_ms <= end for begin, end in self.truth["running"].get(str(node), ())):
            return False
        times_ms = self._publishers.messages_ms[node]
        recent = times_ms[bisect_right(times_ms, at_ms - 4_000) : bisect_right(times_ms, at_ms)]
        return bool(recent) and recent[0] < at_ms - 2_500 and recent[-1] > at_ms - 1_500

    def has_unread(self) -> bool:
        return self._publishers.has_unread()

    def publish(self) -> None:
        self._publishers.publish()

    def said(self) -> list[tuple[int, str]]:
        """Return each summary that differs from the one before in more than its durations, with its time."""
        found, last = [], None
        for sample in self.samples:
            summary = sample.summary
            text = " ".join(filter(None, (f"[{summary.severity}]", summary.title, summary.rest, summary.also)))
            if (shape := re.sub(r"\d+ (min|m?s)( \d+ s)?", "", text)) != last:
                found.append((sample.at_ms, text))
                last = shape
        return found


@cache
def played(name: str) -> Recording:
    """Play a recording such as ``raft/kill``, once for all tests."""
    return Recording(name)


def _print_story(name: str) -> None:
    recording = played(name)
    lines = [(each["t_ms"], f"TRUE {each['what']}") for each in recording.truth["timeline"]] + recording.said()
    for at_ms, message in recording.messages.received:
        lines.append((at_ms, f"SENT [{message.kind}] {message.title} {' '.join(message.body.split())}"))
    lines += [(sys.maxsize, f"ERROR {each}") for each in recording.score.errors[:3]]
    text = [f"{name}: {recording.truth['incidents']} incidents are right"]
    text += [f"  {min(at_ms / 1_000, 999):5.1f}  {line}" for at_ms, line in sorted(lines)]
    for incident in recording.incidents.between(None, None):
        text.append(
            f"  INCIDENT [{incident.severity}] {incident.title} {incident.rest} {impact_sentences(incident.impact)}"
        )
        text += [f"    {(each.at_ms - recording.start_ms) / 1_000:5.1f}  {each.text}" for each in incident.steps]
        text += [f"    now    {each.text}" for each in incident.effects]
    sys.stdout.write("\n".join(text) + "\n")


if __name__ == "__main__":
    for each_name in sys.argv[1:] or NAMES:
        _print_story(each_name)
