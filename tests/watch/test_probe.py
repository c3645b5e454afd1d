"""Questions to servers that answer correctly, wrongly, or not at all."""

import asyncio
import socket
import threading
import time
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import BaseRequestHandler, TCPServer
from typing import Any

import grpc.aio
from twisted.trial.unittest import SynchronousTestCase

from tests.support.ports import reserved_port
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.tcp_proxy import Proxy
from tests.support.waiting import wait_until
from tests.support.watch.server import NodeServer, encode_view, metrics_text
from vizd.client.thread import PublisherThread
from vizd.watch.answers import Outcomes, RequestTotals, View, WrongAnswer
from vizd.watch.probe import NoAnswer, Probe, Refused


def _endless(chunk: bytes, pause_s: float) -> Callable[[BaseHTTPRequestHandler], None]:
    def answer(request: BaseHTTPRequestHandler) -> None:
        request.send_response(200)
        request.end_headers()
        while True:
            request.wfile.write(chunk)
            time.sleep(pause_s)

    return answer


class _CallRecorder(grpc.aio.UnaryStreamClientInterceptor):
    def __init__(self) -> None:
        self.calls: list[grpc.aio.ClientCallDetails] = []

    async def intercept_unary_stream(self, continuation: Any, details: Any, request: Any) -> Any:
        self.calls.append(details)
        return await continuation(details, request)


class ProbeTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.node = NodeServer().start()
        self.addCleanup(self.node.stop)
        self.address, self.thread = self.node.address, PublisherThread()
        self.thread.start()
        self.addCleanup(self.thread.stop)

    def ask(self, question: Callable[[Probe], Awaitable[Any]], timeout_s: float = TIMEOUT_S) -> Any:
        async def ask() -> Any:
            probe = Probe(self.address, timeout_s)
            try:
                return await question(probe)
            finally:
                await probe.close()

        return self.thread.submit(ask()).result()

    def fails(self, question: Callable[[Probe], Awaitable[Any]], error: type[Exception], text: str) -> None:
        self.assertIn(text, str(self.assertRaises(error, self.ask, question)))

    def record_calls(self) -> list[grpc.aio.ClientCallDetails]:
        """Return a list that gets each gRPC call that is started from now on."""
        recorder = _CallRecorder()
        self.patch(grpc.aio, "insecure_channel", partial(grpc.aio.insecure_channel, interceptors=[recorder]))
        return recorder.calls

    def test_the_call_is_cancelled_after_the_first_view(self) -> None:
        async def ask(probe: Probe) -> View:
            view = await probe.view()
            await asyncio.to_thread(wait_until, lambda: not self.node.open_calls)
            return view

        self.node.describe({3: True, 4: False}, 17, {"db-2": "suspect"})
        self.assertEqual(self.ask(ask), View("db-1", 17, {"db-2": "suspect"}, {3: True, 4: False}))

    def test_writes_and_reads_are_counted_apart_and_a_failed_comparison_is_an_answer(self) -> None:
        others = (
            b'kv_requests_total_total{operation="get"} 6\n'
            b'kv_request_duration_ms_count{operation="get",status="success",result="found"} 5\n'
            b'kv_requests_total_total{operation="delete"} 1\n'
            b'kv_request_duration_ms_count{operation="delete",status="success"} 1\n'
            b'kv_requests_total_total{operation="put",status="cas_failed"} 3\n'
        )
        self.node.bodies["/metrics"] = others + metrics_text(success=10, not_leader=2, error=1, unanswered=7)
        self.assertEqual(self.ask(Probe.requests), RequestTotals(Outcomes(11, 2, 1, 4), Outcomes(5, 0, 0, 1), 26.0))

    def test_no_grpc_connection_stays_open_after_a_question(self) -> None:
        def is_connected() -> bool:
            port = f":{self.address.grpc_port:04X}"
            lines = [line for name in ("tcp", "tcp6") for line in Path("/proc/net", name).read_text().splitlines()]
            return any(row[1].endswith(port) and row[3] == "01" for row in map(str.split, lines))

        async def ask(probe: Probe) -> None:
            await probe.view()
            await asyncio.to_thread(wait_until, lambda: not is_connected())

        with socket.create_connection((self.address.host, self.address.grpc_port)):
            self.assertTrue(is_connected())
        self.ask(ask)

    def test_no_call_is_started_without_a_connection_because_grpc_would_leak_its_memory(self) -> None:
        calls = self.record_calls()
        self.ask(Probe.view)
        self.assertEqual(len(calls), 1)

        silent = socket.create_server((self.address.host, 0))
        self.addCleanup(silent.close)
        closing = TCPServer((self.address.host, 0), BaseRequestHandler)
        self.addCleanup(closing.server_close)
        threading.Thread(target=closing.serve_forever, args=(0.02,), daemon=True).start()
        self.addCleanup(closing.shutdown)
        for port, timeout_s, text, cause in (
            (reserved_port(), TIMEOUT_S, "refuses connections", "refused"),
            (closing.server_address[1], TIMEOUT_S, "does not answer with gRPC", ""),
            (silent.getsockname()[1], 0.05, "does not answer within 0.05 s", "unanswered"),
        ):
            self.address = replace(self.address, grpc_port=port)
            error = self.assertRaises(NoAnswer, self.ask, Probe.view, timeout_s)
            self.assertIn(text, str(error))
            self.assertEqual(error.cause, cause)
        self.assertEqual(len(calls), 1)

    def test_the_time_of_the_connect_counts_towards_the_time_of_the_answer(self) -> None:
        calls = self.record_calls()
        proxy = Proxy(self.address.grpc_port)
        self.addCleanup(proxy.close)
        proxy.slow(proxy.down, delay_s=0.1)
        self.address = replace(self.address, grpc_port=proxy.port)
        self.ask(Probe.view)
        self.assertLess(calls[0].timeout, TIMEOUT_S - 0.1)

    def test_a_closed_http_port_is_named_and_is_no_evidence_about_the_node(self) -> None:
        self.address = replace(self.address, http_port=reserved_port())
        why = self.assertRaises(Refused, self.ask, Probe.health)
        self.assertIn("open the HTTP port of the node", str(why))
        self.assertEqual(why.cause, "")

    def test_a_failure_of_http_is_no_evidence_about_the_node_if_both_protocols_share_a_port(self) -> None:
        port = reserved_port()
        self.address = replace(self.address, grpc_port=port, http_port=port)
        causes = [self.assertRaises(Refused, self.ask, question).cause for question in (Probe.view, Probe.health)]
        self.assertEqual(causes, ["refused", ""])

    def test_a_stopped_node_refuses_and_a_frozen_one_does_not_answer(self) -> None:
        self.node.running.clear()
        for question in (Probe.view, Probe.health):
            self.assertIn("does not answer within", str(self.assertRaises(NoAnswer, self.ask, question, 0.05)))
        self.node.stop()
        for question in (Probe.view, Probe.health):
            self.fails(question, Refused, "refuses connections")

    def test_swapped_ports_are_named(self) -> None:
        self.address = replace(self.address, grpc_port=self.address.http_port, http_port=self.address.grpc_port)
        self.fails(Probe.view, NoAnswer, "use the gRPC port")
        self.fails(Probe.health, NoAnswer, "use the HTTP port")

    def test_views_that_are_not_those_of_a_node_are_refused(self) -> None:
        for view, text in (
            (b"", "the view of a NoriKV node"),
            (b"\xff\xff", "the view of a NoriKV node"),
            (b"\x1a\x00", "the view of a NoriKV node"),
            (
                encode_view({"epoch": 1, "nodes": [{"id": "n" * 257, "addr": "", "role": ""}], "shards": []}),
                "256 bytes",
            ),
            (b"\x12\x03\x0a\x01a" * 1_001, "1,000 nodes"),
            (bytes(5 << 20), "more than 4 MiB"),
        ):
            self.node.view = view
            self.fails(Probe.view, WrongAnswer, text)

    def test_other_bodies_are_refused(self) -> None:
        for body in (b"<html>", b'{"status":"ok"}', b"\xff", b'{"a":' + b"[" * 100_000, metrics_text(success=-1)):
            self.node.bodies = dict.fromkeys(("/health", "/metrics"), body)
            self.fails(Probe.health, WrongAnswer, "/health as a NoriKV node")
            self.fails(Probe.requests, WrongAnswer, "/metrics as a NoriKV node")

    def test_an_answer_without_an_end_is_cut_by_its_size_or_its_time(self) -> None:
        self.node.bodies["/health"] = _endless(bytes(65_536), 0)
        self.fails(Probe.health, WrongAnswer, "more than 1 MiB")
        self.node.bodies["/health"] = _endless(b" ", 0.01)
        self.assertIn("within 0.3 s", str(self.assertRaises((WrongAnswer, NoAnswer), self.ask, Probe.health, 0.3)))

    def test_a_redirect_is_not_followed(self) -> None:
        def redirect(request: BaseHTTPRequestHandler) -> None:
            request.send_response(307)
            request.send_header("Location", "/kv/a")
            request.send_header("Content-Length", "0")
            request.end_headers()

        self.node.bodies["/health"] = redirect
        self.fails(Probe.health, WrongAnswer, "with 307")
        self.assertEqual(self.node.asked, {"/health": 1})
