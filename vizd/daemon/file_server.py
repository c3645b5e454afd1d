"""Serves one incident file for ``vizctl``: to this machine for ``open``, or only to its own process for ``--file``."""

import importlib
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import cast

from twisted.internet.error import CannotListenError
from twisted.internet.interfaces import IReactorUNIX
from twisted.internet.protocol import Factory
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
from vizd.web.service import BACKLOG, HttpService
from vizd.web.site import make_site

__all__ = ["SOCKET_URL", "run_server", "serving_in_thread"]

_LOOPBACK = "127.0.0.1"
_SOCKET_HOST = "file"
SOCKET_URL = f"http://{_SOCKET_HOST}"
"""The URL for requests to ``serving_in_thread``. Its host is never looked up, and only appears in errors."""
_STOP_TIMEOUT_S = 2
"""The reactor works in steps of milliseconds. If it does not stop in this time, it ends with the process."""


def run_server(loaded: LoadedFile, port: int, announce: Callable[[str], None]) -> None:
    """Run the reactor, and serve a file to this machine until SIGINT or SIGTERM. Errors go to standard error.

    :param port: 0 selects a free one.
    :param announce: is called with the URL when requests are answered.
    :raises OSError: the port cannot be opened.
    """
    reactor = _prepare_reactor()
    opened = OpenedFile(loaded, Admission([_LOOPBACK]), reactor)
    http = HttpService(
        make_site(opened.root, reactor), [_LOOPBACK], port, reactor, remedy=lambda _: "use another --port, or none"
    )
    http.setServiceParent(opened)
    opened.startService()
    reactor.addSystemEventTrigger("before", "shutdown", opened.stopService)
    reactor.callWhenRunning(announce, f"http://{_LOOPBACK}:{http.port}/")
    reactor.run()


@contextmanager
def serving_in_thread(loaded: LoadedFile, socket_path: Path) -> Iterator[None]:
    """Run the reactor in a thread, and serve a file on a Unix socket. A process can do this only once.

    :raises OSError: the socket cannot be made.
    """
    reactor = _prepare_reactor()
    opened = OpenedFile(loaded, Admission(hosts=frozenset([_SOCKET_HOST])), reactor)
    site = cast(Factory, make_site(opened.root, reactor))
    try:
        cast(IReactorUNIX, reactor).listenUNIX(str(socket_path), site, backlog=BACKLOG, mode=0o600, wantPID=False)
    except CannotListenError as error:
        raise error.socketError from None
    opened.startService()
    thread = threading.Thread(target=reactor.run, kwargs={"installSignalHandlers": False}, name="file", daemon=True)
    thread.start()
    try:
        yield
    finally:
        reactor.callFromThread(reactor.stop)
        thread.join(_STOP_TIMEOUT_S)


def _prepare_reactor() -> IDaemonReactor:
    """Return the reactor, with the daemon's clock. Errors are logged to standard error."""
    # Importing the reactor installs it, so this must not happen when the module is imported.
    reactor = cast(IDaemonReactor, importlib.import_module("twisted.internet.reactor"))
    install_reactor_clock(reactor)
    errors = FilteringLogObserver(textFileLogObserver(sys.stderr), [LogLevelFilterPredicate(LogLevel.warn)])
    globalLogBeginner.beginLoggingTo([errors], redirectStandardIO=False)
    return reactor
