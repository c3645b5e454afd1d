"""``GET /api/cluster`` and ``/api/state``: what is known about the cluster, now or at an earlier time.

``/api/cluster`` has the statuses of nodes and shards, with the daemon's verdicts. Their history is in memory.
``/api/state`` also has the newest event of each key. For an earlier time, ``PastStates`` computes these from the log.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import batched, compress
from typing import Any

from twisted.web.server import NOT_DONE_YET, Request

from vizd.diagnosis.verdicts.status import NodeStatus, ShardStatus, SubjectStatus, status_fields
from vizd.diagnosis.verdicts.status_history import Omission
from vizd.eventlog.interfaces import Trimmed
from vizd.eventlog.window import Position
from vizd.events.selection import IdSelection
from vizd.messages import statuses as declared
from vizd.schema.messages import named_schemas
from vizd.schema.openapi import Operation
from vizd.schema.shared import ALL_FORMATS
from vizd.state.newest.view import View
from vizd.stream.filter import Filter
from vizd.stream.position import position_to_text
from vizd.web.admission import Refused
from vizd.web.answer_limits import incomplete_fields
from vizd.web.api_endpoint import PacedEndpoint
from vizd.web.parts import DaemonParts
from vizd.web.query import AT, FILTER, FROM, TO, Query, instant, number
from vizd.web.read_slots import ReadSlots
from vizd.web.responses import PacedResponse, json_items, last_fields, with_fields, write_slices
from vizd.web.scheduling import Urgency
from vizd.web.sliced_endpoint import SlicedEndpoint

__all__ = ["ClusterEndpoint", "StateEndpoint"]

_VIEW_SLICES_PER_TURN = 8
"""How many results of ``View.slices`` make one slice of the answer. They take about 0.5 ms."""
_STATUSES_PER_SLICE = 200
_OMISSIONS_PER_SLICE = 20
_END_OF_TIME_MS = 2**64
"""The end of a range without ``to``. It is later than any time that a request can name."""
_FIRST_CHANGE_LIMIT = 2**52
"""This leaves as many numbers for the changes. Up to 2^53, JavaScript reads a number exactly."""

_AFTER = number(
    "after",
    "the `change` of an earlier answer: return only later changes, and ignore the range. If it is too old or of another"
    " log, the answer has all current statuses, and `truncated`",
)
_AROUND = replace(
    instant("around"),
    description="with `from`: if shards have changed very often, only their changes near this time and the newest ones",
)


class ClusterEndpoint(SlicedEndpoint):
    """Sends the statuses of nodes and shards, which contain their verdicts: those of one time, or their changes."""

    is_costly = False
    log_source = "cluster"
    operation = Operation(
        path="/api/cluster",
        name="cluster",
        summary="The status of each node and the leader of each shard, now or over time",
        parameters=(FROM, TO, _AFTER, _AROUND),
        schemas=named_schemas(declared.Cluster, declared.NodeStatus, declared.ShardStatus, formats=ALL_FORMATS),
    )

    def described_range(self, query: Query) -> tuple[int | None, int | None] | None:
        from_ms, to_ms = query.range_ms()
        if query[_AFTER] is not None or (from_ms is None and to_ms is None):
            return None
        return to_ms if from_ms is None else from_ms, to_ms

    def slices(self, query: Query) -> Iterator[bytes]:
        from_ms, to_ms = query.range_ms()
        after = query[_AFTER]
        around_ms = query[_AROUND]
        history = self.parts.status_history
        first_change = _first_change(self.parts.log.epoch)
        content: Iterable[Sequence[SubjectStatus] | Omission]
        fields: dict[str, Any] = {}
        if after is not None:
            changes = history.changed_since(after - first_change)
            if changes is None:
                changes = self.parts.statuses.newest()
                fields = {"truncated": True}
            content = [changes]
        elif from_ms is not None:
            content = history.between(from_ms, _END_OF_TIME_MS if to_ms is None else to_ms, around_ms)
            fields = self.parts.limits.at_field(to_ms) | incomplete_fields(from_ms, history.complete_from_ms)
        elif to_ms is not None:
            content = [history.at(to_ms)]
            fields = self.parts.limits.at_field(to_ms) | incomplete_fields(to_ms, history.complete_from_ms)
        else:
            content = [self.parts.statuses.newest()]
        return with_fields(fields, _cluster_slices(first_change + history.change_count, content))


def _first_change(epoch: bytes) -> int:
    """Return the ``change`` of a log that has no changes yet.

    Each log counts from another random number, so the ``change`` of one is far outside the numbers of another.
    """
    return int.from_bytes(epoch) % _FIRST_CHANGE_LIMIT


def _cluster_slices(change: int, content: Iterable[Sequence[SubjectStatus] | Omission]) -> Iterator[bytes]:
    yield b'{"change":%d,"statuses":[' % change
    count = 0
    omitted: list[dict[str, Any]] = []
    for part in content:
        if isinstance(part, Omission):
            omitted.append({"index": count} | part._asdict())
            # Unpacking took time. An empty slice ends the turn.
            yield b""
        elif part:
            if count:
                yield b","
            yield from _status_items(part)
            count += len(part)
    if omitted:
        yield b'],"omitted":['
        yield from json_items(omitted, _OMISSIONS_PER_SLICE)
    yield b"]}"


def _status_items(statuses: Iterable[SubjectStatus]) -> Iterator[bytes]:
    return json_items(map(status_fields, statuses), _STATUSES_PER_SLICE)


class StateEndpoint(PacedEndpoint[DaemonParts]):
    """Sends the state at one time: the newest event of each key, and the statuses of nodes and shards."""

    is_costly = True
    log_source = "state"
    operation = Operation(
        path="/api/state",
        name="state",
        summary="The newest event of each key, now or at an earlier time",
        parameters=(AT, *FILTER),
        schemas=named_schemas(declared.State),
        refusals=(410, 503),
    )

    def queue_of(self, request: Request) -> ReadSlots | None:
        at_ms = self.query(request)[AT]
        is_past = at_ms is not None and at_ms < (self.parts.log.head.end_ms or 0)
        return self.parts.past_states.slots if is_past else None

    def get(self, request: Request) -> int:
        query = self.query(request)
        requested_ms = query[AT]
        event_filter = query.filter()
        log = self.parts.log
        now_ms = self.parts.now_ms()
        if requested_ms is None or requested_ms >= now_ms:
            at_ms = now_ms
            position = log.head
        else:
            at_ms = requested_ms
            position = self._position_at(at_ms)
        if self.start_response(request):
            self.run_response(request, self._write_answer(request, at_ms, position, event_filter))
        return NOT_DONE_YET

    def _position_at(self, at_ms: int) -> Position:
        """Return the position after the last window that had ended at ``at_ms``.

        :raises Refused: 410: this time is before the log.
        """
        log = self.parts.log
        oldest_ms = log.oldest_start_ms
        if oldest_ms is None:
            return log.head
        # For a time before its first window, a log that was never trimmed would return the empty state.
        was_never_trimmed = log.oldest.seq == 0
        if was_never_trimmed and at_ms < oldest_ms:
            raise self._expired_error()
        try:
            return log.position_ended_by(at_ms)
        except Trimmed:
            raise self._expired_error() from None

    def _expired_error(self) -> Refused:
        log = self.parts.log
        # The oldest window can start shortly before the deleted one before it has ended. Name a time that would work.
        oldest_ms = max(log.oldest_start_ms or 0, log.oldest.end_ms or 0)
        return Refused(410, "gone", f"at: the log no longer contains this time: the oldest is {oldest_ms}")

    async def _write_answer(self, request: Request, at_ms: int, position: Position, event_filter: Filter) -> None:
        paced = PacedResponse(request, self.parts.read_scheduler, Urgency.ANSWER)
        try:
            view = await self.parts.past_states.view_at(position)
        except Trimmed:
            # The log has deleted the position meanwhile.
            paced.finish(self.send_refusal(request, self._expired_error()))
            return
        history = self.parts.status_history
        as_of_ms = view.as_of_ms or 0
        is_truncated = view.truncated or as_of_ms < history.complete_from_ms
        if view.position.seq == self.parts.log.head.seq:
            statuses = self.parts.statuses.newest()
        else:
            statuses = history.at(as_of_ms)
        position_text = position_to_text(self.parts.log.epoch, view.position)
        slices = _state_slices(view, at_ms, position_text, event_filter, statuses, is_truncated=is_truncated)
        fields = self.parts.limits.stale_field()
        if at_ms == self.query(request)[AT]:
            fields |= self.parts.limits.unknown_time_fields(described=(at_ms, at_ms))
        slices = with_fields(fields, slices)
        await write_slices(paced, slices)


def _state_slices(
    view: View,
    at_ms: int,
    position_text: str,
    event_filter: Filter,
    statuses: Sequence[SubjectStatus],
    *,
    is_truncated: bool,
) -> Iterator[bytes]:
    yield b'{"at":%d,"position":"%s","events":[' % (at_ms, position_text.encode())
    yield from _event_items(view, event_filter)
    yield b'],"nodes":['
    yield from _status_items(_node_statuses(statuses, event_filter.nodes))
    yield b'],"shards":['
    yield from _status_items(_shard_statuses(statuses, event_filter.shards))
    unknown = sorted(number for number, node in view.nodes.items() if not node.connected)
    yield b"]" + last_fields({"unknown": unknown, "truncated": is_truncated})


def _event_items(view: View, event_filter: Filter) -> Iterator[bytes]:
    """Yield the events of ``view`` that pass the filter, as the items of a JSON array."""
    separator = b""
    for next_slices in batched(view.slices(), _VIEW_SLICES_PER_TURN, strict=False):
        fragments: list[bytes] = []
        for entries in next_slices:
            # This runs for each event. A facet is what a filter tests, and ``matches`` has the result for each facet.
            are_matching = map(event_filter.matches.__getitem__, entries.facets)
            fragments += compress(entries.fragments, are_matching)
        if fragments:
            yield separator + b",".join(fragments)
            separator = b","
        else:
            # The search took time although it found nothing. An empty slice ends the turn.
            yield b""


def _node_statuses(statuses: Iterable[SubjectStatus], nodes: IdSelection) -> Iterator[NodeStatus]:
    """Yield the statuses of the selected nodes."""
    for status in statuses:
        if isinstance(status, NodeStatus) and nodes.passes([status.node]):
            yield status


def _shard_statuses(statuses: Iterable[SubjectStatus], shards: IdSelection) -> Iterator[ShardStatus]:
    """Yield the statuses of the selected shards."""
    for status in statuses:
        if isinstance(status, ShardStatus) and shards.passes([status.shard]):
            yield status
