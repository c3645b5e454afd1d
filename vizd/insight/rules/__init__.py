"""The table of all rules. A new rule is a module in this folder, and the name of the module in the table."""

from importlib import import_module

from vizd.insight.rule import Rule

__all__ = ["MODULES", "RULES"]

MODULES = (
    "two_leaders",
    "term_back",
    "shard_writes",
    "election_storm",
    "cutover",
    "membership",
    "two_processes",
    "publisher_streams",
    "storage_engine",
    "fsync",
    "compaction",
    "requests",
    "watching",
)
"""The modules that contain rules, in the order of the documentation. The ``__all__`` of each lists its rules."""


def _rules_of(module_name: str) -> list[type[Rule]]:
    module = import_module(f"{__name__}.{module_name}")
    return [getattr(module, name) for name in module.__all__]


RULES: tuple[type[Rule], ...] = tuple(rule for module_name in MODULES for rule in _rules_of(module_name))
