"""What the other members report about the number of a node after its process has ended."""

import msgspec

from vizd.diagnosis.verdicts.nodes.node_evidence import Member

__all__ = ["DATING_MS", "Sightings", "may_list_the_dead"]

DATING_MS = 1_000
"""An event can be dated this much earlier than a mark that has preceded it."""


class Sightings(msgspec.Struct, array_like=True, frozen=True):
    """The times of the newest reports. Buffered ones arrive in any order.

    :ivar alive_ms: that the number is alive; 0 if there is none.
    :ivar missed_ms: that it does not answer; 0 if there is none.
    """

    alive_ms: int = 0
    missed_ms: int = 0

    @property
    def is_alive(self) -> bool:
        """Whether the number was seen alive, and has not been missed since."""
        return self.alive_ms > self.missed_ms

    def including(self, kind: str, at_ms: int) -> Sightings:
        """Return them with an ``Alive``, a ``Suspect`` or a ``Confirm``."""
        if kind == "Alive":
            return Sightings(max(at_ms, self.alive_ms), self.missed_ms)
        # A node may go on to confirm its suspicion after another one has seen the new process.
        if kind == "Confirm" and self.missed_ms:
            return self
        return Sightings(self.alive_ms, max(at_ms, self.missed_ms))


def may_list_the_dead(reporter: Member | None, ended_ms: int, at_ms: int) -> bool:
    """Return whether a reporter is joining the cluster after the end of a node. It then lists dead members as alive."""
    return reporter is not None and reporter.process_ms > ended_ms and reporter.may_be_starting(at_ms)
