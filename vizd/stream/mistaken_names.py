"""Decides which unknown names of a request are mistakes: parameters of a URL, and keys of a message.

To ignore a mistake would give the client other data than it has asked for. In ``/api/``, each unknown name is one. The
WebSocket ignores the others, because proxies sign its URL and libraries add their own keys.
"""

import re
from collections.abc import Collection

from vizd.util.name_hints import mistyped_name, range_name

__all__ = ["MAX_UNKNOWN_NAMES", "REQUEST_NAMES", "describe_mistake", "describe_unknown"]

MAX_UNKNOWN_NAMES = 32
"""More unknown names in one request are refused. So many take about 2 ms to examine."""
REQUEST_NAMES = frozenset({
    "after", "allow", "archived_node", "archived_severity", "archived_text", "around", "at", "catch_up", "expect_nodes",
    "fail_on", "findings", "format", "from", "from_ms", "ignore_shutdown", "incident", "incidents", "interval_ms",
    "json", "kinds", "last", "limit", "max_archived", "max_kbps", "max_lag_ms", "metric", "midnight", "node", "nodes",
    "open", "part", "paused", "position", "provisional", "replaces", "severity", "shard", "shards", "speed", "state",
    "step_ms", "to", "to_ms", "types", "zone",
})  # fmt: skip
"""The names that any path or message takes. A test compares them with the declarations."""

_SELECTORS = ("types", "kinds", "nodes", "shards", "filter")
"""A name near one of these asks for fewer events, also in a request that takes none of them."""
_AFFIX = re.compile(r"^events?(?:[-_.]|(?=[A-Z]))|(?:[-_.](?i:ms|ids?|time|ts|timestamp)|Ms|Ids?|Time|Ts|Timestamp)$")
"""What users add to a name, as in ``at_ms``, ``node_id``, ``startTime`` and ``event_type``."""
_MAX_NAME_CHARS = 32
"""A longer name is near no known one."""


def describe_mistake(unknown_names: Collection[str], known_names: Collection[str]) -> str | None:
    """Return the text of the error for the first mistake among the names; ``None``: all of them can be ignored."""
    if len(unknown_names) > MAX_UNKNOWN_NAMES:
        return f"{len(unknown_names):,} names are unknown, and at most {MAX_UNKNOWN_NAMES} are ignored: remove them"
    for name in unknown_names:
        if len(name) > _MAX_NAME_CHARS:
            continue
        stem = _AFFIX.sub("", name)
        meant_name = _meant_name(stem, known_names)
        if meant_name:
            return f"{name!r} is unknown here: use {meant_name}"
        if _is_meant_for_us(name, stem):
            return f"{name!r} is unknown here: the known names are {', '.join(known_names)}"
    return None


def describe_unknown(name: str, known_names: Collection[str]) -> str:
    """Return the text of the error for a name, with all known ones, and first the one that was probably meant."""
    shown_name = name[:_MAX_NAME_CHARS]
    if not known_names:
        return f"{shown_name!r} is unknown here: this path has no parameters"
    meant_name = _meant_name(_AFFIX.sub("", shown_name), known_names)
    hint = f"use {meant_name}; " if meant_name else ""
    return f"{shown_name!r} is unknown here: {hint}the known names are {', '.join(known_names)}"


def _meant_name(stem: str, known_names: Collection[str]) -> str | None:
    # First, because similar letters would mislead: ``start`` does not mean ``part``.
    if range_end := range_name(stem, known_names):
        return range_end
    if stem == "kinds" and "types" in known_names:
        return "types"
    names_by_stem = {_AFFIX.sub("", name): name for name in known_names}
    if near_stem := mistyped_name(stem, names_by_stem):
        return names_by_stem[near_stem]
    return mistyped_name(stem, known_names)


def _is_meant_for_us(name: str, stem: str) -> bool:
    """Return whether another request takes the name, or the name selects events or times."""
    return name.lower() in REQUEST_NAMES or bool(range_name(stem, REQUEST_NAMES) or mistyped_name(stem, _SELECTORS))
