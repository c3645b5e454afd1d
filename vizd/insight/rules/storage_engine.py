"""Rules about storage engines whose writes stall."""

from collections.abc import Container

from vizd.insight.rule import Guidance, NodeRule, Subjects, Wording, after_s
from vizd.verdicts.event import Event

__all__ = ["StallWithoutCompaction", "WritePressure"]

_Engine = tuple[int, int | None]
"""The node and the shard of an engine."""


class StallWithoutCompaction(NodeRule):
    """If level 0 has too many files, a compaction ends the stall. Otherwise a flush ends it.

    A compaction that starts again without having finished has failed, and does not count as running.
    """

    name = "stall-without-compaction"
    severity = "critical"
    symbol = "limit"
    precedence = 24
    delays_engine = True
    wording = Wording(
        "{engine} [has|have] stopped taking writes",
        "{engine} took no writes",
        rest="<{reason}|>",
        began="{engine} stopped taking writes",
        over="a flush or compaction began for {engine}",
        lapsed="the last stall of {engine} was reported",
    )
    advice = Guidance(
        "Check the free space and the errors of the [disk|disks] under {engine}.",
        "Look for failed flushes and compactions of {engine} around {since}.",
        event_types="lsm,compaction",
    )
    opens_when = (
        "Writes of an engine stall for `after_s`, and nothing ends the stall: level 0 has too many files and no"
        " compaction runs; or level 0 does not have too many files, and no flush was reported for 10 s."
    )
    closes_when = (
        "A compaction or flush starts; or no stall is reported for 5 s; or the node disconnects, restarts, leaves or"
        " dies."
    )
    limitations = (
        "A running compaction is not known if it began before the log and reports no progress. A compaction counts as"
        " not running if nothing was reported about it for 10 minutes. The cause of a stall is not known if level 0 has"
        " few files."
    )
    kinds = (
        "Lsm.L0Stall",
        "Lsm.FlushStart",
        "Lsm.FlushComplete",
        "Compaction.Start",
        "Compaction.Progress",
        "Compaction.Finish",
    )
    inputs = ("Lsm",)
    thresholds = (after_s(5),)
    named_after_ms = 4_000
    stops_engine = True

    STALL_LASTS_MS = 5_000
    COMPACTION_LASTS_MS = 600_000
    FLUSH_LASTS_MS = 10_000

    def prepare_subjects(self) -> None:
        # By level (256 at most): when its compaction was last reported.
        self._running: Subjects[_Engine, dict[int, int]] = self.create_subjects(
            "running", tuple[_Engine, dict[int, int]]
        )
        self._failing: Subjects[_Engine, set[int]] = self.create_subjects("failing", tuple[_Engine, set[int]])
        self._flushed_ms: Subjects[_Engine, int] = self.create_subjects("flushed_ms", tuple[_Engine, int])

    def process_event(self, event: Event) -> None:
        engine = (event.subject_node, event.shard)
        if event.kind == "L0Stall":
            self._check_stall(engine, event)
        elif event.kind in ("FlushStart", "FlushComplete"):
            self._flushed_ms.set_newest(engine, self.cluster.time.now_ms)
        else:
            self._process_compaction(engine, event)

    def _process_compaction(self, engine: _Engine, event: Event) -> None:
        level, running, failing = event.data["level"], self._running.get(engine, {}), self._failing.get(engine, set())
        if event.kind == "Start" and level in running:
            failing.add(level)
        elif event.kind != "Start":
            failing.discard(level)
        if event.kind == "Finish":
            running.pop(level, None)
        else:
            running[level] = self.cluster.time.now_ms
        for remembered, levels in ((self._running, running), (self._failing, failing)):
            if levels:
                remembered.set_newest(engine, levels)
            else:
                remembered.pop(engine, None)
        if event.kind != "Finish" and level not in failing:
            self.cases.end_condition(event.engine_subject)

    def _check_stall(self, engine: _Engine, event: Event) -> None:
        now_ms, files, allowed = self.cluster.time.now_ms, event.data["file_count"], event.data["threshold"]
        where, failing = self.cluster.engine_text(event), self._failing.get(engine, set())
        if files < allowed:
            is_worked_on = now_ms - self._flushed_ms.get(engine, -self.FLUSH_LASTS_MS) < self.FLUSH_LASTS_MS
            cause = f"and no flush runs. Level 0 is not the cause: it has {files} files, and {allowed} are allowed."
            detail, reason = f"Writes to {where} stall, {cause}", "no flush runs"
        else:
            running = self._running.get(engine, {}).items()
            is_worked_on = any(now_ms - ms < self.COMPACTION_LASTS_MS and level not in failing for level, ms in running)
            reason = "its compactions fail" if failing else "no compaction runs"
            detail = f"Writes to {where} stall: {files} files in level 0, {allowed} are allowed, and {reason}."
        if is_worked_on:
            self.cases.end_condition(event.engine_subject)
        else:
            self.cases.report_condition(
                event.engine_subject,
                detail,
                values={"reason": reason},
                witnesses=(event.node,),
                lapses_after_ms=self.STALL_LASTS_MS,
            )

    def process_node_end(self, node: int, why: str) -> None:
        super().process_node_end(node, why)
        if why != "disconnected":
            for remembered in (self._running, self._failing, self._flushed_ms):
                for engine in [each for each in remembered if each[0] == node]:
                    del remembered[engine]


