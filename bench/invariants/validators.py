"""The delivery invariants. Each has a validator that finds its violations in the transcript of a client.

A validator is a pure function that takes a ``Walk`` and yields texts. One error can violate several invariants. The
validators for gaps, histories and budgets have their own modules.
"""

from collections.abc import Callable, Iterator

from bench.invariants.budgets import BUDGET_VALIDATORS
from bench.invariants.gaps import gaps_are_true, reasons_are_where_they_may_be
from bench.invariants.histories import histories_are_the_log
from bench.invariants.log import place_of
from bench.invariants.transcript import Batch
from bench.invariants.walk import Step, Walk

__all__ = ["VALIDATORS", "violations"]

MAX_PER_VALIDATOR = 3
"""The number of violations that are listed for one client and invariant. Others are only counted."""
SILENT_MS = 10_000
"""The daemon sends a ``position`` after 5 s without other messages. The rest is tolerance for a busy machine."""
MAX_EVENTS = 10_000
"""A message ends with the window in which it reaches this number of events."""


def _at(step: Step) -> str:
    record = step.record
    if isinstance(record, Batch):
        return f"batch {record.start_ms}..{record.end_ms}"
    return f"{record.word} {record.fields}"


def ordered(walk: Walk) -> Iterator[str]:
    """Windows arrive in the order of the log, and so do the events within them."""
    last_ms = 0
    reached = 0
    for step in walk.live:
        batch, located = step.batch, step.located
        if batch is None or located is None:
            continue
        if batch.start_ms <= last_ms:
            yield f"{_at(step)}: it arrives after a batch that starts at {last_ms}"
        if batch.end_ms <= batch.start_ms:
            yield f"{_at(step)}: it ends before it begins"
        last_ms = batch.start_ms
        if "order" in located.stray:
            yield f"{_at(step)}: {located.stray['order']}"
        begins = step.under.index(located.first)
        if begins < reached:
            yield f"{_at(step)}: it begins at event {begins} of the log, after event {reached} was reached"
        reached = max(reached, begins)


def each_once(walk: Walk) -> Iterator[str]:
    """No event is delivered twice, or delivered and also declared missing."""
    for step in walk.live:
        located = step.located
        if step.batch is None or located is None:
            continue
        again = step.under.first_at(step.due.first) - located.first
        if again > 0:
            yield f"{_at(step)}: it repeats {again} events"
        if "twice" in located.stray:
            yield f"{_at(step)}: {located.stray['twice']}"


def complete_or_declared_incomplete(walk: Walk) -> Iterator[str]:
    """Every event that passes the filter is delivered or lies in a declared gap."""
    for step in walk.steps:
        under, located = step.under, step.located
        due = under.first_at(step.due.last)
        if step.batch is not None and located is not None:
            if located.first > due:
                yield f"{_at(step)}: {located.first - due} events before it were not delivered"
            for word in ("missing", "unknown"):
                if word in located.stray:
                    yield f"{_at(step)}: {located.stray[word]}"
        elif step.hole is not None:
            missing = under.first_at(step.hole[0].first) - due
            if missing > 0:
                yield f"{_at(step)}: {missing} events before the gap were not delivered"
        elif (fields := step.note("position")) is not None:
            place = place_of(fields.get("position"))
            if place is not None and under.first_at(place.first) > due:
                yield f"{_at(step)}: {under.first_at(place.first) - due} events before it were not delivered"
        elif step.note("finished") is not None and due < len(under):
            yield f"{len(under) - due} events at the end of the log were not delivered"
        elif step.note("unfinished") is not None:
            yield "the client did not reach the end of the log in time"


def under_its_filter(walk: Walk) -> Iterator[str]:
    """Every delivered event passes the current filter."""
    for step in walk.steps:
        if step.located and "filter" in step.located.stray:
            yield f"{_at(step)}: {step.located.stray['filter']} ({step.asked.described})"


