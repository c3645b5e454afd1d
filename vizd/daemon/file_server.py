"""Runs the process of ``vizctl open``: a server for one incident file, on this machine only."""

import importlib
import sys
from collections.abc import Callable
from typing import cast

from twisted.logger import (
    FilteringLogObserver,
    LogLevel,
    LogLevelFilterPredicate,
    globalLogBeginner,
    textFileLogObserver,
)

from vizd.daemon.loaded_file import LoadedFile
from vizd.daemon.opened_file import OpenedFile
from vizd.daemon.reactor_clock import install_reactor_clock
from vizd.util.reactor_interfaces import IDaemonReactor
from vizd.web.admission import Admission
from vizd.web.service import HttpService
from vizd.web.site import make_site

__all__ = ["run_server"]

_LOOPBACK = "127.0.0.1"


def run_server(loaded: LoadedFile, port: int, announce: Callable[[str], None]) -> None:
    """Run the reactor, and serve a file to this machine until SIGINT or SIGTERM. Errors go to standard error.

    :param port: 0 selects a free one.
    :param announce: is called with the URL when requests are answered.
    :raises OSError: the port cannot be opened.
    """
    # Importing the reactor installs it, so this must not happen when the module is imported.
    reactor = cast(IDaemonReactor, importlib.import_module("twisted.internet.reactor"))
    install_reactor_clock(reactor)
    errors = FilteringLogObserver(textFileLogObserver(sys.stderr), [LogLevelFilterPredicate(LogLevel.warn)])
    globalLogBeginner.beginLoggingTo([errors], redirectStandardIO=False)
    opened = OpenedFile(loaded, Admission([_LOOPBACK]), reactor)
    http = HttpService(
        make_site(opened.root, reactor), [_LOOPBACK], port, reactor, remedy=lambda _: "use another --port, or none"
    )
    http.setServiceParent(opened)
    opened.startService()
    reactor.addSystemEventTrigger("before", "shutdown", opened.stopService)
    reactor.callWhenRunning(announce, f"http://{_LOOPBACK}:{http.port}/")
    reactor.run()
