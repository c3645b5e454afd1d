"""Handles ``BeginSilence`` and ``EndSilences`` calls, in the gRPC thread.

A silence suppresses notifications during planned work. The calls store the request in the log, so that it holds for all
daemons and survives a restart. See ``docs/reference/grpc.md``, "Silences".
"""

import re
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from twisted.logger import Logger

from vizd.eventlog.marks import SilenceRequest
from vizd.ingest.errors import CallError
from vizd.ingest.members import ClusterMember, find_member
from vizd.ingest.operator_marks import OperatorMarks
from vizd.state.silences import Silence, Silences
from vizd.util.time_units import DAY_MS
from vizd.wire.vizd_pb2 import BeginSilenceRequest, BeginSilenceResponse, EndSilencesRequest, EndSilencesResponse

__all__ = ["SilenceCalls"]

_logger = Logger("vizd.silence")

MIN_DURATION_MS = 1_000
"""A quiet log has one window a second, so a shorter silence would not end sooner."""
MAX_DURATION_MS = 7 * DAY_MS
"""Even a silence that somebody has forgotten has to end."""
MAX_NODES = 64
"""The nodes of one silence: enough for a rack. There is a limit because each summary of the cluster lists them."""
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
        :param marks: stores the requests.
        :param list_members: returns the members as of the newest stored window. It raises ``CallError`` while the log
            stores nothing.
        :param list_silences: the same for the silences that have not ended.
        :param check_name: called with the context of the call and the name of a node. It raises ``CallError`` if the
            caller's certificate is not for this node.
        """
        self._marks = marks
        self._list_members = list_members
        self._list_silences = list_silences
        self._check_name = check_name

    async def begin_silence(self, request: BeginSilenceRequest, context: Any) -> BeginSilenceResponse:
        """Start a silence, and answer when it is stored.

        :raises CallError: the request is invalid, the caller may not silence its nodes, or it has not taken effect.
        """
        problem = _find_problem(request)
        if problem is not None:
            raise CallError("INVALID_ARGUMENT", problem)
        members = await self._select_members(request.nodes, context)
        nodes = tuple(member.publisher.node for member in members)
        silence = await self._store_silence(SilenceRequest(request.duration_ms, nodes, request.reason.strip()))
        labels = [member.label for member in members]
        _logger.info(
            "notifications about {subject} are silenced for {seconds} s at the request of {peer}, with the reason"
            " {reason!r}",
            subject=", ".join(labels) or "the whole cluster",
            seconds=request.duration_ms // 1_000,
            peer=context.peer(),
            reason=silence.reason,
        )
        return BeginSilenceResponse(nodes=nodes, labels=labels, from_ms=silence.from_ms, until_ms=silence.until_ms)

    async def end_silences(self, _request: EndSilencesRequest, context: Any) -> EndSilencesResponse:
        """End all silences, and answer when this is stored. No name is checked, because this suppresses nothing.

        :raises CallError: the log can't store the request.
        """
        count = len(await self._list_silences())
        # A duration of 0 ends all silences. It is stored even if this daemon knows none: it may have started from a
        # saved state that lacks a silence which another daemon knows.
        await self._marks.store(SilenceRequest(duration_ms=0).to_mark())
        _logger.info("all silences are ended at the request of {peer}", peer=context.peer())
        return EndSilencesResponse(count=count)

    async def _select_members(self, texts: Sequence[str], context: Any) -> list[ClusterMember]:
        """Return the members that ``texts`` name, each once, in the order of their numbers.

        :raises CallError: a text names no single member, or the caller's certificate lacks the name of a node that
            the silence is for. Without texts, it is for all.
        """
        members = await self._list_members()
        named = {find_member(members, text) for text in texts}
        silenced = named if texts else members
        for member in silenced:
            # Without a known name, there is nothing to compare with the certificate.
            if member.publisher.name:
                self._check_name(context, member.publisher.name)
        return sorted(named, key=lambda member: member.publisher.node)

    async def _store_silence(self, request: SilenceRequest) -> Silence:
        """Store a request, and return the silence that results from it.

        :raises CallError: it was not stored, there are too many silences, or it has already ended.
        """
        # Other daemons accept requests at the same time. So only the order in the log decides which exceed the limit.
        await self._marks.store(request.to_mark())
        silences = await self._list_silences()
        for silence in silences:
            if silence.nodes == request.nodes:
                return silence
        if len(silences) >= Silences.MAX_SILENCES:
            raise CallError(
                "RESOURCE_EXHAUSTED",
                f"{Silences.MAX_SILENCES} silences hold, which is the limit: end them, and name several nodes in one",
            )
        raise CallError("ABORTED", "the silence was stored, and has already ended")


def _find_problem(request: BeginSilenceRequest) -> str | None:
    """Return which limit a request exceeds, as a message for the operator; ``None`` if it is within all."""
    if not MIN_DURATION_MS <= request.duration_ms <= MAX_DURATION_MS:
        allowed = f"from {MIN_DURATION_MS // 1_000} s to {MAX_DURATION_MS // DAY_MS} days"
        return f"the duration is {request.duration_ms:,} ms: a silence lasts {allowed}"
    if len(request.nodes) > MAX_NODES:
        return f"{len(request.nodes):,} nodes are too many: name at most {MAX_NODES}, or none for the whole cluster"
    if len(request.reason) > MAX_REASON_CHARACTERS:
        return f"the reason has {len(request.reason):,} characters: use at most {MAX_REASON_CHARACTERS}"
    control = _CONTROLS.search(request.reason)
    if control:
        return f"the reason contains the control character {control[0]!a}: use one line of plain text"
    return None