def resumable(walk: Walk) -> Iterator[str]:
    """A client that reconnects with its position continues directly after it."""
    asked: str | None = None
    given: str | None = None
    is_first = False
    for step in walk.steps:
        if (fields := step.note("connect")) is not None:
            asked, given, is_first = fields.get("position"), None, False
        elif (fields := step.note("connected")) is not None:
            given, is_first = fields.get("position"), True
            if asked is not None and given not in (None, asked):
                yield f"the client resumed at {asked}, but connected.position is {given}"
            if asked is None and given is None:
                yield f"connected has no position: {fields}"
            if asked is None and (place := place_of(given)) is not None:
                head = walk.log.behind_end(fields.get("newest_timestamp_ms"))
                if not head.first <= place.first <= head.last:
                    yield f"connected.position is after {place.first} events, and not at the newest one: {fields}"
        elif is_first and (step.batch is not None or step.gap is not None or step.note("position") is not None):
            is_first = False
            gap = step.gap
            if asked is None:
                continue
            if given is None and gap is None:
                yield f"the client resumed at {asked}, connected has no position, and no gap follows: {_at(step)}"
            if given is not None and gap is not None and gap["reason"] == "restart":
                yield f"connected.position is {given}, and a gap with the reason restart follows"
            if step.located is not None:
                again = step.under.first_at(step.due.first) - step.located.first
                missing = step.located.first - step.under.first_at(step.due.last)
                if again > 0 or missing > 0:
                    text = f"{again} events are repeated" if again > 0 else f"{missing} events are missing"
                    yield f"{_at(step)}: after the reconnect {text}"


def windows_are_never_split(walk: Walk) -> Iterator[str]:
    """All events for a client from one window arrive in one message, which has the bounds of its windows."""
    log = walk.log
    last = -1
    for step in walk.live:
        batch, located = step.batch, step.located
        if batch is None or located is None or located.behind <= located.first:
            continue
        first = step.under.index(located.first)
        piece = log.piece_of(first)
        # If the piece has several windows, this message may begin with a later one. It then starts later, too.
        if last >= 0 and log.piece_of(last) == piece and batch.start_ms <= log.starts_ms[piece]:
            yield f"{_at(step)}: a part of its first window was in the previous message"
        last = step.under.index(located.behind - 1)
        ends = log.piece_of(last)
        if batch.start_ms < log.starts_ms[piece] or batch.start_ms >= log.ends_ms[piece]:
            yield f"{_at(step)}: its first event belongs to a window in {log.starts_ms[piece]}..{log.ends_ms[piece]}"
        if batch.end_ms > log.ends_ms[ends] or batch.end_ms <= log.starts_ms[ends]:
            yield f"{_at(step)}: its last event belongs to a window in {log.starts_ms[ends]}..{log.ends_ms[ends]}"
        if batch.events >= MAX_EVENTS:
            before = step.under.first_at(log.before(ends)) - located.first
            if before >= MAX_EVENTS:
                yield f"{_at(step)}: it has {batch.events} events, {before} of them before its last window"


def positions_name_one_place(walk: Walk) -> Iterator[str]:
    """Live batches, gaps and ``position`` messages have a unique position: the place where the message ends."""
    seen: set[str] = set()
    latest: str | None = None
    for step in walk.live:
        batch = step.batch
        said = batch.position if batch is not None else (step.gap or step.note("position") or {}).get("position")
        if not said:
            yield f"{_at(step)}: it has no position"
            continue
        # A client at an unchanged place may receive its position again. After ``restart``, it may already be there.
        may_repeat = step.note("position") is not None or (step.gap or {}).get("reason") == "restart"
        if said in seen and not (said == latest and may_repeat):
            yield f"{_at(step)}: the position {said} was sent before"
        seen.add(said)
        latest = said
        place = place_of(said)
        if place is None:
            continue
        if place.first > len(walk.log):
            yield f"{_at(step)}: its position is after the end of the log"
        elif step.note("position") is not None and place.first < step.due.first:
            yield f"{_at(step)}: it is after {place.first} events of the log, but {step.due.first} were reached"
        elif batch is not None and step.located is not None and step.located.behind:
            behind = step.under.index(step.located.behind - 1) + 1
            upto = step.under.index(step.located.behind)
            if not behind <= place.first <= upto:
                yield f"{_at(step)}: its position is after {place.first} events of the log, but it ends after {behind}"


