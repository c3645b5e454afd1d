"""Tests of ``vizctl report``, and of ``--csv``."""

import csv
import io
import json
import subprocess
from pathlib import Path

import msgspec
from click.testing import CliRunner
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import event_json, window_event
from tests.support.events.protobuf import event_of
from tests.support.folds.logged_cluster import LoggedCluster
from tests.support.processes.vizctl import VizctlCase
from tests.support.web.served_log import serve_file, serve_log
from vizd.cli.main import vizctl
from vizd.cli.spreadsheet import EVENT_COLUMNS, csv_line, event_line, event_row
from vizd.client.publisher import Publisher
from vizd.incident_file.chunks import MAX_BODY_BYTES, find_chunks, write_chunk
from vizd.incident_file.writer import IncidentWriter


class CellTests(SynchronousTestCase):
    def test_values_that_a_spreadsheet_would_run_or_change_get_an_apostrophe(self) -> None:
        for value in ("=1+1", "+a", "-a", "@a", " =a", "\uff1da", "007", "1e5", "1-2", 10**15, 2**64 - 1):
            self.assertEqual(csv_line([value]), f"'{value}\r\n")
        self.assertEqual(csv_line(["a;=b", "\t=a", "a\r\n=b"]), "a;'=b,\\t=a,a\\r\\n=b\r\n")

    def test_a_name_from_right_to_left_loses_its_invisible_marks(self) -> None:
        self.assertEqual(csv_line(["\u2068\u05d0\u2069 died.", "\u2068=a"]), "\u05d0 died.,'=a\r\n")

    def test_other_values_stay_as_they_are(self) -> None:
        values = [-1.5, 10**15 - 1, None, True, "db-1", 'a,"b', "2026-01-31T12:00:00.000Z"]
        self.assertEqual(csv_line(values), '-1.5,999999999999999,,true,db-1,"a,""b",2026-01-31T12:00:00.000Z\r\n')


class EventRowTests(SynchronousTestCase):
    def test_the_fast_line_of_an_event_is_that_of_the_csv_module(self) -> None:
        for value in (None, "", "a,b", 'a"b', "a\r\nb", "=1", "12", " ", 0, 1, True, 1.0, -0.0, 1e300, 2**64 - 1):
            row = {"time": value, "cause": value, "unknown": value}
            self.assertEqual(event_line(row), csv_line(map(row.get, EVENT_COLUMNS)), value)

    def test_the_text_names_the_publisher_if_the_leader_is_reported_by_a_hash(self) -> None:
        event = event_json("Raft.LeaderElected", publisher=2, term=3, node=987_654_321)
        row = event_row(event, {2: "db-2"}, lambda node: f"N{node}")
        self.assertEqual((row["text"], row["node"]), ("N2 elected, term 3", 987_654_321))


class DamagedFileTests(SynchronousTestCase):
    def test_a_report_as_json_warns_that_the_end_of_the_file_is_missing(self) -> None:
        name = self.mktemp()
        window = {"window_start": 0, "window_end": 50, "events": [event_json("Swim.Alive", node=1)]}
        with Path(name).open("wb") as file:
            writer = IncidentWriter(file)
            writer.start(
                url="", from_ms=0, to_ms=50, at_ms=50, state_is_truncated=False, unknown=(), coverage={"nodes": []}
            )
            writer.add_window(msgspec.msgpack.encode(window), 0, 50, 1)
            writer.end()
            file.truncate(file.tell() - 1)
        result = CliRunner().invoke(vizctl, ["report", name, "--json"])
        self.assertIn("is damaged: the end is missing", result.output)


