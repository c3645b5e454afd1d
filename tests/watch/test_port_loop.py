"""How often a port is asked. ``tests/system`` has the tests with nodes."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.watch.port_loop import pause_s


class PauseTests(SynchronousTestCase):
    def test_a_node_is_asked_once_a_second_and_a_slow_one_less_often(self) -> None:
        self.assertEqual([took_s + pause_s(took_s) for took_s in (0, 0.125, 0.5, 1, 9)], [1, 1, 2, 4, 14])
