"""The endpoints about problems in the cluster.

``/api/insight`` has the findings, and ``/api/incidents`` the incidents with their reports. ``/api/reachability`` and
``/api/copies`` have what explains an incident: which nodes reach each other, and where the replicas are.
"""

from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain
from typing import Any
from urllib.parse import unquote_to_bytes

from twisted.web.server import Request

from vizd.diagnosis.archive.catalog import Catalog, Entry
from vizd.diagnosis.archive.service import Archive
from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.incidents.incident import Incident, Summary
from vizd.diagnosis.incidents.text.report import iso_time, report, with_damage_note
from vizd.eventlog.interfaces import ILog
from vizd.messages import incidents as declared
from vizd.messages.fields import Format
from vizd.messages.findings import Insight
from vizd.messages.notifications import NOT_RECORDED, Account
from vizd.schema.messages import named_schemas, schema_of
from vizd.schema.openapi import Operation, Parameter
from vizd.schema.schema import (
    STRING,
)
from vizd.schema.shared import ALL_FORMATS
from vizd.stream.encoding import JSON
from vizd.stream.position import position_to_text
from vizd.web.admission import Refused
from vizd.web.answer_limits import incomplete_fields
from vizd.web.api_endpoint import ApiEndpoint
from vizd.web.base_endpoint import send_body, send_json
from vizd.web.endpoints.archive import page_path
from vizd.web.parts import DaemonParts
from vizd.web.query import AT, FROM, Query, choice, flag, instant, number
from vizd.web.responses import json_items, last_fields
from vizd.web.sliced_endpoint import SlicedEndpoint

__all__ = [
    "ID",
    "CopiesEndpoint",
    "IncidentEndpoint",
    "IncidentsEndpoint",
    "InsightEndpoint",
    "ReachabilityEndpoint",
    "ReportEndpoint",
    "account_of",
    "find_incident",
    "incident_named",
]

# So many items take less than 1 ms to encode.
_FINDINGS_PER_SLICE = 20
_SHARDS_PER_SLICE = 500

_INCLUSIVE_TO = instant("to")
"""Not ``TO``, whose description excludes the end of the range: an incident that starts at this time is listed."""
_OPEN = flag("open", "true: only open incidents")
_MAX_ARCHIVED = number("max_archived", "at most so many incidents of the archive, the newest; `archive` counts all")
_SEVERITY = choice("archived_severity", SEVERITIES, "of the archive, only incidents with this severity")
_NODE = number("archived_node", "of the archive, only incidents of this node")
_TEXT = Parameter(
    "archived_text", STRING, "of the archive, only incidents whose sentences have each word", lambda text: text or ""
)
ID = Parameter("id", ALL_FORMATS[Format.INCIDENT_ID], "the `id` of an incident", str)


def find_incident(parts: DaemonParts, request: Request) -> tuple[Incident, Entry | None]:
    """As ``incident_named``, for the incident that the path of a request names."""
    # The path is /api/incidents/ID, perhaps with a further segment.
    _api, _incidents, quoted_name, *_ = request.path.lstrip(b"/").split(b"/")
    return incident_named(parts, unquote_to_bytes(quoted_name).decode("utf-8", "replace"))


def incident_named(parts: DaemonParts, name: str) -> tuple[Incident, Entry | None]:
    """Return an incident, and its entry in the archive if it has one.

    The incident is taken from the log if that still has it, and otherwise from the archive.

    :raises Refused: 404: there is none.
    """
    entry = None
    if parts.archive is None:
        incident = parts.incidents.get(name)
    else:
        # The catalog searches the log, too.
        incident, entry = parts.archive.catalog.find(name)
    if incident is None and entry is not None:
        incident = entry.archived_incident()
    if incident is not None:
        return incident, entry
    where = "the log" if parts.archive is None else "the log or in the archive"
    raise Refused(404, "not_found", f"there is no incident {name[:128]!r} in {where}: use an id from /api/incidents")


