"""What a daemon has before any of its services exists. The functions that create the services take it."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from vizd.config.credentials import Credentials
from vizd.config.options import Config
from vizd.ingest.inbox import Inbox
from vizd.ingest.registry import Registry
from vizd.util.reactor_interfaces import IDaemonReactor

if TYPE_CHECKING:
    from vizd.daemon.shared_log import SharedLog

__all__ = ["Context"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Context:
    """The settings and clocks of one daemon, and the state that several of its services use.

    :ivar monotonic: a monotonic clock, in seconds.
    :ivar wall_ms: a wall clock, in milliseconds since the Unix epoch; it may jump.
    :ivar shared: a log that other daemons also write to; ``None``: this daemon has its own.
    :ivar refusals: the requests that both ports have refused, by error code.
    """

    config: Config
    credentials: Credentials
    reactor: IDaemonReactor
    monotonic: Callable[[], float]
    wall_ms: Callable[[], int]
    shared: SharedLog | None
    inbox: Inbox = field(default_factory=Inbox)
    registry: Registry = field(default_factory=Registry)
    refusals: Counter[str] = field(default_factory=Counter)
