"""The compactions of a simulated storage engine, and the heat of its slots: how much each is used.

The keys of a level are divided into slots by guards. For each compaction, a bandit algorithm selects a slot: usually
the one with the best rewards so far, sometimes a random one. The reward is the share of the bytes that it has saved.
"""

from collections.abc import Callable
from random import Random

from vizd.sim.model.replica import Replica
from vizd.wire.vizd_pb2 import CompEvt, LsmEvt

__all__ = ["LEVELS", "SLOTS", "Compactor", "Heat"]

LEVELS = 4
SLOTS = 8
"""The number of slots in each level."""

_HEAT_BY_DISTANCE = (0.97, 0.62, 0.31, 0.12, 0.04)
"""The heat of a slot, by its distance from the hottest one."""
_EXPLORING_CHANCE = 0.1
"""The probability that a compaction selects a random slot."""
_ADJUSTING_CHANCE = 0.3
"""The probability that the number of guards changes after a compaction."""
_QUEUED_MS = (20, 150)
"""The range of the time from the scheduling of a compaction to its start."""
_MIN_GUARDS = 4
_MAX_GUARDS = 32
_MIB = 1024 * 1024


class Heat:
    """How much the slots 0 to ``SLOTS - 1`` are used. They form a ring, in which one is the hottest."""

    def __init__(self, rng: Random) -> None:
        """:param rng: selects the hottest slot."""
        self._rng = rng
        self._hot_slot = rng.randrange(SLOTS)

    def heat_of_slot(self, slot: int) -> float:
        """Return the heat of ``slot``, 0 to 1."""
        distance = abs(slot - self._hot_slot)
        return _HEAT_BY_DISTANCE[min(distance, SLOTS - distance)]

    def move_hot_slot(self) -> None:
        """Make one of the two neighbours the hottest slot."""
        step = self._rng.choice((-1, 1))
        self._hot_slot = (self._hot_slot + step) % SLOTS


class Compactor:
    """Runs compactions and reports their events. The caller must not start one while another runs."""

    def __init__(self, replica: Replica, heat: Heat) -> None:
        """
        :param replica: the replica whose files are compacted.
        :param heat: the heat of its slots, which is reported with each reward.
        """
        self._replica = replica
        self._heat = heat
        self._rng = replica.context.rng
        self._guards = [self._rng.randint(6, 12) for _ in range(LEVELS)]
        """The number of guards, by level."""
        self._selections = [0] * SLOTS
        """How often each slot has been selected."""
        self._rewards = [0.5] * SLOTS
        """The mean reward of each slot."""

    def compact(self, level: int, quarter_ms: float, then: Callable[[], object], hangs_ms: float = 0) -> None:
        """Start a compaction.

        :param level: 0 to ``LEVELS - 1``.
        :param quarter_ms: the duration of each quarter of the compaction.
        :param then: called when the compaction has finished.
        :param hangs_ms: additional duration of the first quarter.
        """
        replica = self._replica
        slot = self._choose_slot(level)
        replica.report_compaction(level, CompEvt(scheduled=CompEvt.Scheduled()))
        in_bytes = self._rng.randint(40, 200) * _MIB
        out_bytes = round(in_bytes * self._rng.uniform(0.6, 0.95))

        def start() -> None:
            replica.report_compaction(level, CompEvt(start=CompEvt.Start()))
            replica.after(quarter_ms + hangs_ms, lambda: progress(25))

        def progress(percent: int) -> None:
            replica.report_compaction(level, CompEvt(progress=CompEvt.Progress(pct=percent)))
            if percent < 75:
                replica.after(quarter_ms, lambda: progress(percent + 25))
            else:
                replica.after(quarter_ms, finish)

        def finish() -> None:
            replica.report_compaction(level, CompEvt(finish=CompEvt.Finish(in_bytes=in_bytes, out_bytes=out_bytes)))
            self._report_reward(level, slot, bytes_written=out_bytes, reward=1 - out_bytes / in_bytes)
            self._adjust_guards(level)
            then()

        replica.after(self._rng.uniform(*_QUEUED_MS), start)

    def start_failing_compaction(self, level: int) -> None:
        """Start a compaction that fails. Nodes do not report the failure itself.

        :param level: 0 to ``LEVELS - 1``.
        """
        self._choose_slot(level)
        self._replica.report_compaction(level, CompEvt(scheduled=CompEvt.Scheduled()))
        self._replica.report_compaction(level, CompEvt(start=CompEvt.Start()))

    def _choose_slot(self, level: int) -> int:
        """Select the slot for a compaction, and report the selection."""
        explored = self._rng.random() < _EXPLORING_CHANCE
        best_slot = self._rewards.index(max(self._rewards))
        slot = self._rng.randrange(SLOTS) if explored else best_slot
        self._selections[slot] += 1
        self._replica.report_compaction(level, CompEvt(bandit_selection=self._selection_event(slot, explored)))
        return slot

    def _selection_event(self, slot: int, explored: bool) -> CompEvt.BanditSelection:
        """Return the event for a slot that has just been selected."""
        return CompEvt.BanditSelection(
            slot_id=slot,
            explored=explored,
            # An "upper confidence bound": the mean reward, with a bonus for a slot that was rarely selected.
            ucb_score=self._rewards[slot] + 1 / self._selections[slot],
            avg_reward=self._rewards[slot],
            selection_count=self._selections[slot],
        )

    def _report_reward(self, level: int, slot: int, bytes_written: int, reward: float) -> None:
        # A running mean, in which the initial value counts as one reward.
        self._rewards[slot] += (reward - self._rewards[slot]) / (self._selections[slot] + 1)
        event = CompEvt.BanditReward(
            slot_id=slot, reward=reward, bytes_written=bytes_written, heat_score=self._heat.heat_of_slot(slot)
        )
        self._replica.report_compaction(level, CompEvt(bandit_reward=event))

    def _adjust_guards(self, level: int) -> None:
        """Sometimes change the number of guards of ``level``, and report that with invented details."""
        rng = self._rng
        if rng.random() >= _ADJUSTING_CHANCE:
            return
        old_count = self._guards[level]
        change = rng.choice((-2, -1, 1, 2))
        new_count = max(_MIN_GUARDS, min(_MAX_GUARDS, old_count + change))
        self._guards[level] = new_count
        rebalance = CompEvt.GuardRebalance(
            old_guard_count=old_count,
            new_guard_count=new_count,
            total_files=new_count * rng.randint(2, 5),
            imbalance_ratio=rng.uniform(1.2, 3.0),
        )
        self._replica.report_compaction(level, CompEvt(guard_rebalance=rebalance))
        adjustment = LsmEvt.GuardAdjustment(level=level, new_guard_count=new_count)
        self._replica.report_lsm(LsmEvt(guard_adjustment=adjustment))
