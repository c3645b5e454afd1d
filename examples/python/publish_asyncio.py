"""Publish events from an asyncio program."""

import asyncio
import sys
import time

from vizd.client.errors import DaemonError
from vizd.client.simulated import trial_publisher
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE, SWIM_KIND_LEAVE, SwimEvt, VizEvent

try:
    # A real node calls Publisher, from vizd.client.publisher, with the same arguments.
    publisher = trial_publisher("127.0.0.1:9091", node=12, node_name="node-12")
except DaemonError as error:
    sys.exit(str(error))


async def main() -> None:
    publisher.start()
    # Without a leave, the end of a node is a failure.
    for kind in SWIM_KIND_ALIVE, SWIM_KIND_LEAVE:
        publisher.emit(VizEvent(ts_ms=time.time_ns() // 1_000_000, swim=SwimEvt(node=12, kind=kind)))
    await asyncio.to_thread(publisher.close, timeout_s=5)
    print(f"{publisher.stats.events.acked} of {publisher.stats.events.emitted} events stored")


asyncio.run(main())
