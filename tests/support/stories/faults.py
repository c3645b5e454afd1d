"""Lets the faults of a story happen in a simulated cluster."""

from collections.abc import Callable
from random import Random

from tests.support.sim.daemon import Simulation
from tests.support.sim.node_process import Process
from tests.support.stories.outcome import Loss, Outcome
from tests.support.stories.story import (
    FLUSHES_APART_S,
    LINK_DOWN_S,
    RESPAWN_S,
    SLOW_FLUSH_S,
    TAKEOVER_S,
    WOKEN_S,
    Fault,
    Kind,
    Story,
)
from vizd.eventlog.marks import FORGOTTEN, PublisherId, PublisherMark
from vizd.sim.model.encoded import encode_event
from vizd.sim.model.engine import StorageEngine
from vizd.sim.model.replica import SLOWDOWN_MS
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE, LsmEvt, SwimEvt, VizEvent

_MAX_STALLED_ENGINES = 2
_SLOWNESS = 40
_STEP_S = 0.5
_GOOD_PROBE = LsmEvt.DiskProbe(ms=2, free_bytes=60 << 30, total_bytes=100 << 30)


class Faults:
    def __init__(
        self, story: Story, outcome: Outcome, simulation: Simulation, at: Callable[..., None], rng: Random
    ) -> None:
        """:param at: takes a time of the story, a function to call then, and its arguments."""
        self._story = story
        self._outcome = outcome
        self._simulation = simulation
        self._parts = simulation.cluster.parts
        self._membership = self._parts.membership
        self._at = at
        self._rng = rng

    def strike(self, fault: Fault) -> None:
        """Start a fault, and schedule all that follows from it. Call it at the time of the fault."""
        if fault.kind is Kind.PARTITION:
            self._membership.partition_network(fault.nodes, 1_000 * fault.span.length_s)
            return
        for node, repair_s in fault.repairs_s.items():
            self._strike_node(fault, node, for_ms=1_000 * (repair_s - fault.at_s))
            for start in fault.spans_in_start(node):
                self._at(start.from_s, self._simulation.starting_nodes.add, node)
                self._at(start.to_s, self._simulation.starting_nodes.discard, node)

    def _strike_node(self, fault: Fault, node: int, for_ms: float) -> None:
        membership = self._membership
        # The engines that lead their shards come first.
        engines = sorted(self._parts.engines_of(node), key=lambda each: self._parts.groups[each.shard].leader != node)
        match fault.kind:
            case Kind.CRASH | Kind.FAILING_START | Kind.HANGING_START:
                membership.crash(node, for_ms)
            case Kind.FREEZE:
                membership.freeze(node, for_ms)
            case Kind.LEAVE:
                membership.leave(node, for_ms)
            case Kind.RESTART_LOOP:
                self._schedule_crashes(fault, node)
            case Kind.REPLACEMENT:
                self._simulation.names[node] += "b"
                membership.crash(node, for_ms)
            case Kind.TAKEOVER:
                self._take_over(fault, node)
            case Kind.TWIN:
                self._start_twin(fault, node)
            case Kind.WOKEN_PROCESS:
                self._pause_machine(fault, node)
            case Kind.BRIEF_TWIN:
                self._connect_brief_twin(fault, node)
            case Kind.HANGING_DISK:
                membership.hang_disk(node, for_ms)
            case Kind.FULL_DISK:
                membership.fill_disk(node, for_ms)
            case Kind.SLOW_DISK:
                slowest_ms = max(0, for_ms - 2 * SLOWDOWN_MS)
                self._parts.disks[node].slow_down(self._parts.context.scheduler, _SLOWNESS, slowest_ms)
            case Kind.SLOW_FLUSHES:
                count = 1 + int((fault.span.length_s - SLOW_FLUSH_S) // FLUSHES_APART_S)
                for index, engine in enumerate(engines[:count]):
                    self._at(fault.at_s + index * FLUSHES_APART_S, engine.flush_slowly, 1_000 * SLOW_FLUSH_S)
            case Kind.FAILED_FLUSH:
                self._fail_flush(fault, engines, fault.at_s)
            case Kind.STALL:
                for engine in engines[: self._rng.randint(1, _MAX_STALLED_ENGINES)]:
                    engine.stall(for_ms, max_writes=fault.amount)
            case Kind.LOST_WRITE:
                for engine in engines[:1]:
                    engine.write_counter.lose_write()
                    self._outcome.losses.append(Loss(fault.kind, fault.at_s, node, engine.shard))

    def _schedule_crashes(self, fault: Fault, node: int) -> None:
        for down in fault.spans_without_process(node):
            self._at(down.from_s, self._membership.crash, node, 1_000 * down.length_s)

    def _fail_flush(self, fault: Fault, engines: list[StorageEngine], now_s: float) -> None:
        """Let the first engine that can start a flush fail in it. The next flush, at the repair, succeeds."""
        stopped_nodes = self._membership.down_nodes | self._membership.frozen_nodes
        ready = [engine for engine in engines if not engine.is_busy and engine.node not in stopped_nodes]
        left_s = fault.span.to_s - now_s
        if ready:
            ready[0].fail_flush(1_000 * left_s)
            self._outcome.losses.append(Loss(fault.kind, now_s, ready[0].node, ready[0].shard))
        elif left_s > _STEP_S:
            self._at(now_s + _STEP_S, self._fail_flush, fault, engines, now_s + _STEP_S)

    # Two processes with one number.

    def _take_over(self, fault: Fault, node: int) -> None:
        names = self._simulation.names
        if fault.is_forgotten:
            self._at(fault.span.to_s, self._forget, node, names[node])
        names[node] += "b"
        [(ended_s, _)] = fault.spans_without_process(node)
        refused = self._simulation.start_stray(node, names[node])
        self._at(ended_s, self._simulation.end_stray, refused)
        self._at(ended_s, self._membership.crash, node, 1_000 * (fault.at_s + TAKEOVER_S - ended_s))

    def _forget(self, node: int, name: str) -> None:
        publisher = PublisherId(node, name, incarnation=1)
        mark = PublisherMark(publisher, first_seq=1, last_seq=0, connected=False, end=FORGOTTEN)
        self._simulation.append_mark(mark)

    def _start_twin(self, fault: Fault, node: int) -> None:
        name = self._simulation.names[node] + ("t" if fault.has_other_name else "")
        twin = self._simulation.start_stray(node, name)
        if self._story.has_swim:
            self._emit(twin, VizEvent(swim=SwimEvt(node=node, kind=SWIM_KIND_ALIVE)))
        self._run_twin(twin, fault.at_s, until_s=fault.span.to_s - RESPAWN_S)
        self._schedule_crashes(fault, node)

    def _pause_machine(self, fault: Fault, node: int) -> None:
        paused = self._simulation.make_stray(node)
        paused.is_offline = True
        woken_s = fault.at_s + WOKEN_S
        self._at(woken_s, setattr, paused, "is_offline", False)
        self._run_twin(paused, woken_s, until_s=fault.span.to_s - RESPAWN_S)
        self._schedule_crashes(fault, node)

    def _connect_brief_twin(self, fault: Fault, node: int) -> None:
        real = self._simulation.process_of(node)
        real.disconnect()
        real.is_offline = True
        self._at(fault.at_s + LINK_DOWN_S, setattr, real, "is_offline", False)

        def start_twin() -> None:
            twin = self._simulation.start_stray(node, self._simulation.names[node])
            self._at(fault.at_s + 2 * _STEP_S, self._simulation.end_stray, twin)

        self._at(fault.at_s + _STEP_S, start_twin)

    def _run_twin(self, twin: Process, from_s: float, until_s: float) -> None:
        """Let it probe a disk that works, and then end."""
        for second in range(int(until_s - from_s)):
            self._at(from_s + second, self._emit, twin, VizEvent(lsm=LsmEvt(node=twin.node, disk_probe=_GOOD_PROBE)))
        self._at(until_s, self._simulation.end_stray, twin)

    def _emit(self, process: Process, event: VizEvent) -> None:
        event.ts_ms = self._simulation.now_ms
        process.emit([encode_event(event)])
