"""The subcommand ``vizd`` of ``twistd``: parses the command line and creates the daemon."""

import os
import signal
import sys
import time
import traceback
from collections.abc import Callable, Sequence
from functools import partial
from importlib import import_module
from types import TracebackType
from typing import TYPE_CHECKING, Any

from twisted.application.service import IService, MultiService, Service
from twisted.logger import ILogObserver, Logger
from twisted.python.usage import Options as UsageOptions
from twisted.python.usage import UsageError

from vizd import __version__
from vizd.config.environment import service_links, unknown_variables
from vizd.config.options import OPTIONS, Config, ConfigError
from vizd.daemon.first_process import end_at_once_on
from vizd.daemon.process import handle_hangup
from vizd.daemon.systemd import SupervisorNotifier
from vizd.monitoring.log_output import create_observer

if TYPE_CHECKING:  # ``makeService`` imports the daemon, so that ``--check`` and ``--help`` do not have to wait for it.
    from vizd.config.credentials import Credentials
    from vizd.daemon.shared_log import SharedLog
    from vizd.notify.stores import Memory
    from vizd.service import Vizd

__all__ = ["Options", "makeService"]

_logger = Logger("vizd.twistd_command")

_VARIABLES = [option.variable for option in OPTIONS]


class Options(UsageOptions):
    """The options of ``config``, and the flags."""

    synopsis = "[options]"
    longdesc = "Receives events from the nodes of a NoriKV cluster, and sends them to dashboards."
    optParameters = [  # noqa: RUF012 -- usage.Options reads it from the class
        [
            option.name,
            None,
            None,
            f"{option.help} [{option.variable}]" + (f" [default: {option.default}]" if option.default else ""),
        ]
        for option in OPTIONS
    ]
    optFlags = [  # noqa: RUF012
        ["check", None, "validate the configuration, print the result and exit"],
        ["demo", None, "start a simulated cluster that publishes to this daemon"],
    ]

    config: Config

    def opt_version(self) -> None:
        """Print the version of norikv-vizd and exit."""
        print(f"norikv-vizd {__version__}")  # noqa: T201 -- the output of --version
        raise SystemExit(0)

    def parseOptions(self, options: Any = None) -> None:
        """Parse and check all options.

        :raises SystemExit: with an error of one line. A ``UsageError`` would print the whole help text.
        """
        try:
            super().parseOptions(options)
        except UsageError as why:
            raise SystemExit(f"vizd: {why}") from None

    def parseArgs(self, *arguments: str) -> None:
        """Refuse all positional arguments."""
        if arguments:
            shown = "a URL" if "://" in arguments[0] else repr(arguments[0])  # A URL can be a secret.
            raise SystemExit(f"vizd: {shown} is not an option: see twistd vizd --help")

    def postOptions(self) -> None:
        """Read the configuration."""
        # gRPC is imported later, and reads this variable then. By default it writes a line to standard error for each
        # handshake that fails, so any client could flood the output.
        os.environ.setdefault("GRPC_VERBOSITY", "ERROR")
        try:
            self.config = Config.read(self, os.environ)
        except ConfigError as why:
            raise SystemExit(f"vizd: {why}") from None
        if self["check"]:
            for text in (*unknown_variables(os.environ, _VARIABLES), *self.config.warnings()):
                print(f"vizd: warning: {text}", file=sys.stderr)  # noqa: T201
            if problem := self.config.grpc_problem():
                raise SystemExit(f"vizd: --tls-cert: {problem}")
            print("vizd: the configuration is valid")  # noqa: T201 -- the output of --check
            raise SystemExit(0)
        if self.parent is not None and self.parent.get("nodaemon") and not _has_pid_file_option(sys.argv):
            self.parent["pidfile"] = ""  # The working directory can be read-only, or have the file of another daemon.


def makeService(options: Options, reactor: Any = None) -> IService:
    """Return the daemon as a service for ``twistd``.

    All modules that this daemon uses are imported here, because ``twistd`` drops its privileges later.
    """
    from twisted.internet import reactor as running_reactor

    from vizd.config.credentials import Credentials

    config = options.config
    for module, is_used in (
        ("vizd.service", True),
        ("vizd.eventlog.disk.log", config.data_dir),
        ("vizd.daemon.demo", config.demo or config.demo_file),
        ("vizd.daemon.watch_service", config.watch),
        ("vizd.notify.service", config.notify_file),
        ("vizd.notify.heartbeat", config.heartbeat_url),
        ("httpcore", config.heartbeat_url),  # httpx imports it at its first request.
        ("vizd.daemon.node_handover", config.redis_url),
    ):
        if is_used:
            import_module(module)

    if reactor is None:
        reactor = running_reactor
        # By default its timers use the wall clock, and stop for as long as that was set back.
        reactor.seconds = time.monotonic
    sys.excepthook = partial(_print_error_and_exit, config.log_level == "debug")
    _log_variables()
    daemon = _WithLogObserver(options, reactor)
    credentials = Credentials.read(config)  # Before twistd drops its privileges.
    if config.redis_url is None:
        _CreatedAtStart(partial(_create_alone, config, reactor, credentials)).setServiceParent(daemon)
    else:
        from vizd.daemon.shared_log import SharedLogDaemon  # Redis needs modules that other daemons do not.
        from vizd.notify.stores import Memory

        create_daemon = partial(_create_daemon, reactor, Memory())
        SharedLogDaemon(config, reactor, credentials, create_daemon, os.environ, _exit_with_error).setServiceParent(
            daemon
        )
    reactor.callWhenRunning(_stop_on_signals, reactor)  # The reactor installs its own handlers when it starts.
    return daemon


