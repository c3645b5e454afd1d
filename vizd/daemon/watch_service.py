"""Runs the watcher of ``--watch``, which publishes to this daemon through its gRPC port."""

import logging
from collections.abc import Callable, Sequence
from typing import Any

from twisted.application.service import Service
from twisted.internet.defer import Deferred, succeed
from twisted.internet.threads import deferToThreadPool

from vizd.config.credentials import PublisherAccess
from vizd.watch.address import NodeAddress
from vizd.watch.watcher import Watcher

__all__ = ["WatchService"]


class WatchService(Service):
    """Watches nodes while it runs. It has to start after the gRPC port."""

    name = "watch"

    def __init__(
        self, addresses: Sequence[NodeAddress], target: Callable[[], str], access: PublisherAccess, reactor: Any
    ) -> None:
        """
        :param target: returns the gRPC port of this daemon, such as ``127.0.0.1:9091``.
        """
        self._addresses = addresses
        self._target = target
        self._access = access
        self._reactor = reactor
        self._watcher: Watcher | None = None

    def startService(self) -> None:
        super().startService()
        logging.getLogger("vizd.watch").setLevel(logging.INFO)
        logging.getLogger("vizd.watch.trouble").setLevel(logging.ERROR)  # The daemon logs the findings about them.
        self._watcher = Watcher(self._addresses, self._target(), **self._access.publisher_arguments())
        self._watcher.start()

    def stopService(self) -> Deferred[None]:
        super().stopService()
        watcher, self._watcher = self._watcher, None
        if watcher is None:
            return succeed(None)
        return deferToThreadPool(self._reactor, self._reactor.getThreadPool(), watcher.stop)