def account_of(parts: DaemonParts, incident: Incident, entry: Entry | None) -> Account:
    """Return the notifications about a result of ``incident_named``."""
    if entry is None or not incident.archived:
        return parts.deliveries.account_of(incident)
    return parts.deliveries.continued(incident.id, entry.notifications or NOT_RECORDED)


def _past_ms(log: ILog, at_ms: int | None) -> int | None:
    """Return ``at_ms`` if it is before the end of the log; otherwise ``None``, which means now."""
    if at_ms is None or at_ms >= (log.head.end_ms or 0):
        return None
    return at_ms


def _archived_fields(incident: Incident, entry: Entry) -> dict[str, Any]:
    """Return the fields of an archived incident. Its positions belong to the log in which it happened."""
    return incident.fields(partial(position_to_text, entry.epoch))


def _search_archive(
    catalog: Catalog, is_wanted: Callable[[Incident], bool], limit: int | None
) -> tuple[Iterator[dict[str, Any]], dict[str, Any]]:
    """Return the fields of the wanted archived incidents, and those that the answer has about them."""
    everything = catalog.between(None, None)
    matching = [(incident, entry) for incident, entry in everything if is_wanted(incident)]
    other_fields = {}
    if limit is not None:
        other_fields["archive"] = {"total": len(everything), "matching": len(matching)}
    return (_archived_fields(incident, entry) for incident, entry in matching[:limit]), other_fields


def _archive_filter(query: Query) -> Callable[[Incident], bool]:
    from_ms, to_ms = query.range_ms()
    severity = query[_SEVERITY]
    node = query[_NODE]
    words = set(query[_TEXT].lower().split())
    return lambda incident: incident.overlaps(from_ms, to_ms) and _matches(incident, severity, node, words)


def _matches(incident: Incident, severity: str | None, node: int | None, words: set[str]) -> bool:
    """Return whether an incident matches a filter. The page applies the same one to the incidents of the log."""
    if severity and incident.severity != severity:
        return False
    if node is not None and node not in incident.nodes:
        return False
    if not words:
        return True
    sentences = [incident.title, incident.rest, *(step.text for step in incident.steps)]
    text = " ".join(sentences).lower()
    return all(word in text for word in words)


