"""Copies of the logs of daemons, and what the recordings need to know about their growth."""

import contextlib
import gzip
import sqlite3
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from tests.support.processes.daemon import TIMEOUT_S
from tests.support.processes.redis_server import RedisServer

SEGMENT_TIMEOUT_S = 150
"""A segment lasts a minute."""
POLL_S = 0.5


def wait_until(is_so: Callable[[], bool], what: str) -> None:
    """Return when the logs have grown so far that ``is_so`` returns true."""
    give_up_s = time.monotonic() + SEGMENT_TIMEOUT_S
    while not is_so():
        assert time.monotonic() < give_up_s, f"a log has no {what}"
        time.sleep(POLL_S)


def sealed_segments(directory: Path) -> int:
    """Return the number of segments in a data directory that consist of sealed blocks only."""
    query = """SELECT count(DISTINCT seq) FROM keyframes
        WHERE seq > 0 AND seq < (SELECT min(seq) FROM blocks WHERE NOT is_sealed)"""
    with contextlib.closing(sqlite3.connect(f"file:{directory}/log.sqlite3?mode=ro", uri=True)) as database:
        return int(database.execute(query).fetchone()[0])


def keyframes_on_disk(directory: Path) -> int:
    """Return the number of keyframes in a data directory."""
    with contextlib.closing(sqlite3.connect(f"file:{directory}/log.sqlite3?mode=ro", uri=True)) as database:
        return int(database.execute("SELECT count(DISTINCT seq) FROM keyframes").fetchone()[0])


def keyframes_in_redis(server: RedisServer) -> int:
    """Return the number of complete keyframes. A daemon that starts makes a segment of blocks before each."""
    return int(server.ask("HLEN", "{norikv-vizd}:folds"))


def start_recording_redis() -> RedisServer:
    """Start a server whose files have only commands, which ``save_redis`` needs."""
    return RedisServer("--aof-use-rdb-preamble", "no")


def save_redis(server: RedisServer, path: Path) -> None:
    """Write the commands that create the data of a server."""
    place = Path(server.ask("CONFIG", "GET", "dir").splitlines()[1])
    commands = b"".join(each.read_bytes() for each in sorted(place.rglob("*.aof")))
    path.write_bytes(gzip.compress(commands, mtime=0))


def load_redis(server: RedisServer, commands: bytes) -> None:
    """Run the commands of a file of ``save_redis``."""
    load = ["redis-cli", "-p", str(server.port), "--pipe"]
    subprocess.run(load, input=commands, capture_output=True, timeout=TIMEOUT_S, check=True)


def refuse_windows(server: RedisServer) -> None:
    """Let Redis refuse new windows. The daemons that read a recorded log would otherwise trim it, because it is old."""
    server.ask("ACL", "SETUSER", "default", "-xadd")
