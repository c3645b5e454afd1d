"""Computes the state, the newest event of each key, from the windows of the log.

The catalogue defines the keys. The newest event of a key is the last one in the log, whatever its ts. There are two
exceptions: the leader of a shard (``leadership``), and events that a node sends again (``restated``).

    fold ──▶ UnwrittenEvents ──▶ BoundedEntries ──▶ view

Most events are replaced before anybody reads them. So ``fold`` only collects them, and the entries are *written* for
many windows at once: when they are read, or when a limit is reached. Readers cannot tell the difference.
"""

from collections import deque
from collections.abc import Iterable, Mapping

from vizd.eventlog.marks import FORGOTTEN, PublisherMark, requests_simulation_end
from vizd.eventlog.window import START, Position, Window
from vizd.events.catalogue import KINDS
from vizd.events.facet import Facet
from vizd.events.json_layout import term_of, ts_of
from vizd.state.newest.bounded import BoundedEntries
from vizd.state.newest.keys import GAUGES, KEYED_CLASSES, LEADERSHIPS, TRANSITIONS, Keys
from vizd.state.newest.leadership import Leadership, ShardTerm
from vizd.state.newest.restated import has_restated_events, without_outdated
from vizd.state.newest.unwritten import UnwrittenEvents, max_entry_bytes
from vizd.state.newest.view import ChainView, Slice, View
from vizd.state.nodes import Node, Nodes

__all__ = ["Projection"]

_MEMBERSHIP = next(kind for kind in KINDS if kind.lifecycle == "membership")
"""One of the kinds of Swim. It does not matter which: all reports about a node have the same key."""


