"""``GET /api/availability``."""

from collections.abc import Iterable

from twisted.web.server import Request

from vizd.availability.days import Totals, split_into_days
from vizd.incidents.report import iso_time
from vizd.messages.availability import Times
from vizd.schema.messages import schema_of, summary_of
from vizd.schema.openapi import Operation, Parameter
from vizd.schema.schema import STRING, array, object_with, ref, string_enum
from vizd.util.time_units import DAY_MS
from vizd.web.query import FROM, STALE, TO, Query, instant
from vizd.web.responses import ApiEndpoint
from vizd.web.site import send_body, send_json

__all__ = ["AvailabilityEndpoint"]

_USUAL_DAYS = 30
_MAX_DAYS = 400
"""More than a year. Each day is an item of the answer."""
_FORMATS = ("json", "csv")
_DURATIONS = ("with_writes", "no_writes", "at_risk", "not_known", "judged")


def _parse_format(text: str | None) -> str:
    if text is not None and text not in _FORMATS:
        raise ValueError(f"format: {text[:40]!r} is wrong: use json or csv")
    return text or "json"


_MIDNIGHT = instant("midnight", "the begin of any day; by default, days are those of UTC")
_FORMAT = Parameter("format", string_enum(_FORMATS), "`csv`: a line for each day", _parse_format)


class AvailabilityEndpoint(ApiEndpoint):
    """See ``docs/reference/availability.md``."""

    log_source = "availability"
    operation = Operation(
        "/api/availability",
        "availability",
        "For how long all shards took writes, in total and on each day",
        (FROM, TO, _MIDNIGHT, _FORMAT),
        {
            "Availability": object_with({"total": ref("Times"), "days": array(ref("Times"))}, STALE),
            "Times": schema_of(Times, summary_of(Times)),
        },
        content={"application/json": {"schema": ref("Availability")}, "text/csv": {"schema": STRING}},
    )

    def get(self, request: Request) -> bytes:
        query = self.query(request)
        from_ms, to_ms = self._range_ms(query)
        midnight_ms = query[_MIDNIGHT] or 0
        is_csv = query[_FORMAT] == "csv"
        totals = self._totals(from_ms, to_ms)
        days = [totals.times(*day) for day in split_into_days(from_ms, to_ms, midnight_ms)]
        if is_csv:
            return send_body(request, b"text/csv; charset=utf-8", _csv(days))
        return send_json(request, 200, self.parts.stale_field() | {"total": totals.times(from_ms, to_ms), "days": days})

    def _range_ms(self, query: Query) -> tuple[int, int]:
        """Return the range of a request, without the future."""
        parts = self.parts
        from_ms, to_ms = query.range_ms()
        # The newest window is not stored yet. Only a stale daemon has really missed the time since the head of its log.
        is_current = parts.present.stale is None and parts.log.head.end_ms is not None
        now_ms = (parts.log.head.end_ms or 0) if is_current else parts.now_ms()
        to_ms = now_ms if to_ms is None else min(to_ms, now_ms)
        if from_ms is None and parts.archive is None:
            from_ms = parts.log.oldest_start_ms or to_ms
        elif from_ms is None:
            from_ms = to_ms - _USUAL_DAYS * DAY_MS
        earliest_ms = max(0, to_ms - _MAX_DAYS * DAY_MS)
        return min(max(from_ms, earliest_ms), to_ms), to_ms

    def _totals(self, from_ms: int, to_ms: int) -> Totals:
        parts = self.parts
        # Not cut to the range: it decides whether an incident is from before the record.
        periods = parts.availability.record.periods
        incidents = parts.incidents.between(from_ms, to_ms)
        if parts.archive is not None:
            periods = [*parts.archive.availability.periods, *periods]
            incidents += [incident for incident, _ in parts.archive.catalog.between(from_ms, to_ms)]
        return Totals(periods, incidents, parts.log.head.end_ms or 0)


def _csv(days: Iterable[Times]) -> bytes:
    """Return CSV as in RFC 4180. No value needs quotes."""
    rows = [["from", "to", *(f"{name}_s" for name in _DURATIONS), "share"]]
    for day in days:
        durations_ms = [day["with_writes_ms"], day["no_writes_ms"], day["at_risk_ms"], day["not_known_ms"]]
        seconds = [f"{each / 1_000:.3f}" for each in (*durations_ms, day["judged_ms"])]
        share = "" if day["share"] is None else f"{day['share']:.6f}"
        rows.append([iso_time(day["from_ms"]), iso_time(day["to_ms"]), *seconds, share])
    return "".join(",".join(row) + "\r\n" for row in rows).encode()
