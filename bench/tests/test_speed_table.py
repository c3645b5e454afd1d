"""Which results meet a target."""

from twisted.trial.unittest import SynchronousTestCase

from bench.speed.table import TARGETS, Row

MOST, LEAST = "frame-raw-1000", "saturated"


class TableTests(SynchronousTestCase):
    """``Row`` and ``Target``."""

    def test_a_maximum_is_met_up_to_the_target(self) -> None:
        target = TARGETS[MOST].target
        self.assertEqual(Row(MOST, "", "", target).verdict, "met")
        self.assertEqual(Row(MOST, "", "", target + 0.01).verdict, "not met")

    def test_a_minimum_is_met_from_the_target_on(self) -> None:
        target = TARGETS[LEAST].target
        self.assertEqual(Row(LEAST, "", "", target).verdict, "met")
        self.assertEqual(Row(LEAST, "", "", target - 0.01).verdict, "not met")

    def test_a_violated_condition_fails_the_row(self) -> None:
        row = Row(MOST, "", "", 0.1, faults=("13 events were lost",))
        self.assertEqual(row.verdict, "not met")
        self.assertIn("13 events were lost", str(row))

    def test_a_reference_that_is_not_available_is_reported(self) -> None:
        row = Row("frame-ws-1000", "10 us", "-", None, "node and npm are not installed on this machine")
        self.assertEqual(row.verdict, "not measured")
        self.assertIn("node and npm are not installed", str(row))
