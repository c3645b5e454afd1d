"""``vizctl sql``, and the export of Parquet."""

import asyncio
import csv
import io
import json
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import duckdb
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.kinds import published
from tests.support.folds.known_load import HOSTILE_NAME, known_load
from tests.support.folds.logged_cluster import START_MS
from tests.support.paths import ROOT
from tests.support.processes import preloaded
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.processes.vizctl import FileCase, VizctlCase, environment, run_in_terminal
from tests.support.web.served_log import serve_file, without_folds
from vizd.cli.event_text import fields_of, kind_of
from vizd.cli.spreadsheet import EVENT_COLUMNS
from vizd.cli.workbench.database import open_database
from vizd.cli.workbench.run import Run
from vizd.cli.workbench.tables import COLUMNS
from vizd.client.timestamps import time_text
from vizd.daemon.loaded_file import load_stream
from vizd.incident_file.chunks import PackedChunk, find_chunks

Row = dict[str, Any]


def tables_of(
    content: bytes, from_ms: int | None = None, to_ms: int | None = None, filled: Sequence[str] = tuple(COLUMNS)
) -> dict[str, list[Row]]:
    """Return the rows of each table, without ``run`` and NULL. A time is in milliseconds after ``START_MS``."""

    def plain(value: Any) -> Any:
        return round(value.timestamp() * 1_000) - START_MS if isinstance(value, datetime) else value

    async def read() -> dict[str, list[Row]]:
        tables = {}
        with open_database() as database:
            await database.add(Run("name", load_stream(io.BytesIO(content)), from_ms, to_ms), filled)
            for table in COLUMNS:
                columns = await database.execute(f"SELECT * EXCLUDE run FROM {table}")
                rows = [zip(columns, row, strict=True) async for batch in database.batches() for row in batch]
                tables[table] = [{name: plain(value) for name, value in row if value is not None} for row in rows]
        return tables

    return asyncio.run(read())


def with_damage(content: bytes, chunk: PackedChunk) -> bytes:
    return content.replace(chunk.body, bytes(len(chunk.body)))


def corrupt_gaps(content: bytes) -> list[Row]:
    return [gap for gap in tables_of(content, filled=["gaps"])["gaps"] if gap["reason"] == "corrupt"]


def copy_of(content: bytes, to_ms: int | None = None) -> bytes:
    return serve_file(content).get("/api/export" + (f"?to={to_ms}" if to_ms else "")).body


