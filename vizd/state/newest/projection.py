"""Computes the state, the newest event of each key, from the windows of the log.

The catalogue defines the keys. For the leadership of a shard, ``Leadership`` decides which event is the newest. For all
other keys it is the last one in the log, independent of its ts.

Most events are replaced before anybody reads them. So they are first collected in ``UnwrittenEvents``, and the entries
are written for many windows at once: when they are read, or when a limit is reached. Readers cannot tell the
difference.
"""

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from itertools import accumulate

from vizd.eventlog.window import FORGOTTEN, START, Position, PublisherMark, Window
from vizd.events.catalogue import KINDS
from vizd.events.facet import Facet
from vizd.state.newest.entries import EntryChain, entry_bytes
from vizd.state.newest.expiry import Expiry
from vizd.state.newest.keys import KEYED_CLASSES, LEADERSHIPS, Keys, term_of, ts_of
from vizd.state.newest.leadership import Leadership, ShardTerm
from vizd.state.newest.unwritten import UnwrittenEvents, max_entry_bytes
from vizd.state.newest.view import ChainView, Slice, View
from vizd.state.nodes import Node, Nodes

__all__ = ["Projection"]

_TRANSITIONS, _PHASES, _GAUGES = range(len(KEYED_CLASSES))
"""The ranks of the classes. Each class has its own chain of entries."""
_MEMBERSHIP = next(kind for kind in KINDS if kind.lifecycle == "membership")
"""Any kind of Swim. For one node, all of them have the same key."""


