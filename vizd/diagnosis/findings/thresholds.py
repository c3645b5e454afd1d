"""What the operator has configured for the rules. ``thresholds_file`` reads it from ``--insight-config``."""

from collections.abc import Mapping
from dataclasses import dataclass, field

__all__ = ["Thresholds"]


@dataclass(frozen=True, slots=True)
class Thresholds:
    """What the operator has configured for the rules and the verdicts.

    ``values_by_rule`` and ``disabled`` come from the file. The other fields come from options of the daemon.

    :ivar values_by_rule: the configured values by rule, then by name. All other thresholds have their defaults.
    :ivar disabled: the names of the disabled rules.
    :ivar replication_factor: the number of replicas of each shard; ``None``: it is inferred.
    :ivar forget_after_ms: a node that is away for this time is forgotten, unless it is still needed; by default, a day.
    """

    values_by_rule: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    disabled: frozenset[str] = frozenset()
    replication_factor: int | None = None
    forget_after_ms: int = 86_400_000
