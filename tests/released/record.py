"""``python -m tests.released.record``: record the stored data of this version, and replace the snapshot of names.

With ``--names``, it only replaces the snapshot. That consists of two files in ``tests/released/``:

    names.json           all public names; of ``vizd.client``, those that the documentation mentions. See ``names``
    log-sources.json     the sources of log lines, see ``log_sources``

For the stored data, it runs daemons with a data directory and with a Redis server, and writes the folder
``tests/released/VERSION``:

    data-directory.zip   the data directory
    redis-log.aof.gz     the commands that create the log in Redis
    incident.viz         the file that ``vizctl export`` has written
    expected.json        what the daemons of this version answer about these files
    outages/             the same files for a cluster with outages, see ``outages``

The data directory and the log in Redis each have an open incident, and compressed blocks in several segments.

The cluster in ``outages/`` has both publishing and watched nodes, one ended outage and one open outage. It also has an
archive, and the record of the notifications to two receivers. One of these has confirmed no notification.
Operators have acknowledged and silenced, see ``operators``.
"""

import contextlib
import json
import shutil
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from tests.released.events import events_of_all_kinds
from tests.released.log_sources import log_sources
from tests.released.logs import (
    keyframes_in_redis,
    refuse_windows,
    save_redis,
    sealed_segments,
    start_recording_redis,
    wait_until,
)
from tests.released.names import documented, public_names
from tests.released.outages import export, record_outages
from tests.support.processes.daemon import Daemon, hear
from tests.support.processes.redis_server import RedisServer
from vizd import __version__

FOLDER = Path(__file__).parent
NODES = {1: "node-1", 2: "node-2"}
LOST_EVENTS = 3
SEALED_SEGMENTS = 2
RARE_TYPE = "heat"
"""A type that blocks also store separately, and by which readers skip blocks."""
FINDING_KEYS = ("id", "rule", "severity", "subject", "first_ms")
INCIDENT_KEYS = ("id", "cause", "severity", "open", "from_ms", "to_ms", "nodes", "shards")
"""Later versions may describe findings and incidents in other words."""


def publish(daemon: Daemon, stored: dict[int, int], number: int) -> None:
    """Connect all nodes, publish events of all kinds from each, and disconnect when they are stored.

    :param stored: the last seq of each node, which is updated.
    """
    for node, name in NODES.items():
        with contextlib.closing(daemon.publisher(node, name)) as publisher:
            publisher.seq = stored[node]
            publisher.send(events_of_all_kinds(node, number, time.time_ns() // 1_000_000))
            publisher.wait_stored()
            stored[node] = publisher.seq


def newest_position(daemon: Daemon) -> str:
    """Return the position of the newest window, as a client receives it."""
    with daemon.watch() as ws:
        return str(hear(ws)["position"])


def fill(daemons: dict[str, Daemon], directory: Path, server: RedisServer) -> dict[str, Any]:
    """Publish events in three segments of each log, then stop the daemons. The first two segments are sealed.

    Return for each log the last position in the first segment, the number of events after it, and the stored seqs.
    """
    positions, before = {}, {}
    stored = {name: dict.fromkeys(NODES, 0) for name in daemons}
    for name, daemon in daemons.items():
        publish(daemon, stored[name], 1)
        stored[name][2] += LOST_EVENTS
        publish(daemon, stored[name], 2)
        positions[name], before[name] = newest_position(daemon), sum(stored[name].values())
    for count in range(1, SEALED_SEGMENTS + 1):
        wait_until(
            lambda count=count: min(sealed_segments(directory), keyframes_in_redis(server)) >= count,
            f"sealed segment {count}",
        )
        for name, daemon in daemons.items():
            publish(daemon, stored[name], 2 + count)
    for daemon in daemons.values():
        daemon.end()
    return {
        name: {
            "position": positions[name],
            "events_after_position": sum(stored[name].values()) - before[name],
            "stored_through": stored[name],
        }
        for name in daemons
    }


def ask(daemon: Daemon) -> dict[str, Any]:
    """Return the answers of a daemon about the whole log, by path."""
    batches = daemon.get("/api/history")[1]["batches"]
    from_ms, to_ms = batches[0]["window_start"], batches[-1]["window_end"]
    span = f"from={from_ms}&to={to_ms}"
    paths = [f"/api/{each}?{span}" for each in ("history", "coverage", "timeline")]
    paths += [f"/api/history?{span}&types={RARE_TYPE}", f"/api/state?at={to_ms}"]
    answers = {path: daemon.get(path)[1] for path in paths}
    for path, name, keys in (
        ("/api/insight", "findings", FINDING_KEYS),
        (f"/api/incidents?at={to_ms}", "incidents", INCIDENT_KEYS),
    ):
        answers[path] = {name: [{key: each[key] for key in keys} for each in daemon.get(path)[1][name]]}
    return answers


def record_names() -> None:
    """Replace the snapshot of names."""
    names = public_names()
    _write_json(FOLDER / "names.json", names | {"client": documented(names["client"])}, indent=1)
    _write_json(FOLDER / "log-sources.json", log_sources(), indent=1)


def record(version: str) -> None:
    """Write the folder of ``version``, which must not exist: a release is recorded once."""
    if (FOLDER / version).exists():
        sys.exit(f"{FOLDER / version} exists: a release is recorded once")
    with contextlib.ExitStack() as stack:
        place = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        directory, folder = place / "data", place / "recorded"
        folder.mkdir()
        server = start_recording_redis()
        stack.callback(server.close)

        def start(option: str) -> Daemon:
            daemon = Daemon(option)
            stack.callback(daemon.kill)
            return daemon

        on_disk, in_redis = f"--data-dir={directory}", f"--redis-url={server.url}"
        expected = fill({"data_directory": start(on_disk), "redis_log": start(in_redis)}, directory, server)
        shutil.make_archive(str(folder / "data-directory"), "zip", directory)
        save_redis(server, folder / "redis-log.aof.gz")
        refuse_windows(server)

        daemon = start(on_disk)
        expected["data_directory"]["answers"] = ask(daemon)
        expected["redis_log"]["answers"] = ask(start(in_redis))
        export(daemon, folder / "incident.viz")
        _write_json(folder / "expected.json", expected)

        outages = folder / "outages"
        outages.mkdir()
        _write_json(outages / "expected.json", record_outages(outages), indent=1)
        shutil.copytree(folder, FOLDER / version)


def _write_json(path: Path, value: Any, indent: int | None = None) -> None:
    path.write_text(
        json.dumps(value, indent=indent, separators=None if indent else (",", ":")) + "\n", encoding="utf-8"
    )


if __name__ == "__main__":
    if sys.argv[1:] not in ([], ["--names"]):
        sys.exit("usage: python -m tests.released.record [--names]")
    if not sys.argv[1:]:
        record(__version__)
    record_names()
