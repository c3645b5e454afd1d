"""``vizctl sql``: saved queries, the values of results, and errors about the temporary folder."""

import asyncio
import json
import subprocess
from decimal import Decimal

from tests.support.folds.known_load import known_load
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.processes.vizctl import VIZCTL, FileCase, environment
from tests.support.programs import program
from vizd.cli.workbench.cells import as_csv, as_json
from vizd.cli.workbench.database import open_database
from vizd.cli.workbench.lines import Lines

SLOWEST = "SELECT max(ms) AS ms FROM events"
VALUES = (
    "true",
    "(-128)::TINYINT",
    "999999999999999",
    "-1000000000000000",
    "(-9223372036854775808)::BIGINT",
    "18446744073709551615::UBIGINT",
    "170141183460469231731687303715884105727::HUGEINT",
    "TIMESTAMPTZ '2027-01-15 08:00:00+09'",
    "TIMESTAMPTZ '0800-01-15 08:00:00.000001Z'",
    "TIMESTAMPTZ '1969-12-31 23:59:59.999Z'",
    "1e-7",
    "'nan'::DOUBLE",
    "'=1;%s,\"' || chr(0) || chr(10) || 'é'",
    "[1, NULL]",
    "union_value(a := NULL::INTEGER)",
)


class SqlCase(FileCase):
    def setUp(self) -> None:
        super().setUp()
        self.path = self.saved(known_load().file())

    def printed(self, *arguments: str, **extra: str) -> str:
        return self.vizctl("sql", "--file", self.path, *arguments, **extra).stdout


class SavedQueryTests(SqlCase):
    def test_a_comment_in_the_first_line_is_no_option(self) -> None:
        for comment in ("-- the slowest", "--slowest", "--ms=max"):
            self.assertEqual(self.printed(f"{comment}\n{SLOWEST}", "--json", "--from=-1h"), '{"ms":500}\n')
        self.assertIn("no such option", self.trouble("sql", "--cvs", SLOWEST, status=2))

    def test_each_result_is_printed(self) -> None:
        query = f"CREATE TABLE t AS {SLOWEST}; FROM t; SET threads = 1; PIVOT nodes ON node USING count(*) LIMIT 0;"
        self.assertEqual(self.printed("--csv", query), "\ufeffms\n500\nname,run,'1,'2\n")
        self.assertEqual(
            self.printed("SELECT 1 AS a; /* ; */ ; SELECT len('é;') AS b; -- done").split(), ["a", "1", "b", "2"]
        )


class ValueTests(SqlCase):
    def test_intervals_decimals_and_bytes_keep_their_values(self) -> None:
        query = r"""SELECT [INTERVAL 1500 MILLISECONDS, -INTERVAL 1500 MILLISECONDS] AS "in", 1.50 AS short,
            18446744073709551615.5 AS long, MAP {'a\xFF'::BLOB: 'b\x5C'::BLOB} AS bytes, 'é' AS text"""
        expected = {
            "in": ["0:00:01.500000", "-0:00:01.500000"],
            "short": Decimal("1.5"),
            "long": Decimal("18446744073709551615.5"),
            "bytes": {r"a\xFF": r"b\x5C"},
            "text": "é",
        }
        printed = self.printed("--json", query, PYTHONIOENCODING="ascii")
        self.assertEqual(json.loads(printed, parse_float=Decimal), expected)
        self.assertIn(",1.5,'18446744073709551615.5,", self.printed("--csv", query))
        self.assertIn(" 18446744073709551615.5 ", self.printed(query))

    def test_the_cells_that_duckdb_writes_equal_those_of_python(self) -> None:
        query = f"SELECT {', '.join(VALUES)} UNION ALL SELECT {', '.join(['NULL'] * len(VALUES))}"
        names = [f"'%s\"{number}" for number in range(len(VALUES))]

        async def read(is_json: bool) -> tuple[list[tuple[object, ...]], str]:
            with open_database() as database:
                [result] = [result async for result in database.results(f"SET TimeZone = 'Asia/Tokyo'; {query}")]
                lines = Lines(names, result.types, is_json=is_json)
                [rows] = [rows async for rows in result.batches(10)]
                [templates] = [rows async for rows in result.batches(10, lines.expressions)]
            return rows, b"".join(lines.encode(templates)).decode()

        rows, text = asyncio.run(read(is_json=False))
        self.assertEqual(text, "".join(",".join(map(as_csv, row)) + "\r\n" for row in rows))
        rows, text = asyncio.run(read(is_json=True))
        self.assertEqual(text, "".join(as_json(dict(zip(names, row, strict=True))) + "\n" for row in rows))

    def test_all_rows_keep_their_order_and_an_empty_one_stays_a_row(self) -> None:
        query = "SELECT nullif(range, 0) AS n FROM range(5000) ORDER BY range DESC"
        self.assertEqual(self.printed("--csv", query).splitlines()[1:], [*map(str, range(4_999, 0, -1)), '""'])


class TemporaryFolderTests(SqlCase):
    def test_its_path_can_have_wildcards(self) -> None:
        folder = self.folder / "what? [a]*"
        folder.mkdir()
        self.assertEqual(self.printed("--json", f"{SLOWEST}, nodes", TMPDIR=str(folder)), '{"ms":500}\n')

    def test_if_duckdb_cannot_write_there_the_error_names_tmpdir(self) -> None:
        # The limit has room for the compressed lines of JSON, but not for the Parquet file.
        command = [program("bash"), "-c", 'ulimit -f 4; exec "$@"', "-", VIZCTL, "sql", "--file", self.path, SLOWEST]
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=TIMEOUT_S, env=environment(), check=False
        )
        advice = "vizctl: a temporary file cannot be written: File too large; set TMPDIR to another folder\n"
        self.assertEqual((done.returncode, done.stderr), (1, advice))
