"""Handles each ``Publish`` call from its Hello to its end, in the gRPC thread.

The Hello makes a call the stream of its node, if the ``Registry`` allows that. The later messages go to the
``EventReceiver``, which appends their events to the inbox. When the log has stored them, ``acknowledge_marks`` lets the
``PublishCall`` send an ack. ``docs/reference/grpc.md`` describes the messages.

The log also records when a stream begins, falls silent and ends. These records are called marks. The daemon concludes
from them whether a node is alive, so the last mark of a stream says whether the node or the daemon has ended it.
"""

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import grpc
from twisted.logger import Logger

from vizd.eventlog.marks import CLOSED, FENCING_MS, INTERRUPTED, PublisherId, PublisherMark
from vizd.ingest.errors import CallError, parse_request
from vizd.ingest.inbox import Inbox
from vizd.ingest.ownership import NodeClaims
from vizd.ingest.publish_call import PublishCall, WindowTimes
from vizd.ingest.receiver import EventReceiver
from vizd.ingest.refused_publishers import RefusedPublishers
from vizd.ingest.registry import IdentityTaken, KnownPublisher, Registry, Stream, WatcherHasToWait, refusal_mark
from vizd.ingest.second_process import SecondProcesses
from vizd.ingest.turns import Turns
from vizd.util.listening_time import ListeningTime
from vizd.wire.vizd_pb2 import Hello, PublishRequest

__all__ = ["PublishCalls"]

_UNSET_INCARNATION = (
    "Hello.incarnation is unset or 0, so events would be lost after a restart: choose a random 64-bit number at each"
    " start of the process, and keep it for all its streams"
)

_logger = Logger("vizd.publish")

HELLO_TIMEOUT_S = 10.0
"""A node sends its Hello at once. Without a limit, calls that send nothing could use up those of the nodes."""
MAX_VERSION_CHARACTERS = 64
"""This much of ``Hello.node_version`` is stored: enough for a version and the hash of a commit."""
SILENT_AFTER_S = 5.0
"""A node sends a message each second, so it is silent after it has missed several."""
SILENCE_CHECKS = 10
"""The checks for silent nodes within ``SILENT_AFTER_S``. More would notice a silence sooner, and cost more wake-ups."""
MAX_LISTENING_STEP_S = 1.0
"""At most this much of the time between two checks counts as silence. If more has passed, the daemon was paused, and
first has to read what its nodes have sent in the meantime."""
LAST_ACK_TIMEOUT_S = 2.0
"""Limits two waits at the end of a stream: in ``stop_acks``, for an ack that is being written; and after a protocol
error, for the earlier events to be stored, so that the last ack includes them."""

_CONNECTION_ERRORS = (grpc.aio.UsageError, grpc.aio.InternalError)
"""What gRPC raises for an answer to a node that is gone."""
_UNKNOWN_WINDOWS = WindowTimes()


class _Ending(NamedTuple):
    """How a stream has ended.

    :ivar end: ``CLOSED`` or ``INTERRUPTED``, for its mark. Only the first suggests that the node's process has ended.
    :ivar why: for the daemon's log line.
    """

    end: str
    why: str

    @classmethod
    def by_daemon(cls, error: CallError) -> _Ending:
        return cls(INTERRUPTED, str(error))


_CLOSED_BY_NODE = _Ending(CLOSED, "the node closed the stream")
_CONNECTION_LOST = _Ending(CLOSED, "the node cancelled the call, lost its connection, or sent a message over 4 MiB")
"""gRPC does not say which of these has happened."""
_NODE_ENDED = _Ending(CLOSED, "its process has ended")
_WATCHER_GONE = _Ending(INTERRUPTED, "the watcher has stopped, or its connection was lost")
_DAEMON_FAILED = _Ending(INTERRUPTED, "an internal error of the daemon")


class _EndedWithoutMessage(CallError):
    """A call has ended before its first message. So does each one that a node has given up while the daemon hung."""