def _log_variables() -> None:
    """Log variables that are ignored. Twisted keeps the messages until the log observer is installed."""
    links = service_links(os.environ, _VARIABLES)
    if links:
        _logger.info("ignored {names}, which Kubernetes sets to the address of a Service", names=", ".join(links))
    for text in unknown_variables(os.environ, _VARIABLES):
        _logger.warn("{text}", text=text)


def _has_pid_file_option(arguments: Sequence[str]) -> bool:
    """Return whether the command line has ``--pidfile``, which can be shortened to ``--pi``."""
    return any(each.startswith("--pi") for each in arguments)


def _create_alone(config: Config, reactor: Any, credentials: "Credentials") -> "Vizd":
    """Create a daemon with its own log. To read or repair a large one can take minutes."""
    from vizd.service import Vizd

    supervisor = SupervisorNotifier(os.environ, reactor)
    with supervisor.reporting_loading():
        daemon = Vizd(config, reactor, supervisor=supervisor, credentials=credentials)
    _stop_on_signals(reactor)  # Before the ports open. Until now, a signal has ended the process immediately.
    return daemon


def _create_daemon(
    reactor: Any,
    memory: "Memory",
    config: Config,
    shared: "SharedLog",
    supervisor: SupervisorNotifier,
    credentials: "Credentials",
) -> "Vizd":
    from vizd.service import Vizd

    return Vizd(config, reactor, shared=shared, supervisor=supervisor, credentials=credentials, memory=memory)


class _CreatedAtStart(MultiService):
    """Creates a service when it starts.

    By then twistd has dropped its privileges, so the files in ``--data-dir`` belong to the user of the daemon.
    """

    def __init__(self, make: Callable[[], Service]) -> None:
        super().__init__()
        self._make = make

    def startService(self) -> None:
        super().startService()
        self._make().setServiceParent(self)


def _exit_with_error(error: BaseException) -> None:
    """Report an error and exit. The reactor is running, and would continue without a daemon."""
    sys.excepthook(type(error), error, error.__traceback__)
    os._exit(1)


class _WithLogObserver(MultiService):
    """Adds the log observer to the application, where ``twistd`` looks for it before it forks."""

    def __init__(self, options: Options, reactor: Any) -> None:
        super().__init__()
        self._options = options
        self._reactor = reactor

    def setServiceParent(self, parent: Any) -> None:
        config, twistd = self._options.config, self._options.parent
        if twistd is not None and not twistd.get("logger"):  # --logger selects another observer.
            parent.setComponent(
                ILogObserver, create_observer(config.log_level, config.log_format, twistd, self._reactor)
            )
        super().setServiceParent(parent)

    def startService(self) -> None:
        """See ``IService``. By now, a background process has closed its terminal."""
        handle_hangup(partial(self._reactor.callFromThread, self._reactor.stop))
        super().startService()


def _print_error_and_exit(
    with_trace: bool, kind: type[BaseException], error: BaseException, trace: TracebackType | None
) -> None:
    """Print why the daemon cannot run, and exit.

    A SystemExit is not possible: the parent of a background process would wait until the daemon is stopped.

    :param with_trace: print the traceback of an unexpected error.
    """
    from vizd.service import CannotStart

    if isinstance(error, CannotStart):
        reason = str(error)
    elif with_trace:
        reason = "".join(traceback.format_exception(kind, error, trace)).rstrip()
    else:
        reason = f"{kind.__name__}: {error}; --log-level debug shows the traceback"
    print(f"vizd: {reason}", file=sys.__stderr__)
    for stream in (sys.__stdout__, sys.__stderr__):
        if stream is not None:
            stream.flush()
    os._exit(1)  # gRPC's threads still run, and could print errors during a normal exit of Python.


def _stop_on_signals(reactor: Any) -> None:
    """Drain and exit with status 0 on SIGTERM and SIGINT, where ``twistd`` would exit with the signal.

    A second signal ends the process immediately.
    """

    def stop(number: int, _: object) -> None:
        end_at_once_on(number)
        reactor.callFromThread(reactor.stop)

    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, stop)
