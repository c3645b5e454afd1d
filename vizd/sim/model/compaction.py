"""The compactions of a storage engine: a bandit algorithm selects a slot and receives a reward for the result."""

from collections.abc import Callable
from random import Random

from vizd.sim.model.replica import Replica
from vizd.wire.vizd_pb2 import CompEvt, LsmEvt

__all__ = ["Compactor", "SLOTS", "Heat"]

SLOTS = 8
_BY_DISTANCE = (0.97, 0.62, 0.31, 0.12, 0.04)


class Heat:
    """The heat of slots 0 to ``SLOTS - 1``, which form a ring."""

    def __init__(self, rng: Random) -> None:
        """:param rng: selects the hottest slot."""
        self._rng = rng
        self._hot_slot = rng.randrange(SLOTS)

    def heat_of_slot(self, slot: int) -> float:
        """Return the heat of ``slot``, 0 to 1."""
        distance = abs(slot - self._hot_slot)
        return _BY_DISTANCE[min(distance, SLOTS - distance)]

    def move_hot_slot(self) -> None:
        """Make one of the two neighbours the hottest slot."""
        self._hot_slot = (self._hot_slot + self._rng.choice((-1, 1))) % SLOTS


LEVELS = 4
_EXPLORING_CHANCE = 0.1
_ADJUSTING_CHANCE = 0.3


class Compactor:
    """Runs compactions and reports their events. The caller must not start one while another runs."""

    def __init__(self, replica: Replica, heat: Heat) -> None:
        """
        :param replica: the replica whose files are compacted.
        :param heat: the heat of its slots, which the rewards contain.
        """
        self._replica = replica
        self._heat = heat
        self._rng = rng = replica.context.rng
        self._guards = [rng.randint(6, 12) for _ in range(LEVELS)]
        self._selections = [0] * SLOTS
        self._rewards = [0.5] * SLOTS

    def compact(self, level: int, quarter_ms: float, then: Callable[[], object], hangs_ms: float = 0) -> None:
        """Start a compaction.

        :param level: 0 to ``LEVELS - 1``.
        :param quarter_ms: the duration of each quarter of the compaction.
        :param then: called when the compaction has finished.
        :param hangs_ms: additional duration of the first quarter.
        """
        rng, after, report = self._rng, self._replica.after, self._replica.report_compaction
        slot = self._choose_slot(level)
        report(level, CompEvt(scheduled=CompEvt.Scheduled()))
        in_bytes = rng.randint(40, 200) * 1024 * 1024
        out_bytes = round(in_bytes * rng.uniform(0.6, 0.95))

        def start() -> None:
            report(level, CompEvt(start=CompEvt.Start()))
            after(quarter_ms + hangs_ms, lambda: progress(25))

        def progress(pct: int) -> None:
            report(level, CompEvt(progress=CompEvt.Progress(pct=pct)))
            after(quarter_ms, (lambda: progress(pct + 25)) if pct < 75 else finish)

        def finish() -> None:
            report(level, CompEvt(finish=CompEvt.Finish(in_bytes=in_bytes, out_bytes=out_bytes)))
            self._report_reward(level, slot, out_bytes, 1 - out_bytes / in_bytes)
            self._adjust_guards(level)
            then()

        after(rng.uniform(20, 150), start)

    def start_failing_compaction(self, level: int) -> None:
        """Start a compaction that fails. Nodes do not report the failure itself.

        :param level: 0 to ``LEVELS - 1``.
        """
        self._choose_slot(level)
        self._replica.report_compaction(level, CompEvt(scheduled=CompEvt.Scheduled()))
        self._replica.report_compaction(level, CompEvt(start=CompEvt.Start()))

    def _choose_slot(self, level: int) -> int:
        rng = self._rng
        explored = rng.random() < _EXPLORING_CHANCE
        slot = rng.randrange(SLOTS) if explored else max(range(SLOTS), key=self._rewards.__getitem__)
        self._selections[slot] += 1
        self._replica.report_compaction(level, CompEvt(bandit_selection=self._selection_event(slot, explored)))
        return slot

    def _selection_event(self, slot: int, explored: bool) -> CompEvt.BanditSelection:
        """Return the event for a slot that has just been selected."""
        return CompEvt.BanditSelection(
            slot_id=slot,
            explored=explored,
            ucb_score=self._rewards[slot] + 1 / self._selections[slot],
            avg_reward=self._rewards[slot],
            selection_count=self._selections[slot],
        )

    def _report_reward(self, level: int, slot: int, bytes_written: int, reward: float) -> None:
        self._rewards[slot] += (reward - self._rewards[slot]) / (self._selections[slot] + 1)
        given = CompEvt.BanditReward(
            slot_id=slot, reward=reward, bytes_written=bytes_written, heat_score=self._heat.heat_of_slot(slot)
        )
        self._replica.report_compaction(level, CompEvt(bandit_reward=given))

    def _adjust_guards(self, level: int) -> None:
        rng = self._rng
        if rng.random() >= _ADJUSTING_CHANCE:
            return
        before = self._guards[level]
        self._guards[level] = after = min(32, max(4, before + rng.choice((-2, -1, 1, 2))))
        rebalance = CompEvt.GuardRebalance(
            old_guard_count=before,
            new_guard_count=after,
            total_files=after * rng.randint(2, 5),
            imbalance_ratio=rng.uniform(1.2, 3.0),
        )
        self._replica.report_compaction(level, CompEvt(guard_rebalance=rebalance))
        self._replica.report_lsm(LsmEvt(guard_adjustment=LsmEvt.GuardAdjustment(level=level, new_guard_count=after)))
