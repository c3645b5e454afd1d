"""A rule about a node whose number a refused process has taken. The number sends data, so no other rule would page.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from collections.abc import Container, Iterable

import msgspec
from msgspec.structs import replace

from vizd.diagnosis.findings.rule import Guidance, Rule, Subjects, Wording, after_s
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.labels import contrasting_names
from vizd.diagnosis.verdicts.nodes.members import SILENCE_MS
from vizd.diagnosis.verdicts.status import FORGOTTEN
from vizd.eventlog.marks import SILENT, PublisherId, PublisherMark

__all__ = ["NodeDisplaced"]

_MAX_RIVALS = 8
"""At most this many refused names are kept for a node. One wrong cluster has one."""
_RETRYING_MS = 45_000
"""A refused process that still runs gets another mark within this time: 30 s between marks, and its delay to retry."""


class _Contest(msgspec.Struct, array_like=True, frozen=True):
    """A node, and the processes that were refused for its number.

    :ivar owner: the last process of the node.
    :ivar rivals_ms: the name of each refused process, and when it was first refused.
    :ivar refused_ms: when one of them was last refused.
    :ivar is_displaced: one of them has the number now.
    :ivar runs_until_ms: since then, ``owner`` itself was refused. That shows until this time that it still runs.
    """

    owner: PublisherId
    rivals_ms: dict[str, int] = {}
    refused_ms: int = 0
    is_displaced: bool = False
    runs_until_ms: int = 0


class NodeDisplaced(Rule):
    """A node has ended, and a process that the daemon had refused publishes with its number."""

    name = "node-displaced"
    severity = "critical"
    symbol = "dead"
    traits = Traits(precedence=9, is_displacement=True, explains_shards=True)
    wording = Wording(
        title=(
            "<the process of {former} is gone, and {rival} has taken its number"
            "|{node} [has|have] taken the [number of a node that is|numbers of nodes that are] gone>"
        ),
        ended="<another process had taken the number of {former}|other processes had taken the numbers of nodes>",
        rest_of_each="<the process of {former} is gone|>",
        began="<another process took the number of {former}|other processes took the numbers of nodes>",
    )
    advice = Guidance(
        action=(
            "Check the <host and the process of {former}|nodes that are gone>. If <{rival} belongs|{node}"
            " [belongs|belong]> to another cluster, send [its|their] events to the daemon of that cluster."
        ),
        check="Look at the <log of {former}|logs of the nodes that were gone> around {since}.",
    )
    opens_when = (
        "A process with another name was refused while a node still sent data. The node then ended without a leave,"
        " and that process has had its number for `after_s`."
    )
    closes_when = "The node connects again, a further name replaces it, or an operator forgets it by its name."
    limitations = "A name that first connects after the end of a node is taken for its replacement."
    kinds = ("Swim.Leave",)
    inputs = ("Hello",)
    thresholds = (after_s(10),)
    named_after_ms = 4_000

    def prepare_subjects(self) -> None:
        self._contests: Subjects[int, _Contest] = self.create_subjects("contests", tuple[int, _Contest])

    @staticmethod
    def displaced_processes(rules: Iterable[Rule]) -> dict[int, PublisherId]:
        """Return the last process of each displaced node, by its number. The rule may be disabled."""
        contests = (each for rule in rules if isinstance(rule, NodeDisplaced) for each in rule._contests.values())
        return {contest.owner.node: contest.owner for contest in contests if contest.is_displaced}

    def is_idle(self, kinds: Container[str]) -> bool:
        return not self._contests

    def process_mark(self, mark: PublisherMark) -> None:
        if mark.refused:
            self._process_refusal(mark.publisher)
            return
        # This runs for each message, whose mark is neither a connect nor a disconnect.
        if mark.connected is None:
            return
        contest = self._contests.get(mark.publisher.node)
        if contest is None:
            return
        is_of_owner = mark.publisher.name == contest.owner.name
        if mark.connected:
            self._process_connect(mark.publisher, contest)
        elif is_of_owner and mark.forgets_node:
            self._end_contest(mark.publisher.node)
        elif is_of_owner and mark.end == SILENT:
            # A replacement can be refused after the end of a host, until the daemon notices the silence.
            last_data_ms = self.cluster.time.now_ms - SILENCE_MS
            rivals_ms = {name: at_ms for name, at_ms in contest.rivals_ms.items() if at_ms < last_data_ms}
            self._store(replace(contest, rivals_ms=rivals_ms))

    def _process_refusal(self, refused: PublisherId) -> None:
        now_ms = self.cluster.time.now_ms
        contest = self._contests.get(refused.node)
        if contest is not None and contest.is_displaced:
            # After a restart of the daemon or of a proxy, the wrong process can connect first.
            if refused == contest.owner:
                self._store(replace(contest, runs_until_ms=now_ms + _RETRYING_MS))
            return
        member = self.cluster.members.get(refused.node)
        if member is None or member.name in (None, refused.name) or member.incarnation is None or member.has_left:
            return
        owner = PublisherId(refused.node, member.name or "", member.incarnation)
        if not (_is_node_itself(owner) and _is_node_itself(refused)):
            return
        rivals_ms = dict(contest.rivals_ms) if contest is not None and contest.owner.name == owner.name else {}
        if len(rivals_ms) < _MAX_RIVALS:
            rivals_ms.setdefault(refused.name, now_ms)
        self._store(_Contest(owner, rivals_ms, refused_ms=now_ms))

    def _process_connect(self, publisher: PublisherId, contest: _Contest) -> None:
        if not _is_node_itself(publisher):
            # A watcher reports on the node from now on, so the other rules apply again.
            self._store(replace(contest, is_displaced=False))
        elif publisher.name == contest.owner.name:
            self._store(replace(contest, owner=publisher, is_displaced=False, runs_until_ms=0))
        elif publisher.name in contest.rivals_ms:
            self._store(replace(contest, is_displaced=True))
        else:
            self._end_contest(publisher.node)

    def process_event(self, event: Event) -> None:
        node = event.data["node"]
        contest = self._contests.get(node)
        if contest is None or event.restated:
            return
        is_leave_of_rival = contest.is_displaced and event.node == node
        if not is_leave_of_rival:
            self._end_contest(node)

    def process_node_end(self, node: int, reason: str) -> None:
        if reason == FORGOTTEN:
            self._end_contest(node)

    def process_second(self) -> None:
        now_ms = self.cluster.time.now_ms
        for node, contest in list(self._contests.items()):
            if contest.is_displaced and 0 < contest.runs_until_ms <= now_ms:
                self._store(replace(contest, runs_until_ms=0))
            elif not contest.is_displaced and now_ms - contest.refused_ms > self.cluster.members.forget_after_ms:
                self._end_contest(node)

    def _store(self, contest: _Contest) -> None:
        """Keep a new state of a contest, and report whether the condition holds in it."""
        owner = contest.owner
        self._contests.set_newest(owner.node, contest)
        if not contest.is_displaced or contest.runs_until_ms:
            self.cases.end_condition({"node": owner.node})
            return
        holder = self.cluster.members.get(owner.node)
        former, rival = contrasting_names(owner.node, owner.name, holder.name if holder else None)
        detail = f"{owner.name} has ended without a leave, and {rival}, which was refused before, has taken its number."
        self.cases.report_condition({"node": owner.node}, detail, values={"former": former, "rival": rival})

    def _end_contest(self, node: int) -> None:
        self._contests.pop(node, None)
        self.cases.end_condition({"node": node})


def _is_node_itself(publisher: PublisherId) -> bool:
    """Return whether a publisher is neither simulated nor a watcher."""
    return publisher.is_real_node and not publisher.is_of_watcher
