"""Judges a run for ``vizctl check``. It reads only answers of the HTTP API, so it is the same for a daemon and a file.

The run is judged by what the daemon knew at its end. A problem of the last seconds has no incident then, so the
verdicts at the end count as well.
"""

import asyncio
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from vizd.cli.lookup import daemon_now_ms, read_gaps_and_totals, read_totals
from vizd.cli.missing_text import lost_text, unrecorded_text
from vizd.cli.text import join_sentences, quantity_text
from vizd.cli.times import with_span
from vizd.client.api import Api
from vizd.client.incidents import Incident
from vizd.client.timestamps import time_text
from vizd.diagnosis.verdicts.phrases import joined

__all__ = ["Criteria", "Judgement", "judge"]

_RANKS = {"info": 0, "warning": 1, "critical": 2}
_SHUTDOWN_MS = 5_000
"""Nodes that end within this time have ended together."""
_SILENT_AFTER_MS = 5_000
"""The daemon marks a node as silent so long after its last message."""
_MARK_DELAY_MS = 1_000
"""The mark can be stored this much later."""
_SUMMARY_LAG_MS = 10_000
"""The summary can name a problem for so long after its end."""
_POLL_S = 0.2

_Status = Mapping[str, Any]


class Criteria(NamedTuple):
    """The options of ``vizctl check``.

    :ivar allowed_absences: those of the allowed causes that mean that a node is away.
    """

    fail_on: str = "warning"
    allowed_causes: Collection[str] = ()
    allowed_absences: Collection[str] = ()
    expected_nodes: int = 1
    ignores_shutdown: bool = False


@dataclass(slots=True)
class Judgement:
    """The result for the range from ``from_ms`` to ``to_ms``. It has passed if there is no problem and no doubt.

    :ivar node_count: the nodes that have sent events.
    :ivar problems: the incidents that fail the run, the oldest first.
    :ivar tolerated: the other incidents.
    :ivar doubts: a sentence for each reason why a problem may have gone unnoticed.
    """

    from_ms: int
    to_ms: int
    node_count: int
    problems: list[Incident]
    tolerated: list[Incident]
    doubts: list[str]


async def judge(api: Api, from_ms: int | None, to_ms: int | None, criteria: Criteria) -> Judgement:
    """Judge a range; ``None``: from the start of the log, or until now.

    :raises DaemonError: a request has failed.
    """
    now_ms = await daemon_now_ms(api)
    end_ms = min(now_ms, now_ms if to_ms is None else to_ms)
    # This request waits until the windows before the end are stored.
    log_from_ms = (await read_totals(api, max(0, end_ms - 1), end_ms))["log_from_ms"]
    shutdown_ms = await _shutdown_ms(api, end_ms) if criteria.ignores_shutdown else None
    if shutdown_ms is not None:
        end_ms = shutdown_ms - 1
    start_ms = min(from_ms or 0, end_ms)

    file = (await api.stats()).get("file")
    coverage = await api.coverage(from_ms=start_ms, to_ms=end_ms)
    doubts = await _missing_data(api, coverage, start_ms, end_ms)
    if file and not file["exact"]:
        doubts.append("The file has no verdicts of its daemon. They are inferred from its events.")
    if file and file["damage"]:
        doubts.append("The file is damaged or cut off.")
    if to_ms is not None and to_ms > now_ms + _MARK_DELAY_MS and shutdown_ms is None:
        doubts.append(f"Nothing is known after {time_text(now_ms)}, which is before --to.")
    node_count = sum(node["received"] > 0 for node in coverage["nodes"]) if start_ms < end_ms else 0
    if node_count == 0:
        doubts.append("No node has sent events in this time.")
    elif node_count < criteria.expected_nodes:
        doubts.append(f"Only {node_count} of {quantity_text(criteria.expected_nodes, 'node')} sent events.")

    answer = await api.incidents(from_ms=start_ms or None, at_ms=end_ms)
    incidents = await _without_earlier(api, answer["incidents"], start_ms)
    incidents.sort(key=lambda incident: incident["from_ms"])
    problems = [incident for incident in incidents if _fails(incident, criteria)]
    tolerated = [incident for incident in incidents if not _fails(incident, criteria)]
    doubts += _unknown_impacts(tolerated)

    # A problem decides the result already, and may explain the state at the end.
    if not problems:
        statuses = (await api.cluster(to_ms=end_ms))["statuses"]
        silent = [] if shutdown_ms is not None else await _silent_at(api, end_ms, is_live=file is None)
        doubts += _doubts_at_end([*statuses, *silent], tolerated, criteria) or _unexplained(
            answer["summary"], tolerated, end_ms
        )
    return Judgement(start_ms or min(log_from_ms, end_ms), end_ms, node_count, problems, tolerated, doubts)


