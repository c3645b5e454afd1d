"""Hints for a name that a user has got wrong: a parameter of a URL, a key of a message, or an option of a command."""

import re
from collections.abc import Collection
from difflib import get_close_matches

__all__ = ["mistyped_name", "name_hint", "range_name"]

_MIN_SIMILARITY = 0.65
"""By this measure of ``difflib``, ``token`` is near ``token-file``, and ``format`` is not near ``from``."""
_START = ("from", "from_ms")
_END = ("to", "to_ms")
_MEANINGS = {
    **dict.fromkeys(("from", "since", "start", "begin"), _START),
    **dict.fromkeys(("to", "until", "end", "before"), _END),
}
"""The usual words for the ends of a time range, and our names for these."""
_MIN_LETTERS = 4
"""One letter makes another word of a shorter name: ``ts`` is no typing error of ``to``."""


def name_hint(unknown_name: str, known_names: Collection[str]) -> str:
    """Return a clause that names the nearest known name, or all of them if none is near. At least one has to be known.

    Case and leading dashes are ignored.
    """
    word = unknown_name.lstrip("-").lower()
    names_by_word = {name.lstrip("-"): name for name in known_names}
    if word in _MEANINGS or len(word) == 1:
        # Similar letters would mislead here: ``start`` does not mean ``state``, and ``-o`` does not mean ``--to``.
        nearest = range_name(word, names_by_word)
    else:
        similar = get_close_matches(word, names_by_word, n=1, cutoff=_MIN_SIMILARITY)
        nearest = mistyped_name(word, names_by_word) or next(iter(similar), None)
    if nearest:
        return f"the nearest known one is {names_by_word[nearest]}"
    return f"the known ones are {', '.join(known_names)}"


def range_name(word: str, known_names: Collection[str]) -> str | None:
    """Return the known name for the end of a time range that ``word`` usually means, such as ``from`` for ``since``."""
    return next((name for name in _MEANINGS.get(word.lower(), ()) if name in known_names), None)


def mistyped_name(unknown_name: str, known_names: Collection[str]) -> str | None:
    """Return the known name of which ``unknown_name`` is a typing error, or ``None``.

    This is strict enough to decide a refusal. The two may differ in case and in the separators ``_``, ``-`` and ``.``.
    If the known name has at least four letters, one letter may also be missing, added, wrong, or swapped with the next.
    Leave out a prefix that all names share.
    """
    typed = _letters(unknown_name)
    names_by_letters = {_letters(name): name for name in known_names}
    if typed in names_by_letters:
        return names_by_letters[typed]
    for letters, name in names_by_letters.items():
        if len(letters) >= _MIN_LETTERS and _is_one_edit_apart(typed, letters):
            return name
    return None


def _letters(name: str) -> str:
    return re.sub(r"[-_.]", "", name.lower())


def _is_one_edit_apart(typed: str, known: str) -> bool:
    differences = (index for index, letter in enumerate(known) if typed[index : index + 1] != letter)
    first_difference = next(differences, len(known))
    typed_rest, known_rest = typed[first_difference:], known[first_difference:]
    is_missing = typed_rest == known_rest[1:]
    is_added = typed_rest[1:] == known_rest
    is_wrong = typed_rest[1:] == known_rest[1:]
    is_swapped = typed_rest[:2] == known_rest[:2][::-1] and typed_rest[2:] == known_rest[2:]
    return is_missing or is_added or is_wrong or is_swapped
