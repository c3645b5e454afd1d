"""``GET /api/check``: judges a run. ``vizd.diagnosis.runs`` has the logic, and this module reads and waits for it.

The marks of the range are read once. While conditions are pending, the answer gets a further line each second, so the
wait needs no second request, and no proxy takes it for a dead connection.
"""

from collections.abc import Iterable, Set
from typing import NamedTuple, cast

import msgspec
from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater
from twisted.web.server import NOT_DONE_YET, Request

from vizd.diagnosis.findings.finding import Finding
from vizd.diagnosis.runs.criteria import ALLOWABLE, Allowed, Criteria
from vizd.diagnosis.runs.judgement import Judgement, judge_run
from vizd.diagnosis.runs.missing_data import Recording
from vizd.diagnosis.runs.pending import MAX_WAIT_MS, Awaited
from vizd.diagnosis.runs.run import AFTERMATH_MS, Run, shutdown_ms
from vizd.diagnosis.verdicts.status import TALKING
from vizd.eventlog.window import ExcerptLimits, Position
from vizd.events.selection import split_list
from vizd.messages.runs import RunProblem, RunResult
from vizd.schema.messages import named_schemas
from vizd.schema.openapi import Operation, Parameter
from vizd.schema.schema import STRING, array, ref
from vizd.stream.gaps import pending_gap, start_gap
from vizd.stream.history import log_from_ms
from vizd.util.name_hints import name_hint
from vizd.web.admission import Refused
from vizd.web.api_endpoint import BUSY_RETRY_S, PacedEndpoint
from vizd.web.named_nodes import find_node
from vizd.web.parts import DaemonParts
from vizd.web.query import FROM, TO, InvalidParameter, choice, flag, number
from vizd.web.read_slots import ReadSlots
from vizd.web.responses import PacedResponse

__all__ = ["CheckEndpoint"]

MAX_RUNNING = 16
"""Each request can hold a connection for a minute, and most of those must stay free for other requests."""
_MAX_ALLOWED = 256
"""Each problem is compared with all of them."""
_PRESENT_MS = 250
"""An end that is at most this much before the request means now."""
_CLOCK_MARGIN_MS = 1_000
"""An end that is at most this much after it does, too."""
_POLL_S = 1.0
_EXCERPT_LIMITS = ExcerptLimits(needs_events=False)


def _parse_allowed(text: str | None) -> list[tuple[str, str | None]]:
    """Return each rule, with the node after its colon."""
    items = split_list(text)
    if len(items) > _MAX_ALLOWED:
        raise InvalidParameter(f"allow: these are {len(items):,}; give at most {_MAX_ALLOWED}")
    allowed = []
    for item in items:
        rule, colon, node = item.partition(":")
        if rule not in ALLOWABLE:
            raise InvalidParameter(f"allow: there is no rule {rule[:40]!r}: {name_hint(rule, ALLOWABLE)}")
        allowed.append((rule, node if colon else None))
    return allowed


_ALLOW = Parameter(
    "allow",
    array(STRING) | {"maxItems": _MAX_ALLOWED},
    "the rules whose findings are excepted, each as `RULE` or `RULE:NODE`",
    _parse_allowed,
)
_FAIL_ON = choice("fail_on", ("warning", "critical"), "the lowest severity that fails the run; default: `warning`")
_EXPECT_NODES = number("expect_nodes", "at least so many nodes must send events; default: 1", minimum=1)
_IGNORE_SHUTDOWN = flag("ignore_shutdown", "end the range before all nodes end or leave within 5 s")


class _Question(NamedTuple):
    from_ms: int | None
    to_ms: int | None
    criteria: Criteria
    ignores_shutdown: bool


class CheckEndpoint(PacedEndpoint[DaemonParts]):
    """Says whether anything went wrong in a time range."""

    is_costly = True
    # The lines must not wait in a compressor.
    is_compressed = False
    log_source = "history"
    operation = Operation(
        path="/api/check",
        name="check",
        summary="The problems of a time range, for a CI job",
        parameters=(FROM, TO, _FAIL_ON, _ALLOW, _EXPECT_NODES, _IGNORE_SHUTDOWN),
        schemas=named_schemas(RunResult),
        content={"application/x-ndjson": {"schema": STRING, "x-item-schema": ref("RunResult")}},
        refusals=(404, 503),
    )

    def __init__(self, parts: DaemonParts) -> None:
        super().__init__(parts)
        self._running_count = 0

    def queue_of(self, request: Request) -> ReadSlots:
        return self.parts.read_slots

    def get(self, request: Request) -> int:
        query = self.query(request)
        statuses = self.parts.statuses
        allowed = (Allowed(rule, None if node is None else find_node(statuses, node)) for rule, node in query[_ALLOW])
        criteria = Criteria(query[_FAIL_ON] or "warning", frozenset(allowed), query[_EXPECT_NODES] or 1)
        question = _Question(*query.range_ms(), criteria, query[_IGNORE_SHUTDOWN])
        if self._running_count >= MAX_RUNNING:
            raise Refused(503, "busy", f"{MAX_RUNNING} runs are being judged", BUSY_RETRY_S)
        if self.start_response(request, b"application/x-ndjson"):
            request.setHeader(b"X-Accel-Buffering", b"no")  # Otherwise nginx holds the lines back.
            self.run_response(request, self._write_answer(request, question))
        return NOT_DONE_YET

    async def _write_answer(self, request: Request, question: _Question) -> None:
        paced = PacedResponse(request, self.parts.read_scheduler)
        self._running_count += 1
        try:
            now_ms = self.parts.now_ms()
            await self.parts.open_ranges.wait(min(now_ms, now_ms if question.to_ms is None else question.to_ms))
            await _Check(self.parts, question, now_ms).write(paced)
        finally:
            self._running_count -= 1


