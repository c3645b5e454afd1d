"""``python -m tests.released.record VERSION``: record the names and files of the installed version.

It runs two daemons for about three minutes, one with a data directory and one with a Redis server, and writes the
folder ``tests/released/VERSION``:

    names.json           all public names, see ``names``
    log-sources.json     the sources of log lines, see ``log_sources``
    data-directory.zip   the data directory
    redis-log.aof.gz     the commands that create the log in Redis
    incident.viz         the file that ``vizctl export`` has written
    expected.json        what the daemons of this version answer about these files
"""

import contextlib
import gzip
import json
import shutil
import sqlite3
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.released.events import events_of_all_kinds
from tests.released.log_sources import log_sources
from tests.released.names import documented, public_names
from tests.support.processes.daemon import Daemon, hear
from tests.support.processes.redis_server import RedisServer

FOLDER = Path(__file__).parent
NODES = {1: "node-1", 2: "node-2"}
LOST_EVENTS = 3
SEALED_SEGMENTS = 2
SEGMENT_TIMEOUT_S = 150
"""A segment lasts a minute."""
RARE_TYPE = "heat"
"""A type that blocks also store separately, and by which readers skip blocks."""
POLL_S = 0.5
FINDING_KEYS = ("id", "rule", "severity", "subject", "first_ms")
INCIDENT_KEYS = ("id", "cause", "severity", "open", "from_ms", "to_ms", "nodes", "shards")
"""Later versions may describe findings and incidents in other words."""
VIZCTL = str(Path(sysconfig.get_path("scripts"), "vizctl"))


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


def wait_until(is_so: Callable[[], bool], what: str) -> None:
    """Return when the logs have grown so far that ``is_so`` returns true."""
    give_up_s = time.monotonic() + SEGMENT_TIMEOUT_S
    while not is_so():
        assert time.monotonic() < give_up_s, f"a log has no {what}"
        time.sleep(POLL_S)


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


def record(version: str) -> None:
    """Write the folder of ``version``, which must not exist: a release is recorded once."""
    if (FOLDER / version).exists():
        sys.exit(f"{FOLDER / version} exists: a release is recorded once")
    with contextlib.ExitStack() as stack:
        place = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        directory, folder = place / "data", place / "recorded"
        folder.mkdir()
        names = public_names()
        _write_json(folder / "names.json", names | {"client": documented(names["client"])}, indent=1)
        _write_json(folder / "log-sources.json", log_sources(), indent=1)
        server = RedisServer("--aof-use-rdb-preamble", "no")
        stack.callback(server.close)

        def start(option: str) -> Daemon:
            daemon = Daemon(option)
            stack.callback(daemon.kill)
            return daemon

        on_disk, in_redis = f"--data-dir={directory}", f"--redis-url={server.url}"
        expected = fill({"data_directory": start(on_disk), "redis_log": start(in_redis)}, directory, server)
        shutil.make_archive(str(folder / "data-directory"), "zip", directory)
        files = sorted(Path(server.ask("CONFIG", "GET", "dir").splitlines()[1]).rglob("*.aof"))
        commands = b"".join(each.read_bytes() for each in files)
        (folder / "redis-log.aof.gz").write_bytes(gzip.compress(commands, mtime=0))
        refuse_windows(server)

        daemon = start(on_disk)
        expected["data_directory"]["answers"] = ask(daemon)
        expected["redis_log"]["answers"] = ask(start(in_redis))
        url = f"http://127.0.0.1:{daemon.http_port}"
        subprocess.run([VIZCTL, "--url", url, "export", str(folder / "incident.viz")], check=True)
        _write_json(folder / "expected.json", expected)
        shutil.copytree(folder, FOLDER / version)


def refuse_windows(server: RedisServer) -> None:
    """Let Redis refuse new windows. The daemons that read a recorded log would otherwise trim it, because it is old."""
    server.ask("ACL", "SETUSER", "default", "-xadd")


def sealed_segments(directory: Path) -> int:
    """Return the number of segments in a data directory that consist of sealed blocks only."""
    query = """SELECT count(DISTINCT seq) FROM keyframes
        WHERE seq > 0 AND seq < (SELECT min(seq) FROM blocks WHERE NOT is_sealed)"""
    with contextlib.closing(sqlite3.connect(f"file:{directory}/log.sqlite3?mode=ro", uri=True)) as database:
        return int(database.execute(query).fetchone()[0])


def keyframes_in_redis(server: RedisServer) -> int:
    """Return the number of complete keyframes. A daemon that starts makes a segment of blocks before each."""
    return int(server.ask("HLEN", "{norikv-vizd}:folds"))


def _write_json(path: Path, value: Any, indent: int | None = None) -> None:
    path.write_text(
        json.dumps(value, indent=indent, separators=None if indent else (",", ":")) + "\n", encoding="utf-8"
    )


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: python -m tests.released.record VERSION")
    record(sys.argv[1])
