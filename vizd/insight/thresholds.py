"""The thresholds in the file of ``--insight-config``: JSON, checked against the table of rules.

{"shard-without-leader": {"after_s": 5}, "swim-flapping": {"enabled": false}}
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:  # The rules are imported only to parse a file, so that ``twistd vizd --check`` is fast without one.
    from vizd.insight.rule import Rule

__all__ = ["Thresholds", "parse_thresholds"]

_ENABLED = "enabled"


@dataclass(frozen=True, slots=True)
class Thresholds:
    """The configured thresholds. All others have the defaults of the rules.

    :ivar values_by_rule: the values by rule, then by name.
    :ivar disabled: the names of the disabled rules.
    :ivar replication_factor: the number of replicas of each shard; ``None``: it is inferred.
    :ivar forget_after_ms: a node that is away for this time is not a member any more.
    """

    values_by_rule: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    disabled: frozenset[str] = frozenset()
    replication_factor: int | None = None
    forget_after_ms: int = 86_400_000

    def is_enabled(self, rule: "type[Rule]") -> bool:
        """Return whether the rule is enabled."""
        return rule.name not in self.disabled

    def values_of(self, rule: "type[Rule]") -> Mapping[str, int]:
        """Return the values of all thresholds of a rule, by name."""
        given = self.values_by_rule.get(rule.name, {})
        return {each.name: given.get(each.name, each.default) for each in rule.thresholds}


def parse_thresholds(text: str) -> Thresholds:
    """Parse the content of the file.

    :raises ValueError: one line that names the error and the values that are allowed.
    """
    from vizd.insight.rules import RULES

    rules_by_name = {rule.name: rule for rule in RULES}
    try:
        decoded = json.loads(text, object_pairs_hook=_object_with_unique_keys)
    except json.JSONDecodeError as why:
        raise ValueError(
            f"it is not JSON: {why.msg} in line {why.lineno}, column {why.colno}; use an object with the rules as keys"
        ) from None
    except RecursionError:
        raise ValueError("it is nested too deeply; use an object with the rules as keys") from None
    if not isinstance(decoded, dict):
        raise ValueError(f"it contains {_json_text(decoded)}; use an object with the rules as keys")
    given: dict[str, dict[str, int]] = {}
    disabled = set()
    for name, values in decoded.items():
        rule = rules_by_name.get(name)
        if rule is None:
            raise ValueError(f"{_json_text(name)} is not a rule; use {', '.join(rules_by_name)}")
        if not isinstance(values, dict):
            raise ValueError(f"{name} is {_json_text(values)}; use an object with thresholds")
        for key, value in values.items():
            if key == _ENABLED:
                if not isinstance(value, bool):
                    raise ValueError(f"{name}: enabled is {_json_text(value)}; use true or false")
                if not value:
                    disabled.add(name)
            else:
                given.setdefault(name, {})[key] = _parse_value(rule, key, value)
    return Thresholds(given, frozenset(disabled))


def _parse_value(rule: "type[Rule]", key: str, value: Any) -> int:
    threshold = next((each for each in rule.thresholds if each.name == key), None)
    if threshold is None:
        names = ", ".join([*(each.name for each in rule.thresholds), _ENABLED])
        raise ValueError(f"{rule.name} has no threshold {_json_text(key)}; use {names}")
    if isinstance(value, float) and value.is_integer():  # Many programs write 5 as 5.0.
        value = int(value)
    # ``bool`` is a subclass of ``int``.
    if type(value) is not int or not threshold.minimum <= value <= threshold.maximum:
        raise ValueError(
            f"{rule.name}: {key} is {_json_text(value)}; "
            f"use a whole number from {threshold.minimum} to {threshold.maximum}"
        )
    return value


def _object_with_unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    decoded: dict[str, Any] = {}
    for key, value in pairs:
        if key in decoded:
            raise ValueError(f"{_json_text(key)} occurs twice; use it once")
        decoded[key] = value
    return decoded


def _json_text(value: Any) -> str:
    return json.dumps(value)[:60]
