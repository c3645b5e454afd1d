"""Access control of the gRPC port: tokens, rates and concurrent calls."""

import queue
import threading
from pathlib import Path
from typing import Any

import grpc
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection_pb2
from twisted.internet.task import Clock
from twisted.trial.unittest import TestCase

from tests.support.durations import timed
from tests.support.grpc.channels import close_channel
from tests.support.grpc.server import PATIENCE_S, PUBLISH, Node, ServerTests, channel_to
from tests.support.tokens import token_named
from vizd.access.forwarded import parse_network
from vizd.access.token_holders import REVOKED
from vizd.access.tokens import REVOKE_AFTER_S, TokenFile
from vizd.ingest.access import AccessRules, peer_address
from vizd.ingest.limits import Limits
from vizd.ingest.reflection import REFLECTION_SERVICES

TOKEN = "right-Token_0123456789"
UNAUTHENTICATED = grpc.StatusCode.UNAUTHENTICATED
EXHAUSTED = grpc.StatusCode.RESOURCE_EXHAUSTED
SERVING = health_pb2.HealthCheckResponse.SERVING


def bearer(token: str) -> tuple[str, str]:
    return ("authorization", f"Bearer {token}")


class Tokens(ServerTests):
    metadata = (bearer(TOKEN),)

    def access(self) -> AccessRules:
        self.path = Path(self.mktemp())
        self.path.write_text(TOKEN)
        self.clock = Clock()
        self.tokens = TokenFile(self.path, self.clock.seconds)
        return AccessRules(self.tokens)

    def refused(self, *metadata: tuple[str, str]) -> str:
        """Open a stream with this metadata, and return why it was refused."""
        node = Node(self.daemon.port, metadata)
        self.addCleanup(node.close)
        status, details = node.ended()
        self.assertIs(status, UNAUTHENTICATED)
        return details

    def test_a_node_with_a_valid_token_can_publish(self) -> None:
        node = self.connected()
        node.stored_through(node.send(3))

    def test_a_node_without_a_token_is_refused_before_a_message_is_read(self) -> None:
        self.assertIn("authorization: Bearer", self.refused())

    def test_other_authorization_headers_are_refused(self) -> None:
        for header in ("", "Bearer", "Bearer ", TOKEN, f"Basic {TOKEN}", f"Bearer {TOKEN} x", f"Bearer, {TOKEN}"):
            self.refused(("authorization", header))

    def test_a_token_that_matches_only_in_part_is_refused(self) -> None:
        for token in (TOKEN[:-1], TOKEN + "x", "x" + TOKEN, TOKEN.swapcase()):
            self.refused(bearer(token))

    def test_a_token_in_other_metadata_is_ignored(self) -> None:
        self.refused(("x-authorization", f"Bearer {TOKEN}"), ("token", TOKEN))

    def test_two_authorization_headers_are_refused_even_if_one_is_valid(self) -> None:
        self.refused(bearer(TOKEN), bearer(TOKEN))
        self.refused(bearer("wrong"), bearer(TOKEN))

    def test_a_refusal_does_not_contain_the_token(self) -> None:
        self.assertNotIn("wrong-one", self.refused(bearer("wrong-one")))

    def test_a_refused_node_is_not_marked_in_the_log(self) -> None:
        node = Node(self.daemon.port)
        self.addCleanup(node.close)
        node.say_hello(node=7, node_name="seven")
        self.assertIs(node.ended()[0], UNAUTHENTICATED)
        self.connected()
        self.daemon.until(lambda: self.daemon.comings_and_goings(1) == [True], "the other connect is stored")
        self.assertEqual(self.daemon.comings_and_goings(7), [])

    def revoke(self, *, keep: str) -> None:
        self.path.write_text(keep)
        self.tokens.reload()
        self.clock.advance(REVOKE_AFTER_S)
        self.tokens.reload()

    def test_a_revoked_token_loses_its_stream_and_other_streams_stay_open(self) -> None:
        old = self.connected()
        old.stored_through(old.send(1))
        another = token_named("another")
        self.revoke(keep=another)
        self.refused(bearer(TOKEN))
        new = Node(self.daemon.port, (bearer(another),))
        self.addCleanup(new.close)
        new.hello(node=2, node_name="two")
        self.assertEqual(old.ended(), (UNAUTHENTICATED, REVOKED))
        new.stored_through(new.send(1))

    def test_a_revoked_token_loses_its_stream_of_reflection(self) -> None:
        requests: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self.addCleanup(requests.put, None)
        requests.put(reflection_pb2.ServerReflectionRequest(list_services="").SerializeToString())
        method = self.channel().stream_stream(f"/{REFLECTION_SERVICES[0]}/ServerReflectionInfo")
        answers = method(iter(requests.get, None), metadata=self.metadata, timeout=PATIENCE_S)
        next(answers)
        self.revoke(keep="# nobody")
        error = self.assertRaises(grpc.RpcError, next, answers)
        self.assertEqual((error.code(), error.details()), (UNAUTHENTICATED, REVOKED))

    def test_the_tokens_stay_valid_when_their_file_disappears(self) -> None:
        self.path.unlink()
        self.tokens.reload()
        self.connected()
        self.refused(bearer("wrong"))

    def test_health_needs_no_token(self) -> None:
        stub = health_pb2_grpc.HealthStub(self.channel())
        self.assertEqual(stub.Check(health_pb2.HealthCheckRequest(), timeout=PATIENCE_S).status, SERVING)

    def reflect(self, service: str, *metadata: tuple[str, str]) -> set[str]:
        method = self.channel().stream_stream(
            f"/{service}/ServerReflectionInfo",
            request_serializer=reflection_pb2.ServerReflectionRequest.SerializeToString,
            response_deserializer=reflection_pb2.ServerReflectionResponse.FromString,
        )
        asked = iter([reflection_pb2.ServerReflectionRequest(list_services="")])
        [answer] = method(asked, metadata=metadata, timeout=PATIENCE_S)
        return {each.name for each in answer.list_services_response.service}

    def test_both_versions_of_reflection_need_a_token(self) -> None:
        for service in REFLECTION_SERVICES:
            self.assertIn("norikv.viz.v1.VizIngestService", self.reflect(service, bearer(TOKEN)))
            with self.assertRaises(grpc.RpcError) as raised:
                self.reflect(service)
            self.assertIs(raised.exception.code(), UNAUTHENTICATED)

    def test_refusals_are_counted(self) -> None:
        for _ in range(3):
            self.refused(bearer("wrong"))
        self.daemon.until(lambda: self.daemon.refusals == {"grpc_token": 3}, "all are counted")

    def test_many_invalid_tokens_do_not_block_other_nodes(self) -> None:
        calls, at_once = 1_000, 40
        node = self.connected()
        left = threading.Semaphore(at_once)
        channel = channel_to(self.daemon.port)
        self.addCleanup(close_channel, channel)
        publish = channel.stream_stream(PUBLISH)
        statuses: list[Any] = []

        def guess() -> None:
            for number in range(calls):
                left.acquire()
                call = publish(iter(()), metadata=(bearer(f"guess-{number}"),), timeout=2 * PATIENCE_S)

                def ended(call: Any = call) -> None:
                    statuses.append(call.code())
                    left.release()

                if not call.add_callback(ended):
                    ended()

        guessing = threading.Thread(target=guess)
        guessing.start()
        while guessing.is_alive():
            with timed("grpc-tokens"):
                node.stored_through(node.send(1))
        self.daemon.until(lambda: len(statuses) == calls, "all have ended")
        self.assertEqual(set(statuses), {UNAUTHENTICATED})
        self.daemon.until(lambda: self.daemon.refusals["grpc_token"] == calls, "all are counted")


