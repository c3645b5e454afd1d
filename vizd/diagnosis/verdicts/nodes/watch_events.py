"""Turns Watch events into evidence about nodes. What they say about shards is processed in ``shard_events``.

A watcher asks unmodified nodes from outside, and publishes the answers in their names. Its events show where a node
is, which other nodes it lists, and whether its port is closed.
"""

from vizd.diagnosis.verdicts.event import Event, LogTime
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.status import TALKING
from vizd.eventlog.marks import CLOSED
from vizd.events.watchers import REFUSED

__all__ = ["WatchEvents"]


class WatchEvents:
    """Records in ``Members`` what watchers see."""

    def __init__(self, time: LogTime, members: Members) -> None:
        self._time = time
        self._members = members

    def process_event(self, event: Event) -> None:
        """Process a Watch event. Kinds that say nothing about a node are ignored."""
        members = self._members
        node = event.data["node"]
        if event.kind == "Located":
            self._process_location(node, event.data["address"], has_answered=node == event.node)
        elif event.kind == "Trouble" and event.data.get("cause") == REFUSED:
            self._process_refusal(event.data["address"])
        elif event.kind == "Peer" and node not in members.former:
            self._process_peer(node, event.data["name"], lister=event.node)
        # To lead a shard, or to know a commit index, a node must have been in contact with a majority or its leader.
        elif node in members and (event.kind == "Leads" or event.data.get("commit_index")):
            members[node].note_contact()

    def _process_peer(self, node: int, name: str, lister: int) -> None:
        """Process that a watched node lists another one as a member of its cluster."""
        members = self._members
        member = members.get_or_add(node)
        member.vouched_ms = self._time.now_ms
        member.voucher = lister
        if member.stream != TALKING:
            members.reconsider_node(node)
        # For a node that has never published, the list is the only source of its name, and of its return after a leave.
        if member.incarnation is None:
            members.set_name(node, name)
            if member.has_left:
                member.away_ms = None
                member.left_ms = None

    def _process_location(self, node: int, address: str, *, has_answered: bool) -> None:
        """Remember the address of a node. A refused connection to that address is then evidence about the node.

        :param has_answered: the node has answered there. Otherwise only another node lists it with this address.
        """
        members = self._members
        member = members.get(node)
        if member is None:
            return
        previous_owner = members.at_address(address)
        # The list of another node is weaker evidence than an answer, so it replaces no address that is known.
        if not has_answered and (member.address is not None or previous_owner is not None):
            return
        if previous_owner is not None:
            members[previous_owner].address = None
        member.address = address
        members.reconsider_node(node)

    def _process_refusal(self, address: str) -> None:
        """Process that an address refuses connections. The node there has ended, even if no watcher saw it end."""
        members = self._members
        node = members.at_address(address)
        if node is None:
            return
        member = members[node]
        if member.is_seen_from_outside and member.stream not in (TALKING, CLOSED):
            # ``set_stream`` dates the absence from now. A node that was already away keeps its earlier time.
            away_before_ms = member.away_ms
            members.set_stream(node, CLOSED)
            if away_before_ms:
                member.away_ms = away_before_ms
