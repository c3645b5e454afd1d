"""The subcommand ``vizd`` of ``twistd``: parses the command line and creates the daemon."""

import atexit
import os
import re
import sys
import traceback
from collections.abc import Callable, Sequence
from functools import partial
from importlib import import_module
from types import TracebackType
from typing import TYPE_CHECKING, Any, NoReturn, cast

from twisted.application.service import IService, MultiService, Service
from twisted.internet.defer import Deferred, maybeDeferred
from twisted.logger import ILogObserver, Logger
from twisted.python.reflect import namedAny
from twisted.python.usage import Options as UsageOptions
from twisted.python.usage import UsageError

from vizd import __version__
from vizd.access.reloader import Reloader
from vizd.config.environment import service_links
from vizd.config.option import Option
from vizd.config.options import OPTIONS, Config
from vizd.config.reading import read_config
from vizd.config.setting_warnings import setting_warnings
from vizd.config.start_checks import directory_warnings, receiver_severities, start_problem
from vizd.config.unknown_options import unknown_option_hint
from vizd.daemon.garbage_collection import GarbageCollection
from vizd.daemon.installation import has_run_before
from vizd.daemon.process_end import STOP_LIMIT_S, exit_after
from vizd.daemon.reactor_clock import install_reactor_clock
from vizd.daemon.signals import Signals
from vizd.daemon.systemd import SupervisorNotifier
from vizd.monitoring.log_output import LogOutput
from vizd.util.debug_lines import drop_debug_lines
from vizd.util.private_names import require_server_names
from vizd.util.reactor_interfaces import IDaemonReactor

# Only ``makeService`` imports the daemon, so that ``--check`` and ``--help`` do not have to wait for it.
if TYPE_CHECKING:
    from vizd.config.credentials import Credentials
    from vizd.service import Vizd

__all__ = ["Options", "makeService"]

_logger = Logger("vizd.twistd_command")

_VARIABLES = [option.variable for option in OPTIONS]
_UNKNOWN_OPTION = re.compile(r"option --?(?P<name>\S+) not recognized")
"""The error of ``getopt``. Twisted passes on only its text."""
_LAST_LINES_S = 0.5
"""The end of ``STOP_LIMIT_S`` is kept for writing the last log lines, and for the exit."""
_NORMAL_EXIT_S = 3.0
"""When all services have stopped, ``twistd`` and Python get this time to end the process. They need a tenth of it."""


def _help_text(option: Option) -> str:
    text = f"{option.help} [{option.variable}]"
    if option.default:
        text += f" [default: {option.default}]"
    return text


