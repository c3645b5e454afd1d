"""After any sequence of faults and repairs, the end of a node pages: whatever Swim reports.

In this module, the *line* of a node is its connection to the daemon.
"""

from collections.abc import Callable
from random import Random, randrange

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster
from tests.support.search import SEARCH
from vizd.eventlog.marks import SILENT

EXAMPLES = 8
_FOUND_SEEDS = (1522135226,)
"""Those with which a search has found a fault."""
_SEED_NODE = 1
_SUSPECT_S, _SILENT_S, _CONFIRM_S = 2, 5, 7
_PAGE_S = 20


class FaultyCluster:
    """Nodes whose Swim is as forgetful as that of NoriKV.

    It never probes a node again that it has confirmed, or that has left. The first seed joins nobody when it restarts,
    and a join is not always reported.

    :ivar story: what has happened.
    """

    def __init__(self, rng: Random, *, has_swim: bool) -> None:
        self.cluster = NotifiedCluster(rng.choice((3, 3, 5)), shards=1, has_swim=False)
        self.nodes = list(self.cluster.nodes)
        self.story: list[str] = []
        self._rng = rng
        self._has_swim = has_swim
        self._is_used = rng.random() < 0.5
        self._ended: set[int] = set()
        self._frozen: set[int] = set()
        self._cut_off: set[int] = set()
        self._without_line: set[int] = set()
        self._silent_s = dict.fromkeys(self.nodes, 0)
        self._missed_s = {node: {other: 0 for other in self.nodes if other != node} for node in self.nodes}
        """For each node, those that it probes, each with the seconds for which it has not answered."""
        self._unsent: dict[int, list[tuple[str, int, int]]] = {node: [] for node in self.nodes}
        self._leader, self._term = 1, 1
        for node in self.nodes:
            self._report(node, "Alive", node)

    # Faults and repairs.

    def disturb(self) -> None:
        """Repair a random node if it has a fault, and else give it one."""
        node = self._rng.choice(self.nodes)
        if node in self._ended | self._frozen | self._cut_off | self._without_line:
            self.repair(node)
            return
        faults: dict[str, Callable[[int], None]] = {
            "is killed": self.kill,
            "leaves": self._leave,
            "freezes": self.freeze,
            "is cut off": self._cut_off.add,
            "loses its line": self._without_line.add,
        }
        name = self._rng.choice(list(faults))
        self.story.append(f"node {node} {name}")
        faults[name](node)

    def kill(self, node: int) -> None:
        self._ended.add(node)
        self.cluster.close(node)

    def freeze(self, node: int) -> None:
        self._frozen.add(node)

    def _leave(self, node: int) -> None:
        self._report(node, "Leave", node)
        self._send(node)
        for other in self.nodes:
            if self._reaches(other, node) and self._missed_s[other].pop(node, None) is not None:
                self._report(other, "Leave", node)
        self.kill(node)

    def repair(self, node: int) -> None:
        self.story.append(f"node {node} is repaired")
        for faulty in (self._frozen, self._cut_off, self._without_line):
            faulty.discard(node)
        if node in self._ended:
            self._restart(node)

    def _restart(self, node: int) -> None:
        self._ended.remove(node)
        self.cluster.start(node)
        self.cluster.open_shards(node)
        self._missed_s[node] = {}
        self._unsent[node] = []
        self._report(node, "Alive", node)
        if node == _SEED_NODE or not self._reaches(node, _SEED_NODE):
            return
        for other in {_SEED_NODE, *self._missed_s[_SEED_NODE]} - {node}:
            self._missed_s[node][other] = 0
            if self._reaches(other, node) and self._rng.random() < 0.5:
                self._missed_s[other][node] = 0
                self._report(other, "Alive", node)

    # What the nodes do in each second.

    def run(self, seconds: int) -> None:
        self.story.append(f"{seconds} s pass")
        for _ in range(seconds):
            end_ms = self.cluster.now_ms + 1_000
            for node in set(self.nodes) - self._ended:
                if node not in self._frozen:
                    self._probe(node)
                self._send(node)
            self._write()
            self.cluster.wait((end_ms - self.cluster.now_ms) / 1_000)

    def _reaches(self, one: int, other: int) -> bool:
        is_running = {one, other}.isdisjoint(self._ended | self._frozen)
        return is_running and (one in self._cut_off) == (other in self._cut_off)

    def _probe(self, node: int) -> None:
        missed_s = self._missed_s[node]
        for other, seconds in list(missed_s.items()):
            missed_s[other] = 0 if self._reaches(node, other) else seconds + 1
            if missed_s[other] == 0 and seconds >= _SUSPECT_S:
                self._report(node, "Alive", other)
            elif missed_s[other] == _SUSPECT_S:
                self._report(node, "Suspect", other)
            elif missed_s[other] == _CONFIRM_S:
                self._report(node, "Confirm", other)
                del missed_s[other]

    def _report(self, node: int, kind: str, other: int) -> None:
        if self._has_swim:
            self._unsent[node].append((f"Swim.{kind}", other, self.cluster.now_ms))

    def _send(self, node: int) -> None:
        cluster = self.cluster
        if node in self._frozen | self._without_line:
            self._silent_s[node] += 1
            if self._silent_s[node] == _SILENT_S:
                cluster.close(node, end=SILENT)
            return
        if self._silent_s[node] >= _SILENT_S:
            cluster.reconnect(node)
        self._silent_s[node] = 0
        unsent, self._unsent[node] = self._unsent[node], []
        if unsent:
            cluster.send(*(cluster.event(kind, node, cluster.now_ms - ms, node=other) for kind, other, ms in unsent))

    def _write(self) -> None:
        """Let the side with a majority elect a leader if it has none, and apply a write if there are clients."""
        cluster = self.cluster
        sides = ([other for other in self.nodes if self._reaches(node, other)] for node in self.nodes)
        majority = next((side for side in sides if 2 * len(side) > len(self.nodes)), [])
        sending = [node for node in majority if node not in self._without_line]
        if sending and (self._leader not in majority or cluster.statuses.shards[0].leader is None):
            self._leader, self._term = self._rng.choice(sending), self._term + 1
            cluster.send(cluster.election(self._leader, 0, self._term))
        elif sending and self._is_used:
            counts = {"writes_begun": 1, "writes_ended": 1}
            cluster.send(*(cluster.event("Lsm.Operations", node, owner=0, node=node, **counts) for node in sending))


