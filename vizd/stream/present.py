"""What answers about the present say beside the results of the folds: that these are old, and which silences hold.

Neither is a part of a stored summary. An answer about an earlier time says what was known about the cluster then.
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
    """The present of one daemon.

    :ivar stale: why the results of the folds are old; ``None``: they are current. The daemon sets it.
    """

    def __init__(self, silences: Silences, cluster: Cluster) -> None:
        self.stale: declared.Stale | None = None
        self._silences = silences
        self._cluster = cluster

    @property
    def stale_until_ms(self) -> int:
        """The time of the last check that has found the daemon stale; 0 if it is not."""
        return 0 if self.stale is None else self.stale["since_ms"] + self.stale["duration_ms"]

    @property
    def silences(self) -> tuple[Silence, ...]:
        """The silences that hold now."""
        if self.stale is None:
            return self._silences.current
        # Without new windows, the fold does not notice that a silence ends.
        return tuple(each for each in self._silences.current if each.until_ms > self.stale_until_ms)

    def summary(self, of_folds: Summary) -> PresentSummary:
        """Return the summary for clients.

        :param of_folds: the summary as of the newest window.
        """
        shown = of_folds if self.stale is None else _not_known(of_folds, self.stale)
        values = {each.name: getattr(shown, each.name) for each in fields(Summary)}
        silences = [self._describe(each) for each in self.silences]
        return PresentSummary(**values, stale=self.stale, silences=silences)

    def _describe(self, silence: Silence) -> declared.Silence:
        return {
            "nodes": list(silence.nodes),
            "about": self._cluster.members.labels.text(silence.nodes) if silence.nodes else "",
            "from_ms": silence.from_ms,
            "until_ms": silence.until_ms,
            "reason": silence.reason,
        }


def _not_known(last: Summary, stale: declared.Stale) -> Summary:
    """Return a summary that claims nothing about the cluster, also to clients that do not know the field ``stale``.

    They take a summary without a severity, in which no node is known to be up, as "not known". A critical problem
    stays critical, because nothing has shown that it is over.
    """
    return Summary(
        severity="critical" if last.severity == "critical" else None,
        title=_NOT_KNOWN,
        rest=stale["text"],
        also=f"Before that: {last.title} {last.rest}".rstrip(),
        short="State not known",
        nodes={"total": last.nodes["total"], "up": 0},
        shards={"total": last.shards["total"], "led": 0, "with_writes": 0, "without_writes": 0},
        at_ms=last.at_ms,
    )
