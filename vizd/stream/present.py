"""Adds to the summary what is only true of the present: whether the daemon is stale, and which silences hold.

The folds compute their results from stored windows, so they can't notice that no more windows arrive. Stored summaries
contain neither fact, because an answer about an earlier time says what was known about the cluster then.
"""

from dataclasses import dataclass, field, fields

from vizd.incidents.incident import Summary
from vizd.messages import incidents as declared
from vizd.state.silences import Silence, Silences
from vizd.verdicts.cluster import Cluster

__all__ = ["Present", "PresentSummary"]

_NOT_KNOWN = "The state of the cluster is not known."


@dataclass(frozen=True, slots=True)
class PresentSummary(Summary):
    """A summary with the fields that only the present has."""

    stale: declared.Stale | None = None
    silences: list[declared.Silence] = field(default_factory=list)


class Present:
    """Whether one daemon is stale, and its silences.

    :ivar stale: why the results of the folds are old; ``None``: they are current. The daemon sets it.
    """

    def __init__(self, silences: Silences, cluster: Cluster) -> None:
        self.stale: declared.Stale | None = None
        self._silences = silences
        self._cluster = cluster

    @property
    def stale_until_ms(self) -> int:
        """The time of the last check that has found the daemon stale; 0 if it is not."""
        if self.stale is None:
            return 0
        return self.stale["since_ms"] + self.stale["duration_ms"]

    @property
    def silences(self) -> tuple[Silence, ...]:
        """The silences that hold now."""
        if self.stale is None:
            return self._silences.current
        # Without new windows, the fold does not notice that a silence ends.
        return tuple(silence for silence in self._silences.current if silence.until_ms > self.stale_until_ms)

    def summary(self, newest: Summary) -> PresentSummary:
        """Return the summary for clients.

        :param newest: the summary as of the newest window.
        """
        summary = newest
        if self.stale is not None:
            summary = _not_known(newest, self.stale)
        values = {summary_field.name: getattr(summary, summary_field.name) for summary_field in fields(Summary)}
        silences = [self._describe(silence) for silence in self.silences]
        return PresentSummary(**values, stale=self.stale, silences=silences)

    def _describe(self, silence: Silence) -> declared.Silence:
        about = ""
        if silence.nodes:
            about = self._cluster.members.labels.text(silence.nodes)
        return {
            "nodes": list(silence.nodes),
            "about": about,
            "from_ms": silence.from_ms,
            "until_ms": silence.until_ms,
            "reason": silence.reason,
        }


def _not_known(last: Summary, stale: declared.Stale) -> Summary:
    """Return a summary that claims nothing about the cluster, also to clients that do not know the field ``stale``.

    They take a summary without a severity, in which no node is known to be up, as "not known". A critical problem
    stays critical, because nothing has shown that it is over.
    """
    severity = last.severity if last.severity == "critical" else None
    return Summary(
        severity=severity,
        title=_NOT_KNOWN,
        rest=stale["text"],
        also=f"Before that: {last.title} {last.rest}".rstrip(),
        short="State not known",
        nodes={"total": last.nodes["total"], "up": 0},
        shards={"total": last.shards["total"], "led": 0, "with_writes": 0, "without_writes": 0},
        at_ms=last.at_ms,
    )
