"""Rules about storage engines whose writes stall. An engine is the storage of one shard on one node.

An engine *flushes* its writes from memory to files in level 0, and *compactions* merge these into higher levels. If
either falls behind, the engine blocks further writes: it *stalls*.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from collections.abc import Container
from typing import NamedTuple

from vizd.diagnosis.findings.rule import Guidance, NodeRule, Subjects, Wording, after_s
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.shards.stalls import KEEPING_UP
from vizd.diagnosis.verdicts.storage.span import COMPACTION, DONE, FLUSH, Engine, Span, is_l0_stall, subject_of
from vizd.diagnosis.verdicts.storage.spans import STALL_LASTS_MS, OpenSpan, SpanChange

__all__ = ["StallWithoutCompaction", "WritePressure"]

_FLUSH_LASTS_MS = 10_000
"""An engine counts as flushing for this time after the start or the end of a flush."""
_COMPACTION_LASTS_MS = 600_000
"""A compaction counts as running for this time after its last event. It is long, because progress may be rare."""
_PRESSURE_LASTS_MS = 60_000
"""A finding about write pressure needs both a stall and a high pressure within this time."""
_NO_FLUSH = "no flush runs"
"""The reason of a stall that only a flush can end. Such a case is recognized by this text, also after a restart."""
_COUNTED_MS = 1_100
"""``Lsm.Operations`` counts the writes of about this time before it, or since the previous such event."""
_MAX_WAITING = 2**32
"""No count has more writes, so a higher number of waiting ones would change nothing."""
_MAX_DELAY_COUNTS = 4
"""An engine does not keep up if more writes wait than it ends in so many counts. Few begin while the clients wait."""
_KEEPS_UP_MS = 1_600
"""A count that has shown this holds until the next one is overdue."""
_SHORT_STALL_MS = 2_500
"""A stall that writes have ended within this time has only slowed them down. Seeing that takes up to two counts."""


class _Stall(NamedTuple):
    """What is known about a stall. Its times are by the clock of its node.

    :ivar ts: when it was first reported, and ``last_ts`` when last.
    :ivar has_count: the engine has counted writes since ``ts``.
    :ivar waiting: the writes of these counts that have begun and not ended.
    :ivar kept_up_ms: when a count last showed that the stall only delays the writes, by the time of the log.
    """

    ts: int
    has_count: bool = False
    last_ts: int = 0
    waiting: int = 0
    kept_up_ms: int = 0


class StallWithoutCompaction(NodeRule):
    """The writes of an engine stall, and nothing runs that would end the stall.

    If level 0 has too many files, a compaction ends the stall. Otherwise a flush ends it.
    """

    name = "stall-without-compaction"
    severity = "critical"
    symbol = "limit"
    traits = Traits(precedence=24, explains_shards=True, delays_engine=True)
    wording = Wording(
        title="{engine} [has|have] stopped taking writes",
        ended="{engine} took no writes",
        rest="<{reason}|>",
        began="{engine} stopped taking writes",
        over="a flush or compaction began for {engine}, or writes went on",
        expired="the last stall of {engine} was reported",
    )
    advice = Guidance(
        action="Check the free space and the errors of the [disk|disks] under {engine}.",
        check="Look for failed flushes and compactions of {engine} around {since}.",
        event_types="lsm,compaction",
    )
    opens_when = (
        "The writes of an engine stall for `after_s`, and nothing runs that would end the stall. If level 0 has at"
        " least 1.1 times as many files as its threshold, the engine needs a compaction. Otherwise it needs a flush,"
        f" which counts as running for {duration_text(_FLUSH_LASTS_MS)} after its start or end. A retry does not count"
        " as running. A flush is a retry if the previous flush has not finished, and a compaction if the previous one"
        " of its level has not. A compaction also stops counting when the engine starts another one, because NoriKV"
        " runs them one at a time. But any compaction counts as running once it reports further progress."
    )
    closes_when = (
        "The compaction that the engine needs starts; or the flush that it needs is running when it reports its next"
        " stall; or most writes of the engine end again, even if each is delayed by a few seconds; or no stall is"
        f" reported for {duration_text(STALL_LASTS_MS)}."
    )
    limitations = (
        "The daemon misses a running compaction that began before the start of its log and reports no progress. A"
        f" compaction counts as not running if nothing was reported about it for {duration_text(_COMPACTION_LASTS_MS)}."
        " The cause of a stall is not known if level 0 has few files. If no later write is counted, the finding can"
        " open after a short stall, because NoriKV reports a stall only when a client writes."
    )
    kinds = ("Lsm.L0Stall", "Lsm.Operations")
    inputs = ("Lsm.L0Stall", "Lsm.FlushTriggered", "Lsm.FlushStart", "Lsm.FlushComplete", "Lsm.WritePressureUpdate")
    thresholds = (after_s(5),)
    adds_up = True
    named_after_ms = 4_000
    stops_engine = True

    def prepare_subjects(self) -> None:
        self._flushed_ms: Subjects[Engine, int] = self.create_subjects("flushed_ms", tuple[Engine, int])
        """When each engine last reported a flush."""
        self._stalls: Subjects[Engine, _Stall] = self.create_subjects("stalls", tuple[Engine, _Stall])
        """The stalls for which the condition holds."""

    def is_idle(self, kinds: Container[str]) -> bool:
        return not self._stalls and "Lsm.L0Stall" not in kinds

    def process_span(self, change: SpanChange) -> None:
        span = change.span
        # A start after one that has not finished is only a further attempt.
        if change.event is None or (change.follows_unfinished and span.end != DONE):
            return
        if span.kind == FLUSH:
            self._flushed_ms.set_newest(span.engine, self.cluster.time.now_ms)
        elif span.end != DONE and not self._waits_for_flush(span):
            self.cases.end_condition(span.engine_subject)

    def _waits_for_flush(self, span: Span) -> bool:
        """Return whether the engine of a span has a stall that no compaction can end."""
        case = self.cases.get(span.engine_subject)
        return case is not None and case.values.get("reason") == _NO_FLUSH

    def process_event(self, event: Event) -> None:
        if event.kind == "L0Stall":
            self._process_stall(event)
        elif event.engine in self._stalls and not (event.restated or event.is_from_replaced_process):
            self._process_count(event, self._stalls[event.engine])

    def _process_count(self, event: Event, stall: _Stall) -> None:
        """End the stall of an engine if most writes end again. Silence shows nothing: the clients may be gone."""
        if event.ts < stall.ts:
            return
        begun = event.data["writes_begun"]
        ended = event.data["writes_ended"]
        waiting = min(max(0, stall.waiting + begun - ended), _MAX_WAITING)
        # A write that a stall has refused never ends. So the earlier ones count only while the stall is reported.
        unfinished = waiting if event.ts - stall.last_ts <= _COUNTED_MS else begun - ended
        # The first count after the start of a stall also has writes that ended before it.
        are_writes_later = stall.has_count or event.ts - stall.ts > _COUNTED_MS
        stall = stall._replace(has_count=True, waiting=waiting)
        keeps_up = ended >= KEEPING_UP * begun and 0 < waiting <= _MAX_DELAY_COUNTS * ended
        if are_writes_later and ended > max(0, unfinished):
            del self._stalls[event.engine]
            self._end_stall(event, is_harmless=event.ts - stall.ts <= _SHORT_STALL_MS)
        elif are_writes_later and keeps_up:
            # The stall stays known, so that a growing number of waiting writes still shows.
            self._stalls.set_newest(event.engine, stall._replace(kept_up_ms=self.cluster.time.now_ms))
            self._end_stall(event, is_harmless=True)
        else:
            self._stalls.set_newest(event.engine, stall)

    def _end_stall(self, event: Event, *, is_harmless: bool) -> None:
        subject = event.engine_subject
        if not is_harmless or self.cases.is_problem(subject):
            self.cases.end_condition(subject)
        else:
            # Otherwise the short stalls of an engine that writes all the time would add up.
            self.cases.close_case(subject, may_return=False)
            self.cases.forget_episodes(subject)

    def process_second(self) -> None:
        for engine in list(self._stalls):
            case = self.cases.get(subject_of(engine))
            has_kept_up = self.cluster.time.now_ms - self._stalls[engine].kept_up_ms < STALL_LASTS_MS
            if (case is None or case.ceased_ms is not None) and not has_kept_up:
                del self._stalls[engine]

    def _process_stall(self, event: Event) -> None:
        """Report the condition for a stalled engine, or end it if the flush or compaction that it needs is running."""
        engine = event.engine
        compactions = self.cluster.spans.of_engine(engine, COMPACTION)
        files = event.data["file_count"]
        allowed = event.data["threshold"]
        needs_flush = not is_l0_stall(files, allowed)
        is_worked_on = self._is_flushing(engine) if needs_flush else any(map(self._is_working, compactions))
        if is_worked_on:
            self.cases.end_condition(event.engine_subject)
            return
        stall = self._stalls.get(engine) or _Stall(event.ts)
        self._stalls.set_newest(engine, stall._replace(last_ts=event.ts))
        if self.cluster.time.now_ms - stall.kept_up_ms <= _KEEPS_UP_MS:
            return
        where = self.cluster.engine_text(event)
        if needs_flush:
            reason = _NO_FLUSH
            level_0 = f"Level 0 is not the cause: it has {files} files, and {allowed} are allowed."
            detail = f"Writes to {where} stall, and {reason}. {level_0}"
        else:
            is_failing = any(compaction.follows_unfinished for compaction in compactions)
            reason = "its compactions fail" if is_failing else "no compaction runs"
            detail = f"Writes to {where} stall: {files} files in level 0, {allowed} are allowed, and {reason}."
        self.cases.report_condition(
            event.engine_subject,
            detail,
            values={"reason": reason},
            witnesses=(event.node,),
            expires_after_ms=STALL_LASTS_MS,
        )

    def _is_working(self, compaction: OpenSpan) -> bool:
        is_recent = self.cluster.time.now_ms - compaction.reported_ms < _COMPACTION_LASTS_MS
        return is_recent and not (compaction.follows_unfinished or compaction.is_overtaken)

    def _is_flushing(self, engine: Engine) -> bool:
        flushed_ms = self._flushed_ms.get(engine)
        return flushed_ms is not None and self.cluster.time.now_ms - flushed_ms < _FLUSH_LASTS_MS

    def process_node_end(self, node: int, reason: str) -> None:
        super().process_node_end(node, reason)
        # After a disconnect the process may still run, so what is known about its flushes stays.
        if reason != "disconnected":
            for engine_node, shard in list(self._flushed_ms):
                if engine_node == node:
                    del self._flushed_ms[node, shard]


class WritePressure(NodeRule):
    """An engine gets more writes than it can store: its write pressure stays high, and its writes stall.

    High pressure alone is not a problem. The pressure that NoriKV reports is only the share of writes among all
    operations, and it calls a share of 50 % high.
    """

    name = "write-pressure"
    severity = "warning"
    symbol = "limit"
    traits = Traits(precedence=25, delays_engine=True)
    wording = Wording(
        title="{engine} [gets|get] more writes than [it|they] can store",
        ended="{engine} got more writes than [it|they] could store",
        rest="<write pressure is {pressure}|>",
        began="{engine} got more writes than [it|they] could store",
        over="the write pressure of {engine} fell, or [its|their] stalls ended",
    )
    advice = Guidance(
        action="Reduce the writes to {engine}, or give [it|them] more disk bandwidth.",
        check="Look at whether the compactions of {engine} kept up around {since}.",
        event_types="lsm,compaction",
    )
    opens_when = "An engine reports high write pressure for `after_s`, and its writes stall during this time."
    closes_when = (
        "The reported pressure is no longer high; or the engine reports no stall, or no write pressure, for"
        f" {duration_text(_PRESSURE_LASTS_MS)}."
    )
    limitations = "Changes between two readings are not known."
    kinds = ("Lsm.WritePressureUpdate", "Lsm.L0Stall")
    inputs = ("Lsm.WritePressureUpdate",)
    thresholds = (after_s(30),)

    def prepare_subjects(self) -> None:
        self._stalled_ms: Subjects[Engine, int] = self.create_subjects("stalled_ms", tuple[Engine, int])
        """When each engine last reported a stall, the most recent last."""

    def is_idle(self, kinds: Container[str]) -> bool:
        # A tenth of the events of a cluster report a write pressure, but these matter only after a stall.
        last_stall_ms = next(reversed(self._stalled_ms.values()), None)
        has_any_stalled = last_stall_ms is not None and self.cluster.time.now_ms - last_stall_ms < _PRESSURE_LASTS_MS
        return not (has_any_stalled or self.cases or "Lsm.L0Stall" in kinds)

    def process_event(self, event: Event) -> None:
        engine = event.engine
        now_ms = self.cluster.time.now_ms
        if event.kind == "L0Stall":
            self._stalled_ms.set_newest(engine, now_ms)
            return
        last_stall_ms = self._stalled_ms.get(engine)
        has_stalled = last_stall_ms is not None and now_ms - last_stall_ms < _PRESSURE_LASTS_MS
        if event.data["high"] and has_stalled:
            self._report_pressure(event)
        else:
            self.cases.end_condition(event.engine_subject)

    def _report_pressure(self, event: Event) -> None:
        problem = f"Writes to {self.cluster.engine_text(event)} have stalled, and its write pressure stays high"
        ratio = event.data["ratio"]
        # A node can send NaN, which is null in JSON.
        if ratio is None:
            detail = f"{problem}."
            values = {}
        else:
            detail = f"{problem}, at {ratio:.0%}."
            values = {"pressure": f"{ratio * 100:.0f} %"}
        self.cases.report_condition(
            event.engine_subject,
            detail,
            values=values,
            witnesses=(event.node,),
            expires_after_ms=_PRESSURE_LASTS_MS,
        )
