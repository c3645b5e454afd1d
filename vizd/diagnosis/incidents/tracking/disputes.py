"""Finds the nodes whose reports about each other keep changing, so that these show no particular link to be bad.

Swim gossips. A node behind a slow link suspects healthy nodes, and the others repeat that. So the node that counts as
partitioned can change every second, while the fault stays the same.
"""

from collections.abc import Sequence

from vizd.diagnosis.incidents.tracking.absence import Absence
from vizd.diagnosis.verdicts.event import NEVER_MS
from vizd.diagnosis.verdicts.nodes.members import Members

__all__ = ["disputed_nodes"]


def disputed_nodes(absences: Sequence[Absence], members: Members) -> set[int]:
    """Return the nodes of the broken links in an incident, if one node was partitioned after another one was back.

    Return none if one of them sends no data. That node is then the probable cause.
    """
    partitions = [absence for absence in absences if absence.was_only_partitioned]
    if not partitions:
        return set()
    first_back = min(partitions, key=lambda absence: absence.end_ms(NEVER_MS))
    back_ms = first_back.end_ms(NEVER_MS)
    if not any(absence.node != first_back.node and absence.since_ms >= back_ms for absence in partitions):
        return set()
    nodes = {absence.node for absence in partitions}.union(*(link for each in partitions for link in each.links))
    return nodes if all(map(members.is_talking, nodes)) else set()