class Options(UsageOptions):
    """The command line: the options of ``vizd.config.options``, and two flags without a variable.

    :ivar config: the checked values, after parsing.
    :ivar create_observer: the factory that ``twistd --logger`` names; ``None`` without that option.
    """

    synopsis = "[options]"
    longdesc = "Receives events from the nodes of a NoriKV cluster, and sends them to dashboards."
    # No option has a short name, or a default here: ``read_config`` looks at the variables before it uses a default.
    optParameters = [  # noqa: RUF012
        [option.name, None, None, _help_text(option)] for option in OPTIONS if not option.is_flag
    ]
    optFlags = [  # noqa: RUF012 -- usage.Options reads both lists from the class
        *([option.name, None, _help_text(option)] for option in OPTIONS if option.is_flag),
        ["check", None, "validate the configuration, print the result and exit"],
        ["demo", None, "start a simulated cluster that publishes to this daemon"],
    ]

    config: Config
    create_observer: Callable[[], Any] | None = None

    def __init__(self) -> None:
        self._given: dict[str, list[str]] = {}
        super().__init__()

    def __setitem__(self, name: str, value: Any) -> None:
        """Keep all texts of an option. Twisted keeps only the last one."""
        if isinstance(value, str):
            self._given.setdefault(name, []).append(value)
        super().__setitem__(name, value)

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
        except UsageError as error:
            raise SystemExit(f"vizd: {self._explain(error, options or [])}") from None

    def _explain(self, error: UsageError, arguments: Sequence[str]) -> str:
        """Return the text of an error, with a hint if it is about an unknown option."""
        unknown = _UNKNOWN_OPTION.fullmatch(str(error))
        if unknown is None:
            return str(error)
        # Twisted's other runner, ``twist``, has other options.
        twistd = self.parent if self.parent is not None and "nodaemon" in self.parent else None
        hint = unknown_option_hint(unknown["name"], arguments, own=self, twistd=twistd)
        return f"{error}: {hint}"

    def parseArgs(self, *arguments: str) -> None:
        """Refuse all positional arguments."""
        if arguments:
            # A URL can be a secret.
            shown = "a URL" if "://" in arguments[0] else repr(arguments[0])
            raise SystemExit(f"vizd: {shown} is not an option: see twistd vizd --help")

    def postOptions(self) -> None:
        """Read the configuration."""
        # gRPC is imported later, and reads this variable then. Its lines bypass the queue of the log output, so a
        # blocked standard error would stop the thread that accepts nodes.
        os.environ.setdefault("GRPC_VERBOSITY", "NONE")
        try:
            self.config = read_config(self, os.environ, self._given)
            require_server_names()
        except ValueError as error:
            raise SystemExit(f"vizd: {error}") from None
        if self["check"]:
            _report_check_and_exit(self.config)
        twistd = self.parent
        if twistd is not None and twistd.get("nodaemon") and not _has_pid_file_option(sys.argv):
            # In the foreground, write no PID file: the directory can be read-only, or shared with another daemon.
            twistd["pidfile"] = ""
        if twistd is not None and twistd.get("logger"):
            self.create_observer = _import_observer_factory(twistd["logger"])
            # Otherwise ``twistd`` would call the factory too, and use its observer instead of ours, without the queue.
            twistd["logger"] = None


def _import_observer_factory(name: str) -> Any:
    try:
        return namedAny(name)
    except Exception as error:
        raise SystemExit(f"vizd: --logger: {name!r} can't be imported: {error}; use MODULE.FUNCTION") from None


def _report_check_and_exit(config: Config) -> NoReturn:
    """Print the result of ``--check`` for a configuration that could be read."""
    for text in (*setting_warnings(config), *directory_warnings(config)):
        print(f"vizd: warning: {text}", file=sys.stderr)  # noqa: T201
    problem = start_problem(config)
    if problem is not None:
        raise SystemExit(f"vizd: {problem}")
    for text in receiver_severities(config):
        print(f"vizd: {text}")  # noqa: T201
    print("vizd: the configuration is valid")  # noqa: T201
    raise SystemExit(0)


def makeService(options: Options) -> IService:
    """Return the daemon as a service for ``twistd``.

    ``twistd`` drops its privileges after this call. So all modules that the daemon uses are imported here, and its
    page, tokens and certificates are read.
    """
    from twisted.internet import reactor as running_reactor

    from vizd.config.credentials import Credentials

    config = options.config
    _import_used_modules(config)
    reactor = cast(IDaemonReactor, running_reactor)
    install_reactor_clock(reactor)
    root = _Root(options, reactor)
    sys.excepthook = partial(_print_error_and_exit, options=options, flush_log=root.flush_log)
    if config.log_level != "debug":
        drop_debug_lines()
    _log_variables()
    credentials = Credentials.read(config)
    if config.redis_url is None:
        daemon = _CreatedAtStart(partial(_create_with_own_log, config, reactor, credentials, root.signals))
    else:
        daemon = _CreatedAtStart(partial(_create_with_shared_log, config, reactor, credentials))
    reloaded_files = credentials.reloaded_files()
    if reloaded_files:
        Reloader(reloaded_files, reactor).setServiceParent(root)
    GarbageCollection(reactor).setServiceParent(root)
    daemon.setServiceParent(root)
    # The reactor installs its own signal handlers when it starts, so ours have to be installed after that.
    reactor.callWhenRunning(root.signals.handle_stop_signals)
    return root


