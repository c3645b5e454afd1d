"""What a daemon answers about watched nodes."""

from typing import Any

from tests.support.processes.daemon import Daemon


def statuses(daemon: Daemon, subject: str) -> dict[Any, Any]:
    """Return the statuses of the nodes by ``name``, or those of the shards by ``shard``."""
    return {each[subject]: each for each in daemon.get("/api/cluster")[1]["statuses"] if subject in each}


def wait_for_stream(daemon: Daemon, stream: str, name: str = "db-1", *, watched: bool = True) -> None:
    wanted = {"stream": stream, "watched": watched}
    daemon.wait_until(lambda: statuses(daemon, "name").get(name, {}).items() >= wanted.items())


def events(daemon: Daemon, types: str) -> list[Any]:
    batches = daemon.get(f"/api/history?types={types}")[1]["batches"]
    return [event for batch in batches for event in batch["events"]]


def open_findings(daemon: Daemon) -> list[str]:
    return sorted(each["detail"] for each in daemon.get("/api/insight")[1]["findings"] if each["open"])


def open_troubles(daemon: Daemon) -> list[str]:
    return [each.partition(": ")[0].rstrip(".") for each in open_findings(daemon)]
