"""The doubts about what the daemon has not seen of a run, or has deleted."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from vizd.diagnosis.findings.fold import Insight
from vizd.diagnosis.incidents.fold import Incidents
from vizd.diagnosis.incidents.text.report import iso_time
from vizd.diagnosis.runs.run import Run
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.phrases import inflected, joined
from vizd.eventlog.window import Gap
from vizd.messages.limits import Stale, Unrecorded
from vizd.messages.websocket import FileInfo

__all__ = ["Recording", "missing_data"]

_MAX_NAMED = 3
"""So many gaps, periods or nodes are named, and the others are counted."""


@dataclass(slots=True)
class Recording:
    """What only the owner of the log knows about a run.

    :ivar gaps: the parts of the range that could not be read.
    :ivar unrecorded: the times in it in which no daemon ran.
    :ivar stale: set while the daemon stores no new events.
    :ivar file: set if the log is an incident file.
    :ivar ends_in_future: the requested end is later than that of the run.
    """

    gaps: list[Gap] = field(default_factory=list)
    unrecorded: Sequence[Unrecorded] = ()
    stale: Stale | None = None
    file: FileInfo | None = None
    ends_in_future: bool = False


def missing_data(run: Run, recording: Recording, insight: Insight, incidents: Incidents) -> Iterator[str]:
    """Yield a sentence for each reason why a problem may be missing."""
    yield from map(_gap_text, recording.gaps[:_MAX_NAMED])
    if recording.unrecorded:
        periods = [_period_text(each["from_ms"], each["to_ms"]) for each in recording.unrecorded]
        yield f"The daemon has no record of the time {_some_of(periods)}."
    yield from _lost_events(run, insight.cluster)
    if _has_reached_limit(run, insight, incidents):
        yield "The daemon has reached a limit, and has deleted incidents, findings, verdicts or losses of this time."
    if recording.stale and recording.stale["since_ms"] <= run.to_ms:
        yield f"Nothing is known after {iso_time(recording.stale['since_ms'])}. {recording.stale['text']}"
    if recording.file and not recording.file.exact:
        yield "The file has no verdicts of its daemon. They are inferred from its events."
    if recording.file and recording.file.damage:
        yield "The file is damaged or cut off."
    if recording.ends_in_future and not run.is_shut_down:
        yield f"Nothing is known after {iso_time(run.to_ms)}, which is before --to."


def _gap_text(gap: Gap) -> str:
    if gap.reason in ("trimmed", "restart"):
        start = iso_time(gap.to_ms or 0)
        return f"The time before {start} is deleted or not recorded. To judge the rest, use a later --from."
    return f"Events are missing {_period_text(gap.from_ms or 0, gap.to_ms or 0)} ({gap.reason})."


def _period_text(from_ms: int, to_ms: int) -> str:
    if not from_ms:
        return f"before {iso_time(to_ms)}"
    return f"from {iso_time(from_ms)} to {iso_time(to_ms)}"


def _some_of(texts: Sequence[str]) -> str:
    others = [f"{len(texts) - _MAX_NAMED:,} more"] if len(texts) > _MAX_NAMED else []
    return joined([*texts[:_MAX_NAMED], *others])


def _lost_events(run: Run, cluster: Cluster) -> Iterator[str]:
    coverage = cluster.coverage
    by_node = {node: coverage.range_coverage(node, run.from_ms, run.to_ms) for node in coverage}
    counts = {node: covered.lost for node, covered in by_node.items() if covered and covered.lost}
    if counts:
        most_first = sorted(counts, key=counts.__getitem__, reverse=True)
        texts = [
            f"{counts[node]:,} {inflected('[event|events]', counts[node])} of {cluster.node_text(node)}"
            for node in most_first
        ]
        yield f"Lost on the way to the daemon: {_some_of(texts)}."
    elif any(covered and covered.is_uncertain for covered in by_node.values()):
        yield "An unknown number of events is lost."


def _has_reached_limit(run: Run, insight: Insight, incidents: Incidents) -> bool:
    cluster = insight.cluster
    complete_from_ms = max(insight.complete_from_ms, incidents.complete_from_ms, cluster.history.complete_from_ms)
    is_truncated = insight.truncated or run.processes.is_truncated or cluster.coverage.is_truncated_since(run.from_ms)
    return is_truncated or complete_from_ms > run.from_ms