class WritePressure(NodeRule):
    """High pressure alone is not a problem: real nodes report the share of writes in all operations, and report one
    half as high.
    """

    name = "write-pressure"
    severity = "warning"
    symbol = "limit"
    precedence = 25
    delays_engine = True
    wording = Wording(
        "{engine} [gets|get] more writes than [it|they] can store",
        "{engine} got more writes than [it|they] could store",
        rest="<write pressure is {pressure}|>",
        began="{engine} got more writes than [it|they] could store",
        over="the write pressure of {engine} fell, or [its|their] stalls ended",
    )
    advice = Guidance(
        "Reduce the writes to {engine}, or give [it|them] more disk bandwidth.",
        "Look at whether the compactions of {engine} kept up around {since}.",
        event_types="lsm,compaction",
    )
    opens_when = "An engine reports high write pressure for `after_s`, and its writes stall during this time."
    closes_when = (
        "The reported pressure is not high; or no stall, or no write pressure, is reported for 60 s; or the node"
        " disconnects, restarts, leaves or dies."
    )
    limitations = "Changes between two readings are not known."
    kinds = ("Lsm.WritePressureUpdate", "Lsm.L0Stall")
    inputs = ("Lsm.WritePressureUpdate",)
    thresholds = (after_s(30),)

    READING_LASTS_MS = 60_000

    def prepare_subjects(self) -> None:
        self._stalled_ms: Subjects[_Engine, int] = self.create_subjects("stalled_ms", tuple[_Engine, int])

    def is_idle(self, kinds: Container[str]) -> bool:
        """A pressure matters only after a stall, and a tenth of the events of a cluster are pressures."""
        stalled_ms = next(reversed(self._stalled_ms.values()), -self.READING_LASTS_MS)
        has_stalled = self.cluster.time.now_ms - stalled_ms < self.READING_LASTS_MS
        return not (has_stalled or self.cases or "Lsm.L0Stall" in kinds)

    def process_event(self, event: Event) -> None:
        engine, now_ms = (event.subject_node, event.shard), self.cluster.time.now_ms
        if event.kind == "L0Stall":
            self._stalled_ms.set_newest(engine, now_ms)
            return
        has_stalled = now_ms - self._stalled_ms.get(engine, -self.READING_LASTS_MS) < self.READING_LASTS_MS
        if not event.data["high"] or not has_stalled:
            self.cases.end_condition(event.engine_subject)
            return
        ratio = event.data["ratio"]  # NaN is null in JSON.
        at = "" if ratio is None else f", at {ratio:.0%}"
        self.cases.report_condition(
            event.engine_subject,
            f"Writes to {self.cluster.engine_text(event)} stall repeatedly, and its write pressure stays high{at}.",
            values={} if ratio is None else {"pressure": f"{ratio * 100:.0f} %"},
            witnesses=(event.node,),
            lapses_after_ms=self.READING_LASTS_MS,
        )
