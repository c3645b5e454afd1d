"""The tokens of operators, each with the name under which its actions are recorded."""

import hmac
from collections.abc import Mapping
from pathlib import Path

from vizd.access.tokens import TokenFile, TokenLine, header_digest
from vizd.util.shown_names import contains_token, find_name_problem

__all__ = ["OperatorFile"]

MAX_NAME_CHARACTERS = 64
"""A name is a part of one line on the page, in a chat and in ``vizctl status``."""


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
        if contains_token(name):
            return "has a second token in its name, which everybody would see: put each token on a line of its own"
        return find_name_problem(name, MAX_NAME_CHARACTERS)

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