class Projection:
    """Computes the state from the windows of a log, from its start or from a keyframe.

    A gauge expires when its window ended more than ``max_age_ms`` before the newest one. If the clock was set back and
    a window ends before the previous one, the end of the previous one counts for both.

    Some kinds are part of the state for a limited time: see ``Kind.expires_after_ms``.

    If there are more than ``max_keys`` keys or ``max_bytes`` bytes, the oldest gauges are deleted, then the oldest
    phases, then the oldest transitions.

    :ivar position: after the last folded window.
    :cvar MAX_KEYS: with ``MAX_BYTES``, limits the memory even if events invent nodes, shards or names.
    :cvar CHUNK_ROWS: see ``EntryChain``. Replacing a chunk takes about 0.1 ms.
    :cvar EXPIRED_PER_FOLD: a fold deletes at most as many expired gauges as it adds, plus this number. This limits the
        time to about 1 ms if the clock jumps and all gauges expire at once.
    :cvar UNWRITTEN_EVENTS: with ``UNWRITTEN_KEYS`` and ``UNWRITTEN_MS``, when the entries are written at the latest.
        These events take 15 MB, and writing these keys takes about 15 ms.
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
        """:param max_bytes: the estimated memory size. Recently replaced or expired entries can take as much again."""
        self._max_age_ms = max_age_ms
        self._max_keys = max_keys
        self._max_bytes = max_bytes
        self.position: Position = START
        self._latest_ms = 0
        self._is_permanently_truncated = False
        self._newest_missing_gauge_ms: int | None = None
        self._keys = Keys()
        self._nodes = Nodes()
        self._leadership = Leadership(self._nodes.get)
        self._chains = tuple(EntryChain(self.CHUNK_ROWS) for _ in KEYED_CLASSES)
        self._expiry = Expiry(max_age_ms)
        self._view: View | None = None
        self._unwritten: UnwrittenEvents | None = None

    def __len__(self) -> int:
        """Return the number of keys, including expired gauges that are not deleted yet."""
        self._write_entries()
        return sum(map(len, self._chains))

    @property
    def memory_bytes(self) -> int:
        """The approximate memory size of the keys and their events."""
        self._write_entries()
        return sum(chain.memory_bytes for chain in self._chains)

    @property
    def as_of_ms(self) -> int | None:
        """The end of the last window; ``None`` before the first."""
        return self.position.end_ms

    @property
    def truncated(self) -> bool:
        """True if keys are missing because of the bounds, or because windows could not be read.

        A deleted gauge counts as missing until it would have expired.
        """
        if self._is_permanently_truncated:
            return True
        return self._newest_missing_gauge_ms is not None and self._newest_missing_gauge_ms >= self._fresh_ms

    @property
    def _fresh_ms(self) -> int:
        """Gauges with an earlier end have expired."""
        return self._latest_ms - self._max_age_ms

    # Reading.

    def view(self) -> View:
        """Return the current state. No entry is copied; the object is the same until the next fold."""
        if self._view is None:
            self._write_entries()
            transitions, phases, gauges = self._chains
            self._view = View(
                position=self.position,
                truncated=self.truncated,
                nodes=self._nodes.snapshot(),
                shard_terms=self._leadership.snapshot(),
                latest_ms=self._latest_ms,
                is_permanently_truncated=self._is_permanently_truncated,
                newest_missing_gauge_ms=self._newest_missing_gauge_ms,
                chains=(
                    ChainView(*transitions.chunks(), fresh_ms=None),
                    ChainView(*phases.chunks(), fresh_ms=None),
                    ChainView(*gauges.chunks(), fresh_ms=self._fresh_ms),
                ),
            )
        return self._view

    def are_newest(self, facets: Iterable[Facet], fragments: Iterable[bytes]) -> list[bool]:
        """Return for each event, as JSON, whether it is the newest one of its key."""
        self._write_entries()
        answers = []
        for facet, fragment in zip(facets, fragments, strict=True):
            key = self._keys[facet]
            if key is None:
                answers.append(False)
                continue
            whole_key = key.prefix
            if key.extract_rest:
                whole_key += key.extract_rest(fragment)
            answers.append(self._chains[key.rank].newest_event(whole_key) == fragment)
        return answers

    # Folding.

    def fold(self, window: Window) -> None:
        """Process the next window of the log. It must contain all its events, not only those of some types.

        :raises ValueError: the window does not follow the previous one.
        """
        if self.position.seq and window.seq != self.position.seq + 1:
            raise ValueError(f"window {window.seq} does not follow window {self.position.seq}")
        is_restated = any(mark.restated for mark in window.marks)
        if is_restated or self._may_exceed_bounds(len(window.facets), max_entry_bytes(window)):
            # Both depend on the exact entries before this window.
            self._write_entries()

        previous_ms = self._latest_ms
        self._latest_ms = max(previous_ms, window.end_ms)
        self.position = window.position
        self._view = None
        unwritten = self._add_window(window)
        if _has_passed_multiple(previous_ms, self._latest_ms, self.TRIM_NODES_EVERY_MS):
            self._nodes.trim(self._fresh_ms)

        marks_change_entries = is_restated or any(mark.end == FORGOTTEN for mark in window.marks)
        is_write_due = (
            len(unwritten) >= self.UNWRITTEN_EVENTS
            or unwritten.max_keys >= self.UNWRITTEN_KEYS
            or _has_passed_multiple(previous_ms, self._latest_ms, self.UNWRITTEN_MS)
        )
        if marks_change_entries or is_write_due or self._has_expired_gauges() or self._may_exceed_bounds():
            self._write_entries(window)

    def skip_unreadable(self, position: Position) -> None:
        """Skip the windows up to ``position``, because they can't be read. The state is truncated from now on."""
        self._view = None
        self.position = position
        self._is_permanently_truncated = True

    def _add_window(self, window: Window) -> UnwrittenEvents:
        """Add a window to the unwritten events, and return these. Its marks and its elections take effect at once."""
        if self._unwritten is None:
            self._unwritten = UnwrittenEvents(self._keys)
        unwritten = self._unwritten
        offset = len(unwritten)
        unwritten.add_window(window, self._latest_ms)

        # ``Leadership`` asks which process has sent an event, so marks and events are processed in their order.
        marks = _Marks(window.marks, self._nodes, self._latest_ms)
        for index in window.indexes_of(LEADERSHIPS):
            marks.fold_marks_until(index)
            facet = window.facets[index]
            fragment = window.fragments[index]
            key = self._keys.key_of(facet, fragment)
            if self._leadership.fold_event(key, facet, term_of(fragment), ts_of(fragment)):
                unwritten.set_newest(_TRANSITIONS, key, offset + index)
        marks.fold_remaining_marks()
        return unwritten

    def _may_exceed_bounds(self, more_keys: int = 0, more_bytes: int = 0) -> bool:
        """Return whether the unwritten events, and this many more, may not fit."""
        keys = more_keys + sum(map(len, self._chains))
        memory_bytes = more_bytes + sum(chain.memory_bytes for chain in self._chains)
        if self._unwritten is not None:
            keys += self._unwritten.max_keys
            memory_bytes += self._unwritten.max_bytes
        return keys > self._max_keys or memory_bytes > self._max_bytes

    def _has_expired_gauges(self) -> bool:
        gauges = self._chains[_GAUGES]
        if not gauges:
            return False
        _, end_ms = gauges.oldest()
        return end_ms < self._fresh_ms

    # Writing the entries.

    def _write_entries(self, window: Window | None = None) -> None:
        """Write the unwritten events to the chains, and delete what does not belong to the state any more.

        :param window: the newest one, if its marks may change the entries. If it restates events, it is the only
            unwritten one.
        """
        unwritten = self._unwritten
        if unwritten is None:
            return
        self._unwritten = None
        newest = unwritten.newest_indexes()
        if window is not None and any(mark.restated for mark in window.marks):
            self._order_restated(window, newest[_TRANSITIONS])
        for chain, indexes_by_key in zip(self._chains, newest, strict=True):
            if indexes_by_key:
                self._append_to_chain(chain, unwritten, indexes_by_key)

        if window is not None:
            self._delete_forgotten(window.marks)
        self._delete_expired_kinds()
        self._delete_expired_gauges(len(newest[_GAUGES]) + self.EXPIRED_PER_FOLD)
        self._enforce_bounds()

    def _append_to_chain(self, chain: EntryChain, unwritten: UnwrittenEvents, indexes_by_key: dict[bytes, int]) -> None:
        """Append some of the unwritten events, in the order of the log."""
        keys = sorted(indexes_by_key, key=indexes_by_key.__getitem__)
        indexes = sorted(indexes_by_key.values())
        facets = list(map(unwritten.facets.__getitem__, indexes))
        fragments = list(map(unwritten.fragments.__getitem__, indexes))
        ends_ms = list(map(unwritten.ends_ms.__getitem__, indexes))
        self._expiry.record_events(keys, facets, ends_ms)
        chain.append_entries(self.position.seq, keys, facets, fragments, ends_ms)

    def _order_restated(self, window: Window, newest: dict[bytes, int]) -> None:
        """Determine the newest transitions again, for a window with restated events.

        Several nodes report the same shard move or member, and each restates the last event that it reported, which can
        be outdated. A restated event therefore does not replace one with a later ts. For leaders, the terms decide.

        :param newest: the index of the newest transition of each key; it is corrected in place.
        """
        restated_indexes = _restated_indexes(window.marks)
        accepted: dict[bytes, int] = {}
        for index, facet in enumerate(window.facets):
            key = self._keys[facet]
            if key is None or key.rank != _TRANSITIONS or key.is_leadership:
                continue
            fragment = window.fragments[index]
            whole_key = self._keys.key_of(facet, fragment)
            newest.pop(whole_key, None)
            current = self._chains[_TRANSITIONS].newest_event(whole_key)
            if whole_key in accepted:
                current = window.fragments[accepted[whole_key]]
            is_outdated = index in restated_indexes and current is not None and ts_of(fragment) < ts_of(current)
            if not is_outdated:
                accepted[whole_key] = index
        newest.update(accepted)

    def _delete_forgotten(self, marks: Iterable[PublisherMark]) -> None:
        """Delete the Swim events about the nodes that an operator has removed."""
        transitions = self._chains[_TRANSITIONS]
        for mark in marks:
            if mark.end == FORGOTTEN and mark.publisher.node not in self._nodes:
                facet = Facet(_MEMBERSHIP, nodes=(mark.publisher.node,), shard=None)
                key = self._keys.key_of(facet, fragment=b"")
                if key in transitions:
                    transitions.delete_key(self.position.seq, key)

    def _delete_expired_kinds(self) -> None:
        """Delete the events whose ``Kind.expires_after_ms`` is over, unless newer events have replaced them."""
        for key, expired_end_ms in self._expiry.pop_expired(self._latest_ms):
            for chain in self._chains:
                entry = chain.newest_facet_and_end(key)
                if entry is None:
                    continue
                facet, end_ms = entry
                if end_ms == expired_end_ms and facet.kind.expires_after_ms is not None:
                    chain.delete_key(self.position.seq, key)

    def _delete_expired_gauges(self, max_count: int) -> None:
        """Delete at most ``max_count`` expired gauges; views skip the others."""
        gauges = self._chains[_GAUGES]
        for _ in range(min(max_count, len(gauges))):
            key, end_ms = gauges.oldest()
            if end_ms >= self._fresh_ms:
                return
            gauges.delete_key(self.position.seq, key)

    def _enforce_bounds(self) -> None:
        """Delete the oldest entries until the bounds are met: about as many as the fold has added."""
        keys = len(self)
        memory_bytes = self.memory_bytes
        for rank in (_GAUGES, _PHASES, _TRANSITIONS):
            chain = self._chains[rank]
            other_chains_bytes = memory_bytes - chain.memory_bytes
            while chain and (keys > self._max_keys or memory_bytes > self._max_bytes):
                key, end_ms = chain.oldest()
                chain.delete_key(self.position.seq, key)
                keys -= 1
                memory_bytes = other_chains_bytes + chain.memory_bytes
                self._record_missing_entry(rank, end_ms)
                self._leadership.delete_term(key)

    def _record_missing_entry(self, rank: int, end_ms: int) -> None:
        """Record that an entry of this class is missing because of the bounds."""
        if rank == _GAUGES:
            self._newest_missing_gauge_ms = max(self._newest_missing_gauge_ms or 0, end_ms)
        else:
            self._is_permanently_truncated = True

    # Restoring a keyframe: in this order, before the first fold.

    def restore_position(self, position: Position, latest_ms: int, lost_forever: bool, lost_ms: int | None) -> None:
        """Restore these attributes of ``View``.

        :param lost_forever: ``View.is_permanently_truncated``.
        :param lost_ms: ``View.newest_missing_gauge_ms``.
        :raises ValueError: the projection is not new.
        """
        if self.position != START:
            raise ValueError(f"a keyframe needs a new projection, but this one is at window {self.position.seq}")
        self.position = position
        self._latest_ms = latest_ms
        self._is_permanently_truncated = lost_forever
        self._newest_missing_gauge_ms = lost_ms

    def restore_node(self, number: int, node: Node) -> None:
        """Restore a node, which changed later than those restored before."""
        self._nodes.store_node(number, node)

    def restore_events(self, events: Slice) -> bool:
        """Restore events of one class, the newest first. They are older than those of this class restored before.

        The classes have the same order as in a view.

        :returns: whether all events fit into the bounds. If not, further events do not fit either.
        :raises ValueError: a key occurs twice, or an event has none.
        """
        rank = KEYED_CLASSES.index(events.facets[0].kind.event_class)
        all_keys = list(map(self._keys.key_of, events.facets, events.fragments))
        fitting = self._count_fitting(all_keys, events.fragments)
        keys = all_keys[:fitting]
        facets = events.facets[:fitting]
        ends_ms = events.ends_ms[:fitting]
        self._expiry.record_events(keys, facets, ends_ms)
        self._chains[rank].prepend_entries(keys, facets, events.fragments[:fitting], ends_ms)
        if fitting == len(all_keys):
            return True
        self._record_missing_entry(rank, events.ends_ms[fitting])
        return False

    def _count_fitting(self, keys: Sequence[bytes], fragments: Sequence[bytes]) -> int:
        """Return how many of these entries fit into the bounds."""
        fitting_by_keys = max(0, self._max_keys - len(self))
        running_bytes = list(accumulate(map(entry_bytes, keys, fragments)))
        fitting_by_bytes = bisect_right(running_bytes, self._max_bytes - self.memory_bytes)
        return min(fitting_by_keys, fitting_by_bytes)

    def restore_term(self, key: bytes, shard_term: ShardTerm) -> None:
        """Restore the term of a shard, if its event was restored."""
        if key in self._chains[_TRANSITIONS]:
            self._leadership.restore_term(key, shard_term)


