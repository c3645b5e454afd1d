"""The endpoints of operators: who the caller is, and the silences, acknowledgements and removals."""

from typing import Any
from urllib.parse import unquote_to_bytes

import msgspec
from twisted.web.server import Request

from vizd.actions.acknowledgements import DEFAULT_DURATION_MS
from vizd.actions.all_actions import Actions
from vizd.actions.checks import MAX_DURATION_MS, MAX_TEXT_CHARACTERS, MIN_DURATION_MS
from vizd.actions.silences import MAX_NODES
from vizd.actions.store import Caller
from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.incidents.incident import Incident
from vizd.messages import actions as declared
from vizd.messages.fields import sent_fields
from vizd.messages.incidents import Acknowledgement, Silence
from vizd.schema.messages import schema_of, summary_of
from vizd.schema.openapi import Operation, Parameter
from vizd.schema.schema import (
    MS,
    STRING,
    U32,
    Schema,
    array,
    integer,
    nullable,
    object_with,
    string_enum,
    with_description,
)
from vizd.web.action_endpoint import ActionEndpoint, Body, read_body
from vizd.web.admission import Refused
from vizd.web.api_endpoint import ApiEndpoint
from vizd.web.base_endpoint import send_json
from vizd.web.endpoints.incidents import ID, find_incident
from vizd.web.expectations import (
    check_acknowledgement,
    check_node_count,
    check_own_silence,
    check_severity,
    check_stopped_shards,
    check_worsening,
)
from vizd.web.parts import DaemonParts
from vizd.web.query import choice, number

__all__ = [
    "AcknowledgeEndpoint",
    "BeginSilenceEndpoint",
    "EndSilenceEndpoint",
    "ForgetEndpoint",
    "OperatorEndpoint",
    "SilencesEndpoint",
    "WithdrawEndpoint",
]

_DURATION = integer(MIN_DURATION_MS, MAX_DURATION_MS)
_TEXT = STRING | {"maxLength": MAX_TEXT_CHARACTERS, "description": "one line of plain text"}
_NODE = {"anyOf": [U32, STRING | {"minLength": 1}]}
_NODES = array(_NODE) | {"minItems": 1, "maxItems": MAX_NODES}
_SEVERITY = nullable(string_enum(SEVERITIES))
_EXPECTED_OF_INCIDENT = {
    "replaces": with_description(nullable(integer()), "refuse unless its acknowledgement has this `at_ms`; null: none"),
    "severity": with_description(_SEVERITY, "refuse unless the incident has this one"),
}
_WORSENED = nullable(integer())
_REPLACES = number("replaces", "as in the body, which some load balancers refuse in a DELETE")
_EXPECTED_SEVERITY = choice("severity", SEVERITIES, "as in the body")
_MAX_MERGES = 100
"""The archive is searched for each merge that an old id has gone through."""


def _schemas(*declarations: type) -> dict[str, Schema]:
    return {each.__name__: schema_of(each, summary_of(each)) for each in declarations}


def _last_segment(request: Request) -> str:
    _, _, quoted = request.path.rpartition(b"/")
    return unquote_to_bytes(quoted).decode("utf-8", "replace")


class OperatorEndpoint(ApiEndpoint[DaemonParts]):
    """Says who the caller is."""

    is_costly = False
    operation = Operation(
        path="/api/operator",
        name="operator",
        summary="The name of the caller, and whether the daemon has operators",
        schemas=_schemas(declared.Operator),
    )

    def get(self, request: Request) -> bytes:
        admission = self.parts.admission
        # A file of the archive has the daemon's tokens, but accepts no action.
        has_operators = admission.operators is not None and self.parts.actions is not None
        name = None
        if has_operators:
            name = admission.identify(self.authorization_values(request), self.client_of(request).address)
        return send_json(request, 200, declared.Operator(name=name, has_operators=has_operators))


class SilencesEndpoint(ApiEndpoint[DaemonParts]):
    """Lists the silences."""

    is_costly = False
    operation = Operation(
        path="/api/silences",
        name="silences",
        summary="The active and the planned silences",
        schemas=_schemas(declared.Silences),
    )

    def get(self, request: Request) -> bytes:
        present = self.parts.present
        silences = [present.describe_silence(silence) for silence in present.pending_silences]
        answer = {"silences": silences, "at_ms": self.parts.now_ms()}
        return send_json(request, 200, self.parts.limits.stale_field() | answer)