class _Check:
    """One request. The log has the windows before ``now_ms``, unless it stalls."""

    def __init__(self, parts: DaemonParts, question: _Question, now_ms: int) -> None:
        log = parts.log
        cluster = parts.insight.cluster
        asked_to_ms = now_ms if question.to_ms is None else question.to_ms
        ends_now = asked_to_ms >= now_ms - (0 if parts.file else _PRESENT_MS)
        # The verdicts of a window are dated at its end, which can be after the request.
        to_ms = max(now_ms, cluster.time.now_ms) if ends_now else asked_to_ms
        began_ms = shutdown_ms(cluster, to_ms) if question.ignores_shutdown else None
        if began_ms is not None:
            to_ms = began_ms - 1
        from_ms = min(question.from_ms or 0, to_ms)
        stored_to_ms = min(to_ms, now_ms)
        gaps = (
            start_gap(log, from_ms, to_ms, now_ms),
            pending_gap(from_ms, stored_to_ms, parts.open_ranges.pending_from_ms(stored_to_ms)),
        )

        self._parts = parts
        self._criteria = question.criteria
        self._position = log.position_before_ms(from_ms)
        self._run = Run(
            from_ms=from_ms or min(log_from_ms(log, now_ms), to_ms),
            to_ms=to_ms,
            last_seq=log.position_before_ms(to_ms).seq,
            statuses=cluster.history.at(to_ms),
            is_shut_down=began_ms is not None,
        )
        self._recording = Recording(
            gaps=[gap for gap in gaps if gap],
            unrecorded=parts.limits.unrecorded(max(from_ms, log_from_ms(log, now_ms)), to_ms),
            stale=parts.present.stale,
            file=parts.file,
            ends_in_future=asked_to_ms > now_ms + _CLOCK_MARGIN_MS,
        )
        can_wait = parts.file is None and began_ms is None
        self._awaited = Awaited(self._run, parts.insight, self._criteria) if can_wait and ends_now else None
        is_any_up = any(status.stream == TALKING for status in self._run.nodes)
        # After that time, the log itself shows whether a node was frozen.
        self._needs_roll_call = can_wait and is_any_up and now_ms < to_ms + AFTERMATH_MS

    async def write(self, paced: PacedResponse) -> None:
        """Write the whole answer."""
        parts = self._parts
        reactor = parts.read_scheduler.reactor
        deadline_s = reactor.seconds() + MAX_WAIT_MS / 1_000
        if self._needs_roll_call:
            self._run.heard = await self._hold_roll_call()
        await self._take_turns(parts.storage.pending_steps)
        while True:
            await self._read_new_windows()
            judgement = self._judge(has_timed_out=reactor.seconds() >= deadline_s)
            paced.write(msgspec.json.encode(self._result(judgement)) + b"\n")
            if not judgement.pending:
                break
            await deferLater(reactor, _POLL_S)
            await paced.wait_until_ready()
        paced.finish()

    def _hold_roll_call(self) -> Deferred[Set[int]]:
        # The roll call goes on if the client disconnects. With a canceller, its late result would be an error.
        heard = Deferred[Set[int]]()
        self._parts.ask_about_stops(lambda answers: heard.callback(answers.heard))
        return heard

    async def _take_turns(self, steps: Iterable[None]) -> None:
        for _ in steps:
            async with self._parts.read_slots.hold(self._parts.read_scheduler):
                pass

    async def _read_new_windows(self) -> None:
        log = self._parts.log
        processes = self._run.processes
        stop = log.head if self._awaited else log.position_before_ms(self._run.to_ms + AFTERMATH_MS)
        while self._position.seq < stop.seq:
            async with self._parts.read_slots.hold(self._parts.read_scheduler):
                await self._read_excerpt(stop)
        await self._take_turns(processes.read_statuses(self._parts.status_history))

    async def _read_excerpt(self, stop: Position) -> None:
        excerpt = await self._parts.log.read_excerpt(self._position, stop, lambda _: True, _EXCERPT_LIMITS)
        self._position = excerpt.position
        if excerpt.gap and (excerpt.gap.from_ms or 0) < self._run.to_ms:
            self._recording.gaps.append(excerpt.gap)
        for window in excerpt.windows:
            self._run.processes.add_marks(window.start_ms, window.end_ms, window.marks)

    def _judge(self, *, has_timed_out: bool) -> Judgement:
        if self._awaited:
            self._awaited.update()
        return judge_run(
            self._run,
            self._recording,
            self._criteria,
            insight=self._parts.insight,
            storage=self._parts.storage,
            incidents=self._parts.incidents,
            awaited=self._awaited,
            has_timed_out=has_timed_out,
        )

    def _result(self, judgement: Judgement) -> RunResult:
        return RunResult(
            from_ms=self._run.from_ms,
            to_ms=self._run.to_ms,
            nodes=len(self._run.processes.senders),
            problems=list(map(_problem_fields, judgement.problems)),
            tolerated=list(map(_problem_fields, judgement.tolerated)),
            doubts=judgement.doubts,
            pending=judgement.pending,
        )


def _problem_fields(problem: Finding) -> RunProblem:
    return cast(RunProblem, {name: getattr(problem, name) for name in RunProblem.__annotations__})