# Incidents.


def _fails(incident: Incident, criteria: Criteria) -> bool:
    # A newer daemon may have a further severity.
    if _RANKS.get(incident["severity"], _RANKS["critical"]) < _RANKS[criteria.fail_on]:
        return False
    impact = incident["impact"]
    has_harmed = impact is not None and (impact["shards"] > 0 or impact["may_have_lost_data"])
    return has_harmed or incident["cause"] not in criteria.allowed_causes


async def _without_earlier(api: Api, incidents: Sequence[Incident], from_ms: int) -> list[Incident]:
    """Leave out incidents whose problems were over before the range. They stay open for a while after that."""
    findings = (await api.insight())["findings"] if from_ms and incidents else []
    earlier_ids = {finding["id"] for finding in findings if not finding["open"] and finding["last_ms"] < from_ms}

    def is_earlier(incident: Incident) -> bool:
        has_all_findings = bool(incident["findings"]) and "findings" not in incident["omitted"]
        has_later_step = any(step["at_ms"] >= from_ms or not step["over"] for step in incident["steps"])
        return has_all_findings and earlier_ids.issuperset(incident["findings"]) and not has_later_step

    return [incident for incident in incidents if not is_earlier(incident)]


def _unknown_impacts(tolerated: Sequence[Incident]) -> Iterator[str]:
    for incident in tolerated:
        if incident["impact"] and (count := incident["impact"]["unknown_shards"]):
            yield f"{quantity_text(count, 'shard')} may have taken no writes during {incident['id']}."


# What the daemon has not seen.


async def _missing_data(api: Api, coverage: Mapping[str, Any], from_ms: int, to_ms: int) -> list[str]:
    """Return the doubts about a range: gaps, lost events, and what the daemon has deleted because of a limit."""
    *items, totals = await read_gaps_and_totals(api, from_ms, to_ms)
    doubts = []
    for gap in (item["gap"] for item in items if "gap" in item):
        if gap["reason"] in ("trimmed", "restart"):
            start = time_text(totals["log_from_ms"])
            doubts.append(f"The time before {start} is deleted or not recorded. To judge the rest, use a later --from.")
        else:
            doubts.append(with_span("Events are missing", gap["from_ms"], gap["to_ms"]) + f" ({gap['reason']}).")
    if "unrecorded" in totals:
        doubts.append(_sentence(unrecorded_text(totals["unrecorded"])))
    names = {node["node"]: node["name"] for node in coverage["nodes"]}
    if "lost" in totals:
        doubts.append(_sentence(lost_text(totals["lost"], lambda node: names.get(node) or f"node {node}")))
    elif any(node["lost"] for node in coverage["nodes"]):
        doubts.append("An unknown number of events is lost.")
    incidents: Mapping[str, Any] = await api.incidents(from_ms=from_ms or None, only_open=True)
    if totals.get("truncated") or incidents.get("truncated"):
        doubts.append("The daemon has reached a limit, and has deleted incidents, verdicts or losses of this time.")
    stale = incidents.get("stale")
    if stale and stale["since_ms"] < to_ms:
        doubts.append(f"Nothing is known after {time_text(stale['since_ms'])}. {stale['text']}")
    return doubts


def _sentence(clause: str) -> str:
    return f"{clause[0].upper()}{clause[1:]}."


# The end of the range.


