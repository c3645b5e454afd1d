"""The gRPC server: an asyncio event loop in its own thread, with methods for the reactor's thread.

The synchronous gRPC server needs a thread for each open stream. This one serves all streams in one thread.

Both versions have the same messages. Tools try ``v1`` first, but grpcio-reflection only has ``v1alpha``.
"""

import asyncio
import logging
import socket
import threading
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from concurrent.futures import Future
from typing import Any

import grpc
from google.protobuf import descriptor_pool
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from grpc_health.v1 import health, health_pb2
from grpc_reflection.v1alpha import reflection, reflection_pb2

from vizd.access.forwarded import join_address
from vizd.eventlog.window import PublisherId, PublisherMark
from vizd.events.watchers import is_watcher
from vizd.ingest.access import AccessControl, AccessRules
from vizd.ingest.forget import ForgetCalls
from vizd.ingest.inbox import Inbox
from vizd.ingest.members import ClusterMember
from vizd.ingest.operator_marks import OperatorMarks
from vizd.ingest.publish import PublishCalls
from vizd.ingest.publish_call import WindowTimes
from vizd.ingest.refusal_log import RefusalCounter
from vizd.ingest.registry import KnownPublisher, Registry, StreamError
from vizd.ingest.silence import SilenceCalls
from vizd.state.silences import Silence
from vizd.wire import vizd_pb2

__all__ = ["LOCAL_HOST", "SERVICE", "GrpcServer", "REFLECTION_SERVICES"]

_V1 = "grpc.reflection.v1"
_V1ALPHA = "grpc.reflection.v1alpha"
REFLECTION_SERVICES = (f"{_V1}.ServerReflection", f"{_V1ALPHA}.ServerReflection")


class Reflection:
    """Answers calls of both versions."""

    request_from_bytes: Callable[[bytes], Any] = reflection_pb2.ServerReflectionRequest.FromString
    answer_to_bytes: Callable[[Any], bytes] = reflection_pb2.ServerReflectionResponse.SerializeToString

    def __init__(self, names: tuple[str, ...]) -> None:
        """
        :param names: the full names of the services to list.
        """
        pool = descriptor_pool.Default()
        pool.Add(_v1_proto())
        self._servicer = reflection.aio.ReflectionServicer((*names, *REFLECTION_SERVICES), pool)

    async def handle_call(self, requests: AsyncIterator[Any], context: Any) -> None:
        """Handle a call of ``ServerReflectionInfo``."""
        async for answer in self._servicer.ServerReflectionInfo(requests, context):
            await context.write(answer)


def _v1_proto() -> FileDescriptorProto:
    """Return the proto file of ``v1``, which differs from that of ``v1alpha`` only in its package name."""
    proto = FileDescriptorProto()
    reflection_pb2.DESCRIPTOR.CopyToProto(proto)
    proto.name, proto.package = "grpc/reflection/v1/reflection.proto", _V1
    for message in proto.message_type:
        for field in message.field:
            if field.type_name:
                field.type_name = _v1_type_name(field.type_name)
    for service in proto.service:
        for method in service.method:
            method.input_type, method.output_type = _v1_type_name(method.input_type), _v1_type_name(method.output_type)
    return proto


def _v1_type_name(type_name: str) -> str:
    return type_name.replace(f".{_V1ALPHA}.", f".{_V1}.")


LOCAL_HOST = "127.0.0.1"
START_TIMEOUT_S = 10.0
LINGER_S = 0.2
"""Time to send the last messages after every stream has ended. Calls of health and reflection, which can stay open
without limit, are cut then."""

SERVICE = vizd_pb2.DESCRIPTOR.services_by_name["VizIngestService"].full_name


async def _list_nothing() -> tuple[()]:
    return ()


