"""The rule about flushes that never complete.

NoriKV replaces the memtable of an engine before it writes it to a file. If that fails, it drops the memtable, and
reports nothing. The keys in it were acknowledged, and can no longer be read from this replica.
"""

from vizd.diagnosis.findings.rule import Guidance, Rule, Wording
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.storage.span import DONE, FAILED, FLUSH, Span
from vizd.diagnosis.verdicts.storage.spans import FLUSH_MS, SpanChange

__all__ = ["FlushUnfinished"]

_EXPIRES_AFTER_MS = 120_000
"""A later flush shows that the disk works, but brings no key back. The finding then stays for so long, to be seen."""


class FlushUnfinished(Rule):
    """A flush has not completed, and neither a restart nor lost events explain this."""

    name = "flush-unfinished"
    severity = "critical"
    symbol = "noleader"
    traits = Traits(
        precedence=4, may_lose_data=True, loses_data_at_start=True, recovery_keeps_data=True, course="lost keys"
    )
    wording = Wording(
        title="[a flush|flushes] of {engine} did not finish",
        ended="[a flush|flushes] of {engine} did not finish in time",
        rest="NoriKV drops the acknowledged keys of a failed flush",
        ended_rest="a later flush does not restore the keys of a failed one",
        began="[a flush|flushes] of {engine} started that did not finish in time",
        over="the overdue [flush|flushes] of {engine} finished",
    )
    advice = Guidance(
        action="Copy the WAL of {engine} to another disk. Then check the free space and the errors of the disk.",
        check="Read back the keys that were written to {engine} from the last flush that finished before {since} until"
        " {until}. Write the missing ones again.",
        check_without_loss="Find out why the disk of {engine} was slow around {since}.",
        event_types="lsm",
    )
    opens_when = (
        f"A flush has not completed in {duration_text(FLUSH_MS)} plus 1 s for each MiB of its memtable, although its"
        " node sends messages and has lost no events."
    )
    closes_when = (
        "The flush completes after all, which shows that no keys are lost. The finding also closes"
        f" {duration_text(_EXPIRES_AFTER_MS)} after a later flush has completed, or when the node restarts, leaves or"
        " dies. In these cases, keys may be lost."
    )
    limitations = (
        "A flush that hangs looks like one that has failed. A false finding can open if the flushes of an engine"
        " overlap without a break for the whole time limit. A failure is missed if the node restarts or loses events"
        " before the flush is overdue."
    )
    inputs = ("Lsm.FlushStart",)

    def process_span(self, change: SpanChange) -> None:
        span = change.span
        if span.kind != FLUSH:
            return
        if span.end == FAILED:
            self._report(span)
        elif span.end == DONE and self.cases:
            self._process_completion(span)

    def _process_completion(self, span: Span) -> None:
        case = self.cases.get(span.engine_subject)
        if case is None:
            return
        was_overdue = any(outcome.end == FAILED for outcome in span.outcomes)
        has_others = any(flush.span.end == FAILED for flush in self.cluster.spans.of_engine(span.engine, FLUSH))
        if was_overdue and not has_others:
            self.cases.end_condition(span.engine_subject)
        elif case.expires_ms is None and case.ceased_ms is None:
            self._report(span)

    def _report(self, span: Span) -> None:
        """Report the failed flushes of the engine of a span."""
        flushes = self.cluster.spans.of_engine(span.engine, FLUSH)
        works_again = all(flush.is_overtaken for flush in flushes if flush.span.end == FAILED)
        where = self.cluster.engine_text(span)
        self.cases.report_condition(
            span.engine_subject,
            f"A flush of {where} started and did not finish. If it has failed, its acknowledged keys are lost there.",
            witnesses=(span.node,),
            since_ms=span.known_ms,
            expires_after_ms=_EXPIRES_AFTER_MS if works_again else None,
        )

    def process_node_end(self, node: int, reason: str) -> None:
        # After a disconnect the process may still run, without the keys.
        if reason != "disconnected":
            self.cases.close_cases_of_node(node)
