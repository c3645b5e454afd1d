"""Parts of sentences: the names of nodes, lists of nodes and shards, durations, and forms for one or several subjects.

A node chooses its own name. The text around it must stay readable whatever the name contains, so a name becomes one
word: without spaces, quotes, markup, and characters that are invisible or change the direction of the text.
"""

import re
import unicodedata
from collections import Counter
from collections.abc import Collection, Sequence

__all__ = [
    "MAX_LISTED",
    "MAX_NAME",
    "Labels",
    "all_of",
    "duration_text",
    "inflected",
    "joined",
    "shard_count",
    "shards_text",
    "short_name",
]

MAX_NAME = 24
"""The number of characters. Longer names are shortened in the middle, because they often differ at the end."""
_MAX_LONG_NAME = 64
"""The same for names that would otherwise be equal."""
_NUMBERED = re.compile(r"(?:node-?)?([0-9]{1,10})")
_DIGITS = re.compile(r"([0-9]+)")
_ALLOWED_MARKS = "-_.:"
_INVISIBLE_LETTERS = "\u115f\u1160\u3164\uffa0"
_RIGHT_TO_LEFT = ("R", "AL")
_ISOLATE, _END_ISOLATE = "\u2068", "\u2069"
MAX_LISTED = 8
"""A sentence lists at most this many nodes or shards, and gives the number of more."""
_LOWER_CASE = ("fsync ",)
"""Names that have no capital letter at the beginning of a sentence, either."""
_FORMS = re.compile(r"\[([^|\]]*)\|([^\]]*)\]")
_SECOND_MS, _MINUTE_S, _HOUR_S, _DAY_S = 1_000, 60, 3_600, 86_400


def short_name(number: int, name: str | None, limit: int = MAX_NAME) -> str:
    """Return the name of a node for a sentence.

    This is ``node 2`` for ``node-2``, ``node2`` and ``2``, and for node 2 without a usable name. Other names become one
    word of at most ``limit`` characters. A host name that is too long loses its domain first.
    """
    numbered = _NUMBERED.fullmatch(name or "")
    if numbered:
        return f"node {numbered[1]}"
    word = _as_word((name or "")[: 16 * MAX_NAME])
    if not word:
        return f"node {number}"
    host = word.partition(".")[0]
    if len(word) > limit and not host.isdigit():
        word = host
    if len(word) > limit:
        word = f"{word[: limit // 2]}…{word[limit // 2 + 1 - limit :]}"
    if any(unicodedata.bidirectional(each) in _RIGHT_TO_LEFT for each in word):
        return f"{_ISOLATE}{word}{_END_ISOLATE}"
    return word


def _as_word(name: str) -> str:
    """Return the name with only letters, digits and ``_ALLOWED_MARKS``."""
    word = ""
    for character in name:
        kind = unicodedata.category(character)
        if kind == "Cf" or character in _INVISIBLE_LETTERS:
            continue
        if kind[0] == "M":  # An accent. Many of them on one letter cover the lines above and below.
            word += character if word[-1:].isalnum() else ""
        else:
            word += character if character.isalnum() or character in _ALLOWED_MARKS else "_"
            word = word.replace("__", "_")
    return word.strip(_ALLOWED_MARKS)


def inflected(text: str, count: int) -> str:
    """Return ``text`` with the first form of each ``[is|are]`` for one subject, and the second one for others."""
    return _FORMS.sub(lambda found: found[1] if count == 1 else found[2], text)


def all_of(count: int, noun: str) -> str:
    """Return "both nodes" or "all 3 nodes", for a count of at least 2 and a noun in the plural."""
    return f"both {noun}" if count == 2 else f"all {count:,} {noun}"


def joined(words: Sequence[str]) -> str:
    """Return the words as a list, such as "1, 3 and 4"."""
    return " and ".join(filter(None, (", ".join(words[:-1]), *words[-1:])))


def shard_count(template: str, count: int) -> str:
    """Return a template such as ``{shards} [takes|take] no writes`` for a number of shards."""
    return inflected(template, count).replace("{shards}", f"{count:,} shard{'s' if count != 1 else ''}")


def shards_text(shards: Collection[int]) -> str:
    """Return "shard 7", "shards 20 and 21", or "12 shards"."""
    if len(shards) > MAX_LISTED:
        return f"{len(shards):,} shards"
    return f"shard{'s' if len(shards) > 1 else ''} {joined([str(each) for each in sorted(shards)])}"


