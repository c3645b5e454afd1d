"""Plays stories and recordings, and stores all that the daemon says about each.

    python transcribe.py < JOBS

``versions`` runs this file with the ``vizd`` and the ``tests`` of each side. So it imports nothing from ``bench``, and
uses only what the tests of the other commit offer too.
"""

import pickle
import re
import sys
from collections import defaultdict
from pathlib import Path
from typing import Self

from tests.support.sim.daemon import SimulatedDaemon
from tests.support.sim.recordings import Recording
from tests.support.stories.outcome import Outcome
from tests.support.stories.play import Player
from tests.support.stories.receivers import CHAT, PAGER
from tests.support.stories.story import Story
from vizd.diagnosis.incidents.tracking.impact import impact_sentences

Case = Story | Path
"""A story, or the file of a recording."""
Lines = dict[str, list[str]]
"""The lines of ``verdicts``, of ``rings`` and of ``texts``. Each begins with its time."""
Transcript = tuple[Lines, Outcome | None]
"""A recording has no outcome."""

DURATION = re.compile(r"\d+ (min( \d+ s)?|m?s)\b")


class _Transcriber:
    def __init__(self) -> None:
        self.lines: Lines = defaultdict(list)
        self._last_by_subject: dict[str, str] = {}
        self._last_statuses: dict[tuple[str, int], object] = {}

    def add(self, kind: str, at_s: float, text: str) -> None:
        self.lines[kind].append(f"{at_s:7.1f}  {' '.join(text.split())}")

    def _add_change(self, kind: str, at_s: float, subject: str, text: str) -> None:
        """Add a line, unless it differs from the last one of its subject only in durations, which grow all the time."""
        shape = DURATION.sub("", text)
        if self._last_by_subject.get(subject) != shape:
            self._last_by_subject[subject] = shape
            self.add(kind, at_s, f"{subject}: {text}")

    def look(self, daemon: SimulatedDaemon) -> None:
        """Add the verdicts, the summary and the advice that have changed since the last call."""
        at_s = (daemon.folded_ms - daemon.start_ms) / 1_000
        statuses = daemon.folds.cluster.statuses
        for node, status in sorted(statuses.nodes.items()):
            self._add_change("verdicts", at_s, f"node {node}", f"{status.verdict}, {status.state}, {status.stream}")
        for shard, status in sorted(statuses.shards.items()):
            if self._last_statuses.get(status.key) is status:
                continue
            self._last_statuses[status.key] = status
            risk = ", at risk" if status.at_risk else ""
            verdict = f"{status.writes_reason}{risk}, leader {status.leader}, replicas {status.replicas}"
            self._add_change("verdicts", at_s, f"shard {shard}", verdict)
            self._add_change("texts", at_s, f"detail of shard {shard}", status.writes_detail)
        summary = daemon.incidents.summary()
        sentences = filter(None, (summary.severity, summary.title, summary.rest, summary.also))
        self._add_change("texts", at_s, "summary", " ".join(sentences))
        advice = (each.text for incident in daemon.incidents.open_incidents() for each in incident.advice)
        self._add_change("texts", at_s, "advice", " ".join(advice))

    def add_incidents(self, daemon: SimulatedDaemon) -> None:
        """Add each incident as it is at the end, with its steps."""
        for incident in daemon.incidents.between(None, None):
            text = f"incident: {incident.title} {incident.rest} {impact_sentences(incident.impact)}"
            self.add("texts", (incident.from_ms - daemon.start_ms) / 1_000, text)
            for step in incident.steps:
                self.add("texts", (step.at_ms - daemon.start_ms) / 1_000, f"step: {step.text}")


class _TranscribedStory(Player):
    def __init__(self, story: Story) -> None:
        self.transcriber = _Transcriber()
        super().__init__(story, (PAGER, CHAT))

    def run(self, seconds: float) -> Self:
        super().run(seconds)
        self.transcriber.look(self)
        return self


class _TranscribedRecording(Recording):
    def __init__(self, path: Path) -> None:
        self.transcriber = _Transcriber()
        super().__init__(str(path))

    def fold_until(self, at_ms: int) -> None:
        super().fold_until(at_ms)
        self.transcriber.look(self)


def _transcribe_story(story: Story) -> Transcript:
    player = _TranscribedStory(story)
    outcome = player.play()
    transcriber = player.transcriber
    for ring in outcome.rings:
        transcriber.add("rings", ring.at_s, "the pager rings")
        transcriber.add("rings", ring.closed_s, f"the alert of {ring.at_s:g} s closes")
        transcriber.add("texts", ring.at_s, f"pager: {ring.told.text}")
    for told in outcome.chat:
        transcriber.add("texts", told.at_s, f"chat: {told.text}")
    transcriber.add_incidents(player)
    return transcriber.lines, outcome


def _transcribe_recording(path: Path) -> Transcript:
    recording = _TranscribedRecording(path)
    transcriber = recording.transcriber
    for at_ms in recording.messages.alarms_ms:
        transcriber.add("rings", at_ms / 1_000, "a critical notification is sent")
    for at_ms, message in recording.messages.received:
        transcriber.add("texts", at_ms / 1_000, f"chat: {message.title} {message.body}")
    transcriber.add_incidents(recording)
    return transcriber.lines, None


def main() -> None:
    jobs: list[tuple[Case, Path]] = pickle.load(sys.stdin.buffer)
    for case, target in jobs:
        transcript = _transcribe_recording(case) if isinstance(case, Path) else _transcribe_story(case)
        # An interrupted run must leave no part of a transcript in the cache.
        unfinished = Path(target.name)
        unfinished.write_bytes(pickle.dumps(transcript))
        unfinished.replace(target)


if __name__ == "__main__":
    main()
