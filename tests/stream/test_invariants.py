"""A random test of clients without a budget: the windows and gaps that a client receives are the whole log, in order.

A state machine performs random operations on a log and a client of it. It checks each message by its position: the
content of a message is exactly what the log has between the last position of the client and this one.
"""

import json
from collections import deque
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any

import msgpack
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule, run_state_machine_as_test
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.small_blocks import seal_early
from tests.support.events.decoded import draft, followed, memory_log, window_event
from tests.support.search import examples
from tests.support.stream.conversation import Conversation
from tests.support.stream.reference_filter import passes
from vizd.eventlog.base_log import PAUSE_MS
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import ExcerptLimits, Position, WindowDraft
from vizd.state.newest.projection import Projection
from vizd.stream import excerpt_reader, head_reader, pending_state, snapshot, state_scan
from vizd.stream import history as history_module
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.filter import Filter
from vizd.stream.history import ExcerptRequest
from vizd.stream.position import parse_position, position_to_text
from vizd.stream.snapshot import ScanStep, StateRequest, ViewRequest

MERGED_EVENTS = 5
EXCERPT_WINDOWS = 4
"""The limits of a message at the head and behind it, so small that both are reached."""
NEAR_WINDOWS = 2
MAX_HELD_UP_MS = 100
BATCH_EVENTS = 3
"""The maximum of a snapshot batch."""
COUNTS = ("wal", "compaction", "lsm", "raft", "swim", "shard", "cache", "heat", "requests", "watch")
LIMITS = st.fixed_dictionaries({
    "nodes": st.lists(st.integers(1, 4), max_size=2),
    "types": st.lists(st.sampled_from(["wal", "Raft", "heat", "-Wal.Fsync", "raft.leaderelected"]), max_size=1),
    "shards": st.lists(st.integers(0, 3), max_size=2),
})  # fmt: skip


@dataclass
class ExpectedHistory:
    """What the machine expects of a history.

    :ivar wanted: the seqs of the windows with events for it, at the time of the request.
    :ivar gone: those of them that are in gaps.
    """

    from_ms: int
    to_ms: int
    speed: float | None
    limits: dict[str, Any]
    wanted: list[int]
    log_from_ms: int
    began: tuple[int, float] | None = None
    batches: int = 0
    events: int = 0
    gone: set[int] = field(default_factory=set)


