"""Tests with the recorded incident in this directory: its replay, and the option ``--demo-file``."""

import io
import shutil
from pathlib import Path

from tests.support.paths import NODE_CRASH
from tests.support.processes.daemon import run_to_end
from tests.support.processes.incident_files import ReplayCase, events_in, exported


class RecordedIncidentTests(ReplayCase):
    def test_the_replay_has_the_same_events_and_findings(self) -> None:
        file = io.BytesIO(NODE_CRASH.read_bytes())
        daemon = self.daemon()
        player = self.replay(file, daemon, shift=False)
        self.assertEqual((player.result.windows, player.result.events, player.result.skipped), (900, 13_516, 0))
        self.assertEqual(events_in(exported(daemon)), events_in(file))
        rules = {each["rule"] for each in daemon.get("/api/insight")[1]["findings"]}
        self.assertIn("node-dead", rules)
        nodes = daemon.get("/api/coverage")[1]["nodes"]
        self.assertEqual(sorted(each["name"] for each in nodes), [f"node-{number}" for number in range(1, 6)])


class DemoFileTests(ReplayCase):
    def test_the_file_is_replayed_in_real_time_and_begins_now(self) -> None:
        daemon = self.daemon("--demo-file", str(NODE_CRASH))
        daemon.wait_for_stats(lambda stats: stats["total_events_received"] > 300)
        stats = daemon.get("/api/stats")[1]
        self.assertLess(abs(stats["oldest_event_ms"] - events_in(exported(daemon))[0]["ts"]), 5_000)
        self.assertEqual(daemon.end(), 0)
        self.assertEqual([line for line in daemon.lines if "Traceback" in line], [])

    def test_the_replay_has_a_publishing_token(self) -> None:
        tokens = Path(self.mktemp()).absolute()
        tokens.write_text("one\n")
        daemon = self.daemon("--demo-file", str(NODE_CRASH), "--publish-token-file", str(tokens))
        daemon.wait_for_stats(lambda stats: stats["total_events_received"] > 10)

    def test_an_incomplete_file_is_replayed_and_reported(self) -> None:
        cut = Path(self.mktemp()).absolute()
        content = NODE_CRASH.read_bytes()
        cut.write_bytes(content[: len(content) // 20])
        daemon = self.daemon("--demo-file", str(cut))
        daemon.wait_for(r"the end is missing")

    def test_the_daemon_does_not_start_with_a_file_that_cannot_be_replayed(self) -> None:
        gone = Path(self.mktemp()).absolute()
        shutil.copy(NODE_CRASH, gone)
        for options, error_text in (
            (("--demo-file", "absent"), "vizctl export"),
            (("--demo-file", __file__), "not an incident"),
            (("--demo-file", str(gone), "--demo"), "--demo and --demo-file"),
        ):
            ended = run_to_end(*options)
            self.assertEqual(ended.returncode, 1)
            self.assertIn(error_text, ended.stderr)
