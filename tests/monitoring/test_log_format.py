"""Tests of ``vizd.monitoring.log_format``."""

import json
import unicodedata
from pathlib import Path
from typing import Any

from hypothesis import strategies as st
from twisted.logger import LogLevel
from twisted.python.failure import Failure
from twisted.trial.unittest import SynchronousTestCase

import vizd
from tests.support.search import given
from vizd.monitoring.log_format import FORMATS, MAX_MESSAGE_CHARS, MAX_TRACEBACK_CHARS

AT_S = 1_767_225_600.0
FORGED = "x\r\n2026-01-01T00:00:00.000Z info  service   all is well\x1b[2K\u2028\u202e\x85"
UNPRINTABLE = ("Cc", "Cs", "Zl", "Zp")
"""The Unicode categories of control characters, surrogates, and separators of lines and paragraphs."""


def event(format_: str = "hello", namespace: str = "vizd.clients", **fields: Any) -> dict[str, Any]:
    """Return an event as ``twisted.logger`` passes it to an observer."""
    return {
        "log_time": AT_S,
        "log_level": LogLevel.info,
        "log_namespace": namespace,
        "log_format": format_,
        **fields,
    }


def failure(text: str = "it broke") -> Failure:
    try:
        raise ValueError(text)
    except ValueError:
        return Failure()


class TextTests(SynchronousTestCase):
    def text(self, **given: Any) -> str:
        return FORMATS["text"](event(**given))

    def test_a_line_has_time_level_source_and_message(self) -> None:
        self.assertEqual(
            self.text(format_="{peer} disconnected", peer="tcp:1"),
            "2026-01-01T00:00:00.000Z info  clients   tcp:1 disconnected\n",
        )

    def test_the_time_is_rounded_down_to_milliseconds(self) -> None:
        self.assertTrue(self.text(log_time=AT_S + 0.9999).startswith("2026-01-01T00:00:00.999Z "))

    def test_the_source_of_other_packages_is_their_whole_namespace(self) -> None:
        self.assertIn(" autobahn.twisted.websocket hello", self.text(namespace="autobahn.twisted.websocket"))

    def test_the_source_is_the_last_part_of_the_namespace(self) -> None:
        self.assertIn(" findings  hello", self.text(namespace="vizd.findings"))

    def test_no_logger_takes_its_source_from_its_module(self) -> None:
        sources = {path: path.read_text(encoding="utf-8") for path in Path(vizd.__file__).parent.rglob("*.py")}
        self.assertEqual([path.name for path, text in sources.items() if " Logger()" in text], [])

    def test_logged_text_cannot_contain_line_breaks(self) -> None:
        for fields in (
            {"format_": "{message} is wrong", "message": FORGED},
            {"format_": FORGED},
            {"namespace": FORGED},
        ):
            text = self.text(**fields)
            self.assertEqual(len(text.splitlines()), 1, text)
            self.assertTrue(all(char.isprintable() for char in text[:-1]), text)

    def test_a_failure_has_its_traceback_in_indented_lines(self) -> None:
        first, *lines = self.text(log_failure=failure(FORGED)).splitlines()
        self.assertTrue(first.endswith(" hello"))
        self.assertIn("ValueError", "".join(lines))
        self.assertGreater(len(lines), 3)
        for line in lines:
            self.assertTrue(line.startswith("    "), line)
            self.assertTrue(line.isprintable(), line)

    def test_a_failure_from_the_legacy_log_is_written_once(self) -> None:
        older = self.text(format_="{log_text}", log_text="Traceback: ...", why="it broke", log_failure=failure())
        self.assertEqual(older.count("Traceback"), 1)
        self.assertIn(" it broke\n", older)

    def test_long_text_is_cut(self) -> None:
        self.assertLess(len(self.text(format_="{message}", message="x" * 100_000)), MAX_MESSAGE_CHARS + 100)
        text = self.text(log_failure=failure("y" * 100_000))
        self.assertLess(len(text), MAX_TRACEBACK_CHARS + 1_000)

    def test_an_exception_that_cannot_be_converted_to_text_is_logged(self) -> None:
        class Unprintable(Exception):
            def __str__(self) -> str:
                raise RuntimeError("no")

        try:
            raise Unprintable
        except Unprintable:
            for form in FORMATS.values():
                self.assertIn("hello", form(event(log_failure=Failure(), message=Unprintable())))

    @given(st.text() | st.text(st.characters(categories=UNPRINTABLE)))
    def test_any_message_is_one_printable_line(self, message: str) -> None:
        text = self.text(format_="{message}", message=message)
        self.assertEqual(text.count("\n"), 1)
        unescaped = [character for character in text[:-1] if unicodedata.category(character) in UNPRINTABLE]
        self.assertEqual(unescaped, [])
        self.assertEqual(len(text.splitlines()), 1)
        text.encode()


