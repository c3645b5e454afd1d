"""All rules. To add one, write its class in a module of this folder, and list it in the module's ``__all__``.

A new module must also be listed in ``MODULES``. ``CONTRIBUTING.md``, "Add a rule", has all steps, and
``two_processes.py`` is a short example.
"""

from importlib import import_module

from vizd.diagnosis.findings.rule import Rule

__all__ = ["MODULES", "RULES"]

MODULES = (
    "two_leaders",
    "term_back",
    "shard_writes",
    "election_storm",
    "cutover",
    "flush",
    "lost_writes",
    "missed_writes",
    "membership",
    "start_failing",
    "two_processes",
    "node_displaced",
    "publisher_streams",
    "storage_engine",
    "disk",
    "fsync",
    "compaction",
    "requests",
    "single_writes",
    "watching",
)
"""The modules that contain rules, in the order of the documentation. The ``__all__`` of each lists its rules."""


def _rules_of(module_name: str) -> list[type[Rule]]:
    module = import_module(f"{__name__}.{module_name}")
    return [getattr(module, name) for name in module.__all__]


RULES: tuple[type[Rule], ...] = tuple(rule for module_name in MODULES for rule in _rules_of(module_name))
"""The classes of all rules, in the order of ``MODULES`` and of each ``__all__``."""
