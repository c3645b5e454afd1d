"""What the silences say about the stops that operators are about to make. An operator silences a node first."""

from collections.abc import Sequence, Set

from vizd.diagnosis.verdicts.stops.obstacles import SILENCE_AS_STOP_MS, Obstacle
from vizd.diagnosis.verdicts.stops.replica_checks import StatusChecks
from vizd.state.silences import Silence

__all__ = ["AnnouncedStops"]


class AnnouncedStops:
    """The silences that hold at one instant."""

    def __init__(self, silences: Sequence[Silence], checks: StatusChecks, at_ms: int) -> None:
        """:param silences: the oldest first."""
        self._silences = silences
        self._checks = checks
        self._at_ms = at_ms

    def beside(self, nodes: Set[int]) -> set[int]:
        """Return the other nodes that count as stopped in a question about these."""
        silenced = {node for silence in self._silences for node in silence.nodes}
        # Otherwise two operators who silence before they ask would wait for each other.
        if nodes <= silenced:
            return set()
        return {node for silence in self._silences for node in self._announced_by(silence)} - nodes

    def oldest_for(self, nodes: Set[int]) -> Silence:
        """Return the oldest silence that counts as the stop of one of some nodes from ``beside``."""
        return next(silence for silence in self._silences if nodes & self._announced_by(silence))

    def _announced_by(self, silence: Silence) -> set[int]:
        if self._at_ms - silence.from_ms >= SILENCE_AS_STOP_MS:
            return set()
        # After its restart, the evidence shows whether a node works.
        return {node for node in silence.nodes if not self._checks.has_restarted_since(node, silence.from_ms)}

    def to_mention(self, nodes: Set[int]) -> dict[Silence, set[int]]:
        """Return the silences of which a ``yes`` about some nodes warns, with the other nodes that may be stopped."""
        others_by_silence = {}
        for silence in self._silences:
            others = {node for node in silence.nodes if self._may_be_stopped(node, silence)} - nodes
            if others or not silence.nodes:
                others_by_silence[silence] = others
        return others_by_silence

    def _may_be_stopped(self, node: int, silence: Silence) -> bool:
        is_member = self._checks.node_obstacle(node) is not Obstacle.FORGOTTEN
        return is_member and not self._checks.is_back_since(node, silence.from_ms)
