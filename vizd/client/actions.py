"""The requests of an operator to the HTTP port of a daemon, for ``vizctl``. Unlike ``Api``, this is not public."""

from collections.abc import Sequence
from typing import Any
from urllib.parse import quote

from vizd.client.api import Api
from vizd.client.checked_answers import checked
from vizd.messages.actions import ForgottenNode, NewSilence, Operator, Silences
from vizd.messages.incidents import Acknowledgement, Silence

__all__ = ["ActionClient", "ForgottenNode"]


class ActionClient:
    """Each method raises ``DaemonError`` if it fails. An action returns when the daemon has stored it."""

    def __init__(self, api: Api) -> None:
        self._api = api

    async def _act[T](self, declaration: type[T], method: str, path: str, body: dict[str, Any] | None = None) -> T:
        http = self._api._http
        return checked(declaration, await http.act(method, path, body), http.url(path))

    async def operator(self) -> Operator:
        """Return who the caller is."""
        return await self._api._get_checked(Operator, "/api/operator", {})

    async def silences(self) -> Silences:
        """Return the active and the planned silences."""
        return await self._api._get_checked(Silences, "/api/silences", {})

    async def begin_silence(
        self, duration_ms: int, nodes: Sequence[str], reason: str, from_ms: int | None
    ) -> NewSilence:
        """Start or plan a silence. Without nodes, it is for the whole cluster."""
        body: dict[str, Any] = {"duration_ms": duration_ms, "reason": reason}
        if nodes:
            body["nodes"] = nodes
        if from_ms is not None:
            body["from_ms"] = from_ms
        return await self._act(NewSilence, "POST", "/api/silences", body)

    async def end_silence(self, silence_id: str) -> Silence:
        """End a silence, and return it."""
        return await self._act(Silence, "DELETE", f"/api/silences/{_segment(silence_id)}")

    async def acknowledge(self, incident_id: str, note: str, duration_ms: int | None) -> Acknowledgement:
        """Acknowledge an incident; without a duration, for the daemon's default."""
        body: dict[str, Any] = {"note": note}
        if duration_ms is not None:
            body["duration_ms"] = duration_ms
        return await self._act(Acknowledgement, "POST", _acknowledgement_path(incident_id), body)

    async def withdraw(self, incident_id: str) -> Acknowledgement:
        """Withdraw the acknowledgement of an incident, and return it."""
        return await self._act(Acknowledgement, "DELETE", _acknowledgement_path(incident_id))

    async def forget(self, node: str) -> ForgottenNode:
        """Remove the node with this number, name or label."""
        return await self._act(ForgottenNode, "DELETE", f"/api/nodes/{_segment(node)}")


def _acknowledgement_path(incident_id: str) -> str:
    return f"/api/incidents/{_segment(incident_id)}/acknowledgement"


def _segment(text: str) -> str:
    return quote(text, safe="")
