"""Parts of sentences: lists, numbers of shards, durations, and forms for one or several subjects.

In a template, ``{node}`` or ``{shards}`` stands for the subjects, and ``[is|are]`` gives a word in the singular and in
the plural. ``labels`` fills in the nodes.
"""

import re
from collections.abc import Collection, Sequence

from vizd.util.time_units import DAY_MS, duration_text, exact_duration_text, upper_bound_text

__all__ = [
    "DAY_MS",
    "MAX_LISTED",
    "all_of",
    "duration_text",
    "exact_duration_text",
    "inflected",
    "joined",
    "shard_count",
    "shards_text",
    "upper_bound_text",
]

MAX_LISTED = 8
"""A sentence lists at most this many nodes or shards. If there are more, it counts them."""

_FORMS = re.compile(r"\[(?P<singular>[^|\]]*)\|(?P<plural>[^\]]*)\]")
"""A singular and a plural, such as ``[is|are]``."""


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