class _Marks:
    """Passes the marks of a window to ``Nodes``, each one before the first event that belongs to it."""

    def __init__(self, marks: Iterable[PublisherMark], nodes: Nodes, now_ms: int) -> None:
        self._now_ms = now_ms
        self._marks = iter(marks)
        self._nodes = nodes
        self._covered_events = 0

    def fold_marks_until(self, event_index: int) -> None:
        """Process the marks up to that of the event with this index."""
        while self._covered_events <= event_index:
            mark = next(self._marks, None)
            if mark is None:
                return
            self._nodes.fold_mark(mark, self._now_ms)
            self._covered_events += mark.events

    def fold_remaining_marks(self) -> None:
        """Process the remaining marks."""
        for mark in self._marks:
            self._nodes.fold_mark(mark, self._now_ms)


def _restated_indexes(marks: Iterable[PublisherMark]) -> set[int]:
    """Return the indexes of the restated events in a window with these marks."""
    indexes: set[int] = set()
    start = 0
    for mark in marks:
        end = start + mark.events
        if mark.restated:
            indexes.update(range(start, end))
        start = end
    return indexes


def _has_passed_multiple(previous_ms: int, now_ms: int, period_ms: int) -> bool:
    """Return whether a periodic task is due. It needs no timer, so it is due at the same windows after a restart."""
    return now_ms // period_ms != previous_ms // period_ms