class TableTests(SynchronousTestCase):
    def test_the_tables_of_a_known_load(self) -> None:
        tables = tables_of(known_load().file())
        events = tables["events"]
        self.assertEqual(len(events), 125)
        self.assertEqual([event["ms"] for event in events if event["kind"] == "Fsync"], [*range(1, 101), 7, 500])
        common = {"publisher": 2, "publisher_name": HOSTILE_NAME}
        self.assertEqual(events[1], {"time": 100, **common, "type": "Swim", "kind": "Alive", "node": 1})
        self.assertEqual([event["kind"] for event in events if "time" not in event], ["DiskProbe"])
        self.assertEqual([event["threshold"] for event in events if "threshold" in event], [12, 12, 0.5])
        self.assertEqual(tables["nodes"], [{"node": 1, "name": "db-1"}, {"node": 2, "name": HOSTILE_NAME}])
        self.assertEqual((tables["incidents"], tables["gaps"]), ([], []))
        names = ("kind", "node", "from_time", "to_time", "ms", "outcome", "in_bytes")
        self.assertEqual(
            [tuple(map(span.get, names)) for span in tables["spans"]],
            [
                ("flush", 1, 1_200, 1_300, 100, "done", 4_000),
                ("stall", 1, 1_400, 1_600, 200, "done", None),
                ("compaction", 1, 1_500, 1_700, 200, "done", 209_715_200),
                ("compaction", 2, 1_800, None, None, "running", None),
                ("election", 1, 0, 0, None, "done", None),
                ("election", 2, 300, 300, None, "done", None),
            ],
        )

    def test_there_are_more_spans_than_the_api_lists(self) -> None:
        cluster = known_load()
        cluster.send(1, "Lsm.FlushComplete", *({"entries": number} for number in range(10_001)))
        self.assertEqual(len(tables_of(cluster.file())["spans"]), 10_007)

    def test_incidents_and_gaps(self) -> None:
        cluster = known_load()
        cluster.send(1, "Wal.SegmentGc", {}, lost=3)
        cluster.send(2, "Wal.SegmentGc", connected=False, end="closed")
        cluster.send(1, "Swim.Confirm", {"node": 2})
        cluster.wait(2)
        tables = tables_of(cluster.file(), from_ms=START_MS - 50)
        self.assertEqual(
            tables["gaps"],
            [
                {"from_time": -50, "to_time": 0, "reason": "unrecorded"},
                {"node": 1, "from_time": 11_000, "to_time": 12_000, "reason": "lost", "events": 3},
                {"node": 2, "from_time": 11_100, "to_time": 13_300, "reason": "disconnected"},
                {"node": 2, "from_time": 11_200, "reason": "crash"},
            ],
        )
        [dead] = [incident for incident in tables["incidents"] if incident["cause"] == "node-dead"]
        self.assertEqual((dead["severity"], dead["open"], dead.get("to_time")), ("critical", True, None))
        self.assertIn(2, dead["nodes"])

    def test_a_range_of_a_file_is_the_file_of_that_range(self) -> None:
        cluster = known_load()
        from_ms, to_ms = START_MS + 400, START_MS + 1_700
        tables = tables_of(cluster.file(), from_ms, to_ms)
        self.assertEqual(len(tables["events"]), 113)
        self.assertEqual(tables["spans"][-1]["outcome"], "running")
        of_part = tables_of(cluster.file(f"?from={from_ms}&to={to_ms}"))
        for table in ("events", "nodes", "incidents", "gaps"):
            self.assertEqual(tables[table], of_part[table], table)

    def test_an_empty_range_has_only_its_gap(self) -> None:
        tables = tables_of(known_load().file(), from_ms=START_MS + 60_000)
        self.assertEqual(tables["events"] + tables["spans"] + tables["incidents"], [])
        self.assertEqual(tables["gaps"], [{"from_time": 60_000, "reason": "unrecorded"}])

    def test_a_damaged_file_has_its_other_events_and_a_gap(self) -> None:
        content = (ROOT / "tests/released/3.1.0/outages/incident.viz").read_bytes()
        whole_count = len(tables_of(content)["events"])
        chunk = [chunk for chunk in find_chunks(io.BytesIO(content)) if chunk.head.kind == "windows"][1]
        tables = tables_of(with_damage(content, chunk))
        self.assertEqual(len(tables["events"]), whole_count - chunk.head.events)
        self.assertEqual([gap["events"] for gap in tables["gaps"] if gap["reason"] == "corrupt"], [chunk.head.events])
        cut_off = tables_of(content[: chunk.offset])
        self.assertEqual([gap.get("to_time") for gap in cut_off["gaps"] if gap["reason"] == "corrupt"], [None])

    def test_damage_in_the_last_windows_is_a_gap_and_damage_after_them_is_none(self) -> None:
        content = (ROOT / "tests/released/3.1.0/outages/incident.viz").read_bytes()
        for each in (content, without_folds(content)):
            last = [chunk for chunk in find_chunks(io.BytesIO(each)) if chunk.head.kind == "windows"][-1]
            [gap] = corrupt_gaps(with_damage(each, last))
            self.assertLessEqual(START_MS + gap["from_time"], last.head.from_ms)
            self.assertNotIn("to_time", gap)
        *_, timeline, _ = find_chunks(io.BytesIO(content))
        self.assertEqual(corrupt_gaps(with_damage(content, timeline)), [])

    def test_a_copy_of_a_cut_off_file_is_damaged_and_has_its_gap(self) -> None:
        content = (ROOT / "tests/released/3.1.0/outages/incident.viz").read_bytes()
        chunk = [chunk for chunk in find_chunks(io.BytesIO(content)) if chunk.head.kind == "windows"][1]
        cut_off = content[: chunk.offset]
        copy = copy_of(copy_of(cut_off))
        self.assertEqual(load_stream(io.BytesIO(copy)).info.damage, ["it is a copy of a damaged or cut-off file"])
        [gap] = corrupt_gaps(cut_off)
        self.assertEqual(corrupt_gaps(copy), [gap])
        self.assertEqual(corrupt_gaps(copy_of(cut_off, to_ms=START_MS + gap["from_time"] - 2_000)), [])
        self.assertEqual(load_stream(io.BytesIO(copy_of(content))).info.damage, [])

    def test_a_query_needs_only_the_tables_that_it_can_read(self) -> None:
        with open_database() as database:
            for query, tables in {
                "SELECT 'events' -- spans": [],
                "SELECT sum(events) FROM gaps": ["gaps"],
                "WITH events AS (FROM nodes) FROM events; FROM Incidents": ["incidents", "nodes"],
                "COPY (FROM query_table('eve' || 'nts')) TO 'never.csv'": ["events"],
                "CREATE TABLE t AS FROM spans; FROM t": list(COLUMNS),
                "EXPORT DATABASE 'never'": list(COLUMNS),
            }.items():
                self.assertEqual(database.tables_of(query), tables, query)
        self.assertEqual(list(Path().glob("never*")), [])

    def test_a_table_has_the_same_rows_without_the_others(self) -> None:
        content = (ROOT / "tests/released/3.1.0/outages/incident.viz").read_bytes()
        chunk = [chunk for chunk in find_chunks(io.BytesIO(content)) if chunk.head.kind == "windows"][1]
        damaged = with_damage(content, chunk)
        whole = tables_of(damaged)
        for table in ("spans", "incidents", "nodes", "gaps"):
            self.assertEqual(tables_of(damaged, filled=[table]), {name: [] for name in COLUMNS} | {table: whole[table]})

    def test_the_files_of_all_releases_have_the_rows_of_their_api(self) -> None:
        paths = sorted((ROOT / "tests/released").glob("*/incident.viz"))
        self.assertGreater(len(paths), 10)
        for path in paths:
            served = serve_file(path.read_bytes())
            tables = tables_of(path.read_bytes())
            events = [event for batch in served.json("/api/history")["batches"] for event in batch["events"]]
            self.assertEqual([row.get("kind", "") for row in tables["events"]], list(map(kind_of, events)), path)
            self.assertNotIn("corrupt", [gap["reason"] for gap in tables["gaps"]], path)
            storage = served.json("/api/storage?kinds=flush,compaction,stall,election")
            self.assertEqual(len(tables["spans"]), len(storage["spans"] + storage["marks"]), path)
            incidents = served.json("/api/incidents")["incidents"]
            self.assertEqual({row["id"] for row in tables["incidents"]}, {each["id"] for each in incidents}, path)


