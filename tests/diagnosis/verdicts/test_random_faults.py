"""Random faults in a simulated cluster, whose real state is known: the *truth*.

Whatever fails, the verdicts must not contradict the truth for longer than ``score`` allows. Each long outage must wake
somebody, and be on record at the end. In this module, the *line* of a node is its connection to the daemon.

``python -m tests.diagnosis.verdicts.test_random_faults SEED`` prints the faults of one example, and its errors.
"""

import sys
from collections import Counter
from collections.abc import Callable
from functools import partial
from random import Random, randrange
from typing import NamedTuple

from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import SEARCH
from tests.support.sim.daemon import Simulation
from tests.support.sim.messages import Messages
from tests.support.sim.score import SAMPLE_MS, Sample, Score, known_share, long_outages
from vizd.diagnosis.verdicts.nodes.members import GONE, SEEN

EXAMPLES = 12
_TICK_MS = 250
_FIRST_FAULT_MS = 10_000
_LAST_FAULT_MS = 35_000
_END_MS = 65_000
_SENDING_MS = 4_000
"""A node that has sent its events for this time must not count as dead."""
_LOOP_MS = 6_000
"""The time between two crashes of a node in a restart loop."""
_STEADY_MS = 10_000
"""After this time the fsyncs of a node are steady, so that the daemon can notice their end."""
_PROVABLE_KINDS = 6
"""The number of kinds of faults that can't hide themselves. They are the first ones in ``RandomFaults._add_fault``."""
_KIND_COUNTS = (_PROVABLE_KINDS, 3, 12, 1, 12, 12)
"""How many kinds of faults each example uses, in turn. With few kinds, the daemon can see more of the outages."""

Counts = Counter[tuple[str, str]]
"""The number of samples of shards for each pair of the truth and the verdict, such as ``("no", "unknown")``."""


class _Observation(NamedTuple):
    """The verdicts at one instant, and what the daemon could see then.

    :ivar sample: the verdicts.
    :ivar sending: the nodes that have sent their events throughout the last seconds.
    :ivar is_seen: no line is broken, and at least one node sends.
    """

    sample: Sample
    sending: list[int]
    is_seen: bool


def _for_each(fail: Callable[[int, float], None], nodes: list[int], for_ms: int) -> None:
    """Give each of these nodes the same fault."""
    for node in nodes:
        fail(node, for_ms)


