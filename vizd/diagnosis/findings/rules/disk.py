"""Rules about disks, from the probes that nodes run in their data directories.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from dataclasses import replace
from typing import ClassVar

from vizd.diagnosis.findings.rule import Guidance, Rule, Subjects, Threshold, Wording, after_s
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.storage.disk_probes import (
    FAILING,
    FULL,
    HANGING,
    HANGING_MS,
    PROBE_KINDS,
    UNUSABLE,
    WORKING,
)
from vizd.diagnosis.verdicts.storage.free_space import SHARD_BYTES, FreeSpace

__all__ = ["DiskHanging", "DiskFull", "DiskFailing", "DiskRunningOut", "DiskNearlyFull", "ProbeFailing"]

NEEDS_PROBE = "The node needs a probe."
"""The first limitation of each rule here. The manual shows it as a label, which it explains once."""
_KERNEL_LOG = "Look for I/O errors in the kernel [log|logs] of {node} around {since}."
_TOGETHER_MS = 2_000
"""Probes meet a failure of shared storage within this time. They get one start, so the first message names them all."""
_MIB = 1 << 20
_CLEARLY_MORE = 1.25
_RETURNED_SHARE = 0.75
_MAX_DEFAULT_SHARE_BYTES = 100 << 30
_NO_PROBE_MS = 30_000
"""A new process has this long to start its probe."""
_SOON_FULL = "the disk is [forecast](verdicts.md#free-space) to be full within `within_s`"
_PROBE_ERROR = "<the probe fails with {error}|>"
_ERROR_OF_EACH = "<on {node}, the probe fails with {error}|>"


class _DiskStateRule(Rule):
    """A rule whose condition is a state of ``DiskProbes``.

    :cvar finding_text: has the placeholders ``{node}`` and ``{error}``.
    """

    symbol = "limit"
    closes_when = "A probe succeeds."
    limitations = NEEDS_PROBE
    inputs = PROBE_KINDS
    dated_late_ms = 1_000  # The time between two probes.
    state: ClassVar[str]
    finding_text: ClassVar[str]

    def process_second(self) -> None:
        probes = self.cluster.shards.disks.probes
        starts = sorted((probe.since_ms, node) for node, probe in probes.evidence.items() if probe.state == self.state)
        since_ms = 0
        for start_ms, node in starts:
            if start_ms - since_ms > _TOGETHER_MS:
                since_ms = start_ms
            # The last report of a node that sends no data does not show that the state has lasted.
            if self.cluster.members.is_talking(node):
                probe = probes.evidence[node]
                detail = self.finding_text.format(node=self.cluster.node_text(node), error=probe.error)
                values = {"error": ascii(probe.error), "what": "new files " if probe.has_writes else ""}
                self.cases.report_condition({"node": node}, detail, values=values, since_ms=since_ms)
        for subject in [case.subject for case in self.cases.by_key.values()]:
            state = probes.state(subject["node"])
            is_confirmed = self.cases.is_problem(subject) or self.cluster.members.is_talking(subject["node"])
            if state == WORKING:
                self.cases.end_condition(subject)
            elif state != self.state or not is_confirmed:
                self.cases.close_case(subject)


class DiskHanging(_DiskStateRule):
    """A probe does not return."""

    name = "disk-hanging"
    severity = "critical"
    traits = Traits(precedence=19, explains_shards=True, stops_node=True)
    wording = Wording(
        title="the [disk|disks] of {node} [hangs|hang]",
        ended="the [disk|disks] of {node} hung",
        began="the [disk|disks] of {node} stopped answering",
        over="the [disk|disks] of {node} answered again",
    )
    advice = Guidance(
        action="Check the [disk|disks] of {node}, and the connection to network storage.", check=_KERNEL_LOG
    )
    opens_when = (
        f"A probe of the disk has not returned for `after_s`, or for {duration_text(HANGING_MS)} if that is longer."
    )
    thresholds = (after_s(10),)
    named_after_ms = HANGING_MS
    adds_up = True
    state = HANGING
    finding_text = "The disk of {node} hangs: its probe has not returned."


class DiskFull(_DiskStateRule):
    """A probe finds no space. NoriKV still acknowledges writes then, and loses them at the next flush."""

    name = "disk-full"
    severity = "critical"
    traits = Traits(precedence=19, explains_shards=True, fails_writes=True)
    wording = Wording(
        title="the [disk|disks] of {node} [is|are] full",
        ended="the [disk|disks] of {node} [was|were] full",
        rest="a flush that fails loses acknowledged writes",
        began="the [disk|disks] of {node} became full",
        over="the [disk|disks] of {node} [has|have] space again",
    )
    advice = Guidance(
        action="Free disk space on {node}, and stop the writes of clients until then. If space is left, check the"
        " inodes (df -i) and the quotas.",
        check="Look for failed flushes in the [log|logs] of {node} from {since} on.",
    )
    opens_when = "The probes of the disk fail for `after_s`, because no space, inode or quota is left."
    thresholds = (after_s(3),)
    adds_up = True
    state = FULL
    finding_text = "The disk of {node} is full."


class DiskFailing(_DiskStateRule):
    """A probe ends with an error, as on a file system that has become read-only."""

    name = "disk-failing"
    severity = "critical"
    traits = Traits(precedence=19, explains_shards=True, fails_writes=True)
    wording = Wording(
        title="{node} can't write <{what}|new files >to [its disk|their disks]",
        ended="{node} could not write <{what}|new files >to [its disk|their disks]",
        rest=_PROBE_ERROR,
        rest_of_each=_ERROR_OF_EACH,
        over="{node} can write to [its disk|their disks] again",
    )
    advice = Guidance(action="On {node}, check that the data directory is mounted and writable.", check=_KERNEL_LOG)
    opens_when = (
        "The probes of the disk fail for `after_s`, and not because it is full. If no probe has worked yet, the probe"
        " may only have a wrong directory. The finding then opens only for an error of the device or the file system,"
        " and only if the node has stored no write since the errors began."
    )
    thresholds = (after_s(5),)
    adds_up = True
    state = FAILING
    finding_text = "{node} can't write to its disk: {error!a}."


class ProbeFailing(_DiskStateRule):
    """A probe has never worked, so a disk that hangs or is full would go unnoticed."""

    name = "probe-failing"
    severity = "warning"
    wording = Wording(
        title="the disk [probe|probes] of {node} [does|do] not work",
        ended="the disk [probe|probes] of {node} did not work",
        rest=_PROBE_ERROR,
        rest_of_each=_ERROR_OF_EACH,
        over="the disk [probe|probes] of {node} [works|work]",
    )
    advice = Guidance(
        action="On {node}, give the probe a data directory that exists and is writable.",
        check="Check which directory the [probe|probes] of {node} had at {since}.",
    )
    opens_when = "All probes of a process have failed for `after_s`, and the disk is neither full nor failing."
    thresholds = (after_s(10),)
    state = UNUSABLE
    finding_text = "The disk probe of {node} does not work: {error!a}."


class _SpaceRule(Rule):
    """A rule about a disk that has too little space left, or loses it too quickly.

    :cvar calm_ms: the finding about a disk that has stopped filling far from its limits ends after this time.
    """

    calm_ms: ClassVar[int]
    symbol = "limit"
    advice = Guidance(
        action="Free disk space on {node}. On a full disk, NoriKV loses acknowledged writes.",
        check="Check what has used the disk space of {node} around {since}.",
    )
    closes_after_ms = 10_000
    limitations = f"{NEEDS_PROBE} The free space does not show a quota."
    kinds = ("Lsm.DiskProbe",)
    inputs = PROBE_KINDS

    def prepare_subjects(self) -> None:
        self._goals: Subjects[int, tuple[int, int]] = self.create_subjects("goals", tuple[int, tuple[int, int]])
        """For each case, the free bytes that end it, and when its disk was last near a threshold."""

    def _needed_bytes(self, space: FreeSpace) -> float:
        return max(self.threshold_values["free_mib"] * _MIB, space.lasting_rate * self.threshold_values["within_s"])

    def process_second(self) -> None:
        cluster = self.cluster
        probes = cluster.shards.disks.probes
        for case in list(self.cases.by_key.values()):
            node = case.subject["node"]
            if node not in probes.evidence and cluster.time.now_ms - case.seen_ms >= _NO_PROBE_MS:
                self.cases.close_case(case.subject)
            elif probes.state(node) not in (None, WORKING) and case.ceased_ms is None:
                detail = f"The disk of {cluster.node_text(node)} was running out of space when a probe last worked."
                self.cases.report_condition(case.subject, detail)

    def process_event(self, event: Event) -> None:
        node = event.subject_node
        probe = self.cluster.shards.disks.probes.evidence.get(node)
        if probe is None or not event.data["total_bytes"] or event.is_from_replaced_process:
            return
        space = probe.space
        subject = {"node": node}
        now_ms = self.cluster.time.now_ms
        needed_bytes = self._needed_bytes(space)
        if subject not in self.cases:
            self._goals.pop(node, None)
            if space.free_bytes >= needed_bytes:
                return
        # The goal has to be within reach on a disk that was almost empty, too.
        margin_bytes = min(space.free_bytes, space.total_bytes - space.free_bytes) * (_CLEARLY_MORE - 1)
        # It is also reached if most of the space returns, as at the end of a compaction.
        margin_bytes = min(margin_bytes, (space.highest_bytes - space.free_bytes) * _RETURNED_SHARE)
        goal_bytes, near_ms = self._goals.get(node, (space.free_bytes + max(0, int(margin_bytes)), now_ms))
        is_near = space.free_bytes < needed_bytes * _CLEARLY_MORE
        self._goals.set_newest(node, (goal_bytes, now_ms if is_near else near_ms))
        if not is_near and space.free_bytes >= goal_bytes:
            self.cases.end_condition(subject)
        elif not is_near and now_ms - near_ms >= self.calm_ms:
            self.cases.close_case(subject)
        else:
            detail = f"The disk of {self.cluster.node_text(node)} may soon be full: {space.text}."
            self.cases.report_condition(subject, detail, values={"space": space.text})


def _space_thresholds(within_s: int) -> tuple[Threshold, ...]:
    return (
        Threshold("free_mib", SHARD_BYTES // _MIB, 0, 1 << 30, meaning="MiB that should be free; a shard needs 256"),
        Threshold("within_s", within_s, minimum=0, maximum=86_400, meaning="seconds for which the space must last"),
    )


class DiskRunningOut(_SpaceRule):
    """A disk is about to be full. There is still time to prevent a loss of writes."""

    name = "disk-running-out"
    severity = "critical"
    calm_ms = 45_000
    traits = Traits(precedence=29, is_forecast=True, course="disk space")
    wording = Wording(
        title="the [disk|disks] of {node} [is|are] running out of space",
        ended="the [disk|disks] of {node} [was|were] running out of space",
        rest="<{space}|>",
        rest_of_each="<on {node}, {space}|>",
        began="the lack of space on {node} became critical",
        over="the lack of space on {node} is no longer critical",
    )
    opens_when = f"For `after_s`, less than `free_mib` is free, or {_SOON_FULL}."
    closes_when = (
        "The free space stays at least 25 % above what the thresholds require. This must last for"
        f" {duration_text(_SpaceRule.closes_after_ms)} if clearly more is free than when the problem began, and for"
        f" {duration_text(calm_ms)} if the disk has only stopped filling."
    )
    thresholds = (*_space_thresholds(within_s=300), after_s(5))


class DiskNearlyFull(_SpaceRule):
    """The earlier stage of ``DiskRunningOut``."""

    name = "disk-nearly-full"
    severity = "warning"
    calm_ms = 3_600_000
    traits = Traits(precedence=29, course="disk space")
    wording = replace(
        DiskRunningOut.wording,
        title="the [disk|disks] of {node} may soon be full",
        began="",
        over="the [disk|disks] of {node} [has|have] enough space again",
    )
    opens_when = (
        f"Less than `percent` of the disk is free, or less than `free_mib`; or {_SOON_FULL}. Unless you set `percent`"
        " yourself, this share is capped at 100 GiB."
    )
    closes_when = "As for `disk-running-out`, but the wait is an hour if the disk has only stopped filling."
    thresholds = (
        Threshold("percent", 5, minimum=0, maximum=100, meaning="share of the disk that should be free"),
        *_space_thresholds(within_s=900),
    )

    def prepare_subjects(self) -> None:
        super().prepare_subjects()
        # The keyframes of 1.1.0 have this table.
        self.create_subjects("samples", tuple[int, list[tuple[int, int]]])

    def _needed_bytes(self, space: FreeSpace) -> float:
        share_bytes = space.total_bytes * self.threshold_values["percent"] / 100
        if "percent" not in self.configured_values:
            share_bytes = min(share_bytes, _MAX_DEFAULT_SHARE_BYTES)
        return max(share_bytes, super()._needed_bytes(space))
