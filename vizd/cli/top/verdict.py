"""The first line of ``top``, which is also the output of ``vizctl status``: how the cluster is doing.

The daemon's summary says this. Without a summary, as after a lost connection, the verdict is the worst finding, or
says what is missing.
"""

from typing import NamedTuple

from vizd.cli.text import join_sentences
from vizd.cli.top.model import Model
from vizd.client.messages import Summary

__all__ = ["Verdict", "verdict_of"]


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
    working_count = shards["with_writes"] + shards.get("pausing", 0)
    # A cluster without any shard is well, but not one in which no shard works.
    if working_count == 0:
        return shards["total"] == 0
    # NoriKV opens a shard at its first request, so an unopened one is no problem while others work.
    return shards["total"] == working_count + shards.get("unopened", 0)


# Without a summary.


def _infer_verdict(model: Model) -> Verdict:
    """Return the worst open finding. Without one, return which data is missing."""
    if model.findings:
        worst, *others = model.open_findings
        more = f" And {len(others)} more." if others else ""
        return Verdict(worst.severity, worst.detail + more)
    return Verdict("unknown", _missing_data_text(model))


def _missing_data_text(model: Model) -> str:
    """Return why the lack of findings does not prove that all is well."""
    if model.connection_error is not None:
        return f"No data: {model.connection_error}"
    if model.statuses_error is not None:
        return f"No current data: {model.statuses_error}"
    if not model.nodes:
        return "No node has published anything yet."
    # The daemon sends neither summaries nor findings if a proxy has removed the query of the WebSocket.
    return "The daemon has sent no summary, so problems may be missing here."
