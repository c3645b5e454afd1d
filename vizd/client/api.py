"""An asyncio client for the HTTP API of a daemon, see ``docs/reference/http.md``.

    async with Api("http://127.0.0.1:9090") as api:
        print((await api.stats())["connected_clients"])
        async for item in api.history(types=["raft"]):
            ...

A request that fails raises ``DaemonError``, with a text of one line for the user. It is never retried. An answer
is a plain ``dict`` with all fields that the daemon has sent; ``vizd.messages`` declares those that are checked.
"""

from collections.abc import AsyncGenerator, Callable, Iterable
from contextlib import aclosing
from http import HTTPStatus
from pathlib import Path
from types import TracebackType
from typing import Self
from urllib.parse import quote

from vizd.client.address import Address, Token
from vizd.client.checked_answers import checked, checked_cluster, checked_history_item
from vizd.client.errors import DaemonError
from vizd.client.http_client import HttpClient, Parameters, incomplete_error
from vizd.client.incidents import Incidents, Reachability, ShardCopies
from vizd.client.subscription import filter_list
from vizd.messages.availability import Availability
from vizd.messages.daemon import Health, Stats
from vizd.messages.findings import Insight
from vizd.messages.history import HistoryItem
from vizd.messages.incidents import Copies, OneIncident
from vizd.messages.notifications import Notifications
from vizd.messages.runs import RunResult
from vizd.messages.statuses import Cluster, Shards, State
from vizd.messages.stops import OkToStop, OpenShards
from vizd.messages.storage import Storage
from vizd.messages.timeline import Coverage, Timeline

__all__ = ["Api", "request_compactions"]

MAX_ANSWER_BYTES = 256 * 1024 * 1024
"""The maximum size of an answer that is read as a whole. Histories and files are read in pieces, and have none."""
MAX_LINE_BYTES = 64 * 1024 * 1024
"""The maximum size of a line of a history. A line has one window, and the daemon's windows have at most 1 MiB."""
_MAX_SPANS = 10_000
"""The highest ``limit`` that ``/api/storage`` accepts."""


