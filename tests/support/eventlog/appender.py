"""``python -m tests.support.eventlog.appender DIRECTORY``: append to the log in this directory until it is killed.

A line is printed for each window when the listeners receive it. Only then the daemon would ack its events.
"""

import sys
from pathlib import Path
from typing import Any

from twisted.internet import reactor
from twisted.internet.task import LoopingCall

from tests.support.eventlog.small_blocks import numbered_draft, seal_early
from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.keyframe import STATE
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import Window

MAX_AGE_MS = 20_000
"""400 windows of ``numbered_draft``, so that there is always something to trim."""


def main() -> None:
    seal_early(setattr)
    Segment.MAX_AGE_MS = 1_000
    directory: Any = Path(sys.argv[1])
    folded: list[int] = []
    log = DiskLog(
        directory, "here", MAX_AGE_MS, 1 << 30, reactor, lambda: ((STATE, b"%d" % seq) for seq in folded[-50:])
    )
    appended = log.head.seq

    def append() -> None:
        nonlocal appended
        while log.can_append and appended < log.head.seq + 20:
            appended += 1
            log.append(numbered_draft(appended))

    def tell(window: Window) -> None:
        folded.append(window.seq)
        sys.stdout.write(f"{window.seq} {window.start_ms}\n")
        sys.stdout.flush()

    log.listen(tell)
    log.start()
    LoopingCall(append).start(0.001)
    reactor.run()  # type: ignore[attr-defined]


if __name__ == "__main__":
    main()