def seeds() -> list[int]:
    first_seed = randrange(2**32) if SEARCH > 1 else 0
    return [*_FOUND_SEEDS, *range(first_seed, first_seed + max(EXAMPLES, round(EXAMPLES * SEARCH)))]


class LastDeathTests(SynchronousTestCase):
    def check(self, *, has_swim: bool) -> None:
        for seed in seeds():
            rng = Random(seed)
            faulty = FaultyCluster(rng, has_swim=has_swim)
            faulty.run(3)
            for _ in range(rng.randint(0, 8)):
                faulty.disturb()
                faulty.run(rng.choice((1, 4, 10, 20)))
            for node in faulty.nodes:
                faulty.repair(node)
            # These faults are over after this time, so the last one needs its own page, even if an alert is open.
            faulty.run(90)

            earlier_count = len(faulty.cluster.received)
            victim = rng.choice(faulty.nodes)
            end = rng.choice((faulty.kill, faulty.freeze))
            end(victim)
            faulty.run(_PAGE_S)
            story = f"seed {seed}: {', '.join(faulty.story)}; {end.__name__} {victim}: {faulty.cluster.said()}"
            self.assertIn("failure", faulty.cluster.kinds()[earlier_count:], story)

    def test_with_the_swim_of_norikv(self) -> None:
        self.check(has_swim=True)

    def test_without_swim(self) -> None:
        self.check(has_swim=False)


