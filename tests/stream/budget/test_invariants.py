"""A random test of clients with a budget: each event is counted, each transition is sent, and the budget holds.

A state machine performs random operations on a log and clients of it. It checks each message by its position: the
message counts exactly the events that the log has between the last position of the client and this one, and sends all
transitions of them. All other events that it sends are in the log and were not sent before.
"""

import json
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

import msgpack
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.small_blocks import seal_early
from tests.support.events.decoded import WindowEvent, draft, followed, memory_log, window_event
from tests.support.search import examples
from tests.support.stream.conversation import Conversation
from tests.support.stream.groups import serve_groups
from tests.support.stream.reference_filter import passes
from vizd.eventlog.segment import Segment
from vizd.events.catalogue import TYPES, EventClass
from vizd.state.newest.keys import Keys
from vizd.stream import state_scan
from vizd.stream.budget import conflated_stream, initial_state, remaining_state, stream_budget
from vizd.stream.budget.conflated_stream import ConflatedStreams
from vizd.stream.budget.source import ConflationSource
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, FrameCache
from vizd.stream.groups import ClientGroups
from vizd.stream.position import parse_position
from vizd.stream.snapshot import StateRequest

NAMES = {
    "Raft.LeaderElected": ("shard", "node"),
    "Swim.Suspect": ("node",),
    "Compaction.Progress": ("node", "level"),
    "Lsm.FlushComplete": ("node",),
    "Wal.Fsync": ("node",),
    "SlotHeat": ("node", "slot"),
    "Raft.VoteReq": ("shard", "from"),
}
"""Some kinds of each class, with the fields that make their keys."""
ANY_LIMITS = st.fixed_dictionaries({
    "nodes": st.lists(st.integers(1, 4), max_size=2),
    "types": st.lists(st.sampled_from(["wal", "Raft", "heat", "swim", "-wal.fsync", "Raft.StepDown"]), max_size=2),
    "shards": st.lists(st.integers(0, 3), max_size=1),
})  # fmt: skip
COMMON_LIMITS = st.sampled_from([{"nodes": nodes, "types": [], "shards": []} for nodes in ([], [1], [1, 2, 3])])
"""Few filters that overlap, so that a client changes to the stream of another one."""
LIMITS = COMMON_LIMITS | ANY_LIMITS
EVENTS = st.lists(st.tuples(st.sampled_from(sorted(NAMES)), st.integers(1, 4), st.integers(0, 3)), max_size=30)
MANY_VALUES = [("SlotHeat", 1 + slot % 4, slot) for slot in range(60)]
QUIET_MS = 1_000
QUIET = 60
"""Seconds in which a client with 20 kbit/s pays its debt and empties its stream. Beside the stream, it needs one more
second for each key: a quarter of this budget is one batch with one event a second."""
_KEYS = Keys()


def class_of(event: WindowEvent) -> EventClass:
    return event[0].kind.event_class


def matches(event: WindowEvent, limits: dict[str, Any]) -> bool:
    return passes(json.loads(event[1]), **limits)


@dataclass
class Client:
    """What the machine knows of one client.

    :ivar place: how many windows of the log are accounted for.
    :ivar state: the newest event that the client has received of each key.
    :ivar sent: the events that were sent. Only a snapshot may repeat them.
    :ivar is_whole: the client has received a whole state, and has to have the newest event of each key.
    :ivar followed: from which window on the client has had which filter. It has to have the newest event of each key
        that has changed since then.
    :ivar awaits_answer: it has requested the state, and has received no position since. It can't know whether the
        request has arrived, so it repeats it on its next connection.
    :ivar quiet_bytes: the times and sizes of batches without transitions.
    """

    talk: Conversation
    limits: dict[str, Any]
    kbps: int
    wish: StateRequest
    interval_ms: int
    place: int
    loads: Any
    state: dict[bytes, str] = field(default_factory=dict)
    sent: Counter[str] = field(default_factory=Counter)
    is_whole: bool = True
    followed: list[tuple[int, dict[str, Any]]] = field(default_factory=list)
    awaits_answer: bool = False
    stalls: bool = False
    is_seated: bool = False
    quiet_bytes: list[tuple[float, int]] = field(default_factory=list)
    told: list[str] = field(default_factory=list)


