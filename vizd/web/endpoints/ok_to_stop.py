"""The endpoints of a rolling restart. Both answer after a roll call, which shows the nodes that still send."""

from collections.abc import Callable, Iterator
from functools import partial
from typing import ClassVar

import msgspec
from twisted.internet.defer import Deferred
from twisted.web.server import NOT_DONE_YET, Request

from vizd.diagnosis.incidents.stop_answers import StopAnswers
from vizd.messages.stops import OkToStop, OpenShards
from vizd.schema.messages import named_schemas
from vizd.schema.openapi import Operation, Parameter
from vizd.schema.schema import STRING, array
from vizd.web.admission import Refused
from vizd.web.api_endpoint import BUSY_RETRY_S, PacedEndpoint
from vizd.web.named_nodes import find_node
from vizd.web.parts import DaemonParts
from vizd.web.query import InvalidParameter
from vizd.web.responses import PacedResponse, write_slices
from vizd.web.scheduling import Urgency

__all__ = ["OkToStopEndpoint", "OpenShardsEndpoint"]

MAX_WAITING = 64
"""Each question holds a connection for some seconds, and most of those must stay free for other requests."""
MAX_NODES = 64
"""Each name is compared with all members."""


def _parse_nodes(text: str | None) -> list[str]:
    if not text:
        return []
    names = [name.strip() for name in text.split(",")]
    # A script's empty variable beside another name would leave a node out of the question.
    if not all(names):
        raise InvalidParameter("nodes: one of them is empty; give its number, name or label")
    if len(names) > MAX_NODES:
        raise InvalidParameter(f"nodes: these are {len(names):,}; ask about at most {MAX_NODES}")
    return names


_NODES = Parameter(
    "nodes",
    array(STRING | {"minLength": 1}) | {"maxItems": MAX_NODES},
    "the numbers, names or labels of the nodes to stop together; missing: each member alone",
    _parse_nodes,
)


def _parse_node(text: str | None) -> str:
    if not text:
        raise InvalidParameter("node: it is missing or empty; give its number, name or label")
    return text


_NODE = Parameter("node", STRING | {"minLength": 1}, "its number, name or label", _parse_node, is_required=True)


def _stop_slices(nodes: set[int], answers: StopAnswers) -> Iterator[bytes]:
    for _ in answers.prepare(nodes):
        yield b""
    yield msgspec.json.encode(answers.about(nodes) if nodes else answers.about_each)


def _open_slices(node: int, answers: StopAnswers) -> Iterator[bytes]:
    yield msgspec.json.encode(answers.open_shards(node))


class _RollCallEndpoint(PacedEndpoint[DaemonParts]):
    """Answers when the nodes have had the time to send something. ``docs/reference/ok-to-stop.md`` has the rules."""

    is_costly = False
    log_source = "actions"
    max_waiting: ClassVar[int]

    def __init__(self, parts: DaemonParts) -> None:
        super().__init__(parts)
        self._waiting_count = 0

    def _ask(self, request: Request, slices_of: Callable[[StopAnswers], Iterator[bytes]]) -> int:
        if self._waiting_count >= self.max_waiting:
            raise Refused(503, "busy", f"{self.max_waiting} such questions wait for their answers", BUSY_RETRY_S)
        if self.start_response(request):
            self.run_response(request, self._write_answer(request, slices_of))
        return NOT_DONE_YET

    async def _write_answer(self, request: Request, slices_of: Callable[[StopAnswers], Iterator[bytes]]) -> None:
        paced = PacedResponse(request, self.parts.read_scheduler, Urgency.ANSWER)
        answered = Deferred[StopAnswers]()

        def end_wait(answers: StopAnswers) -> None:
            # A question counts until now, even if its client has disconnected.
            self._waiting_count -= 1
            answered.callback(answers)

        self._waiting_count += 1
        self.parts.ask_about_stops(end_wait)
        await write_slices(paced, slices_of(await answered))


class OkToStopEndpoint(_RollCallEndpoint):
    """Says whether nodes may be stopped now."""

    max_waiting = MAX_WAITING
    operation = Operation(
        path="/api/ok-to-stop",
        name="okToStop",
        summary="Whether some nodes may be stopped now without an outage",
        parameters=(_NODES,),
        schemas=named_schemas(OkToStop),
        refusals=(404, 503),
    )

    def get(self, request: Request) -> int:
        nodes = {find_node(self.parts.statuses, name) for name in self.query(request)[_NODES]}
        return self._ask(request, partial(_stop_slices, nodes))


class OpenShardsEndpoint(_RollCallEndpoint):
    """Says which shards a node has still to open."""

    max_waiting = MAX_WAITING // 4
    operation = Operation(
        path="/api/open-shards",
        name="openShards",
        summary="The shards in use, and those that one node has open",
        parameters=(_NODE,),
        schemas=named_schemas(OpenShards),
        refusals=(404, 503),
    )

    def get(self, request: Request) -> int:
        node = find_node(self.parts.statuses, self.query(request)[_NODE])
        return self._ask(request, partial(_open_slices, node))