class Rates(ServerTests):
    def access(self) -> AccessRules:
        return AccessRules(
            limits=Limits(streams_burst=3, streams_per_s=0.01, auxiliary_calls_burst=2, auxiliary_calls_per_s=0.01)
        )

    def test_too_many_new_streams_of_one_address_are_refused(self) -> None:
        nodes = [self.connected(node=number, node_name=f"n{number}") for number in range(1, 4)]
        status, details = self.node().ended()
        self.assertIs(status, EXHAUSTED)
        self.assertIn("too many calls from this address", details)
        nodes[0].stored_through(nodes[0].send(1))
        self.daemon.until(lambda: self.daemon.refusals == {"grpc_rate": 1}, "it is counted")

    def test_too_many_health_checks_are_refused_and_nodes_can_still_connect(self) -> None:
        stub = health_pb2_grpc.HealthStub(self.channel())
        for _ in range(2):
            stub.Check(health_pb2.HealthCheckRequest(), timeout=PATIENCE_S)
        with self.assertRaises(grpc.RpcError) as raised:
            stub.Check(health_pb2.HealthCheckRequest(), timeout=PATIENCE_S)
        self.assertIs(raised.exception.code(), EXHAUSTED)
        self.connected()


class RatesBehindProxy(ServerTests):
    def access(self) -> AccessRules:
        networks = frozenset(map(parse_network, ("127.0.0.1", "::1")))
        return AccessRules(limits=Limits(streams_burst=1, streams_per_s=0.01), trusted_proxies=networks)

    def test_the_clients_of_a_trusted_proxy_have_their_own_limits(self) -> None:
        for number in (1, 2):
            self.metadata = (("x-forwarded-for", f"10.0.0.{number}"),)
            self.connected(node=number, node_name=f"n{number}")
        self.assertIs(self.node().ended()[0], EXHAUSTED)


