"""``GET /api/availability``: for how long all shards took writes, as JSON or CSV."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import tzinfo
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from twisted.web.server import Request

from vizd.diagnosis.availability.days import Totals, split_into_days, zone_with_midnight
from vizd.diagnosis.incidents.text.report import iso_time
from vizd.messages.availability import Availability, Times
from vizd.schema.messages import named_schemas
from vizd.schema.openapi import Operation, Parameter
from vizd.schema.schema import STRING, ref, string_enum
from vizd.util.time_units import DAY_MS
from vizd.web.api_endpoint import ApiEndpoint
from vizd.web.base_endpoint import send_body, send_json
from vizd.web.parts import DaemonParts
from vizd.web.query import FROM, TO, Query, instant, invalid_value

__all__ = ["AvailabilityEndpoint"]

_DEFAULT_DAYS = 30
"""The range of a request without ``from``, if the daemon has an archive. Without one, it is the whole log."""
_MAX_DAYS = 400
"""The longest range, which is more than a year. There is a limit because each day is an item of the answer."""
_MAX_ZONE_LENGTH = 64
"""Twice the longest name of a time zone."""
_FORMATS = ("json", "csv")
_CSV_HEADER = ("from", "to", "with_writes_s", "no_writes_s", "at_risk_s", "not_known_s", "judged_s", "share")


def _parse_format(text: str | None) -> str:
    if text is None:
        return "json"
    if text not in _FORMATS:
        raise invalid_value("format", text, "json or csv")
    return text


_MIDNIGHT = instant("midnight", "the start of any day; by default, days are those of UTC")
_ZONE = Parameter(
    "zone",
    STRING,
    "a time zone such as Europe/Berlin, for its calendar days; if it is unknown, `midnight` counts",
    lambda text: text,
)
_FORMAT = Parameter("format", string_enum(_FORMATS), "`csv`: a line for each day", _parse_format)


class AvailabilityEndpoint(ApiEndpoint[DaemonParts]):
    """Adds up the times with and without writes. ``docs/reference/availability.md`` defines them."""

    is_costly = False
    log_source = "availability"
    operation = Operation(
        path="/api/availability",
        name="availability",
        summary="For how long all shards took writes, in total and on each day",
        parameters=(FROM, TO, _MIDNIGHT, _ZONE, _FORMAT),
        schemas=named_schemas(Availability, Times),
        content={"application/json": {"schema": ref("Availability")}, "text/csv": {"schema": STRING}},
    )

    def get(self, request: Request) -> bytes:
        query = self.query(request)
        from_ms, to_ms = self._range_ms(query)
        zone = _zone_of(query)
        is_csv = query[_FORMAT] == "csv"
        totals = self._totals(from_ms, to_ms)
        days = [totals.times(start_ms, end_ms) for start_ms, end_ms in split_into_days(from_ms, to_ms, zone)]
        if is_csv:
            return send_body(request, b"text/csv; charset=utf-8", _csv(days))
        answer: Availability = {"total": totals.times(from_ms, to_ms), "days": days}
        if isinstance(zone, ZoneInfo):
            answer["zone"] = zone.key
        return send_json(request, 200, {**self.parts.limits.stale_field(), **answer})

    def _range_ms(self, query: Query) -> tuple[int, int]:
        """Return the range of a request, without the future and of at most ``_MAX_DAYS``."""
        from_ms, to_ms = query.range_ms()
        present_ms = self._present_ms()
        if to_ms is None or to_ms > present_ms:
            to_ms = present_ms
        if from_ms is None:
            from_ms = self._default_from_ms(to_ms)
        from_ms = max(from_ms, to_ms - _MAX_DAYS * DAY_MS, 0)
        # A range that starts in the future becomes empty.
        return min(from_ms, to_ms), to_ms

    def _present_ms(self) -> int:
        """Return the latest end of a range: the end of the log, or now if the log is empty or the daemon is stale.

        Time after the end of the log counts as not known. That is right only for a stale daemon; any other is about to
        store its next window.
        """
        head_ms = self.parts.log.head.end_ms
        if head_ms is None or self.parts.present.stale is not None:
            return self.parts.now_ms()
        return head_ms

    def _default_from_ms(self, to_ms: int) -> int:
        if self.parts.archive is None:
            return self.parts.log.oldest_start_ms or to_ms
        return to_ms - _DEFAULT_DAYS * DAY_MS

    def _totals(self, from_ms: int, to_ms: int) -> Totals:
        parts = self.parts
        # Also periods outside the range: ``Totals`` estimates the outage of an incident only if no period overlaps it.
        periods = parts.availability.record.periods
        incidents = parts.incidents.between(from_ms, to_ms)
        if parts.archive is not None:
            periods = [*parts.archive.availability.periods, *periods]
            incidents += [incident for incident, _ in parts.archive.catalog.between(from_ms, to_ms)]
        return Totals(periods, incidents, parts.log.head.end_ms or 0)


def _zone_of(query: Query) -> tzinfo:
    """Return the time zone of the days."""
    midnight_ms = query[_MIDNIGHT] or 0
    name = query[_ZONE]
    if name and len(name) <= _MAX_ZONE_LENGTH:
        # A browser can know a zone that this machine lacks. The answer then has no ``zone``.
        with suppress(ZoneInfoNotFoundError, ValueError, OSError, TypeError):
            return ZoneInfo(name)
    return zone_with_midnight(midnight_ms)


def _csv(days: Iterable[Times]) -> bytes:
    """Return CSV as in RFC 4180. No value needs quotes."""
    rows = [_CSV_HEADER, *map(_csv_row, days)]
    lines = [",".join(row) + "\r\n" for row in rows]
    return "".join(lines).encode()


def _csv_row(day: Times) -> Sequence[str]:
    """Return the values of a day, in the order of ``_CSV_HEADER``."""
    durations_ms = [
        day["with_writes_ms"],
        day["no_writes_ms"],
        day["at_risk_ms"],
        day["not_known_ms"],
        day["judged_ms"],
    ]
    seconds = [f"{duration_ms / 1_000:.3f}" for duration_ms in durations_ms]
    share = "" if day["share"] is None else f"{day['share']:.6f}"
    return [iso_time(day["from_ms"]), iso_time(day["to_ms"]), *seconds, share]
