"""The tokens of operators, each with the name under which its actions are recorded."""

import hmac
import re
from collections.abc import Mapping
from pathlib import Path

from vizd.access.tokens import MIN_TOKEN_CHARS, TokenFile, TokenLine, header_digest
from vizd.util.printable import find_control

__all__ = ["OperatorFile"]

MAX_NAME_CHARACTERS = 64
"""A name is a part of one line on the page, in a chat and in ``vizctl status``."""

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


class OperatorFile(TokenFile):
    """A file with one ``TOKEN NAME`` on each line.

    A token that another token file has too is no operator's: its other owners could act in that name.
    """

    FILE_ADVICE = "use a file with a token and a name on each line, such as: 3f9a… Ana"
    LINE_ADVICE = "write a token that 'openssl rand -hex 32' prints, then a space, then the name; or # before a label"

    def __init__(self, path: Path, others: Mapping[str, TokenFile] | None = None) -> None:
        """
        :param others: the other token files of the daemon, by their options.
        :raises ValueError: the file cannot be used, or has a token of one of the others.
        """
        super().__init__(path)
        self._others = others or {}
        shared = self._shared_problem()
        if shared is not None:
            raise ValueError(f"it {shared}")

    def _split_line(self, line: str) -> TokenLine:
        token, *words = line.split()
        # Names that look the same must be one owner, whichever spaces an editor has put between their words.
        return TokenLine(token, name=" ".join(words))

    def _name_problem(self, name: str) -> str | None:
        if not name:
            return "has no name: use the form TOKEN NAME, with the name before any #"
        if _contains_token(name):
            return "has a second token in its name, which everybody would see: put each token on a line of its own"
        if len(name) > MAX_NAME_CHARACTERS:
            return f"has a name of {len(name):,} characters: use at most {MAX_NAME_CHARACTERS}"
        if _REPLACEMENT in name:
            return "has a name that is not valid UTF-8: save the file as UTF-8"
        control = find_control(name)
        if control:
            return f"has the control character {control!a} in its name: use plain text"
        return None

    def name_of(self, header: str | None) -> str | None:
        """Return the operator whose token is in a value of ``Authorization``; or ``None``.

        The time that it takes does not reveal how near a token is to a valid one.
        """
        digest = header_digest(header)
        names = [name for valid, name in self.accepted.items() if hmac.compare_digest(digest, valid)]
        return names[0] if names and not self._is_shared(digest) else None

    def is_revoked(self, digest: bytes) -> bool:
        return super().is_revoked(digest) or self._is_shared(digest)

    def problem(self) -> str | None:
        return super().problem() or self._shared_problem()

    def _is_shared(self, digest: bytes) -> bool:
        return any(digest in other.accepted for other in self._others.values())

    def _shared_problem(self) -> str | None:
        for option, other in self._others.items():
            if not other.accepted.keys().isdisjoint(self.accepted):
                return f"has a token that the file of {option} has too: give each operator a token of their own"
        return None


def _contains_token(name: str) -> bool:
    """Return whether a name has a token, as after an append to a file without a last line end."""
    # The appended token ends the word that it has joined.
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
