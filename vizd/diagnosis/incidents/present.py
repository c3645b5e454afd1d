"""Adds to the summary what is only true of the present: whether the daemon is stale, and which silences hold.

A daemon is stale if it has stored no window for some seconds. The folds, which compute their results from stored
windows, can't notice that. A silence is a time of planned work without notifications. Stored summaries contain neither
fact, because an answer about an earlier time only says what was known about the cluster then.
"""

from dataclasses import dataclass, field, fields

from vizd.diagnosis.incidents.incident import Summary
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.status import LEFT, NEVER_OPENED, TALKING
from vizd.messages import incidents as messages
from vizd.messages.limits import Stale
from vizd.state.silences import Silence, Silences

__all__ = ["Present", "PresentSummary"]


@dataclass(frozen=True, slots=True)
class PresentSummary(Summary):
    """A summary with the fields that only the present has."""

    stale: Stale | None = None
    silences: list[messages.Silence] = field(default_factory=list)


class Present:
    """Whether one daemon is stale, and its silences.

    :ivar stale: why the results of the folds are old; ``None``: they are current. The daemon sets it.
    """

    def __init__(self, silences: Silences, cluster: Cluster) -> None:
        self.stale: Stale | None = None
        self._silences = silences
        self._cluster = cluster

    @property
    def stale_until_ms(self) -> int:
        """Until when the daemon is known to be stale: the time of the last check. 0 if it is not stale."""
        if self.stale is None:
            return 0
        return self.stale["since_ms"] + self.stale["duration_ms"]

    @property
    def silences(self) -> tuple[Silence, ...]:
        """The silences that hold now."""
        if self.stale is None:
            return self._silences.current
        # Without new windows, the fold does not notice that a silence starts or ends.
        return self._silences.holding_at(self._now_ms)

    @property
    def pending_silences(self) -> list[Silence]:
        """The silences that hold now or are planned, in the order of their starts."""
        pending = [silence for silence in self._silences.pending if silence.until_ms > self._now_ms]
        return sorted(pending, key=lambda silence: silence.from_ms)

    @property
    def _now_ms(self) -> int:
        """The time of the log, or of the last check if the daemon is stale."""
        return max(self._cluster.time.now_ms, self.stale_until_ms)

    @property
    def token_warning(self) -> str | None:
        """A clause if streams are refused for their token while data is missing; else ``None``.

        Anyone can cause refusals, so they are no warning while all nodes send data.
        """
        refusals = self._cluster.token_refusals.clause
        if not refusals:
            return None
        streams = [status.stream for status in self._cluster.statuses.nodes.values() if status.verdict != LEFT]
        has_all_data = TALKING in streams and set(streams) <= {TALKING, NEVER_OPENED}
        return None if has_all_data else f"{refusals}: compare the tokens of the nodes with --publish-token-file"

    def summary(self, newest: Summary) -> PresentSummary:
        """Return the summary for clients.

        :param newest: the summary as of the newest window.
        """
        summary = newest
        if self.stale is not None:
            summary = _not_known(newest, self.stale)
        # Not ``asdict``, which would also copy the values.
        values = {summary_field.name: getattr(summary, summary_field.name) for summary_field in fields(Summary)}
        silences = [self.describe_silence(silence) for silence in self.silences]
        return PresentSummary(**values, stale=self.stale, silences=silences)

    def describe_silence(self, silence: Silence) -> messages.Silence:
        """Return a silence as clients receive it, with its nodes in words."""
        about = ""
        if silence.nodes:
            about = self._cluster.members.labels.text(silence.nodes)
        return {
            "id": silence.id,
            "by": silence.by,
            "nodes": list(silence.nodes),
            "about": about,
            "from_ms": silence.from_ms,
            "until_ms": silence.until_ms,
            "reason": silence.reason,
        }


def _not_known(last: Summary, stale: Stale) -> Summary:
    """Return the summary of a stale daemon, which claims nothing about the cluster.

    It has no severity and no node that is up, so even a client that ignores the field ``stale`` shows "not known".
    Only a critical problem keeps its severity, because nothing has shown that it is over.

    :param last: the summary as of the last stored window.
    """
    severity = last.severity if last.severity == "critical" else None
    has_recording_ended = stale["reason"] == messages.RECORDING_ENDED
    return Summary(
        severity=severity,
        title="The recording has ended." if has_recording_ended else "The state of the cluster is not known.",
        rest="" if has_recording_ended else stale["text"],
        also=f"Before that: {last.title} {last.rest}".rstrip(),
        short="Recording ended" if has_recording_ended else "State not known",
        nodes={"total": last.nodes["total"], "up": 0},
        shards={"total": last.shards["total"], "led": 0, "with_writes": 0, "without_writes": 0},
        at_ms=last.at_ms,
    )
