"""The first line of ``top``, which is also the output of ``vizctl status``: how the cluster is doing.

The daemon's summary says this. Without a summary, because the daemon is older or the connection is lost, the verdict
is inferred from the findings, and from what is known about the nodes.
"""

from collections.abc import Sequence
from typing import NamedTuple

from vizd.cli.text import join_sentences
from vizd.cli.top.model import Model
from vizd.client.messages import Summary

__all__ = ["Verdict", "verdict_of"]

_MAX_NAMES = 3
"""A sentence names at most this many nodes, and counts the others."""


class Verdict(NamedTuple):
    """How the cluster is doing.

    :ivar severity: the severity of the worst problem, such as ``critical``. Without a problem it is ``well``, or
        ``unknown`` if data is missing.
    :ivar text: the reason, in sentences.
    """

    severity: str
    text: str


def verdict_of(model: Model) -> Verdict:
    """Return the verdict about the cluster."""
    if model.summary is None:
        return _infer_verdict(model)
    summary = model.summary
    # The stream needs a minute to notice a daemon that hangs, and keeps its last summary until then.
    if not summary.severity and model.statuses_error is not None:
        return Verdict("unknown", f"No current data: {model.statuses_error}")
    return Verdict(_severity_of(summary), join_sentences(summary.title, summary.rest, summary.also))


def _severity_of(summary: Summary) -> str:
    """Return the severity of the summary's problem. Without one, all is well only if the numbers prove it."""
    if summary.severity:
        return summary.severity
    if _are_all_shards_well(summary) and _are_all_nodes_up(summary):
        return "well"
    return "unknown"


def _are_all_nodes_up(summary: Summary) -> bool:
    return summary.nodes["up"] == summary.nodes["total"] and summary.nodes["total"] > 0


def _are_all_shards_well(summary: Summary) -> bool:
    shards = summary.shards
    # Older daemons count only the shards with a leader.
    working_count = shards.get("with_writes", shards["led"]) + shards.get("pausing", 0)
    # A cluster without any shard is well, but not one in which no shard works.
    if working_count == 0:
        return shards["total"] == 0
    # NoriKV opens a shard at its first request, so an unopened one is no problem while others work.
    return shards["total"] == working_count + shards.get("unopened", 0)


# Without a summary.


def _infer_verdict(model: Model) -> Verdict:
    """Return the worst open finding. Without one, all is well unless data is missing."""
    if model.findings:
        worst, *others = model.open_findings
        more = f" And {len(others)} more." if others else ""
        return Verdict(worst.severity, worst.detail + more)
    missing_data = _missing_data_text(model)
    if missing_data is not None:
        return Verdict("unknown", missing_data)
    return Verdict("well", "No findings.")


def _missing_data_text(model: Model) -> str | None:
    """Return why the lack of findings does not prove that all is well; ``None`` if it does."""
    if model.connection_error is not None:
        return f"No data: {model.connection_error}"
    if model.statuses_error is not None:
        return f"No current data: {model.statuses_error}"
    if not model.nodes:
        return "No node has published anything yet."
    # Each daemon that has statuses also has summaries. It sends neither these nor findings if a proxy has removed the
    # query of the WebSocket.
    if model.has_statuses:
        return "The daemon has sent no summary, so problems may be missing here."
    labels = model.labels
    # A node that has left the cluster on purpose is not expected to send data.
    absent = [labels[node.number] for node in model.nodes.values() if node.is_disconnected and node.state != "left"]
    if absent:
        return f"No findings, but there is no data from {_join_names(absent)}."
    return None


def _join_names(names: Sequence[str]) -> str:
    text = ", ".join(names[:_MAX_NAMES])
    if len(names) > _MAX_NAMES:
        text += f" and {len(names) - _MAX_NAMES} more"
    return text