class _OpenStreams:
    """The calls whose Hello was accepted, and the check whether their nodes are silent.

    :ivar listening_time: the clock for ``PublishCall.last_message_s``. It advances with each check.
    """

    def __init__(self, turns: Turns) -> None:
        """:param turns: is told the number of streams."""
        self._turns = turns
        self._calls: dict[Stream, PublishCall] = {}
        self._held_since_s: dict[Stream, float] = {}
        """The streams that have not fenced their predecessors yet."""
        self._has_streams = asyncio.Event()
        self._clock = asyncio.get_running_loop().time
        self.listening_time = ListeningTime(self._clock(), MAX_LISTENING_STEP_S)

    def add(self, stream: Stream, call: PublishCall) -> None:
        self._calls[stream] = call
        self._held_since_s[stream] = self._clock()
        self._turns.stream_count = len(self._calls)
        self._has_streams.set()

    def remove(self, stream: Stream) -> None:
        del self._calls[stream]
        self._held_since_s.pop(stream, None)
        self._turns.stream_count = len(self._calls)

    def call_of(self, stream: Stream) -> PublishCall | None:
        return self._calls.get(stream)

    async def wait_for_check(self) -> None:
        """Wait until the next check is due. There are none while no stream is open."""
        if not self._calls:
            self._has_streams.clear()
            await self._has_streams.wait()
        await asyncio.sleep(SILENT_AFTER_S / SILENCE_CHECKS)

    def find_silent(self) -> list[Stream]:
        """Advance ``listening_time``, and return the streams that have had no message for ``SILENT_AFTER_S``."""
        self.listening_time.count_until(self._clock())
        now_s = self.listening_time.seconds
        # A node that the daemon makes wait has no ``last_message_s``, and is not silent.
        return [
            stream
            for stream, call in self._calls.items()
            if call.last_message_s is not None and now_s - call.last_message_s > SILENT_AFTER_S
        ]

    def take_established(self) -> list[Stream]:
        """Return each stream once that has had its number for ``FENCING_MS`` without falling silent."""
        now_s = self._clock()
        established = []
        for stream, since_s in list(self._held_since_s.items()):
            if stream.silent:
                self._held_since_s[stream] = now_s
            elif now_s - since_s >= FENCING_MS / 1_000:
                del self._held_since_s[stream]
                established.append(stream)
        return established


def _check_incarnation(hello: Hello, known: KnownPublisher) -> None:
    """Warn once if a node seems to keep its incarnation after a restart, since its new events would get old seqs."""
    # A watcher continues an incarnation on purpose, with the seq that the Welcome names.
    if known.has_incarnation_warning or known.publisher.is_of_watcher:
        return
    looks_like_start = hello.next_seq <= 1 and hello.acked_through == 0
    if not looks_like_start or known.received_through == 0:
        return
    # It is not refused: a process that has lost its connection before its first ack sends the same Hello.
    problem = (
        f"connects like a new process, but its incarnation {hello.incarnation:#018x} has sent events before."
        f" If it has restarted, its new events up to seq {known.received_through} count as duplicates, and are lost"
    )
    known.has_incarnation_warning = True
    _logger.warn(
        "{name} (node {node}) {problem}: Hello.incarnation has to be random at each start",
        name=known.publisher.name,
        node=known.publisher.node,
        problem=problem,
    )


def _warn_of_refusal(call: PublishCall, error: CallError) -> None:
    """Log why the daemon has refused the Hello of a call, or a later message."""
    # A watcher that waits asks again every few seconds, and logs its wait itself.
    if isinstance(error, WatcherHasToWait | _EndedWithoutMessage):
        return
    if call.stream is None:
        _logger.warn("refused a node at {peer}: {why}", peer=call.peer, why=str(error))
        return
    publisher = call.stream.known.publisher
    _logger.warn(
        "refused a message of {name} (node {node}, {peer}), and ended its stream: {why}",
        name=publisher.name,
        node=publisher.node,
        peer=call.peer,
        why=str(error),
    )


