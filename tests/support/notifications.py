"""Incidents and receivers for the tests of notifications."""

from dataclasses import dataclass, replace

from vizd.incidents.incident import Headline, Impact, Incident


@dataclass(frozen=True)
class FakeReceiver:
    """A receiver without a URL."""

    key: str
    is_pager: bool = False
    fixed_alert: str | None = None

    def alert_key_v1(self, title: str) -> str | None:
        return f"key of {title}" if self.is_pager else None


def opened(name: str, severity: str = "critical", stopped: int = 0) -> Incident:
    """Return an open incident of node 2, in which some shards take no writes."""
    return Incident(
        id=name,
        severity=severity,
        title=f"{name}.",
        rest=f"{stopped} shards take no writes." if stopped else "",
        cause="node-dead",
        open=True,
        from_ms=0,
        to_ms=None,
        nodes=(2,),
        shards=(0,),
        impact=Impact(stopped_now=stopped),
    )


def recovered(name: str) -> Incident:
    """Return an incident whose problems are over, and which waits for its end."""
    return replace(opened(name), headline=Headline(ended_ms=5_000))


def ended(name: str, part_of: str | None = None) -> Incident:
    return replace(recovered(name), open=False, to_ms=5_000, part_of=part_of)
