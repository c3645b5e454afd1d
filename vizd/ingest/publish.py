"""Handles a ``Publish`` call from its Hello to its end, in the gRPC thread.

Received events go to the inbox, together with a mark: a record of who has sent which seqs. When the log has stored
the mark, ``PublishCalls.acknowledge_marks`` sends the ack. The messages are described in
``docs/reference/grpc.md``.
"""

import asyncio
import contextlib
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

import grpc
from twisted.logger import Logger

from vizd.eventlog.window import CLOSED, INTERRUPTED, PublisherId, PublisherMark
from vizd.eventlog.window_builder import ReceivedMessage
from vizd.events.decode import Decoder
from vizd.events.facet import Facets
from vizd.events.fsync_templates import FsyncTemplates
from vizd.events.watchers import is_watcher
from vizd.ingest.errors import CallError, parse_request
from vizd.ingest.inbox import Inbox
from vizd.ingest.ownership import NodeClaims
from vizd.ingest.publish_call import PublishCall, WindowTimes
from vizd.ingest.refused_publishers import RefusedPublishers
from vizd.ingest.registry import IdentityTaken, KnownPublisher, Registry, Stream
from vizd.ingest.turns import PIECE_EVENTS, Turns
from vizd.util.listening_time import ListeningTime
from vizd.wire.vizd_pb2 import Events, Hello, PublishRequest

__all__ = ["PublishCalls"]

_logger = Logger("vizd.publish")

MAX_MESSAGE_EVENTS = 10_000
"""An empty event has two bytes, so the size of a message alone would not limit the work for it."""
HELLO_TIMEOUT_S = 10.0
"""A node sends its Hello at once. Without a limit, calls that send nothing could use up those of the nodes."""
MAX_VERSION_CHARACTERS = 64
"""This much of ``Hello.node_version`` is stored: enough for a version and the hash of a commit."""
SILENT_AFTER_S = 5.0
"""A node sends a message each second, so it is silent after it has missed several."""
SILENCE_CHECKS = 10
"""The checks for silent nodes within ``SILENT_AFTER_S``. More would notice a silence sooner, and cost more wake-ups."""
MAX_LISTENING_STEP_S = 1.0
"""At most this much of the time between two checks counts as silence. If it is longer, the daemon was paused, and first
has to read what its nodes have sent in the meantime."""
LAST_ACK_TIMEOUT_S = 2.0
"""After a protocol error: time for the earlier events of the stream to be stored and acked before it ends."""
SKEW_STEP_MS = 250
"""The clock difference of a node is marked again when it has changed by this much, so that heartbeats alone create no
windows."""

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
    def by_daemon(cls, error: CallError) -> "_Ending":
        return cls(INTERRUPTED, str(error))


_CLOSED_BY_NODE = _Ending(CLOSED, "the node closed the stream")
_CONNECTION_LOST = _Ending(CLOSED, "the node cancelled the call, or the connection was lost")
_NODE_ENDED = _Ending(CLOSED, "its process has ended")
_WATCHER_GONE = _Ending(INTERRUPTED, "the watcher has stopped, or its connection was lost")
_DAEMON_FAILED = _Ending(INTERRUPTED, "an internal error of the daemon")