class IncidentsEndpoint(SlicedEndpoint):
    """Sends the summary and the incidents, as they are now or as they were known at an earlier time."""

    is_costly = False
    log_source = "incidents"
    operation = Operation(
        path="/api/incidents",
        name="incidents",
        summary="What has happened in the cluster: findings that belong together, and a summary",
        parameters=(FROM, _INCLUSIVE_TO, AT, _OPEN, _MAX_ARCHIVED, _SEVERITY, _NODE, _TEXT),
        schemas={
            **named_schemas(declared.Incidents),
            "Incident": schema_of(declared.IncidentUpdate, "findings that belong together", formats=ALL_FORMATS),
            "ClusterSummary": schema_of(declared.Summary, "the cluster in one or two sentences", formats=ALL_FORMATS),
        },
    )

    def slices(self, query: Query) -> Iterator[bytes]:
        parts = self.parts
        from_ms, to_ms = query.range_ms()
        only_open = query[_OPEN]
        at_ms = _past_ms(parts.log, query[AT])
        is_wanted = _archive_filter(query)
        max_archived = query[_MAX_ARCHIVED]
        summary: Summary
        other_fields: dict[str, Any] = {}
        if at_ms is None:
            incidents = self._known_now(from_ms, to_ms, only_open=only_open)
            if archive := self._searched_archive(query):
                archived, other_fields = _search_archive(archive.catalog, is_wanted, max_archived)
                incidents = chain(incidents, archived)
            # Only the summary of the present says whether the daemon is stale, and which silences hold.
            summary = parts.present.summary(parts.incidents.summary())
        else:
            incidents = self._known_at(at_ms, from_ms, to_ms, only_open=only_open)
            summary = parts.incidents.summary(at_ms)
        other_fields |= parts.limits.at_field(query[AT])
        other_fields |= incomplete_fields(at_ms or from_ms or 0, parts.incidents.complete_from_ms)
        return self._answer_slices(summary, incidents, other_fields)

    def _searched_archive(self, query: Query) -> Archive | None:
        """Return the archive if a request is also for its incidents, which have all ended and have no past versions."""
        is_past = _past_ms(self.parts.log, query[AT]) is not None
        from_ms, _ = query.range_ms()
        return None if is_past or query[_OPEN] or from_ms is None else self.parts.archive

    def unknown_time_fields(self, query: Query) -> dict[str, Any]:
        from_ms, to_ms = query.range_ms()
        archive = self._searched_archive(query)
        if archive is None or (from_ms or 0) > self.parts.now_ms():
            return super().unknown_time_fields(query)
        # Even an empty list is sent: it says that the archive knows a range that is outside the log.
        unrecorded = self.parts.limits.unrecorded(from_ms, to_ms, archive.recorded_times())
        return self.parts.outside_field(from_ms, to_ms) | {"unrecorded": unrecorded}

    def described_range(self, query: Query) -> tuple[int | None, int | None] | None:
        is_about_present = query[_OPEN] and query[AT] is None
        return None if is_about_present else super().described_range(query)

    def _known_now(self, from_ms: int | None, to_ms: int | None, *, only_open: bool) -> Iterator[dict[str, Any]]:
        """Return the fields of each incident of the log in a range."""
        parts = self.parts
        incidents = parts.incidents.between(from_ms, to_ms, only_open=only_open)
        return (incident.fields(parts.position_text) for incident in incidents)

    def _known_at(
        self, at_ms: int, from_ms: int | None, to_ms: int | None, *, only_open: bool
    ) -> Iterator[dict[str, Any]]:
        """Return the fields that each incident in a range had at ``at_ms``. The archive has no earlier versions."""
        incidents = [incident for incident in self.parts.incidents.at(at_ms) if incident.overlaps(from_ms, to_ms)]
        if only_open:
            incidents = [incident for incident in incidents if incident.open]
        return (incident.fields(self.parts.position_text) for incident in incidents)

    def _answer_slices(
        self, summary: Summary, incidents: Iterator[dict[str, Any]], other_fields: dict[str, Any]
    ) -> Iterator[bytes]:
        yield b'{"summary":' + JSON.message(summary.fields()) + b',"incidents":['
        yield from json_items(incidents)
        yield b"]" + (last_fields(other_fields) if other_fields else b"}")


class IncidentEndpoint(ApiEndpoint[DaemonParts]):
    """Sends one incident by its id, even if it was merged into another one or is only in the archive."""

    is_costly = False
    log_source = "incidents"
    operation = Operation(
        path="/api/incidents/{id}",
        name="incident",
        summary="One incident, and the parts of it that the archive has",
        parameters=(ID,),
        schemas=named_schemas(declared.OneIncident, declared.ArchivedPart, formats=ALL_FORMATS),
        refusals=(404,),
    )

    def get(self, request: Request) -> bytes:
        incident, entry = find_incident(self.parts, request)
        if entry is not None and incident.archived:
            fields = _archived_fields(incident, entry)
        else:
            fields = incident.fields(self.parts.position_text)
        archived_parts = [] if entry is None else _describe_archived_parts(entry)
        return send_json(request, 200, self.parts.limits.stale_field() | {"incident": fields, "parts": archived_parts})


def _describe_archived_parts(entry: Entry) -> list[declared.ArchivedPart]:
    descriptions: list[declared.ArchivedPart] = []
    for part in entry.parts_in_order:
        span = entry.parts[part]
        page = page_path(entry, part)
        descriptions.append({"part": part, "from_ms": span.from_ms, "to_ms": span.to_ms, "page": page})
    return descriptions


