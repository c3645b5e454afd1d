"""Tests with the recorded incident in this directory: its replay, and the option ``--demo-file``."""

import io
import shutil
from pathlib import Path
from typing import Any

from tests.support.paths import NODE_CRASH
from tests.support.processes.daemon import Daemon, hear, run_to_end
from tests.support.processes.incident_files import ReplayCase, events_in, exported
from tests.support.tokens import token_named
from vizd.wire.vizd_pb2 import VizEvent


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
        self.assertEqual({publisher["version"] for publisher in stats["publishers"]}, {"replayed"})
        self.assertEqual(daemon.end(), 0)
        self.assertEqual([line for line in daemon.lines if "Traceback" in line], [])

    def test_the_log_stands_still_from_the_end_of_the_file_until_a_node_publishes(self) -> None:
        def publish(daemon: Daemon, number: int) -> None:
            node = daemon.publisher(number, f"node-{number}")
            self.addCleanup(node.close)
            node.send([VizEvent(wal={"node": number, "fsync": {"ms": 1}})])
            node.wait_stored()

        source = self.daemon()
        publish(source, 1)
        publish(source, 3)  # This change waits for the next update of the summary when the file ends.
        file = Path(self.mktemp()).absolute()
        file.write_bytes(exported(source).read())
        daemon = self.daemon("--demo-file", str(file))

        def summary() -> Any:
            return daemon.get("/api/incidents")[1]["summary"]

        daemon.wait_until(lambda: "stale" in summary())
        self.assertEqual((summary()["title"], summary()["severity"]), ("The recording has ended.", None))
        self.assertEqual({node["connected"] for node in daemon.get("/api/coverage")[1]["nodes"]}, {True})
        with daemon.watch("?json=true&incidents=true&state=false") as ws:
            streamed = next(message for message in iter(lambda: hear(ws), None) if message["type"] == "summary")
        self.assertEqual((streamed["nodes"]["total"], streamed["also"]), (2, summary()["also"]))

        publish(daemon, 2)
        daemon.wait_until(lambda: "stale" not in summary())

    def test_the_replay_has_a_publishing_token(self) -> None:
        tokens = Path(self.mktemp()).absolute()
        tokens.write_text(token_named("one"))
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
