"""How sentences name nodes.

A node chooses its own name. The text around it must stay readable whatever the name contains, so a name becomes one
word: without spaces, quotes, markup, and characters that are invisible or change the direction of the text.
"""

import re
import unicodedata
from collections import Counter
from collections.abc import Collection, Mapping
from functools import lru_cache

from vizd.diagnosis.verdicts.phrases import MAX_LISTED, inflected, joined
from vizd.util.name_order import name_order

__all__ = ["MAX_NAME", "Labels", "contrasting_names", "short_name"]

MAX_NAME = 24
"""A name with more characters is shortened. It loses its middle, because names often differ only at the end."""
_MAX_LONG_NAME = 64
"""Replaces ``MAX_NAME`` for nodes whose shortened names would be equal."""
_MAX_READ_NAME = 16 * MAX_NAME
"""Only this many characters at the start of a name are read, which limits the work for each name."""
_FIRST_OF_MANY = 3
"""Of more than ``MAX_LISTED`` nodes, a sentence names this many, so that a title with two lists stays short."""

_NUMBERED = re.compile(r"(?:node-?)?([0-9]{1,10})")
_PUNCTUATION = "-_.:"
"""What a name may contain beside letters and digits."""
_INVISIBLE_LETTERS = "\u115f\u1160\u3164\uffa0"
"""The Hangul fillers. Unicode counts them as letters."""
_RIGHT_TO_LEFT = ("R", "AL")
"""The bidirectional classes of Unicode for the letters of scripts such as Hebrew and Arabic."""
_ISOLATE = "\u2068"
"""The direction of the text up to ``_END_ISOLATE`` does not affect the text around it."""
_END_ISOLATE = "\u2069"
_LOWER_CASE = ("fsync ",)
"""Technical names that keep their small letter at the start of a sentence."""

_cached_name_order = lru_cache(maxsize=10_000)(name_order)
"""Each description of an incident sorts its nodes several times. A cluster has at most this many members."""


def short_name(number: int, name: str | None, limit: int = MAX_NAME) -> str:
    """Return the name of a node for a sentence.

    This is ``node 2`` for ``node-2``, ``node2`` and ``2``, and for node 2 without a usable name. Other names become one
    word of at most ``limit`` characters. A host name that is too long loses its domain first. A word with letters that
    run from right to left also gets two invisible characters around it, so that it can't reorder the sentence.
    """
    name = name or ""
    numbered = _NUMBERED.fullmatch(name)
    if numbered:
        return f"node {numbered[1]}"
    word = _as_word(name[:_MAX_READ_NAME])
    if not word:
        return f"node {number}"
    host = word.partition(".")[0]
    # The first number of an IP address is no host name.
    if len(word) > limit and not host.isdigit():
        word = host
    if len(word) > limit:
        start_length = limit // 2
        end_length = limit - start_length - len("…")
        word = f"{word[:start_length]}…{word[-end_length:]}"
    if any(unicodedata.bidirectional(character) in _RIGHT_TO_LEFT for character in word):
        return f"{_ISOLATE}{word}{_END_ISOLATE}"
    return word


def contrasting_names(number: int, one: str, other: str | None) -> tuple[str, str]:
    """Return the ``short_name`` of two processes with one number, or longer forms if these would be equal.

    The host names of two clusters often differ only in their domains.
    """
    for limit in (MAX_NAME, _MAX_LONG_NAME, _MAX_READ_NAME):
        names = short_name(number, one, limit), short_name(number, other, limit)
        if names[0] != names[1]:
            break
    return names


def _as_word(name: str) -> str:
    """Return the name with only letters, accents, digits and ``_PUNCTUATION``, and no punctuation at its ends.

    Invisible characters are dropped. Each run of other characters becomes one ``_``.
    """
    word = ""
    for character in name:
        category = unicodedata.category(character)
        # In Unicode, "Cf" are the formatting characters, and "M" the marks that combine with the letter before them.
        is_invisible = category == "Cf" or character in _INVISIBLE_LETTERS
        is_accent = category.startswith("M")
        if is_invisible:
            continue
        if is_accent:
            # Keep only one accent on each letter. A stack of them would cover the lines above and below.
            if word[-1:].isalnum():
                word += character
        elif character.isalnum() or character in _PUNCTUATION:
            word += character
        else:
            word += "_"
        word = word.replace("__", "_")
    return word.strip(_PUNCTUATION)