class DaemonTests(VizctlCase):
    def test_each_field_of_each_kind_is_in_its_column_and_a_file_has_the_same_rows(self) -> None:
        self.addCleanup(published(self.daemon).close)
        *events, _ = self.items("history")
        rows = self.items("sql", "FROM events")
        self.assertEqual(list(rows[0]), [*(name for name in EVENT_COLUMNS if name != "text"), "run"])
        for event, row in zip(events, rows, strict=True):
            expected = fields_of(event) | {"kind": kind_of(event) or None, "publisher": 7, "run": "live"}
            self.assertEqual({name: row[name] for name in expected}, expected)
        path = str(Path(self.mktemp()).absolute())
        self.ask("export", path)
        of_file = self.vizctl("sql", "--json", "--file", path, "FROM events").stdout.splitlines()
        self.assertEqual(list(map(json.loads, of_file)), [row | {"run": path} for row in rows])
        # A range without events still has the open incidents.
        query = "SELECT (SELECT count(*) FROM events) AS events, count(*) > 0 AS has_any FROM incidents"
        from_ms = self.daemon.get("/api/stats")[1]["newest_event_ms"]
        # The range is known only when the log has a later window. Without events, that takes up to a second.
        self.daemon.wait_until(lambda: self.daemon.get(f"/api/cluster?to={from_ms + 1}")[1]["at_ms"] > from_ms)
        self.assertEqual(self.items("sql", "--from", str(from_ms), query), [{"events": 0, "has_any": True}])

    def test_a_daemon_without_events_has_empty_tables_and_no_summary(self) -> None:
        done = self.vizctl("--url", self.url, "sql", "--json", "SELECT count(*) AS n FROM events")
        self.assertEqual(json.loads(done.stdout), {"n": 0})
        self.assertIn("no events", done.stderr)
        self.assertIn("no events", self.trouble("--url", self.url, "summary"))