class Labels:
    """Gives each node a short name that differs from all others, and makes sentences with these names."""

    def __init__(self) -> None:
        self._labels: dict[int, str] = {}
        self._words = Counter[str]()
        """The values of ``_labels``."""
        self._short_names: dict[int, str] = {}
        self._names_by_short_name: dict[str, dict[int, str | None]] = {}

    def __getitem__(self, node: int) -> str:
        return self._labels.get(node) or f"node {node}"

    def set_name(self, node: int, name: str | None) -> set[int]:
        """Add a member, or change its name. Return the nodes whose labels may have changed."""
        changed = self.release(node)
        short = self._short_names[node] = short_name(node, name)
        self._names_by_short_name.setdefault(short, {})[node] = name
        return changed | self._relabel(short)

    def release(self, node: int) -> set[int]:
        """Let others use the label of a node that is no member any more. Return them. The node keeps its label."""
        short = self._short_names.pop(node, None)
        if short is None:
            return set()
        del self._names_by_short_name[short][node]
        return self._relabel(short)

    def set_label(self, node: int, label: str | None) -> None:
        """Set the label of a node that is no member; ``None``: remove it."""
        before = self._labels.pop(node, None)
        if before is not None:
            self._words[before] -= 1
            if not self._words[before]:
                del self._words[before]
        if label is not None:
            self._labels[node] = label
            self._words[label] += 1

    def _relabel(self, short: str) -> set[int]:
        """Label the nodes with one short name: with longer names if these differ, else also with their numbers."""
        names = self._names_by_short_name[short]
        if not names:
            del self._names_by_short_name[short]
        limit = MAX_NAME if len(names) == 1 else _MAX_LONG_NAME
        labels = {node: short_name(node, name, limit) for node, name in names.items()}
        counts = Counter(labels.values())
        for node, label in labels.items():
            self.set_label(node, label if counts[label] == 1 else f"{short}#{node}")
        return set(names)

    def text(self, nodes: Collection[int]) -> str:
        """Return "node 2", "nodes 2 and 5", "db-a and db-b", or "12 nodes". The order is that of the names."""
        if len(nodes) > MAX_LISTED:
            return f"{len(nodes):,} nodes"
        words = sorted(map(self.__getitem__, nodes), key=_natural_order)
        if len(words) > 1 and all(each.startswith("node ") for each in words):
            return f"nodes {joined([each.removeprefix('node ') for each in words])}"
        return joined(words)

    def clause(self, template: str, nodes: Collection[int]) -> str:
        """Return a template such as ``{node} [is|are] back`` for these nodes."""
        return inflected(template, len(nodes)).replace("{node}", self.text(nodes))

    def sentence(self, clause: str) -> str:
        """Return a clause with a capital letter and a full stop. The own name of a node gets no capital letter."""
        if not clause:
            return ""
        is_name = clause.partition(" ")[0].rstrip(",") in self._words or clause.startswith(_LOWER_CASE)
        return f"{clause if is_name else clause[0].upper() + clause[1:]}."


def _natural_order(label: str) -> list[str | int]:
    """Return a key by which ``db-9`` comes before ``db-10``."""
    return [int(part) if index % 2 else part for index, part in enumerate(_DIGITS.split(label))]


def duration_text(duration_ms: int) -> str:
    """Return a duration such as "4 s", "1 min 20 s", "25 min" or "2 h 5 min"."""
    seconds = max(0, duration_ms) // _SECOND_MS
    if seconds < _MINUTE_S:
        return f"{seconds} s"
    if seconds < 10 * _MINUTE_S:
        return _two_units(seconds, _MINUTE_S, "min", 1, "s")
    if seconds < _HOUR_S:
        return f"{seconds // _MINUTE_S} min"
    if seconds < _DAY_S:
        return _two_units(seconds, _HOUR_S, "h", _MINUTE_S, "min")
    return _two_units(seconds, _DAY_S, "d", _HOUR_S, "h")


def _two_units(seconds: int, large_s: int, large: str, small_s: int, small: str) -> str:
    rest = seconds % large_s // small_s
    return f"{seconds // large_s} {large}" + (f" {rest} {small}" if rest else "")
