"""``twistd``, which also prints how the daemon is built when it has stored its first event: ``design: {JSON}``."""

import gc
import inspect
import json
import sys
import threading
from types import FrameType
from typing import Any

from twisted.application.service import IService, IServiceCollection
from twisted.internet import reactor
from twisted.internet.task import LoopingCall
from twisted.scripts.twistd import run

receiving_threads: set[str] = set()


def note_receiving_thread(frame: FrameType, event: str, _: object) -> None:
    if frame.f_code.co_qualname == "Inbox.append_message":
        receiving_threads.add(threading.current_thread().name)


def class_names(value: object) -> list[str]:
    return [f"{each.__module__}.{each.__name__}" for each in type(value).__mro__]


def describe(daemon: Any) -> dict[str, Any]:
    callers = [each.frame.f_locals.get("self") for each in inspect.stack(0)]
    root = daemon
    while root.parent is not None:
        root = root.parent
    on_reactor = [getattr(each, "protocol", None) or getattr(each, "factory", None) for each in reactor.getReaders()]
    return {
        "root": root.name,
        "services": [each.name for each in IServiceCollection(daemon) if IService.providedBy(each) and each.running],
        "on_reactor": [name for each in on_reactor for name in class_names(each)],
        "loop_intervals": sorted({each.interval for each in callers if isinstance(each, LoopingCall) and each.running}),
        "appending_thread": threading.current_thread().name,
        "receiving_threads": sorted(receiving_threads),
        "modules": sorted(name for name, module in list(sys.modules.items()) if module is not None),
    }


def report(daemon: Any) -> None:
    print("design:", json.dumps(describe(daemon)), file=sys.__stdout__, flush=True)


def observe() -> None:
    from vizd.service import Vizd

    [daemon] = [each for each in gc.get_objects() if type(each) is Vizd]
    daemon.status.log.listen(lambda window: window.fragments and report(daemon))


if __name__ == "__main__":
    threading.setprofile(note_receiving_thread)
    reactor.callWhenRunning(observe)
    run()
