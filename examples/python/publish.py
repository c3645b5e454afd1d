"""Publish events from several threads."""

import sys
import time
from concurrent.futures import ThreadPoolExecutor

from vizd.client.errors import DaemonError
from vizd.client.simulated import trial_publisher
from vizd.wire.vizd_pb2 import SWIM_KIND_LEAVE, SwimEvt, VizEvent, WalEvt

try:
    # A real node calls Publisher, from vizd.client.publisher, with the same arguments.
    publisher = trial_publisher("127.0.0.1:9091", node=11, node_name="node-11")
except DaemonError as error:
    sys.exit(str(error))


def report_fsync(shard: int) -> None:
    fsync = WalEvt(node=11, seg=7, fsync=WalEvt.Fsync(ms=4))
    publisher.emit(VizEvent(ts_ms=time.time_ns() // 1_000_000, owner_shard=shard, wal=fsync))


publisher.start()
with ThreadPoolExecutor() as threads:
    list(threads.map(report_fsync, range(4)))
# Without a leave, the end of a node is a failure.
publisher.emit(VizEvent(ts_ms=time.time_ns() // 1_000_000, swim=SwimEvt(node=11, kind=SWIM_KIND_LEAVE)))
publisher.close(timeout_s=5)
print(f"{publisher.stats.events.acked} of {publisher.stats.events.emitted} events stored")
