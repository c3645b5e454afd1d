"""Tests of ``vizd.client.connected_nodes``."""

import asyncio

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.protobuf import fsyncs
from tests.support.processes.daemon import Daemon
from vizd.client.connected_nodes import DaemonNodes, conflict_message, request_node


class ConnectedNodesTests(SynchronousTestCase):
    def test_a_conflict_message_ends_with_its_advice(self) -> None:
        message = conflict_message("db:9091", DaemonNodes({1: "db-1"}, has_real_nodes=False), [1])
        self.assertRegex(message, "until it is restarted: use another daemon, or --force$")

    def test_request_node_describes_a_node_that_publishes(self) -> None:
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        publisher = daemon.publisher(7, "db-7")
        self.addCleanup(publisher.close)
        publisher.send(fsyncs(1))
        publisher.wait_stored()
        target = f"127.0.0.1:{daemon.grpc_port}"
        described = asyncio.run(request_node(target, 7, "db-7", token=None, credentials=None))
        self.assertEqual(described.node, 7)
        self.assertNotEqual(described.incarnation, 0)
