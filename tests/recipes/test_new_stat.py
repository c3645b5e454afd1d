"""The recipe "Adding a field to /api/stats" of ``CONTRIBUTING.md``."""

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.recipes.copied_tree import CopiedTree

FIELD = """\
    Statistic("stored_windows", COUNT, "windows stored since the log began", lambda daemon: daemon.log.head.seq),
"""
TEST = """\
    def test_the_stats_count_all_stored_windows(self) -> None:
        self.log.append(draft(1_000, fsyncs(3)))
        self.assertEqual(self.status.stats()["stored_windows"], 1)

"""


class NewStatTests(SynchronousTestCase):
    def test_a_field_is_one_line_with_its_description(self) -> None:
        tree = CopiedTree(Path(self.mktemp()))
        tree.insert("vizd/schema/daemon_stats.py", FIELD, before='    Statistic("version",')
        self.assertEqual(tree.run("python", "tools/generate.py"), "docs/reference/http.md\n")
        self.assertIn("| `stored_windows` | windows stored since the log began |", tree.read("docs/reference/http.md"))
        # One of the tests compares the answer with the OpenAPI document.
        tree.insert("tests/monitoring/test_health.py", TEST, before="    def test_it_is_healthy_while_it_ticks(")
        tree.run_tests("tests.monitoring.test_health", "tests.docs.test_generated")
