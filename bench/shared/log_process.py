"""One log in Redis, in a process of its own. A new process cannot import it from ``__main__``."""

import time
from dataclasses import dataclass
from multiprocessing.connection import Connection
from typing import Any

__all__ = ["PACE_S", "Asked", "run_log"]

PACE_S = 0.05
NODE = 1


@dataclass(frozen=True, slots=True)
class Asked:
    """The task of one log.

    :ivar appends: whether it appends the windows. Otherwise it only reads them.
    :ivar windows: number of windows in total.
    :ivar events: events per window.
    """

    url: str
    appends: bool
    windows: int
    events: int


def run_log(pipe: Connection, asked: Asked) -> None:
    """Run a log in this process: report readiness, wait for a message, and return latencies in ms and CPU time in s."""
    from twisted.internet import reactor as global_reactor
    from twisted.internet.defer import ensureDeferred
    from twisted.internet.task import deferLater

    from vizd.eventlog.marks import PublisherId, PublisherMark
    from vizd.eventlog.redis.connector import Connector
    from vizd.eventlog.redis.log import RedisLog
    from vizd.eventlog.redis.startup import find_starting_point
    from vizd.eventlog.redis.url import parse_address
    from vizd.eventlog.window import Window, WindowDraft
    from vizd.events.catalogue import KINDS
    from vizd.events.facet import Facets

    reactor: Any = global_reactor
    latencies: list[float] = []
    facet = Facets().facet_of(KINDS[0], (NODE,), None)
    text = b',"node":1,"event":{"type":"Wal","data":{"node":1,"seg":%d,"kind":{"kind":"Fsync","ms":%d}}}}'

    async def work() -> None:
        dialer = Connector(parse_address(asked.url), None, reactor)
        connection = await dialer.connect()
        beginning = await find_starting_point(connection, 1 << 29)
        await connection.close()
        log = RedisLog(
            dialer, beginning, f"bench-{asked.appends}", 3_600_000, 1 << 29, reactor, lambda _: (), pace_s=PACE_S
        )

        def heard(window: Window) -> None:
            if window.fragments and not asked.appends:
                at_ns = int(window.fragments[0][6:].partition(b",")[0])
                latencies.append((time.monotonic_ns() - at_ns) / 1e6)

        log.listen(heard)
        await log.catch_up()
        log.start()
        await log.wait_connected()
        if asked.appends:
            await log.nodes.claim(NODE)
        pipe.send("ready")
        while not pipe.poll():
            await deferLater(reactor, 0.01)
        pipe.recv()
        began_cpu_s = time.process_time()
        publisher = PublisherId(NODE, "bench", 1)
        for number in range(asked.windows if asked.appends else 0):
            last = (number + 1) * asked.events
            fragments = [b'{"ts":%d' % time.monotonic_ns() + text % (number, at) for at in range(asked.events)]
            mark = PublisherMark(publisher, last - asked.events + 1, last, events=asked.events)
            log.append(WindowDraft(time.time_ns() // 1_000_000, 50, [facet] * asked.events, fragments, [mark]))
            await deferLater(reactor, PACE_S - time.time() % PACE_S)  # At multiples of ``PACE_S``, as in a daemon.
        while log.head.seq < asked.windows:
            await deferLater(reactor, 0.1)
        pipe.send((latencies, time.process_time() - began_cpu_s))
        await log.close()

    working = ensureDeferred(work())
    working.addErrback(lambda failure: pipe.send(failure.value))
    working.addBoth(lambda _: reactor.stop())
    reactor.run(installSignalHandlers=False)
