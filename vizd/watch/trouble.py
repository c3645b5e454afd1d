"""Reports a *trouble*, the reason why an address can't be watched: once in the log output, repeatedly to the daemon.

The event ``Watch.Trouble`` opens a finding of the rule ``watch-failing``, and ``Watch.TroubleOver`` closes it.
"""

import logging
import time

from vizd.client.publisher import Publisher
from vizd.wire.vizd_pb2 import VizEvent, WatchEvt

__all__ = ["TroubleReporter"]

_TROUBLE_AFTER_S = 2.0
"""``report_if_lasting`` ignores a shorter trouble: a node opens and closes its two ports one after the other."""
_REPEAT_S = 10.0
"""A lasting trouble is published again after this time, because its finding closes when the events stop."""

_log = logging.getLogger("vizd.watch.trouble")


class TroubleReporter:
    """Reports the trouble of one port or name. It has at most one at a time."""

    def __init__(self, stream: Publisher) -> None:
        """:param stream: the watcher's own stream."""
        self._stream = stream
        self._since_s: float | None = None
        """The start of the failures that ``report_if_lasting`` was told of."""
        self._published: WatchEvt.Trouble | None = None
        self._published_s = 0.0

    def report_if_lasting(self, address: str, reason: str, cause: str, *, since_s: float) -> None:
        """The same as ``report``, once the failures have lasted for ``_TROUBLE_AFTER_S``.

        :param since_s: when the failed attempt started, by ``time.monotonic``.
        """
        if self._since_s is None:
            self._since_s = since_s
        if time.monotonic() - self._since_s >= _TROUBLE_AFTER_S:
            self.report(address, reason, cause)

    def report(self, address: str, reason: str, cause: str = "") -> None:
        """Report a trouble.

        :param reason: a clause that follows the address, such as ``refuses connections``.
        :param cause: ``REFUSED`` or ``UNANSWERED`` of ``vizd.events.watchers``; empty for any other cause.
        """
        now_s = time.monotonic()
        trouble = WatchEvt.Trouble(address=address, reason=reason, cause=cause)
        # The daemon keeps a trouble for each address, so that of a former address has to be ended.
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
        """End the trouble because of a correct answer, and log that."""
        if self._published is not None:
            _log.info("%s answers now", self._published.address)
        self.end()

    def end(self) -> None:
        """End the trouble without a line in the log output, for example because the address is no longer watched."""
        self._withdraw()
        self._since_s = None

    def _withdraw(self) -> None:
        if self._published is not None:
            over = WatchEvt.TroubleOver(address=self._published.address)
            self._stream.emit(VizEvent(watch=WatchEvt(trouble_over=over)))
        self._published = None
