"""Reports a *trouble*, the reason why an address can't be watched: once in the log output, repeatedly to the daemon.

The event ``Watch.Trouble`` opens a finding of the rule ``watch-failing``, and ``Watch.TroubleOver`` closes it.
"""

import logging
import time

from vizd.client.publisher import Publisher
from vizd.events.to_json import MAX_STRING_BYTES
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
        """:param stream: the watcher's own stream, on which the events are published."""
        self._stream = stream
        self._failing_since_s: float | None = None
        """The start of the first failure that ``report_if_lasting`` was told of since the last ``end``."""
        self._published: WatchEvt.Trouble | None = None
        """The trouble that the daemon knows of."""
        self._published_at_s = 0.0

    def report_if_lasting(self, address: str, reason: str, cause: str, *, since_s: float) -> None:
        """Note a failed attempt, and ``report`` it if the failures have lasted for ``_TROUBLE_AFTER_S``.

        :param since_s: since when this attempt has shown the failure, by ``time.monotonic``.
        """
        if self._failing_since_s is None:
            self._failing_since_s = since_s
        if time.monotonic() - self._failing_since_s >= _TROUBLE_AFTER_S:
            self.report(address, reason, cause)

    def report(self, address: str, reason: str, cause: str = "") -> None:
        """Report a trouble. If it is the same as before, it is not logged, and published only every ``_REPEAT_S``.

        :param address: the host and the port, as the user should see them.
        :param reason: a clause that follows the address, such as ``refuses connections``. The event has only its
            start if it is too long.
        :param cause: ``REFUSED`` or ``UNANSWERED`` of ``vizd.events.watchers``; empty for any other cause.
        """
        now_s = time.monotonic()
        trouble = WatchEvt.Trouble(address=address, reason=_shorten(reason), cause=cause)
        # The daemon keeps one trouble for each address. If the address is now shown differently, end the old trouble.
        if self._published is not None and self._published.address != address:
            self._withdraw()
        is_new = trouble != self._published
        if not is_new and now_s - self._published_at_s < _REPEAT_S:
            return
        if is_new:
            _log.warning("%s %s", address, reason)
        self._published = trouble
        self._published_at_s = now_s
        self._stream.emit(VizEvent(watch=WatchEvt(trouble=trouble)))

    def report_answer(self) -> None:
        """Note a correct answer. If a trouble was reported, end it, and log that the address answers."""
        if self._published is not None:
            _log.info("%s answers now", self._published.address)
        self.end()

    def end(self) -> None:
        """End the trouble without a line in the log output, for example because the address is no longer watched."""
        self._withdraw()
        self._failing_since_s = None

    def _withdraw(self) -> None:
        """Tell the daemon that the published trouble is over, if there is one."""
        if self._published is not None:
            over = WatchEvt.TroubleOver(address=self._published.address)
            self._stream.emit(VizEvent(watch=WatchEvt(trouble_over=over)))
        self._published = None


def _shorten(text: str) -> str:
    """Return as much of a text as fits into an event. The daemon rejects an event with a longer string."""
    start = text.encode()[:MAX_STRING_BYTES]
    # The last character can be incomplete.
    return start.decode(errors="ignore")
