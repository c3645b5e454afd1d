"""Whether a node that sends no data has probably failed, or has only lost its connection to the daemon.

The daemon sees the same in both cases, but the other nodes do not. They probe each other with the protocol Swim, and
suspect a node that fails. So an absent node is probably alive if nobody suspects it. This conclusion needs a *witness*:
another node that probes the absent one, and that would tell the daemon of a failure.

The result changes no verdict about a node. It decides how soon its absence pages, and whether the shards that need
the node are at risk.
"""

from collections.abc import Mapping

from vizd.diagnosis.verdicts.event import NEVER_MS, LogTime
from vizd.diagnosis.verdicts.nodes.node_evidence import Member
from vizd.diagnosis.verdicts.nodes.reports import Reports
from vizd.diagnosis.verdicts.status import SUSPECT, TALKING, UP, Statuses
from vizd.diagnosis.verdicts.timings import MAX_SUSPECTING_MS
from vizd.eventlog.marks import INTERRUPTED

__all__ = ["AbsentNodes"]

_REPORTED_STATES = (SUSPECT, "dead", "left")
"""The states in which there already is evidence against a node."""


class AbsentNodes:
    """Decides which members are ``probably_down``, and which are ``Member.is_still_reached``.

    An absent node is neither of the two while Swim may yet notice its failure, or while the node may yet reconnect.

    :ivar probably_down: the members that send no data, and that Swim either reports as missing or does not probe.
    """

    def __init__(self, time: LogTime, statuses: Statuses, members: Mapping[int, Member], reports: Reports) -> None:
        self.probably_down: set[int] = set()
        self._time = time
        self._statuses = statuses
        self._members = members
        self._reports = reports
        self._probed_since_ms: dict[int, int] = {}
        """The absent nodes that a witness probes, each with the time since which a failure would have been noticed."""

    def judge(self) -> set[int]:
        """Update ``probably_down``, and ``is_still_reached`` of each member. Call it after the statuses are updated.

        Return the members for which either has changed.
        """
        down_before = self.probably_down
        self._classify()
        changed = down_before ^ self.probably_down
        for node, member in self._members.items():
            is_still_reached = self._is_still_reached(node, member)
            if is_still_reached != member.is_still_reached:
                member.is_still_reached = is_still_reached
                changed.add(node)
        return changed

    def is_outdated(self, node: int) -> bool:
        """Return whether ``judge`` would change ``is_still_reached`` of a member. Time alone can cause that."""
        member = self._members[node]
        return member.is_still_reached != self._is_still_reached(node, member)

    def is_probed_without_report(self, node: int) -> bool:
        """Return whether Swim would notice the failure of an absent node, and has reported none so far."""
        # Unlike in the verdict about the node, a report counts here even if its reporter is partitioned or away.
        return node in self._probed_since_ms and not self._reports.about(node)

    def restore(self) -> None:
        """Compute ``probably_down`` again, after the members were restored from a keyframe."""
        # ``is_still_reached`` stays as it was stored. It changes with time, and the shards of the node must be judged
        # at the same instant as without the keyframe.
        self._classify()

    def _classify(self) -> None:
        """Sort the absent nodes into ``probably_down`` and ``_probed_since_ms``."""
        witness = self._oldest_witness()
        self.probably_down = set()
        self._probed_since_ms = {}
        for node, member in self._members.items():
            if member.stream == TALKING or member.awaited_until_ms:
                continue
            status = self._statuses.nodes.get(node)
            if status is not None and status.state in _REPORTED_STATES:
                self.probably_down.add(node)
            elif witness is not None and self._is_probed(member, witness):
                # The wait starts again with each change of either stream, and with each report that the node is alive.
                self._probed_since_ms[node] = max(member.stream_ms, member.vouched_ms or 0, witness.stream_ms)
            # If the daemon itself or a proxy has ended the stream, the node first gets some time to connect again.
            elif member.stream != INTERRUPTED and not member.may_reconnect:
                self.probably_down.add(node)

    def _oldest_witness(self) -> Member | None:
        """Return the witness whose process is the oldest, and so knows the most nodes; ``None`` if there is none."""
        witnesses = []
        for node, member in self._members.items():
            status = self._statuses.nodes.get(node)
            is_up = status is not None and status.verdict == UP
            # A node whose stream the daemon has ended is expected back, with all that it has reported meanwhile.
            if is_up or member.stream == INTERRUPTED:
                witnesses.append(member)
        return min(witnesses, key=lambda witness: witness.process_ms, default=None)

    def _is_probed(self, member: Member, witness: Member) -> bool:
        """Return whether the Swim of a witness would notice the failure of a member."""
        # If the member was never reported as alive, the nodes probably do not publish the events of Swim.
        if member.vouched_ms is None and not member.is_alive:
            return False
        # The Swim of NoriKV does not probe a node again that it has confirmed.
        if member.confirmed_ms:
            return False
        if not (member.is_restart or witness.is_restart):
            return True
        # A restart can split the Swim of NoriKV: the first seed joins nobody, and a node that has left is not probed
        # again. So only a process that has reported this one as alive is known to probe it.
        voucher = None if member.voucher is None else self._members.get(member.voucher)
        if voucher is None or voucher.is_away or voucher.has_left:
            return False
        return (member.vouched_ms or 0) >= voucher.process_ms

    def _is_still_reached(self, node: int, member: Member) -> bool:
        """Return whether nothing speaks against an absent node, and it is followed or Swim would have missed it."""
        if not member.followed_ms:
            probed_since_ms = self._probed_since_ms.get(node, NEVER_MS)
            wait_began_ms = self._time.now_ms - MAX_SUSPECTING_MS
            # The node must have been probed, and the daemon must have run, for all the time that Swim needs.
            if probed_since_ms > wait_began_ms or self._time.pause.ends_after(wait_began_ms):
                return False
        return not (member.is_deposed or self._reports.about(node))
