"""The requests of an operator to the HTTP port of a daemon, for ``vizctl``. Unlike ``Api``, this is not public."""

from collections.abc import Sequence
from typing import Any, cast
from urllib.parse import quote

from vizd.client.api import Api
from vizd.messages.actions import ForgottenNode, NewSilence, Operator, Silences
from vizd.messages.incidents import Acknowledgement, Silence

__all__ = ["ActionClient", "ForgottenNode"]


class ActionClient:
    """Each method raises ``DaemonError`` if it fails. An action returns when the daemon has stored it."""

    def __init__(self, api: Api) -> None:
        self._http = api._http

    async def operator(self) -> Operator:
        """Return who the caller is."""
        return cast(Operator, await self._http.get_map("/api/operator", {}))

    async def silences(self) -> Silences:
        """Return the active and the planned silences."""
        return cast(Silences, await self._http.get_map("/api/silences", {}))

    async def begin_silence(
        self, duration_ms: int, nodes: Sequence[str], reason: str, from_ms: int | None
    ) -> NewSilence:
        """Start or plan a silence. Without nodes, it is for the whole cluster."""
        body: dict[str, Any] = {"duration_ms": duration_ms, "reason": reason}
        if nodes:
            body["nodes"] = nodes
        if from_ms is not None:
            body["from_ms"] = from_ms
        return cast(NewSilence, await self._http.act("POST", "/api/silences", body))

    async def end_silence(self, silence_id: str) -> Silence:
        """End a silence, and return it."""
        return cast(Silence, await self._http.act("DELETE", f"/api/silences/{_segment(silence_id)}"))

    async def acknowledge(self, incident_id: str, note: str, duration_ms: int | None) -> Acknowledgement:
        """Acknowledge an incident; without a duration, for the daemon's default."""
        body: dict[str, Any] = {"note": note}
        if duration_ms is not None:
            body["duration_ms"] = duration_ms
        return cast(Acknowledgement, await self._http.act("POST", _acknowledgement_path(incident_id), body))

    async def withdraw(self, incident_id: str) -> Acknowledgement:
        """Withdraw the acknowledgement of an incident, and return it."""
        return cast(Acknowledgement, await self._http.act("DELETE", _acknowledgement_path(incident_id)))

    async def forget(self, node: str) -> ForgottenNode:
        """Remove the node with this number, name or label."""
        return cast(ForgottenNode, await self._http.act("DELETE", f"/api/nodes/{_segment(node)}"))


def _acknowledgement_path(incident_id: str) -> str:
    return f"/api/incidents/{_segment(incident_id)}/acknowledgement"


def _segment(text: str) -> str:
    return quote(text, safe="")