class AnyClient(RuleBasedStateMachine):
    """A client that performs random operations."""

    def __init__(self) -> None:
        super().__init__()
        self.refusal: str | None = None
        self.now_ms = 0.0
        self.made = 0
        self.lives = 0
        self.copies = 0
        self.begin_log()

    def begin_log(self) -> None:
        """Begin an empty log, as a daemon does that starts without its old one."""
        self.lives += 1
        self.log = memory_log(max_age_ms=1_500, epoch=self.lives.to_bytes(8, "big"))
        self.windows: list[Any] = []
        self.log.listen(self.windows.append)
        self.projection = followed(self.log)
        self.told: list[str] = []
        self.undone: list[str] = []

    @initialize(
        is_binary=st.booleans(),
        limits=LIMITS,
        max_lag_ms=st.sampled_from([0, 200, 10_000]),
        wish=st.sampled_from(StateRequest),
        interval_ms=st.sampled_from([0, 250, 1_000]),
    )
    def begin(
        self, is_binary: bool, limits: dict[str, Any], max_lag_ms: int, wish: StateRequest, interval_ms: int
    ) -> None:
        self.wish, self.interval_ms = wish, interval_ms
        self.forgets_states = False
        self.connect(None, is_binary, limits, max_lag_ms)
        self.expect_state(0)

    # The state.

    def expect_state(self, seq: int, *, asked: bool = False, missed_from: int | None = None) -> None:
        """Expect the state as of the window ``seq``, before later windows.

        :param missed_from: after a gap, the seq of the last window before it; ``None``: it is not known.
        :param asked: whether the client has requested it, or waits for the rest of it.
        """
        self.state_got = []
        if not asked and self.state is None and self.postponed_at is None:
            self.changed_since = missed_from if self.wish is StateRequest.ONCE else None
        if asked or self.gets_state:
            self.state = seq, self.limits
            self.postponed_at = None
            if self.held_up_from is None:
                self.held_up_from = len(self.windows)

    @property
    def head_ms(self) -> int:
        return int(self.windows[-1].end_ms) if self.windows else 0

    def restart_state(self) -> None:
        """Expect the state again, under another filter. If the live stream has waited for long, it continues first."""
        # The wait begins with the first window that is held up.
        held_up = [] if self.held_up_from is None else self.windows[self.held_up_from :]
        is_long = bool(held_up) and self.head_ms - held_up[0].end_ms > MAX_HELD_UP_MS
        if is_long and not self.held and self.cursor < len(self.windows):
            self.state, self.postponed_at = None, self.cursor
            self.least_lag_ms = self.lag_ms
        else:
            self.expect_state(self.cursor, asked=True)

    def expect_postponed_state(self) -> None:
        """Expect a postponed state as of the head or, further behind, as of the end of the next excerpt."""
        is_near = self.cursor >= max(self.log.tail.seq, len(self.windows) - NEAR_WINDOWS)
        if self.interval_ms and self.cursor >= self.log.tail.seq:
            behind_ms = self.head_ms - (self.windows[self.cursor - 1].end_ms if self.cursor else 0)
            is_near |= behind_ms <= self.interval_ms + head_reader.NEAR_MS
        has_moved = self.postponed_at is not None and self.cursor > self.postponed_at
        if has_moved and (self.cursor == len(self.windows) or not is_near):
            self.held_up_from = None
            self.expect_state(self.cursor, asked=True)

    def folded(self, seq: int) -> Projection:
        """Return the state after the window ``seq``."""
        projection = Projection(3_600_000)
        for window in self.windows[:seq]:
            projection.fold(window)
        return projection

    def right_state(self, seq: int, limits: dict[str, Any], changed_since: int | None = None) -> list[str]:
        texts = [text for part in self.folded(seq).view().slices() for text in part.fragments]
        if changed_since is not None:
            changed = {text for window in self.windows[changed_since:seq] for text in window.fragments}
            texts = [text for text in texts if text in changed]
        return sorted(json.dumps(event) for event in map(json.loads, texts) if passes(event, **limits))

    def check_state(self, message: dict[str, Any], *, in_history: bool = False) -> None:
        """Check one message of a snapshot."""
        seq, limits = self.past_state if in_history else self.state  # type: ignore[misc]
        got = self.past_got if in_history else self.state_got
        right = self.right_state(seq, limits, None if in_history else self.changed_since)
        if message["type"] == "position":
            assert (message, right) == ({"type": "position", "position": self.text(seq)}, [])
            self.state = None
            return
        data = message["data"]
        assert message["snapshot"] is True
        assert "truncated" not in message
        assert data["window_start"] == data["window_end"] == self.windows[seq - 1].end_ms
        assert 0 < len(data["events"]) <= BATCH_EVENTS
        assert sum(data["summary"].values()) == len(data["events"])
        got += [json.dumps(event) for event in data["events"]]
        order = [self.seq_of(event) for event in got]
        assert order == sorted(order), "the oldest event is first"
        if in_history:
            assert (message["history"], "position" in message) == (True, False)
            if len(got) == len(right):
                assert sorted(got) == right
                self.past_state = None
        elif "position" in message:
            assert (message["position"], sorted(got)) == (self.text(seq), right)
            self.state = None

    def seq_of(self, event: str) -> int:
        """Return the seq of the last window that has this event."""
        return max(window.seq for window in self.windows if event in map(json.dumps, map(json.loads, window.fragments)))

    @rule(forgets=st.booleans())
    def make_states_unavailable(self, forgets: bool) -> None:
        self.forgets_states = forgets

    def connect(self, position: str | None, is_binary: bool, limits: dict[str, Any], max_lag_ms: int) -> None:
        self.is_binary, self.limits, self.max_lag_ms = is_binary, limits, max_lag_ms
        encoder = MESSAGEPACK if is_binary else JSON
        self.client = Conversation(
            self.log, encoder, lambda: self.refusal, Filter.of(**limits), position, max_lag_ms, self.now_ms,
            self.wish, self.projection, interval_ms=self.interval_ms,
        )  # fmt: skip
        self.batch_interval: float | None = None
        self.held = False
        self.least_lag_ms = self.lag_ms
        self.state: tuple[int, dict[str, Any]] | None = None
        self.changed_since: int | None = None
        self.postponed_at: int | None = None
        self.held_up_from: int | None = None
        self.state_got: list[Any] = []
        self.past: ExpectedHistory | None = None
        self.replies: deque[Any] = deque()
        self.past_gaps: deque[Any] = deque()

    def teardown(self) -> None:
        if hasattr(self, "client"):
            self.hear_everything()
            self.client.session.close()

    # The log.

    @rule(counts=st.lists(st.integers(0, 3), max_size=4), step_ms=st.sampled_from([50, 50, 50, 400]))
    def append(self, counts: list[int], step_ms: int) -> None:
        events = []
        for node, count in enumerate(counts, 1):
            for _ in range(count):
                self.made += 1
                if self.made % 5 == 0:
                    events.append(window_event("Raft.StepDown", publisher=node, shard=self.made % 3, ts=self.made))
                else:
                    events.append(window_event("Wal.Fsync", publisher=1, node=node, ms=self.made, ts=self.made))
        self.log.append(draft(1_000 + len(self.windows) * step_ms + 7 * self.copies, events))

    @rule(count=st.integers(5, 40))
    def append_many(self, count: int) -> None:
        for number in range(count):
            self.append([number % 2], 50)

    def matching(self, left: int, right: int, limits: dict[str, Any]) -> list[tuple[Any, list[Any]]]:
        """Return the windows after ``left`` and up to ``right`` that have events for ``limits``, with these events."""
        found = []
        for window in self.windows[left:right]:
            events = [json.loads(text) for text in window.fragments]
            passing = [event for event in events if passes(event, **limits)]
            if passing:
                found.append((window, passing))
        return found

    # Messages of the client.

    def tell(self, **fields: Any) -> None:
        before = self.cursor
        if self.is_binary:
            self.client.session.receive(msgpack.packb(fields), True, 1_234)
        else:
            self.client.tell(**fields)
        assert self.cursor == before or self.replies or fields["type"] == "resume"

    @rule(limits=LIMITS, state=st.sampled_from([None, None, True]))
    def filter(self, limits: dict[str, Any], state: bool | None) -> None:
        self.tell(type="filter", **limits, **({"state": state} if state else {}))
        is_same = Filter.of(**limits) == Filter.of(**self.limits)
        self.limits = limits
        if is_same and not state:
            return
        if state:
            self.changed_since = None
        if state or self.state or self.postponed_at is not None:  # A state that is not complete begins again.
            self.restart_state()

    @precondition(lambda self: self.state is not None)
    @rule(limits=LIMITS)
    def filter_again_before_the_state_is_complete(self, limits: dict[str, Any]) -> None:
        self.append_many(3)
        self.filter(limits, None)

    @rule()
    def ping(self) -> None:
        self.tell(type="ping")
        self.replies.append({"type": "pong", "timestamp_ms": 1_234})

    @rule()
    def invalid_message(self) -> None:
        self.tell(type="filter", nodes=[-1])
        self.replies.append("error")

    @rule()
    def pause(self) -> None:
        self.tell(type="pause")
        self.held = True
        if self.postponed_at is not None:
            self.expect_state(self.cursor, asked=True)

    @rule(catch_up=st.booleans())
    def resume(self, catch_up: bool) -> None:
        left = self.cursor
        self.tell(type="resume", catch_up=catch_up)
        if not self.held:
            assert self.cursor == left
            return
        self.held = False
        self.least_lag_ms = self.lag_ms
        assert self.cursor == (max(left, self.log.oldest.seq) if catch_up else len(self.windows))
        if self.events_between(left, self.cursor):
            self.replies.append(self.gap(left, self.cursor, "paused"))
            self.held_up_from = None
            self.expect_state(self.cursor, missed_from=left)
        elif self.state and self.cursor > left:
            self.expect_state(self.cursor, asked=True)

    def events_between(self, left: int, right: int) -> int:
        return sum(len(window.fragments) for window in self.windows[left:right])

    def gap(self, left: int, entered: int, reason: str) -> dict[str, Any]:
        """Return the expected gap for the windows after ``left`` and up to ``entered``."""
        return {
            "type": "gap",
            "from_ms": self.windows[left - 1].end_ms if left else None,
            "to_ms": self.windows[entered].start_ms if entered < len(self.windows) else self.windows[-1].end_ms,
            "windows": entered - left,
            "events": self.events_between(left, entered),
            "reason": reason,
            "position": self.text(entered, is_before_state=self.gets_state),
        }

    @property
    def gets_state(self) -> bool:
        """Whether the client receives the state after a gap: always, or because it waits for it."""
        return self.state is not None or self.postponed_at is not None or self.wish is not StateRequest.NONE

    def text(self, seq: int, *, is_before_state: bool = False) -> str:
        """Return the position after the window ``seq`` as text."""
        end_ms = self.windows[seq - 1].end_ms if seq else None
        position = Position(seq, self.events_between(0, seq), end_ms)
        return position_to_text(self.log.epoch, position, is_before_state=is_before_state)

    # Reconnects and restarts.

    @rule(data=st.data(), is_binary=st.booleans(), max_lag_ms=st.sampled_from([0, 200, 10_000]))
    def reconnect(self, data: st.DataObject, is_binary: bool, max_lag_ms: int) -> None:
        """Reconnect with a position that the client has received, from this log or an earlier one, or with none."""
        self.client.session.close()
        position = data.draw(st.none() | st.sampled_from([*self.told[-3:], *self.told[:2], "", "nonsense"]))
        self.reconnect_with(position, is_binary, max_lag_ms)

    def reconnect_with(self, position: str | None, is_binary: bool, max_lag_ms: int) -> None:
        self.connect(position, is_binary, self.limits, max_lag_ms)
        if position not in ("", "nonsense"):
            seq = len(self.windows) if position is None else parse_position(self.log.epoch, position).position.seq
            oldest = self.log.oldest.seq
            if position and parse_position(self.log.epoch, position).is_before_state:
                self.expect_state(seq, asked=True)
            if seq < oldest:
                self.replies.append(self.gap(seq, oldest, "trimmed"))
            if seq < oldest or position is None:
                self.expect_state(max(seq, oldest), missed_from=seq if seq < oldest else None)
            if seq < oldest or self.state:
                assert "position" not in self.client.connected
            else:
                assert self.client.connected["position"] == self.text(seq)
            assert self.cursor == max(seq, oldest)
        else:
            self.expect_restart()

    @precondition(lambda self: self.told)
    @rule()
    def the_connection_breaks(self) -> None:
        """Reconnect with the last position that the client has received."""
        self.client.session.close()
        self.reconnect_with(self.told[-1], self.is_binary, self.max_lag_ms)

    @rule(is_binary=st.booleans())
    def the_daemon_restarts_with_an_empty_log(self, is_binary: bool) -> None:
        known = self.told[-1:] or [self.text(len(self.windows))]
        self.client.session.close()
        self.begin_log()
        self.connect(known[0], is_binary, self.limits, self.max_lag_ms)
        self.expect_restart()

    @rule(data=st.data(), is_binary=st.booleans())
    def the_log_is_restored_from_a_copy(self, data: st.DataObject, is_binary: bool) -> None:
        """Restore an earlier copy of the log, and append other windows until it is as long as it was."""
        before = len(self.windows)
        kept = self.windows[: data.draw(st.integers(max(self.log.oldest.seq, before - 9), before))]
        told, undone = self.told, self.undone
        self.client.session.close()
        self.lives -= 1
        self.begin_log()
        self.copies += 1
        for window in kept:
            length_ms = window.end_ms - window.start_ms
            self.log.append(WindowDraft(window.start_ms, length_ms, window.facets, window.fragments, window.marks))
        self.told = [text for text in told if parse_position(self.log.epoch, text).position.seq <= len(kept)]
        self.undone = [text for text in (*undone, *told) if text not in self.told]
        while len(self.windows) <= before:
            self.append([1], 50)
        undone = [text for text in self.undone if self.is_undone(parse_position(self.log.epoch, text).position)]
        if undone:
            self.connect(data.draw(st.sampled_from(undone)), is_binary, self.limits, self.max_lag_ms)
            self.expect_restart()
        else:
            self.reconnect_with(self.text(len(kept)), is_binary, self.max_lag_ms)

    def is_undone(self, position: Position) -> bool:
        """Return whether the log has another window with that seq. One that looks the same can't be distinguished."""
        seq = position.seq
        return seq >= self.log.oldest.seq and position != parse_position(self.log.epoch, self.text(seq)).position

    def expect_restart(self) -> None:
        head = len(self.windows)
        assert self.cursor == head
        assert "position" not in self.client.connected
        to_ms = self.windows[-1].end_ms if self.windows else None
        self.replies.append({
            "type": "gap", "from_ms": None, "to_ms": to_ms, "windows": None, "events": None, "reason": "restart",
            "position": self.text(head, is_before_state=self.gets_state),
        })  # fmt: skip
        self.expect_state(head)

    # Histories.

    @rule(
        back=st.integers(0, 60),
        length=st.integers(0, 60),
        speed=st.sampled_from([None, None, 0.5, 10.0]),
        state=st.booleans(),
    )
    def history(self, back: int, length: int, speed: float | None, state: bool) -> None:
        newest_ms = self.windows[-1].start_ms if self.windows else 1_000
        from_ms = max(0, newest_ms - 50 * back)
        to_ms = from_ms + 50 * length
        asked: dict[str, Any] = {} if speed is None else {"speed": speed}
        self.tell(type="history", from_ms=from_ms, to_ms=to_ms, state=state, **asked)
        self.cancel()
        if self.refusal:
            self.replies.append("error")
            return
        oldest = self.log.oldest
        in_range = [
            window.seq
            for window, _ in self.matching(oldest.seq, len(self.windows), self.limits)
            if from_ms <= window.start_ms < to_ms
        ]
        log_from_ms = self.windows[oldest.seq].start_ms if self.windows else 1_234  # The time of ``tell``.
        self.past = ExpectedHistory(from_ms, to_ms, speed, self.limits, in_range, log_from_ms)
        self.past_gaps.clear()
        self.past_got: list[Any] = []
        self.past_state: tuple[int, dict[str, Any]] | None = None
        if state:
            begins = max(oldest.seq, sum(window.start_ms < from_ms for window in self.windows))
            self.past_state = (begins, self.limits) if self.right_state(begins, self.limits) else None
        was_trimmed = oldest.end_ms is not None
        begins_before_log = from_ms < oldest.end_ms if was_trimmed else 0 < from_ms < log_from_ms
        if begins_before_log and to_ms > from_ms:
            self.past_gaps.append({
                "type": "gap", "from_ms": from_ms, "to_ms": min(log_from_ms, to_ms), "windows": None, "events": None,
                "reason": "trimmed" if was_trimmed else "restart", "history": True,
            })  # fmt: skip

    @rule()
    def history_cancel(self) -> None:
        self.tell(type="history_cancel")
        self.cancel()

    def cancel(self) -> None:
        if self.past:
            self.replies.append(self.history_end(cancelled=True))
            self.past = None

    def history_end(self, *, cancelled: bool) -> dict[str, Any]:
        past = self.past
        assert past is not None
        return {"type": "history_end", "from_ms": past.from_ms, "to_ms": past.to_ms, "log_from_ms": past.log_from_ms,
                "batches": past.batches, "events": past.events, "cancelled": cancelled}  # fmt: skip

    # Other readers, and the time.

    @rule(refusal=st.sampled_from([None, None, "too many wait"]))
    def the_queue_of_histories_changes(self, refusal: str | None) -> None:
        self.refusal = refusal

    @rule(ms=st.integers(1, 6_000))
    def time_passes(self, ms: int) -> None:
        self.now_ms += ms
        self.client.now_ms = self.now_ms

    # What the client receives.

    @property
    def cursor(self) -> int:
        """The seq of the last window before the position of the client."""
        return len(self.windows) - int(self.client.session.stats_fields()["lag_windows"])

    @property
    def lag_ms(self) -> int:
        """How far the client is behind, by the log's time."""
        return int(self.client.session.stats_fields()["lag_ms"])

    @rule()
    def hear_one(self) -> None:
        self.hear()

    def hear(self) -> bool:
        """Receive one message or none, and check that it is the expected one."""
        left, lag_ms = self.cursor, self.lag_ms
        message = self.client.hear()
        is_reply = bool(self.replies)
        if is_reply:
            right = self.replies.popleft()
            assert (message["type"] == "error") if right == "error" else (message == right), (message, right)
            assert self.cursor == left
        elif message is None or "history" in message or message["type"] == "history_end":
            self.check_silence(left)
            self.check_past(message)
        elif self.state:
            self.check_state(message)
            assert self.cursor == left
            if not self.state:
                self.least_lag_ms = self.lag_ms
                self.held_up_from = None
        else:
            self.check_live(message, left, lag_ms)
        if not is_reply:
            self.expect_postponed_state()
        if message is not None and "position" in message:
            self.told.append(message["position"])
        return message is not None

    def check_silence(self, left: int) -> None:
        """Check that the windows that were skipped have no events for the client."""
        assert not self.matching(left, self.cursor, self.limits)
        self.note_lag()

    def note_lag(self) -> None:
        """Record the smallest lag since the client began to catch up."""
        if not self.held and not self.state:
            self.least_lag_ms = min(self.least_lag_ms, self.lag_ms)

    def check_live(self, message: dict[str, Any], left: int, lag_ms: int) -> None:
        assert not self.held
        right = self.cursor
        assert parse_position(self.log.epoch, message["position"]).position.seq == right
        is_slow = bool(self.max_lag_ms and lag_ms > self.least_lag_ms + self.max_lag_ms + self.interval_ms)
        ends_ms = [window.end_ms for window in self.windows[max(0, left - 1) :]]
        was_daemon_paused = any(later - earlier > PAUSE_MS for earlier, later in pairwise(ends_ms))
        is_slow = is_slow and not was_daemon_paused
        found = self.matching(left, right, self.limits)
        text = self.text(right, is_before_state=self.postponed_at is not None)
        match message["type"]:
            case "gap" if is_slow:
                assert (message, right) == (self.gap(left, right, "slow"), len(self.windows))
                assert message["events"]
                self.held_up_from = None
                self.expect_state(right, missed_from=left)
            case "gap":
                assert (message, right) == (self.gap(left, right, "trimmed"), self.log.oldest.seq)
                self.held_up_from = None
                self.expect_state(right, missed_from=left)
            case "position":
                assert message["position"] == text
                assert right > left or message["position"] not in self.told
                assert not found
            case _:
                assert not is_slow
                assert left >= self.log.oldest.seq
                if self.interval_ms and left >= max(self.log.tail.seq, len(self.windows) - NEAR_WINDOWS):
                    interval = self.now_ms // self.interval_ms
                    assert interval != self.batch_interval, "a second batch in the same interval"
                    self.batch_interval = interval if right == len(self.windows) else None
                assert message == self.batch(found) | {"position": text}
                events_before_the_last = sum(len(events) for _, events in found[:-1])
                assert events_before_the_last < MERGED_EVENTS or len(found) <= EXCERPT_WINDOWS
        self.note_lag()

    def batch(self, parts: list[tuple[Any, list[Any]]]) -> dict[str, Any]:
        events = [event for _, events in parts for event in events]
        names = [event["event"]["type"] for event in events]
        counts = {"wal_count": names.count("Wal"), "raft_count": names.count("Raft")}
        data = {
            "window_start": parts[0][0].start_ms,
            "window_end": parts[-1][0].end_ms,
            "events": events,
            "summary": {f"{name}_count": 0 for name in COUNTS} | counts,
        }
        return {"type": "batch", "data": data}

    def check_past(self, message: dict[str, Any] | None) -> None:
        past = self.past
        if message is None:
            return
        assert past is not None
        left = [seq for seq in past.wanted if seq not in past.gone]
        if message["type"] == "gap":
            assert message == self.past_gaps.popleft()
        elif "snapshot" in message:
            self.check_state(message, in_history=True)
        elif message["type"] == "history_end":
            assert not left
            assert not self.past_gaps
            assert not self.past_state
            assert message == self.history_end(cancelled=False)
            self.past = None
        else:
            assert not self.past_gaps
            assert not self.past_state
            [(window, events)] = self.matching(left[0] - 1, left[0], past.limits)
            assert message == self.batch([(window, events)]) | {"history": True}
            past.began = past.began or (window.start_ms, self.now_ms)
            if past.speed is not None:
                assert self.now_ms >= past.began[1] + (window.start_ms - past.began[0]) / past.speed
            past.wanted.remove(window.seq)
            past.batches += 1
            past.events += len(events)

    @rule()
    def hear_everything(self) -> None:
        while True:
            while self.hear() or self.client.session.due_in_ms(self.now_ms) == 0:
                pass
            wait_ms = self.client.cursor.due_in_ms(self.now_ms)
            if wait_ms:  # The interval holds windows back.
                assert wait_ms <= self.interval_ms
                self.time_passes(wait_ms)
            elif not self.feed():
                break
        assert self.held or self.cursor == len(self.windows)
        assert not self.state
        assert self.postponed_at is None
        past = self.past
        if past is not None:
            is_paced = self.client.session.due_in_ms(self.now_ms) is not None
            assert is_paced, "the rest of the history waits for time"

    @rule()
    def feed_one(self) -> None:
        self.feed()

    def feed(self) -> bool:
        """Read one excerpt. One of a history may begin with a gap."""
        left = self.cursor
        wanted = self.client.wants()
        if wanted is None:
            return False
        if not isinstance(wanted, ExcerptRequest):
            self.feed_state(wanted)
            return True
        excerpt = self.client.read(wanted)
        if excerpt.gap and self.past and wanted.limits is history_module.EXCERPT_LIMITS:
            gone = range(wanted.position.seq + 1, wanted.position.seq + (excerpt.gap.windows or 0) + 1)
            self.past.gone |= set(gone)
            said = self.gap(gone[0] - 1, gone[-1], "trimmed") | {"history": True}
            del said["position"]
            if gone[-1] == wanted.stop.seq and self.log.oldest.seq > wanted.stop.seq:
                said["to_ms"] = wanted.stop.end_ms
            self.past_gaps.append(said)
        self.client.session.complete_request(wanted, excerpt)
        self.check_silence(left)
        return True

    def feed_state(self, wanted: ViewRequest | ScanStep) -> None:
        """Give a snapshot what it needs. If its state is no longer available, the client continues at the head."""
        left, head = self.cursor, len(self.windows)
        if isinstance(wanted, ScanStep) or not self.forgets_states:
            view = None if isinstance(wanted, ScanStep) else self.folded(wanted.position.seq).view()
            self.client.session.complete_request(wanted, view)
            return
        self.client.session.complete_request(wanted, None)
        if self.cursor > left:
            assert self.cursor == head
            self.replies.append(self.gap(left, head, "trimmed"))
            self.held_up_from = None
            self.expect_state(head, missed_from=left)
        else:
            assert self.past is not None
            self.past_state = None


class RandomClientTests(SynchronousTestCase):
    """The promises to a client, whatever it does."""

    def test_windows_and_gaps_are_the_whole_log(self) -> None:
        seal_early(self.patch)
        self.patch(Segment, "MAX_AGE_MS", 300)
        self.patch(snapshot, "BATCH_EVENTS", BATCH_EVENTS)
        self.patch(state_scan, "ENTRIES_PER_STEP", 4)
        self.patch(head_reader, "MAX_EVENTS", MERGED_EVENTS)
        self.patch(excerpt_reader, "CATCH_UP_WINDOWS", EXCERPT_WINDOWS)
        self.patch(head_reader, "NEAR_WINDOWS", NEAR_WINDOWS)
        self.patch(pending_state, "MAX_STATE_DELAY_MS", MAX_HELD_UP_MS)
        self.patch(history_module, "EXCERPT_LIMITS", ExcerptLimits(windows=EXCERPT_WINDOWS, scanned=9))
        run_state_machine_as_test(AnyClient, settings=examples(37, steps=40))
