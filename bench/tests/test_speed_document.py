"""The generated document contains the results, and keeps the results of measurements that did not run again."""

from pathlib import Path

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from bench.speed.document import BEGIN, END, results_text, with_figures, with_generated
from bench.speed.plot import draw_curve
from bench.speed.record import Measured, Record, read, write
from bench.speed.table import TARGETS, Row
from tests.support.paths import ROOT

RECORD: Record = {
    "ingest": Measured("2026-01-02", "a machine", "Python 3.11", 12.0, [Row("event-cpu", "9 us", "3 us", 3.0, "so")]),
    "memory": Measured("2026-01-03", "a machine", "Python 3.11", 30.0, [Row("memory", "8 B", "64 B", 0.12, score=0.4)]),
}


class DocumentTests(SynchronousTestCase):
    """The generated parts."""

    def test_other_text_is_not_changed(self) -> None:
        document = with_generated(f"before\n{BEGIN}\nold\n{END}\nafter\n", "new")
        self.assertTrue(document.startswith("before\n"))
        self.assertTrue(document.endswith("after\n"))
        self.assertNotIn("old", document)
        self.assertEqual(with_generated(document, "new"), document)

    def test_a_document_without_marks_is_rejected(self) -> None:
        for document in ("", BEGIN, f"{END}\n{BEGIN}"):
            self.assertRaises(ValueError, with_generated, document, "new")

    def test_a_row_has_its_reference_and_its_ratio_but_no_target(self) -> None:
        text = results_text(RECORD)
        self.assertIn("| 9 us | minimal gRPC server: 3 us | 3.00 | so |", text)
        self.assertIn("| 8 B | the same event as a Rust struct: 64 B | 0.12 |  |", text)
        self.assertNotRegex(text, r"target|\bmet\b|≤")

    def test_the_faults_of_a_flood_are_shown(self) -> None:
        rows = [Row("flood-1", "9 ms", "5 ms", 1.8, faults=("false findings",), details=(("memory", "1 MiB"),))]
        text = results_text({"flood-1": Measured("2026-01-04", "a machine", "Python 3.11", 1.0, rows)})
        self.assertIn("| notes | false findings |", text)

    def test_the_page_and_the_readme_have_the_stored_figures(self) -> None:
        stored = read(ROOT / "bench/measured.json")
        self.assertIn(results_text(stored), (ROOT / "docs/reference/performance.md").read_text())
        readme = (ROOT / "README.md").read_text()
        self.assertEqual(with_figures(readme, stored), readme)

    def test_the_readme_has_the_rounded_median_of_the_rounds(self) -> None:
        rows = [
            Row("saturated", "", "", 1.0, by_round=(1_234.0, 9_876.0, 4_400.0)),
            Row("quiet", "", "", 1.0, by_round=(0.999,)),
        ]
        readme = with_figures((ROOT / "README.md").read_text(), {"any": Measured("", "", "", 0, rows)})
        self.assertIn("about 4,000 events/s<!--end-->", readme)
        self.assertIn("about 99.9% of a core<!--end-->", readme)

    def test_the_readme_has_the_ratio_of_sending(self) -> None:
        for ratio, text in ((9.876, "9.88"), (None, "not measured")):
            record = {"fanout": Measured("", "", "", 0, [Row("frame-websockets-1000", "", "", ratio)])}
            readme = with_figures((ROOT / "README.md").read_text(), record)
            self.assertIn(f"<!--frame-websockets-1000-->{text}<!--end-->", readme)

    def test_the_page_says_whether_all_results_are_from_one_run(self) -> None:
        together = results_text({name: replace(measured, run="same") for name, measured in RECORD.items()})
        self.assertIn("from one run of `python -m bench --rounds 3` on 2026-01-02 (Python 3.11).", together)
        self.assertNotIn("--only", together)
        apart = results_text({name: replace(measured, run=name) for name, measured in RECORD.items()})
        self.assertNotIn("from one run", apart)

    def test_a_row_has_the_range_of_its_rounds(self) -> None:
        row = Row("saturated", "4,400/s", "9,000/s", 0.49, by_round=(1_234.0, 9_876.0, 4_400.0))
        for text in (str(row), results_text({"ingest": Measured("", "", "", 0, [row])})):
            self.assertIn("range of 3 rounds: 1,234/s to 9,876/s", text)

    def test_the_manual_has_each_figure_once_and_in_a_cell_of_its_own(self) -> None:
        rows = [Row(f"frame-{name}-1000", "14 us", "20 us", 0.7) for name in ("raw", "ws")]
        rows += [
            Row(f"flood-{count}", "9 ms", "5 ms", 1.8, details=(("memory", f"{count} MiB"),)) for count in (1, 200)
        ]
        text = results_text({"fanout": Measured("2026-01-04", "a machine", "Python 3.11", 1.0, rows)})
        self.assertEqual(text.count("14 us"), 1)
        self.assertIn("|  | 1 dashboard | 200 dashboards |\n|---|---|---|\n| memory | 1 MiB | 200 MiB |\n", text)

    def test_the_manual_has_the_rows_that_help_to_size_a_daemon(self) -> None:
        sizing = ("fanout", "compression", "ingest", "quiet", "memory")
        sizing += ("flood-1", "flood-200", "flood-900", "flood-filters")
        for key, target in TARGETS.items():
            measured = Measured("2026-01-04", "a machine", "Python 3.11", 1.0, [Row(key, "14 us", "20 us", 0.7)])
            is_shown = "14 us" in results_text({target.group: measured})
            self.assertEqual(is_shown, target.group.startswith(sizing), key)

    def test_the_plot_rises_with_the_accepted_events(self) -> None:
        picture = draw_curve([(50_000, 50_000), (100_000, 50_000)])
        self.assertIn('points="80,270 345,30 610,30"', picture)

    def test_each_section_has_its_command_and_date(self) -> None:
        text = results_text(RECORD)
        self.assertEqual(text.count("a machine"), 1)
        self.assertIn("Measured with `python -m bench --rounds 3 --only ingest` on 2026-01-02 (Python 3.11).", text)
        self.assertIn("Measured with `python -m bench --rounds 3 --only memory` on 2026-01-03 (Python 3.11).", text)

    def test_each_run_names_its_machine_if_there_are_several(self) -> None:
        other = Measured("2026-01-04", "another", "Python 3.11", 1.0, [Row("quiet", "4%", "2%", 2.0)])
        text = results_text(RECORD | {"quiet": other})
        self.assertIn("on 2026-01-02 (Python 3.11, a machine).", text)
        self.assertIn("on 2026-01-04 (Python 3.11, another).", text)

    def test_the_record_is_the_same_after_writing_and_reading(self) -> None:
        path = Path(self.mktemp()) / "measured.json"
        self.assertEqual(read(path), {})
        write(path, RECORD)
        self.assertEqual(results_text(read(path)), results_text(RECORD))
