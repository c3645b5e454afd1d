"""Reports why an address can't be watched: once in the log, and repeatedly to the daemon."""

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
    """The trouble of one port or name."""

    def __init__(self, stream: Publisher) -> None:
        self._stream = stream
        self._since_s: float | None = None
        self._published: WatchEvt.Trouble | None = None
        self._published_s = 0.0

    def report_if_lasting(self, address: str, reason: str, cause: str, asked_s: float) -> None:
        """Report the outcome of a question that was asked at ``asked_s``, unless it may be over in a moment."""
        self._since_s = self._since_s or asked_s
        if time.monotonic() - self._since_s >= _TROUBLE_AFTER_S:
            self.report(address, reason, cause)

    def report(self, address: str, reason: str, cause: str = "") -> None:
        """Report a trouble. ``vizd.proto`` describes the parameters."""
        now_s = time.monotonic()
        trouble = WatchEvt.Trouble(address=address, reason=reason, cause=cause)
        if self._published is not None and self._published.address != address:
            self._withdraw()
        if trouble != self._published:
            _log.warning("%s %s", address, reason)
        elif now_s - self._published_s < _REPEAT_S:
            return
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
