"""Pairs the starts and ends of flushes and compactions, and joins the reports of a stall. No other module does this.

NoriKV reports no failure of a flush or a compaction, and no end of a stall. These are inferred here, for the rules and
for ``vizd.diagnosis.engines``. A span is *open* while a further event may belong to it.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from copy import copy
from itertools import chain
from typing import Any, NamedTuple

import msgspec

from vizd.diagnosis.verdicts.event import Event, LogTime
from vizd.diagnosis.verdicts.event_time import event_time_ms
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.nodes.node_evidence import SILENCE_NOTICED_MS, Member
from vizd.diagnosis.verdicts.status import TALKING
from vizd.diagnosis.verdicts.storage.span import (
    COMPACTION,
    DONE,
    FAILED,
    FLUSH,
    LOST,
    RESTARTED,
    RUNNING,
    STALL,
    STOPPED,
    Engine,
    Outcome,
    Span,
    is_l0_stall,
)
from vizd.eventlog.window import Window
from vizd.events.facet import kind_table
from vizd.events.json_layout import without_milliseconds

__all__ = [
    "FLUSH_MS",
    "SPAN_KINDS",
    "STALL_LASTS_MS",
    "OpenSpan",
    "SpanChange",
    "Spans",
    "Trigger",
    "flush_limit_ms",
    "stall_indexes",
]

SPAN_KINDS = (
    "Lsm.FlushTriggered",
    "Lsm.FlushStart",
    "Lsm.FlushComplete",
    "Compaction.Start",
    "Compaction.Progress",
    "Compaction.Finish",
    "Shard.Cutover",
)
"""``Spans`` needs all events of these kinds, and those of ``stall_indexes``."""
STALL_LASTS_MS = 5_000
"""A stall is over when it was not reported again for this time."""
FLUSH_MS = 30_000
"""A flush has failed if it has not completed in this time, plus a second for each MiB of its memtable. The slowest
recorded flush, on an overloaded host, took about a second."""
_MIB = 1 << 20
_ASSUMED_MEMTABLE_BYTES = 30 * _MIB
"""A flush of unknown size gets twice the time of a small one."""
_MAX_LAG_MS = 30_000
"""A node whose messages lag has that much longer to report an end, up to this limit: a clock that was set back looks
like a lag, too."""
_MAX_CLOCK_STEP_MS = 10_000
"""If the timestamps put an end further than this into the future, the clock of its node was set meanwhile."""
_CLOSING_MS = 3_000
"""A former replica closes its engine within this time of a move."""
_STAYING_MS = 15_000
"""An engine that stays open shows that within this time of a move: it reports at least every 10 s."""
_MAX_OUTCOMES = 16
"""After this many outcomes, a span no longer follows the disconnects of a node that is flapping."""
_STALLS = kind_table(lambda kind: str(kind) == "Lsm.L0Stall")

Trigger = tuple[Engine, dict[str, Any]]
"""An engine, and the details of its next flush."""


class OpenSpan(msgspec.Struct, array_like=True, eq=False):
    """An open span, with what is needed to end it. Keyframes store it.

    :ivar start_ts: its start by the clock of its node, from which its duration is exact.
    :ivar reported_ms: when its newest event arrived.
    :ivar follows_unfinished: the previous span of its kind and level has not finished, and this one has shown no
        progress yet.
    :ivar is_doubted: its end may be missing, although its node has lost no events.
    :ivar is_overtaken: of a flush: one that started later has completed. Of a compaction: another one has
        started since its last event.
    :ivar seqnos: of a flush: how many writes it stores. It has fewer entries if they repeat keys.
    :ivar last_report: of a stall: its outcome if no further report follows.
    :ivar moved_ms: when a replica of its shard last moved, which may have been its own; 0 if none has.
    """

    span: Span
    start_ts: int
    reported_ms: int
    follows_unfinished: bool = False
    is_doubted: bool = False
    is_overtaken: bool = False
    seqnos: int = 0
    last_report: Outcome | None = None
    moved_ms: int = 0


class SpanChange(NamedTuple):
    """A flush or a compaction has had an event, or has a new outcome.

    :ivar event: the event of this span; ``None``: the outcome is inferred.
    :ivar follows_unfinished: see ``OpenSpan``.
    """

    span: Span
    event: Event | None
    follows_unfinished: bool


def flush_limit_ms(details: Mapping[str, Any]) -> int:
    """Return the time after which a flush with these ``Span.details`` has failed."""
    memtable_bytes: int = details.get("in_bytes", _ASSUMED_MEMTABLE_BYTES)
    return FLUSH_MS + memtable_bytes * 1_000 // _MIB


def stall_indexes(window: Window) -> set[int]:
    """Return the indexes of the stalls that can change a span. A node may report thousands a second.

    Of the reports that are equal except for the milliseconds of their time, these are the first and the last.
    """
    indexes = window.indexes_of(_STALLS)
    if not indexes:
        return set()
    keys = without_milliseconds(window.fragments_at(indexes))
    first = dict(zip(reversed(keys), reversed(indexes), strict=True))
    last = dict(zip(keys, indexes, strict=True))
    return {*first.values(), *last.values()}


class Spans:
    """The open spans of all engines.

    :ivar of_window: the changes in the current window, in order.
    :ivar closed: the spans that the current window has closed.
    :cvar MAX_OPEN: one for each engine of 10,240 shards, in about 20 MiB. Beyond it, an old one is closed.
    :cvar MAX_PER_ENGINE: the same for one engine, whose failed flushes stay open.
    """

    MAX_OPEN = 32_768
    MAX_PER_ENGINE = 32

    def __init__(self, time: LogTime, members: Members, reported_ms: Callable[[Engine], int]) -> None:
        """:param reported_ms: returns when an engine last had any event; 0 if that is not known."""
        self._reported_ms = reported_ms
        self.of_window: list[SpanChange] = []
        self.closed: list[Span] = []
        self._time = time
        self._members = members
        self._open: dict[Engine, list[OpenSpan]] = {}
        self._open_count = 0
        self._triggers: dict[Engine, dict[str, Any]] = {}

    def __iter__(self) -> Iterator[OpenSpan]:
        return chain.from_iterable(self._open.values())

    def of_engine(self, engine: Engine, kind: str) -> list[OpenSpan]:
        """Return the open spans of one kind, the oldest first. Callers must not change them."""
        return [opened for opened in self._open.get(engine, ()) if opened.span.kind == kind]

    def clear_changes(self) -> None:
        """Forget what the last window has changed."""
        self.of_window.clear()
        self.closed.clear()

    # Events.

    def process_event(self, event: Event) -> None:
        """Process a stall, or an event of one of ``SPAN_KINDS``."""
        # A restated start may be that of a span that is already open, or has ended long ago.
        if event.restated:
            return
        engine = event.engine
        match event.kind:
            case "FlushTriggered":
                self._remember_trigger(engine, event)
            case "FlushStart":
                self._start_flush(engine, event)
            case "FlushComplete":
                self._complete_flush(engine, event)
            case "L0Stall":
                self._report_stall(engine, event)
            case "Cutover":
                for opened in self:
                    if opened.span.shard == event.shard:
                        opened.moved_ms = self._time.now_ms
            case _:
                self._process_compaction(engine, event)

    def _remember_trigger(self, engine: Engine, event: Event) -> None:
        self._triggers[engine] = {"reason": event.data["reason"], "in_bytes": event.data["memtable_bytes"]}
        # The flush of an empty memtable does not start, so its trigger stays.
        if len(self._triggers) > self.MAX_OPEN:
            del self._triggers[next(iter(self._triggers))]

    def _start_flush(self, engine: Engine, event: Event) -> None:
        earlier = self.of_engine(engine, FLUSH)
        opened = self._start(FLUSH, event, self._triggers.pop(engine, {}))
        opened.follows_unfinished = bool(earlier) and not earlier[-1].is_overtaken
        # The limit keeps the number within 64 bits.
        opened.seqnos = min(max(0, event.data["seqno_max"] - event.data["seqno_min"] + 1), 2**63)
        self._note_change(opened, event)

    def _complete_flush(self, engine: Engine, event: Event) -> None:
        entries = event.data["entries"]
        flushes = self.of_engine(engine, FLUSH)
        # After a loss, this may be the end of a flush whose start is missing. It must not clear one that has failed.
        candidates = [each for each in flushes if each.span.end != FAILED or not self._may_lack_events(each)]
        opened = _completed_flush(candidates, entries)
        for earlier in flushes:
            if earlier is opened:
                break
            earlier.is_overtaken = True
        if opened is None:
            opened = self._start(FLUSH, event, {"start_unknown": True})
        self._finish(opened, event, {"out_bytes": event.data["bytes"], "entries": entries})

    def _process_compaction(self, engine: Engine, event: Event) -> None:
        data = event.data
        opened = next((each for each in self.of_engine(engine, COMPACTION) if each.span.level == data["level"]), None)
        if event.kind == "Start":
            self._start_compaction(event, previous=opened)
            return
        if opened is None:
            opened = self._start(COMPACTION, event, {"start_unknown": True})
        opened.follows_unfinished = False
        opened.is_overtaken = False
        if event.kind == "Finish":
            self._finish(opened, event, {"in_bytes": data["in_bytes"], "out_bytes": data["out_bytes"]})
        else:
            opened.reported_ms = self._time.now_ms
            self._note_change(opened, event)

    def _start_compaction(self, event: Event, previous: OpenSpan | None) -> None:
        # A level has one compaction at a time. So the previous one has failed, unless its end was lost.
        if previous is not None:
            end = LOST if self._may_lack_events(previous) else FAILED
            self._abandon(previous, end, self._time_in_span_ms(previous, event))
        # NoriKV runs the compactions of an engine in sequence.
        for earlier in self.of_engine(event.engine, COMPACTION):
            earlier.is_overtaken = True
        opened = self._start(COMPACTION, event, {})
        opened.follows_unfinished = previous is not None
        self._note_change(opened, event)

    def _report_stall(self, engine: Engine, event: Event) -> None:
        files = event.data["file_count"]
        threshold = event.data["threshold"]
        max_files = files
        opened = next(iter(self.of_engine(engine, STALL)), None)
        if opened is not None and opened.last_report is not None:
            # The reports of several stalls can arrive together, after a disconnect.
            last_report = opened.last_report
            pause_ms = self._time_in_span_ms(opened, event) - last_report.until_ms
            if pause_ms > STALL_LASTS_MS:
                self._end_stall(opened, last_report)
                opened = None
            else:
                max_files = max(files, last_report.details["max_file_count"])
        if opened is None:
            reason = "L0Files" if is_l0_stall(files, threshold) else "Memory"
            opened = self._start(STALL, event, {"reason": reason, "file_count": files, "threshold": threshold})
        opened.reported_ms = self._time.now_ms
        if opened.span.end == LOST:
            opened.span = opened.span.with_outcome(Outcome(self._time.now_ms, RUNNING, self._time.now_ms))
        until_ms = self._time_in_span_ms(opened, event)
        opened.last_report = Outcome(self._time.now_ms, RUNNING, until_ms, {"max_file_count": max_files})

    def _time_in_span_ms(self, opened: OpenSpan, event: Event) -> int:
        """Return the time of a later event of a span, by the clock of the log."""
        from_ms = opened.span.from_ms
        at_ms = from_ms + event.ts - opened.start_ts
        if from_ms <= at_ms <= self._time.now_ms + _MAX_CLOCK_STEP_MS:
            return at_ms
        return max(from_ms, event_time_ms(event, self._members, self._time.now_ms))

    # Ends that no event reports.

    def doubt(self, spans: Iterable[OpenSpan]) -> None:
        """Note that the ends of these spans may be missing for another reason than a failure."""
        for opened in spans:
            opened.is_doubted = True

    def process_restart(self, node: int, heard_ms: int) -> None:
        """Close the spans of a node whose previous process was last heard at ``heard_ms``."""
        for opened in [each for each in self if each.span.node == node]:
            self._abandon(opened, RESTARTED, heard_ms)
        self._triggers = {engine: details for engine, details in self._triggers.items() if engine[0] != node}

    def forget_all(self) -> None:
        """Close all spans, as of the time at which their nodes were last heard."""
        for opened in list(self):
            member = self._members.get(opened.span.node)
            self._abandon(opened, STOPPED, member.heard_ms if member else self._time.now_ms)
        self._triggers.clear()

    def process_second(self) -> None:
        """Infer what the passing of time shows about each span."""
        now_ms = self._time.now_ms
        for opened in list(self):
            member = self._members.evidence.get(opened.span.node)
            if opened.last_report is not None:
                self._check_stall(opened, opened.last_report, member)
            elif member is None:
                # Another node has published the events, or the node was forgotten.
                if opened.span.node in self._members.former:
                    self._abandon(opened, STOPPED, now_ms)
            elif member.stream != TALKING and (member.is_dead or member.has_left):
                self._abandon(opened, STOPPED, member.heard_ms)
            elif opened.span.end != FAILED:
                self._check_running(opened, member)

    def _check_stall(self, opened: OpenSpan, last_report: Outcome, member: Member | None) -> None:
        """End a stall, unless further reports may still wait in the buffer of its node."""
        now_ms = self._time.now_ms
        if member is None:
            is_over = now_ms - opened.reported_ms >= STALL_LASTS_MS
        elif member.stream == TALKING:
            heard_ms = max(member.heard_ms, now_ms - SILENCE_NOTICED_MS)
            is_over = not member.is_waiting and heard_ms - self._awaited_since_ms(opened, member) >= STALL_LASTS_MS
        else:
            is_over = len(opened.span.outcomes) >= _MAX_OUTCOMES
            if opened.span.end != LOST:
                opened.span = opened.span.with_outcome(Outcome(now_ms, LOST, last_report.until_ms, last_report.details))
        if is_over:
            self._end_stall(opened, last_report)

    def _check_running(self, opened: OpenSpan, member: Member) -> None:
        """Update the outcome of a flush or a compaction whose end may still arrive."""
        now_ms = self._time.now_ms
        is_flush = opened.span.kind == FLUSH
        is_overdue = member.stream == TALKING and self._is_overdue(opened, member)
        if is_overdue and self._may_lack_events(opened):
            if is_flush:
                self._abandon(opened, LOST, now_ms)
            else:
                # A compaction may take much longer, so it stays open.
                self._set_end(opened, LOST, now_ms)
        elif is_overdue and is_flush:
            self._set_end(opened, FAILED, now_ms)
        elif member.stream != TALKING:
            self._set_end(opened, LOST, member.heard_ms)
        elif len(opened.span.outcomes) < _MAX_OUTCOMES:
            self._set_end(opened, RUNNING, now_ms)

    def _is_overdue(self, opened: OpenSpan, member: Member) -> bool:
        """Return whether a flush would have ended. Only the time counts in which its end could have arrived."""
        is_move_undecided = self._may_have_moved(opened) and member.heard_ms < opened.moved_ms + _STAYING_MS
        if member.is_waiting or is_move_undecided:
            return False
        allowed_ms = flush_limit_ms(opened.span.details) + min(member.lag_ms, _MAX_LAG_MS)
        return member.heard_ms - self._awaited_since_ms(opened, member) >= allowed_ms

    def _awaited_since_ms(self, opened: OpenSpan, member: Member) -> int:
        """Return since when the next event of a span could have arrived."""
        return max(opened.reported_ms, member.stream_observed_from_ms(self._time), member.waited_ms)

    def _may_lack_events(self, opened: OpenSpan) -> bool:
        member = self._members.evidence.get(opened.span.node)
        has_lost = member is not None and member.lost_ms >= opened.span.from_ms
        return opened.is_doubted or has_lost or self._may_have_moved(opened)

    def _may_have_moved(self, opened: OpenSpan) -> bool:
        """Return whether the engine of a span has reported nothing since a move, as a former replica does."""
        return opened.moved_ms > 0 and self._reported_ms(opened.span.engine) <= opened.moved_ms + _CLOSING_MS

    # The table.

    def _start(self, kind: str, event: Event, details: dict[str, Any]) -> OpenSpan:
        now_ms = self._time.now_ms
        from_ms = event_time_ms(event, self._members, now_ms)
        span = Span(kind, event.subject_node, event.shard, event.data.get("level"), from_ms, now_ms, details)
        of_engine = self._open.get(span.engine, [])
        if len(of_engine) >= self.MAX_PER_ENGINE:
            self._abandon(of_engine[0], LOST, now_ms)
        elif self._open_count >= self.MAX_OPEN:
            self._abandon(next(iter(self)), LOST, now_ms)
        opened = OpenSpan(span, start_ts=event.ts, reported_ms=now_ms)
        self._add(opened)
        return opened

    def _add(self, opened: OpenSpan) -> None:
        self._open.setdefault(opened.span.engine, []).append(opened)
        self._open_count += 1

    def _note_change(self, opened: OpenSpan, event: Event | None) -> None:
        self.of_window.append(SpanChange(opened.span, event, opened.follows_unfinished))

    def _set_end(self, opened: OpenSpan, end: str, until_ms: int) -> None:
        span = opened.span
        if end != span.end:
            opened.span = span.with_outcome(Outcome(self._time.now_ms, end, max(until_ms, span.from_ms)))
            self._note_change(opened, None)

    def _finish(self, opened: OpenSpan, event: Event, details: dict[str, Any]) -> None:
        outcome = Outcome(self._time.now_ms, DONE, self._time_in_span_ms(opened, event), details)
        opened.span = opened.span.with_outcome(outcome)
        self._note_change(opened, event)
        self._close(opened)

    def _end_stall(self, opened: OpenSpan, last_report: Outcome) -> None:
        outcome = Outcome(self._time.now_ms, DONE, last_report.until_ms, last_report.details)
        opened.span = opened.span.with_outcome(outcome)
        self._close(opened)

    def _abandon(self, opened: OpenSpan, end: str, until_ms: int) -> None:
        """Close a span that gets no further event. One that has failed stays failed."""
        if opened.last_report is not None:
            self._end_stall(opened, opened.last_report)
            return
        if opened.span.end == LOST:
            until_ms = opened.span.outcomes[-1].until_ms
        if opened.span.end != FAILED:
            self._set_end(opened, end, until_ms)
        self._close(opened)

    def _close(self, opened: OpenSpan) -> None:
        engine = opened.span.engine
        self._open[engine].remove(opened)
        if not self._open[engine]:
            del self._open[engine]
        self._open_count -= 1
        self.closed.append(opened.span)

    # Keyframes.

    def rows(self) -> tuple[list[OpenSpan], list[Trigger]]:
        """Return copies of the open spans and of the triggers."""
        return list(map(copy, self)), list(self._triggers.items())

    def restore(self, spans: Iterable[OpenSpan], triggers: Iterable[Trigger]) -> None:
        """Restore a result of ``rows``."""
        for opened in spans:
            self._add(opened)
        self._triggers.update(triggers)


def _completed_flush(flushes: Sequence[OpenSpan], entries: int) -> OpenSpan | None:
    """Return the open flush of an engine that has completed with so many entries.

    The event does not name its start. Of the flushes that fit best, the newest is taken. With the oldest, each end
    after a failed flush would go to the start before its own, and the failure would never show.
    """

    def fit(flush: OpenSpan) -> tuple[bool, bool, bool]:
        is_expected = flush.span.end != FAILED and not flush.is_overtaken
        return is_expected, entries <= flush.seqnos, entries == flush.seqnos

    return max(reversed(flushes), key=fit, default=None)
