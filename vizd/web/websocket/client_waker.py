"""Wakes the WebSocket clients when the log has grown.

Each new window wakes all clients. They are served in slices of time, so that a thousand of them do not delay the tick.
"""

import time
from collections import OrderedDict
from collections.abc import Callable

from twisted.internet.interfaces import IDelayedCall, IReactorTime

from vizd.eventlog.interfaces import ILog, as_stalling
from vizd.eventlog.window import Window
from vizd.stream.groups import ClientGroups
from vizd.web.websocket.connected_client import ConnectedClient, abort_after_error, call_each

__all__ = ["ClientWaker"]

SLICE_S = 0.025
"""A slice serves groups for this time, and then single clients for as long. Then the reactor does other work."""


class ClientWaker:
    """Lets the clients send when the log has grown.

    Clients that receive the same frames are served together by ``groups``. The others are woken one by one. If that
    takes longer than a window, each is served less often, with the events of several windows.

    :ivar cpu_s: the CPU time of all slices so far.
    :ivar groups: the groups of clients that receive the same frames.
    """

    def __init__(
        self, log: ILog, reactor: IReactorTime, monotonic: Callable[[], float], count_updates: Callable[[], int]
    ) -> None:
        """
        :param monotonic: a monotonic clock, in seconds.
        :param count_updates: returns a number that grows with each new finding, incident or summary.
        """
        self.cpu_s = 0.0
        self.groups = ClientGroups()
        self._reactor = reactor
        self._monotonic = monotonic
        self._count_updates = count_updates
        self._update_count = 0
        self._clients: set[ConnectedClient] = set()

        # These three are ordered sets.
        # Each window wakes these: they are in no group, and wait for no read.
        self._woken_individually: dict[ConnectedClient, None] = {}
        # Only a new finding, incident or summary wakes these.
        self._woken_by_updates: dict[ConnectedClient, None] = {}
        # These were woken, and wait for their place in a slice.
        self._due: OrderedDict[ConnectedClient, None] = OrderedDict()

        self._scheduled_wake: IDelayedCall | None = None
        self._scheduled_group_wake: IDelayedCall | None = None
        self._next_slice: IDelayedCall | None = None
        log.listen(self._on_append)
        # A log that stalls appends nothing, but clients learn of the stall, or receive provisional batches.
        self._stalling = as_stalling(log)
        self._was_stalled = False
        self._stalling.listen_stalled(self.schedule_wake)

    def add_client(self, client: ConnectedClient) -> None:
        """Wake ``client`` individually from now on."""
        if not self._clients:
            # Without clients there are no wakes, which would have kept this up to date.
            self._was_stalled = self._stalling.stall is not None
        self._clients.add(client)
        self._woken_individually[client] = None

    def remove_client(self, client: ConnectedClient) -> None:
        """Never wake ``client`` again."""
        self._clients.remove(client)
        self._woken_individually.pop(client, None)
        self._woken_by_updates.pop(client, None)
        self._due.pop(client, None)

    def stop_waking(self, client: ConnectedClient, *, until_update: bool = False) -> None:
        """Stop waking ``client`` individually, because a group serves it, or it waits for a read.

        :param until_update: call its ``leave_group`` when there is a new finding, incident or summary.
        """
        self._woken_individually.pop(client, None)
        self._due.pop(client, None)
        if until_update:
            self._woken_by_updates[client] = None

    def resume_waking(self, client: ConnectedClient) -> None:
        """Wake ``client`` individually again if it is still connected."""
        self._woken_by_updates.pop(client, None)
        if client in self._clients:
            self._woken_individually[client] = None

    def _on_append(self, _: Window) -> None:
        """Wake the clients once for all windows of a tick, so that they receive these as one batch."""
        self.schedule_wake()

    def schedule_wake(self) -> None:
        """Let each client send what it can, in the next reactor iteration."""
        if self._scheduled_wake is None and self._clients:
            self._scheduled_wake = self._reactor.callLater(0, self._wake_all)

    def _wake_all(self) -> None:
        self._scheduled_wake = None
        # A group sends only batches, so its members leave it to receive an update.
        if self._woken_by_updates:
            update_count = self._count_updates()
            if update_count != self._update_count:
                self._update_count = update_count
                call_each(self._woken_by_updates, lambda client: client.leave_group())
        is_stalled = self._stalling.stall is not None
        if is_stalled != self._was_stalled:
            self._was_stalled = is_stalled
            self.groups.dissolve_all()
        # A client that is still due keeps its place.
        self._due.update(self._woken_individually)
        self._wake_groups()

    def _wake_groups(self) -> None:
        self._cancel_group_wake()
        self.groups.wake()
        if self._next_slice is None:
            self._serve_slice()

    def _serve_slice(self) -> None:
        """Serve the groups and the clients that are due, or as many as ``SLICE_S`` allows."""
        self._next_slice = None
        start_s = time.thread_time()
        self._serve_groups()
        self._serve_single_clients()
        self.cpu_s += time.thread_time() - start_s
        if self.groups.has_due_group or self._due:
            self._next_slice = self._reactor.callLater(0, self._serve_slice)

    def _serve_groups(self) -> None:
        groups = self.groups
        if not groups.has_due_group:
            return
        now_s = self._monotonic()
        until_s = now_s + SLICE_S
        while groups.has_due_group and now_s < until_s:
            groups.serve_next_group(now_s * 1000)
            now_s = self._monotonic()
        if groups.has_due_group:
            return
        # A group with an ``interval_ms`` may hold events back. They are due even if no further window arrives.
        due_ms = groups.due_in_ms(now_s * 1000)
        if due_ms is not None:
            self._scheduled_group_wake = self._reactor.callLater(due_ms / 1000, self._wake_groups)

    def _serve_single_clients(self) -> None:
        if not self._due:
            return
        # The time starts after the first client, because that one reads the new windows for all others.
        self._serve_next_client()
        until_s = self._monotonic() + SLICE_S
        while self._due and self._monotonic() < until_s:
            self._serve_next_client()

    def _serve_next_client(self) -> None:
        client, _ = self._due.popitem(last=False)
        try:
            client.wake()
        except Exception:
            abort_after_error(client)

    def _cancel_group_wake(self) -> None:
        if self._scheduled_group_wake is not None and self._scheduled_group_wake.active():
            self._scheduled_group_wake.cancel()
        self._scheduled_group_wake = None

    def cancel_timers(self) -> None:
        """Cancel the wakes and the slice that are scheduled."""
        self._cancel_group_wake()
        if self._scheduled_wake is not None:
            self._scheduled_wake.cancel()
            self._scheduled_wake = None
        if self._next_slice is not None:
            self._next_slice.cancel()
            self._next_slice = None
