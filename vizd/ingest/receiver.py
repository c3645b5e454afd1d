"""Moves the events of the nodes' messages into the inbox, in the gRPC thread. All events take this path.

A message is divided into pieces. Each piece waits for its turn, so that no node takes more than its share of the
daemon's time. Then its new events are decoded, and appended together with a mark: a record of who has sent which seqs.
The mark also tells the readers of the log about lost events, the node's clock, and whether the node has to wait.
"""

import asyncio
import time
from collections.abc import Callable, Iterator

from twisted.logger import Logger

from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.window_builder import ReceivedMessage
from vizd.events.decode import Decoded, Decoder
from vizd.events.facet import Facets
from vizd.events.fsync_templates import FsyncTemplates
from vizd.events.watchers import is_stand_in, is_watcher
from vizd.ingest.errors import CallError
from vizd.ingest.inbox import Inbox
from vizd.ingest.publish_call import PublishCall
from vizd.ingest.registry import KnownPublisher, Registry, Stream
from vizd.ingest.turns import PIECE_EVENTS, Turns
from vizd.wire.vizd_pb2 import Events

__all__ = ["EventReceiver"]

_logger = Logger("vizd.publish")

MAX_MESSAGE_EVENTS = 10_000
"""An empty event has two bytes, so the size of a message alone would not limit the work for it."""
SKEW_STEP_MS = 250
"""The clock difference of a node is marked again when it has changed by this much, so that heartbeats alone create no
windows."""
_USUAL_POLL_AGE_MS = 2_000
"""For a stand-in that states none, as in a replay. A watcher polls each second, and waits a second for the answer."""
_MAX_PIECE_BYTES = 120 << 10
"""A piece of this size as protobuf fits in a window. As JSON, a text is up to six times as long, and the rest of an
event has less than 500 bytes."""