class DamagedReportTests(VizctlCase):
    def setUp(self) -> None:
        """Make the file of an incident with several chunks of windows."""
        cluster = LoggedCluster()
        cluster.connect(1, 2)
        cluster.kill(2)
        for _ in range(40):
            cluster.happen([window_event("Swim.Alive", node=1)] * 500, length_ms=1_000)
        self.whole = serve_log(cluster.log, cluster.folds).get("/api/export").body
        self.path = Path(self.mktemp())

    def with_second_windows(self, items: list[str]) -> bytes:
        """Return the file with other items in its second chunk of windows, and correct checksums."""
        chunks = list(find_chunks(io.BytesIO(self.whole)))
        index = [index for index, chunk in enumerate(chunks) if chunk.head.kind == "windows"][1]
        replaced = io.BytesIO()
        write_chunk(replaced, chunks[index].head, items)
        return self.whole[: chunks[index].offset] + replaced.getvalue() + self.whole[chunks[index + 1].offset :]

    def report(self, content: bytes, *options: str, status: int) -> subprocess.CompletedProcess[str]:
        self.path.write_bytes(content)
        return self.vizctl("report", str(self.path), *options, status=status)

    def test_the_report_of_a_whole_file_has_no_note(self) -> None:
        done = self.report(self.whole, status=0)
        self.assertEqual((done.stdout[:2], done.stderr), ("# ", ""))

    def test_the_report_of_a_cut_file_says_so_and_is_a_failure(self) -> None:
        text = self.report(self.whole[:-1], status=1).stdout
        self.assertRegex(text, r"\A> This report is from an incomplete file.* after 2025-\S+Z\.\n\n# Node 2 ")
        self.assertEqual(json.loads(self.report(self.whole[:-1], "--json", status=1).stdout), {"report": text})

    def test_an_opened_file_that_is_cut_gives_the_same_report(self) -> None:
        served = serve_file(self.whole[:-1])
        [incident] = served.json("/api/incidents")["incidents"]
        text = served.get(f"/api/incidents/{incident['id']}/report").body.decode()
        self.assertEqual(text, self.report(self.whole[:-1], status=1).stdout)

    def test_a_chunk_above_the_limit_is_noticed_before_its_windows_are_read(self) -> None:
        content = self.with_second_windows(["x" * MAX_BODY_BYTES])
        self.assertRegex(self.report(content, status=1).stderr, r"the chunk is too large; missing: [\d,]+ events")
        [gap] = serve_file(content).json("/api/history")["gaps"]
        self.assertEqual(gap["reason"], "corrupt")


class CommandTests(VizctlCase):
    def rows(self, *arguments: str) -> list[dict[str, str]]:
        text = self.ask(*arguments, "--csv", PYTHONIOENCODING="ascii")
        self.assertEqual(text[0], "\ufeff")
        return list(csv.DictReader(io.StringIO(text[1:])))

    def test_an_incident_and_its_events_as_a_report_and_as_csv(self) -> None:
        self.assertEqual(self.rows("incidents"), [])
        node = Publisher(f"127.0.0.1:{self.daemon.grpc_port}", 1, "=größe()", node_version="1.2" + "3" * 99)
        node.start()
        self.addCleanup(node.close, 0)
        elections = [event_json("Raft.LeaderElected", shard=7, term=2**60, node=each) for each in (1, 2)]
        node.emit_all(map(event_of, elections))
        self.daemon.wait_until(lambda: self.daemon.get("/api/incidents")[1]["incidents"])
        [incident], [event, _] = self.rows("incidents"), self.rows("history")
        self.assertEqual([incident[each] for each in ("cause", "open", "to")], ["two-leaders", "true", ""])
        self.assertEqual(
            [event[each] for each in ("publisher_name", "kind", "shard", "term", "node", "ms")],
            ["'=größe()", "LeaderElected", "7", f"'{2**60}", "1", ""],
        )
        report = self.ask("report", incident["id"], PYTHONIOENCODING="ascii")
        self.assertIn(f"- größe: `1.2{'3' * 61}`\n", report)
        self.assertIn("- Acknowledged writes may be lost.\n", self.items("report", incident["id"])[0]["report"])

    def test_availability_of_a_daemon_without_nodes_is_not_known(self) -> None:
        days = self.rows("availability", "--from", "-30d")
        self.assertEqual({(each["with_writes_s"], each["share"]) for each in days}, {("0.000", "")})
        self.assertIn(len(days), (30, 31))
        self.assertRegex(self.ask("availability", "--from", "-2d"), r"total +- +- +- +- +(2 d|1 d 23 h)")

    def test_availability_says_which_day_it_leaves_out(self) -> None:
        text = self.vizctl("--url", self.url, "availability", "--from", "2025-10-01", "--to", "2025-10-31").stderr
        self.assertIn("2025-10-31 is left out. To include it, use --to 2025-11-01.", text)

    def test_wrong_arguments_are_explained(self) -> None:
        self.assertIn("there is no incident 'x'", self.trouble("--url", self.url, "report", "x"))
        self.assertIn("--csv cannot be used with --json", self.trouble("history", "--csv", "--json", status=2))
        self.assertIn("--follow cannot be used with --csv", self.trouble("incidents", "--csv", "--follow", status=2))