class BudgetClients(RuleBasedStateMachine):
    """Some clients of one log that share streams and groups."""

    def __init__(self) -> None:
        super().__init__()
        self.now_ms = 0.0
        self.made = 0
        self.log = memory_log(max_age_ms=6_000)
        self.windows: list[list[WindowEvent]] = []
        self.log.listen(lambda window: self.windows.append(list(zip(window.facets, window.fragments, strict=True))))
        self.projection = followed(self.log)
        frames = FrameCache(self.log.epoch)
        self.streams = ConflatedStreams(
            ConflationSource(self.log, frames, self.projection.view, self.projection.are_newest)
        )
        self.audiences = ClientGroups()
        self.failed: list[Exception] = []
        self.clients: list[Client] = []
        self.by_text: dict[str, WindowEvent] = {}

    @initialize(
        events=EVENTS,
        kbps=st.sampled_from([20, 50, 150]),
        clients=st.lists(st.tuples(COMMON_LIMITS, st.sampled_from(StateRequest)), min_size=1, max_size=3),
    )
    def begin_with_equal_budgets(
        self, events: list[tuple[str, int, int]], kbps: int, clients: list[tuple[dict[str, Any], StateRequest]]
    ) -> None:
        self.append(events)
        for limits, wish in clients:
            self.hear(self.begin(False, limits, kbps, wish, 0, None))

    # The log.

    @rule(events=EVENTS)
    def append(self, events: list[tuple[str, int, int]]) -> None:
        """Append a window. Each event has a ``ts`` of its own."""
        self.append_window(events)
        self.hear_all()

    @rule(which=st.integers(0, 3), limits=LIMITS)
    def filter_while_values_wait(self, which: int, limits: dict[str, Any]) -> None:
        """Change the filter while more events wait than most budgets allow at once."""
        self.append(MANY_VALUES)
        self.filter(which, limits, False)

    @rule(steps=st.integers(0, 12), with_transitions=st.booleans())
    def use_up_the_budgets(self, steps: int, with_transitions: bool) -> None:
        """Change more values than most budgets allow, for up to three seconds."""
        self.append(MANY_VALUES)
        for step in range(steps):
            self.move(250)
            self.append(
                MANY_VALUES[step % 2 : 40 : 2] + [("Swim.Suspect", 1, 0)] * (with_transitions and step % 3 == 1)
            )

    def append_window(self, events: list[tuple[str, int, int]]) -> None:
        window = []
        for name, one, other in events:
            self.made += 1
            values = dict(zip(NAMES[name], (one, other), strict=False))
            event = window_event(
                name, ts=self.made, **({"term": self.made} if name.startswith("Raft") else {}), **values
            )
            self.by_text[canonical(event[1])] = event
            window.append(event)
        self.log.append(draft(1_000_000 + int(self.now_ms), window))

    @rule(ms=st.sampled_from([10, 50, 300, 1_000, 2_500]))
    def time_passes(self, ms: int) -> None:
        self.move(ms)

    def move(self, ms: int) -> None:
        self.now_ms += ms
        for client in self.clients:
            client.talk.now_ms = self.now_ms
        self.append_window([])
        self.hear_all()

    # Clients.

    @rule(
        is_binary=st.booleans(),
        limits=LIMITS,
        kbps=st.sampled_from([8, 20, 50, 150, 10_000]),
        wish=st.sampled_from(StateRequest),
        interval_ms=st.sampled_from([0, 0, 400]),
        again=st.booleans(),
    )
    def connect(
        self, is_binary: bool, limits: dict[str, Any], kbps: int, wish: StateRequest, interval_ms: int, again: bool
    ) -> None:
        """Connect a new client, half of the time with the options of an existing one."""
        if len(self.clients) >= 4:
            return
        if again and self.clients:
            limits, kbps, wish = self.clients[0].limits, self.clients[0].kbps, self.clients[0].wish
            interval_ms = self.clients[0].interval_ms
        self.hear(self.begin(is_binary, limits, kbps, wish, interval_ms, None))

    def begin(
        self,
        is_binary: bool,
        limits: dict[str, Any],
        kbps: int,
        wish: StateRequest,
        interval_ms: int,
        position: str | None,
    ) -> Client:
        talk = Conversation(
            self.log,
            MESSAGEPACK if is_binary else JSON,
            by=Filter.of(**limits),
            position=position,
            now_ms=self.now_ms,
            state=wish,
            projection=self.projection,
            max_kbps=kbps,
            streams=self.streams,
            interval_ms=interval_ms,
        )
        place = parse_position(self.log.epoch, position).position.seq if position else self.log.head.seq
        client = Client(talk, limits, kbps, wish, interval_ms, place, msgpack.unpackb if is_binary else json.loads)
        client.is_whole = wish is not StateRequest.NONE
        client.followed = [(place, limits)]
        self.clients.append(client)
        return client

    @rule(which=st.integers(0, 3))
    def stall(self, which: int) -> None:
        if which < len(self.clients):
            self.leave_group(self.clients[which])
            self.clients[which].stalls = not self.clients[which].stalls
            self.hear_all()
            self.clients[which].quiet_bytes.clear()  # What has waited for the socket arrives at once.

    @rule(which=st.integers(0, 3), away=EVENTS, messages=st.lists(st.integers(1, 4), max_size=3), asks=st.booleans())
    def the_connection_breaks(
        self, which: int, away: list[tuple[str, int, int]], messages: list[int], asks: bool
    ) -> None:
        """Reconnect with the last position. The first connections end after these numbers of messages."""
        if which >= len(self.clients) or not self.clients[which].told:
            return
        self.clients.append(self.clients.pop(which))
        if asks:
            self.filter(len(self.clients) - 1, self.clients[-1].limits, True)
        for count in [*messages, None]:
            self.append_window(away)
            self.reconnect(len(self.clients) - 1, 0, count)

    @rule(which=st.integers(0, 3), at=st.integers(0, 30))
    def reconnect(self, which: int, at: int, max_messages: int | None = None) -> None:
        """Reconnect with any position that the client has received."""
        if which >= len(self.clients) or not self.clients[which].told:
            return
        old = self.clients.pop(which)
        self.leave_group(old)
        old.talk.session.close()
        told = old.told[-1 - at % len(old.told)]
        new = self.begin(old.loads is msgpack.unpackb, old.limits, old.kbps, old.wish, old.interval_ms, told)
        new.told.append(told)
        if at == 0:  # The client still has what it has received, and is still owed the rest.
            new.state, new.sent, new.followed = old.state, old.sent, old.followed
            new.is_whole |= old.is_whole
            if old.awaits_answer:
                new.talk.tell(type="filter", state=True, **new.limits)
                new.awaits_answer = True
        self.hear(new, max_messages)

    @rule(which=st.integers(0, 3))
    def leave(self, which: int) -> None:
        if which < len(self.clients):
            self.leave_group(self.clients[which])
            self.clients.pop(which).talk.session.close()

    @rule(which=st.integers(0, 3), limits=LIMITS, with_state=st.booleans())
    def filter(self, which: int, limits: dict[str, Any], with_state: bool) -> None:
        if which >= len(self.clients):
            return
        client = self.clients[which]
        if client.stalls:
            return
        self.leave_group(client)
        client.talk.tell(type="filter", state=with_state, **limits)
        if not with_state and Filter.of(**limits) == Filter.of(**client.limits):  # The message has no effect.
            self.hear_all()
            return
        client.awaits_answer |= with_state
        # The new filter does not apply to windows that the cursor has passed because the old one matched nothing.
        passed = client.talk.cursor.position.seq
        assert not any(
            matches(each, client.limits) for window in self.windows[client.place : passed] for each in window
        )
        client.place = max(client.place, passed)
        if limits != client.limits:
            client.is_whole = False
        client.is_whole = client.is_whole or with_state
        client.limits = limits
        client.followed.append((client.place, limits))
        self.hear_all()

    @rule(which=st.integers(0, 3), catch_up=st.booleans(), away=st.lists(EVENTS, max_size=3), asks=st.booleans())
    def pause_and_resume(self, which: int, catch_up: bool, away: list[list[tuple[str, int, int]]], asks: bool) -> None:
        """Pause and resume, perhaps before the client has received all of a state that it has requested."""
        if which >= len(self.clients) or self.clients[which].stalls:
            return
        client = self.clients[which]
        self.leave_group(client)
        if asks:
            client.talk.tell(type="filter", state=True, **client.limits)
            self.hear_one(client)
        client.talk.tell(type="pause")
        for events in away:
            self.append_window(events)
        client.talk.tell(type="resume", catch_up=catch_up)
        if client.wish is StateRequest.NONE and not catch_up:
            client.is_whole = False
        self.hear_all()

    # What the clients receive.

    def hear_all(self) -> None:
        serve_groups(self.audiences, self.now_ms)
        for client in self.clients:
            if not client.stalls and not client.is_seated:
                self.hear(client)

    def leave_group(self, client: Client) -> None:
        client.talk.session.leave_group()
        client.is_seated = False

    def hear_one(self, client: Client) -> bool:
        frame = client.talk.session.pull(self.now_ms)
        if frame is not None:
            self.check(client, client.loads(frame.payload), len(frame.payload))
        return frame is not None

    def hear(self, client: Client, max_messages: int | None = None) -> None:
        messages = 0
        for _ in range(10_000):
            if messages == max_messages:
                return
            if self.hear_one(client):
                messages += 1
                continue
            if client.talk.session.due_in_ms(self.now_ms) != 0 and not client.talk.feed():
                self.join_group(client)
                return
        raise AssertionError("the messages do not end")

    def join_group(self, client: Client) -> None:
        """Join a group of equal clients, until the client sends a message."""

        def send(frame: Frame) -> None:
            self.check(client, client.loads(frame.payload), len(frame.payload))

        class Member:
            on_send_failed = staticmethod(self.failed.append)
            on_group_dissolved = staticmethod(lambda: self.leave_group(client))

        client.is_seated = client.talk.session.join_group(self.audiences, send, Member())

    @invariant()
    def no_client_has_failed(self) -> None:
        for error in self.failed:
            raise error

    def check(self, client: Client, message: dict[str, Any], size_bytes: int) -> None:
        if "position" in message:
            client.told.append(message["position"])
            client.awaits_answer = False
        match message["type"]:
            case "gap":
                self.check_gap(client, message)
            case "position":
                self.check_counts(client, message, [0] * len(TYPES), [])
            case "batch":
                events = [canonical(json.dumps(each).encode()) for each in message["data"]["events"]]
                if not any(class_of(self.by_text[each]) is EventClass.TRANSITION for each in events):
                    client.quiet_bytes.append((self.now_ms, size_bytes))
                if "snapshot" in message:
                    self.check_snapshot(client, message, events)
                else:
                    self.check_batch(client, message, events)

    def check_gap(self, client: Client, gap: dict[str, Any]) -> None:
        """Check that transitions are missing only if they were trimmed or the client has skipped them."""
        entered = parse_position(self.log.epoch, gap["position"]).position.seq
        left = entered - gap["windows"]
        silent = [event for window in self.windows[client.place : left] for event in window]
        assert left >= client.place, gap
        assert not any(matches(event, client.limits) for event in silent), gap
        assert gap["reason"] in ("budget", "paused"), gap
        assert gap["reason"] == "paused" or entered == self.log.oldest.seq, gap
        assert gap["events"] == sum(map(len, self.windows[left:entered])), gap
        client.place = entered
        client.followed = [(entered, client.limits)]
        client.is_whole = client.wish is not StateRequest.NONE

    def check_counts(self, client: Client, message: dict[str, Any], counts: list[int], events: list[str]) -> None:
        entered = parse_position(self.log.epoch, message["position"]).position.seq
        assert entered >= client.place, message
        passed = [each for window in self.windows[client.place : entered] for each in window]
        passed = [each for each in passed if matches(each, client.limits)]
        right = Counter(each[0].kind.type.index for each in passed)
        assert counts == [right[index] for index in range(len(TYPES))], (message, right)
        transitions = [canonical(each[1]) for each in passed if class_of(each) is EventClass.TRANSITION]
        sent = [each for each in events if class_of(self.by_text[each]) is EventClass.TRANSITION]
        assert sent == transitions, (sent, transitions)
        client.place = entered

    def check_batch(self, client: Client, message: dict[str, Any], events: list[str]) -> None:
        summary = message["data"]["summary"]
        counts = [summary[f"{each.count_name}_count"] for each in TYPES]
        assert (message["sent"], message["of"]) == (len(events), sum(counts)), message
        if any(counts):
            data = message["data"]
            assert data["window_start"] < data["window_end"], message
        self.check_counts(client, message, counts, events)
        for text in events:
            event = self.by_text[text]
            assert matches(event, client.limits), text
            client.sent[text] += 1
            assert client.sent[text] == 1, f"twice: {text}"
            self.record_event(client, event, text)
        kept = [text for text in events if class_of(self.by_text[text]) is not EventClass.TRANSITION]
        assert kept == sorted(kept, key=number) or not message["of"], "in order of arrival"

    def check_snapshot(self, client: Client, message: dict[str, Any], events: list[str]) -> None:
        for text in events:
            event = self.by_text[text]
            assert matches(event, client.limits), text
            assert class_of(event) is not EventClass.LOG, text
            client.sent[text] = 1
            self.record_event(client, event, text)
        if "position" in message:
            self.check_counts(client, message, [0] * len(TYPES), [])

    def record_event(self, client: Client, event: WindowEvent, text: str) -> None:
        """Record an event, and check that it is not older than the last one of its key."""
        key = _KEYS[event[0]]
        if key is None:
            return
        whole = _KEYS.key_of(*event)
        if class_of(event) is not EventClass.TRANSITION and whole in client.state:
            assert number(client.state[whole]) <= number(text), (client.state[whole], text)
        client.state[whole] = text

    # Invariants.

    @invariant()
    def the_budget_is_kept(self) -> None:
        for client in self.clients:
            for at, (now_ms, _) in enumerate(client.quiet_bytes):
                span = [size for then_ms, size in client.quiet_bytes[: at + 1] if now_ms - then_ms <= 2_000]
                assert sum(span) <= client.kbps * 250, (client.kbps, client.quiet_bytes)

    def is_followed(self, client: Client, text: str) -> bool:
        """Return whether an event came while the client was connected, and has passed all its filters since."""
        event = self.by_text[text]
        seq = next(at for at, window in enumerate(self.windows, 1) if event in window)
        before = [limits for began, limits in client.followed if began < seq]
        return bool(before) and all(matches(event, limits) for _, limits in client.followed[len(before) - 1 :])

    def teardown(self) -> None:
        """Check that each client has the newest event of each key after a time without events."""
        for which, client in enumerate(self.clients):
            if client.stalls:
                self.stall(which)
        for _ in range(QUIET + len(self.projection)):
            self.move(QUIET_MS)
        self.the_budget_is_kept()
        for client in self.clients:
            if client.kbps >= 20:
                right = {}
                for part in self.projection.view().slices():
                    for event in zip(part.facets, part.fragments, strict=True):
                        text = canonical(event[1])
                        if matches(event, client.limits) and (client.is_whole or self.is_followed(client, text)):
                            right[_KEYS.key_of(*event)] = text
                wrong = {key: (client.state.get(key), text) for key, text in right.items()}
                wrong = {key: two for key, two in wrong.items() if two[0] != two[1]}
                assert not wrong, wrong
            self.leave_group(client)
            client.talk.session.close()
        self.no_client_has_failed()
        assert not len(self.streams), "no stream is left without a reader"


def canonical(text: bytes) -> str:
    return json.dumps(json.loads(text))


def number(text: str) -> int:
    return int(json.loads(text)["ts"])


class RandomClientTests(SynchronousTestCase):
    """The promises to clients with a budget, whatever they do."""

    def test_events_are_counted_and_transitions_are_sent_within_the_budget(self) -> None:
        seal_early(self.patch)
        self.patch(Segment, "MAX_AGE_MS", 300)
        self.patch(state_scan, "ENTRIES_PER_STEP", 4)
        self.patch(remaining_state, "PREPARED_EVENTS", 5)
        self.patch(initial_state, "BATCH_EVENTS", 5)
        self.patch(conflated_stream, "KEPT_BATCHES", 3)
        self.patch(conflated_stream, "MAX_EVENTS", 12)
        self.patch(stream_budget, "MAX_EVENTS", 12)
        run_state_machine_as_test(BudgetClients, settings=examples(15, steps=25))