class Labels:
    """Gives each member a label, and makes sentences with the labels.

    A label is the ``short_name`` of a node, extended if another member has the same short name.
    """

    def __init__(self) -> None:
        self._labels: dict[int, str] = {}
        self._label_counts = Counter[str]()
        """How many nodes have each label. A former member can have the same label as a member."""
        self._short_names: dict[int, str] = {}
        """The short name of each member."""
        self._names_by_short_name: dict[str, dict[int, str | None]] = {}
        """The members that have each short name, with their full names."""
        self._names: dict[int, str | None] = {}
        """The full name of each member."""

    def __getitem__(self, node: int) -> str:
        return self._labels.get(node) or f"node {node}"

    def set_name(self, node: int, name: str | None) -> set[int]:
        """Add a member, or change its name. Return the nodes whose labels may have changed."""
        changed = self.release(node)
        short = self._short_names[node] = short_name(node, name)
        self._names_by_short_name.setdefault(short, {})[node] = name
        self._names[node] = name
        return changed | self._relabel(short)

    def release(self, node: int) -> set[int]:
        """Stop counting a node as a member. Return the members that shared its short name, whose labels may change.

        The node keeps its own label, for sentences about former members.
        """
        short = self._short_names.pop(node, None)
        if short is None:
            return set()
        del self._names_by_short_name[short][node]
        del self._names[node]
        return self._relabel(short)

    def set_label(self, node: int, label: str | None) -> None:
        """Set the label of a node; ``None``: remove it. For a member, call ``set_name`` instead."""
        before = self._labels.pop(node, None)
        if before is not None:
            self._label_counts[before] -= 1
            if not self._label_counts[before]:
                del self._label_counts[before]
        if label is not None:
            self._labels[node] = label
            self._label_counts[label] += 1

    def with_labels(self, others: Mapping[int, str]) -> Labels:
        """Return labels for sentences, in which some nodes have other ones."""
        if all(self[node] == label for node, label in others.items()):
            return self
        changed = Labels()
        changed._names = {node: name for node, name in self._names.items() if others.get(node) in (None, self[node])}
        for node, label in (*self._labels.items(), *others.items()):
            changed.set_label(node, label)
        return changed

    def drop_released(self) -> None:
        """Remove the labels of all nodes that are no members."""
        for node in self._labels.keys() - self._short_names.keys():
            self.set_label(node, None)

    def _relabel(self, short: str) -> set[int]:
        """Label the members that have this short name, and return them.

        If there are several, their labels keep more of their names. Labels that are still equal become ``name#7``, with
        the number of the node.
        """
        names = self._names_by_short_name[short]
        if not names:
            del self._names_by_short_name[short]
        limit = MAX_NAME if len(names) == 1 else _MAX_LONG_NAME
        labels = {node: short_name(node, name, limit) for node, name in names.items()}
        counts = Counter(labels.values())
        for node, label in labels.items():
            if counts[label] == 1:
                self.set_label(node, label)
            else:
                self.set_label(node, f"{short}#{node}")
        return set(names)

    def in_order(self, nodes: Collection[int]) -> list[str]:
        """Return the labels of nodes, sorted so that ``db-9`` comes before ``db-10``."""
        ordered = sorted(nodes, key=lambda node: _cached_name_order(self[node], self._names.get(node)))
        return [self[node] for node in ordered]

    def text(self, nodes: Collection[int]) -> str:
        """Return "node 2", "nodes 2 and 5", "db-a and db-b", or "db-a, db-b, db-c and 9 more"."""
        labels = self.in_order(nodes)
        more = []
        if len(labels) > MAX_LISTED:
            more = [f"{len(labels) - _FIRST_OF_MANY:,} more"]
            labels = labels[:_FIRST_OF_MANY]
        if len(labels) > 1 and all(label.startswith("node ") for label in labels):
            numbers = [label.removeprefix("node ") for label in labels]
            return f"nodes {joined(numbers + more)}"
        return joined(labels + more)

    def clause(self, template: str, nodes: Collection[int]) -> str:
        """Fill in a template with these nodes: ``{node} [is|are] back`` becomes "nodes 2 and 5 are back"."""
        return inflected(template, len(nodes)).replace("{node}", self.text(nodes))

    def sentence(self, clause: str, former: Collection[str] = ()) -> str:
        """Return a clause with a capital letter and a full stop. A name such as ``db-a`` keeps its small letter.

        :param former: labels that nodes have had earlier.
        """
        if not clause:
            return ""
        first_word = clause.partition(" ")[0].rstrip(",")
        if first_word in self._label_counts or first_word in former or clause.startswith(_LOWER_CASE):
            return f"{clause}."
        return f"{clause[0].upper()}{clause[1:]}."