def summary_counts_what_is_sent(walk: Walk) -> Iterator[str]:
    """A batch has events, and its summary counts them by type."""
    counts_at = walk.log.forms.counts_at
    for step in walk.steps:
        batch = step.batch or step.past
        if batch is None:
            continue
        if not batch.events:
            yield f"{_at(step)}: it has no events"
        counts = [0] * len(batch.counts)
        for event_id in memoryview(batch.ids).cast("q"):
            slot = event_id >> 24 & ~0xFF | event_id & 0xFF
            if slot < len(counts_at):
                counts[counts_at[slot]] += 1
        if tuple(counts) != batch.counts:
            yield f"{_at(step)}: its summary has {batch.counts}, counted {tuple(counts)}"


def a_held_cursor_stands_still(walk: Walk) -> Iterator[str]:
    """No live event arrives between the pong after a ``pause`` and the ``resume``."""
    held = False
    for step in walk.steps:
        fields = step.note("pong")
        if fields is not None and fields.get("behind") == "pause":
            held = True
        elif step.note("resume", "connect") is not None:
            held = False
        elif held and (step.batch is not None or step.gap is not None):
            yield f"{_at(step)}: it arrives while the client is paused"


def _is_live_message(step: Step) -> bool:
    return step.batch is not None or step.gap is not None or step.note("position", "provisional") is not None


def silence_is_broken_by_positions(walk: Walk) -> Iterator[str]:
    """A client that reads without delay receives a message at least every 5 s, whatever its filter.

    This is the only validator with a limit in real time. A provisional batch is a message, too.
    Nothing is owed to a paused client: the time from its ``pause`` to the answer to its ``resume`` does not count.
    """
    last_us: int | None = None
    takes_always = False
    for step in walk.steps:
        if (fields := step.note("connect")) is not None:
            takes_always = bool(fields.get("takes_always"))
            last_us = step.record.at_us if takes_always else None
        elif step.note("pause") is not None:
            last_us = None
        elif (fields := step.note("pong")) is not None and fields.get("behind") == "resume":
            last_us = step.record.at_us if takes_always else None
        elif last_us is not None and _is_live_message(step):
            if step.record.at_us - last_us > SILENT_MS * 1000:
                yield f"{_at(step)}: no message for {(step.record.at_us - last_us) / 1e6:.1f} s"
            last_us = step.record.at_us


def the_conversation_is_the_contract_s(walk: Walk) -> Iterator[str]:
    """Every message conforms to the protocol, and the daemon closes no connection."""
    for step in walk.steps:
        if step.note("fault", "error", "closed") is not None:
            yield _at(step)


VALIDATORS: tuple[tuple[str, Callable[[Walk], Iterator[str]]], ...] = (
    ("order", ordered),
    ("no duplicates", each_once),
    ("no undeclared loss", complete_or_declared_incomplete),
    ("filter", under_its_filter),
    ("resuming", resumable),
    ("whole windows", windows_are_never_split),
    ("positions", positions_name_one_place),
    ("content of gaps", gaps_are_true),
    ("reasons of gaps", reasons_are_where_they_may_be),
    ("summaries", summary_counts_what_is_sent),
    ("pausing", a_held_cursor_stands_still),
    ("regular messages", silence_is_broken_by_positions),
    ("histories", histories_are_the_log),
    ("protocol", the_conversation_is_the_contract_s),
)


def violations(walk: Walk, *, has_budget: bool, has_time_limit: bool) -> list[str]:
    """Return all violations, each with the invariant and the name of the client.

    :param has_time_limit: whether ``SILENT_MS`` applies, which an overloaded machine exceeds.
    """
    validators = VALIDATORS
    if has_budget:
        validators = (*BUDGET_VALIDATORS, ("protocol", the_conversation_is_the_contract_s))
    found = []
    for invariant, validator in validators:
        if validator is silence_is_broken_by_positions and not has_time_limit:
            continue
        texts = list(validator(walk))
        found += [f"{invariant}: {walk.name}: {text}" for text in texts[:MAX_PER_VALIDATOR]]
        if len(texts) > MAX_PER_VALIDATOR:
            found.append(f"{invariant}: {walk.name}: and {len(texts) - MAX_PER_VALIDATOR} more")
    return found
