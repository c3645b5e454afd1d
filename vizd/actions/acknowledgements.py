"""Acknowledges an incident, and withdraws an acknowledgement."""

from twisted.logger import Logger

from vizd.actions.checks import check_duration, checked_text
from vizd.actions.errors import ActionError, Reason
from vizd.actions.store import Caller, RequestStore, new_request_id
from vizd.diagnosis.incidents.fold import Incidents
from vizd.diagnosis.incidents.incident import Acknowledgement
from vizd.eventlog.requests import Acknowledge, WithdrawAcknowledgement
from vizd.util.time_units import DAY_MS

__all__ = ["DEFAULT_DURATION_MS", "AcknowledgementActions"]

_logger = Logger("vizd.actions")

DEFAULT_DURATION_MS = DAY_MS


class AcknowledgementActions:
    """Each method raises ``ActionError`` if it fails. The id of a merged incident means the one that it has joined."""

    def __init__(self, store: RequestStore, incidents: Incidents) -> None:
        self._store = store
        self._incidents = incidents

    async def acknowledge(self, caller: Caller, incident_id: str, duration_ms: int, note: str) -> Acknowledgement:
        """Acknowledge an open incident. This replaces an earlier acknowledgement."""
        check_duration(duration_ms, "an acknowledgement")
        note = checked_text(note, "note")
        open_id = self._open_id(incident_id)
        request = Acknowledge(
            id=new_request_id(), by=caller.name, incident_id=open_id, duration_ms=duration_ms, note=note
        )
        await self._store.store(request, caller)
        acknowledgement = self._incidents.result_of(request.id)
        if acknowledgement is None:
            raise _has_ended(incident_id)
        _logger.info(
            "incident {id} is acknowledged for {seconds} s by {peer}, with the note {note!r}",
            id=open_id,
            seconds=duration_ms // 1_000,
            peer=str(caller),
            note=note,
        )
        return acknowledgement

    async def withdraw(self, caller: Caller, incident_id: str) -> Acknowledgement:
        """End the acknowledgement of an open incident, whoever has made it, and return it."""
        open_id = self._open_id(incident_id)
        request = WithdrawAcknowledgement(id=new_request_id(), by=caller.name, incident_id=open_id)
        await self._store.store(request, caller)
        withdrawn = self._incidents.result_of(request.id)
        if withdrawn is None:
            raise ActionError(Reason.NOT_FOUND, f"the incident {open_id} is not acknowledged")
        _logger.info("the acknowledgement of incident {id} is withdrawn by {peer}", id=open_id, peer=str(caller))
        return withdrawn

    def _open_id(self, incident_id: str) -> str:
        self._store.check_storing()
        open_id = self._incidents.open_id_of(incident_id)
        if open_id is None:
            raise _has_ended(incident_id)
        return open_id


def _has_ended(incident_id: str) -> ActionError:
    return ActionError(Reason.CONFLICT, f"the incident {incident_id} has ended, and has no reminders any more")
