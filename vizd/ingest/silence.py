"""Handles ``BeginSilence`` and ``EndSilences`` calls, in the gRPC thread.

A silence suppresses notifications during planned work. The calls store the request in the log, so that it holds for all
daemons and survives a restart. See ``docs/reference/grpc.md``, "Silences".
"""

import re
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

import grpc
from twisted.logger import Logger

from vizd.eventlog.window import SilenceRequest
from vizd.ingest.errors import StreamError, parse_request
from vizd.ingest.members import ClusterMember, find_member
from vizd.ingest.operator_marks import OperatorMarks
from vizd.state.silences import Silence, Silences
from vizd.wire.vizd_pb2 import BeginSilenceRequest, BeginSilenceResponse, EndSilencesResponse

__all__ = ["SilenceCalls"]

_logger = Logger("vizd.silence")

MIN_DURATION_MS = 1_000
"""A quiet log has one window a second, so a shorter silence would not end sooner."""
MAX_DURATION_MS = 7 * 24 * 3_600_000
"""A silence that somebody has forgotten ends after a week."""
MAX_NODES = 64
"""Of one silence: enough for a rack. Each summary lists them."""
MAX_REASON_CHARACTERS = 200
"""The reason is a part of one line on the page and in ``vizctl status``."""
_CONTROLS = re.compile("[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")
"""Control characters, line separators, and characters that change the direction of the text after them."""


class SilenceCalls:
    """The handlers of both methods."""

    def __init__(
        self,
        marks: OperatorMarks,
        list_members: Callable[[], Awaitable[Sequence[ClusterMember]]],
        list_silences: Callable[[], Awaitable[Sequence[Silence]]],
        check_name: Callable[[Any, str], None],
    ) -> None:
        """
        :param list_members: see ``ForgetCalls``.
        :param list_silences: the same for the silences that hold.
        :param check_name: see ``PublishCalls``.
        """
        self._marks = marks
        self._list_members = list_members
        self._list_silences = list_silences
        self._check_name = check_name

    async def begin_silence(self, request: bytes, context: Any) -> BeginSilenceResponse:
        """The handler of ``VizIngestService.BeginSilence``."""
        try:
            parsed = parse_request(BeginSilenceRequest, request)
            _check_limits(parsed)
            members = await self._select_members(parsed.nodes, context)
            nodes = tuple(member.publisher.node for member in members)
            silence = await self._begin(SilenceRequest(parsed.duration_ms, nodes, parsed.reason.strip()))
        except StreamError as why:
            await context.abort(grpc.StatusCode[why.code], why.details)
        labels = [member.label for member in members]
        _logger.info(
            "notifications about {subject} are silenced for {seconds} s at the request of {peer}, with the reason"
            " {reason!r}",
            subject=", ".join(labels) or "the whole cluster",
            seconds=parsed.duration_ms // 1_000,
            peer=context.peer(),
            reason=silence.reason,
        )
        return BeginSilenceResponse(nodes=nodes, labels=labels, from_ms=silence.from_ms, until_ms=silence.until_ms)

    async def end_silences(self, _request: bytes, context: Any) -> EndSilencesResponse:
        """The handler of ``VizIngestService.EndSilences``. Any certificate may call it, because it hides nothing."""
        try:
            count = len(await self._list_silences())
            # A duration of 0 ends all silences. It is stored even if this daemon knows none: another daemon may know a
            # silence that was missing in a keyframe.
            await self._marks.store(SilenceRequest(duration_ms=0).to_mark())
        except StreamError as why:
            await context.abort(grpc.StatusCode[why.code], why.details)
        _logger.info("all silences are ended at the request of {peer}", peer=context.peer())
        return EndSilencesResponse(count=count)

    async def _select_members(self, texts: Sequence[str], context: Any) -> list[ClusterMember]:
        """Return the members that ``texts`` name, each once, in the order of their numbers.

        :raises StreamError: a text names no single member, or the caller's certificate lacks the name of a node that
            the silence is for. Without texts, it is for all.
        """
        members = await self._list_members()
        named = {find_member(members, text) for text in texts}
        silenced = named if texts else members
        for member in silenced:
            if member.publisher.name:
                self._check_name(context, member.publisher.name)
        return sorted(named, key=lambda member: member.publisher.node)

    async def _begin(self, request: SilenceRequest) -> Silence:
        """Store a request, and return the silence that results from it."""
        # The fold applies the limit, because other daemons accept requests at the same time.
        await self._marks.store(request.to_mark())
        silences = await self._list_silences()
        for silence in silences:
            if silence.nodes == request.nodes:
                return silence
        if len(silences) >= Silences.MAX_SILENCES:
            raise StreamError(
                "RESOURCE_EXHAUSTED",
                f"{Silences.MAX_SILENCES} silences hold, which is the limit: end them, and name several nodes in one",
            )
        raise StreamError("ABORTED", "the silence was stored, and has already ended")


def _check_limits(request: BeginSilenceRequest) -> None:
    problem = _find_problem(request)
    if problem is not None:
        raise StreamError("INVALID_ARGUMENT", problem)


def _find_problem(request: BeginSilenceRequest) -> str | None:
    if not MIN_DURATION_MS <= request.duration_ms <= MAX_DURATION_MS:
        return f"the duration is {request.duration_ms:,} ms: a silence lasts from 1 s to 7 days"
    if len(request.nodes) > MAX_NODES:
        return f"{len(request.nodes):,} nodes are too many: name at most {MAX_NODES}, or none for the whole cluster"
    if len(request.reason) > MAX_REASON_CHARACTERS:
        return f"the reason has {len(request.reason):,} characters: use at most {MAX_REASON_CHARACTERS}"
    control = _CONTROLS.search(request.reason)
    if control:
        return f"the reason contains the control character {control[0]!a}: use one line of plain text"
    return None
