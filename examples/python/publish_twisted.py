"""Publish events from a Twisted program."""

import sys
import time
from typing import Any

from twisted.internet.defer import ensureDeferred
from twisted.internet.task import react
from twisted.internet.threads import deferToThread

from vizd.client.errors import DaemonError
from vizd.client.simulated import trial_publisher
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE, SWIM_KIND_LEAVE, SwimEvt, VizEvent

try:
    # A real node calls Publisher, from vizd.client.publisher, with the same arguments.
    publisher = trial_publisher("127.0.0.1:9091", node=13, node_name="node-13")
except DaemonError as error:
    sys.exit(str(error))


async def main(_reactor: Any) -> None:
    publisher.start()
    # Without a leave, the end of a node is a failure.
    for kind in SWIM_KIND_ALIVE, SWIM_KIND_LEAVE:
        publisher.emit(VizEvent(ts_ms=time.time_ns() // 1_000_000, swim=SwimEvt(node=13, kind=kind)))
    await deferToThread(publisher.close, timeout_s=5)
    print(f"{publisher.stats.events.acked} of {publisher.stats.events.emitted} events stored")


react(lambda reactor: ensureDeferred(main(reactor)))
