"""Tests of ``python -m bench.alarm``."""

from contextlib import redirect_stdout
from io import StringIO

from twisted.trial.unittest import SynchronousTestCase

from bench import alarm


class AlarmTests(SynchronousTestCase):
    def test_it_prints_a_story_beside_its_messages_and_counts_the_breaches(self) -> None:
        with redirect_stdout(StringIO()) as output:
            status = alarm.main(["160", "--all", "--jobs", "1"])
        self.assertEqual(status, 0)
        self.assertRegex(output.getvalue(), r"(?s)^seed 160: 3 nodes.* FREEZE of .*  lost page +0\n")
