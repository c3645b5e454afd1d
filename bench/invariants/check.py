"""Checks all transcripts of a run against the reference, and summarises them for each kind of client."""

import mmap
from array import array
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from bench.harness.filters import SUMMARY_NAMES
from bench.invariants.client import Plan
from bench.invariants.events import Forms
from bench.invariants.http_history import History, history_is_the_log
from bench.invariants.log import Log
from bench.invariants.pollers import Poller
from bench.invariants.transcript import ID_BYTES, Record, read
from bench.invariants.validators import violations
from bench.invariants.walk import Walk

__all__ = ["Checked", "Row", "check"]


@dataclass(slots=True)
class Row:
    """The summary of one kind of client.

    :ivar messages: messages from the daemon.
    :ivar batches: live batches.
    :ivar shown: provisional batches.
    :ivar gaps: number of gaps, by reason.
    :ivar late_ms: time of receipt minus ``window_end`` of live batches, for clients that read without delay.
    """

    kind: str
    clients: int = 0
    messages: int = 0
    batches: int = 0
    shown: int = 0
    events: int = 0
    past_events: int = 0
    gaps: Counter[str] = field(default_factory=Counter)
    missing: int = 0
    reconnects: int = 0
    filters: int = 0
    histories: int = 0
    late_ms: array[float] = field(default_factory=lambda: array("d"))


@dataclass(slots=True)
class Checked:
    """The result of the check.

    :ivar stored: number of events in the log, by node.
    """

    violations: list[str]
    rows: list[Row]
    stored: dict[int, int]


def check(
    plans: Sequence[Plan],
    nodes: int,
    oldest: Sequence[tuple[int, int]],
    directory: Path,
    history: History | None,
    pollers: Sequence[Poller],
    *,
    has_time_limit: bool,
) -> Checked:
    """Check the transcripts of all clients.

    :param plans: the plans of all clients, the reference first.
    :param oldest: see ``Log``.
    :param directory: the directory of the transcripts, which have the names of the clients.
    :param history: the answer of ``/api/history``, if it is to be compared, too.
    :param pollers: they have finished.
    :param has_time_limit: see ``violations``.
    """
    forms = Forms(nodes, list(SUMMARY_NAMES))
    with _records(directory / plans[0].name) as records:
        log = Log(records, forms, oldest)
    found = [f"the reference: {text}" for text in log.faults]
    if log.faults:
        found.append("the reference: it did not receive all events, so no client can be compared with it")
    elif history is not None:
        found += [f"/api/history: {text}" for text in history_is_the_log(history, log)]
    rows: dict[str, Row] = {}
    for plan in plans:
        with _records(directory / plan.name) as records:
            walk = Walk(plan.name, records, log)
        if not log.faults:
            found += violations(walk, has_budget=plan.max_kbps is not None, has_time_limit=has_time_limit)
        kind = f"{plan.kind}, all" if plan.asked.is_open and plan.kind != "reference" else plan.kind
        _add(rows.setdefault(kind, Row(kind)), walk, plan)
        del walk  # It can be as large as the log, so free it before the next one is created.
    for poller in pollers:
        if not log.faults:
            found += [f"{poller.name}: {text}" for text in poller.violations(log)]
        _add_poller(rows.setdefault("polling", Row("polling")), poller)
    return Checked(found, list(rows.values()), log.stored)


@contextmanager
def _records(path: Path) -> Iterator[Iterator[Record]]:
    if not path.stat().st_size:
        yield iter(())
        return
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as mapped:
        yield read(mapped)


_PROMPT = ("reference", "reading")
_SENT = ("connected", "gap", "position", "history_end", "error", "pong")


def _add_poller(row: Row, poller: Poller) -> None:
    row.clients += 1
    row.messages += poller.answers
    row.histories += poller.answers
    row.past_events += sum(len(window.ids) for window in poller.history.windows) // ID_BYTES
    row.gaps.update({f"history {reason}": count for reason, count in poller.gaps.items()})


def _add(row: Row, walk: Walk, plan: Plan) -> None:
    row.clients += 1
    connects = 0
    for step in walk.steps:
        if step.batch is not None:
            row.messages += 1
            row.batches += 1
            row.events += step.batch.events
            if plan.kind in _PROMPT:
                row.late_ms.append(step.batch.at_us / 1000 - step.batch.end_ms)
        elif step.past is not None:
            row.messages += 1
            row.past_events += step.past.events
        elif (budgeted := step.note("budgeted")) is not None:
            row.messages += 1
            row.events += len(budgeted["ids"])
        elif step.note(*_SENT) is not None:
            row.messages += 1
        if (fields := step.note("gap")) is not None:
            row.gaps[f"history {fields['reason']}" if fields.get("history") else fields["reason"]] += 1
            row.missing += fields.get("events") or 0
        connects += step.note("connect") is not None
        row.shown += step.note("provisional") is not None
        row.filters += step.note("filter") is not None
        row.histories += step.note("history_end") is not None
    row.reconnects += connects - 1
