"""Answers whether nodes may be stopped, after a roll call has shown which of them still send.

A frozen node counts as talking for 5 s, and a script asks just after it has stopped the previous node. So only what the
nodes send after a question counts. All questions that arrive at about the same time share one roll call.

The stand-in of a watched node also sends between two polls. So it counts only with a poll that began after the call.
"""

import math
import secrets
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from twisted.application.service import Service
from twisted.internet.interfaces import IDelayedCall, IReactorTime

from vizd.diagnosis.incidents.present import Present
from vizd.diagnosis.incidents.stop_answers import StopAnswers
from vizd.diagnosis.verdicts.status import TALKING
from vizd.diagnosis.verdicts.stops.sample import Sample, Sampler, SampleStart
from vizd.eventlog.roll_calls import Heard, RollCall
from vizd.eventlog.window import Window
from vizd.events.watchers import is_stand_in
from vizd.folds import Folds
from vizd.ingest.registry import Stream

__all__ = ["StopQuestions"]

_GATHERING_S = 0.25
"""A roll call begins this long after the first question that waits for it. That limits them to four in a second."""
_IN_FLIGHT_S = 0.25
"""A message that arrives within this time of a roll call may have been sent before it."""
_REPLIES_S = (2.1, 3.3, 4.3, 5.3, 6.3, 7.3)
"""When a daemon says which nodes it has heard. The first is the shortest sample. By the second, each stream that lives
has had a heartbeat. The others are for a watcher, which pauses for up to 5 s after a slow answer."""
_TIMEOUT_S = 3.7
"""The wait for all replies. With ``_GATHERING_S``, a question takes less than 4 s."""
_WATCHED_TIMEOUT_S = 7.7
"""The same with watched nodes. A client waits for 10 s."""
_SPACING_S = 1.0
"""The least time between the ends of two roll calls, unless one times out. An answer about a large cluster takes most
of a tick, so scripts that ask in turn would otherwise delay the dashboards."""

Listener = Callable[[StopAnswers], None]


@dataclass(slots=True)
class _Call:
    """A roll call of this daemon.

    :ivar has_reply: the log has stored it, and the answer of a daemon.
    """

    listeners: list[Listener]
    start: SampleStart
    timeout: IDelayedCall
    has_reply: bool = False
    heard: set[int] = field(default_factory=set)


@dataclass(slots=True)
class _Reply:
    """What this daemon hears after a roll call of any daemon.

    :ivar from_s: since when a poll counts, by the monotonic clock.
    :ivar counts: the number of messages that each stream had then.
    :ivar heard: the nodes of the last ``Heard``; ``None`` before the first.
    """

    call_id: str
    from_s: float
    counts: Mapping[Stream, int]
    heard: tuple[int, ...] | None = None

    def has_heard(self, stream: Stream) -> bool:
        if is_stand_in(stream.known.publisher.incarnation):
            return stream.polled_s >= self.from_s
        # A stream without a count has opened since.
        return stream not in self.counts or stream.messages > self.counts[stream]


