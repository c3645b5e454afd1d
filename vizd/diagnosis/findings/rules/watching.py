"""A rule about addresses that a watcher can't watch.

A watcher asks unmodified nodes, and publishes their answers. Without a correct answer, it publishes ``Watch.Trouble``.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

import re
from collections.abc import Mapping
from zlib import crc32

from vizd.diagnosis.findings.finding import FindingStore
from vizd.diagnosis.findings.rule import Guidance, Rule, Wording, after_s
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.status import NEVER_OPENED, TALKING
from vizd.events.simulations import is_simulated

__all__ = ["WatchFailing"]

_UNUSUAL_CHARACTER = re.compile(r"[^\w ,.:/()\[\]'-]", re.ASCII)
"""Matches a character that the watcher's own sentences do not need. Any publisher can send these events, and their
texts become part of sentences for operators, so such characters are replaced."""
TROUBLE_EXPIRES_MS = 45_000
"""A finding closes if its trouble is not reported again for this time. That is longer than the watcher's interval for
repeating it, plus a request to the node that runs into all timeouts."""


def trouble_text(event: Event, field: str) -> str:
    """Return a field of a watcher's event in a form that can be part of a sentence."""
    return _UNUSUAL_CHARACTER.sub("_", event.data[field])


def _subject_of(address: str) -> dict[str, int]:
    """Return the subject of a finding. It has only a hash, because it becomes part of ids in URLs and file names."""
    return {"address": crc32(address.encode())}


def has_failing_unknown_address(cluster: Cluster, findings: FindingStore) -> bool:
    """Return whether an address can't be watched, and it is not known which node has it."""
    # A finding expires while the daemon is stopped. The next watcher needs some time to report the trouble again.
    recent_ms = cluster.time.now_ms - TROUBLE_EXPIRES_MS
    troubles = [finding for finding in findings.newest_versions if finding.rule == WatchFailing.name]
    failing = [finding.subject for finding in troubles if finding.open or finding.changed_ms > recent_ms]
    known = [_subject_of(member.address) for member in cluster.members.evidence.values() if member.address]
    return any(subject not in known for subject in failing)


class WatchFailing(Rule):
    """An address of ``--watch`` does not answer as a NoriKV node does."""

    name = "watch-failing"
    severity = "warning"
    symbol = "nodata"
    wording = Wording(
        title="<the address {address}|several addresses> can't be watched",
        ended="<the address {address}|several addresses> could not be watched",
        rest="<it {trouble}|>",
        began="the watcher got no correct answer from <{address}|several addresses>",
        over="the watcher gets answers from <{address}|several addresses>",
    )
    advice = Guidance(
        action="Check <what listens at {address}|what listens at the watched addresses>, or correct --watch.",
        check="Look at what the watcher reported around {since}.",
        event_types="watch",
    )
    opens_when = "An address of `--watch` has not answered as a NoriKV node does, for `after_s`."
    closes_when = (
        f"The address answers; or its watcher has not reported the problem for {duration_text(TROUBLE_EXPIRES_MS)}."
    )
    limitations = (
        "Until a node has answered once, the watcher can't tell a node that is down from a wrong address. If the node"
        " has answered before, a missing answer changes its verdict instead of opening this finding. So does a refused"
        " connection, if another node lists the address."
    )
    kinds = ("Watch.Trouble", "Watch.TroubleOver")
    inputs = ("Hello", "Watch")
    thresholds = (after_s(2),)

    @staticmethod
    def outlasts_simulation(values: Mapping[str, str]) -> bool:
        # A real watcher is no member, and can report an address before its first node connects.
        return values.get("reporter") != "simulated"

    def process_event(self, event: Event) -> None:
        address = trouble_text(event, "address")
        subject = _subject_of(address)
        if event.kind == "TroubleOver":
            self.cases.end_condition(subject)
        elif self._is_known_as_absent(event):
            self.cases.close_case(subject)
        else:
            reason = trouble_text(event, "reason")
            values = {"address": address, "trouble": reason}
            if is_simulated(self.cluster.members.incarnation(event.node)):
                values["reporter"] = "simulated"
            self.cases.report_condition(
                subject,
                f"The address {address} {reason}.",
                values=values,
                expires_after_ms=TROUBLE_EXPIRES_MS,
            )

    def _is_known_as_absent(self, event: Event) -> bool:
        """Return whether the verdict about the node of an address already says that it does not answer."""
        # ``cause`` is set only if the address gives no answer at all. No verdict reports a wrong answer.
        if not event.data.get("cause"):
            return False
        members = self.cluster.members
        node = members.at_address(event.data["address"])
        return node is not None and members[node].stream not in (TALKING, NEVER_OPENED)
