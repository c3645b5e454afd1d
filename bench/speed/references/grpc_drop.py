"""A minimal gRPC handler for the same protocol. It decodes each message, counts its events, drops them, and acks.

    python -m bench.speed.references.grpc_drop

It has the gRPC options and the in-flight limit of the daemon.
"""

import asyncio
from typing import Any

import grpc

from vizd.ingest.errors import MAX_MESSAGE_BYTES
from vizd.ingest.limits import Limits
from vizd.ingest.methods import SERVICE
from vizd.ingest.publish_call import MAX_IN_FLIGHT
from vizd.wire.vizd_pb2 import Ack, PublishRequest, PublishResponse, Welcome


async def _publish(_requests: object, context: Any) -> None:
    raw = await context.read()
    hello = PublishRequest.FromString(raw).hello
    through = hello.next_seq - 1
    welcome = Welcome(stored_through=through, max_in_flight=MAX_IN_FLIGHT, max_message_bytes=MAX_MESSAGE_BYTES)
    await context.write(PublishResponse(welcome=welcome))
    while (raw := await context.read()) is not grpc.aio.EOF:
        through += len(PublishRequest.FromString(raw).events.events)
        await context.write(PublishResponse(ack=Ack(stored_through=through, received_through=through)))


async def _run() -> None:
    server = grpc.aio.server(options=Limits().channel_options(1))
    publish = grpc.stream_stream_rpc_method_handler(_publish, response_serializer=PublishResponse.SerializeToString)
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler(SERVICE, {"Publish": publish}),))
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    print(f"port {port}", flush=True)
    await server.wait_for_termination()


if __name__ == "__main__":
    asyncio.run(_run())
