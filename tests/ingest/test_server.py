"""The gRPC server: its port, health, reflection and shutdown."""

import logging
import socket
import threading
from collections.abc import Iterator

import grpc
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from grpc._cython import cygrpc
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection_pb2, reflection_pb2_grpc
from twisted.trial.unittest import TestCase

from tests.support.durations import timed
from tests.support.eventlog.drafts import mark
from tests.support.grpc.server import EMPTY_CLUSTER, PATIENCE_S, RawNode, ServerTests, ask_directly
from vizd.ingest.inbox import Inbox
from vizd.ingest.methods import SERVICE
from vizd.ingest.registry import Registry
from vizd.ingest.server import GrpcServer, ServerSettings
from vizd.wire.vizd_pb2 import Hello, PublishRequest

SERVING = health_pb2.HealthCheckResponse.SERVING
NOT_SERVING = health_pb2.HealthCheckResponse.NOT_SERVING

IN_USE = "can't listen on 127.0.0.1:{port} for gRPC: Address already in use; set another --grpc-port or VIZD_GRPC_PORT"


class Ports(TestCase):
    def server(self, hosts: list[str], port: int = 0) -> GrpcServer:
        settings = ServerSettings(hosts, port, lambda: 1)
        return GrpcServer(
            Registry(), Inbox(), settings, EMPTY_CLUSTER, ask_reactor=ask_directly, on_refused=lambda *_: None
        )

    def started(self, hosts: list[str], port: int = 0) -> int:
        server = self.server(hosts, port)
        port = server.start()
        self.addCleanup(lambda: server.stop(1.0).result(PATIENCE_S))
        return port

    def refused(self, port: int) -> str:
        server = self.server(["127.0.0.1"], port)
        with self.assertRaises(OSError) as raised:
            server.start()
        server._thread.join(PATIENCE_S)
        self.assertFalse(server._thread.is_alive(), "the thread has ended")
        return raised.exception.strerror or ""

    def test_port_0_opens_any_free_port(self) -> None:
        port = self.started(["127.0.0.1"])
        self.assertGreater(port, 0)
        socket.create_connection(("127.0.0.1", port), timeout=PATIENCE_S).close()

    def test_the_port_is_the_same_on_all_hosts(self) -> None:
        port = self.started(["127.0.0.1", "127.0.0.2"])
        for host in ("127.0.0.1", "127.0.0.2"):
            socket.create_connection((host, port), timeout=PATIENCE_S).close()

    def test_a_port_that_is_in_use_is_an_error_that_names_it(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as stranger:
            port = stranger.getsockname()[1]
            self.assertEqual(self.refused(port), IN_USE.format(port=port))

    def test_a_second_server_cannot_open_the_same_port(self) -> None:
        port = self.started(["127.0.0.1"])
        self.assertEqual(self.refused(port), IN_USE.format(port=port))

    def test_the_port_cannot_be_shared(self) -> None:
        port = self.started(["127.0.0.1"])
        with socket.socket() as stranger:
            stranger.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
            self.assertRaises(OSError, stranger.bind, ("127.0.0.1", port))

    def test_the_port_can_be_opened_again_after_the_server_has_stopped(self) -> None:
        server = self.server(["127.0.0.1"])
        port = server.start()
        server.stop(1.0).result(PATIENCE_S)
        self.assertEqual(self.started(["127.0.0.1"], port), port)

    def test_stored_marks_are_ignored_while_the_thread_ends(self) -> None:
        server = self.server(["127.0.0.1"])
        closed, may_end = threading.Event(), threading.Event()
        self.addCleanup(may_end.set)
        close = server._loop.close

        def close_and_wait() -> None:
            close()
            closed.set()
            may_end.wait(PATIENCE_S)

        self.patch(server._loop, "close", close_and_wait)
        server.start()
        server.stop(1.0).result(PATIENCE_S)
        self.assertTrue(closed.wait(PATIENCE_S))
        server.acknowledge_marks([mark(1, 1)])

    def test_an_address_of_another_machine_is_an_error(self) -> None:
        with self.assertRaises(OSError) as raised:
            self.server(["192.0.2.1"]).start()
        self.assertIn("can't listen on 192.0.2.1:0 for gRPC", str(raised.exception))


class LogOfGrpc(ServerTests):
    """What gRPC itself logs."""

    def test_a_peer_that_has_disconnected_is_not_logged_and_other_errors_are(self) -> None:
        logger = logging.getLogger("grpc._cython.cygrpc")
        with self.assertLogs(logger) as said:
            for error in (cygrpc.ExecuteBatchError("the status can't be sent"), ValueError("another")):
                try:
                    raise error
                except Exception:
                    logger.exception("raised by a method")
        self.assertEqual([str(record.exc_info[1]) for record in said.records if record.exc_info], ["another"])


class MalformedRequests(ServerTests):
    def test_each_method_refuses_them_and_names_the_expected_message(self) -> None:
        channel = self.channel()
        for method, message in (
            (f"/{SERVICE}/Publish", "PublishRequest"),
            (f"/{SERVICE}/ListConnectedNodes", "ListConnectedNodesRequest"),
            (f"/{SERVICE}/DescribeNode", "DescribeNodeRequest"),
            (f"/{SERVICE}/ForgetNode", "ForgetNodeRequest"),
            (f"/{SERVICE}/BeginSilence", "BeginSilenceRequest"),
            (f"/{SERVICE}/EndSilences", "EndSilencesRequest"),
            ("/grpc.health.v1.Health/Check", "HealthCheckRequest"),
            ("/grpc.health.v1.Health/Watch", "HealthCheckRequest"),
            ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", "ServerReflectionRequest"),
        ):
            answer = channel.unary_unary(method).future(b"\xff\xff", PATIENCE_S)
            self.assertEqual(answer.code(), grpc.StatusCode.INVALID_ARGUMENT, method)
            self.assertIn(f"2 bytes are not a {message}:", answer.details())


class Health(ServerTests):
    def check(self, service: str = "") -> int:
        stub = health_pb2_grpc.HealthStub(self.channel())
        answer = stub.Check(health_pb2.HealthCheckRequest(service=service), timeout=PATIENCE_S)
        status: int = answer.status
        return status

    def test_the_server_and_its_service_are_serving(self) -> None:
        self.assertEqual((self.check(), self.check(SERVICE)), (SERVING, SERVING))

    def test_other_services_are_not_found(self) -> None:
        with self.assertRaises(grpc.RpcError) as raised:
            self.check("norikv.viz.v1.Other")
        self.assertEqual(raised.exception.code(), grpc.StatusCode.NOT_FOUND)

    def test_while_draining_nothing_is_serving(self) -> None:
        self.daemon.server.stop_reading().result(PATIENCE_S)
        self.assertEqual((self.check(), self.check(SERVICE)), (NOT_SERVING, NOT_SERVING))


class Reflection(ServerTests):
    def ask(self, **question: str) -> reflection_pb2.ServerReflectionResponse:
        stub = reflection_pb2_grpc.ServerReflectionStub(self.channel())
        asked = iter([reflection_pb2.ServerReflectionRequest(**question)])
        [answer] = stub.ServerReflectionInfo(asked, timeout=PATIENCE_S)
        return answer

    def test_services_are_listed(self) -> None:
        listed = self.ask(list_services="").list_services_response.service
        self.assertEqual(
            {each.name for each in listed},
            {
                SERVICE,
                "grpc.health.v1.Health",
                "grpc.reflection.v1.ServerReflection",
                "grpc.reflection.v1alpha.ServerReflection",
            },
        )

    def test_the_proto_file_can_be_requested_by_the_name_of_the_service(self) -> None:
        answer = self.ask(file_containing_symbol=SERVICE)
        [file] = [
            FileDescriptorProto.FromString(each) for each in answer.file_descriptor_response.file_descriptor_proto
        ]
        self.assertEqual(file.package, "norikv.viz.v1")
        self.assertEqual(
            [method.name for service in file.service for method in service.method],
            ["Publish", "ListConnectedNodes", "ForgetNode", "DescribeNode", "BeginSilence", "EndSilences"],
        )

    def test_the_proto_file_can_be_requested_by_the_name_of_a_method(self) -> None:
        for service, method in ((SERVICE, "Publish"), ("grpc.reflection.v1.ServerReflection", "ServerReflectionInfo")):
            expected = self.ask(file_containing_symbol=service).file_descriptor_response
            answer = self.ask(file_containing_symbol=f"{service}.{method}")
            self.assertEqual(answer.WhichOneof("message_response"), "file_descriptor_response")
            self.assertEqual(answer.file_descriptor_response, expected)

    def test_an_unknown_symbol_or_file_is_not_found(self) -> None:
        not_found, _ = grpc.StatusCode.NOT_FOUND.value
        for name in (f"{SERVICE}.Subscribe", f"{SERVICE}.", "Publish", "no.Service.Publish", ".", ""):
            self.assertEqual(self.ask(file_containing_symbol=name).error_response.error_code, not_found, name)
            self.assertEqual(self.ask(file_by_filename=name).error_response.error_code, not_found, name)


class Stopping(ServerTests):
    def stop(self, grace_s: float = 5.0) -> None:
        """Stop the server in the order of the daemon's drain."""
        self.daemon.drain_by_hand()
        self.daemon.hold()
        self.daemon.server.stop_reading().result(PATIENCE_S)
        self.daemon.tick()
        self.daemon.server.stop(grace_s).result(PATIENCE_S)

    def test_the_last_acks_are_sent_before_the_streams_end(self) -> None:
        nodes = [self.connected(node=number, node_name=f"n{number}") for number in range(1, 4)]
        self.daemon.until(lambda: not self.daemon.inbox.event_count, "all connects are stored")
        self.daemon.hold()
        for node in nodes:
            node.send(10)
        self.daemon.until(lambda: self.daemon.inbox.event_count == 30, "all events have arrived")
        self.stop()
        for node in nodes:
            self.assertEqual(node.ended(), (grpc.StatusCode.UNAVAILABLE, "the daemon is shutting down"))
            self.assertEqual(node.acks[-1].stored_through, 10)

    def test_a_rejected_event_is_listed_before_the_stream_ends(self) -> None:
        node = self.connected()
        self.daemon.until(lambda: not self.daemon.inbox.event_count, "the connect is stored")
        self.daemon.hold()
        node.send([])
        node.say(b"\x12\x04\x08\x01\x1a\x00")  # Seq 1 with an empty event.
        self.daemon.until(lambda: self.daemon.inbox.event_count, "the event has arrived")
        self.stop()
        self.assertEqual(node.ended()[0], grpc.StatusCode.UNAVAILABLE)
        self.assertEqual([(each.seq, each.field) for ack in node.acks for each in ack.rejected], [(1, "event")])

    def test_nothing_more_is_read_and_streams_stay_open_until_what_was_read_is_stored(self) -> None:
        node = self.connected()
        node.stored_through(node.send(10))
        self.daemon.drain_by_hand()
        self.daemon.server.stop_reading().result(PATIENCE_S)
        node.send(10)
        late = self.node()
        late.say_hello(node=2, node_name="two")
        self.assertEqual(late.ended(), (grpc.StatusCode.UNAVAILABLE, "the daemon is shutting down"))
        self.assertFalse(node.has_answer)
        self.daemon.server.stop(5.0).result(PATIENCE_S)
        self.assertEqual(node.ended()[0], grpc.StatusCode.UNAVAILABLE)
        self.assertEqual(len(self.daemon.fragments), 10)
        self.assertEqual(node.acks[-1].stored_through, 10)

    def test_a_stream_that_waits_for_the_inbox_is_ended(self) -> None:
        self.daemon.inbox.MAX_EVENTS = 10
        node = self.connected()
        self.daemon.until(lambda: not self.daemon.inbox.event_count, "the connect is stored")
        self.daemon.hold()
        for _ in range(10):
            node.send(10)
        self.daemon.until(lambda: self.daemon.inbox.is_full, "the inbox is full")
        self.stop()
        self.assertEqual(node.ended()[0], grpc.StatusCode.UNAVAILABLE)
        self.assertEqual(node.acks[-1].stored_through, len(self.daemon.fragments))

    def test_a_stream_without_a_hello_is_ended(self) -> None:
        node = self.node()
        self.connected()  # The other stream has been accepted before this one.
        self.stop()
        self.assertEqual(node.ended()[0], grpc.StatusCode.UNAVAILABLE)

    def test_watching_health_does_not_delay_the_shutdown(self) -> None:
        stub = health_pb2_grpc.HealthStub(self.channel())
        watched: Iterator[health_pb2.HealthCheckResponse] = stub.Watch(health_pb2.HealthCheckRequest())
        self.assertEqual(next(watched).status, SERVING)
        node = self.connected()
        with timed("grpc-stop"):
            self.stop(grace_s=3_600.0)
        self.assertEqual(node.ended()[0], grpc.StatusCode.UNAVAILABLE)
        self.assertEqual(next(watched).status, NOT_SERVING)

    def test_a_node_that_reads_nothing_is_cut_after_the_timeout(self) -> None:
        raw = RawNode(self.daemon.port, takes=0)
        self.addCleanup(raw.close)
        raw.say(PublishRequest(hello=Hello(node=1, node_name="one", incarnation=0xA, next_seq=1)))
        self.daemon.until(lambda: self.daemon.comings_and_goings() == [True], "it is connected")
        with timed("grpc-stop"):
            self.stop(grace_s=0.5)
        self.assertEqual(len(self.daemon.server._calls._calls), 0)

    def test_the_port_is_closed_afterwards(self) -> None:
        self.connected()
        self.stop()
        self.assertRaises(OSError, socket.create_connection, ("127.0.0.1", self.daemon.port), PATIENCE_S)

    def test_a_server_without_streams_does_not_wait_for_the_timeout(self) -> None:
        with timed("grpc-stop"):
            self.stop(grace_s=3_600.0)
        self.assertRaises(ConnectionRefusedError, socket.create_connection, ("127.0.0.1", self.daemon.port))
