"""Parts of sentences: lists, numbers of shards, durations, and forms for one or several subjects.

In a template, ``{node}`` or ``{shards}`` stands for the subjects, and ``[is|are]`` gives a word in the singular and in
the plural. ``labels`` fills in the nodes.
"""

import re
from collections.abc import Collection, Sequence

__all__ = [
    "MAX_LISTED",
    "all_of",
    "duration_text",
    "exact_duration_text",
    "inflected",
    "joined",
    "shard_count",
    "shards_text",
]

MAX_LISTED = 8
"""A sentence lists at most this many nodes or shards. If there are more, it counts them."""

_FORMS = re.compile(r"\[(?P<singular>[^|\]]*)\|(?P<plural>[^\]]*)\]")
"""A singular and a plural, such as ``[is|are]``."""
_UNIT_S = {"s": 1, "min": 60, "h": 3_600, "d": 86_400}
"""The length of each unit of a duration, in seconds."""
_SECONDS_SHOWN_BELOW_MINUTES = 10
"""In a longer duration, the seconds do not matter."""


def inflected(text: str, count: int) -> str:
    """Return ``text`` with each ``[is|are]`` replaced: by the singular if ``count`` is 1, and else by the plural."""
    form = "singular" if count == 1 else "plural"
    return _FORMS.sub(lambda match: match[form], text)


def all_of(count: int, noun: str) -> str:
    """Return "both nodes" or "all 3 nodes", for a count of at least 2 and a noun in the plural."""
    if count == 2:
        return f"both {noun}"
    return f"all {count:,} {noun}"


def joined(words: Sequence[str]) -> str:
    """Return the words as one text, such as "1, 3 and 4"."""
    if len(words) < 2:
        return "".join(words)
    *others, last = words
    return f"{', '.join(others)} and {last}"


def shard_count(template: str, count: int) -> str:
    """Fill in a template with a number of shards: ``{shards} [is|are] idle`` becomes "3 shards are idle"."""
    noun = "shard" if count == 1 else "shards"
    return inflected(template, count).replace("{shards}", f"{count:,} {noun}")


def shards_text(shards: Collection[int]) -> str:
    """Return "shard 7" or "shards 20 and 21"; for more than ``MAX_LISTED`` shards, a text such as "12 shards"."""
    if len(shards) > MAX_LISTED:
        return f"{len(shards):,} shards"
    noun = "shards" if len(shards) > 1 else "shard"
    numbers = [str(shard) for shard in sorted(shards)]
    return f"{noun} {joined(numbers)}"


def duration_text(duration_ms: int) -> str:
    """Return a duration such as "4 s", "1 min 20 s", "25 min" or "2 h 5 min"."""
    seconds = max(0, duration_ms) // 1_000
    minutes = seconds // _UNIT_S["min"]
    if minutes == 0:
        return f"{seconds} s"
    if minutes < _SECONDS_SHOWN_BELOW_MINUTES:
        return _in_two_units(seconds, "min", "s")
    if seconds < _UNIT_S["h"]:
        return f"{minutes} min"
    if seconds < _UNIT_S["d"]:
        return _in_two_units(seconds, "h", "min")
    return _in_two_units(seconds, "d", "h")


def exact_duration_text(duration_ms: int) -> str:
    """Return "35.0 s", rounded down. From 10 minutes on, return the same as ``duration_text``."""
    if duration_ms >= _SECONDS_SHOWN_BELOW_MINUTES * 60_000:
        return duration_text(duration_ms)
    tenths = duration_ms // 100
    return f"{tenths / 10:.1f} s"


def _in_two_units(seconds: int, large_unit: str, small_unit: str) -> str:
    """Return a text such as "2 h 5 min", rounded down. The small unit is left out if its count is 0."""
    large_count, rest_s = divmod(seconds, _UNIT_S[large_unit])
    small_count = rest_s // _UNIT_S[small_unit]
    if small_count == 0:
        return f"{large_count} {large_unit}"
    return f"{large_count} {large_unit} {small_count} {small_unit}"