def _import_used_modules(config: Config) -> None:
    import_module("vizd.service")
    import_module("vizd.web.endpoints.static_files").built_in_page()
    if config.data_dir:
        import_module("vizd.eventlog.disk.log")
    if config.demo or config.demo_file:
        import_module("vizd.daemon.demo")
    if config.watch:
        import_module("vizd.daemon.watch_service")
        import_module("vizd.watch.probe").load_http_modules()
    if config.notify_file:
        import_module("vizd.diagnosis.notify.service")
    if config.heartbeat_url:
        import_module("vizd.diagnosis.notify.heartbeat")
        # httpx would import it at its first request.
        import_module("httpcore")
    if config.redis_url:
        for name in ("daemon.node_handover", "daemon.redis_addresses", "daemon.shared_log", "diagnosis.notify.stores"):
            import_module(f"vizd.{name}")


def _log_variables() -> None:
    """Log variables that are ignored. Twisted keeps the messages until the log observer is installed."""
    links = service_links(os.environ, _VARIABLES)
    if links:
        _logger.info("ignored {names}, which Kubernetes sets to the address of a Service", names=", ".join(links))


def _has_pid_file_option(arguments: Sequence[str]) -> bool:
    """Return whether the command line has ``--pidfile``, which can be shortened to ``--pi``.

    The parsed options do not tell, because ``twistd`` has a default for it.
    """
    return any(argument.startswith("--pi") for argument in arguments)


def _create_with_own_log(config: Config, reactor: IDaemonReactor, credentials: Credentials, signals: Signals) -> Vizd:
    """Create a daemon with its own log. To read or repair a large one can take minutes."""
    from vizd.service import Vizd, create_incident_dir

    supervisor = SupervisorNotifier(os.environ, reactor)
    with supervisor.report_loading_from_thread():
        daemon = Vizd(config, reactor, supervisor=supervisor, credentials=credentials)
    create_incident_dir(config)
    # Until now, a signal has ended the process immediately. Once the ports are open, it has to drain.
    signals.handle_stop_signals()
    return daemon


def _create_with_shared_log(config: Config, reactor: IDaemonReactor, credentials: Credentials) -> Service:
    """Return the service that creates a daemon for the log in Redis, and a new one whenever that log is replaced."""
    from vizd.daemon.notifications import create_kept_records
    from vizd.daemon.shared_log import SharedLog, SharedLogDaemon
    from vizd.eventlog.redis.connection import UnsuitableDatabase
    from vizd.eventlog.redis.connector import Connector
    from vizd.service import CannotStart, Vizd, create_incident_dir

    assert config.redis_url is not None  # noqa: S101 -- only such a daemon has a shared log
    is_new_installation = not has_run_before(config)
    create_incident_dir(config)
    supervisor = SupervisorNotifier(os.environ, reactor)
    # All these daemons share it, so that a new one does not repeat the notifications of the last.
    kept_records = create_kept_records(config, reactor)

    def create_daemon(config: Config, shared: SharedLog) -> Vizd:
        return Vizd(
            config, reactor, shared=shared, supervisor=supervisor, credentials=credentials, kept_records=kept_records
        )

    def on_failure(error: BaseException) -> None:
        _exit_with_error(CannotStart(str(error)) if isinstance(error, UnsuitableDatabase) else error)

    certificate = credentials.redis_certificate
    add_certificate = certificate.add_to if certificate else None
    connector = Connector(
        config.redis_url,
        credentials.redis_ca,
        reactor,
        add_certificate,
        config.cluster_name,
        is_new_installation=is_new_installation,
    )
    return SharedLogDaemon(
        config=config,
        reactor=reactor,
        connector=connector,
        supervisor=supervisor,
        create_daemon=create_daemon,
        on_failure=on_failure,
    )


class _CreatedAtStart(MultiService):
    """Creates a service when it starts.

    By then twistd has dropped its privileges, so the files in ``--data-dir`` belong to the user of the daemon.
    """

    def __init__(self, create_service: Callable[[], Service]) -> None:
        super().__init__()
        self._create_service = create_service

    def startService(self) -> None:
        super().startService()
        # A service that is added to a running parent is started at once.
        self._create_service().setServiceParent(self)


def _exit_with_error(error: BaseException) -> None:
    """Report an error and exit. If it were only raised, the reactor would continue without a daemon."""
    sys.excepthook(type(error), error, error.__traceback__)
    os._exit(1)


