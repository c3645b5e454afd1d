"""The state: the newest event of each key, as a fold over the windows of the log.

The catalogue defines the keys. For the leadership of a shard, ``Leadership`` decides which event is the newest. For all
other keys it is the last one in the log, independent of its ts.

In a busy cluster, most events are replaced within a second, before anybody has read them. So the entries are written
for many windows at once: when they are read, or when a limit is reached. Readers cannot tell the difference.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate, count, repeat
from operator import itemgetter

from vizd.eventlog.window import FORGOTTEN, START, Position, PublisherMark, Window
from vizd.events.catalogue import KINDS
from vizd.events.facet import Facet
from vizd.state.newest.entries import EntryChain, entry_bytes
from vizd.state.newest.keys import KEYED_CLASSES, KEYS_IN_JSON, LEADERSHIPS, Keys, term_of, ts_of
from vizd.state.newest.leadership import Leadership, ShardTerm
from vizd.state.newest.view import ChainView, Slice, View
from vizd.state.nodes import Node, Nodes

__all__ = ["Projection", "Expiry"]


class Expiry:
    """Stores the end of the window with the newest event of each key, for kinds with ``Kind.expires_after_ms``."""

    def __init__(self, log_age_ms: int) -> None:
        """
        :param log_age_ms: how long the log keeps events: the value for ``LOG_AGE``, and the maximum.
        """
        self._log_age_ms = log_age_ms
        self._ends_ms: defaultdict[int, dict[bytes, int]] = defaultdict(dict)
        """By duration, then by key; the oldest first, unless the duration is in ``_unsorted``."""
        self._newest_ms: defaultdict[int, int] = defaultdict(int)
        self._unsorted: set[int] = set()

    def record_events(self, keys: Iterable[bytes], facets: Iterable[Facet], ends_ms: Iterable[int]) -> None:
        """Record the newest events of some keys, in any order: events of several classes can have the same duration."""
        for key, facet, end_ms in zip(keys, facets, ends_ms, strict=True):
            lasts_ms = facet.kind.expires_after_ms
            if lasts_ms is not None:
                lasts_ms = min(lasts_ms or self._log_age_ms, self._log_age_ms)
                of_duration = self._ends_ms[lasts_ms]
                if end_ms < self._newest_ms[lasts_ms]:
                    self._unsorted.add(lasts_ms)
                else:
                    self._newest_ms[lasts_ms] = end_ms
                of_duration.pop(key, None)
                of_duration[key] = end_ms

    def pop_expired(self, now_ms: int) -> Iterator[tuple[bytes, int]]:
        """Remove and yield the expired keys with their ``end_ms``. They can have newer events of other kinds."""
        while self._unsorted:
            lasts_ms = self._unsorted.pop()
            self._ends_ms[lasts_ms] = dict(sorted(self._ends_ms[lasts_ms].items(), key=itemgetter(1)))
        for lasts_ms, ends_ms in self._ends_ms.items():
            while ends_ms:
                key = next(iter(ends_ms))
                if ends_ms[key] >= now_ms - lasts_ms:
                    break
                yield key, ends_ms.pop(key)


_TRANSITIONS, _PHASES, _GAUGES = range(len(KEYED_CLASSES))
_MEMBERSHIP = next(kind for kind in KINDS if kind.lifecycle == "membership")
"""All kinds of Swim have the same key."""


def _max_entry_bytes(window: Window) -> int:
    """Return a size that the entries of a window cannot exceed. A key is shorter than its event."""
    return 2 * window.memory_bytes + len(window.facets) * entry_bytes(b"", b"")


class _Unwritten:
    """The events of the windows that are folded, but not in the chains yet.

    :ivar ends_ms: for each event, the latest end of all windows up to its own.
    :ivar by_facet: the index of the newest event of each facet.
    :ivar by_key: for each class, the index of the newest event of each key that the facet does not determine.
    :ivar max_bytes: the entries cannot take more memory than this.
    """

    def __init__(self) -> None:
        self.facets: list[Facet] = []
        self.fragments: list[bytes] = []
        self.ends_ms: list[int] = []
        self.by_facet: dict[Facet, int] = {}
        self.by_key: tuple[dict[bytes, int], ...] = tuple({} for _ in KEYED_CLASSES)
        self.max_bytes = 0

    @property
    def max_keys(self) -> int:
        """The events cannot have more keys than this."""
        return len(self.by_facet) + sum(map(len, self.by_key))


class Projection:
    """Computes the state from the windows of a log, from its beginning or from a keyframe.

    A gauge expires when its window ended more than ``max_age_ms`` before the newest one. If the clock was set back and
    a window ends before the previous one, the end of the previous one counts for both.

    Some kinds are part of the state for a limited time: see ``Kind.expires_after_ms``.

    If there are more than ``max_keys`` keys or ``max_bytes`` bytes, the oldest gauges are deleted, then the oldest
    phases, then the oldest transitions.

    :ivar position: after the last folded window.
    :cvar CHUNK_ROWS: see ``EntryChain``. Replacing a chunk takes about 0.1 ms.
    :cvar EXPIRED_PER_FOLD: a fold deletes at most as many expired gauges as it adds, plus this number. This limits the
        time to about 1 ms if the clock jumps and all gauges expire at once.
    :cvar UNWRITTEN_EVENTS: with ``UNWRITTEN_KEYS`` and ``UNWRITTEN_MS``, when the entries are written at the latest.
        These events take 15 MB, and writing these keys takes about 15 ms.
    :cvar TRIM_NODES_EVERY_MS: trimming iterates over all nodes.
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
        :param max_bytes: the estimated memory size. Recently replaced or expired entries can take as much again.
        """
        self._max_age_ms = max_age_ms
        self._max_keys = max_keys
        self._max_bytes = max_bytes
        self.position: Position = START
        self._latest_ms = 0
        self._lost_forever = False
        self._lost_ms: int | None = None
        self._keys = Keys()
        self._nodes = Nodes()
        self._leadership = Leadership(self._nodes.get)
        self._chains = tuple(EntryChain(self.CHUNK_ROWS) for _ in KEYED_CLASSES)
        self._expiry = Expiry(max_age_ms)
        self._view: View | None = None
        self._unwritten: _Unwritten | None = None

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
        return self._lost_forever or (self._lost_ms is not None and self._lost_ms >= self._fresh_ms)

    @property
    def _fresh_ms(self) -> int:
        return self._latest_ms - self._max_age_ms

    def view(self) -> View:
        """Return the current state. No entry is copied; the object is the same until the next fold."""
        if self._view is None:
            self._write_entries()
            fresh_ms = (None, None, self._fresh_ms)
            self._view = View(
                self.position,
                self.truncated,
                self._nodes.snapshot(),
                self._leadership.snapshot(),
                self._latest_ms,
                self._lost_forever,
                self._lost_ms,
                tuple(ChainView(*chain.chunks(), fresh) for chain, fresh in zip(self._chains, fresh_ms, strict=True)),
            )
        return self._view

    def are_newest(self, facets: Iterable[Facet], fragments: Iterable[bytes]) -> list[bool]:
        """Return for each event, as JSON, whether it is the newest one of its key."""
        self._write_entries()
        found, newest_of = [], [chain.newest_event for chain in self._chains]
        for key, fragment in zip(map(self._keys.__getitem__, facets), fragments, strict=True):
            rest = key.extract_rest(fragment) if key and key.extract_rest else b""
            found.append(key is not None and newest_of[key.rank](key.prefix + rest) == fragment)
        return found

    def fold(self, window: Window) -> None:
        """Process the next window of the log. It must contain all its events, not only those of some types.

        :raises ValueError: the window does not follow the previous one.
        """
        before = self.position
        if before.seq and window.seq != before.seq + 1:
            raise ValueError(f"window {window.seq} does not follow window {before.seq}")
        is_restated = any(mark.restated for mark in window.marks)
        if is_restated or self._may_exceed_bounds(len(window.facets), _max_entry_bytes(window)):
            self._write_entries()  # Both depend on the exact entries before this window.
        self._view = None
        self.position = window.position
        before_ms, self._latest_ms = self._latest_ms, max(self._latest_ms, window.end_ms)
        unwritten = self._unwritten = self._unwritten or _Unwritten()
        self._add_events(window, unwritten)
        if self._latest_ms // self.TRIM_NODES_EVERY_MS != before_ms // self.TRIM_NODES_EVERY_MS:
            self._nodes.trim(self._fresh_ms)
        if (
            is_restated
            or any(mark.end == FORGOTTEN for mark in window.marks)
            or len(unwritten.facets) >= self.UNWRITTEN_EVENTS
            or unwritten.max_keys >= self.UNWRITTEN_KEYS
            or self._latest_ms // self.UNWRITTEN_MS != before_ms // self.UNWRITTEN_MS
            or self._has_expired_gauges()
            or self._may_exceed_bounds()
        ):
            self._write_entries(window)

    def _may_exceed_bounds(self, more_keys: int = 0, more_bytes: int = 0) -> bool:
        """Return whether the unwritten events, and this many more, may not fit."""
        keys = more_keys + sum(map(len, self._chains))
        memory_bytes = more_bytes + sum(chain.memory_bytes for chain in self._chains)
        if self._unwritten is not None:
            keys, memory_bytes = keys + self._unwritten.max_keys, memory_bytes + self._unwritten.max_bytes
        return keys > self._max_keys or memory_bytes > self._max_bytes

    def _has_expired_gauges(self) -> bool:
        gauges = self._chains[_GAUGES]
        return bool(len(gauges)) and gauges.oldest()[1] < self._fresh_ms

    def skip_unreadable(self, position: Position) -> None:
        """Skip the windows up to ``position``, because they can't be read. The state is truncated from now on."""
        self._view = None
        self.position = position
        self._lost_forever = True

    def _add_events(self, window: Window, unwritten: _Unwritten) -> None:
        """Add the events of a window, and process its marks. Only rare events are processed in a loop."""
        facets, fragments, before = window.facets, window.fragments, len(unwritten.facets)
        unwritten.facets += facets
        unwritten.fragments += fragments
        unwritten.ends_ms += repeat(self._latest_ms, len(facets))
        unwritten.by_facet.update(zip(facets, count(before)))
        unwritten.max_bytes += _max_entry_bytes(window)
        for at in window.indexes_of(KEYS_IN_JSON):
            if (key := self._keys[facets[at]]) and key.extract_rest:
                unwritten.by_key[key.rank][key.prefix + key.extract_rest(fragments[at])] = before + at
        marks = _Marks(window.marks, self._nodes, self._latest_ms)
        for at in window.indexes_of(LEADERSHIPS):
            marks.fold_marks_until(at)
            whole = self._keys.key_of(facets[at], fragments[at])
            if self._leadership.fold_event(whole, facets[at], term_of(fragments[at]), ts_of(fragments[at])):
                unwritten.by_key[_TRANSITIONS][whole] = before + at
        marks.fold_remaining_marks()

    def _write_entries(self, window: Window | None = None) -> None:
        """Write the unwritten events to the chains, and delete what does not belong to the state any more.

        :param window: the newest one, if its marks may change the entries. If it restates events, it is the only one.
        """
        unwritten, self._unwritten = self._unwritten, None
        if unwritten is None:
            return
        newest, marks = unwritten.by_key, window.marks if window else ()
        for key, at in zip(map(self._keys.__getitem__, unwritten.by_facet), unwritten.by_facet.values(), strict=True):
            if key is not None:
                rank, prefix, extract_rest, is_leadership = key
                # Equal facets, or two kinds, can share a key.
                if not (extract_rest or is_leadership) and newest[rank].get(prefix, -1) < at:
                    newest[rank][prefix] = at
        if window and any(mark.restated for mark in marks):
            self._order_restated(window, newest[_TRANSITIONS])
        for chain, places in zip(self._chains, newest, strict=True):
            if places:
                keys, order = sorted(places, key=places.__getitem__), sorted(places.values())
                facets = list(map(unwritten.facets.__getitem__, order))
                ends_ms = list(map(unwritten.ends_ms.__getitem__, order))
                self._expiry.record_events(keys, facets, ends_ms)
                fragments = list(map(unwritten.fragments.__getitem__, order))
                chain.append_entries(self.position.seq, keys, facets, fragments, ends_ms)
        self._delete_forgotten(marks)
        self._delete_expired_kinds()
        self._delete_expired_gauges(len(newest[_GAUGES]) + self.EXPIRED_PER_FOLD)
        self._enforce_bounds()

    def _order_restated(self, window: Window, newest: dict[bytes, int]) -> None:
        """Determine the newest transitions again, for a window with restated events.

        Several nodes report the same shard move or member, and each restates the last event that it reported, which can
        be outdated. A restated event therefore does not replace one with a later ts. For leaders, the terms decide.
        """
        restated: set[int] = set()
        end = 0
        for mark in window.marks:
            begin, end = end, end + mark.events
            if mark.restated:
                restated.update(range(begin, end))
        found: dict[bytes, int] = {}
        for at, facet in enumerate(window.facets):
            key = self._keys[facet]
            if key is None or key.rank != _TRANSITIONS or key.is_leadership:
                continue
            fragment = window.fragments[at]
            whole = self._keys.key_of(facet, fragment)
            newest.pop(whole, None)
            before = self._chains[_TRANSITIONS].newest_event(whole)
            if whole in found:
                before = window.fragments[found[whole]]
            if at not in restated or before is None or ts_of(before) <= ts_of(fragment):
                found[whole] = at
        newest |= found

    def _delete_forgotten(self, marks: Iterable[PublisherMark]) -> None:
        """Delete the Swim events about the nodes that an operator has removed."""
        for mark in marks:
            if mark.end == FORGOTTEN and mark.publisher.node not in self._nodes:
                key = self._keys.key_of(Facet(_MEMBERSHIP, (mark.publisher.node,), None), b"")
                if key in self._chains[_TRANSITIONS]:
                    self._chains[_TRANSITIONS].delete_key(self.position.seq, key)

    def _delete_expired_kinds(self) -> None:
        """Delete the events whose ``Kind.expires_after_ms`` is over, unless newer events have replaced them."""
        for key, end_ms in self._expiry.pop_expired(self._latest_ms):
            for chain in self._chains:
                entry = chain.newest_facet_and_end(key)
                if entry is not None and entry[1] == end_ms and entry[0].kind.expires_after_ms is not None:
                    chain.delete_key(self.position.seq, key)

    def _delete_expired_gauges(self, count: int) -> None:
        """Delete at most ``count`` expired gauges; views skip the others."""
        gauges = self._chains[_GAUGES]
        for _ in range(min(count, len(gauges))):
            key, end_ms = gauges.oldest()
            if end_ms >= self._fresh_ms:
                return
            gauges.delete_key(self.position.seq, key)

    def _enforce_bounds(self) -> None:
        """Delete the oldest entries until the bounds are met: about as many as the fold has added."""
        keys, memory_bytes = len(self), self.memory_bytes
        for index in (_GAUGES, _PHASES, _TRANSITIONS):
            chain = self._chains[index]
            while len(chain) and (keys > self._max_keys or memory_bytes > self._max_bytes):
                key, end_ms = chain.oldest()
                memory_bytes -= chain.memory_bytes
                chain.delete_key(self.position.seq, key)
                memory_bytes += chain.memory_bytes
                keys -= 1
                self._record_missing_entry(index, end_ms)
                self._leadership.delete_term(key)

    def _record_missing_entry(self, index: int, end_ms: int) -> None:
        """Record that an entry of this chain is missing because of the bounds."""
        if index == _GAUGES:
            self._lost_ms = max(self._lost_ms or 0, end_ms)
        else:
            self._lost_forever = True

    # Restoring a keyframe: in this order, before the first fold.

    def restore_position(self, position: Position, latest_ms: int, lost_forever: bool, lost_ms: int | None) -> None:
        """Restore these attributes of ``View``.

        :param lost_forever: ``View.is_permanently_truncated``.
        :param lost_ms: ``View.newest_missing_gauge_ms``.
        :raises ValueError: the projection is not new.
        """
        if self.position != START:
            raise ValueError(f"a keyframe needs a new projection, but this one is at window {self.position.seq}")
        self.position, self._latest_ms = position, latest_ms
        self._lost_forever, self._lost_ms = lost_forever, lost_ms

    def restore_node(self, number: int, node: Node) -> None:
        """Restore a node, which changed later than those restored before."""
        self._nodes.store_node(number, node)

    def restore_events(self, part: Slice) -> bool:
        """Restore events of one class, the newest first. They are older than those of this class restored before.

        The classes have the same order as in a view.

        :returns: whether all events fit into the bounds. If not, further events do not fit either.
        :raises ValueError: a key occurs twice, or an event has none.
        """
        index = KEYED_CLASSES.index(part.facets[0].kind.event_class)
        keys = list(map(self._keys.key_of, part.facets, part.fragments))
        fitting = self._count_fitting(keys, part.fragments)
        self._expiry.record_events(keys[:fitting], part.facets[:fitting], part.ends_ms[:fitting])
        self._chains[index].prepend_entries(
            keys[:fitting], part.facets[:fitting], part.fragments[:fitting], part.ends_ms[:fitting]
        )
        if fitting == len(keys):
            return True
        self._record_missing_entry(index, part.ends_ms[fitting])
        return False

    def _count_fitting(self, keys: Sequence[bytes], fragments: Sequence[bytes]) -> int:
        """Return how many of these entries fit into the bounds."""
        room_keys, room_bytes = self._max_keys - len(self), self._max_bytes - self.memory_bytes
        sizes = list(accumulate(map(entry_bytes, keys, fragments)))
        return max(0, min(room_keys, bisect_right(sizes, room_bytes)))

    def restore_term(self, key: bytes, shard_term: ShardTerm) -> None:
        """Restore the term of a shard, if its event was restored."""
        if key in self._chains[_TRANSITIONS]:
            self._leadership.restore_term(key, shard_term)


class _Marks:
    """Processes the marks of a window, each one before the first event that belongs to it."""

    def __init__(self, marks: Iterable[PublisherMark], nodes: Nodes, now_ms: int) -> None:
        self._now_ms = now_ms
        self._marks = iter(marks)
        self._nodes = nodes
        self._events = 0

    def fold_marks_until(self, event: int) -> None:
        """Process the marks up to that of the event with this index."""
        while self._events <= event and (mark := next(self._marks, None)):
            self._nodes.fold_mark(mark, self._now_ms)
            self._events += mark.events

    def fold_remaining_marks(self) -> None:
        """Process the remaining marks."""
        for mark in self._marks:
            self._nodes.fold_mark(mark, self._now_ms)
