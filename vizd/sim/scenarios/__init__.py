"""The scenarios of simulated clusters. Each one repeats until the simulation ends.

A ``Scenario`` is a function that schedules faults in a cluster, and a sentence that describes them. The modules of this
package have the scenarios of one subject each. Here they are collected under the names that ``--scenario`` accepts.
"""

from collections.abc import Mapping

from vizd.sim.scenarios import engines, healthy, node_faults, probes, publishing, shard_faults, watching
from vizd.sim.scenarios.real_nodes import REAL_NODE_SCENARIOS
from vizd.sim.scenarios.scenario import Scenario

__all__ = ["DEFAULT_SCENARIO", "SCENARIOS", "possible_scenarios"]

DEFAULT_SCENARIO = "lively"

SCENARIOS: Mapping[str, Scenario] = {
    **healthy.SCENARIOS,
    **node_faults.SCENARIOS,
    **shard_faults.SCENARIOS,
    **engines.SCENARIOS,
    **publishing.SCENARIOS,
    **watching.SCENARIOS,
    **probes.SCENARIOS,
}
"""The scenarios by name, without those that need ``--as-of-today``."""


def possible_scenarios(as_of_today: bool) -> Mapping[str, Scenario]:
    """Return the scenarios that a cluster can have, by name.

    :param as_of_today: its nodes behave as real ones do, which lack some planned features.
    """
    if not as_of_today:
        return SCENARIOS
    scenarios = {**SCENARIOS, **REAL_NODE_SCENARIOS}
    return {name: scenario for name, scenario in scenarios.items() if not scenario.needs_planned_nodes}
