"""The current program opens the data of each release with the same answers, and breaks no documented name unawares."""

import contextlib
import gzip
import json
import shutil
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.released.compatibility import breaking_changes
from tests.released.log_sources import log_sources
from tests.released.logs import keyframes_in_redis, load_redis, refuse_windows, sealed_segments
from tests.released.names import REQUIRED, public_names
from tests.released.operators import REPEATED_TEXTS
from tests.released.outages import export, notify_options, receiver_key
from tests.released.record import FOLDER, NODES, SEALED_SEGMENTS
from tests.support.processes.daemon import Daemon, hear_events
from tests.support.processes.redis_server import RedisServer
from tests.support.web.served_log import serve_file
from tests.support.web.webhook import Webhook
from vizd.events.from_json import event_from_json
from vizd.incident_file.reader import IncidentReader

VERSIONS = sorted(path.parent for path in FOLDER.glob("*/expected.json"))
FIRST_VERSION = "e5ddee8"
"""Its recording has only windows that are not sealed, and no incidents."""
VERSIONS_WITHOUT_EXACT_FILES = (FIRST_VERSION, "5dd41d1")
OUTAGES = sorted(FOLDER.glob("*/outages"))
"""Of the versions that have an archive and notifications."""
WITH_OPERATORS = sorted(path.parent for path in FOLDER.glob("*/outages/redis-archive.zip"))
"""The outages of the versions that have operators, and an archive beside Redis."""
VERSION_WITH_UNSENT_OUTAGE = "0e6c0cfb"
"""Its daemon with Redis had sent "db-3 died. All shards take writes.", and nothing when db-2 died too."""
FIRST_RELEASES = {FIRST_VERSION, "5dd41d1", "0e6c0cfb", "1.0.0", "1.1.0", "1.2.0", "1.3.0", "1.4.0", "1.5.0", "1.5.22"}
BREAK_ADVICE = "If users gain from this, give the step in NEWS.md, and run: python -m tests.released.record --names"
WINDOW_MS = 50
AT_TIME = """
import time
passed_ns = time.time_ns() - {ms} * 1_000_000
wall_s, wall_ns = time.time, time.time_ns
time.time, time.time_ns = lambda: wall_s() - passed_ns / 1e9, lambda: wall_ns() - passed_ns
"""
"""Sets the clock of a daemon to a time. With the current time, the daemon would trim a recorded log."""


def clock_at(at_ms: int) -> str:
    """Return the prelude of a daemon whose clock begins at this time."""
    return AT_TIME.format(ms=at_ms)


def without_partial_steps(recorded_rates: list[Any], current_rates: list[Any], statuses: list[Any]) -> list[Any]:
    """Return the recorded rates of a node, without those that are gone from a step that may be partial.

    Up to 1.5.25, such a step had a rate, which was too low.
    """
    rates = list(recorded_rates)
    for step, current_rate in enumerate(current_rates[: len(rates)]):
        is_first = not any(statuses[:step])
        if current_rate is None and (is_first or statuses[step] == "disconnected"):
            rates[step] = None
    return rates


def differences(recorded: Any, current: Any, path: str = "") -> Iterator[str]:
    """Yield where ``current`` lacks something of ``recorded``. Objects may have further keys.

    Findings and incidents are compared by their ids. There may be further ones, because time passes during a test.
    """
    if path.endswith((".findings", ".incidents")) and isinstance(current, list):
        recorded, current = ({each["id"]: each for each in items} for items in (recorded, current))
    if path.endswith(".fsyncs") and isinstance(current, list) and current[-1:] == [None]:
        # The recorded logs end within their last step. Up to 1.5.13, that had a rate, which was too low.
        recorded = [*recorded[:-1], None]
    if isinstance(recorded, dict) and isinstance(current, dict):
        for name in recorded.keys() & {"fsyncs", "engine_reads", "engine_writes"}:
            recorded = recorded | {name: without_partial_steps(recorded[name], current[name], recorded["coverage"])}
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
    def test_all_documented_names_still_exist(self) -> None:
        recorded = json.loads((FOLDER / "names.json").read_text())
        changed = list(breaking_changes(recorded, public_names()))
        if changed:
            lines = "\n  ".join(["documented names are missing or have changed:", *changed])
            self.fail(f"{lines}\n{BREAK_ADVICE}")

    def test_no_route_requires_a_parameter_that_its_description_calls_optional(self) -> None:
        opened = serve_file((FOLDER / "1.5.0/incident.viz").read_bytes())
        incident, *_ = opened.json("/api/incidents")["incidents"]
        names = public_names()["http"]
        parameters = [name for name in names if "?" in name and name.startswith("GET ")]
        routes = {name.partition("?")[0] for name in parameters}
        routes_with_required = {name.partition("?")[0] for name in parameters if names[name].endswith(REQUIRED)}
        for route in sorted(routes - routes_with_required):
            path = route.removeprefix("GET ").format(id=incident["id"])
            answer = opened.get(path)
            self.assertEqual(answer.status, 200, (path, answer.body[:200]))

    def test_log_lines_keep_their_source(self) -> None:
        current = log_sources()
        formats = {each for of_source in current.values() for each in of_source}
        recorded = json.loads((FOLDER / "log-sources.json").read_text())
        advice = "the source is the last part of the namespace of a Logger"
        self.assertEqual(recorded.keys() - current.keys(), set(), f"sources are missing: {advice}")
        for source, of_source in recorded.items():
            moved = formats.intersection(of_source).difference(current[source])
            self.assertEqual(moved, set(), f"these lines had the source {source}: {advice}")


