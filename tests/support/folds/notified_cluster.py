"""A scripted cluster with a receiver of notifications."""

from typing import Any

from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.sim.messages import Messages
from tests.support.watch.requests import requests_event
from vizd.eventlog.window import Window


class NotifiedCluster(ScriptedCluster):
    def __init__(self, *arguments: Any, has_swim: bool = True, **options: Any) -> None:
        self._messages: Messages | None = None
        super().__init__(*arguments, **options)
        self._messages = Messages(self.folds)
        self.received = self._messages.received
        if has_swim:
            self.report("Alive", self.nodes, self.nodes)

    def _fold(self, window: Window) -> None:
        super()._fold(window)
        if self._messages is not None:
            self._messages.deliver(self.now_ms)

    def restart_daemon(self, *, has_log: bool, after_s: float = 6) -> None:
        super().restart_daemon(has_log=has_log, after_s=after_s)
        assert self._messages is not None
        self._messages = Messages(self.folds, self._messages.stored() if has_log else b"")
        self._messages.received = self.received

    def revive(self, *nodes: int) -> None:
        """Start nodes, which join the cluster and open all shards."""
        self.start(*nodes)
        self.open_shards(*nodes)
        self.report("Alive", nodes, self.talking())

    def answer(self, seconds: int, node: int, **counts: int) -> None:
        """Let a node report these counts of requests in each second."""
        for _ in range(seconds):
            self.send((node, requests_event(node, **counts)))
            self.wait(0.95)

    def titles(self) -> list[str]:
        """Return the titles of all messages so far."""
        return [message.title for _, message in self.received]

    def kinds(self) -> list[str]:
        return [message.kind for _, message in self.received]
