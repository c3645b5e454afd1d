"""Starts, plans and ends silences."""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from twisted.logger import Logger

from vizd.actions.checks import check_duration, checked_text
from vizd.actions.errors import ActionError, Reason
from vizd.actions.members import ClusterMember, find_member
from vizd.actions.store import Caller, RequestStore, new_request_id
from vizd.eventlog.requests import BeginSilence, EndSilences
from vizd.state.silences import Silence, Silences
from vizd.util.time_units import DAY_MS, duration_text

__all__ = ["MAX_NODES", "BegunSilence", "SilenceActions"]

_logger = Logger("vizd.silence")

MAX_NODES = 64
"""The nodes of one silence: enough for a rack. There is a limit because each summary of the cluster lists them."""
MAX_AHEAD_MS = 30 * DAY_MS
"""A planned silence takes one of the few places until it has ended."""
MAX_BEHIND_MS = 60_000
"""A start up to this long ago means "now" by another clock. An earlier one is a mistake, such as seconds for ms."""


class BegunSilence(NamedTuple):
    """A new silence, and the one that it has replaced."""

    silence: Silence
    replaced: Silence | None


class SilenceActions:
    """Each method raises ``ActionError`` if it fails."""

    def __init__(
        self,
        store: RequestStore,
        silences: Silences,
        list_members: Callable[[], Sequence[ClusterMember]],
        now_ms: Callable[[], int],
    ) -> None:
        """:param now_ms: returns the present, in the time of the log."""
        self._store = store
        self._silences = silences
        self._list_members = list_members
        self._now_ms = now_ms

    def select_members(self, texts: Sequence[str | int]) -> list[ClusterMember]:
        """Return the members that ``texts`` name, each once, in the order of their numbers."""
        if len(texts) > MAX_NODES:
            problem = f"{len(texts):,} nodes are too many: name at most {MAX_NODES}, or none for the whole cluster"
            raise ActionError(Reason.INVALID, problem)
        self._store.check_storing()
        members = self._list_members()
        named = {find_member(members, text) for text in texts}
        return sorted(named, key=lambda member: member.publisher.node)

    async def begin(
        self,
        caller: Caller,
        members: Sequence[ClusterMember],
        duration_ms: int,
        reason: str,
        from_ms: int | None = None,
    ) -> BegunSilence:
        """Start or plan a silence.

        :param members: a result of ``select_members``; empty: the whole cluster.
        """
        check_duration(duration_ms, "a silence")
        if from_ms is not None:
            self._check_start(from_ms)
        request = BeginSilence(
            id=new_request_id(),
            by=caller.name,
            duration_ms=duration_ms,
            nodes=tuple(member.publisher.node for member in members),
            reason=checked_text(reason, "reason"),
            from_ms=from_ms,
        )
        await self._store.store(request, caller)

        # Other daemons accept requests at the same time. So only the order in the log decides which exceed the limit.
        silence = self._silences.find(request.id)
        if silence is None:
            limit = f"{Silences.MAX_SILENCES} silences are active or planned, which is the limit"
            raise ActionError(Reason.TOO_MANY, f"{limit}: end some, and name several nodes in one")
        _logger.info(
            "notifications about {subject} are silenced for {seconds} s{start} at the request of {peer}, with the"
            " reason {reason!r}; the silence is {id}",
            subject=", ".join(member.label for member in members) or "the whole cluster",
            seconds=duration_ms // 1_000,
            start=f", starting in {duration_text(silence.from_ms - self._now_ms())}," if silence.is_planned else "",
            peer=str(caller),
            reason=silence.reason,
            id=silence.id,
        )
        # A planned silence that has started can be the second active one of its owner for these nodes.
        replaced = max(self._silences.ended_by(request.id), key=lambda each: each.until_ms, default=None)
        return BegunSilence(silence, replaced)

    def _check_start(self, from_ms: int) -> None:
        ahead_ms = from_ms - self._now_ms()
        if ahead_ms < -MAX_BEHIND_MS:
            problem = f"the start is {duration_text(-ahead_ms)} in the past"
        elif ahead_ms > MAX_AHEAD_MS:
            problem = f"the start is more than {MAX_AHEAD_MS // DAY_MS} days ahead"
        else:
            return
        advice = f"give a time within the next {MAX_AHEAD_MS // DAY_MS} days (from_ms is Unix time in ms), or none"
        raise ActionError(Reason.INVALID, f"{problem}: {advice}")

    async def end(self, caller: Caller, silence_id: str) -> Silence:
        """End an active or planned silence, whoever owns it, and return it."""
        problem = (
            f"there is no active or planned silence {silence_id[:80]!r}: it is over or was replaced, or the id is wrong"
        )
        # The id is not checked first: another daemon may have stored the silence a moment ago.
        ended = await self._store_end(caller, silence_id[:80])
        if not ended:
            raise ActionError(Reason.NOT_FOUND, problem)
        _logger.info("the silence {id} is ended at the request of {peer}", id=silence_id, peer=str(caller))
        return ended[0]

    async def end_all(self, caller: Caller) -> list[Silence]:
        """End all active and planned silences, and return them."""
        # It is stored even if this daemon knows none: it may have started from a keyframe that lacks one.
        ended = await self._store_end(caller, silence_id=None)
        _logger.info("all silences are ended at the request of {peer}", peer=str(caller))
        return ended

    async def _store_end(self, caller: Caller, silence_id: str | None) -> list[Silence]:
        request = EndSilences(id=new_request_id(), by=caller.name, silence_id=silence_id)
        await self._store.store(request, caller)
        return self._silences.ended_by(request.id)