class FilesTests(SynchronousTestCase):
    """Daemons with the files of released versions."""

    def setUp(self) -> None:
        self.assertLessEqual(FIRST_RELEASES, {folder.name for folder in VERSIONS})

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
            self.check(self.daemon(f"--data-dir={directory}", prelude=clock_at(at_ms)), recorded)

    def test_a_log_in_redis_has_the_same_content(self) -> None:
        for folder in VERSIONS:
            server = RedisServer(keeps=False)
            self.addCleanup(server.close)
            load_redis(server, gzip.decompress((folder / "redis-log.aof.gz").read_bytes()))
            self.check_recording(folder, expected(folder)["redis_log"], keyframes_in_redis(server))
            refuse_windows(server)
            self.check(self.daemon(f"--redis-url={server.url}"), expected(folder)["redis_log"])

    def test_an_incident_file_opens_with_its_events_and_incidents(self) -> None:
        for folder in VERSIONS:
            opened = serve_file((folder / "incident.viz").read_bytes())
            events = [event for batch in opened.json("/api/history")["batches"] for event in batch["events"]]
            self.assertEqual(events, events_of(expected(folder)["data_directory"]["answers"]))
            file = opened.json("/api/stats")["file"]
            self.assertEqual(file["exact"], folder.name not in VERSIONS_WITHOUT_EXACT_FILES)
            self.assertEqual(file["damage"], [])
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


