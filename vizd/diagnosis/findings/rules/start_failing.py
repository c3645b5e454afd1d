"""A rule about a dead node whose new processes connect, and never work. It sends data, so no other rule would page.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from vizd.diagnosis.findings.rule import Guidance, Rule, Threshold, Wording
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.nodes.deaths import LOOP_STARTS, Death
from vizd.diagnosis.verdicts.nodes.members import APPLYING_MS
from vizd.diagnosis.verdicts.status import TALKING
from vizd.eventlog.marks import CLOSED

__all__ = ["StartFailing"]

_FAILS = {"how": "fails", "how_it_was": "failed"}
_HANGS = {"how": "hangs", "how_it_was": "hung"}
_LONG_START_MS = 40_000
"""A process that was ended after this time has hung, and not failed."""
_PROBING_MS = 20_000
"""A process that has run for this time has probed its disk, and a failure of that has a finding."""
_WRITING_MS = 60_000
"""A shard counts as written without a node for this time after its last write."""


class StartFailing(Rule):
    """A node has died, and its start fails or hangs."""

    name = "start-failing"
    severity = "critical"
    symbol = "dead"
    traits = Traits(precedence=9, explains_absence=True, explains_shards=True)
    wording = Wording(
        title="{node} [is|are] down: <[its|their] start {how}|their starts fail or hang>",
        ended="{node} [was|were] down: <[its|their] start {how_it_was}|their starts failed or hung>",
        began="{node} died, and <[its|their] start {how_it_was}|their starts failed or hung>",
        over="{node} [works|work] again",
    )
    advice = Guidance(
        action=(
            "Find out where the start of {node} stops: read [its log|their logs], and check [its disk|their disks],"
            " the memory limit and the liveness probe."
        ),
        check="Look at the last lines that each process of {node} logged, from {since} on.",
    )
    opens_when = (
        "A node has ended without a leave, and its new process is [not back](verdicts.md#when-a-node-is-back)"
        " `first_start_s` after the death; or after `failed_s`, if a start has failed."
    )
    closes_when = "The node is back, has left, or is forgotten."
    limitations = "A slow start looks like one that hangs. A node that publishes no Swim events can hang unnoticed."
    inputs = ("Hello",)
    thresholds = (
        Threshold("first_start_s", 57, minimum=1, maximum=86_400, meaning="seconds that the first start may take"),
        Threshold("failed_s", 20, minimum=1, maximum=86_400, meaning="seconds until a failed start opens a finding"),
    )

    def process_second(self) -> None:
        # The events that would end a death may still be in the buffer of a node.
        if self.cluster.has_just_resumed:
            return
        with_cases = [case.subject["node"] for case in self.cases.by_key.values()]
        for node in sorted({*self.cluster.members.deaths.by_node, *with_cases}):
            self._judge_node(node)

    def _judge_node(self, node: int) -> None:
        members = self.cluster.members
        death = members.deaths.by_node.get(node)
        subject = {"node": node}
        if death is None or not death.is_unseen:
            self.cases.end_condition(subject)
            return
        is_down = members.deaths.is_held_dead(node) or self._is_left_behind(node, death)
        if death.is_of_duplicate or not is_down:
            self.cases.close_case(subject)
        elif values := self._diagnose(node, death):
            detail = f"{self.cluster.node_text(node)} has ended without a leave, and its start {values['how']}."
            self.cases.report_condition(subject, detail, values=values, since_ms=death.since_ms)

    def _diagnose(self, node: int, death: Death) -> dict[str, str] | None:
        """Return the values for a start that fails or hangs; ``None`` if it may still succeed."""
        member = self.cluster.members[node]
        now_ms = self.cluster.time.now_ms
        first_start_ms = self.threshold_values["first_start_s"] * 1_000
        is_talking = member.stream == TALKING
        # The death of such a node has paged already. So its start gets the whole time, and is not blamed before.
        waits_from_ms = member.process_ms if death.was_down else death.since_ms
        has_failed = death.failed_starts > 0 or member.stream == CLOSED
        if is_talking and now_ms - (member.process_ms if has_failed else waits_from_ms) >= first_start_ms:
            return _HANGS
        is_overdue = now_ms - death.since_ms >= self.threshold_values["failed_s"] * 1_000
        # The page about an outage has to name its cause. Otherwise this finding would ring a second time.
        shards = self.cluster.shards
        if has_failed and (is_overdue or shards.has_further_failure(shards.find_troubled([node]), node)):
            last_start_ms = member.stream_ms - member.process_ms if member.stream == CLOSED else death.last_start_ms
            return _HANGS if last_start_ms >= _LONG_START_MS else _FAILS
        return None

    def _is_left_behind(self, node: int, death: Death) -> bool:
        """Return whether the starts of a node keep failing while its shards write without it. That needs no Swim."""
        if death.failed_starts < LOOP_STARTS:
            return False
        shards = self.cluster.shards
        # A process that keeps running and reports a failed disk can't write either. That disk has paged.
        running_ms = self.cluster.time.now_ms - self.cluster.members[node].process_ms
        has_started = self.cluster.members.is_talking(node) and running_ms >= _PROBING_MS
        if has_started and shards.disks.has_bad_probe(node):
            return False
        commits_s = (shards.evidence[shard].leadership.committed_s for shard in shards.of_node(node))
        earliest_ms = max(death.since_ms + APPLYING_MS, self.cluster.time.now_ms - _WRITING_MS)
        return max(commits_s, default=0) * 1_000 > earliest_ms
