"""Hints for a name that a user has got wrong: a parameter of a URL, a key of a message, or an option of a command."""

from collections.abc import Collection
from difflib import get_close_matches

__all__ = ["name_hint"]

_MIN_SIMILARITY = 0.65
"""By this measure of ``difflib``, ``token`` is near ``token-file``, and ``format`` is not near ``from``."""
_START = ("from", "from_ms")
_END = ("to", "to_ms")
_MEANINGS = {"since": _START, "start": _START, "from": _START, "until": _END, "end": _END, "to": _END}
"""The usual words for the ends of a time range, and our names for these."""


def name_hint(unknown_name: str, known_names: Collection[str]) -> str:
    """Return a clause that names the nearest known name, or all of them if none is near. At least one has to be known.

    Case and leading dashes are ignored.
    """
    word = unknown_name.lstrip("-").lower()
    names_by_word = {name.lstrip("-"): name for name in known_names}
    if word in _MEANINGS or len(word) == 1:
        # Similar letters would mislead here: ``start`` does not mean ``state``, and ``-o`` does not mean ``--to``.
        matches = [meaning for meaning in _MEANINGS.get(word, ()) if meaning in names_by_word]
    else:
        matches = get_close_matches(word, names_by_word, n=1, cutoff=_MIN_SIMILARITY)
    if matches:
        return f"the nearest known one is {names_by_word[matches[0]]}"
    return f"the known ones are {', '.join(known_names)}"
