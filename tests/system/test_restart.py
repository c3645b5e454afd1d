"""A daemon with a data directory, and the next one with the same directory."""

import contextlib
import re
import signal
import sqlite3
import subprocess
import tempfile
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import event_json
from tests.support.events.protobuf import event_of
from tests.support.paths import ROOT
from tests.support.processes.daemon import TIMEOUT_S, Daemon, Publisher, hear, run_to_end
from tests.support.programs import program


class RestartTests(SynchronousTestCase):
    """The first daemon is killed or stopped."""

    def setUp(self) -> None:
        place = tempfile.TemporaryDirectory()
        self.addCleanup(place.cleanup)
        self.directory = Path(place.name) / "data"

    def start(self) -> Daemon:
        daemon = Daemon("--coalesce-ms", "10", "--data-dir", str(self.directory))
        self.addCleanup(daemon.kill)
        return daemon

    def publish(self, node: Publisher, first: int, count: int = 20) -> None:
        """Send events with consecutive numbers, each in its own message, and return when they are stored."""
        for number in range(first, first + count):
            node.send([event_of(event_json("Wal.Fsync", ts=number, node=1, ms=number))])
        node.wait_stored()

    def numbers(self, events: list[Any]) -> list[int]:
        return [event["event"]["data"]["kind"]["ms"] for event in events]

    def follow(self, ws: Any, expected: Iterable[int]) -> str:
        """Receive exactly these events, and return the position after them."""
        left = list(expected)
        while left:
            message = hear(ws)
            self.assertEqual(message["type"], "batch")
            heard = self.numbers(message["data"]["events"])
            self.assertEqual(heard, left[: len(heard)])
            del left[: len(heard)]
        return str(message["position"])

    def history(self, daemon: Daemon) -> list[int]:
        status, answer = daemon.get("/api/history?types=wal")
        self.assertEqual((status, answer["gaps"]), (200, []))
        return self.numbers([event for batch in answer["batches"] for event in batch["events"]])

    def test_acked_events_are_kept_and_clients_continue_at_their_position(self) -> None:
        acked = 0
        position = ""
        for number in (signal.SIGKILL, signal.SIGTERM, signal.SIGKILL):
            daemon = self.start()
            with contextlib.closing(daemon.publisher()) as node:
                self.assertEqual(node.welcome.stored_through, acked)
                node.seq = acked
                self.assertEqual(self.history(daemon), list(range(acked)))
                with daemon.watch(f"?json=true&state=false{position and '&position=' + position}") as ws:
                    begins = hear(ws)["position"]
                    self.assertEqual(begins, position or begins, "the position from before is still valid")
                    self.publish(node, acked)
                    position = self.follow(ws, range(acked, acked + 20))
                acked += 20
                daemon.end(number)

    def recipes(self) -> list[list[str]]:
        """Return the manual's commands for a backup, a restore and a move, with the directories of this test."""
        program("sqlite3")
        manual = (ROOT / "docs/howto/operations.md").read_text()
        section = manual.partition("## Back up, restore")[2].partition("\n## ")[0]
        place = self.directory.parent
        # With DynamicUser=yes, systemd makes the path a relative link.
        link = place / "link"
        link.symlink_to(self.directory.name)
        paths = {"/var/lib/norikv-vizd": link, "COPY": place / "copy", "OLD": place / "old", "NEW": place / "new"}
        section = re.sub("|".join(paths), lambda name: str(paths[name[0]]), section)
        scripts = section.split("```")[1::2] + re.findall(r"`(cp -a .*?)`", section)
        return [[program("bash"), "-ec", script] for script in scripts]

    def test_the_manuals_restore_keeps_the_present_record_of_notifications_or_none(self) -> None:
        _, restore, _ = self.recipes()
        backup = self.directory.with_name("copy")
        for folder, names in ((backup, ("notifications", "notifications-stale")), (self.directory, ("notifications",))):
            folder.mkdir(exist_ok=True)
            for name in names:
                (folder / f"{name}.json").write_text(folder.name)
        subprocess.run(restore, check=True, timeout=TIMEOUT_S)
        records = {path.name: path.read_text() for path in self.directory.iterdir()}
        self.assertEqual(records, {"notifications.json": self.directory.name})

    def test_the_manuals_backup_ends_beside_commits_and_is_restored_over_a_killed_daemon(self) -> None:
        back_up, restore, move = self.recipes()
        daemon = self.start()
        other_files = [self.directory / "incidents/notes", self.directory / "watched-addresses.json"]
        for path in other_files:
            path.parent.mkdir(exist_ok=True)
            path.write_text("{}")
        # A copy of this size takes several windows, so one that starts again at each commit does not end.
        with contextlib.closing(sqlite3.connect(self.directory / "log.sqlite3", timeout=TIMEOUT_S)) as database:
            database.execute("CREATE TABLE filler AS SELECT zeroblob(40 << 20)")

        with contextlib.closing(daemon.publisher()) as node, ThreadPoolExecutor() as threads:
            self.publish(node, 0)
            acked_before = node.seq
            backup = threads.submit(subprocess.run, back_up, check=True, timeout=TIMEOUT_S)
            while not backup.done():
                self.publish(node, node.seq, count=1)
            backup.result()
            acked_after = node.seq
            self.publish(node, node.seq)
            daemon.end(signal.SIGKILL)
        self.assertTrue((self.directory / "log.sqlite3-wal").stat().st_size)

        subprocess.run(restore, check=True, timeout=TIMEOUT_S)
        restored = self.start()
        history = self.history(restored)
        self.assertEqual(history, list(range(len(history))))
        self.assertIn(len(history), range(acked_before, acked_after + 1))
        # Now the output is complete, and no temporary file is being written.
        restored.end()
        self.assertFalse(restored.has_said("damaged"))
        self.assertEqual([path.read_text() for path in other_files], ["{}", "{}"])
        self.assertEqual([path for path in self.directory.rglob("*") if path.stat().st_mode & 0o077], [])

        subprocess.run(move, check=True, timeout=TIMEOUT_S)
        moved = self.directory.parent / "new"
        self.assertFalse(moved.is_symlink())
        self.assertEqual((moved / "log.sqlite3").read_bytes(), (self.directory / "log.sqlite3").read_bytes())

    def test_connected_nodes_count_as_disconnected_since_the_last_window(self) -> None:
        daemon = self.start()
        with contextlib.closing(daemon.publisher(7, "seven")) as node:
            self.publish(node, 0)
            daemon.end(signal.SIGKILL)
        again = self.start()
        # The window with this mark is committed after the port has opened.
        again.wait_until(lambda: not again.get("/api/coverage")[1]["nodes"][0]["connected"])
        [of_node] = again.get("/api/coverage")[1]["nodes"]
        self.assertEqual((of_node["node"], of_node["name"], of_node["connected"]), (7, "seven", False))
        self.assertEqual(of_node["lost"], [])
        self.assertEqual(of_node["received"], 20)
        self.assertEqual(len(of_node["disconnected"]), 1)
        self.assertEqual(again.get("/api/state")[1]["unknown"], [7])

    def test_a_second_process_that_connects_first_after_a_crash_does_not_lock_out_the_node(self) -> None:
        daemon = self.start()
        with contextlib.closing(daemon.publisher(7, "seven")) as node:
            self.publish(node, 0)
            daemon.end(signal.SIGKILL)
        again = self.start()
        Publisher(again.grpc_port, 7, "seven", incarnation=100).close()
        with contextlib.closing(again.publisher(7, "seven")) as node:
            self.assertEqual(node.welcome.stored_through, 20)

    def test_two_daemons_cannot_use_the_same_directory(self) -> None:
        self.start()
        ended = run_to_end("--port=0", "--grpc-port=0", "--data-dir", str(self.directory))
        self.assertEqual(ended.returncode, 1)
        self.assertEqual(
            ended.stderr.strip(), f"vizd: another daemon uses {self.directory}: each needs a directory of its own"
        )

    def test_an_unusable_directory_is_an_error_of_one_line_that_names_it(self) -> None:
        self.directory.mkdir()
        (self.directory / "log.sqlite3").mkdir()
        ended = run_to_end("--port=0", "--grpc-port=0", "--data-dir", str(self.directory))
        self.assertEqual(ended.returncode, 1)
        [line] = ended.stderr.strip().splitlines()
        self.assertRegex(line, rf"^vizd: {self.directory}/log.sqlite3 can't be used")
