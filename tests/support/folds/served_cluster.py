"""A scripted cluster with a log and the HTTP API, also after a restart and as an incident file."""

import random
from typing import Any

from tests.support.folds.restored import Keyframes
from tests.support.folds.scripted_cluster import HOUR_MS, ScriptedCluster
from tests.support.web.served_log import Served, serve_file, serve_log
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window import Window, WindowDraft

__all__ = ["ServedCluster"]


class ServedCluster(ScriptedCluster):
    """By default three nodes, whose windows are also in a log."""

    def __init__(self, shards: int, **options: Any) -> None:
        self.log = MemoryLog("test", HOUR_MS, 1 << 30, b"an epoch", keyframe=lambda: self.folds.state_pieces())
        self.log.listen(super()._fold)
        self._term = 1
        super().__init__(shards=shards, **options)

    def _fold(self, window: Window) -> None:
        length_ms = window.end_ms - window.start_ms
        content = window.facets, window.fragments, window.marks
        self.log.append(WindowDraft(window.start_ms, length_ms, *content, requests=window.requests + window.deliveries))

    def fail(self, dice: random.Random) -> int:
        """Let two nodes die or be cut off, and return an instant of that. Afterwards, all shards have a new leader."""
        from_ms = self.now_ms
        survivor, *others = dice.sample(self.nodes, 3)
        if dice.random() < 0.25:
            self.partition([survivor], others)
            self.wait(dice.uniform(1, 4))
        else:
            self.kill(*others)
            self.wait(dice.uniform(1, 4))
            self.start(*others)
            self.open_shards(*others)
        self.report("Alive", self.nodes, by=self.nodes)
        self._term += 1
        self.send(*(self.election(dice.choice(self.nodes), shard, self._term) for shard in self.shards))
        at_ms = dice.randint(from_ms, self.now_ms)
        self.wait(2)
        return at_ms

    def served(self) -> Served:
        return serve_log(self.log, self.folds)

    def restarted(self) -> Served:
        keyframes = Keyframes(alone=True)
        keyframes.draw(self.log.head, self.folds)
        keyframes.make_all()
        folds, _ = keyframes.restored()
        return serve_log(self.log, folds)

    def exported(self, to_ms: int, from_ms: int = 0) -> Served:
        return serve_file(self.served().get(f"/api/export?from={from_ms}&to={to_ms}").body)
