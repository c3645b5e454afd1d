"""Runs the watcher of ``--watch``. It asks nodes that do not publish, and publishes for them to this daemon."""

import logging
from collections.abc import Callable, Sequence
from typing import Any

from twisted.application.service import Service
from twisted.internet.defer import Deferred, succeed
from twisted.internet.threads import deferToThreadPool

from vizd.access.tokens import TokenFile
from vizd.watch.address import NodeAddress
from vizd.watch.watcher import Watcher

__all__ = ["WatchService"]


class WatchService(Service):
    """Watches nodes while it runs. It has to start after the gRPC port."""

    name = "watch"

    def __init__(
        self, addresses: Sequence[NodeAddress], target: Callable[[], str], tokens: TokenFile | None, reactor: Any
    ) -> None:
        """
        :param target: returns a gRPC port of this daemon without TLS, such as ``127.0.0.1:9091``.
        :param tokens: the tokens for publishers, if the gRPC port requires one.
        """
        self._addresses = addresses
        self._target = target
        self._tokens = tokens
        self._reactor = reactor
        self._watcher: Watcher | None = None

    def startService(self) -> None:
        """Start the watcher, in a thread of its own."""
        super().startService()
        logging.getLogger("vizd.watch").setLevel(logging.INFO)
        # The watcher's trouble with a node becomes a finding, which the daemon logs anyway.
        logging.getLogger("vizd.watch.trouble").setLevel(logging.ERROR)
        token = self._tokens.issue_token() if self._tokens else None
        self._watcher = Watcher(self._addresses, self._target(), token)
        self._watcher.start()

    def stopService(self) -> Deferred[None]:
        """Stop the watcher. Waiting for its thread would block the reactor, so the thread pool does that."""
        super().stopService()
        watcher = self._watcher
        # The drain stops this service early, so it is stopped twice.
        if watcher is None:
            return succeed(None)
        self._watcher = None
        return deferToThreadPool(self._reactor, self._reactor.getThreadPool(), watcher.stop)
