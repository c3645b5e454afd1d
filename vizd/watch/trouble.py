"""Reports why an address can't be watched: once in the log output, and repeatedly to the daemon.

The event ``Watch.Trouble`` opens a finding of the rule ``watch-failing``, and ``Watch.TroubleOver`` closes it.
"""

import logging
import time

from vizd.client.publisher import Publisher
from vizd.wire.vizd_pb2 import VizEvent, WatchEvt

__all__ = ["TroubleReporter"]

_TROUBLE_AFTER_S = 2.0
"""A shorter trouble is not reported: a node opens and closes its two ports one after the other."""
_REPEAT_S = 10.0
"""A trouble is published again at this interval. Its finding closes if the watcher stops."""

_log = logging.getLogger("vizd.watch.trouble")


class TroubleReporter:
    """Reports the trouble of one port or name. It has at most one at a time."""

    def __init__(self, stream: Publisher) -> None:
        """:param stream: the watcher's own stream."""
        self._stream = stream
        self._since_s: float | None = None
        self._published: WatchEvt.Trouble | None = None
        self._published_s = 0.0

    def report_if_lasting(self, address: str, reason: str, cause: str, asked_s: float) -> None:
        """Report the outcome of a question that was asked at ``asked_s``, unless it may be over in a moment."""
        if self._since_s is None:
            self._since_s = asked_s
        if time.monotonic() - self._since_s >= _TROUBLE_AFTER_S:
            self.report(address, reason, cause)

    def report(self, address: str, reason: str, cause: str = "") -> None:
        """Report a trouble.

        :param reason: a clause that follows the address, such as ``refuses connections``.
        :param cause: ``REFUSED`` or ``UNANSWERED`` of ``vizd.events.watchers``; empty for any other cause.
        """
        now_s = time.monotonic()
        trouble = WatchEvt.Trouble(address=address, reason=reason, cause=cause)
        if self._published is not None and self._published.address != address:
            self._withdraw()
        is_new = trouble != self._published
        if not is_new and now_s - self._published_s < _REPEAT_S:
            return
        if is_new:
            _log.warning("%s %s", address, reason)
        self._published = trouble
        self._published_s = now_s
        self._stream.emit(VizEvent(watch=WatchEvt(trouble=trouble)))

    def report_answer(self) -> None:
        """Report a correct answer."""
        if self._published is not None:
            _log.info("%s answers now", self._published.address)
        self.end()

    def end(self) -> None:
        """End the trouble, also if the address is not watched any more."""
        self._withdraw()
        self._since_s = None

    def _withdraw(self) -> None:
        if self._published is not None:
            over = WatchEvt.TroubleOver(address=self._published.address)
            self._stream.emit(VizEvent(watch=WatchEvt(trouble_over=over)))
        self._published = None
