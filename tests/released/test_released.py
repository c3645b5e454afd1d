"""The current program keeps all public names of released versions, and opens their files with the same answers."""

import contextlib
import gzip
import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.released.log_sources import log_sources
from tests.released.names import public_names
from tests.released.record import (
    FOLDER,
    NODES,
    SEALED_SEGMENTS,
    keyframes_in_redis,
    refuse_windows,
    sealed_segments,
)
from tests.support.processes.daemon import TIMEOUT_S, Daemon, hear_events
from tests.support.processes.redis_server import RedisServer
from tests.support.web.served_log import serve_file
from vizd.events.from_json import event_from_json
from vizd.incident_file.reader import IncidentReader

VERSIONS = sorted(path.parent for path in FOLDER.glob("*/names.json"))
FIRST_VERSION = "e5ddee8"
"""Its recording has only windows that are not sealed, no incidents, and no sources of log lines."""
WINDOW_MS = 50
AT_TIME = """
import time
passed_ns = time.time_ns() - {ms} * 1_000_000
wall_s, wall_ns = time.time, time.time_ns
time.time, time.time_ns = lambda: wall_s() - passed_ns / 1e9, lambda: wall_ns() - passed_ns
from twisted.scripts.twistd import run
run()
"""
"""Runs ``twistd`` with a clock that is set to a time. With the current time, the daemon would trim a recorded log."""


def differences(recorded: Any, current: Any, path: str = "") -> Iterator[str]:
    """Yield where ``current`` lacks something of ``recorded``. Objects may have further keys.

    Findings and incidents are compared by their ids. There may be further ones, because time passes during a test.
    """
    if path.endswith((".findings", ".incidents")) and isinstance(current, list):
        recorded, current = ({each["id"]: each for each in items} for items in (recorded, current))
    if isinstance(recorded, dict) and isinstance(current, dict):
        for key, value in recorded.items():
            yield from differences(value, current.get(key, "missing"), f"{path}.{key}")
    elif isinstance(recorded, list) and isinstance(current, list) and len(recorded) == len(current):
        for index, (one, other) in enumerate(zip(recorded, current, strict=True)):
            yield from differences(one, other, f"{path}[{index}]")
    elif ".incidents." in path and path.endswith(".from_ms") and isinstance(current, int):
        # After the last keyframe, incidents are made again. They begin at a time of the log, and not of a node's clock.
        if abs(recorded - current) > 2 * WINDOW_MS:
            yield f"{path}: {recorded} was recorded, {current} is returned"
    elif recorded != current:
        yield f"{path}: {json.dumps(recorded)[:200]} was recorded, {json.dumps(current)[:200]} is returned"


def events_of(answers: dict[str, Any]) -> list[Any]:
    """Return the events in the answer of ``/api/history``."""
    [history] = (answer for path, answer in answers.items() if path.startswith("/api/history") and "types" not in path)
    return [event for batch in history["batches"] for event in batch["events"]]


@cache
def expected(folder: Path) -> Any:
    """Return the answers that the daemons of this version gave."""
    return json.loads((folder / "expected.json").read_text())


class NamesTests(SynchronousTestCase):
    def test_all_public_names_still_exist(self) -> None:
        self.assertTrue(VERSIONS)
        current = public_names()
        for folder in VERSIONS:
            recorded = json.loads((folder / "names.json").read_text())
            changed = [
                f"{subject}: {name}: was {detail!r}, is {current[subject].get(name, 'missing')!r}"
                for subject, names in recorded.items()
                for name, detail in names.items()
                if current[subject].get(name) != detail
            ]
            if changed:
                lines = "\n  ".join([f"public names of {folder.name} are missing or have changed:", *changed])
                self.fail(f"{lines}\nA public thing that is renamed keeps its old name as an alias.")

    def test_log_lines_keep_their_source(self) -> None:
        current = log_sources()
        formats = {each for of_source in current.values() for each in of_source}
        for folder in VERSIONS:
            if folder.name != FIRST_VERSION:
                recorded = json.loads((folder / "log-sources.json").read_text())
                advice = "the source is the last part of the namespace of a Logger"
                self.assertEqual(recorded.keys() - current.keys(), set(), f"sources are missing: {advice}")
                for source, of_source in recorded.items():
                    moved = formats.intersection(of_source).difference(current[source])
                    self.assertEqual(moved, set(), f"these lines had the source {source}: {advice}")


