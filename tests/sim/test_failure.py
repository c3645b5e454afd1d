"""A simulation that raises an exception."""

from queue import SimpleQueue

from twisted.trial.unittest import SynchronousTestCase

from tests.support.ports import reserved_port
from tests.support.processes.daemon import TIMEOUT_S
from vizd.sim.cluster import SimulatedCluster
from vizd.sim.runner import SimulationRunner, wall_ms


class FailureTests(SynchronousTestCase):
    def test_the_runner_reports_it(self) -> None:
        cluster = SimulatedCluster(1, 1, 10, 1, wall_ms(), "healthy")
        cluster._scheduler.after(1, lambda: 1 / 0)
        errors = SimpleQueue[BaseException]()
        runner = SimulationRunner(cluster, f"127.0.0.1:{reserved_port()}")
        self.addCleanup(runner.stop, 0)
        with self.assertLogs("vizd.sim", "ERROR"):
            runner.start(on_failure=errors.put)
            self.assertIsInstance(errors.get(timeout=TIMEOUT_S), ZeroDivisionError)
