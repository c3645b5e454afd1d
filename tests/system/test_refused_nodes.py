"""A daemon that refuses the token of its only node."""

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.daemon import Daemon
from tests.support.tokens import token_named
from vizd.client.publisher import Publisher


class RefusedNodeTests(SynchronousTestCase):
    def test_health_counts_the_attempts_and_does_not_name_the_caller(self) -> None:
        tokens = Path(self.mktemp()).absolute()
        tokens.write_text(token_named("right"))
        daemon = Daemon("--publish-token-file", str(tokens))
        self.addCleanup(daemon.kill)
        node = Publisher(f"127.0.0.1:{daemon.grpc_port}", node=1, node_name="made-up", token=token_named("wrong"))
        node.start()
        self.addCleanup(node.cancel)
        daemon.wait_until_degraded("has refused at least")
        _, health = daemon.get("/health")
        self.assertEqual(health["warnings"], health["reasons"], "only a warning keeps the heartbeat running")
        self.assertNotIn("made-up", str(health))