class EventReceiver:
    """Receives the ``Events`` messages of all streams."""

    def __init__(self, registry: Registry, inbox: Inbox, turns: Turns, now_ms: Callable[[], int]) -> None:
        """
        :param now_ms: the daemon's wall clock, in milliseconds since the Unix epoch.
        """
        self._registry = registry
        self._inbox = inbox
        self._turns = turns
        self._now_ms = now_ms
        self._inbox_drained = asyncio.Event()
        # The decoders of all streams share these caches.
        self._facets = Facets()
        self._templates = FsyncTemplates()

    def make_decoder(self, node: int) -> Decoder:
        """Return the decoder for a new stream of this node."""
        return Decoder(node, self._facets, self._templates)

    def resume_streams(self) -> None:
        """Wake the streams that wait for a turn or for the inbox."""
        self._turns.serve_waiters()
        self._inbox_drained.set()

    async def wait_for_inbox(self, call: PublishCall) -> None:
        """Return when the inbox is no longer full. The node does not count as silent in the meantime."""
        first_tick = self._inbox.tick_count
        call.last_message_s = None
        while self._inbox.is_full:
            self._inbox_drained.clear()
            self._inbox.is_awaited = True
            # A tick before ``is_awaited`` was set has woken nobody.
            if self._inbox.is_full:
                await self._inbox_drained.wait()
        self._turns.record_wait(call.usage, first_tick)

    async def receive_message(
        self, call: PublishCall, stream: Stream, message: Events, size_bytes: int, decoder: Decoder
    ) -> None:
        """Append the new events of a message to the inbox, piece by piece, each in its turn.

        :param size_bytes: its size as it was received. ``ByteSize`` would serialize it again.
        :raises CallError: the message has too many events, or invalid seqs.
        """
        count = len(message.events)
        if count > MAX_MESSAGE_EVENTS:
            raise CallError("RESOURCE_EXHAUSTED", f"{count} events in a message: at most {MAX_MESSAGE_EVENTS}")
        # An invalid message is refused as a whole, before any piece of it is taken.
        self._registry.check_message(stream, message.first_seq, count, message.dropped)
        if is_stand_in(stream.known.publisher.incarnation):
            poll_age_ms = message.poll_age_ms or _USUAL_POLL_AGE_MS
            stream.polled_s = asyncio.get_running_loop().time() - poll_age_ms / 1_000
        skew_ms = None
        if message.sent_ms:
            skew_ms = message.sent_ms - self._now_ms()
        for index, piece in enumerate(_pieces_of(message, size_bytes)):
            if index > 0:
                # Other streams get their part of what is left of the allowance.
                await asyncio.sleep(0)
            await self._take_turn(call, stream, piece)
            self._append_piece(call, stream, piece, decoder, skew_ms)
            call.request_early_ack(stream.known)
        if count:
            self._inbox.reading_s = time.thread_time()

    async def _take_turn(self, call: PublishCall, stream: Stream, piece: Events) -> None:
        """Return when the allowance of a tick has room for this piece."""
        count = len(piece.events)
        last_seq = piece.first_seq + count - 1
        # A heartbeat or a duplicate needs no turn, because it is not decoded. It may also add nothing to the inbox, and
        # then would not wake the coalescer for the tick that ends its wait.
        is_new = count > 0 and last_seq > stream.known.received_through
        if not is_new or self._turns.take_now(call.usage, count):
            return
        call.last_message_s = None
        # The wait gets a mark of its own: among many loud nodes, the next events of this one can be seconds away.
        if not call.is_marked_waiting:
            call.is_marked_waiting = True
            self._inbox.append_mark(self._registry.mark_waiting(stream))
        await self._turns.wait_for_turn(call.usage, count)

    def _append_piece(
        self, call: PublishCall, stream: Stream, piece: Events, decoder: Decoder, skew_ms: int | None
    ) -> None:
        """Decode the new events of a piece, and append them to the inbox with their mark.

        A piece without new events gets a mark only if it shows a loss, or a change of the clock or of the wait.

        :param skew_ms: the node's clock minus the daemon's; ``None``: the message has no time.
        """
        known = stream.known
        count = len(piece.events)
        if not count:
            # After a heartbeat, the events that have been received are acked immediately.
            call.ack_needed.set()
        account = self._registry.account_message(stream, piece.first_seq, count, piece.dropped)
        new_events = count - account.duplicates
        try:
            decoded = self._decode_piece(call, known, piece, decoder, account.duplicates)
        except Exception:
            # An internal error. The seqs stay received, because a resend would fail again and block all later events.
            self._inbox.append_mark(self._registry.mark_undecoded(stream, account, new_events))
            raise

        is_waiting = self._turns.is_behind(call.usage)
        has_waiting_changed = is_waiting != call.is_marked_waiting
        has_skew_changed = _has_skew_changed(known.skew_ms, skew_ms)
        if not (new_events or account.lost or has_skew_changed or has_waiting_changed):
            return
        call.is_marked_waiting = is_waiting
        if is_waiting:
            # The message may be old, so the difference says nothing about the node's clock.
            known.skew_ms = None
        elif has_skew_changed:
            known.skew_ms = skew_ms

        mark = PublisherMark(
            publisher=known.publisher,
            # Without new events, the range of seqs is empty.
            first_seq=known.received_through + 1 - new_events,
            last_seq=known.received_through,
            events=len(decoded.fragments),
            lost=account.lost,
            invalid=len(decoded.rejections),
            unknown=decoded.unknown,
            skew_ms=skew_ms,
            restated=piece.restated,
            given_up=known.given_up,
            is_waiting=is_waiting,
        )
        size_bytes = sum(map(len, decoded.fragments))
        self._inbox.append_message(ReceivedMessage(mark, decoded.facets, decoded.fragments, size_bytes))

    def _decode_piece(
        self, call: PublishCall, known: KnownPublisher, piece: Events, decoder: Decoder, duplicates: int
    ) -> Decoded:
        """Decode the events after the first ``duplicates``, count them, and report the invalid ones in the next ack."""
        if is_watcher(known.publisher.incarnation):
            decoder = self._decoder_for_watcher(piece, known)
        decoded = decoder.decode_message(piece, duplicates, self._now_ms())
        for rejection in decoded.rejections:
            call.add_rejection(piece.first_seq + duplicates + rejection.index, rejection.field, rejection.reason)
        if decoded.unknown and not known.unknown:
            _logger.warn(
                "{name} (node {node}) sends events with a type, kind or reason that this version does not know,"
                " and they are dropped: upgrade norikv-vizd",
                name=known.publisher.name,
                node=known.publisher.node,
            )
        self._registry.add_event_counts(known, len(decoded.fragments), len(decoded.rejections), decoded.unknown)
        return decoded

    def _decoder_for_watcher(self, message: Events, known: KnownPublisher) -> Decoder:
        """Return a decoder for a message on a watcher's own stream.

        Clients take the publisher of an event for a node. So the decoder writes the node that was measured instead.
        """
        measured_nodes = (event.requests.node for event in message.events if event.HasField("requests"))
        node = next(measured_nodes, known.publisher.node)
        return Decoder(node, self._facets)


def _has_skew_changed(marked_ms: int | None, measured_ms: int | None) -> bool:
    """Return whether the clock difference of a node needs a new mark."""
    if measured_ms is None:
        return False
    return marked_ms is None or abs(measured_ms - marked_ms) >= SKEW_STEP_MS


def _pieces_of(message: Events, size_bytes: int) -> Iterator[Events]:
    """Yield the message in pieces that each fit in a turn and in a window. If it is divided, they lack ``sent_ms``."""
    count = len(message.events)
    if count > PIECE_EVENTS:
        piece_events = PIECE_EVENTS
    elif count > 1 and size_bytes > _MAX_PIECE_BYTES:
        piece_events = (count + 1) // 2
    else:
        yield message
        return
    for start in range(0, count, piece_events):
        piece = Events(
            first_seq=message.first_seq + start,
            events=message.events[start : start + piece_events],
            restated=message.restated,
            dropped=message.dropped,
        )
        yield from _pieces_of(piece, piece.ByteSize())