class _Root(MultiService):
    """The root of the services. It has what belongs to the process: log output, signals, and the limit of a stop."""

    def __init__(self, options: Options, reactor: IDaemonReactor) -> None:
        super().__init__()
        self._options = options
        self._reactor = reactor
        self._log_output: LogOutput | None = None
        self.signals = Signals(reactor, on_stop=self._limit_stop)

    def setServiceParent(self, parent: Any) -> None:
        """Give ``twistd`` the log observer, before it forks."""
        config = self._options.config
        twistd = self._options.parent
        if twistd is not None:
            self._log_output = LogOutput(
                config.log_level, config.log_format, twistd, self._reactor, self._options.create_observer
            )
            parent.setComponent(ILogObserver, self._log_output.observer)
            atexit.register(self.flush_log)
        super().setServiceParent(parent)

    def privilegedStartService(self) -> None:
        # This is the first call after the fork.
        if self._log_output is not None:
            self._log_output.start()
        super().privilegedStartService()

    def startService(self) -> None:
        # Only now is it known whether the process has a terminal: a background process has closed it.
        self.signals.handle_log_signals()
        super().startService()

    def stopService(self) -> Deferred[Any]:
        """Stop all services. Under ``twistd``, the process then ends within ``STOP_LIMIT_S``."""
        if self._log_output is None:
            return maybeDeferred(super().stopService)
        # A stop can also begin without a signal. After one, the earlier limit ends the process.
        self._limit_stop()
        stopped = maybeDeferred(super().stopService)
        stopped.addErrback(lambda failure: _logger.failure("the stop has failed", failure))
        return stopped.addCallback(lambda _: exit_after(_NORMAL_EXIT_S, status=0, before=self.flush_log))

    def flush_log(self, timeout_s: float = STOP_LIMIT_S) -> None:
        """Wait until the log output is written, for at most this time."""
        if self._log_output is not None:
            self._log_output.flush(timeout_s)

    def _limit_stop(self) -> None:
        # In a ``.tac`` file, the process can have other services, which may need more time.
        if self._log_output is not None:
            exit_after(STOP_LIMIT_S - _LAST_LINES_S, status=0, before=self._report_unfinished_stop)

    def _report_unfinished_stop(self) -> None:
        _logger.error("the stop has not finished in {seconds:g} s: the process ends now", seconds=STOP_LIMIT_S)
        self.flush_log(_LAST_LINES_S / 2)


def _print_error_and_exit(
    kind: type[BaseException],
    error: BaseException,
    trace: TracebackType | None,
    *,
    options: Options,
    flush_log: Callable[[], None],
) -> None:
    """Print why the daemon cannot run, and exit. This is the ``sys.excepthook`` of the process.

    The services raise no ``SystemExit`` themselves: the parent of a background process would then go on waiting.
    """
    from vizd.service import CannotStart

    if isinstance(error, CannotStart):
        reason = str(error)
    elif isinstance(error, PermissionError) and error.filename == ".":
        # ``twistd`` changes to its ``--rundir``, which is "." by default. A deleted directory has no path.
        try:
            directory = os.getcwd()  # noqa: PTH109 -- only its text is needed
        except OSError:
            directory = "."
        reason = f"this user can't enter the working directory {directory!r}: first change to one that it can use"
    elif options.config.log_level == "debug":
        reason = "".join(traceback.format_exception(kind, error, trace)).rstrip()
    else:
        reason = f"{kind.__name__}: {error}; --log-level debug shows the traceback"
    if options.parent is not None and not options.parent.get("nodaemon"):
        # A background process has no standard error, and twistd refers the user to the log file.
        _logger.critical("{reason}", reason=reason)
    # The output may be blocked.
    exit_after(STOP_LIMIT_S, status=1)
    flush_log()
    print(f"vizd: {reason}", file=sys.__stderr__)
    for stream in (sys.__stdout__, sys.__stderr__):
        if stream is not None:
            stream.flush()
    # gRPC's threads still run, and could print errors during a normal exit of Python.
    os._exit(1)
