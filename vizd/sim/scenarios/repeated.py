"""Most scenarios have the same form: the cluster is healthy, and has one fault again and again."""

from vizd.sim.scenarios.healthy import start_healthy_activity
from vizd.sim.scenarios.scenario import Action, Scenario, ScenarioCluster, schedule_text

__all__ = ["repeated_fault"]


def repeated_fault(
    fault: Action,
    description: str,
    *,
    first_ms: int,
    every_ms: int,
    prepare: Action = lambda cluster: None,
    findings: tuple[str, ...] = (),
    min_nodes: int = 1,
    needs_planned_nodes: bool = False,
) -> Scenario:
    """Return a scenario in which ``fault`` happens after ``first_ms``, and then every ``every_ms``.

    ``Scenario`` describes the last three parameters.

    :param description: what happens each time. The two times are put before it.
    :param prepare: called once, at the start.
    """

    def start(cluster: ScenarioCluster) -> None:
        start_healthy_activity(cluster)
        prepare(cluster)
        cluster.schedule_repeatedly(first_ms, every_ms, fault)

    return Scenario(
        description=f"{schedule_text(first_ms, every_ms)}, {description}",
        start=start,
        findings=findings,
        min_nodes=min_nodes,
        needs_planned_nodes=needs_planned_nodes,
    )