class RandomFaults(Simulation):
    """An example that has been simulated and judged.

    :ivar faults: a description of each fault.
    :ivar has_proof: the example has no faults that can hide themselves, such as disks that hang.
    :ivar score: the comparison of the verdicts with the truth.
    :ivar seen_counts: as ``Score.counts``, of the observations that are ``is_seen``.
    """

    def __init__(self, seed: int) -> None:
        rng = self._rng = Random(seed)
        nodes = rng.choice((3, 4, 5, 5, 7))
        super().__init__("healthy", rate=20 * nodes, tick_ms=_TICK_MS, seed=seed, nodes=nodes, shards=nodes)
        checks_quorum = rng.random() < 0.5
        for group in self.cluster.parts.groups:
            group.checks_quorum = checks_quorum
        self._kind_count = _KIND_COUNTS[seed % len(_KIND_COUNTS)]
        self._after = self.cluster.parts.context.scheduler.after
        self._outages: dict[int, list[list[int]]] = {shard: [] for shard in range(nodes)}
        """The start and the end of each time in which a shard really took no writes."""
        self._quiet_ms = dict.fromkeys(self.cluster.names, 0)
        """When each node last did not send."""
        self._closed_nodes: set[int] = set()
        """The nodes whose streams were closed since they last sent."""
        self._missed_nodes: set[int] = set()
        """The nodes that others may have missed since they last sent."""
        self._spared_nodes: list[int] = []
        """The nodes whose disks never hang."""
        self._messages = Messages(self.folds)
        self.faults = [f"seed {seed}: {nodes} nodes, checks_quorum={checks_quorum}"]
        self.has_proof = self._kind_count <= _PROVABLE_KINDS
        self.score = Score()
        self.seen_counts = Counts()

        for _ in range(rng.randint(2, 9)):
            self._after(rng.uniform(_FIRST_FAULT_MS, _LAST_FAULT_MS), self._add_fault)
        self._judge(self._simulate())

    @property
    def long_outage_count(self) -> int:
        return len(long_outages(self._outages))

    def _simulate(self) -> list[_Observation]:
        observations = []
        for at_ms in range(SAMPLE_MS, _END_MS, SAMPLE_MS):
            self.run(SAMPLE_MS / 1_000)
            self._messages.deliver(at_ms)
            sending = [node for node, quiet_ms in self._quiet_ms.items() if at_ms - quiet_ms >= _SENDING_MS]
            uplinks = self.cluster.uplinks.values()
            has_broken_line = bool(self.refused_nodes) or any(uplink.is_silent for uplink in uplinks)
            is_seen = bool(sending) and not has_broken_line
            observations.append(_Observation(self._sample(at_ms), sending, is_seen))
        self.end()
        return observations

    def _judge(self, observations: list[_Observation]) -> None:
        for observation in observations:
            counts_before = self.score.counts.copy()
            self.score.add(observation.sample, self._outages, observation.sending)
            if observation.is_seen:
                self.seen_counts += self.score.counts - counts_before
        # An outage that follows another one closely needs no message if none has said that writes are back.
        starts_ms = [outage.from_ms for outage in long_outages(self._outages)]
        announced_ms = [start_ms for start_ms in starts_ms if self._messages.tells_of_outage(start_ms)]
        alarms_ms = self._messages.alarms_ms + announced_ms
        self.score.add_outages(self._outages, alarms_ms, self.incidents.between(None, None), self.start_ms)

    # The truth.

    def publish(self) -> None:
        """Record the truth in each tick of the simulation."""
        super().publish()
        at_ms = self.now_ms - self.start_ms
        self._record_outages(at_ms)
        self._record_senders(at_ms)

    def _record_outages(self, at_ms: int) -> None:
        for shard, spans in self._outages.items():
            if self.cluster.takes_writes(shard):
                continue
            continues_last = bool(spans) and spans[-1][1] >= at_ms
            if continues_last:
                spans[-1][1] = at_ms + _TICK_MS
            else:
                spans.append([at_ms, at_ms + _TICK_MS])

    def _record_senders(self, at_ms: int) -> None:
        membership = self.cluster.parts.membership
        for node, uplink in self.cluster.uplinks.items():
            is_closed = node in self.cluster.down_nodes or node in self.refused_nodes
            if not is_closed and not uplink.is_silent:
                self._closed_nodes.discard(node)
                self._missed_nodes.discard(node)
                continue
            self._quiet_ms[node] = at_ms
            if is_closed:
                self._closed_nodes.add(node)
            if node in membership.unreachable_nodes or membership.isolated_nodes:
                self._missed_nodes.add(node)

    def _sample(self, at_ms: int) -> Sample:
        """Return what the daemon says. A wrong ``no`` that no daemon could have avoided is changed to ``unknown``.

        ``docs/reference/verdicts.md`` lists these cases under "What the daemon cannot tell".
        """
        sample = Sample(self.folds, at_ms)
        verdicts = self.folds.cluster
        for node in self.cluster.names.keys() - self.cluster.down_nodes:
            liveness = verdicts.members.liveness(node)
            # A node that runs looks dead if its stream is closed and Swim has reported it.
            looks_dead = liveness == GONE and node in self._closed_nodes and node in self._missed_nodes
            # A node whose line has just become silent still counts as talking, so its election is missed.
            looks_talking = liveness == SEEN and self.cluster.uplinks[node].is_paused
            if looks_dead or looks_talking:
                for shard in verdicts.shards.of_node(node):
                    if sample.writes[shard] == "no":
                        sample.writes[shard] = "unknown"
        return sample

    # The faults.

    def _add_fault(self) -> None:
        """Start a fault of a random kind and duration."""
        rng = self._rng
        membership = self.cluster.parts.membership
        nodes = list(self.cluster.names)
        node = rng.choice(nodes)
        side = rng.sample(nodes, rng.randint(1, len(nodes) // 2))
        several = rng.sample(nodes, rng.randint(2, len(nodes)))
        kinds: dict[str, Callable[[int], object]] = {
            f"node {node} crashes": partial(membership.crash, node),
            f"node {node} restarts": partial(membership.crash, node),
            f"nodes {side} are partitioned": partial(membership.partition_network, side),
            f"node {node} freezes": partial(membership.freeze, node),
            f"the line of node {node} is silent": partial(self._pause_line, node),
            f"the line of node {node} is reset": partial(self._reset_line, node),
            f"nodes {several} crash": partial(_for_each, membership.crash, several),
            f"nodes {several} freeze": partial(_for_each, membership.freeze, several),
            f"the disk of node {node} hangs": partial(self._hang_disks, [node]),
            f"the disks of nodes {several} hang": partial(self._hang_disks, several),
            f"node {node} is in a restart loop": partial(self._restart_repeatedly, node),
            f"node {node} leaves": lambda _: membership.leave(node),
        }
        name = rng.choice(list(kinds)[: self._kind_count])
        if name.endswith("restarts"):
            for_ms = rng.randint(300, 3_000)
        elif str(several) in name:
            # A fault of several nodes lasts so long that it is usually a long outage.
            for_ms = rng.randint(18_000, 30_000)
        else:
            for_ms = rng.randint(2_000, 30_000)
        now_ms = self.cluster.parts.context.scheduler.now_ms
        self.faults.append(f"at {now_ms - self.start_ms} ms, for {for_ms} ms: {name}")
        kinds[name](for_ms)

    def _hang_disks(self, nodes: list[int], for_ms: int) -> None:
        """Let disks hang, except where no daemon can tell this from the end of a batch job.

        So one shard keeps its disks, and so do nodes that have only just come back.
        """
        if not self._spared_nodes:
            self._spared_nodes = self.cluster.parts.groups[0].majority[:2]
        steady = [node for node in nodes if self.now_ms - self.start_ms - self._quiet_ms[node] >= _STEADY_MS]
        hanging = [node for node in steady if node not in self._spared_nodes]
        _for_each(self.cluster.parts.membership.hang_disk, hanging, for_ms)

    def _restart_repeatedly(self, node: int, for_ms: int) -> None:
        for delay_ms in range(0, for_ms, _LOOP_MS):
            self._after(delay_ms, partial(self.cluster.parts.membership.crash, node, _LOOP_MS // 2))

    def _pause_line(self, node: int, for_ms: int) -> None:
        self.cluster.uplinks[node].is_paused = True
        self._after(for_ms, partial(setattr, self.cluster.uplinks[node], "is_paused", False))

    def _reset_line(self, node: int, for_ms: int) -> None:
        self.refused_nodes.add(node)
        self._after(for_ms, partial(self.refused_nodes.discard, node))


class RandomFaultTests(SynchronousTestCase):
    def test_the_daemon_is_never_wrong_for_long_and_often_knows(self) -> None:
        first_seed = randrange(2**32) if SEARCH > 1 else 0
        example_count = max(EXAMPLES, round(EXAMPLES * SEARCH))
        all_counts = Counts()
        provable_counts = Counts()
        seen_counts = Counts()
        at_risk_counts = Counter[str]()
        long_outage_count = 0
        for seed in range(first_seed, first_seed + example_count):
            example = RandomFaults(seed)
            self.assertEqual(example.score.errors[:3], [], "\n".join(example.faults))
            long_outage_count += example.long_outage_count
            all_counts += example.score.counts
            at_risk_counts += example.score.at_risk_counts
            if example.has_proof:
                provable_counts += example.score.counts
                seen_counts += example.seen_counts

        self.assertGreater(long_outage_count, 2)
        self.assertGreater(known_share(all_counts, "yes"), 0.8, all_counts)
        without_writes = all_counts["no", "no"] + all_counts["no", "unknown"]
        known_or_at_risk = all_counts["no", "no"] + at_risk_counts["no"]
        self.assertGreater(known_or_at_risk / without_writes, 0.9, at_risk_counts)
        self.assertGreater(known_share(seen_counts, "yes"), 0.95, seen_counts)
        self.assertGreater(known_share(seen_counts, "no"), 0.6, seen_counts)
        # A frozen node and one without a line look the same, so the daemon knows less in the rest of the time.
        self.assertGreater(known_share(provable_counts, "yes"), 0.8, provable_counts)
        self.assertGreater(known_share(provable_counts, "no"), 0.3, provable_counts)


if __name__ == "__main__":
    _example = RandomFaults(int(sys.argv[1]))
    sys.stdout.write("\n".join([*_example.faults, *_example.score.errors, ""]))
