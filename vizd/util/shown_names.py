"""Checks a name that stands beside a secret in a file, and that viewers see: that of an operator or of a receiver."""

import re

from vizd.util.printable import find_control

__all__ = ["MIN_TOKEN_CHARS", "contains_token", "find_name_problem"]

MIN_TOKEN_CHARS = 22
"""A token with fewer characters has less than 128 bits."""

_HEX_TOKEN = re.compile(rf"[0-9a-f]{{{MIN_TOKEN_CHARS}}}", re.IGNORECASE)
_NO_HEX_LETTER = re.compile("[g-z]")
_LONG_WORD = re.compile(rf"[A-Za-z0-9_-]{{{MIN_TOKEN_CHARS},}}")
_JOINT = re.compile("(?=[a-z][A-Z0-9]|[0-9][A-Za-z]|[A-Z][0-9]|[A-Z][A-Z][a-z])")
"""Matches where a new word or number begins without a separator."""
_RANDOM_JOINTS = 7
"""The shortest token has about 11 of these, and a name such as ``GitHubActionsDeployBot2`` 5."""
_SYLLABLE = re.compile("[aeiouy]+", re.IGNORECASE)
_ONE_SOUND = re.compile("sch|[cpst]h|[crs]z", re.IGNORECASE)
"""Counts as one letter, or a name such as ``ChristophSchwarzschild`` would have too many."""
_MAX_LETTERS_IN_SYLLABLE = 5
"""On average. Names have about three, and random letters five or more."""
_LONG_TOKEN_CHARS = 32
_CHARACTER_CLASSES = (str.islower, str.isupper, str.isdigit)
_REPLACEMENT = "\ufffd"
"""Stands for bytes that are not valid in the encoding of the file."""


def find_name_problem(name: str, max_characters: int) -> str | None:
    """Return why a name can't be shown, as a clause that follows "line 2" and does not quote it; or ``None``."""
    if len(name) > max_characters:
        return f"has a name of {len(name):,} characters: use at most {max_characters}"
    if _REPLACEMENT in name:
        return "has a name that is not valid UTF-8: save the file as UTF-8"
    control = find_control(name)
    if control:
        return f"has the control character {control!a} in its name: use plain text"
    return None


def contains_token(name: str) -> bool:
    """Return whether a name has a word that looks like a token."""
    # A token that is appended to a file without a last line end ends the word that it has joined.
    endings = (word[-MIN_TOKEN_CHARS:] for word in _LONG_WORD.findall(name))
    return _HEX_TOKEN.search(name) is not None or any(map(_looks_random, endings)) or _has_long_token(name)


def _looks_random(text: str) -> bool:
    if len(set(text)) == 1:
        return False
    letter_count = sum(map(str.isalpha, _ONE_SOUND.sub("x", text)))
    is_pronounceable = letter_count <= _MAX_LETTERS_IN_SYLLABLE * max(1, len(_SYLLABLE.findall(text)))
    # Names such as ``svc-cicd-prd-mgmt`` have few vowels, too.
    has_parts = text.count("-") + text.count("_") > 1
    # Programs make names such as ``operator-7f9c8d5b6-x2k4p``. A token with parts has capitals, or is a UUID.
    if has_parts and text.islower() and _NO_HEX_LETTER.search(text):
        return False
    return len(_JOINT.findall(text)) >= _RANDOM_JOINTS or not (is_pronounceable or has_parts)


def _has_long_token(name: str) -> bool:
    """Return whether a word is too long for a name that mixes both cases and digits, however it ends."""
    words = (word for word in _LONG_WORD.findall(name) if len(word) >= _LONG_TOKEN_CHARS)
    return any(all(any(map(is_of_class, word)) for is_of_class in _CHARACTER_CLASSES) for word in words)
