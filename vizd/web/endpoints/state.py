"""``GET /api/state`` and ``/api/cluster``: the newest events, and the verdicts, now or at an earlier time."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import compress, islice

from twisted.web.server import NOT_DONE_YET, Request

from vizd.eventlog.window import Position
from vizd.schema.messages import schema_of
from vizd.schema.openapi import Operation
from vizd.schema.schema import BOOLEAN, COUNT, MS, POSITION, U32, array, object_with, ref, with_description
from vizd.state.newest.view import View
from vizd.stream.encoding import JSON
from vizd.stream.filter import Filter
from vizd.stream.position import position_to_text
from vizd.verdicts.status import NodeStatus, ShardStatus, SubjectStatus, status_fields
from vizd.web.admission import Refused
from vizd.web.query import AT, FILTER, FROM, OUTSIDE, STALE, TO, Query, number
from vizd.web.responses import PacedEndpoint, PacedResponse, SlicedEndpoint, json_items, with_fields, write_slices
from vizd.web.scheduling import Urgency

__all__ = ["StateEndpoint", "ClusterEndpoint"]

_AFTER = number("after", "a `change`: return only later changes, and ignore the range")


class ClusterEndpoint(SlicedEndpoint):
    """See ``docs/reference/http.md``, "Nodes and leaders"."""

    log_source = "cluster"
    operation = Operation(
        "/api/cluster",
        "cluster",
        "The status of each node and the leader of each shard, now or over time",
        (FROM, TO, _AFTER),
        {
            "Cluster": object_with(
                {
                    "change": with_description(COUNT, "the number of the newest change, for `after`"),
                    "statuses": with_description(
                        array({"oneOf": [ref("NodeStatus"), ref("ShardStatus")]}),
                        "in order: a later item replaces earlier items of the same node or shard",
                    ),
                },
                STALE | OUTSIDE,
            ),
            "NodeStatus": schema_of(NodeStatus),
            "ShardStatus": schema_of(ShardStatus),
        },
    )

    def slices(self, query: Query) -> Iterator[bytes]:
        (from_ms, to_ms), after = query.range_ms(), query[_AFTER]
        return self._answer_slices(self.parts.statuses.change_count, self._select_statuses(from_ms, to_ms, after))

    def _select_statuses(self, from_ms: int | None, to_ms: int | None, after: int | None) -> Sequence[SubjectStatus]:
        statuses = self.parts.statuses
        if after is not None:
            return statuses.changed_since(after)
        if from_ms is None:
            return statuses.newest() if to_ms is None else statuses.at(to_ms)
        known, changes = statuses.between(from_ms, 2**64 if to_ms is None else to_ms)
        return known + changes

    @staticmethod
    def _answer_slices(change: int, statuses: Sequence[SubjectStatus]) -> Iterator[bytes]:
        yield b'{"change":%d,"statuses":[' % change
        yield from _status_items(statuses)
        yield b"]}"


def _status_items(statuses: Iterable[SubjectStatus]) -> Iterator[bytes]:
    return json_items(map(status_fields, statuses), 200)


MAX_PENDING_STATES = 8
"""Requests for past states, of all clients together. Further ones are answered with 503."""
RETRY_AFTER_S = 1
SLICES_PER_ITERATION = 8
"""Of up to 512 entries each, written in one reactor iteration: about 0.5 ms."""


class StateEndpoint(PacedEndpoint):
    """See ``docs/reference/http.md``, "State at a time"."""

    log_source = "state"
    operation = Operation(
        "/api/state",
        "state",
        "The newest event of each key, now or at an earlier time",
        (AT, *FILTER),
        {
            "State": object_with(
                {
                    "at": MS,
                    "position": POSITION,
                    "events": array(ref("Event")),
                    "nodes": with_description(array(ref("NodeStatus")), "the status of each node"),
                    "shards": with_description(array(ref("ShardStatus")), "the leader of each shard"),
                    "unknown": with_description(array(U32), "nodes that had no open stream at that time"),
                    "truncated": BOOLEAN,
                },
                STALE,
                description="the newest event of each key",
            ),
        },
        refusals=("410", "503"),
    )

    def get(self, request: Request) -> int:
        query = self.query(request)
        asked_ms, by = query[AT], query.filter()
        now_ms = self.parts.now_ms()
        at_ms = now_ms if asked_ms is None else min(asked_ms, now_ms)
        position = self.parts.log.head if at_ms == now_ms else self._position_at(at_ms)
        if position != self.parts.log.head and self.parts.past_states.pending_count >= MAX_PENDING_STATES:
            raise Refused(
                503, "busy", f"{MAX_PENDING_STATES} requests for past states are waiting: try again", RETRY_AFTER_S
            )
        if self.start_response(request):
            self.run_response(request, self._write_answer(request, at_ms, position, by))
        return NOT_DONE_YET

    def _position_at(self, at_ms: int) -> Position:
        """Return the position after the last window that had ended at ``at_ms``."""
        oldest_ms = self.parts.log.oldest_start_ms
        if oldest_ms is None:
            return self.parts.log.head
        if at_ms < oldest_ms and not self.parts.log.oldest.seq:
            raise self._expired_error()
        try:
            return self.parts.log.position_ended_by(at_ms)
        except LookupError:
            raise self._expired_error() from None

    def _expired_error(self) -> Refused:
        log = self.parts.log
        # A window may begin shortly before the previous one has ended.
        oldest_ms = max(log.oldest_start_ms or 0, log.oldest.end_ms or 0)
        return Refused(410, "gone", f"at: the log no longer contains this time: the oldest is {oldest_ms}")

    async def _write_answer(self, request: Request, at_ms: int, position: Position, event_filter: Filter) -> None:
        try:
            view = await self.parts.past_states.view_at(position)
        except LookupError:  # Deleted from the log meanwhile.
            request.write(self._send_refusal(request, self._expired_error()))
            request.finish()
            return
        text = position_to_text(self.parts.log.epoch, view.position)
        is_newest = view.position.seq == self.parts.log.head.seq
        statuses = self.parts.statuses.newest() if is_newest else self.parts.statuses.at(view.as_of_ms or 0)
        slices = with_fields(self.parts.stale_field(), _slices(view, at_ms, text, event_filter, statuses))
        await write_slices(PacedResponse(request, self.parts.read_scheduler, Urgency.ANSWER), slices)


def _slices(
    view: View, at_ms: int, position: str, event_filter: Filter, statuses: Sequence[SubjectStatus]
) -> Iterator[bytes]:
    yield b'{"at":%d,"position":"%s","events":[' % (at_ms, position.encode())
    parts = view.slices()
    separator = b""
    while some := list(islice(parts, SLICES_PER_ITERATION)):
        fragments: list[bytes] = []
        for part in some:
            fragments += compress(part.fragments, map(event_filter.matches.__getitem__, part.facets))
        if fragments:
            yield separator + b",".join(fragments)
            separator = b","
        else:
            yield b""
    nodes, shards = event_filter.nodes, event_filter.shards
    yield b'],"nodes":['
    yield from _status_items(
        each for each in statuses if isinstance(each, NodeStatus) and (not nodes or each.node in nodes)
    )
    yield b'],"shards":['
    yield from _status_items(
        each for each in statuses if isinstance(each, ShardStatus) and (not shards or each.shard in shards)
    )
    unknown = sorted(number for number, node in view.nodes.items() if not node.connected)
    yield b"]," + JSON.message({"unknown": unknown, "truncated": view.truncated})[1:]
