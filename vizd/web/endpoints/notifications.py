"""``GET /api/notifications``: who was told what, and when; from the log and from the archive."""

from collections.abc import Iterator

from twisted.web.server import Request

from vizd.diagnosis.incidents.incident import Incident
from vizd.messages.fields import Format
from vizd.messages.notifications import Account, Notification, Notifications, is_below_critical
from vizd.schema.messages import named_schemas
from vizd.schema.openapi import Operation, Parameter
from vizd.schema.shared import ALL_FORMATS
from vizd.web.admission import Refused
from vizd.web.answer_limits import incomplete_fields
from vizd.web.api_endpoint import ApiEndpoint
from vizd.web.base_endpoint import send_json
from vizd.web.endpoints.incidents import account_of, incident_named
from vizd.web.parts import DaemonParts
from vizd.web.query import FROM, TO

__all__ = ["NotificationsEndpoint"]

MAX_ITEMS = 10_000
"""An answer has at most so many, the newest. That is about 2 MB."""
_NO_RECEIVERS = "The daemon has no receivers (--notify-file)."
_INCIDENT = Parameter(
    "incident", ALL_FORMATS[Format.INCIDENT_ID], "only the notifications about this incident", lambda text: text
)


class NotificationsEndpoint(ApiEndpoint[DaemonParts]):
    """Sends the history of the notifications."""

    is_costly = False
    log_source = "incidents"
    operation = Operation(
        path="/api/notifications",
        name="notifications",
        summary="The notifications that were sent, have failed, or were held back",
        parameters=(_INCIDENT, FROM, TO),
        schemas=named_schemas(Notifications, Notification),
        refusals=(404,),
    )

    def get(self, request: Request) -> bytes:
        query = self.query(request)
        from_ms, to_ms = query.range_ms()
        name = query[_INCIDENT]
        accounts = dict(self._accounts_between(from_ms, to_ms) if name is None else [self._account_named(name)])
        items = [
            _as_listed(item, listed_id)
            for listed_id, account in accounts.items()
            for item in account.items
            if (from_ms or 0) <= item["at_ms"] and (to_ms is None or item["at_ms"] < to_ms)
        ]
        items.sort(key=lambda item: item["at_ms"])
        # The account of one incident says itself whether it is complete.
        complete_from_ms = self.parts.deliveries.history.complete_from_ms if name is None else 0
        if len(items) > MAX_ITEMS:
            complete_from_ms = max(complete_from_ms, items[-MAX_ITEMS - 1]["at_ms"] + 1)
        not_recorded = [listed_id for listed_id, account in accounts.items() if not account.is_recorded]
        omitted = sum(account.omitted for account in accounts.values())

        if name is None:
            counts = {"Incidents whose notifications are not recorded": len(not_recorded), "Items left out": omitted}
            remarks = [f"{what}: {count:,}." for what, count in counts.items() if count]
        else:
            remarks = [account.remark for account in accounts.values()]
        has_no_receivers = self.parts.file is None and not self.parts.deliveries.failures.receivers
        if has_no_receivers and not items and (name is None or not_recorded):
            remarks.append(_NO_RECEIVERS)
        answer: Notifications = {"notifications": items[-MAX_ITEMS:]}
        if not_recorded:
            answer["not_recorded"] = [listed_id for listed_id in not_recorded if listed_id is not None]
        if omitted:
            answer["omitted"] = omitted
        if remark := " ".join(remarks):
            answer["remark"] = remark
        limits = self.parts.limits.stale_field() | incomplete_fields(from_ms or 0, complete_from_ms)
        return send_json(request, 200, {**answer, **limits})

    def _account_named(self, name: str) -> tuple[str | None, Account]:
        """Return the id and the account of an incident, or of the one that contains it.

        :raises Refused: 404: there is none.
        """
        parts = self.parts
        try:
            incident, entry = incident_named(parts, name)
        except Refused:
            # The log has lost the incident, and has only the messages that say so.
            if name not in parts.deliveries.history.threads:
                raise
            return name, Account(parts.deliveries.history.threads[name].items)
        if incident.part_of is None:
            return incident.id, account_of(parts, incident, entry)
        whole_id = parts.deliveries.whole_id_of(incident.part_of)
        try:
            return whole_id, account_of(parts, *incident_named(parts, whole_id))
        except Refused:
            return whole_id, account_of(parts, incident, entry)

    def _accounts_between(self, from_ms: int | None, to_ms: int | None) -> Iterator[tuple[str | None, Account]]:
        """Yield the id and the account of each incident that concerns a range. Of equal ids, the last one counts."""
        parts = self.parts
        for thread in parts.deliveries.history.threads.values():
            if thread.last_ms >= (from_ms or 0):
                yield thread.incident, Account(thread.items, thread.omitted)
        incidents: list[tuple[Incident, Account]] = [
            (incident, account_of(parts, incident, None)) for incident in parts.incidents.between(None, to_ms)
        ]
        if parts.archive is not None:
            archived = parts.archive.catalog.between(None, to_ms)
            incidents += [(incident, account_of(parts, incident, entry)) for incident, entry in archived]
        for incident, account in incidents:
            # A message can follow long after the end of its incident.
            has_late_item = bool(account.items) and account.items[-1]["at_ms"] >= (from_ms or 0)
            if has_late_item or incident.overlaps(from_ms, to_ms):
                yield incident.id, account


def _as_listed(item: Notification, listed_id: str | None) -> Notification:
    """Return an item with the fields that are not stored.

    :param listed_id: the id under which ``/api/incidents`` lists its incident.
    """
    listed = item.copy()
    if listed_id is not None and item["incident"] != listed_id:
        listed["part_of"] = listed_id
    if is_below_critical(item["title"]):
        listed["is_below_critical"] = True
    return listed
