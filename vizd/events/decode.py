"""Checks the events that a node has sent, and converts them from protobuf to the form in which the log keeps them.

That form is a *fragment*, the JSON of the event, and a *facet*, the properties that filters test. Each event is
converted once, here; windows, histories and frames only join fragments. ``to_json`` has the code for each kind, and
``fsync_templates`` a shortcut for the two most frequent ones.

This is the hottest code of the daemon. Its loops avoid calls, and keep what they need in local variables.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from vizd.events.catalogue import KINDS, Kind
from vizd.events.facet import Facet, Facets
from vizd.events.fsync_templates import (
    AFTER_RATIO,
    BEFORE_RATIO,
    DURATION_BYTE,
    DURATION_TEXTS,
    KEY_PART,
    TS_PART,
    FsyncTemplates,
    ratio_text,
    serialize_events,
)
from vizd.events.proto_kinds import KIND_FINDERS, missing_event_error
from vizd.events.to_json import InvalidEvent, UnknownEvent, compile_writer
from vizd.wire.vizd_pb2 import Events, VizEvent

__all__ = ["Decoded", "Decoder", "Rejection"]

_WRITER_FACTORIES = {kind: compile_writer(kind) for kind in KINDS}
_FSYNC = next(kind for kind in KINDS if str(kind) == "Wal.Fsync")
_PRESSURE = next(kind for kind in KINDS if str(kind) == "Lsm.WritePressureUpdate")


@dataclass(frozen=True, slots=True)
class Rejection:
    """An invalid event.

    :ivar index: its index among the events that were decoded. Those that ``decode_message`` skips do not count.
    :ivar field: the path of the invalid field from ``VizEvent``, such as ``compaction.progress.pct``.
    :ivar reason: what is wrong, for the author of the publisher.
    """

    index: int
    field: str
    reason: str


@dataclass(slots=True)
class Decoded:
    """The result of decoding a message.

    :ivar facets: of the valid events, in order.
    :ivar fragments: the same events as JSON.
    :ivar rejections: the invalid events.
    :ivar unknown: the number of events with a type, kind or enum value that only a newer daemon knows.
    """

    facets: list[Facet] = field(default_factory=list)
    fragments: list[bytes] = field(default_factory=list)
    rejections: list[Rejection] = field(default_factory=list)
    unknown: int = 0


class Decoder:
    """Decodes the messages of one publishing node. Each event is either valid, rejected or counted as unknown.

    Looking for a template in vain costs time. The decoder therefore keeps a credit: an event with a template
    adds one, and any other event subtracts one. When the credit is used up, the decoder does without templates for a
    while, and then gives them another trial.

    :cvar MAX_CREDIT: also the credit at the start. It suffices for the first fsyncs of 4,096 shards with two logs each.
    :cvar PLAIN_EVENTS: how many events are decoded without templates between two trials. With more, less time is lost
        on a node whose events never repeat, but one whose events repeat again waits longer for its templates.
    :cvar TRIAL_CREDIT: the credit at the start of a trial. It is small, so that a trial that fails ends soon.
    """

    MAX_CREDIT = 8_192
    PLAIN_EVENTS = 6_400
    TRIAL_CREDIT = 50

    def __init__(self, node: int, facets: Facets, templates: FsyncTemplates | None = None) -> None:
        """
        :param node: the publishing node, ``Hello.node``.
        :param facets: shared by all decoders of one thread.
        :param templates: shared in the same way; ``None``: this decoder has its own.
        """
        self._node = node
        self._credit = self.MAX_CREDIT
        self._plain_events_left = 0
        self._templates = templates or FsyncTemplates()
        self._writers = {kind: bind(node, facets) for kind, bind in _WRITER_FACTORIES.items()}

    def decode(self, events: Iterable[VizEvent], now_ms: int) -> Decoded:
        """Decode events field by field.

        :param now_ms: the time of the daemon in milliseconds since the Unix epoch; used for events without ``ts_ms``.
        """
        decoded = Decoded()
        for index, event in enumerate(events):
            self._add_event(decoded, index, event, now_ms)
        return decoded

    def decode_message(self, message: Events, skip: int, now_ms: int) -> Decoded:
        """Return the same as ``decode(message.events[skip:], now_ms)``, but faster, by using the templates.

        :param skip: the number of events at the start of the message that the daemon has received before.
        """
        if self._plain_events_left > 0:
            new_events = message.events[skip:]
            self._plain_events_left -= len(new_events)
            return self.decode(new_events, now_ms)
        return self._decode_with_templates(message, skip, now_ms)

    def _decode_with_templates(self, message: Events, skip: int, now_ms: int) -> Decoded:
        events = message.events
        serialized_events = serialize_events(message, skip)
        decoded = Decoded()
        facets = decoded.facets
        fragments = decoded.fragments
        ts_texts = self._templates.ts_texts
        # If the node has no templates yet, those that this message adds are used from the next message on.
        find_template = self._templates.by_node.get(self._node, {}).get
        misses = 0
        for serialized in serialized_events:
            ts_text = ts_texts[serialized[TS_PART]]
            # It is empty if the event does not start with a time of the usual size.
            if ts_text:
                template = find_template(serialized[KEY_PART])
                if template is not None:
                    facet, before_duration, after_duration = template
                    duration_text = DURATION_TEXTS[serialized[DURATION_BYTE]]
                    facets.append(facet)
                    fragments.append(b"".join((ts_text, before_duration, duration_text, after_duration)))
                    continue
                template = find_template((serialized[BEFORE_RATIO], serialized[AFTER_RATIO]))
                if template is not None:
                    facet, before_ratio, after_ratio = template
                    facets.append(facet)
                    fragments.append(b"".join((ts_text, before_ratio, ratio_text(serialized), after_ratio)))
                    continue
            misses += 1
            index = len(fragments) + len(decoded.rejections) + decoded.unknown
            kind = self._add_event(decoded, index, events[skip + index], now_ms)
            if kind is _FSYNC:
                self._templates.add_fsync(self._node, serialized, facet=facets[-1], fragment=fragments[-1])
            elif kind is _PRESSURE:
                self._templates.add_pressure(self._node, serialized, facet=facets[-1], fragment=fragments[-1])
        self._update_credit(hits=len(serialized_events) - misses, misses=misses)
        return decoded

    def _update_credit(self, hits: int, misses: int) -> None:
        self._credit = min(self._credit + hits - misses, self.MAX_CREDIT)
        if self._credit <= 0:
            self._credit = self.TRIAL_CREDIT
            self._plain_events_left = self.PLAIN_EVENTS

    def _add_event(self, decoded: Decoded, index: int, event: VizEvent, now_ms: int) -> Kind | None:
        """Add one event to ``decoded``, as valid, rejected or unknown. Return its kind if it is valid."""
        try:
            name = event.WhichOneof("event")
            if name is None:
                raise missing_event_error(event)
            message = getattr(event, name)
            kind = KIND_FINDERS[name].kind_of(message)
            if kind is None:
                raise KIND_FINDERS[name].missing_kind_error(message)
            # The writer appends the facet itself, which saves a tuple for each event.
            text = self._writers[kind](event, message, now_ms, decoded.facets)
            decoded.fragments.append(text.encode())
        except UnknownEvent:
            decoded.unknown += 1
        except InvalidEvent as error:
            path, reason = error.args
            decoded.rejections.append(Rejection(index, path, reason))
        else:
            return kind
        return None