class Projection:
    """Computes the state from the windows of a log, from its start or from a keyframe.

    Events leave the state without being replaced in these cases:

    - A gauge expires ``max_age_ms`` after its window. Other kinds expire if they have ``Kind.expires_after_ms``.
    - An operator forgets a node, which deletes the report of Swim about it.
    - The daemon forgets a simulation, which deletes all events and nodes.
    - There are more than ``max_keys`` keys or ``max_bytes`` bytes. The state is then ``truncated``.

    :ivar position: after the last folded window.
    :cvar MAX_KEYS: with ``MAX_BYTES``, limits the memory even if events invent nodes, shards or names.
    :cvar CHUNK_ROWS: the rows of a chunk of entries. Replacing a chunk of this size takes about 0.1 ms.
    :cvar EXPIRED_PER_FOLD: a write deletes at most as many expired gauges as it adds, plus this number. This limits the
        time to about 1 ms if the clock jumps and all gauges expire at once. Views skip the others.
    :cvar UNWRITTEN_EVENTS: the entries are written when this many events wait, which take 15 MB.
    :cvar UNWRITTEN_KEYS: they are written when the events may have this many keys. Writing these takes about 15 ms.
    :cvar UNWRITTEN_MS: they are written at least once in this time.
    :cvar TRIM_NODES_EVERY_MS: trimming iterates over all nodes, so it is done rarely.
    """

    MAX_KEYS = 250_000
    MAX_BYTES = 128 << 20
    CHUNK_ROWS = 512
    EXPIRED_PER_FOLD = 1_000
    UNWRITTEN_EVENTS = 100_000
    UNWRITTEN_KEYS = 10_000
    UNWRITTEN_MS = 30_000
    TRIM_NODES_EVERY_MS = 30_000

    def __init__(self, max_age_ms: int, max_keys: int = MAX_KEYS, max_bytes: int = MAX_BYTES) -> None:
        """
        :param max_age_ms: how long the log keeps events.
        :param max_bytes: for the estimated memory size. Recently replaced entries can take as much again.
        """
        self._max_age_ms = max_age_ms
        self._max_keys = max_keys
        self._max_bytes = max_bytes
        self.position: Position = START
        self._latest_ms = 0
        """The time of the state: the latest end of any window. It does not go back if a window ends earlier."""
        self._keys = Keys()
        self._clear()

    def _clear(self) -> None:
        """Make the state empty. Earlier views keep their content."""
        self._nodes = Nodes()
        self._leadership = Leadership(self._nodes.get)
        self._unwritten: UnwrittenEvents | None = None
        self._entries = BoundedEntries(
            max_age_ms=self._max_age_ms, max_keys=self._max_keys, max_bytes=self._max_bytes, chunk_rows=self.CHUNK_ROWS
        )
        self._view: View | None = None

    # Reading. Whatever depends on the entries writes them first.

    def __len__(self) -> int:
        """Return the number of keys, including expired gauges that are not deleted yet."""
        self.write_entries()
        return len(self._entries)

    @property
    def memory_bytes(self) -> int:
        """The approximate memory size of the keys and their events."""
        self.write_entries()
        return self._entries.memory_bytes

    @property
    def as_of_ms(self) -> int | None:
        """The end of the last window; ``None`` before the first."""
        return self.position.end_ms

    @property
    def truncated(self) -> bool:
        """Whether keys are missing because of the bounds, or because windows could not be read.

        A deleted gauge counts as missing until it would have expired.
        """
        # No write is needed: ``fold`` does not leave events unwritten that may exceed the bounds.
        if self._entries.is_permanently_truncated:
            return True
        missing_ms = self._entries.newest_missing_gauge_ms
        return missing_ms is not None and missing_ms >= self._expired_before_ms

    @property
    def _expired_before_ms(self) -> int:
        """Gauges from windows that ended before this time have expired."""
        return self._latest_ms - self._max_age_ms

    def view(self) -> View:
        """Return the current state. No entry is copied; the object is the same until the next fold."""
        if self._view is None:
            self.write_entries()
            transitions, phases, gauges = self._entries.chains
            self._view = View(
                position=self.position,
                truncated=self.truncated,
                nodes=self._nodes.snapshot(),
                shard_terms=self._leadership.snapshot(),
                latest_ms=self._latest_ms,
                is_permanently_truncated=self._entries.is_permanently_truncated,
                newest_missing_gauge_ms=self._entries.newest_missing_gauge_ms,
                chains=(ChainView.of(transitions), ChainView.of(phases), ChainView.of(gauges, self._expired_before_ms)),
            )
        return self._view

    def are_newest(self, facets: Iterable[Facet], fragments: Iterable[bytes]) -> list[bool]:
        """Return for each event whether it is the newest one of its key. ``fragments`` has the events as JSON."""
        self.write_entries()
        chains = self._entries.chains
        answers = []
        for facet, fragment in zip(facets, fragments, strict=True):
            template = self._keys[facet]
            if template is None:
                answers.append(False)
                continue
            # ``Keys.key_of``, without a call for each event.
            key = template.prefix
            if template.extract_rest:
                key += template.extract_rest(fragment)
            answers.append(chains[template.rank].newest_event(key) == fragment)
        return answers

    # Folding.

    def fold(self, window: Window) -> None:
        """Process the next window of the log. It must contain all its events, not only those of some types.

        :raises ValueError: the window does not follow the previous one.
        """
        if self.position.seq and window.seq != self.position.seq + 1:
            raise ValueError(f"window {window.seq} does not follow window {self.position.seq}")
        if requests_simulation_end(window.marks) and self._nodes.are_of_ended_simulation:
            self._clear()
        is_restated = has_restated_events(window)
        if is_restated or self.may_exceed_bounds(len(window.facets), max_entry_bytes(window)):
            # Which events are outdated, and which exceed the bounds, depends on the exact entries before this window.
            self.write_entries()

        previous_ms = self._latest_ms
        self._latest_ms = max(previous_ms, window.end_ms)
        self.position = window.position
        self._view = None
        unwritten = self._add_window(window)
        if _has_passed_multiple(previous_ms, self._latest_ms, self.TRIM_NODES_EVERY_MS):
            self._nodes.trim(self._expired_before_ms)

        forgets_node = any(mark.end == FORGOTTEN for mark in window.marks)
        if is_restated or forgets_node:
            self._write_with_window(unwritten, window)
        elif self._is_write_due(unwritten, previous_ms):
            self.write_entries()

    def skip_unreadable(self, position: Position) -> None:
        """Skip the windows up to ``position``, because they can't be read. The state is truncated from now on."""
        self._view = None
        self.position = position
        self._entries.is_permanently_truncated = True

    def _add_window(self, window: Window) -> UnwrittenEvents:
        """Add a window to the unwritten events, and return these. Nodes and terms are updated at once."""
        if self._unwritten is None:
            self._unwritten = UnwrittenEvents(self._keys)
        unwritten = self._unwritten
        first_index = len(unwritten)
        unwritten.add_window(window, self._latest_ms)

        # ``Leadership`` asks ``Nodes`` which process has sent an event. So each mark is folded before its events.
        marks = deque(window.marks)
        marked_events = 0
        for index in window.indexes_of(LEADERSHIPS):
            while marks and marked_events <= index:
                mark = marks.popleft()
                self._nodes.fold_mark(mark, self._latest_ms)
                marked_events += mark.events
            facet = window.facets[index]
            fragment = window.fragments[index]
            key = self._keys.key_of(facet, fragment)
            is_newest = self._leadership.fold_event(key, facet, term_of(fragment), ts_of(fragment))
            if is_newest:
                unwritten.set_newest(TRANSITIONS, key, first_index + index)
        for mark in marks:
            self._nodes.fold_mark(mark, self._latest_ms)
        return unwritten

    def _is_write_due(self, unwritten: UnwrittenEvents, previous_ms: int) -> bool:
        """Return whether the unwritten events have reached a limit, or entries have to be deleted.

        :param previous_ms: the time of the state before the last window.
        """
        return (
            len(unwritten) >= self.UNWRITTEN_EVENTS
            or unwritten.max_keys >= self.UNWRITTEN_KEYS
            or _has_passed_multiple(previous_ms, self._latest_ms, self.UNWRITTEN_MS)
            or self._entries.has_gauges_before(self._expired_before_ms)
            or self.may_exceed_bounds()
        )

    def may_exceed_bounds(self, more_keys: int = 0, more_bytes: int = 0) -> bool:
        """Return whether the bounds may be too small for the unwritten events, plus this many keys and bytes."""
        if self._unwritten is not None:
            more_keys += self._unwritten.max_keys
            more_bytes += self._unwritten.max_bytes
        return not self._entries.has_room_for(more_keys, more_bytes)

    # Writing the entries.

    def write_entries(self) -> None:
        """Make entries of the unwritten events, and delete what does not belong to the state any more."""
        unwritten = self._unwritten
        if unwritten is None:
            return
        newest_by_rank = unwritten.finish()
        self._move_to_entries(unwritten, newest_by_rank)
        self._enforce_limits(added_gauges=len(newest_by_rank[GAUGES]))

    def _write_with_window(self, unwritten: UnwrittenEvents, window: Window) -> None:
        """Write like ``write_entries``, when the last of the unwritten windows restates events or forgets a node.

        Such a window is never left unwritten, so no earlier one has to be checked.
        """
        newest_by_rank = unwritten.finish()
        if has_restated_events(window):
            # ``fold`` has written all earlier windows, so the indexes are those within this one.
            transitions = self._entries.chains[TRANSITIONS]
            newest = newest_by_rank[TRANSITIONS]
            newest_by_rank[TRANSITIONS] = without_outdated(newest, window, self._keys, transitions)
        self._move_to_entries(unwritten, newest_by_rank)
        self._delete_forgotten(window.marks)
        self._enforce_limits(added_gauges=len(newest_by_rank[GAUGES]))

    def _move_to_entries(self, unwritten: UnwrittenEvents, newest_by_rank: Iterable[Mapping[bytes, int]]) -> None:
        """Append the newest event of each key to the entries, and drop the other unwritten events."""
        self._unwritten = None
        for rank, newest in enumerate(newest_by_rank):
            if newest:
                keys, events = unwritten.select(newest)
                self._entries.append_events(self.position.seq, rank, keys, events)

    def _enforce_limits(self, added_gauges: int) -> None:
        """Delete the entries that have expired, and then those that exceed the bounds."""
        seq = self.position.seq
        self._entries.delete_expired_kinds(seq, self._latest_ms)
        max_expired = added_gauges + self.EXPIRED_PER_FOLD
        self._entries.delete_gauges_before(seq, self._expired_before_ms, max_expired)
        for deleted_key in self._entries.enforce_bounds(seq):
            self._leadership.delete_term(deleted_key)

    def _delete_forgotten(self, marks: Iterable[PublisherMark]) -> None:
        """Delete the reports of Swim about the nodes that an operator has removed."""
        transitions = self._entries.chains[TRANSITIONS]
        for mark in marks:
            # ``Nodes`` has ignored the request if the node is connected.
            if mark.forgets_node and mark.publisher.node not in self._nodes:
                facet = Facet(_MEMBERSHIP, nodes=(mark.publisher.node,), shard=None)
                # The facet determines this key, so no event is needed.
                key = self._keys.key_of(facet, fragment=b"")
                if key in transitions:
                    transitions.delete_key(self.position.seq, key)

    # Restoring a keyframe: in this order, before the first fold.

    def restore_position(
        self, position: Position, latest_ms: int, *, is_permanently_truncated: bool, newest_missing_gauge_ms: int | None
    ) -> None:
        """Restore the attributes of ``View`` that have these names.

        :raises ValueError: the projection is not new.
        """
        if self.position != START:
            raise ValueError(f"a keyframe needs a new projection, but this one is at window {self.position.seq}")
        self.position = position
        self._latest_ms = latest_ms
        self._entries.is_permanently_truncated = is_permanently_truncated
        self._entries.newest_missing_gauge_ms = newest_missing_gauge_ms

    def restore_node(self, number: int, node: Node) -> None:
        """Restore the next node of ``View.nodes``."""
        self._nodes.store_node(number, node)

    def restore_events(self, events: Slice) -> bool:
        """Restore the next slice of ``View.slices``, which must not be empty.

        :returns: whether all its events fit into the bounds. If not, no later slice should be restored.
        :raises ValueError: a key occurs twice, or an event has none.
        """
        # All events of a slice are of one class.
        rank = KEYED_CLASSES.index(events.facets[0].kind.event_class)
        keys = list(map(self._keys.key_of, events.facets, events.fragments, strict=True))
        return self._entries.prepend_events(rank, keys, events)

    def restore_term(self, key: bytes, shard_term: ShardTerm) -> None:
        """Restore the term of a shard, if its event was restored."""
        if key in self._entries.chains[TRANSITIONS]:
            self._leadership.restore_term(key, shard_term)


def _has_passed_multiple(previous_ms: int, now_ms: int, period_ms: int) -> bool:
    """Return whether the time has reached a multiple of ``period_ms`` since ``previous_ms``.

    Periodic work that uses this test need not store when it last ran, and runs at the same windows after a restart.
    """
    return now_ms // period_ms != previous_ms // period_ms