class PublishCalls:
    """All open ``Publish`` calls."""

    def __init__(
        self,
        registry: Registry,
        inbox: Inbox,
        now_ms: Callable[[], int],
        check_name: Callable[[Any, str], None],
        watch_token: Callable[[Any, Callable[[CallError], object]], Callable[[], None]],
        windows: WindowTimes = _UNKNOWN_WINDOWS,
        claims: NodeClaims | None = None,
    ) -> None:
        """
        :param now_ms: the daemon's wall clock, in milliseconds since the Unix epoch.
        :param check_name: called with the context of a call and the name of the node; raises ``CallError`` to refuse
            it.
        :param watch_token: ``AccessControl.watch_token``.
        :param windows: when the windows of the log end; the answers tell this to the nodes.
        :param claims: ``None``: no other daemon shares the log.
        """
        self._windows = windows
        self._check_name = check_name
        self._watch_token = watch_token
        self._claims = claims
        self._registry = registry
        self._inbox = inbox
        self._now_ms = now_ms
        self._turns = Turns(inbox)
        self._receiver = EventReceiver(registry, inbox, self._turns, now_ms)
        self._refused_publishers = RefusedPublishers()
        self._second_processes = SecondProcesses()
        self._calls: set[PublishCall] = set()
        self._streams = _OpenStreams(self._turns)

        # The steps of a shutdown, in their order.
        self._is_draining = False
        self._all_stored = asyncio.Event()
        self._all_ended = asyncio.Event()
        self._all_ended.set()

    async def publish(self, _requests: object, context: Any) -> None:
        """The handler of ``VizIngestService.Publish``."""
        if self._is_draining:
            await context.abort(grpc.StatusCode.UNAVAILABLE, "the daemon is shutting down")
        call = PublishCall(context, self._windows, self._turns, peer=context.peer())
        self._calls.add(call)
        self._all_ended.clear()
        # ``PublishCall.end`` cancels this second task, so that the handler can still send the status.
        call.task = asyncio.create_task(self._handle_stream(call))
        stop_watching_token = self._watch_token(context, call.end)
        # gRPC logs any error that is not caught here, and ends the call with UNKNOWN.
        ending = _DAEMON_FAILED
        try:
            await call.task
            ending = _CLOSED_BY_NODE
        except _CONNECTION_ERRORS:
            ending = _CONNECTION_LOST
            raise
        except CallError as error:
            # A stop, a move, a replaced stream and a revoked token do not arrive here, because they cancel the task.
            _warn_of_refusal(call, error)
            ending = _Ending.by_daemon(error)
            await self._abort(call, error)
        except asyncio.CancelledError:
            # Both gRPC and ``PublishCall.end`` cancel. Only the latter leaves an error for the node.
            if call.end_error is None:
                ending = _CONNECTION_LOST
                call.task.cancel()
                raise
            ending = _Ending.by_daemon(call.end_error)
            await self._abort(call, call.end_error)
        finally:
            stop_watching_token()
            self._calls.discard(call)
            if not self._calls:
                self._all_ended.set()
            if call.stream is not None:
                self._remove_stream(call.stream, ending, call.peer)

    def _remove_stream(self, stream: Stream, ending: _Ending, peer: str) -> None:
        """Mark and log the end of a stream."""
        self._streams.remove(stream)
        known = stream.known
        if stream.has_node_ended:
            ending = _NODE_ENDED
        elif ending.end == CLOSED and known.publisher.is_of_watcher:
            # A closed stream would count as the end of the node's process.
            ending = _WATCHER_GONE
        end_marks = self._registry.disconnect(stream, ending.end)
        if end_marks:
            self._second_processes.note_end(known.publisher.node, ago_s=0)
        self._append_marks(end_marks)
        _logger.info(
            "{name} (node {node}, {peer}) disconnected after {events} events: {why}",
            name=known.publisher.name,
            node=known.publisher.node,
            peer=peer,
            events=known.received,
            why=ending.why,
        )

    async def _handle_stream(self, call: PublishCall) -> None:
        """Answer the Hello, and then read messages and send acks until the node has no more to send.

        :raises CallError: the node is refused, or has violated the protocol.
        """
        hello = await self._read_hello(call)
        self._check_name(call.context, hello.node_name)
        stream = await self._add_stream(call, hello)
        await call.send_welcome(stream.known)
        acknowledging = asyncio.create_task(call.send_acks(stream.known))
        try:
            await self._read_messages(call, stream)
            # The next process of the node need not wait until the events of this one are stored.
            stream.is_finished = not stream.known.publisher.is_of_watcher
        finally:
            await call.stop_acks(acknowledging, LAST_ACK_TIMEOUT_S)
            with contextlib.suppress(asyncio.CancelledError, *_CONNECTION_ERRORS):
                await acknowledging
        await call.wait_until_stored(stream.known)
        # A call that has broken off also reads as closed. Only a write tells the two apart: it then fails.
        await call.send_ack(stream.known, even_if_unchanged=True)

    async def _add_stream(self, call: PublishCall, hello: Hello) -> Stream:
        """Make the call the stream of its node.

        :raises CallError: the node is refused.
        """
        publisher = PublisherId(hello.node, hello.node_name, hello.incarnation)
        version = hello.node_version[:MAX_VERSION_CHARACTERS]

        async def take_number() -> tuple[Stream, list[PublisherMark]]:
            if self._claims is not None:
                await self._claims.claim_node(publisher)
            return self._registry.connect(
                publisher, hello.next_seq, hello.acked_through, call.end, version, hello.voters
            )

        try:
            stream, marks = await self._second_processes.connect(publisher, take_number)
        except IdentityTaken as why:
            self._append_marks(self._refused_publishers.select_marks(why.mark, self._now_ms()))
            raise
        call.stream = stream
        self._streams.add(stream, call)
        if self._second_processes.take_certainty(publisher):
            # Its earlier refusals may have no mark: it tries only every few seconds, and their marks are limited.
            marks.insert(0, refusal_mark(publisher))
        self._append_marks(marks)
        _logger.info("{name} (node {node}, {peer}) connected", name=publisher.name, node=publisher.node, peer=call.peer)
        _check_incarnation(hello, stream.known)
        return stream

    async def _read_hello(self, call: PublishCall) -> Hello:
        try:
            raw = await asyncio.wait_for(call.context.read(), HELLO_TIMEOUT_S)
        except TimeoutError:
            raise CallError("INVALID_ARGUMENT", f"received no Hello within {HELLO_TIMEOUT_S:g} s") from None
        rule = "the first message of a stream must be a Hello"
        if raw is grpc.aio.EOF:
            raise _EndedWithoutMessage("INVALID_ARGUMENT", rule)
        request = parse_request(PublishRequest, raw)
        if request.WhichOneof("message") != "hello":
            raise CallError("INVALID_ARGUMENT", rule)
        if request.hello.incarnation == 0:
            raise CallError("INVALID_ARGUMENT", _UNSET_INCARNATION)
        return request.hello

    async def _read_messages(self, call: PublishCall, stream: Stream) -> None:
        """Process messages until the node closes the stream, or its watcher reports that it has ended."""
        listening_time = self._streams.listening_time
        decoder = self._receiver.make_decoder(stream.known.publisher.node)
        while True:
            if self._inbox.is_full:
                await self._receiver.wait_for_inbox(call)
            if call.last_message_s is None:
                # The daemon has not been reading this stream, so a silence counts only from now.
                call.last_message_s = listening_time.seconds
            raw = await call.context.read()
            if raw is grpc.aio.EOF:
                return
            call.last_message_s = listening_time.seconds
            request = parse_request(PublishRequest, raw)
            if request.HasField("node_ended"):
                stream.has_node_ended = True
                return
            self._append_marks(self._registry.mark_active(stream))
            # A message that matches no case is from a newer version of the protocol, and is ignored.
            match request.WhichOneof("message"):
                case "events":
                    await self._receiver.receive_message(call, stream, request.events, len(raw), decoder)
                case "hello":
                    raise CallError("INVALID_ARGUMENT", "a second Hello: a new incarnation needs a new stream")

    def _append_marks(self, marks: list[PublisherMark]) -> None:
        for mark in marks:
            self._inbox.append_mark(mark)

    async def _abort(self, call: PublishCall, error: CallError) -> None:
        """End the call with a status. Acks have to be sent before, since the status discards them."""
        if call.stream is not None:
            known = call.stream.known
            if error.code == "UNAVAILABLE":
                # The daemon is shutting down, and first stores all that it has received.
                await self._all_stored.wait()
            elif error.code != "ABORTED":
                # An aborted stream would wait in vain: it no longer owns its node, so it learns of no stored events.
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(call.wait_until_stored(known), LAST_ACK_TIMEOUT_S)
            await call.send_ack(known)
        await call.context.abort(grpc.StatusCode[error.code], error.details)

    def acknowledge_marks(self, marks: Sequence[PublisherMark]) -> None:
        """Send acks for events that the log has stored."""
        for stream in self._registry.record_stored_marks(marks):
            call = self._streams.call_of(stream)
            if call is not None:
                call.ack_needed.set()

    def resume_reading(self) -> None:
        """Continue to read from the streams, since a tick has made room."""
        self._receiver.resume_streams()

    async def mark_silent_nodes(self) -> None:
        """Mark the nodes that have sent nothing for ``SILENT_AFTER_S``, and fence replaced ones. Runs for ever."""
        while True:
            await self._streams.wait_for_check()
            for stream in self._streams.find_silent():
                if not stream.silent:
                    self._second_processes.note_end(stream.known.publisher.node, ago_s=SILENT_AFTER_S)
                self._append_marks(self._registry.mark_silent(stream))
            for stream in self._streams.take_established():
                self._registry.fence_earlier(stream)

    def stop_reading(self) -> None:
        """Refuse new calls, and read nothing more from open ones. They stay open for their last acks."""
        self._is_draining = True
        for call in self._calls:
            call.end(CallError("UNAVAILABLE", "the daemon is shutting down"))

    async def end_calls(self, timeout_s: float) -> None:
        """Send the last acks and end all calls. Called when all received events are stored.

        :param timeout_s: returns after this time, even if calls are still open.
        """
        self._all_stored.set()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._all_ended.wait(), timeout_s)