class ReportEndpoint(ApiEndpoint[DaemonParts]):
    """Sends the report of an incident. It starts with a warning if the daemon is stale, or the file is damaged."""

    is_costly = False
    log_source = "incidents"
    operation = Operation(
        path="/api/incidents/{id}/report",
        name="incidentReport",
        summary="The report of an incident, in Markdown",
        parameters=(ID,),
        content={"text/markdown": {"schema": STRING}},
        refusals=(404,),
    )

    def get(self, request: Request) -> bytes:
        incident, entry = find_incident(self.parts, request)
        text = report(incident, self.parts.cluster_name, account_of(self.parts, incident, entry))
        stale = self.parts.present.stale
        if stale is not None and incident.open:
            # Without the reason, which names paths and addresses: reports are passed on.
            since = iso_time(stale["since_ms"])
            text = f"> This may be out of date. The daemon has stored no new events since {since}.\n\n{text}"
        file = self.parts.file
        if file is not None and file.damage:
            text = with_damage_note(text, file.to_ms)
        return send_body(request, b"text/markdown; charset=utf-8", text.encode())


class ReachabilityEndpoint(SlicedEndpoint):
    """Sends which nodes report which others as unreachable, now or at an earlier time."""

    is_costly = False
    log_source = "incidents"
    operation = Operation(
        path="/api/reachability",
        name="reachability",
        summary="Which nodes can't reach which others",
        parameters=(AT,),
        schemas=named_schemas(declared.Reachability),
    )

    def slices(self, query: Query) -> Iterator[bytes]:
        at_ms = _past_ms(self.parts.log, query[AT])
        reachability = self.parts.incidents.reachability(at_ms)
        fields = self.parts.limits.at_field(query[AT]) | reachability.fields()
        if at_ms is not None:
            fields |= incomplete_fields(at_ms, self.parts.incidents.complete_from_ms)
        return iter([JSON.message(fields)])


class CopiesEndpoint(SlicedEndpoint):
    """Sends the current replicas of each shard, which the API calls copies."""

    is_costly = False
    log_source = "incidents"
    operation = Operation(
        path="/api/copies",
        name="copies",
        summary="Which nodes have a replica of each shard",
        schemas=named_schemas(declared.Copies),
    )

    def slices(self, query: Query) -> Iterator[bytes]:
        copies = [{"shard": shard, "nodes": nodes} for shard, nodes in self.parts.statuses.replicas_by_shard().items()]
        yield b'{"copies":['
        yield from json_items(copies, _SHARDS_PER_SLICE)
        yield b"]}"


class InsightEndpoint(SlicedEndpoint):
    """Sends the findings, and the state of the rules that detect them."""

    is_costly = False
    log_source = "insight"
    operation = Operation(
        path="/api/insight",
        name="insight",
        summary="Problems in the cluster, open and recently closed",
        schemas=named_schemas(Insight, formats=ALL_FORMATS),
    )

    def described_range(self, query: Query) -> tuple[None, None]:
        """The findings are those of the whole log."""
        return None, None

    def slices(self, query: Query) -> Iterator[bytes]:
        # All is read before the first slice, so the answer describes one moment.
        insight = self.parts.insight
        findings = insight.findings()
        thresholds = {rule.name: dict(rule.threshold_values) for rule in insight.rules}
        other_fields: dict[str, Any] = {"no_data": insight.no_data, "thresholds": thresholds}
        other_fields |= incomplete_fields(0, insight.complete_from_ms)
        if insight.truncated:
            other_fields["truncated"] = True
        items = (finding.fields(self.parts.position_text) for finding in findings)
        yield b'{"findings":['
        yield from json_items(items, _FINDINGS_PER_SLICE)
        yield b"]" + last_fields(other_fields)
