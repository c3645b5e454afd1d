"""The order in which lists have the names of nodes."""

import re
from collections.abc import Mapping

__all__ = ["NameKey", "name_order", "sorted_nodes"]

_NUMBER = re.compile(r"([0-9]{1,20})")
"""A longer run of digits counts as several numbers, because ``int`` refuses a very long one."""

type NameKey = list[str | int]


def name_order(label: str, name: str | None = None) -> NameKey:
    """Return a key by which ``db-9`` comes before ``db-10``.

    :param name: the whole name. It counts if the label is shortened, because the cut can take a part of a number.
    """
    parts = _NUMBER.split(name if name and "…" in label else label)
    # Texts and numbers alternate, and the first part is always a text, so the odd indexes are numbers.
    key: NameKey = list(parts)
    key[1::2] = [int(number) for number in parts[1::2]]
    return key


def sorted_nodes(labels: Mapping[int, str], names: Mapping[int, str]) -> list[int]:
    """Return the numbers of the nodes that have a label, in the order of their labels."""
    return sorted(labels, key=lambda node: name_order(labels[node], names.get(node)))