class CommandTests(FileCase):
    def setUp(self) -> None:
        super().setUp()
        self.path = self.saved(known_load().file(), "it's [a] run*.vizd")

    def test_without_a_query_it_lists_the_columns(self) -> None:
        types = {(row["table"], row["column"]): row["type"] for row in self.printed_json("sql")}
        self.assertEqual({table for table, _ in types}, {"events", "spans", "incidents", "nodes", "gaps"})
        names = ("in_bytes", "ms", "threshold")
        self.assertEqual([types["events", name] for name in names], ["UBIGINT", "BIGINT", "DOUBLE"])

    def test_a_mistyped_query_is_one_line_before_any_file_is_read(self) -> None:
        self.assertRegex(self.trouble("sql", "--file", "missing", "SELECT mss FROM events"), '"mss" not found.*"ms"')
        self.assertIn("syntax error", self.trouble("sql", "--file", "missing", "SELEC 1"))

    def test_names_stay_text_in_each_form(self) -> None:
        arguments = ("sql", "--file", self.path, "SELECT name, node, node, run FROM nodes WHERE node = 2")
        self.assertEqual(
            self.printed_json(*arguments), [{"name": HOSTILE_NAME, "node": 2, "node:2": 2, "run": self.path}]
        )
        escaped = HOSTILE_NAME.replace("\x1b", r"\x1b")
        self.assertIn(escaped, self.vizctl(*arguments).stdout)
        _, row = csv.reader(self.vizctl(*arguments, "--csv").stdout.splitlines())
        self.assertEqual(row[0], "'" + escaped.replace(";", ";'"))

    def test_times_are_in_utc_and_no_extension_is_installed(self) -> None:
        query = """SELECT min(time) AS at, hour(min(time)) AS hour,
            current_setting('autoinstall_known_extensions') AS on_demand FROM events"""
        printed = self.vizctl("sql", "--json", "--file", self.path, query, TZ="Asia/Tokyo").stdout
        self.assertEqual(json.loads(printed), {"at": time_text(START_MS), "hour": 5, "on_demand": False})

    def test_a_terminal_gets_a_wide_row_as_a_list(self) -> None:
        printed = run_in_terminal(80, "sql", "--file", self.path, "FROM events LIMIT 1")
        self.assertIn("  kind LeaderElected", printed)
        self.assertNotIn("NULL", printed)

    def test_gaps_cause_a_warning(self) -> None:
        self.assertEqual(self.vizctl("sql", "--json", "--file", self.path, "SELECT 1").stderr, "")
        cluster = known_load()
        cluster.send(1, "Wal.SegmentGc", {}, lost=3)
        done = self.vizctl("sql", "--json", "--file", self.saved(cluster.file()), "SELECT 1")
        self.assertIn("has 1 gap (1 lost) and lacks at least 3 events, so counts can be too low", done.stderr)

    def test_without_duckdb_only_its_commands_say_how_to_install_it(self) -> None:
        def run(*arguments: str) -> tuple[int, str]:
            code = "import sys; sys.modules['duckdb'] = None; from vizd.cli.main import main; main()"
            arguments = (*arguments, "--file", self.path)
            done = preloaded.run("-c", code, *arguments, environment=environment(), timeout=TIMEOUT_S)
            return done.returncode, done.stderr

        for arguments in (("sql",), ("summary",), ("export", str(self.folder / "run.parquet"))):
            status, message = run(*arguments)
            self.assertEqual(status, 1)
            self.assertRegex(message, r"\Avizctl: this needs DuckDB: .*'\.\[sql\]'\n\Z")
        self.assertEqual([run("check")[0], run("export", str(self.folder / "run.trace.json"))[0]], [0, 0])

    def test_parquet_has_the_events_with_their_types(self) -> None:
        target = str(self.folder / "run.parquet")
        [result] = self.printed_json("export", "--file", self.path, target)
        self.assertEqual(result["events"], 125)
        with duckdb.connect() as connection:
            events = connection.read_parquet(target)
            types = [str(each).replace("TIMESTAMP WITH TIME ZONE", "TIMESTAMPTZ") for each in events.types]
            self.assertEqual(dict(zip(events.columns, types, strict=True)), COLUMNS["events"])
            [largest] = events.aggregate("max(in_bytes), max(seqno_max), min(time)").fetchall()
            self.assertEqual(largest, (209_715_200, 2**64 - 1, datetime.fromtimestamp(START_MS / 1_000, UTC)))
            [(metadata,)] = connection.execute("SELECT value FROM parquet_kv_metadata(?)", [target]).fetchall()
        pandas_types = {column["name"]: column["numpy_type"] for column in json.loads(metadata)["columns"]}
        self.assertEqual(list(pandas_types), list(COLUMNS["events"]))
        self.assertEqual((pandas_types["seqno_max"], pandas_types["ms"]), ("UInt64", "Int64"))

    def test_the_format_follows_the_suffix_or_the_option(self) -> None:
        for name, options, start in (
            ("a.json", (), b"norikvIN"),
            ("b.parquet", ("--format", "incident"), b"norikvIN"),
            ("c", ("--format", "parquet", "--nodes", "db-1"), b"PAR1"),
        ):
            self.vizctl("export", "--file", self.path, str(self.folder / name), *options)
            self.assertTrue((self.folder / name).read_bytes().startswith(start), name)
        target = self.folder / "d.parquet"
        self.assertIn("no events", self.trouble("export", "--file", self.path, str(target), "--from", "now"))
        self.assertFalse(target.exists())
        self.assertIn("cannot be filtered", self.trouble("export", "e.vizd", "--types", "wal", status=2))
