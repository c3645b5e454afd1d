"""Tests of ``vizd.events.text_template``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.events.catalogue import KINDS, REASON_TEXTS
from vizd.events.text_template import Placeholder, TextTemplate, parse_template
from vizd.events.to_json import FLUSH_REASONS

[FINISH] = [kind for kind in KINDS if str(kind) == "Compaction.Finish"]


class ParseTests(SynchronousTestCase):
    def test_all_texts_of_the_catalogue_are_valid(self) -> None:
        for kind in KINDS:
            for text in filter(None, (kind.text, kind.page_text)):
                self.assertTrue(parse_template(kind, text).text, str(kind))

    def test_each_reason_has_a_text(self) -> None:
        self.assertEqual(set(REASON_TEXTS), set(FLUSH_REASONS.values()))

    def test_the_part_in_brackets_is_the_value(self) -> None:
        for separator in (" ", ", ", ": "):
            self.assertEqual(
                parse_template(FINISH, f"L{{level}} done{separator}[{{out_bytes:bytes}}]"),
                TextTemplate(
                    ("L", Placeholder("plain", ("level",)), " done"),
                    separator,
                    (Placeholder("bytes", ("out_bytes",)),),
                ),
            )

    def test_the_default_format_depends_on_the_type_of_the_value(self) -> None:
        [selection] = [kind for kind in KINDS if str(kind) == "Compaction.BanditSelection"]
        placeholders = parse_template(selection, "{level}{explored}{ucb_score}").text
        self.assertEqual([each.format for each in placeholders], ["plain", "yes_no", "ratio"])

    def test_the_error_for_an_invalid_text_names_the_kind_and_the_reason(self) -> None:
        for text, reason in {
            "{size}": r"no field 'size': use one of node, level, in_bytes, out_bytes, publisher",
            "{level:size}": "no format 'size': use one of plain, ",
            "{in_bytes:change}": "the format 'change' does not accept 1 fields",
            "{in_bytes,out_bytes:bytes}": "the format 'bytes' does not accept 2 fields",
            "[{level}] done": "a value in brackets at its end",
            "done [{level}": "a value in brackets at its end",
            "": "a value in brackets at its end",
            "done {level": "expected '}'",
        }.items():
            with self.assertRaisesRegex(ValueError, f"^Compaction.Finish: text .*{reason}"):
                parse_template(FINISH, text)
