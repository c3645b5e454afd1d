"""The parser for the file of ``--insight-config``, which changes the thresholds of the rules.

The file is JSON. It has an object for each rule that differs from its defaults::

    {"shard-without-leader": {"after_s": 5}, "swim-flapping": {"enabled": false}}
"""

import json
import re
from itertools import islice
from typing import Any

from vizd.diagnosis.findings.rule import Rule
from vizd.diagnosis.findings.rules import RULES
from vizd.diagnosis.findings.thresholds import Thresholds

__all__ = ["parse_thresholds"]

_ENABLED = "enabled"
"""The key that every rule has beside its thresholds."""
_MAX_QUOTED_CHARACTERS = 60
"""An error message quotes at most this many characters of a wrong value, so that the message stays short."""
_COMMENT = re.compile(r"//|/\*|#")
_TRAILING_COMMA = re.compile(r",\s*[}\]]")


def parse_thresholds(text: str) -> Thresholds:
    """Parse the content of the file. The fields that come from options have their defaults in the result.

    :raises ValueError: the content is invalid. The message is one line that says what is wrong, and what is allowed.
    """
    rules_by_name = {rule.name: rule for rule in RULES}
    values_by_rule: dict[str, dict[str, int]] = {}
    disabled = set()
    for name, settings in _decode_object(text).items():
        rule = rules_by_name.get(name)
        if rule is None:
            raise ValueError(f"{_json_text(name)} is not a rule; use {', '.join(rules_by_name)}")
        if not isinstance(settings, dict):
            raise ValueError(f"{name} is {_json_text(settings)}; use an object with thresholds")
        for key, value in settings.items():
            if key != _ENABLED:
                values = values_by_rule.setdefault(name, {})
                values[key] = _parse_threshold(rule, key, value)
            elif not _parse_enabled(rule, value):
                disabled.add(name)
    return Thresholds(values_by_rule, frozenset(disabled))


def _decode_object(text: str) -> dict[str, Any]:
    """Return the JSON object in a text. Raise ``ValueError`` with a message in which "it" is the file."""
    try:
        decoded = json.loads(text, object_pairs_hook=_object_with_unique_keys)
    except json.JSONDecodeError as why:
        place = f"line {why.lineno}, column {why.colno}"
        raise ValueError(f"it is not JSON: {why.msg} in {place}; {_syntax_advice(text, why.pos)}") from None
    except RecursionError:
        raise ValueError("it is nested too deeply; use an object with the rules as keys") from None
    if not isinstance(decoded, dict):
        raise ValueError(f"it contains {_json_text(decoded)}; use an object with the rules as keys")
    return decoded


def _syntax_advice(text: str, error_index: int) -> str:
    """Return what to do about the syntax error at an index of a text."""
    has_trailing_comma = _TRAILING_COMMA.match(text, error_index)
    ends_with_comma = text[error_index:].strip() == ","
    if has_trailing_comma or ends_with_comma or _COMMENT.match(text, error_index):
        return "JSON allows neither comments nor trailing commas, so remove them"
    return "use an object with the rules as keys"


def _parse_enabled(rule: type[Rule], value: Any) -> bool:
    if not isinstance(value, bool):
        raise ValueError(f"{rule.name}: {_ENABLED} is {_json_text(value)}; use true or false")
    return value


def _parse_threshold(rule: type[Rule], key: str, value: Any) -> int:
    """Return the value of a threshold. Raise ``ValueError`` if the rule lacks the key or does not allow the value."""
    thresholds_by_name = {threshold.name: threshold for threshold in rule.thresholds}
    threshold = thresholds_by_name.get(key)
    if threshold is None:
        names = ", ".join([*thresholds_by_name, _ENABLED])
        raise ValueError(f"{rule.name} has no threshold {_json_text(key)}; use {names}")
    # Many programs write 5 as 5.0.
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    # ``isinstance`` would accept true and false, because ``bool`` is a subclass of ``int``.
    if type(value) is not int or not threshold.minimum <= value <= threshold.maximum:
        raise ValueError(
            f"{rule.name}: {key} is {_json_text(value)}; "
            f"use a whole number from {threshold.minimum} to {threshold.maximum}"
        )
    return value


def _object_with_unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Make a JSON object, and raise ``ValueError`` for a repeated key. ``json`` would silently keep its last value."""
    decoded: dict[str, Any] = {}
    for key, value in pairs:
        if key in decoded:
            raise ValueError(f"{_json_text(key)} occurs twice; use it once")
        decoded[key] = value
    return decoded


def _json_text(value: Any) -> str:
    """Return a value as JSON, shortened for an error message."""
    # Piece by piece, because all of a deeply nested value would exceed the stack.
    pieces = json.JSONEncoder().iterencode(value)
    return "".join(islice(pieces, _MAX_QUOTED_CHARACTERS))[:_MAX_QUOTED_CHARACTERS]
