"""The methods of the gRPC port, each connected with its handler and its access control.

The port has three services: the daemon's own, health, and reflection. The handlers have modules of their own.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

import grpc
from google.protobuf.message import Message
from grpc_health.v1 import health, health_pb2

from vizd.actions.errors import ActionError, Reason
from vizd.actions.members import ClusterMember
from vizd.ingest.access import AccessControl, MethodHandler
from vizd.ingest.errors import CallError, parse_request
from vizd.ingest.node_queries import NodeQueries
from vizd.ingest.operator_calls import GrpcActions, OperatorCalls, refuse_action
from vizd.ingest.ownership import NodeClaims
from vizd.ingest.publish import PublishCalls
from vizd.ingest.reflection import REFLECTION_SERVICES, Reflection
from vizd.ingest.registry import Registry
from vizd.util.daemon_id import health_name_of
from vizd.wire import vizd_pb2

__all__ = ["SERVICE", "ClusterCallbacks", "Methods"]

SERVICE = vizd_pb2.DESCRIPTOR.services_by_name["VizIngestService"].full_name
_STATUS_OF_REASON = {
    Reason.INVALID: grpc.StatusCode.INVALID_ARGUMENT,
    Reason.NOT_FOUND: grpc.StatusCode.NOT_FOUND,
    Reason.CONFLICT: grpc.StatusCode.FAILED_PRECONDITION,
    Reason.TOO_MANY: grpc.StatusCode.RESOURCE_EXHAUSTED,
    Reason.UNAVAILABLE: grpc.StatusCode.UNAVAILABLE,
    Reason.UNCONFIRMED: grpc.StatusCode.UNAVAILABLE,
}


@dataclass(frozen=True, slots=True)
class ClusterCallbacks:
    """What the handlers ask the daemon. Each is called in the reactor's thread, and may raise ``CallError``.

    :ivar actions: ``None``: the daemon has operators, who act only by HTTP.
    :ivar describe_members: returns the members of the cluster, for ``DescribeNode``.
    :ivar has_real_nodes: returns whether a real node has published to the log.
    """

    actions: GrpcActions | None
    describe_members: Callable[[], Sequence[ClusterMember]]
    has_real_nodes: Callable[[], bool]


class Methods:
    """The table of methods, and all their handlers except that of ``Publish``. It is used in the gRPC thread."""

    def __init__(
        self,
        access_control: AccessControl,
        registry: Registry,
        cluster: ClusterCallbacks,
        ask_reactor: Callable[[Callable[[], Any]], Awaitable[Any]],
        claims: NodeClaims | None,
    ) -> None:
        """
        :param ask_reactor: calls a function in the reactor's thread, and returns its result.
        :param claims: ``None``: no other daemon shares the log.
        """
        self._access_control = access_control
        describe_members = partial(ask_reactor, cluster.describe_members)
        has_real_nodes = partial(ask_reactor, cluster.has_real_nodes)
        self._health = health.aio.HealthServicer()
        self._node_queries = NodeQueries(registry, claims, describe_members, has_real_nodes)
        self._operator_calls = None
        if cluster.actions is not None:
            self._operator_calls = OperatorCalls(cluster.actions, ask_reactor, access_control.check_node_name)

    async def start_serving(self, daemon_id: str) -> None:
        """Answer health checks with SERVING."""
        # The empty name stands for the whole server.
        for name in ("", SERVICE, health_name_of(daemon_id)):
            await self._health.set(name, health_pb2.HealthCheckResponse.SERVING)

    async def stop_serving(self) -> None:
        """Answer health checks with NOT_SERVING."""
        await self._health.enter_graceful_shutdown()

    def grpc_handlers(self, calls: PublishCalls) -> list[grpc.GenericRpcHandler]:
        """Return all services of the port, with ``calls`` as the handler of ``Publish``.

        Each method has access control, and parses its requests only after it. So gRPC gets no parser, and passes bytes.
        """
        methods_by_service = {
            SERVICE: self._ingest_methods(calls),
            health.SERVICE_NAME: self._health_methods(),
        }
        reflection_methods = self._reflection_methods()
        for service in REFLECTION_SERVICES:
            methods_by_service[service] = reflection_methods
        return [grpc.method_handlers_generic_handler(name, methods) for name, methods in methods_by_service.items()]

    def _ingest_methods(self, calls: PublishCalls) -> dict[str, grpc.RpcMethodHandler]:
        publish = self._access_control.guard_publish(calls.publish)
        queries = self._node_queries
        return {
            "Publish": grpc.stream_stream_rpc_method_handler(publish, response_serializer=_serialize),
            "ListConnectedNodes": self._unary(queries.list_connected_nodes, vizd_pb2.ListConnectedNodesRequest),
            "DescribeNode": self._unary(queries.describe_node, vizd_pb2.DescribeNodeRequest),
            **self._action_methods(),
        }

    def _action_methods(self) -> dict[str, grpc.RpcMethodHandler]:
        calls = self._operator_calls
        if calls is None:
            # An operator's token is not valid on this port, and its owner has to learn where to use it.
            refusal = grpc.unary_unary_rpc_method_handler(self._guard(refuse_action, needs_token=False))
            return dict.fromkeys(("ForgetNode", "BeginSilence", "EndSilences"), refusal)
        return {
            "ForgetNode": self._unary(calls.forget_node, vizd_pb2.ForgetNodeRequest),
            "BeginSilence": self._unary(calls.begin_silence, vizd_pb2.BeginSilenceRequest),
            "EndSilences": self._unary(calls.end_silences, vizd_pb2.EndSilencesRequest),
        }

    def _unary(self, method: MethodHandler, request_type: type[Message]) -> grpc.RpcMethodHandler:
        guarded = self._guard(_with_parsed_request(method, request_type), needs_token=True)
        return grpc.unary_unary_rpc_method_handler(guarded, response_serializer=_serialize)

    def _health_methods(self) -> dict[str, grpc.RpcMethodHandler]:
        request_type = health_pb2.HealthCheckRequest
        # Load balancers and probes have no token.
        check = self._guard(_with_parsed_request(self._health.Check, request_type), needs_token=False)
        watch = self._guard(_with_parsed_request(self._health.Watch, request_type), needs_token=False)
        return {
            "Check": grpc.unary_unary_rpc_method_handler(check, response_serializer=_serialize),
            "Watch": grpc.unary_stream_rpc_method_handler(watch, response_serializer=_serialize),
        }

    def _reflection_methods(self) -> dict[str, grpc.RpcMethodHandler]:
        reflection = Reflection((SERVICE, health.SERVICE_NAME))
        guarded = self._guard(reflection.handle_call, needs_token=True)
        return {"ServerReflectionInfo": grpc.stream_stream_rpc_method_handler(guarded, response_serializer=_serialize)}

    def _guard(self, method: MethodHandler, *, needs_token: bool) -> MethodHandler:
        """Add access control and the status of a ``CallError`` to a method other than ``Publish``."""
        return self._access_control.guard_auxiliary(_with_error_status(method), needs_token=needs_token)


def _with_parsed_request(method: MethodHandler, request_type: type[Message]) -> MethodHandler:
    """Return a handler that takes the request as bytes, and raises ``CallError`` if they are malformed."""

    async def handle(raw: bytes, context: Any) -> Any:
        return await method(parse_request(request_type, raw), context)

    return handle


def _with_error_status(method: MethodHandler) -> MethodHandler:
    """Return a handler that ends the call with the status of a ``CallError`` or an ``ActionError`` of ``method``."""

    async def handle(request: Any, context: Any) -> Any:
        try:
            return await method(request, context)
        except CallError as error:
            await context.abort(grpc.StatusCode[error.code], error.details)
        except ActionError as error:
            await context.abort(_STATUS_OF_REASON[error.reason], error.text)

    return handle


def _serialize(response: Message) -> bytes:
    return response.SerializeToString()