class StopQuestions(Service):
    """Holds the roll calls of one daemon, and answers those of all daemons."""

    name = "stop questions"

    def __init__(
        self,
        folds: Folds,
        present: Present,
        streams: Callable[[], Mapping[int, Stream]],
        submit: Callable[[RollCall | Heard], None],
        doubt: Callable[[], str],
        reactor: IReactorTime,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        """
        :param streams: returns the open streams of this daemon, by their node.
        :param submit: appends something to the log with the next window.
        :param doubt: returns a sentence if the daemon can't tell anything now, and else an empty text.
        :param monotonic: the clock of ``Stream.polled_s``.
        """
        self._folds = folds
        self._present = present
        self._streams = streams
        self._submit = submit
        self._doubt = doubt
        self._reactor = reactor
        self._monotonic = monotonic
        self._sampler = Sampler(folds.cluster)
        self._gathered: list[Listener] = []
        self._calls: dict[str, _Call] = {}
        """The oldest first."""
        self._answered_s = -math.inf
        self._timers: list[IDelayedCall] = []

    def ask(self, listener: Listener) -> None:
        """Call ``listener`` within 4 s, or 8 s if a node is watched. The caller limits the number of questions."""
        doubt = self._doubt()
        if doubt:
            listener(self._answers(None, doubt))
            return
        if not self._gathered:
            self._call_later(_GATHERING_S, self._begin_call)
        self._gathered.append(listener)

    def stopService(self) -> None:
        """Answer the questions that wait, and cancel all timers."""
        super().stopService()
        for timer in self._timers:
            if timer.active():
                timer.cancel()
        listeners = self._gathered + [listener for call in self._calls.values() for listener in call.listeners]
        self._gathered = []
        self._calls.clear()
        for listener in listeners:
            listener(self._answers(None, "The daemon is shutting down."))

    def _call_later(self, delay_s: float, function: Callable[..., None], *arguments: object) -> IDelayedCall:
        timer = self._reactor.callLater(delay_s, function, *arguments)
        self._timers = [*(each for each in self._timers if each.active()), timer]
        return timer

    def process_window(self, window: Window) -> None:
        """Count a window for the samples, and process its roll calls. Call it after the folds."""
        if self._calls:
            self._sampler.fold(window)
        for item in window.roll_calls:
            if isinstance(item, RollCall):
                self._process_call(item.id)
            elif call := self._calls.get(item.id):
                call.has_reply = True
                call.heard.update(item.nodes)
        if self._calls and self._reactor.seconds() >= self._answered_s + _SPACING_S:
            complete = [call_id for call_id, call in self._calls.items() if self._has_heard_all(call)]
            if complete:
                self._end_call(complete[-1])

    # Asking.

    def _begin_call(self) -> None:
        call_id = secrets.token_hex(8)
        is_watched = any(status.watched for status in self._folds.cluster.statuses.nodes.values())
        timeout = self._call_later(_WATCHED_TIMEOUT_S if is_watched else _TIMEOUT_S, self._end_call, call_id)
        self._calls[call_id] = _Call(self._gathered, self._sampler.start(), timeout)
        self._gathered = []
        self._submit(RollCall(call_id))

    def _has_heard_all(self, call: _Call) -> bool:
        statuses = self._folds.cluster.statuses.nodes
        talking = (node for node, status in statuses.items() if status.stream == TALKING)
        return call.has_reply and call.heard.issuperset(talking)

    def _end_call(self, call_id: str) -> None:
        """Answer the questions of a roll call, and those of the older ones, for which its events are new too."""
        call = self._calls[call_id]
        ids = list(self._calls)
        ended = [self._calls.pop(each) for each in ids[: ids.index(call_id) + 1]]
        self._answered_s = self._reactor.seconds()
        doubt = self._doubt()
        if not (doubt or call.has_reply):
            doubt = "The log has not stored the question in time."
        answers = self._answers(self._sampler.end(call.start, call.heard), doubt)
        if not self._calls:
            self._sampler = Sampler(self._folds.cluster)
        for each in ended:
            if each.timeout.active():
                each.timeout.cancel()
            for listener in each.listeners:
                listener(answers)

    def _answers(self, sample: Sample | None, doubt: str) -> StopAnswers:
        folds = self._folds
        return StopAnswers(folds.insight, folds.incidents, self._present, sample, doubt)

    # Answering a roll call of any daemon.

    def _process_call(self, call_id: str) -> None:
        # A daemon that starts reads old windows, whose roll calls have long ended.
        if self.running:
            self._call_later(_IN_FLIGHT_S, self._begin_reply, call_id)

    def _begin_reply(self, call_id: str) -> None:
        # A copy, because the gRPC thread changes the streams.
        counts = {stream: stream.messages for stream in list(self._streams().values())}
        reply = _Reply(call_id, self._monotonic(), counts)
        for at_s in _REPLIES_S:
            self._call_later(at_s - _IN_FLIGHT_S, self._send_reply, reply)

    def _send_reply(self, reply: _Reply) -> None:
        streams = list(self._streams().items())
        heard = tuple(node for node, stream in streams if reply.has_heard(stream))
        if heard != reply.heard:
            reply.heard = heard
            self._submit(Heard(reply.call_id, heard))
