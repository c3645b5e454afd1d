"""Publish events from several threads."""

import time
from concurrent.futures import ThreadPoolExecutor

from vizd.client.publisher import Publisher
from vizd.wire.vizd_pb2 import VizEvent, WalEvt

publisher = Publisher("127.0.0.1:9091", node=11, node_name="node-11")


def report_fsync(shard: int) -> None:
    fsync = WalEvt(node=11, seg=7, fsync=WalEvt.Fsync(ms=4))
    publisher.emit(VizEvent(ts_ms=time.time_ns() // 1_000_000, owner_shard=shard, wal=fsync))


publisher.start()
with ThreadPoolExecutor() as threads:
    list(threads.map(report_fsync, range(4)))
publisher.close(timeout_s=5)
print(f"{publisher.stats.events.acked} of {publisher.stats.events.emitted} events stored")
