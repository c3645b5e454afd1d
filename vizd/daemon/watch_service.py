"""Runs the watcher of ``--watch``. It asks nodes that do not publish, and publishes for them to this daemon."""

import logging
from collections.abc import Callable, Sequence

from twisted.application.service import Service
from twisted.internet.defer import Deferred, succeed
from twisted.internet.interfaces import IReactorFromThreads

from vizd.access.tokens import TokenFile
from vizd.daemon.context import Context
from vizd.util.thread import in_thread
from vizd.watch.address import NodeAddress
from vizd.watch.last_addresses import AddressFile, LastAddresses
from vizd.watch.watcher import Watcher

__all__ = ["WatchService", "create_last_addresses"]


def create_last_addresses(context: Context) -> LastAddresses | None:
    """Return what keeps the IP addresses of the watched names where the log is; ``None`` for a log in memory."""
    config = context.config
    if context.shared is not None:
        # Only a daemon with Redis loads its library.
        from vizd.daemon.redis_addresses import RedisAddresses

        return RedisAddresses(context.shared.log.command_connection, context.reactor)
    if config.data_dir is not None:
        hosts = {entry.host for entry in config.watch or ()}
        return AddressFile(config.data_dir / "watched-addresses.json", hosts)
    return None


class WatchService(Service):
    """Watches nodes while it runs. It has to start after the gRPC port."""

    name = "watch"

    def __init__(
        self,
        addresses: Sequence[NodeAddress],
        target: Callable[[], str],
        tokens: TokenFile | None,
        reactor: IReactorFromThreads,
        last_addresses: LastAddresses | None,
    ) -> None:
        """
        :param target: returns a gRPC port of this daemon without TLS, such as ``127.0.0.1:9091``.
        :param tokens: the tokens for publishers, if the gRPC port requires one.
        """
        self._addresses = addresses
        self._target = target
        self._tokens = tokens
        self._last_addresses = last_addresses
        self._reactor = reactor
        self._watcher: Watcher | None = None

    def startService(self) -> None:
        """Start the watcher, in a thread of its own."""
        super().startService()
        logging.getLogger("vizd.watch").setLevel(logging.INFO)
        # The watcher's trouble with a node becomes a finding, which the daemon logs anyway.
        logging.getLogger("vizd.watch.trouble").setLevel(logging.ERROR)
        token = self._tokens.issue_token() if self._tokens else None
        self._watcher = Watcher(self._addresses, self._target(), token, last_addresses=self._last_addresses)
        self._watcher.start()

    def call_in_thread(self, function: Callable[[], object]) -> None:
        """Let the watcher's thread call a function soon. After the stop, it is called at once."""
        if self._watcher is None:
            function()
        else:
            self._watcher.call_soon(function)

    def stopService(self) -> Deferred[None]:
        """Stop the watcher. Waiting for its thread would block the reactor, so a further thread does that."""
        super().stopService()
        watcher = self._watcher
        # The drain stops this service early, so it is stopped twice.
        if watcher is None:
            return succeed(None)
        self._watcher = None
        return in_thread(self._reactor, watcher.stop, name="vizd-watch-stop")