async def _shutdown_ms(api: Api, end_ms: int) -> int | None:
    """Return when the last nodes began to end or leave; ``None`` if a node still runs at ``end_ms``."""
    coverage = await api.coverage(to_ms=end_ms)
    disconnects_ms = {
        node["node"]: node["disconnected"][-1]["from_ms"] for node in coverage["nodes"] if node["disconnected"]
    }
    ends_ms = []
    for status in (await api.cluster(to_ms=end_ms))["statuses"]:
        if "node" not in status or status["stream"] == "none":
            continue
        times_ms = [status["since_ms"]] if status["verdict"] == "left" else []
        # NoriKV publishes for about 30 s after it has left.
        if status["stream"] != "talking":
            silence_ms = _SILENT_AFTER_MS if status["stream"] == "silent" else 0
            times_ms.append(disconnects_ms.get(status["node"], 0) - silence_ms)
        if not times_ms:
            return None
        ends_ms.append(min(times_ms))
    # A node that has ended long before the others stays in the range, and is judged.
    together_ms = [ms for ms in ends_ms if ms > 0 and ms >= max(ends_ms) - _SHUTDOWN_MS]
    return min(together_ms, default=None)


async def _silent_at(api: Api, end_ms: int, *, is_live: bool) -> list[_Status]:
    """Return the later statuses of the nodes that were frozen or cut off at ``end_ms``, before the daemon could know.

    For a running daemon, this waits until each node has sent a further event, or would have been marked as silent.
    """
    known_ms = end_ms + _SILENT_AFTER_MS + _MARK_DELAY_MS
    if is_live:
        first_counts = await _event_counts(api, end_ms)
        deadline_s = asyncio.get_running_loop().time() + (known_ms - await daemon_now_ms(api)) / 1_000
        while asyncio.get_running_loop().time() < deadline_s:
            counts = await _event_counts(api, end_ms)
            if all(count > first_counts.get(node, 0) for node, count in counts.items()):
                break
            await asyncio.sleep(_POLL_S)
    statuses = (await api.cluster(from_ms=end_ms, to_ms=known_ms))["statuses"]
    return [status for status in statuses if status.get("stream") == "silent"]


async def _event_counts(api: Api, end_ms: int) -> dict[int, int]:
    """Return a count that grows with each event of a connected node after ``end_ms``."""
    # The count is of whole slots of time. An empty range would have none of them, and then seem to grow.
    coverage = await api.coverage(from_ms=max(0, end_ms - _SILENT_AFTER_MS))
    return {node["node"]: node["received"] for node in coverage["nodes"] if node["connected"]}


def _doubts_at_end(statuses: Sequence[_Status], tolerated: Sequence[Incident], criteria: Criteria) -> list[str]:
    """Return which nodes or shards do not work at the end. They may get an incident that fails the run."""
    # A slow disk, for example, does not excuse the death of its node.
    absences = [incident for incident in tolerated if incident["cause"] in criteria.allowed_absences]
    excused = _nodes_with_problems(absences)
    nodes = {status["node"]: status for status in statuses if "node" in status}
    absent = [status["label"] for node, status in nodes.items() if _is_absent(status) and node not in excused]
    stopped_count = sum(status.get("writes") == "no" or status.get("at_risk", False) for status in statuses)
    if absent:
        return [f"At the end, no data comes from {joined(absent)}."]
    if stopped_count:
        return [f"At the end, {quantity_text(stopped_count, 'shard')} may take no writes."]
    return []


def _unexplained(summary: Mapping[str, Any], tolerated: Sequence[Incident], end_ms: int) -> list[str]:
    """Return the summary if it names a problem that has no incident yet, such as a disk that has begun to hang."""
    steps = [step for incident in tolerated for step in incident["steps"]]
    is_explained = any(not step["over"] or step["at_ms"] >= end_ms - _SUMMARY_LAG_MS for step in steps)
    if summary["severity"] in (None, "info") or is_explained:
        return []
    return [join_sentences("At the end:", summary["title"], summary["rest"])]


def _is_absent(status: _Status) -> bool:
    # Swim vouches for a node that does not publish.
    is_vouched = status["stream"] == "none" and status["state"] == "alive"
    return status["stream"] != "talking" and status["verdict"] != "left" and not is_vouched


def _nodes_with_problems(incidents: Sequence[Incident]) -> set[int]:
    """Return the nodes of the problems that still last. An earlier problem of a node does not excuse its death."""
    subjects = [step["subject"] for incident in incidents for step in incident["steps"] if not step["over"]]
    return {node for subject in subjects for node in subject.get("nodes", [subject.get("node")])}