class PublishCalls:
    """All open ``Publish`` calls."""

    def __init__(
        self,
        registry: Registry,
        inbox: Inbox,
        now_ms: Callable[[], int],
        check_name: Callable[[Any, str], None],
        windows: WindowTimes = _UNKNOWN_WINDOWS,
        claims: NodeClaims | None = None,
    ) -> None:
        """
        :param now_ms: the daemon's wall clock, in milliseconds since the Unix epoch.
        :param check_name: called with the context of a call and the name of the node; raises ``CallError`` to refuse
            it.
        :param windows: when the windows of the log end; the answers tell this to the nodes.
        :param claims: ``None``: no other daemon shares the log.
        """
        self._windows = windows
        self._check_name = check_name
        self._claims = claims
        self._registry = registry
        self._inbox = inbox
        self._turns = Turns(inbox)
        self._now_ms = now_ms
        self._facets = Facets()
        self._templates = FsyncTemplates()
        self._refused_publishers = RefusedPublishers()
        self._calls: set[PublishCall] = set()
        self._all_ended = asyncio.Event()
        self._all_ended.set()
        self._by_stream: dict[Stream, PublishCall] = {}
        self._has_streams = asyncio.Event()
        self._listening_time = ListeningTime(asyncio.get_running_loop().time(), MAX_LISTENING_STEP_S)
        self._inbox_drained = asyncio.Event()
        self._is_draining = False
        self._all_stored = asyncio.Event()

    async def publish(self, _requests: object, context: Any) -> None:
        """The handler of ``VizIngestService.Publish``."""
        if self._is_draining:
            await context.abort(grpc.StatusCode.UNAVAILABLE, "the daemon is shutting down")
        call = PublishCall(context, self._windows, self._turns)
        self._calls.add(call)
        self._all_ended.clear()
        # In a task of its own, which ``PublishCall.end`` can cancel. This one then still sends the status.
        call.task = asyncio.create_task(self._handle_stream(call))
        # gRPC logs any error that is not caught here, and ends the call with UNKNOWN.
        ending = _DAEMON_FAILED
        try:
            await call.task
            ending = _CLOSED_BY_NODE
        except _CONNECTION_ERRORS:
            ending = _CONNECTION_LOST
            raise
        except CallError as error:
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
            self._calls.discard(call)
            if not self._calls:
                self._all_ended.set()
            if call.stream is not None:
                self._remove_stream(call.stream, ending, call.context.peer())

    def _remove_stream(self, stream: Stream, ending: _Ending, peer: str) -> None:
        del self._by_stream[stream]
        self._turns.stream_count = len(self._by_stream)
        known = stream.known
        if stream.has_node_ended:
            ending = _NODE_ENDED
        elif ending.end == CLOSED and known.publisher.is_of_watcher:
            # A closed stream would count as the end of the node's process.
            ending = _WATCHER_GONE
        self._append_marks(self._registry.disconnect(stream, ending.end))
        _logger.info(
            "{name} (node {node}, {peer}) disconnected after {events} events: {why}",
            name=known.publisher.name,
            node=known.publisher.node,
            peer=peer,
            events=known.received,
            why=ending.why,
        )

    async def _handle_stream(self, call: PublishCall) -> None:
        hello = await self._read_hello(call)
        self._check_name(call.context, hello.node_name)
        stream = await self._add_stream(call, hello)
        await call.send_welcome(stream.known)
        acknowledging = asyncio.create_task(call.send_acks(stream.known))
        try:
            decoder = Decoder(hello.node, self._facets, self._templates)
            await self._read_messages(call, stream, decoder)
        finally:
            acknowledging.cancel()
            with contextlib.suppress(asyncio.CancelledError, *_CONNECTION_ERRORS):
                await acknowledging
        await call.send_final_ack(stream.known)

    async def _add_stream(self, call: PublishCall, hello: Hello) -> Stream:
        """Make the call the stream of its node.

        :raises CallError: the node is refused.
        """
        publisher = PublisherId(hello.node, hello.node_name, hello.incarnation)
        version = hello.node_version[:MAX_VERSION_CHARACTERS]
        try:
            if self._claims is not None:
                await self._claims.claim_node(publisher)
            stream, marks = self._registry.connect(publisher, hello.next_seq, hello.acked_through, call.end, version)
        except IdentityTaken as why:
            self._append_marks(self._refused_publishers.select_marks(why.mark, self._now_ms()))
            raise
        call.stream = stream
        self._by_stream[stream] = call
        self._turns.stream_count = len(self._by_stream)
        self._has_streams.set()
        self._append_marks(marks)
        return stream

    async def _read_hello(self, call: PublishCall) -> Hello:
        try:
            raw = await asyncio.wait_for(call.context.read(), HELLO_TIMEOUT_S)
        except TimeoutError:
            raise CallError("INVALID_ARGUMENT", f"received no Hello within {HELLO_TIMEOUT_S:g} s") from None
        if raw is not grpc.aio.EOF:
            request = parse_request(PublishRequest, raw)
            if request.WhichOneof("message") == "hello":
                return request.hello
        raise CallError("INVALID_ARGUMENT", "the first message of a stream must be a Hello")

    async def _read_messages(self, call: PublishCall, stream: Stream, decoder: Decoder) -> None:
        """Process messages until the node closes the stream, or its watcher reports that it has ended."""
        while True:
            if self._inbox.is_full:
                await self._wait_for_inbox(call)
            if call.last_message_s is None:
                # The daemon has not been reading this stream, so a silence counts only from now.
                call.last_message_s = self._listening_time.seconds
            raw = await call.context.read()
            if raw is grpc.aio.EOF:
                return
            call.last_message_s = self._listening_time.seconds
            request = parse_request(PublishRequest, raw)
            if request.HasField("node_ended"):
                stream.has_node_ended = True
                return
            self._append_marks(self._registry.mark_active(stream))
            # Any other message is from a newer version of the protocol, and is ignored.
            match request.WhichOneof("message"):
                case "events":
                    await self._take_message(call, stream, request.events, decoder)
                case "hello":
                    raise CallError("INVALID_ARGUMENT", "a second Hello: a new incarnation needs a new stream")

    async def _wait_for_inbox(self, call: PublishCall) -> None:
        first_tick = self._inbox.tick_count
        call.last_message_s = None
        while self._inbox.is_full:
            self._inbox_drained.clear()
            self._inbox.is_awaited = True
            # A tick before ``is_awaited`` was set has woken nobody.
            if self._inbox.is_full:
                await self._inbox_drained.wait()
        self._turns.record_wait(call.usage, first_tick)

    async def _take_message(self, call: PublishCall, stream: Stream, message: Events, decoder: Decoder) -> None:
        """Process a message piece by piece, each in its turn."""
        count = len(message.events)
        if count > MAX_MESSAGE_EVENTS:
            raise CallError("RESOURCE_EXHAUSTED", f"{count} events in a message: at most {MAX_MESSAGE_EVENTS}")
        # An invalid message is refused as a whole, before any piece of it is taken.
        self._registry.check_message(stream, message.first_seq, count, message.dropped)
        skew_ms = None
        if message.sent_ms:
            skew_ms = message.sent_ms - self._now_ms()
        for index, piece in enumerate(_pieces_of(message)):
            if index > 0:
                # Other streams get their part of what is left of the allowance.
                await asyncio.sleep(0)
            await self._take_turn(call, stream, piece)
            self._process_events(call, stream, piece, decoder, skew_ms)
            call.request_early_ack(stream.known)
        if count:
            self._inbox.reading_s = time.thread_time()

    async def _take_turn(self, call: PublishCall, stream: Stream, piece: Events) -> None:
        """Return when the allowance of a tick has room for this piece."""
        count = len(piece.events)
        last_seq = piece.first_seq + count - 1
        # A heartbeat or a duplicate needs no turn. It is not decoded, and would not wake the ticks that it waits for.
        is_new = count > 0 and last_seq > stream.known.received_through
        if not is_new or self._turns.take_now(call.usage, count):
            return
        call.last_message_s = None
        # The wait gets a mark of its own: among many loud nodes, the next events of this one can be seconds away.
        if not call.is_marked_waiting:
            call.is_marked_waiting = True
            self._append_marks(self._registry.mark_waiting(stream))
        await self._turns.wait_for_turn(call.usage, count)

    def _process_events(
        self, call: PublishCall, stream: Stream, message: Events, decoder: Decoder, skew_ms: int | None
    ) -> None:
        """Decode the new events of a message, and append them to the inbox with their mark.

        A message without new events gets a mark only if it shows a loss, or a change of the clock or of the wait.

        :param skew_ms: the node's clock minus the daemon's; ``None``: the message has no time.
        """
        known = stream.known
        count = len(message.events)
        if not count:
            # A heartbeat is answered immediately with what has been received.
            call.ack_needed.set()
        account = self._registry.account_message(stream, message.first_seq, count, message.dropped)
        first_new_seq = message.first_seq + account.duplicates
        has_new_events = count > account.duplicates

        if is_watcher(known.publisher.incarnation):
            decoder = self._decoder_for_watcher(message, known)
        decoded = decoder.decode_message(message, account.duplicates, self._now_ms())
        for rejection in decoded.rejections:
            call.add_rejection(first_new_seq + rejection.index, rejection.field, rejection.reason)
        received = len(decoded.fragments)
        invalid = len(decoded.rejections)
        self._registry.add_event_counts(known, received, invalid, decoded.unknown)

        is_waiting = self._turns.is_behind(call.usage)
        has_waiting_changed = is_waiting != call.is_marked_waiting
        has_skew_changed = _has_skew_changed(known.skew_ms, skew_ms)
        if not (has_new_events or account.lost or has_skew_changed or has_waiting_changed):
            return
        call.is_marked_waiting = is_waiting
        if is_waiting:
            # The message may be old, so the difference says nothing about the node's clock.
            known.skew_ms = None
        elif has_skew_changed:
            known.skew_ms = skew_ms

        if not has_new_events:
            # The range of seqs in the mark is then empty.
            first_new_seq = known.received_through + 1
        mark = PublisherMark(
            publisher=known.publisher,
            first_seq=first_new_seq,
            last_seq=known.received_through,
            events=received,
            lost=account.lost,
            invalid=invalid,
            unknown=decoded.unknown,
            skew_ms=skew_ms,
            restated=message.restated,
            given_up=known.given_up,
            is_waiting=is_waiting,
        )
        size_bytes = sum(map(len, decoded.fragments))
        self._inbox.append_message(ReceivedMessage(mark, decoded.facets, decoded.fragments, size_bytes))

    def _decoder_for_watcher(self, message: Events, known: KnownPublisher) -> Decoder:
        """Return a decoder for a message on a watcher's own stream.

        Clients take the publisher of an event for a node. So the decoder writes the node that was measured instead.
        """
        measured_nodes = (event.requests.node for event in message.events if event.HasField("requests"))
        node = next(measured_nodes, known.publisher.node)
        return Decoder(node, self._facets)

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
                    await asyncio.wait_for(call.send_final_ack(known), LAST_ACK_TIMEOUT_S)
            await call.send_ack(known)
        await call.context.abort(grpc.StatusCode[error.code], error.details)

    def acknowledge_marks(self, marks: Sequence[PublisherMark]) -> None:
        """Send acks for events that the log has stored."""
        for stream in self._registry.record_stored_marks(marks):
            call = self._by_stream.get(stream)
            if call is not None:
                call.ack_needed.set()

    def resume_reading(self) -> None:
        """Continue to read from the streams, since a tick has made room."""
        self._turns.serve_waiters()
        self._inbox_drained.set()

    async def mark_silent_nodes(self) -> None:
        """Mark each node as disconnected that has sent nothing for ``SILENT_AFTER_S``. Runs until it is cancelled."""
        clock = asyncio.get_running_loop().time
        while True:
            if not self._by_stream:
                self._has_streams.clear()
                await self._has_streams.wait()
            await asyncio.sleep(SILENT_AFTER_S / SILENCE_CHECKS)
            self._listening_time.count_until(clock())
            for stream, call in list(self._by_stream.items()):
                # A node that the daemon makes wait is not silent.
                if call.last_message_s is None:
                    continue
                silent_s = self._listening_time.seconds - call.last_message_s
                if silent_s > SILENT_AFTER_S:
                    self._append_marks(self._registry.mark_silent(stream))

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


def _has_skew_changed(marked_ms: int | None, measured_ms: int | None) -> bool:
    """Return whether the clock difference of a node needs a new mark."""
    if measured_ms is None:
        return False
    return marked_ms is None or abs(measured_ms - marked_ms) >= SKEW_STEP_MS


def _pieces_of(message: Events) -> Iterator[Events]:
    """Yield the message as messages of at most ``PIECE_EVENTS``."""
    if len(message.events) <= PIECE_EVENTS:
        yield message
        return
    for start in range(0, len(message.events), PIECE_EVENTS):
        yield Events(
            first_seq=message.first_seq + start,
            events=message.events[start : start + PIECE_EVENTS],
            restated=message.restated,
            dropped=message.dropped,
        )