class OutagesTests(SynchronousTestCase):
    """Daemons with what released versions have stored about an outage that has ended, and about an open one."""

    def setUp(self) -> None:
        self.assertTrue(OUTAGES)

    def daemon(self, *options: str, **arguments: Any) -> Daemon:
        daemon = Daemon(*options, **arguments)
        self.addCleanup(daemon.kill)
        return daemon

    def data_directory(self, folder: Path) -> Path:
        directory = Path(self.mktemp()).absolute()
        shutil.unpack_archive(folder / "data-directory.zip", directory)
        return directory

    def receivers(self, folder: Path) -> tuple[Webhook, Webhook, list[str]]:
        """Return the successors of the confirming and the failing receiver, and the options that send to them."""
        confirming = self.enterContext(contextlib.closing(Webhook()))
        failing = self.enterContext(contextlib.closing(Webhook()))
        severities = expected(folder).get("severities", ("", ""))
        return confirming, failing, notify_options(Path(self.mktemp()).absolute(), [confirming, failing], severities)

    def with_receivers(self, stored: bytes, folder: Path, confirming: Webhook, failing: Webhook) -> bytes:
        """Return a record of notifications with the keys of these receivers. A key depends on the port of the URL."""
        keys = expected(folder)["receivers"]
        self.assertIn(keys["confirming"].encode(), stored)
        stored = stored.replace(keys["confirming"].encode(), receiver_key(confirming.url).encode())
        return stored.replace(keys["failing"].encode(), receiver_key(failing.url).encode())

    def check_answers(self, answers: dict[str, Any], get: Callable[[str], Any]) -> None:
        found = list(differences(answers, {path: get(path) for path in answers}))
        if found:
            self.fail("\n  ".join(["the content is another than before:", *found]))

    def check_log(
        self, daemon: Daemon, recorded: Any, confirming: Webhook, failing: Webhook, *, knows_outage: bool = True
    ) -> None:
        """Check the answers, and that each receiver gets only what it does not know.

        :param knows_outage: the last message to the confirming receiver said that shards take no writes.
        """
        self.check_answers(recorded["answers"], lambda path: daemon.get(path)[1])
        [incidents] = (answer["incidents"] for answer in recorded["answers"].values() if "incidents" in answer)
        outages = {each["open"]: each["id"] for each in incidents if each["impact"]["shards"]}
        self.assertEqual(outages.keys(), {False, True})

        def is_told(receiver: Webhook, incident_id: str) -> bool:
            return any(f"/?incident={incident_id}" in each["message"] for each in receiver.posts)

        daemon.wait_until(lambda: is_told(failing, outages[True]))
        daemon.wait_until(lambda: knows_outage or is_told(confirming, outages[True]))
        daemon.end()  # It waits for the messages that it has begun together with that one.
        told = [each for each in outages.values() if is_told(confirming, each)]
        self.assertEqual(told, [] if knows_outage else [outages[True]], confirming.posts)

    def test_a_data_directory_has_the_same_outages_and_no_message_is_repeated_or_lost(self) -> None:
        for folder in OUTAGES:
            recorded = expected(folder)["data_directory"]
            directory = self.data_directory(folder)
            confirming, failing, options = self.receivers(folder)
            record = directory / "notifications.json"
            record.write_bytes(self.with_receivers(record.read_bytes(), folder, confirming, failing))
            daemon = self.daemon(f"--data-dir={directory}", *options, prelude=clock_at(recorded["at_ms"]))
            self.assertEqual(daemon.get("/api/stats")[1]["archive"]["errors"], 0)
            self.check_log(daemon, recorded, confirming, failing)

    def test_a_log_in_redis_has_the_same_outages_and_no_message_is_repeated_or_lost(self) -> None:
        for folder in OUTAGES:
            server = self.enterContext(contextlib.closing(RedisServer(keeps=False)))
            confirming, failing, options = self.receivers(folder)
            commands = gzip.decompress((folder / "redis-log.aof.gz").read_bytes())
            load_redis(server, self.with_receivers(commands, folder, confirming, failing))
            refuse_windows(server)
            # This daemon has the clock of Redis, by which a reminder of the recorded outage is overdue.
            options = [*options, f"--default-data-dir={Path(self.mktemp()).absolute()}"]
            daemon = self.daemon(f"--redis-url={server.url}", "--notify-repeat-hours=0", *options)
            knows_outage = folder.parent.name != VERSION_WITH_UNSENT_OUTAGE
            self.check_log(daemon, expected(folder)["redis_log"], confirming, failing, knows_outage=knows_outage)

    def test_an_archive_has_the_same_outages_with_their_events(self) -> None:
        for folder in OUTAGES:
            archive = self.data_directory(folder) / "incidents"
            at_ms = expected(folder)["data_directory"]["at_ms"]
            daemon = self.daemon(f"--incident-dir={archive}", prelude=clock_at(at_ms))
            answers = expected(folder)["archive"]
            self.assertIn({"file": {"exact": True, "damage": []}}, answers.values())
            self.check_answers(answers, lambda path, daemon=daemon: daemon.get(path)[1])
            self.assertEqual(daemon.get("/api/stats")[1]["archive"]["errors"], 0)

    def check_actions(self, daemon: Daemon, at_ms: int) -> None:
        """Check that a log has each kind of action, and what the operators have written."""
        incidents = daemon.get(f"/api/incidents?at={at_ms}")[1]["incidents"]
        actions = [action for incident in incidents for action in incident["actions"]]
        kinds = {action["kind"] for action in actions}
        self.assertLessEqual({"acknowledged", "withdrawn", "silenced", "unsilenced"}, kinds)
        for text in REPEATED_TEXTS:
            self.assertIn(text, " ".join(action["text"] for action in actions))
        self.assertIn("Ben", [each["acknowledgement"]["by"] for each in incidents if each["acknowledgement"]])

    def test_a_data_directory_has_the_actions_and_the_active_and_planned_silences(self) -> None:
        self.assertTrue(WITH_OPERATORS)
        for folder in WITH_OPERATORS:
            recorded = expected(folder)["data_directory"]
            daemon = self.daemon(f"--data-dir={self.data_directory(folder)}", prelude=clock_at(recorded["at_ms"]))
            self.check_actions(daemon, recorded["at_ms"])
            self.check_answers(recorded["silences"], lambda path, daemon=daemon: daemon.get(path)[1])

    def test_a_log_in_redis_has_the_actions_and_the_active_silences(self) -> None:
        for folder in WITH_OPERATORS:
            recorded = expected(folder)["redis_log"]
            server = self.enterContext(contextlib.closing(RedisServer(keeps=False)))
            load_redis(server, gzip.decompress((folder / "redis-log.aof.gz").read_bytes()))
            refuse_windows(server)
            daemon = self.daemon(f"--redis-url={server.url}")
            self.check_actions(daemon, recorded["at_ms"])
            # By the clock of Redis, all silences are over. A file has those that were active at its end.
            path = Path(self.mktemp()).absolute()
            export(daemon, path, "--to", str(recorded["at_ms"]))
            silences = recorded["silences"]["/api/silences"]["silences"]
            active = [each for each in silences if each["from_ms"] <= recorded["at_ms"]]
            self.check_answers({"/api/silences": {"silences": active}}, serve_file(path.read_bytes()).json)

    def test_the_archive_beside_redis_has_the_same_outages_and_actions(self) -> None:
        for folder in WITH_OPERATORS:
            archive = Path(self.mktemp()).absolute()
            shutil.unpack_archive(folder / "redis-archive.zip", archive)
            daemon = self.daemon(f"--incident-dir={archive}", prelude=clock_at(expected(folder)["redis_log"]["at_ms"]))
            answers = expected(folder)["redis_archive"]
            self.assertIn({"file": {"exact": True, "damage": []}}, answers.values())
            self.check_answers(answers, lambda path, daemon=daemon: daemon.get(path)[1])

    def test_an_incident_file_has_the_verdicts_of_its_daemon(self) -> None:
        for folder in OUTAGES:
            opened = serve_file((folder / "incident.viz").read_bytes())
            file = opened.json("/api/stats")["file"]
            self.assertEqual((file["exact"], file["damage"]), (True, []))
            self.check_answers(expected(folder)["incident_file"], opened.json)