class Api:
    """A client of one daemon.

    All times are milliseconds since the Unix epoch. ``from_ms`` and ``to_ms`` limit an answer to a time range, and
    ``nodes``, ``types`` and ``shards`` filter it. For an omitted argument, the endpoint uses its default.
    """

    def __init__(
        self,
        url: str,
        *,
        token: Token | None = None,
        ca: str | Path | None = None,
        timeout_s: float = 10.0,
        on_wait: Callable[[], None] | None = None,
        socket_path: Path | None = None,
    ) -> None:
        """
        :param url: such as ``http://127.0.0.1:9090``.
        :param token: the token, or a function that returns it.
        :param ca: PEM file with the CA of the daemon's certificate; ``None``: Python's CAs, or ``SSL_CERT_FILE``.
        :param timeout_s: the maximum time to connect, and to wait for the next bytes of an answer, in seconds. A
            costly request waits longer, for as long as the daemon answers ``/health`` within this time.
        :param on_wait: is called after each such answer.
        :param socket_path: a Unix socket to connect to instead of the host of ``url``.
        :raises ValueError: ``url`` or ``ca`` is invalid.
        """
        self.address = Address(url, token, ca, socket_path)
        self._http = HttpClient(
            self.address,
            timeout_s=timeout_s,
            max_answer_bytes=MAX_ANSWER_BYTES,
            max_line_bytes=MAX_LINE_BYTES,
            on_wait=on_wait,
        )

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    async def close(self) -> None:
        """Close all connections."""
        await self._http.close()

    async def _get_checked[T](self, declaration: type[T], path: str, parameters: Parameters) -> T:
        return checked(declaration, await self._http.get_map(path, parameters), self._http.url(path))

    async def stats(self) -> Stats:
        """Return ``/api/stats``: the counters of the daemon itself, and those of each publisher."""
        return await self._get_checked(Stats, "/api/stats", {})

    async def health(self) -> Health:
        """Return ``/health``, also if the daemon is unhealthy."""
        return checked(Health, await self._http.get_health(), self._http.url("/health"))

    async def state(
        self,
        *,
        at_ms: int | None = None,
        nodes: Iterable[int | str] = (),
        types: Iterable[str] = (),
        shards: Iterable[int | str] = (),
    ) -> State:
        """Return ``/api/state``: the newest event of each key.

        :param at_ms: the time of the state; ``None``: now.
        """
        return await self._get_checked(State, "/api/state", {"at": at_ms, **_filter_parameters(nodes, types, shards)})

    async def coverage(self, *, from_ms: int | None = None, to_ms: int | None = None) -> Coverage:
        """Return ``/api/coverage``: when events of each node are missing."""
        return await self._get_checked(Coverage, "/api/coverage", {"from": from_ms, "to": to_ms})

    async def cluster(
        self, *, from_ms: int | None = None, to_ms: int | None = None, after: int | None = None
    ) -> Cluster:
        """Return ``/api/cluster``: the verdict about each node and shard, now or over time.

        :param after: the ``change`` of an earlier answer, to receive only later changes.
        """
        path = "/api/cluster"
        answer = await self._http.get_map(path, {"from": from_ms, "to": to_ms, "after": after})
        return checked_cluster(answer, self._http.url(path))

    async def shards(self, *, at_ms: int | None = None, shards: Iterable[int] = ()) -> Shards:
        """Return ``/api/shards``: each shard with its elections and the measurements of its replicas.

        :param at_ms: the time of the answer; ``None``: now.
        """
        return await self._get_checked(Shards, "/api/shards", {"at": at_ms, **_filter_parameters(shards=shards)})

    async def ok_to_stop(self, nodes: Iterable[int | str] = ()) -> OkToStop:
        """Return ``/api/ok-to-stop``: whether some nodes may be stopped together. This takes up to 8 s.

        :param nodes: their numbers, names or labels; none: each member alone.
        """
        names = [nodes] if isinstance(nodes, str) else map(str, nodes)
        return await self._get_checked(OkToStop, "/api/ok-to-stop", {"nodes": ",".join(names) or None})

    async def open_shards(self, node: int | str) -> OpenShards:
        """Return ``/api/open-shards``: the shards in use, and those that a node has open. This takes up to 8 s.

        :param node: its number, name or label.
        """
        return await self._get_checked(OpenShards, "/api/open-shards", {"node": str(node)})

    async def insight(self) -> Insight:
        """Return ``/api/insight``: the findings."""
        return await self._get_checked(Insight, "/api/insight", {})

    async def incidents(
        self,
        *,
        from_ms: int | None = None,
        to_ms: int | None = None,
        at_ms: int | None = None,
        only_open: bool = False,
    ) -> Incidents:
        """Return ``/api/incidents``: a summary of the cluster, and the incidents.

        :param from_ms: only incidents that had not ended before this time.
        :param to_ms: only incidents that had started by this time.
        :param at_ms: return the summary and the incidents as they were at this time.
        :param only_open: only incidents that have not ended.
        """
        parameters: dict[str, str | int | None] = {"from": from_ms, "to": to_ms, "at": at_ms}
        if only_open:
            parameters["open"] = "true"
        return await self._get_checked(Incidents, "/api/incidents", parameters)

    async def incident(self, incident_id: str) -> OneIncident:
        """Return ``/api/incidents/ID``: an incident, even a merged or archived one, and its parts in the archive."""
        return await self._get_checked(OneIncident, _incident_path(incident_id), {})

    def incident_file(self, incident_id: str, *, part: str | None = None) -> AsyncGenerator[bytes]:
        """Yield the incident file of one incident in pieces, as they arrive. ``vizctl replay`` can read it.

        A caller that may stop early has to close the generator, for example with ``contextlib.aclosing``.

        :param incident_id: the ``id`` of the incident.
        :param part: one of its parts in the archive, such as ``begin``.
        """
        return self._http.get_pieces(f"{_incident_path(incident_id)}/file", {"part": part})

    def export_file(self, *, from_ms: int | None = None, to_ms: int | None = None) -> AsyncGenerator[bytes]:
        """Yield the incident file of a time range in pieces, as ``incident_file`` does."""
        return self._http.get_pieces("/api/export", {"from": from_ms, "to": to_ms})

    async def incident_report(self, incident_id: str) -> str:
        """Return the report of an incident, in Markdown.

        :param incident_id: the ``id`` of the incident.
        """
        body = await self._http.get_body(f"{_incident_path(incident_id)}/report", {})
        return body.decode(errors="replace")

    async def notifications(
        self, *, incident: str | None = None, from_ms: int | None = None, to_ms: int | None = None
    ) -> Notifications:
        """Return ``/api/notifications``: the messages that were sent, have failed, or were held back.

        :param incident: the ``id`` of the only incident; ``None``: all.
        """
        return await self._get_checked(
            Notifications, "/api/notifications", {"incident": incident, "from": from_ms, "to": to_ms}
        )

    async def availability(self, *, from_ms: int | None = None, to_ms: int | None = None) -> Availability:
        """Return ``/api/availability``: for how long all shards took writes, in total and on each day of UTC."""
        return await self._get_checked(Availability, "/api/availability", {"from": from_ms, "to": to_ms})

    async def availability_csv(self, *, from_ms: int | None = None, to_ms: int | None = None) -> str:
        """Return the days of ``availability`` as CSV."""
        body = await self._http.get_body("/api/availability", {"from": from_ms, "to": to_ms, "format": "csv"})
        return body.decode(errors="replace")

    async def reachability(self, *, at_ms: int | None = None) -> Reachability:
        """Return ``/api/reachability``: which nodes can't reach which others.

        :param at_ms: the time of the answer; ``None``: now.
        """
        return await self._get_checked(Reachability, "/api/reachability", {"at": at_ms})

    async def copies(self) -> list[ShardCopies]:
        """Return the items of ``/api/copies``: which nodes have a replica of each shard."""
        answer = await self._get_checked(Copies, "/api/copies", {})
        return answer["copies"]

    async def timeline(
        self,
        *,
        from_ms: int | None = None,
        to_ms: int | None = None,
        step_ms: int | None = None,
        nodes: Iterable[int] = (),
    ) -> Timeline:
        """Return ``/api/timeline``: event counts and measurements in equal time steps."""
        parameters = {"from": from_ms, "to": to_ms, "step_ms": step_ms, **_filter_parameters(nodes=nodes)}
        return await self._get_checked(Timeline, "/api/timeline", parameters)

    async def history(
        self,
        *,
        from_ms: int | None = None,
        to_ms: int | None = None,
        nodes: Iterable[int | str] = (),
        types: Iterable[str] = (),
        shards: Iterable[int | str] = (),
        limit: int | None = None,
        last: int | None = None,
    ) -> AsyncGenerator[HistoryItem]:
        """Yield the items of ``/api/history`` as they arrive, so the answer can be larger than the memory.

        A caller that may stop early has to close the generator: ``async with aclosing(api.history()) as items``.

        Each item is a map: a batch (``window_start``, ``window_end``, ``events``, ``summary``), a gap
        (``{"gap": {...}}``), or as the last item the totals (``{"total_events": .., "next_from": ..}``). An answer
        without totals is incomplete and raises ``DaemonError``.

        :param limit: whole windows with at most this number of events, but at least one window. ``next_from`` then
            tells where to go on; with ``last``, ``next_to`` does.
        :param last: only the newest windows that together have this number of events. The totals then have ``next_to``:
            the ``to_ms`` for older events, or ``None``.
        """
        path = "/api/history"
        filter_parameters = _filter_parameters(nodes, types, shards)
        parameters = {"from": from_ms, "to": to_ms, "limit": limit, "last": last, **filter_parameters}
        url = self._http.url(path)
        is_complete = False
        async with aclosing(self._http.get_items(path, parameters)) as items:
            async for item in items:
                is_complete = "total_events" in item
                yield checked_history_item(item, url)
        if not is_complete:
            raise incomplete_error(url)