class SideCalls(ServerTests):
    def access(self) -> AccessRules:
        return AccessRules(limits=Limits(auxiliary_calls_per_address=2))

    def watch(self) -> Any:
        stub = health_pb2_grpc.HealthStub(self.channel())
        return stub.Watch(health_pb2.HealthCheckRequest(), timeout=2 * PATIENCE_S)

    def test_watching_health_does_not_use_up_the_calls_of_nodes(self) -> None:
        watching = [self.watch(), self.watch()]
        for each in watching:
            self.assertEqual(next(each).status, SERVING)
        with self.assertRaises(grpc.RpcError) as raised:
            next(self.watch())
        self.assertIs(raised.exception.code(), EXHAUSTED)
        self.connected()
        self.daemon.until(lambda: self.daemon.refusals == {"grpc_calls": 1}, "it is counted")

    def test_a_side_call_is_possible_again_when_another_has_ended_or_was_cancelled(self) -> None:
        stub = health_pb2_grpc.HealthStub(self.channel())
        for _ in range(10):
            self.assertEqual(stub.Check(health_pb2.HealthCheckRequest(), timeout=PATIENCE_S).status, SERVING)
        watching = [self.watch(), self.watch()]
        for each in watching:
            self.assertEqual(next(each).status, SERVING)
            each.cancel()
        self.daemon.until(self.may_watch, "another call is possible")

    def may_watch(self) -> bool:
        try:
            return next(self.watch()).status == SERVING
        except grpc.RpcError as error:
            self.assertIs(error.code(), EXHAUSTED)
            return False


class Addresses(TestCase):
    def test_the_address_of_a_peer_is_parsed(self) -> None:
        for peer, address in (
            ("ipv4:192.0.2.1:4711", "192.0.2.1"),
            ("ipv6:%5B2001:db8::1%5D:4711", "2001:db8::1"),
            ("ipv6:[::1]:4711", "::1"),
            ("unix:", "unix:"),
        ):
            self.assertEqual(peer_address(peer), address)