class FilesTests(SynchronousTestCase):
    """Daemons with the files of released versions."""

    def setUp(self) -> None:
        self.assertTrue(VERSIONS)

    def daemon(self, *options: str, **arguments: Any) -> Daemon:
        daemon = Daemon(*options, **arguments)
        self.addCleanup(daemon.kill)
        return daemon

    def check_recording(self, folder: Path, recorded: Any, segments: int) -> None:
        """Check that a recorded log has all forms in which data is stored.

        :param segments: the number of its segments that consist of sealed blocks.
        """
        if folder.name != FIRST_VERSION:
            self.assertGreaterEqual(segments, SEALED_SEGMENTS)
            [incidents] = (answer["incidents"] for answer in recorded["answers"].values() if "incidents" in answer)
            self.assertIn(True, [each["open"] for each in incidents])

    def check(self, daemon: Daemon, recorded: Any) -> None:
        """Check that a daemon gives the recorded answers, and that clients and nodes can continue."""
        answers = recorded["answers"]
        found = list(differences(answers, {path: daemon.get(path)[1] for path in answers}))
        if found:
            self.fail("\n  ".join(["the log has another content than before:", *found]))
        with daemon.watch(f"?json=true&state=false&position={recorded['position']}") as ws:
            count = recorded["events_after_position"]
            self.assertEqual(hear_events(ws, count), events_of(answers)[-count:])
        for node, name in NODES.items():
            with contextlib.closing(daemon.publisher(node, name)) as publisher:
                self.assertEqual(publisher.welcome.stored_through, recorded["stored_through"][str(node)])

    def test_a_data_directory_has_the_same_content(self) -> None:
        for folder in VERSIONS:
            recorded = expected(folder)["data_directory"]
            directory = Path(self.mktemp()).absolute()
            shutil.unpack_archive(folder / "data-directory.zip", directory)
            self.check_recording(folder, recorded, sealed_segments(directory))
            [at_ms] = (answer["at"] for answer in recorded["answers"].values() if "at" in answer)
            at_time = [sys.executable, "-c", AT_TIME.format(ms=at_ms), "-n", "--pidfile="]
            self.check(self.daemon(f"--data-dir={directory}", twistd=at_time), recorded)

    def test_a_log_in_redis_has_the_same_content(self) -> None:
        for folder in VERSIONS:
            server = RedisServer(keeps=False)
            self.addCleanup(server.close)
            commands = gzip.decompress((folder / "redis-log.aof.gz").read_bytes())
            load = ["redis-cli", "-p", str(server.port), "--pipe"]
            subprocess.run(load, input=commands, capture_output=True, timeout=TIMEOUT_S, check=True)
            self.check_recording(folder, expected(folder)["redis_log"], keyframes_in_redis(server))
            refuse_windows(server)
            self.check(self.daemon(f"--redis-url={server.url}"), expected(folder)["redis_log"])

    def test_an_incident_file_opens_with_its_events_and_incidents(self) -> None:
        for folder in VERSIONS:
            opened = serve_file((folder / "incident.viz").read_bytes())
            events = [event for batch in opened.json("/api/history")["batches"] for event in batch["events"]]
            self.assertEqual(events, events_of(expected(folder)["data_directory"]["answers"]))
            file = opened.json("/api/stats")["file"]
            self.assertEqual((file["exact"], file["damage"]), (False, []))
            self.assertIn("two-leaders", [each["cause"] for each in opened.json("/api/incidents")["incidents"]])

    def test_an_incident_file_can_be_replayed_completely(self) -> None:
        for folder in VERSIONS:
            with (folder / "incident.viz").open("rb") as file:
                incident = IncidentReader(file)
                events = [event for kind, item in incident.items() if kind == "window" for event in item["events"]]
            self.assertEqual(incident.damage, [])
            self.assertEqual(events, events_of(expected(folder)["data_directory"]["answers"]))
            for event in events:
                event_from_json(event)  # Raises an error for an event that ``vizctl replay`` would skip.
