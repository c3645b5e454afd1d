"""Asks nodes about once a second, and publishes their answers to a daemon.

The daemon accepts one stream for each address. An address is asked only while this stream is open, so several daemons
of one log, or several ``vizctl watch``, never ask it at the same time. ``vizd.events.watchers`` describes the streams.
"""

import asyncio
import logging
import secrets
import time
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Future
from typing import Any

import grpc

from vizd.client.address import Token
from vizd.client.connected_nodes import request_node
from vizd.client.errors import DaemonError
from vizd.client.publisher import Publisher
from vizd.client.thread import PublisherThread
from vizd.events.watchers import FREE_BITS, STAND_IN, WATCHER, is_stand_in
from vizd.watch.address import NodeAddress
from vizd.watch.answers import View, WrongAnswer
from vizd.watch.node_number import node_number
from vizd.watch.observer import Changes, Process, RequestCounter
from vizd.watch.probe import NoAnswer, Probe, Refused
from vizd.wire.vizd_pb2 import DescribeNodeResponse, VizEvent, WatchEvt

__all__ = ["Watcher", "pause_s"]

INTERVAL_S = 1.0
"""A node updates its view at this interval."""
MAX_PAUSE_S = 5.0
"""After a slow or a wrong answer."""
_PAUSE_FACTOR = 3
"""The pause after a slow answer is this many times as long, so that the node mostly has no question to answer."""
_TROUBLE_AFTER_S = 2.0
"""A shorter trouble is not reported: a node opens and closes its two ports one after the other."""
_REPEAT_S = 10.0
"""A trouble is published again at this interval. Its finding closes if the watcher stops."""
_DESCRIBE_S = 30.0
"""How often the daemon is asked whether a node that publishes itself still does."""
_CONNECTED_CHECK_S = 0.1

_log = logging.getLogger("vizd.watch")
_trouble_log = logging.getLogger("vizd.watch.trouble")
_stream_log = logging.getLogger("vizd.watch.streams")
_stream_log.setLevel(logging.ERROR)  # The watcher reports the state of its streams itself.


def pause_s(took_s: float) -> float:
    """Return the time from an answer that took this long to the next question."""
    return max(INTERVAL_S - took_s, min(_PAUSE_FACTOR * took_s, MAX_PAUSE_S))


def _now_ms() -> int:
    return time.monotonic_ns() // 1_000_000


class Watcher:
    """Watches some addresses from ``start`` to ``stop``, in a thread of its own. It logs to ``vizd.watch``.

    :ivar owners: the address at which each node is watched, by name.
    :ivar refusing: the names of the nodes that refuse connections.
    """

    def __init__(
        self,
        addresses: Sequence[NodeAddress],
        target: str,
        token: Token | None = None,
        credentials: grpc.ChannelCredentials | None = None,
        tls_name: str | None = None,
    ) -> None:
        """
        :param target: the daemon's gRPC port; see ``Publisher``, also for the other parameters.
        """
        self.owners: dict[str, _AddressWatcher] = {}
        self.refusing: set[str] = set()
        self.target = target
        self._addresses = addresses
        self._access: dict[str, Any] = {"token": token, "credentials": credentials, "tls_name": tls_name}
        self._thread = PublisherThread("vizd-watch")
        self._describing = asyncio.Lock()

    def start(self) -> "Future[None]":
        """Start to watch. The daemon and the nodes can start later. The future ends only with ``stop``."""
        self._thread.start()
        return self._thread.submit(self._run())

    def stop(self) -> None:
        """Stop. The daemon does not take the end of the streams for the end of the nodes."""
        self._thread.stop()

    async def _run(self) -> None:
        await asyncio.gather(*(_AddressWatcher(each, self).run() for each in self._addresses))

    async def open_stream(self, node: int, name: str, incarnation: int, **options: Any) -> Publisher:
        """Start a publisher. It sends no time, which the daemon would take for the clock of the node."""
        publisher = Publisher(
            self.target, node, name, incarnation=incarnation, thread=self._thread, now_ms=lambda: 0, log=_stream_log,
            **self._access, **options,
        )  # fmt: skip
        await asyncio.to_thread(publisher.start)  # It cannot be called in the thread of this event loop.
        return publisher

    async def describe_node(self, name: str) -> DescribeNodeResponse:
        """Ask the daemon about a node. It limits the number of such calls at the same time.

        :raises DaemonError: it has not answered.
        """
        async with self._describing:
            return await request_node(self.target, node_number(name), name, **self._access)