class ArbitraryCluster:
    """Nodes whose Swim reports follow no model: they are missing, old, restated or contradictory.

    :ivar story: what has happened.
    """

    def __init__(self, rng: Random) -> None:
        self.cluster = NotifiedCluster(rng.choice((2, 3, 3, 5)), shards=1, has_swim=rng.random() < 0.8)
        self.running = list(self.cluster.nodes)
        self.story: list[str] = []
        self._rng = rng

    def report(self, victim: int, *, leave_age_s: int = 0) -> None:
        """Send any report. A Leave of ``victim`` has at least this age."""
        rng = self._rng
        kind = rng.choice(("Alive", "Alive", "Suspect", "Confirm", "Leave"))
        reporter = rng.choice(self.running)
        node = rng.choice((victim, rng.choice(self.cluster.nodes)))
        age_s = rng.choice((0, 0, 3, 40, 900)) + (leave_age_s if (kind, node) == ("Leave", victim) else 0)
        restated = rng.random() < 0.5
        self.story.append(f"{reporter}: {kind} {node}, {age_s} s old, {restated=}")
        self.cluster.report(kind, [node], [reporter], age_ms=age_s * 1_000, restated=restated, skew_ms=0)

    def restart_node(self) -> None:
        node = self._rng.choice(self.running)
        self.story.append(f"node {node} restarts")
        self.cluster.close(node)
        self.cluster.wait(self._rng.choice((0, 0, 20)))
        self.cluster.start(node)
        self.cluster.open_shards(node)
        self._elect()

    def restart_daemon(self, *, has_log: bool) -> None:
        self.story.append(f"the daemon restarts, {has_log=}")
        self.cluster.restart_daemon(has_log=has_log)
        for node in self._rng.sample(self.running, len(self.running)):
            self.cluster.resume(node)
            self.cluster.open_shards(node)
        if not has_log:
            self._elect()

    def _elect(self) -> None:
        self.cluster.send(self.cluster.election(self._rng.choice(self.running), 0, term=len(self.story) + 1))

    def work(self, seconds: int) -> None:
        self.story.append(f"{seconds} s pass")
        self.cluster.apply(seconds, *self.running)


class ArbitraryReportTests(SynchronousTestCase):
    def test_a_node_that_has_worked_for_2_minutes_and_ends_without_a_leave_pages(self) -> None:
        for seed in seeds():
            self.check(seed)

    def check(self, seed: int) -> None:
        rng = Random(seed)
        arbitrary = ArbitraryCluster(rng)
        cluster = arbitrary.cluster
        victim = rng.choice(cluster.nodes)
        for _ in range(rng.randint(0, 8)):
            if rng.random() < 0.4:
                arbitrary.restart_node()
            if rng.random() < 0.3:
                arbitrary.restart_daemon(has_log=rng.random() < 0.5)
            for _ in range(rng.randint(0, 4)):
                arbitrary.report(victim)
            arbitrary.work(rng.choice((0, 1, 10, 70)))
        arbitrary.work(120)

        earlier_count = len(cluster.received)
        arbitrary.story.append(f"node {victim} ends")
        arbitrary.running.remove(victim)
        rng.choice((cluster.close, cluster.fall_silent))(victim)
        for _ in range(2):
            if rng.random() < 0.2:
                arbitrary.restart_daemon(has_log=True)
            if rng.random() < 0.5:
                arbitrary.report(victim, leave_age_s=240)
            arbitrary.work(65)
        pages = [message.title for _, message in cluster.received[earlier_count:] if message.kind == "failure"]
        self.assertIn(str(victim), " ".join(pages), f"seed {seed}: {'; '.join(arbitrary.story)}: {cluster.said()}")


class ForgottenReporterTests(SynchronousTestCase):
    def test_its_confirmation_does_not_make_a_lost_line_page(self) -> None:
        cluster = NotifiedCluster(5, shards=2)
        cluster.close(5)
        cluster.report("Confirm", [5], [4])
        cluster.leave(4)
        cluster.forget(4)
        cluster.revive(5)
        cluster.wait(70)
        earlier_count = len(cluster.received)
        cluster.close(5)
        cluster.wait(30)
        self.assertEqual(cluster.titles()[earlier_count:], [])
