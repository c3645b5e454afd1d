"""What a user can choose about a simulation, and the limits. Unlike the simulator, this module loads quickly."""

from dataclasses import dataclass

__all__ = ["DEFAULT_RATE", "MAX_NODES", "MAX_RATE", "MAX_SHARDS", "MIN_RATE", "SimulationOptions"]

MAX_NODES = 1_000
MAX_SHARDS = 10_000
MIN_RATE = 10
MAX_RATE = 100_000
DEFAULT_RATE = 1_000
"""Events per second, unless ``--as-of-today`` is given."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SimulationOptions:
    """The options of ``vizctl simulate`` that describe the simulation.

    :ivar rate: events per second; ``None``: the default for this kind of nodes.
    :ivar scenario: its name; ``None``: the default one.
    :ivar seed: ``None``: a random one.
    :ivar seconds: how long it runs; ``None``: until a signal.
    :ivar force: its nodes replace real ones with their numbers.
    """

    nodes: int
    shards: int
    rate: int | None
    scenario: str | None
    as_of_today: bool
    seed: int | None
    seconds: float | None
    force: bool