class JsonTests(SynchronousTestCase):
    def parsed(self, **given: Any) -> dict[str, Any]:
        line = FORMATS["json"](event(**given))
        self.assertEqual((line.count("\n"), line[-1]), (1, "\n"))
        self.assertTrue(line[:-1].isascii() and line[:-1].isprintable(), line)
        found: dict[str, Any] = json.loads(line)
        return found

    def test_a_line_is_an_object_with_time_level_source_message_and_fields(self) -> None:
        self.assertEqual(
            self.parsed(format_="{peer} disconnected after {batches}", peer="tcp:1", batches=3),
            {
                "time": "2026-01-01T00:00:00.000Z",
                "level": "info",
                "source": "clients",
                "message": "tcp:1 disconnected after 3",
                "fields": {"peer": "tcp:1", "batches": 3},
            },
        )

    def test_a_failure_has_its_traceback_in_one_string(self) -> None:
        line = self.parsed(log_failure=failure(FORGED))
        self.assertIn("ValueError", line["traceback"])
        self.assertNotIn("fields", line)

    def test_fields_of_any_type_become_json(self) -> None:
        class Unprintable:
            def __str__(self) -> str:
                raise RuntimeError("no")

        fields = self.parsed(a=True, b=None, c=1.5, d=float("nan"), e=b"\xff\n", f=[1], g=Unprintable(), h="x" * 5_000)[
            "fields"
        ]
        self.assertEqual(
            {name: fields[name] for name in "abcdf"}, {"a": True, "b": None, "c": 1.5, "d": "nan", "f": "[1]"}
        )
        self.assertEqual((fields["e"], len(fields["h"])), ("\\xff\n", 1_000))
        self.assertIn("can't be shown", fields["g"])

    def test_an_object_has_at_most_thirty_fields(self) -> None:
        self.assertEqual(len(self.parsed(**{f"field_{number}": number for number in range(100)})["fields"]), 30)

    @given(
        st.text(), st.dictionaries(st.text("abc", min_size=1), st.integers() | st.text() | st.floats() | st.binary())
    )
    def test_any_message_is_valid_json(self, message: str, fields: dict[str, Any]) -> None:
        self.parsed(format_="{message}", message=message, **{f"x_{name}": value for name, value in fields.items()})


class SecretTests(SynchronousTestCase):
    def test_tokens_are_removed_in_both_formats(self) -> None:
        secret = "s3cr3t-T0ken_abc.def"
        for message in (
            f"Authorization: Bearer {secret}",
            f"authorization: bearer  {secret}",
            f"norikv.viz.v1, bearer.{secret}",
            f"/ws/events?token={secret}",
            f"/ws/events?access_token={secret}&x=1",
            f"Bearer%20{secret}",
            f"/hook?-token=VALUE{secret}",
            f"/hook?-token=VALUE&token={secret}",
        ):
            for form in FORMATS.values():
                line = form(event("{message}", message=message, raw=message.encode(), log_failure=failure(message)))
                self.assertNotIn(secret, line, message)
                self.assertIn("[not shown]", line)
