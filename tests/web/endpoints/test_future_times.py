"""Each answer about an instant in the future names the time that it really describes."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.served_cluster import ServedCluster
from tests.support.web.served_log import Served


def times_of_answers(served: Served, at_ms: int) -> list[int]:
    """Return the time that each path names when it is asked about an instant."""
    return [
        served.json(f"/api/state?at={at_ms}")["at"],
        served.json(f"/api/shards?at={at_ms}")["to_ms"],
        served.json(f"/api/incidents?at={at_ms}")["at_ms"],
        served.json(f"/api/reachability?at={at_ms}")["at_ms"],
        served.json(f"/api/cluster?to={at_ms}")["at_ms"],
        served.json(f"/api/cluster?from=0&to={at_ms}")["at_ms"],
    ]


class FutureTimeTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = ServedCluster(shards=1)
        self.cluster.wait(5)
        self.end_ms = self.cluster.now_ms

    def test_a_daemon_names_the_end_of_its_log(self) -> None:
        self.assertEqual(times_of_answers(self.cluster.served(), self.end_ms + 3_600_000), [self.end_ms] * 6)

    def test_a_file_names_its_own_end(self) -> None:
        self.cluster.wait(5)
        opened = self.cluster.exported(self.end_ms)
        self.assertEqual(times_of_answers(opened, self.end_ms + 3_600_000), [self.end_ms] * 6)

    def test_a_past_time_is_named_as_it_was_requested(self) -> None:
        self.assertEqual(times_of_answers(self.cluster.served(), self.end_ms - 1_000), [self.end_ms - 1_000] * 6)