class GrpcServer:
    """A server that is used once: ``start``, then ``stop_reading``, then ``stop``."""

    def __init__(
        self,
        registry: Registry,
        inbox: Inbox,
        now_ms: Callable[[], int],
        access: AccessRules | None = None,
        on_refused: Callable[[Counter[str], str], object] = lambda counts, last: None,
        windows: WindowTimes | None = None,
        owns_node: Callable[[int], bool] = lambda node: True,
        claim_node: Callable[[PublisherId], Awaitable[Iterable[KnownPublisher]]] | None = None,
        connected_to_log: Callable[[], Awaitable[Iterable[PublisherId]]] | None = None,
        *,
        list_members: Callable[[], Awaitable[Sequence[ClusterMember]]] = _list_nothing,
        list_silences: Callable[[], Awaitable[Sequence[Silence]]] = _list_nothing,
        describe_members: Callable[[], Awaitable[Sequence[ClusterMember]]] = _list_nothing,
    ) -> None:
        """
        :param now_ms: a wall clock, in milliseconds since the Unix epoch.
        :param access: the conditions for calls; ``None``: every client that can reach the port may call.
        :param on_refused: called in the gRPC thread, at most once a second, with the number of refused calls by reason,
            and the address of the last one.
        :param windows: see ``PublishCalls``; ``None``: unknown.
        :param owns_node: see ``PublishCalls``.
        :param claim_node: see ``PublishCalls``; called and awaited in the gRPC thread.
        :param connected_to_log: returns the publishers that are connected according to a shared log; called
            and awaited in the gRPC thread.
        :param list_members: see ``ForgetCalls``; called and awaited in the gRPC thread.
        :param list_silences: see ``SilenceCalls``; called and awaited in the gRPC thread.
        :param describe_members: as ``list_members``, for ``DescribeNode``. It may also answer during a stall.
        """
        self._windows = windows or WindowTimes()
        self._registry = registry
        self._inbox = inbox
        self._now_ms = now_ms
        self._access = access or AccessRules()
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._run, name="grpc", daemon=True)
        self._calls: PublishCalls | None = None
        self._health = health.aio.HealthServicer()
        self._owns_node = owns_node
        self._claim_node = claim_node
        self._connected_to_log = connected_to_log
        self._describe_members = describe_members
        self._refusal_counter = RefusalCounter(self._loop.call_later, on_refused)
        self._access_control = AccessControl(self._access, self._refusal_counter.count_refusal, self._loop.time)
        check_name = self._access_control.check_node_name
        self._operator_marks = OperatorMarks(inbox)
        self._forget_calls = ForgetCalls(self._operator_marks, list_members, check_name)
        self._silence_calls = SilenceCalls(self._operator_marks, list_members, list_silences, check_name)
        self._server: Any = None
        self.local_port: int | None = None
        """A further port on ``LOCAL_HOST``, without TLS, for a publisher in this process."""
        self._silence_task: asyncio.Task[None] | None = None

    def start(self, hosts: Sequence[str], port: int, *, with_local_port: bool = False) -> int:
        """Listen, and return the port. Blocks until the port is open or an error is known.

        :param port: 0: any free port.
        :param with_local_port: also open ``local_port``.
        :raises OSError: the port cannot be opened; the message names it.
        """
        logging.getLogger("grpc._cython.cygrpc").addFilter(_should_log)
        self._thread.start()
        try:
            starting = self._start(hosts, port, with_local_port=with_local_port)
            return asyncio.run_coroutine_threadsafe(starting, self._loop).result(START_TIMEOUT_S)
        except BaseException:
            self._loop.call_soon_threadsafe(self._loop.stop)
            raise

    def _run(self) -> None:
        asyncio.set_event_loop(self._loop)
        self._loop.run_forever()
        left = asyncio.all_tasks(self._loop)
        if left:  # Tasks of gRPC, for example of calls that were cut. They end soon, or are not needed any more.
            self._loop.run_until_complete(asyncio.wait(left, timeout=1.0))
        self._loop.close()

    async def _start(self, hosts: Sequence[str], port: int, *, with_local_port: bool) -> int:
        limits, tls = self._access.limits, self._access.tls
        access_control = self._access_control
        calls = self._calls = PublishCalls(
            self._registry, self._inbox, self._now_ms, access_control.check_node_name, self._windows, self._owns_node,
            self._claim_node,
        )  # fmt: skip
        server = self._server = grpc.aio.server(
            maximum_concurrent_rpcs=limits.calls, options=limits.channel_options(len(hosts))
        )
        server.add_generic_rpc_handlers(self._handlers(access_control, calls))
        for host in hosts:
            credentials = tls.server_credentials() if tls else None
            port = _bind(server, host, port, credentials)
        if with_local_port and (tls is None or tls.client_ca is None):  # It must not bypass client certificates.
            self.local_port = _bind(server, LOCAL_HOST, 0, None)
        await server.start()
        for name in ("", SERVICE):
            await self._health.set(name, health_pb2.HealthCheckResponse.SERVING)
        self._inbox.on_drained = lambda: self._call_soon(calls.resume_reading)
        self._silence_task = asyncio.create_task(calls.mark_silent_nodes())
        return port

    def _handlers(self, access_control: AccessControl, calls: PublishCalls) -> tuple[grpc.GenericRpcHandler, ...]:
        """Return all methods of the port, each with access control."""
        publish = grpc.stream_stream_rpc_method_handler(
            access_control.guard_publish(calls.publish), response_serializer=vizd_pb2.PublishResponse.SerializeToString
        )
        list_nodes = grpc.unary_unary_rpc_method_handler(
            access_control.guard_auxiliary(self._list_connected_nodes, needs_token=True),
            response_serializer=vizd_pb2.ListConnectedNodesResponse.SerializeToString,
        )
        forget = grpc.unary_unary_rpc_method_handler(
            access_control.guard_auxiliary(self._forget_calls.forget_node, needs_token=True),
            response_serializer=vizd_pb2.ForgetNodeResponse.SerializeToString,
        )
        begin_silence = grpc.unary_unary_rpc_method_handler(
            access_control.guard_auxiliary(self._silence_calls.begin_silence, needs_token=True),
            response_serializer=vizd_pb2.BeginSilenceResponse.SerializeToString,
        )
        end_silences = grpc.unary_unary_rpc_method_handler(
            access_control.guard_auxiliary(self._silence_calls.end_silences, needs_token=True),
            response_serializer=vizd_pb2.EndSilencesResponse.SerializeToString,
        )
        describe = grpc.unary_unary_rpc_method_handler(
            access_control.guard_auxiliary(self._describe_node, needs_token=True),
            vizd_pb2.DescribeNodeRequest.FromString,
            vizd_pb2.DescribeNodeResponse.SerializeToString,
        )
        ask, answer = health_pb2.HealthCheckRequest.FromString, health_pb2.HealthCheckResponse.SerializeToString
        check = grpc.unary_unary_rpc_method_handler(
            access_control.guard_auxiliary(self._health.Check, needs_token=False), ask, answer
        )
        watch = grpc.unary_stream_rpc_method_handler(
            access_control.guard_auxiliary(self._health.Watch, needs_token=False), ask, answer
        )
        reflection = Reflection((SERVICE, health.SERVICE_NAME))
        reflect = grpc.stream_stream_rpc_method_handler(
            access_control.guard_auxiliary(reflection.handle_call, needs_token=True),
            Reflection.request_from_bytes,
            Reflection.answer_to_bytes,
        )
        methods = {
            SERVICE: {
                "Publish": publish,
                "ListConnectedNodes": list_nodes,
                "ForgetNode": forget,
                "DescribeNode": describe,
                "BeginSilence": begin_silence,
                "EndSilences": end_silences,
            },
            health.SERVICE_NAME: {"Check": check, "Watch": watch},
        }
        methods |= {name: {"ServerReflectionInfo": reflect} for name in REFLECTION_SERVICES}
        return tuple(grpc.method_handlers_generic_handler(name, each) for name, each in methods.items())

    async def _list_connected_nodes(self, _request: bytes, _context: Any) -> vizd_pb2.ListConnectedNodesResponse:
        """The handler of ``VizIngestService.ListConnectedNodes``."""
        publishers = list(await self._connected_to_log()) if self._connected_to_log else []
        publishers += (stream.known.publisher for stream in self._registry.streams.values() if not stream.silent)
        nodes = (each for each in publishers if not is_watcher(each.incarnation))
        response = vizd_pb2.ListConnectedNodesResponse()
        for node, name in sorted({each.node: each.name for each in nodes}.items()):
            response.nodes.add(node=node, node_name=name)
        return response

    async def _describe_node(
        self, request: vizd_pb2.DescribeNodeRequest, context: Any
    ) -> vizd_pb2.DescribeNodeResponse:
        """The handler of ``VizIngestService.DescribeNode``."""
        try:
            members = [each for each in await self._describe_members() if each.heard_ms_ago is not None]
        except StreamError as why:
            await context.abort(grpc.StatusCode[why.code], why.details)
        found = [each for each in members if each.publisher.node == request.node]
        found += [each for each in members if each.publisher.name == request.node_name]
        if not found:
            return vizd_pb2.DescribeNodeResponse(node=request.node)
        return vizd_pb2.DescribeNodeResponse(
            node=found[0].publisher.node, incarnation=found[0].publisher.incarnation, is_sending=found[0].is_talking,
            heard_ms_ago=found[0].heard_ms_ago,
        )  # fmt: skip

    def acknowledge_marks(self, marks: Sequence[PublisherMark]) -> None:
        """Acknowledge events that the log has stored. Called in the reactor's thread."""
        if marks and self._calls is not None:
            self._call_soon(self._acknowledge_marks, self._calls, marks)

    def _acknowledge_marks(self, calls: PublishCalls, marks: Sequence[PublisherMark]) -> None:
        calls.acknowledge_marks(marks)
        self._operator_marks.acknowledge_marks(marks)

    def release_node(self, node: int) -> None:
        """See ``PublishCalls.release_node``. Called in the reactor's thread."""
        if self._calls is not None:
            self._call_soon(self._calls.release_node, node)

    def _call_soon(self, function: Callable[..., object], *arguments: object) -> None:
        if self._thread.is_alive():
            self._loop.call_soon_threadsafe(function, *arguments)

    def stop_reading(self) -> "Future[None]":
        """Accept no new streams, and read nothing more. When this is done, all received events are in the inbox."""
        return asyncio.run_coroutine_threadsafe(self._stop_reading(), self._loop)

    async def _stop_reading(self) -> None:
        assert self._calls is not None  # noqa: S101
        await self._health.enter_graceful_shutdown()
        self._calls.stop_reading()
        self._operator_marks.is_draining = True

    def stop(self, timeout_s: float) -> "Future[None]":
        """Send the last acks, end every stream with UNAVAILABLE, and close the port.

        :param timeout_s: streams that are still open after this time are cut.
        """
        return asyncio.run_coroutine_threadsafe(self._stop(timeout_s), self._loop)

    async def _stop(self, timeout_s: float) -> None:
        assert self._calls is not None  # noqa: S101
        await self._calls.end_calls(timeout_s)
        await self._server.stop(LINGER_S)
        if self._silence_task is not None:
            self._silence_task.cancel()
        self._refusal_counter.report_counts()
        self._loop.call_soon(self._loop.stop)


def _should_log(record: logging.LogRecord) -> bool:
    """Return false for the traceback that gRPC logs if a peer disconnects while the end of its call is being sent."""
    error = record.exc_info[1] if record.exc_info else None
    return type(error).__name__ != "ExecuteBatchError"


def _bind(server: Any, host: str, port: int, credentials: grpc.ServerCredentials | None) -> int:
    """Listen on one address, and return the port.

    The socket is tested first, because gRPC's own error does not name the cause.

    :raises OSError: the port cannot be opened.
    """
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    address = join_address(host, port)
    try:
        with socket.socket(family) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((host, port))
    except OSError as why:
        raise OSError(why.errno, f"can't listen on {address} for gRPC: {why.strerror or why}") from None
    try:
        if credentials is not None:
            return int(server.add_secure_port(address, credentials))
        return int(server.add_insecure_port(address))
    except RuntimeError as why:
        raise OSError(f"can't listen on {address} for gRPC: {why}") from None