class _SilenceBody(Body):
    duration_ms: int
    nodes: list[int | str] | msgspec.UnsetType = msgspec.UNSET
    reason: str = ""
    from_ms: int | msgspec.UnsetType = msgspec.UNSET
    replaces: str | msgspec.UnsetType | None = msgspec.UNSET
    severity: str | msgspec.UnsetType | None = msgspec.UNSET
    worsened_ms: int | msgspec.UnsetType | None = msgspec.UNSET

    def node_texts(self) -> list[int | str]:
        """Return the nodes; none for the whole cluster. A script's empty variable must not mean that."""
        if self.nodes is msgspec.UNSET:
            return []
        if not self.nodes:
            raise Refused(400, "parameter", "nodes is empty: name a node, or leave it out for the whole cluster")
        return self.nodes


class BeginSilenceEndpoint(ActionEndpoint):
    """Starts or plans a silence."""

    operation = Operation(
        path="/api/silences",
        method="POST",
        status=201,
        name="beginSilence",
        summary="Start or plan a silence",
        body=object_with(
            {"duration_ms": _DURATION},
            {
                "nodes": with_description(_NODES, "numbers, names or labels; missing: the whole cluster"),
                "reason": _TEXT,
                "from_ms": with_description(
                    MS, f"a start within the next 30 days, instead of now, in {MS['description']}"
                ),
                "replaces": with_description(
                    nullable(STRING),
                    "refuse unless this is the `id` of your active silence for these nodes; null: none",
                ),
                "severity": with_description(
                    _SEVERITY, "refuse unless this is the worst one of the open incidents of these nodes; null: none"
                ),
                "worsened_ms": with_description(_WORSENED, "refuse if one of these incidents has a later one"),
            },
        ),
        schemas=_schemas(declared.NewSilence),
        refusals=(404, 409),
    )

    async def act(self, request: Request, actions: Actions, caller: Caller) -> dict[str, Any]:
        body = read_body(request, _SilenceBody)
        members = actions.silences.select_members(body.node_texts())
        nodes = tuple(member.publisher.node for member in members)
        check_own_silence(self.parts.present.silences, caller.name, nodes, body.replaces)
        open_incidents = self.parts.incidents.between(None, None, only_open=True)
        affected = [each for each in open_incidents if not nodes or set(each.nodes) & set(nodes)]
        check_severity(affected, body.severity)
        check_worsening(affected, body.worsened_ms)
        from_ms = None if body.from_ms is msgspec.UNSET else body.from_ms
        silence, replaced = await actions.silences.begin(caller, members, body.duration_ms, body.reason, from_ms)
        describe = self.parts.present.describe_silence
        answer: dict[str, Any] = {**describe(silence)}
        if replaced is not None:
            answer["replaced"] = describe(replaced)
        return answer


class EndSilenceEndpoint(ActionEndpoint):
    """Ends a silence of any owner."""

    operation = Operation(
        path="/api/silences/{id}",
        method="DELETE",
        name="endSilence",
        summary="End an active or planned silence",
        parameters=(Parameter("id", STRING | {"minLength": 1}, "the `id` of a silence", str),),
        schemas=_schemas(Silence),
        refusals=(404,),
    )

    async def act(self, request: Request, actions: Actions, caller: Caller) -> Silence:
        read_body(request, Body)
        ended = await actions.silences.end(caller, _last_segment(request))
        return self.parts.present.describe_silence(ended)


def _incident_id(parts: DaemonParts, request: Request) -> str:
    """Return the id of the incident in the path or, if only the archive still has that, of one that it has joined.

    :raises Refused: 404: there is no such incident.
    """
    incident, _ = find_incident(parts, request)
    for _ in range(_MAX_MERGES):
        if parts.archive is None or not (incident.archived and incident.part_of):
            break
        in_log, entry = parts.archive.catalog.find(incident.part_of)
        if in_log is not None or entry is None:
            return incident.part_of
        incident = entry.archived_incident()
    return incident.id