class _Trouble:
    """Reports why one port can't be watched: once in the log, and repeatedly to the daemon."""

    def __init__(self, address: str, stream: Publisher) -> None:
        self._address = address
        self._stream = stream
        self._since_s: float | None = None
        self._reason = ""
        self._published_s = 0.0

    def report(self, reason: str, asked_s: float) -> None:
        """Report the outcome of a question that was asked at ``asked_s``."""
        now_s = time.monotonic()
        self._since_s = self._since_s or asked_s
        if now_s - self._since_s < _TROUBLE_AFTER_S:
            return
        if reason != self._reason:
            _trouble_log.warning("%s %s", self._address, reason)
        if reason != self._reason or now_s - self._published_s >= _REPEAT_S:
            self._reason, self._published_s = reason, now_s
            self._stream.emit(VizEvent(watch=WatchEvt(trouble=WatchEvt.Trouble(address=self._address, reason=reason))))

    def end(self) -> None:
        """Report a correct answer."""
        if self._reason:
            _trouble_log.info("%s answers now", self._address)
            self._stream.emit(VizEvent(watch=WatchEvt(trouble_over=WatchEvt.TroubleOver(address=self._address))))
        self._since_s, self._reason = None, ""


class _AddressWatcher:
    """Watches one address."""

    _stream: Publisher

    def __init__(self, address: NodeAddress, watcher: Watcher) -> None:
        self._address = address
        self._watcher = watcher
        self._probe = Probe(address)
        self._answering = asyncio.Event()
        """Set while the gRPC port answers. Otherwise the stand-in sends nothing, not even heartbeats."""
        self._process: Process | None = None
        self._requests: RequestCounter | None = None
        self._stand_in: tuple[Publisher, Changes] | None = None
        self._incarnation: int | None = None
        """That of the last stand-in."""
        self._has_restarted = False
        """The process has changed since the daemon was last asked about the node."""
        self._describe_s = 0.0

    async def run(self) -> None:
        """Watch until the task is cancelled."""
        name = f"watcher of {self._address.grpc}"
        self._stream = await self._watcher.open_stream(node_number(name), name, WATCHER | secrets.randbits(FREE_BITS))
        try:
            await asyncio.gather(
                self._repeat(self._wait_for_stream, self._ask_grpc, self._address.grpc),
                self._repeat(self._answering.wait, self._ask_http, self._address.http),
            )
        finally:
            await self._probe.close()

    async def _repeat(
        self, wait: Callable[[], Awaitable[object]], ask: Callable[[], Awaitable[bool]], address: str
    ) -> None:
        """Ask one port again and again.

        :param ask: returns whether the port has answered. If it raises an error, that is a trouble.
        """
        trouble = _Trouble(address, self._stream)
        while True:
            await wait()
            asked_s, wait_s = time.monotonic(), INTERVAL_S
            try:
                if await ask():
                    trouble.end()
                    wait_s = pause_s(time.monotonic() - asked_s)
            except NoAnswer as why:
                trouble.report(str(why), asked_s)
            except WrongAnswer as why:
                trouble.report(str(why), asked_s - _TROUBLE_AFTER_S)
                wait_s = MAX_PAUSE_S
            except Exception:  # It must not end the watch of this address, or of the others.
                _log.exception("%s could not be watched", address)
                wait_s = _DESCRIBE_S
            await asyncio.sleep(wait_s)

    async def _wait_for_stream(self) -> None:
        logged = ""
        while not self._stream.connected:
            self._answering.clear()
            self._cancel_stand_in()
            error = self._stream.stats.last_error or ""
            if (code := error.partition(":")[0]) not in (logged, "", "ABORTED"):
                logged = code
                if code == grpc.StatusCode.ALREADY_EXISTS.name:
                    _log.info("%s has another watcher; this one takes over when that one stops", self._address.grpc)
                else:
                    _log.warning(
                        "%s: waiting for the daemon at %s (%s)", self._address.grpc, self._watcher.target, error
                    )
            await asyncio.sleep(_CONNECTED_CHECK_S)

    # The gRPC port.

    async def _ask_grpc(self) -> bool:
        overdue = asyncio.get_running_loop().call_later(INTERVAL_S, self._answering.clear)
        try:
            view = await self._probe.view()
            self._claim_name(view.name)
        except (NoAnswer, WrongAnswer) as why:
            self._answering.clear()
            if self._process is None or isinstance(why, WrongAnswer):
                raise
            if isinstance(why, Refused):
                await self._process_refusal(self._process)
            return False  # The verdict about the node says this.
        finally:
            overdue.cancel()
        await self._process_view(view)
        return True

    def _claim_name(self, name: str) -> None:
        """:raises WrongAnswer: the node answers at another address, too."""
        owner = self._watcher.owners.get(name, self)
        if owner is not self and owner._process and owner._process.view.name == name and owner._answering.is_set():
            raise WrongAnswer("has the name of a node at another address: list each node once, each with its own name")
        if owner is not self:
            owner._forget_process()
        self._forget_other_name(name)
        self._watcher.owners[name] = self
        self._watcher.refusing.discard(name)

    def _forget_other_name(self, name: str) -> None:
        if self._process is not None and self._process.view.name != name:
            self._forget_process()

    def _forget_process(self) -> None:
        if self._process is not None:
            self._watcher.owners.pop(self._process.view.name, None)
            self._watcher.refusing.discard(self._process.view.name)
        self._cancel_stand_in()
        self._process = self._incarnation = self._requests = None

    async def _process_refusal(self, process: Process) -> None:
        process.has_refused = True
        self._watcher.refusing.add(process.view.name)
        await self._close_stand_in()

    async def _process_view(self, view: View) -> None:
        if self._process is None or not self._process.continue_with(view, _now_ms()):
            if self._process is None:
                _log.info("watching %a at %s", view.name, self._address.grpc)
            self._has_restarted, self._process = self._process is not None, Process(view, _now_ms())
            self._requests = None
            await self._close_stand_in()
        if self._stand_in is not None and self._stand_in[0].stats.last_error:
            self._cancel_stand_in()  # The node may have begun to publish itself.
        self._answering.set()
        if self._stand_in is None and time.monotonic() >= self._describe_s:
            await self._open_stand_in(view)
        if self._stand_in is not None:
            publisher, changes = self._stand_in
            publisher.emit_all(changes.of_view(view, self._watcher.refusing))

    # The stand-in.

    async def _open_stand_in(self, view: View) -> None:
        """Open a stream for the node, unless it publishes itself. Only a restart is a new incarnation."""
        try:
            known = await self._watcher.describe_node(view.name)
        except DaemonError as why:
            self._answering.clear()
            raise NoAnswer(f"is not published, because the daemon says {str(why)[:150]!a}") from None
        incarnation = known.incarnation if known.HasField("incarnation") else None
        if incarnation is not None and incarnation == self._incarnation:
            is_same = not self._has_restarted
        elif known.is_sending and is_stand_in(incarnation):
            self._answering.clear()
            raise NoAnswer("has the name of a node that another watcher publishes: watch each node at one address")
        else:
            is_older = not self._has_restarted and view.epoch * 1_000 >= known.heard_ms_ago
            is_same = incarnation is not None and (known.is_sending or is_older)
        self._has_restarted = False
        self._requests = self._requests or RequestCounter(known.node)
        if is_same and not is_stand_in(incarnation):
            self._describe_s = time.monotonic() + _DESCRIBE_S
            return
        self._incarnation = known.incarnation if is_same else STAND_IN | secrets.randbits(FREE_BITS)
        stream = await self._watcher.open_stream(known.node, view.name, self._incarnation, cleared=self._answering.wait)
        self._stand_in = stream, Changes(known.node)

    async def _close_stand_in(self) -> None:
        """End the stream as the end of a process does."""
        stand_in, self._stand_in, self._describe_s = self._stand_in, None, 0.0
        if stand_in is not None:
            await stand_in[0].wait_closed(0)

    def _cancel_stand_in(self) -> None:
        """End the stream without a statement about the node."""
        stand_in, self._stand_in, self._describe_s = self._stand_in, None, 0.0
        if stand_in is not None:
            stand_in[0].cancel()

    # The HTTP port.

    async def _ask_http(self) -> bool:
        process = self._process
        try:
            health = await self._probe.health()
            if process is not None and health.node_id != process.view.name:
                raise WrongAnswer(f"is the HTTP port of another node than {self._address.grpc}: check the ports")
            if self._stand_in is not None and process is self._process:
                self._stand_in[0].emit_all(self._stand_in[1].of_health(health))
            totals = await self._probe.requests()
        except NoAnswer:
            if self._answering.is_set():
                raise
            return False
        if self._requests is not None and process is self._process:
            stream = self._stand_in[0] if self._stand_in else self._stream
            stream.emit_all(self._requests.of_totals(totals, _now_ms()))
        return True
