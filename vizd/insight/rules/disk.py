"""Rules about disks, from the probes that nodes run in their data directories.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from itertools import pairwise
from typing import ClassVar, NamedTuple

from vizd.insight.rule import Guidance, NodeRule, Rule, Subjects, Threshold, Wording, after_s
from vizd.insight.traits import Traits
from vizd.verdicts.event import Event
from vizd.verdicts.phrases import duration_text
from vizd.verdicts.storage.disk_probes import FAILING, FULL, HANGING, HANGING_MS, PROBE_KINDS, UNUSABLE, WORKING

__all__ = ["DiskHanging", "DiskFull", "DiskFailing", "DiskNearlyFull", "ProbeFailing"]

_NEEDS_PROBE = "The node needs a [probe](../howto/connecting-a-node.md)."
_KERNEL_LOG = "Look for I/O errors in the kernel [log|logs] of {node} around {since}."
_TOGETHER_MS = 2_000
"""Probes meet a failure of shared storage within this time. They get one start, so the first message names them all."""
_MIB = 1 << 20
_SAMPLE_MS = 20_000
_SAMPLES = 4
"""The free space must have fallen between each two of so many samples. One compaction or one new shard is no trend."""


class _DiskStateRule(Rule):
    """A rule whose condition is a state of ``DiskProbes``.

    :cvar finding_text: has the placeholders ``{node}`` and ``{error}``.
    """

    symbol = "limit"
    closes_when = "A probe succeeds; or the node stops its probe, leaves or dies."
    limitations = _NEEDS_PROBE
    inputs = PROBE_KINDS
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
                detail = self.finding_text.format(node=self.cluster.node_text(node), error=probes.evidence[node].error)
                self.cases.report_condition({"node": node}, detail, since_ms=since_ms)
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
    opens_when = f"A probe of the disk has not returned for `after_s`, and for at least {duration_text(HANGING_MS)}."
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
        action="Free disk space on {node}, and stop the writes of clients until then.",
        check="Look for failed flushes in the [log|logs] of {node} from {since} on.",
    )
    opens_when = "The probes of the disk fail for `after_s`, because no space or quota is left."
    thresholds = (after_s(3),)
    adds_up = True
    state = FULL
    finding_text = "The disk of {node} is full."


class DiskFailing(_DiskStateRule):
    """A probe that has worked ends with an error, as on a file system that has become read-only."""

    name = "disk-failing"
    severity = "critical"
    traits = Traits(precedence=19, explains_shards=True, fails_writes=True)
    wording = Wording(
        title="{node} can't write to [its disk|their disks]",
        ended="{node} could not write to [its disk|their disks]",
        over="{node} can write to [its disk|their disks] again",
    )
    advice = Guidance(
        action="On {node}, check that the data directory is mounted and writable. The finding has the error.",
        check=_KERNEL_LOG,
    )
    opens_when = "The probes of the disk have worked, and now fail with another error for `after_s`."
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
        over="the disk [probe|probes] of {node} [works|work]",
    )
    advice = Guidance(
        action="On {node}, give the probe a data directory that exists and is writable. The finding has the error.",
        check="Check which directory the [probe|probes] of {node} had at {since}.",
    )
    opens_when = "All probes of a process have failed for `after_s`, and the disk is not full."
    thresholds = (after_s(10),)
    state = UNUSABLE
    finding_text = "The disk probe of {node} does not work: {error!a}."


class _Sample(NamedTuple):
    at_ms: int
    free_bytes: int


class DiskNearlyFull(NodeRule):
    """A disk has little space left, or loses it quickly."""

    name = "disk-nearly-full"
    severity = "warning"
    symbol = "limit"
    traits = Traits(precedence=29)
    wording = Wording(
        title="the [disk|disks] of {node} may soon be full",
        ended="the [disk|disks] of {node} [was|were] running out of space",
        rest="<{free} are free|>",
        over="the [disk|disks] of {node} [has|have] enough space again",
    )
    advice = Guidance(
        action="Free disk space on {node}. On a full disk, NoriKV loses acknowledged writes.",
        check="Check what has used the disk space of {node} around {since}.",
    )
    closes_after_ms = 10_000
    opens_when = (
        "Less than `percent` of the disk or `free_mib` is free; or the free space has fallen for a minute, at a rate"
        " that uses it up in `within_s`."
    )
    closes_when = (
        f"None of this holds for {duration_text(closes_after_ms)}; or the probe fails; or the node disconnects,"
        " restarts, leaves or dies."
    )
    limitations = f"{_NEEDS_PROBE} The free space does not show a quota."
    kinds = ("Lsm.DiskProbe",)
    inputs = PROBE_KINDS
    thresholds = (
        Threshold("percent", default=5, minimum=0, maximum=100, meaning="share of the disk that should be free"),
        Threshold(
            "free_mib", default=256, minimum=0, maximum=1 << 30, meaning="MiB that should be free; a shard needs 256"
        ),
        Threshold("within_s", default=900, minimum=0, maximum=86_400, meaning="seconds for which the space must last"),
    )

    def prepare_subjects(self) -> None:
        self._samples: Subjects[int, list[_Sample]] = self.create_subjects("samples", tuple[int, list[_Sample]])

    def process_event(self, event: Event) -> None:
        node = event.subject_node
        free_bytes = event.data["free_bytes"]
        total_bytes = event.data["total_bytes"]
        if not total_bytes or event.is_from_replaced_process or node not in self.cluster.members:
            return
        limits = self.threshold_values
        samples = self._add_sample(node, free_bytes)
        needed_bytes = max(
            total_bytes * limits["percent"] / 100, limits["free_mib"] * _MIB, _lowest_rate(samples) * limits["within_s"]
        )
        if free_bytes >= needed_bytes:
            self.cases.end_condition({"node": node})
            return
        free = _rough_size_text(free_bytes)
        detail = f"The disk of {self.cluster.node_text(node)} may soon be full: {free} are free."
        self.cases.report_condition({"node": node}, detail, values={"free": free}, lapses_after_ms=self.closes_after_ms)

    def _add_sample(self, node: int, free_bytes: int) -> list[_Sample]:
        """Store the free space if a sample is due, and return the node's samples, the oldest first."""
        now_ms = self.cluster.time.now_ms
        samples = self._samples.get(node, [])
        if not samples or now_ms - samples[-1].at_ms >= _SAMPLE_MS:
            samples = [*samples, _Sample(now_ms, free_bytes)][-_SAMPLES:]
            self._samples.set_newest(node, samples)
        return samples


def _lowest_rate(samples: list[_Sample]) -> float:
    """Return the bytes per second that a disk has lost in each interval at least."""
    if len(samples) < _SAMPLES:
        return 0
    return min(1_000 * (old.free_bytes - new.free_bytes) / (new.at_ms - old.at_ms) for old, new in pairwise(samples))


def _rough_size_text(size_bytes: int) -> str:
    """Return the next power of two, such as "less than 4 GiB", so that the sentence seldom changes."""
    limit_mib = max(2, 1 << (size_bytes // _MIB).bit_length())
    if limit_mib > 1_024:
        return f"less than {limit_mib // 1_024:,} GiB"
    return f"less than {limit_mib:,} MiB"
