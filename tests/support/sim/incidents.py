"""Simulated scenarios with their findings and incidents. Each one is simulated once for all tests."""

from functools import cache

from tests.support.sim.daemon import SEED, START_MS, Simulation
from vizd.diagnosis.incidents.incident import Incident, Summary
from vizd.eventlog.window import Window

__all__ = ["START_MS", "Run", "run"]


class Run:
    """A scenario that has been simulated.

    :ivar told: each version of each incident, with the time after the start in seconds and ``opened``, ``updated`` or
        ``closed``.
    :ivar summaries: the summary after each second.
    :ivar incidents_after_s: all incidents after each second, open and ended.
    :ivar open_findings: the number of open findings after each second.
    :ivar sides_after_s: the nodes of both sides of a network partition after each second.
    :ivar down_after_s: the nodes whose processes do not run after each second.
    """

    def __init__(
        self, scenario: str, seconds: int, rate: int, tick_ms: int, as_of_today: bool, seed: int = SEED
    ) -> None:
        self.simulation = Simulation(scenario, rate, tick_ms=tick_ms, as_of_today=as_of_today, seed=seed)
        self.incidents = self.simulation.incidents
        self.windows: list[Window] = []
        self.told: list[tuple[float, str, Incident]] = []
        self.summaries: list[Summary] = []
        self.incidents_after_s: list[list[Incident]] = []
        self.open_findings: list[int] = []
        self.sides_after_s: list[tuple[tuple[int, ...], ...]] = []
        self.down_after_s: list[set[int]] = []
        self.simulation.log.listen(self.windows.append)
        self.incidents.listen(lambda incident, word: self.told.append((self.now_s, word, incident)))
        for _ in range(seconds):
            self.simulation.receive(1)
            self.down_after_s.append(set(self.simulation.cluster.down_nodes))
            isolated = self.simulation.cluster.parts.membership.isolated_nodes
            self.sides_after_s.append(
                (tuple(sorted(isolated)), tuple(sorted(self.simulation.cluster.names.keys() - isolated)))
            )
        self.simulation.end()
        for second in range(1, seconds + 1):
            self.simulation.fold_until(START_MS + 1_000 * second)
            self.summaries.append(self.incidents.summary())
            self.incidents_after_s.append(self.incidents.between(None, None))
            self.open_findings.append(len(self.simulation.insight.open_findings()))

    def one(self) -> Incident:
        """Return the only incident."""
        [incident] = self.incidents.between(None, None)
        return incident

    @property
    def now_s(self) -> float:
        """The time of the folds after the start."""
        return (self.simulation.folded_ms - START_MS) / 1_000


def run(
    scenario: str, seconds: int, rate: int = 100, tick_ms: int = 100, *, as_of_today: bool = False, seed: int = SEED
) -> Run:
    """Simulate a scenario of five nodes with 24 shards."""
    return _run(scenario, seconds, rate, tick_ms, as_of_today, seed)


_run = cache(Run)  # With the same arguments for each call, because they are the key.