class _ExpectingBody(Body):
    replaces: int | msgspec.UnsetType | None = msgspec.UNSET
    severity: str | msgspec.UnsetType | None = msgspec.UNSET

    def check(self, parts: DaemonParts, incident_id: str) -> None:
        """:raises ActionError: the incident is open, and not as the caller has seen it."""
        open_id = parts.incidents.open_id_of(incident_id)
        incident = None if open_id is None else parts.incidents.get(open_id)
        # The action itself refuses one that has ended.
        if incident is not None:
            self._check_open(parts, incident)

    def _check_open(self, parts: DaemonParts, incident: Incident) -> None:
        check_acknowledgement(incident, self.replaces)
        check_severity([incident], self.severity)


class _AcknowledgementBody(_ExpectingBody):
    note: str = ""
    duration_ms: int = DEFAULT_DURATION_MS
    worsened_ms: int | msgspec.UnsetType | None = msgspec.UNSET
    node_count: int | msgspec.UnsetType = msgspec.UNSET
    stopped_shards: int | msgspec.UnsetType = msgspec.UNSET

    def _check_open(self, parts: DaemonParts, incident: Incident) -> None:
        super()._check_open(parts, incident)
        check_worsening([incident], self.worsened_ms)
        check_node_count(incident, self.node_count)
        check_stopped_shards(parts.incidents.summary(), self.stopped_shards)


class AcknowledgeEndpoint(ActionEndpoint):
    """Acknowledges an open incident."""

    operation = Operation(
        path="/api/incidents/{id}/acknowledgement",
        method="POST",
        name="acknowledge",
        summary="Acknowledge an incident, which stops its reminders",
        parameters=(ID,),
        body=object_with(
            {},
            {
                "note": _TEXT,
                "duration_ms": _DURATION | {"default": DEFAULT_DURATION_MS},
                **_EXPECTED_OF_INCIDENT,
                "worsened_ms": with_description(_WORSENED, "refuse if the incident has a later one"),
                "node_count": with_description(integer(), "refuse if the incident has more `nodes`"),
                "stopped_shards": with_description(
                    integer(), "refuse if the summary has more shards `without_writes` and `at_risk`"
                ),
            },
        ),
        schemas=_schemas(Acknowledgement),
        refusals=(404, 409),
    )

    async def act(self, request: Request, actions: Actions, caller: Caller) -> dict[str, Any]:
        body = read_body(request, _AcknowledgementBody)
        incident_id = _incident_id(self.parts, request)
        body.check(self.parts, incident_id)
        acknowledgement = await actions.acknowledgements.acknowledge(caller, incident_id, body.duration_ms, body.note)
        return sent_fields(Acknowledgement, acknowledgement)


class WithdrawEndpoint(ActionEndpoint):
    """Withdraws the acknowledgement of any operator."""

    operation = Operation(
        path="/api/incidents/{id}/acknowledgement",
        method="DELETE",
        name="withdrawAcknowledgement",
        summary="Withdraw the acknowledgement of an incident",
        parameters=(ID, _REPLACES, _EXPECTED_SEVERITY),
        body=object_with({}, _EXPECTED_OF_INCIDENT),
        schemas=_schemas(Acknowledgement),
        refusals=(404, 409),
    )

    async def act(self, request: Request, actions: Actions, caller: Caller) -> dict[str, Any]:
        body = read_body(request, _ExpectingBody)
        query = self.query(request)
        given = {each.name: query[each] for each in (_REPLACES, _EXPECTED_SEVERITY)}
        of_query = msgspec.convert({name: value for name, value in given.items() if value is not None}, _ExpectingBody)
        incident_id = _incident_id(self.parts, request)
        of_query.check(self.parts, incident_id)
        body.check(self.parts, incident_id)
        withdrawn = await actions.acknowledgements.withdraw(caller, incident_id)
        return sent_fields(Acknowledgement, withdrawn)


class ForgetEndpoint(ActionEndpoint):
    """Removes a node from the members of the cluster."""

    operation = Operation(
        path="/api/nodes/{node}",
        method="DELETE",
        name="forgetNode",
        summary="Forget a node that is gone for good",
        parameters=(Parameter("node", STRING | {"minLength": 1}, "its number, name or label", str),),
        schemas=_schemas(declared.ForgottenNode),
        refusals=(404, 409),
    )

    async def act(self, request: Request, actions: Actions, caller: Caller) -> declared.ForgottenNode:
        read_body(request, Body)
        member = actions.removals.select_member(_last_segment(request))
        await actions.removals.forget(caller, member)
        return {"node": member.publisher.node, "name": member.publisher.name or None, "label": member.label}