async def request_compactions(api: Api, from_ms: int) -> Storage:
    """Return ``/api/storage`` with the compactions since a time. Unlike the methods of ``Api``, this is not public."""
    parameters: Parameters = {"from": from_ms, "kinds": "compaction", "limit": _MAX_SPANS}
    return await api._get_checked(Storage, "/api/storage", parameters)


async def request_check(api: Api, parameters: Parameters) -> AsyncGenerator[RunResult]:
    """Yield the items of ``/api/check``. The last one has nothing pending. This is not public either."""
    path = "/api/check"
    is_complete = False
    try:
        async with aclosing(api._http.get_items(path, parameters)) as items:
            async for item in items:
                result = checked(RunResult, item, api._http.url(path))
                is_complete = not result["pending"]
                yield result
    except DaemonError as error:
        if error.status != HTTPStatus.NOT_FOUND or f"there is no {path}" not in str(error):
            raise
        raise DaemonError(f"the daemon has no {path}: upgrade it, or export the run and use --file") from None
    if not is_complete:
        raise incomplete_error(api._http.url(path))


def _incident_path(incident_id: str) -> str:
    return "/api/incidents/" + quote(incident_id, safe="")


def _filter_parameters(
    nodes: Iterable[int | str] = (), types: Iterable[str] = (), shards: Iterable[int | str] = ()
) -> Parameters:
    """Return the parameters for those lists that are not empty."""
    parameters = {}
    for name, values in (("nodes", nodes), ("types", types), ("shards", shards)):
        text = ",".join(map(str, filter_list(values)))
        if text:
            parameters[name] = text
    return parameters
