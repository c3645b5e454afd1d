"""The calls of a watcher to the daemon."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from threading import Barrier

import grpc
from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.daemon import TIMEOUT_S
from vizd.client.connected_nodes import DESCRIBE_METHOD
from vizd.client.thread import PublisherThread
from vizd.watch.daemon_link import DaemonLink
from vizd.wire.vizd_pb2 import DescribeNodeResponse

NODES = 20


class DescribeTests(SynchronousTestCase):
    def start_server(self) -> str:
        """Start a server that answers only when ``NODES`` calls are open, and return its address."""
        all_have_asked = Barrier(NODES, timeout=TIMEOUT_S)
        self.addCleanup(all_have_asked.abort)
        handler = grpc.unary_unary_rpc_method_handler(
            lambda *_: DescribeNodeResponse(node=all_have_asked.wait()).SerializeToString()
        )
        _, service, method = DESCRIBE_METHOD.split("/")
        handlers = [grpc.method_handlers_generic_handler(service, {method: handler})]
        server = grpc.server(ThreadPoolExecutor(NODES), handlers)
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        self.addCleanup(server.stop, None)
        return f"127.0.0.1:{port}"

    def test_the_questions_about_many_nodes_do_not_wait_for_each_other(self) -> None:
        thread = PublisherThread("watch")
        thread.start()
        self.addCleanup(thread.stop)
        link = DaemonLink(self.start_server(), thread, token=None, credentials=None)

        async def ask_all() -> list[DescribeNodeResponse]:
            return await asyncio.gather(*(link.describe_node(f"db-{number}") for number in range(NODES)))

        answers = thread.submit(ask_all()).result(TIMEOUT_S)
        self.assertEqual({answer.node for answer in answers}, set(range(NODES)))
