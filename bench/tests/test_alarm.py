"""Tests of ``python -m bench.alarm``."""

from contextlib import redirect_stdout
from io import StringIO

from twisted.trial.unittest import SynchronousTestCase

from bench import alarm


class AlarmTests(SynchronousTestCase):
    def test_it_prints_a_story_beside_its_messages_and_counts_the_breaches(self) -> None:
        with redirect_stdout(StringIO()) as output:
            status = alarm.main(["15", "--all", "--jobs", "1"])
        self.assertEqual(status, 0)
        printed = output.getvalue()
        self.assertRegex(printed, r"(?s)^seed 15: 3 nodes.* THE PAGER RINGS.*  lost page +0\n")
        self.assertRegex(printed, r"Stories: 1\. Duties: [1-9]")
        self.assertIn("Stories with a duty: 1. Stories that a mute pager fails: 1.", printed)
        self.assertRegex(printed, r"excused:\n  shards at risk stop late +0\n")

    def test_a_dense_story_has_several_faults_within_seconds(self) -> None:
        with redirect_stdout(StringIO()) as output:
            alarm.main(["901038", "--dense", "--all", "--jobs", "1"])
        self.assertRegex(output.getvalue(), r"(?s)16\.0  FREEZE of 2.* 22\.5  STALL of 3.* 28\.5  FREEZE of 1")
