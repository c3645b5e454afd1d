"""Ends the connections whose token has been revoked.

A timer checks them, so that sending a frame or receiving an event costs nothing more.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

from twisted.logger import Logger

from vizd.access.tokens import TokenFile, header_digest

__all__ = ["REVOKED", "TokenHolders"]

_logger = Logger("vizd.tokens")

REVOKED = "the token was removed from the daemon's token file: use a valid one"
"""The reason that a client receives."""
CHECK_EVERY_S = 1.0
"""Together with ``REVOKE_AFTER_S``, this stays below the promised 5 s."""


class TokenHolders:
    """The open connections of one port that were accepted for a token. It is used in one thread."""

    def __init__(self, tokens: TokenFile | None, operators: TokenFile | None = None) -> None:
        """
        :param tokens: ``None``: the port needs no token.
        :param operators: further tokens that the port accepts.
        """
        self._files = [] if tokens is None else [file for file in (tokens, operators) if file is not None]
        self._digests: dict[Callable[[], object], bytes] = {}
        """The token of each connection, by the function that ends it."""
        self._timer: Any = None

    def watch(
        self, header: str | None, end: Callable[[], object], call_later: Callable[..., Any]
    ) -> Callable[[], None]:
        """Call ``end`` once if a token is revoked. Return the function to call when its connection has ended.

        :param header: the value of ``Authorization`` that was accepted.
        :param call_later: of the reactor, or of an asyncio loop.
        """
        if self._files:
            self._digests[end] = header_digest(header)
            if self._timer is None:
                self._timer = call_later(CHECK_EVERY_S, self._end_revoked, call_later)
        return partial(self._remove, end)

    def _remove(self, end: Callable[[], object]) -> None:
        self._digests.pop(end, None)
        if not self._digests and self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _is_revoked(self, digest: bytes) -> bool:
        return all(file.is_revoked(digest) for file in self._files)

    def _end_revoked(self, call_later: Callable[..., Any]) -> None:
        self._timer = call_later(CHECK_EVERY_S, self._end_revoked, call_later)
        revoked = [end for end, digest in self._digests.items() if self._is_revoked(digest)]
        for end in revoked:
            self._remove(end)
            try:
                end()
            except Exception:
                # The other connections have to end all the same.
                _logger.failure("a connection with a revoked token could not be ended")
