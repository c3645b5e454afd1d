"""The generated document contains the results, and keeps the results of measurements that did not run again."""

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from bench.speed.curves import BENDS_BY, Curve
from bench.speed.document import BEGIN, END, manual_text, results_text, with_generated
from bench.speed.plot import draw_curve
from bench.speed.record import Measured, Record, read, write
from bench.speed.table import TARGETS, Row

CURVE = Curve("keys", "keys in the state", "us an event", [(1_000, 2.0), (10_000, 2.1), (100_000, 5.0)], "no cache")
RECORD: Record = {
    "ingest": Measured("2026-01-02", "a machine", "Python 3.11", 12.0, [Row("event-cpu", "9 us", "3 us", 3.0, "so")]),
    "day": Measured(
        "2026-01-03", "a machine", "Python 3.11", 30.0, [Row("day-start", "2.7 s", "1.35 s", 2.0, score=0.9)]
    ),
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

    def test_every_target_has_a_row_in_the_results(self) -> None:
        text = results_text(RECORD)
        for target in TARGETS.values():
            self.assertIn(f"| {target.what} |", text)
        self.assertIn("| 9 us | gRPC handler that drops: 3 us | 3.00 | ≤ 2 | **not met** |", text)
        self.assertIn("| 2.7 s | 4 minutes: 1.35 s | 2.00 | ≤ 3 s | met |", text)
        self.assertIn("not measured", text)

    def test_the_manual_has_the_figures_of_each_machine_and_no_targets(self) -> None:
        hidden = Row("one-type", "1 s", "20 s", 20.0)
        other = Measured("2026-01-04", "another machine", "Python 3.11", 1.0, [Row("quiet", "4%", "2%", 2.0), hidden])
        first, second = manual_text(RECORD | {"quiet": other}).split("On another machine:")
        self.assertIn("| 9 us | gRPC handler that drops: 3 us | 3.00 | so |\n", first)
        self.assertIn("| 4% | gRPC handler that drops: 2% | 2.00 |  |\n", second)
        self.assertNotIn(hidden.target.what, second)
        self.assertNotRegex(first + second, "≤|met")

    def test_the_plot_rises_with_the_accepted_events(self) -> None:
        picture = draw_curve([(50_000, 50_000), (100_000, 50_000)])
        self.assertIn('points="80,270 345,30 610,30"', picture)

    def test_dates_and_machines_are_listed(self) -> None:
        text = results_text(RECORD)
        self.assertIn("Measured on 2026-01-02: ingest. a machine. Python 3.11.", text)
        self.assertIn("Measured on 2026-01-03: day.", text)

    def test_the_record_is_the_same_after_writing_and_reading(self) -> None:
        path = Path(self.mktemp()) / "measured.json"
        self.assertEqual(read(path), {})
        write(path, RECORD)
        self.assertEqual(results_text(read(path)), results_text(RECORD))


class CurveTests(SynchronousTestCase):
    """The size at which a curve bends."""

    def test_a_curve_has_a_verdict_and_its_points_as_text(self) -> None:
        self.assertEqual(CURVE.verdict, "bends at 100,000: no cache")
        self.assertEqual(CURVE.points_text, "2 at 1,000; 2.1 at 10,000; 5 at 100,000")

    def test_flat_and_falling_curves_do_not_bend(self) -> None:
        for costs in ((1.0, 1.0, 1.0), (3.0, 2.0, 1.0), (1.0, BENDS_BY, 1.0)):
            curve = Curve("c", "of", "unit", list(zip((1.0, 2.0, 3.0), costs, strict=True)))
            self.assertEqual(curve.verdict, "linear or better")

    def test_it_bends_at_the_first_size_that_costs_more(self) -> None:
        curve = Curve("c", "of", "unit", [(4.0, 9.0), (1.0, 2.0), (2.0, 1.0), (3.0, 1.0 * BENDS_BY + 0.1)])
        self.assertEqual(curve.bends_at, 3.0)
