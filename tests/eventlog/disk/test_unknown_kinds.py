"""A data directory in which a newer version has stored events of kinds that this one does not know."""

from pathlib import Path
from typing import Any

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.disk import opened_here
from tests.support.eventlog.drafts import NewerFacet, mark
from tests.support.eventlog.small_blocks import seal_early
from tests.support.events.decoded import window_event
from tests.support.stream.conversation import now
from tests.support.web.served_log import Served, serve_file, serve_log
from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.window import WindowDraft
from vizd.folds import Folds, Settings

HOUR_MS = 3_600_000
START_MS = 1_765_000_000_000
WINDOWS = 10


def answers(served: Served) -> list[Any]:
    """Return the stored windows, and the states in a sealed window and in one that was plain."""
    history = served.json(f"/api/history?to={START_MS + 50 * WINDOWS}")
    states = [served.json(f"/api/state?at={START_MS + 50 * number}") for number in (2, WINDOWS - 1)]
    return [history, *((state["position"], state["events"], state["truncated"]) for state in states)]


class UnknownKindTests(SynchronousTestCase):
    def setUp(self) -> None:
        seal_early(self.patch)
        self.directory = Path(self.mktemp())
        self.log = self.open_log()
        self.addCleanup(lambda: now(self.log.close()))
        for number in range(WINDOWS):
            facet, event = window_event("Wal.Fsync", node=1, ms=number)
            facets = [NewerFacet(facet.kind, (1,), 8), facet]
            events = [event.replace(b"Fsync", b"Newer"), event]
            self.log.append(WindowDraft(START_MS + 50 * number, 50, facets, events, [mark(2 * number + 2, 2)]))

    def open_log(self) -> DiskLog:
        return opened_here(self.directory, Clock(), HOUR_MS, 1 << 30)

    def restart(self) -> Served:
        head = self.log.head
        now(self.log.close())
        self.log = self.open_log()
        self.assertEqual(self.log.head, head)
        folds = Folds(Settings(HOUR_MS))
        with self.log.open_restored_history() as restored:
            for window in restored.windows():
                folds.fold(window, None)
        folds.subscribe_to(self.log)
        return serve_log(self.log, folds, START_MS + 10_000)

    def test_the_known_events_are_the_same_after_more_blocks_and_another_restart(self) -> None:
        expected = answers(self.restart())
        self.assertEqual((expected[0]["total_events"], expected[0]["gaps"]), (WINDOWS, []))
        self.assertNotIn("Newer", str(expected))
        self.assertEqual(self.log.tail.seq, WINDOWS, "sealing a row again would delete its unknown events")
        while self.log.tail.seq <= WINDOWS:
            self.log.append(WindowDraft(START_MS + 50 * self.log.head.seq, 50, [], [], []))
        self.assertEqual(answers(self.restart()), expected)

    def test_an_exported_file_has_the_same_events_and_positions(self) -> None:
        served = self.restart()
        expected = answers(served)
        # The second file is an export of the first.
        for _ in range(2):
            served = serve_file(served.get("/api/export").body)
            self.assertEqual(served.parts.log.head, self.log.head)
            self.assertEqual(answers(served), expected)
            self.assertFalse(served.parts.file.damage)
