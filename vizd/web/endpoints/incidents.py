"""``GET /api/insight``, ``/api/incidents``, its reports, ``/api/reachability`` and ``/api/copies``."""

from collections.abc import Iterator
from urllib.parse import unquote_to_bytes

from twisted.web.server import Request

from vizd.eventlog.interfaces import ILog
from vizd.incidents.incident import Incident, Summary
from vizd.incidents.report import report
from vizd.messages import incidents as declared
from vizd.messages.fields import Format
from vizd.schema.messages import FORMATS, schema_of, summary_of
from vizd.schema.openapi import Operation, Parameter
from vizd.schema.schema import STRING, TRUNCATED, array, integer, object_with, ref, with_description
from vizd.stream.encoding import JSON
from vizd.web.admission import Refused
from vizd.web.query import AT, FROM, Query, flag, instant
from vizd.web.responses import ApiEndpoint, SlicedEndpoint, json_items
from vizd.web.site import send_body

__all__ = ["CopiesEndpoint", "IncidentsEndpoint", "ReachabilityEndpoint", "InsightEndpoint", "ReportEndpoint"]

_OPEN = flag("open", "true: only open incidents")


class IncidentsEndpoint(SlicedEndpoint):
    """See ``docs/reference/http.md``, "Incidents". Each slice is an incident."""

    log_source = "incidents"
    operation = Operation(
        "/api/incidents",
        "incidents",
        "What has happened in the cluster: findings that belong together, and a summary",
        (FROM, instant("to"), AT, _OPEN),
        {
            "Incidents": object_with({"summary": ref("ClusterSummary"), "incidents": array(ref("Incident"))}),
            "Incident": schema_of(declared.IncidentUpdate, "findings that belong together"),
            "ClusterSummary": schema_of(declared.Summary, "the cluster in one or two sentences"),
        },
    )

    def slices(self, query: Query) -> Iterator[bytes]:
        (from_ms, to_ms), only_open = query.range_ms(), query[_OPEN]
        at_ms = _past_ms(self.parts.log, query[AT])
        if at_ms is None:
            found = self.parts.incidents.between(from_ms, to_ms, only_open=only_open)
        else:
            found = [
                each
                for each in self.parts.incidents.at(at_ms)
                if (each.open or not only_open) and each.overlaps(from_ms, to_ms)
            ]
        return self._answer_slices(self.parts.incidents.summary(at_ms), found)

    def _answer_slices(self, summary: Summary, incidents: list[Incident]) -> Iterator[bytes]:
        yield b'{"summary":' + JSON.message(summary.fields()) + b',"incidents":['
        yield from json_items(each.fields(self.parts.position_text) for each in incidents)
        yield b"]}"


class ReportEndpoint(ApiEndpoint):
    """See ``docs/reference/http.md``, "The report of an incident"."""

    log_source = "incidents"
    operation = Operation(
        "/api/incidents/{id}/report",
        "incidentReport",
        "The report of an incident, in Markdown",
        (Parameter("id", FORMATS[Format.INCIDENT_ID], "the `id` of an incident", str),),
        content={"text/markdown": {"schema": STRING}},
        refusals=("404",),
    )

    def get(self, request: Request) -> bytes:
        name = unquote_to_bytes(request.path.split(b"/")[-2]).decode("utf-8", "replace")
        incident = self.parts.incidents.get(name)
        if incident is None:
            raise Refused(404, "not_found", f"there is no incident {name[:128]!r}: use an id from /api/incidents")
        return send_body(request, b"text/markdown; charset=utf-8", report(incident).encode())


class ReachabilityEndpoint(SlicedEndpoint):
    """See ``docs/reference/http.md``, "Reachability"."""

    log_source = "incidents"
    operation = Operation(
        "/api/reachability",
        "reachability",
        "Which nodes can't reach which others",
        (AT,),
        {"Reachability": schema_of(declared.Reachability, summary_of(declared.Reachability))},
    )

    def slices(self, query: Query) -> Iterator[bytes]:
        at_ms = _past_ms(self.parts.log, query[AT])
        return iter((JSON.message(self.parts.incidents.reachability(at_ms).fields()),))


class CopiesEndpoint(SlicedEndpoint):
    """See ``docs/reference/http.md``, "Copies of shards"."""

    log_source = "incidents"
    operation = Operation(
        "/api/copies",
        "copies",
        "Which nodes have a replica of each shard",
        schemas={"Copies": schema_of(declared.Copies, summary_of(declared.Copies))},
    )

    def slices(self, query: Query) -> Iterator[bytes]:
        copies = [{"shard": shard, "nodes": nodes} for shard, nodes in self.parts.incidents.shard_copies().items()]
        yield b'{"copies":['
        yield from json_items(copies, 500)
        yield b"]}"


def _past_ms(log: ILog, at_ms: int | None) -> int | None:
    """Return an instant; ``None`` if it is not before the end of the log, which means now."""
    return None if at_ms is None or at_ms >= (log.head.end_ms or 0) else at_ms


class InsightEndpoint(SlicedEndpoint):
    """See ``docs/reference/http.md``, "Insight". The answer has the findings as of the time of the request."""

    log_source = "insight"
    operation = Operation(
        "/api/insight",
        "insight",
        "Problems in the cluster, open and recently closed",
        schemas={
            "Insight": object_with(
                {
                    "findings": array(ref("Finding")),
                    "no_data": with_description(
                        array(FORMATS[Format.RULE]), "rules that have not received any input yet"
                    ),
                    "thresholds": with_description(
                        {
                            "type": "object",
                            "additionalProperties": {"type": "object", "additionalProperties": integer()},
                        },
                        "the values in use, by enabled rule and by name",
                    ),
                },
                TRUNCATED,
            ),
        },
    )

    def slices(self, query: Query) -> Iterator[bytes]:
        findings = self.parts.insight.findings()
        thresholds = {rule.name: dict(rule.threshold_values) for rule in self.parts.insight.rules}
        end = {"no_data": self.parts.insight.no_data, "thresholds": thresholds} | (
            {"truncated": True} if self.parts.insight.truncated else {}
        )
        yield b'{"findings":['
        yield from json_items((each.fields(self.parts.position_text) for each in findings), 20)
        yield b"]," + JSON.message(end)[1:]
