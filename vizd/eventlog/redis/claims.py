"""The nodes that belong to this daemon. Redis stores events of a node only with the node's current token.

A daemon keeps its claim until another daemon claims the node. It then notices this in one of two ways: a window of the
other daemon contains the node, or Redis refuses the next append.

If a node connects while Redis is unavailable, it is a *guest*: its events are shown but not stored. When Redis stores
windows again, the node has to reconnect and sends all of these events again.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from vizd.eventlog.redis.entry import without_nodes
from vizd.eventlog.redis.scripts import MAX_NODES
from vizd.eventlog.window import Window, WindowDraft

__all__ = ["GUEST", "Claim", "Claims"]


@dataclass(frozen=True, slots=True)
class Claim:
    """The right to append the events of one node.

    :ivar token: is greater than all earlier tokens.
    :ivar seq: the newest window of the log when Redis issued the token.
    """

    token: int
    seq: int


GUEST = Claim(0, 2**63)
"""The claim of a guest. Redis has not issued it. No window is after its seq, so no window of another daemon ends it."""


class Claims:
    """The claims of this daemon.

    :ivar on_lost: is called in the reactor thread with a node that does not belong to this daemon any more.
    """

    def __init__(self, origin: str) -> None:
        self._origin = origin
        self._claims: dict[int, Claim] = {}
        self._former_nodes: set[int] = set()
        self._guests: set[int] = set()
        self.on_lost: Callable[[int], object] = lambda node: None

    def __contains__(self, node: int) -> bool:
        """Can be called in any thread."""
        return node in self._claims

    def __getitem__(self, node: int) -> Claim:
        return self._claims[node]

    def was_claimed(self, node: int) -> bool:
        """Return whether the node belonged to this daemon before. Some of its events may still wait in the daemon."""
        return node in self._former_nodes

    def add_claim(self, node: int, claim: Claim) -> None:
        """Add a claim, unless there is a newer one. If there are ``MAX_NODES``, the oldest is lost and can be claimed
        again.
        """
        self._former_nodes.discard(node)
        if node not in self._claims and len(self._claims) >= MAX_NODES:
            self._remove_claim(next(iter(self._claims)))
        if node not in self._claims or self._claims[node].token < claim.token:
            self._claims[node] = claim

    def add_guest(self, node: int) -> None:
        """Add the node as a guest."""
        self._claims.pop(node, None)
        self.add_claim(node, GUEST)
        self._guests.add(node)

    def remove_guests(self) -> None:
        """Remove all guests, because Redis stores windows again."""
        guests, self._guests = self._guests, set()
        for node in guests:
            if self._claims.get(node) is GUEST:
                self._remove_claim(node)

    def filter_draft(self, draft: WindowDraft) -> tuple[WindowDraft, Mapping[int, int]]:
        """Return the part of ``draft`` that belongs to this daemon, and the tokens of its nodes."""
        nodes = {mark.publisher.node for mark in draft.marks if mark.is_of_stream}
        others = {node for node in nodes if node not in self._claims}
        for node in others:
            self.on_lost(node)
        tokens = {node: self._claims[node].token for node in nodes - others}
        return (without_nodes(draft, others) if others else draft), tokens

    def remove_refused(self, tokens: Mapping[int, int], nodes: Collection[int]) -> None:
        """Remove the claims of ``nodes``, because Redis has refused their ``tokens``."""
        for node in nodes:
            claim = self._claims.get(node)
            if claim is not None and claim.token == tokens.get(node):
                self._remove_claim(node)

    def process_window(self, window: Window) -> None:
        """Remove the claims of nodes in ``window``, if another daemon has appended it."""
        if window.origin == self._origin:
            return
        for node in {mark.publisher.node for mark in window.marks if mark.is_of_stream}:
            claim = self._claims.get(node)
            if claim is not None and window.seq > claim.seq:
                self._remove_claim(node)

    def _remove_claim(self, node: int) -> None:
        del self._claims[node]
        if len(self._former_nodes) >= MAX_NODES:
            self._former_nodes.pop()
        self._former_nodes.add(node)
        self.on_lost(node)
