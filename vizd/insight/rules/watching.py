"""A rule about addresses that a watcher can't watch."""

import re
from zlib import crc32

from vizd.insight.rule import Guidance, Rule, Wording, after_s
from vizd.verdicts.event import Event
from vizd.verdicts.status import NEVER_OPENED, TALKING

__all__ = ["WatchFailing"]

_UNUSUAL = re.compile(r"[^\w ,.:/()\[\]'-]", re.ASCII)
"""Any publisher can send these events. No text of the watcher has such characters."""


class WatchFailing(Rule):
    """An address of ``--watch`` does not answer as a NoriKV node does."""

    name = "watch-failing"
    severity = "warning"
    symbol = "nodata"
    wording = Wording(
        "<the address {address}|several addresses> can't be watched",
        "<the address {address}|several addresses> could not be watched",
        rest="<it {trouble}|>",
        began="the watcher got no correct answer from <{address}|several addresses>",
        over="the watcher gets answers from <{address}|several addresses>",
    )
    advice = Guidance(
        "Check <what listens at {address}|what listens at the watched addresses>, or correct --watch.",
        "Look at what the watcher reported around {since}.",
        event_types="watch",
    )
    opens_when = "An address of `--watch` has not answered as a NoriKV node does, for `after_s`."
    closes_when = "It answers; or its watcher has not reported it for 45 s."
    limitations = (
        "Until a node has answered once, the watcher can't tell a node that is down from a wrong address. Afterwards,"
        " or if another node lists the address, the verdict about the node says that it does not answer."
    )
    kinds = ("Watch.Trouble", "Watch.TroubleOver")
    inputs = ("Hello", "Watch")
    thresholds = (after_s(2),)

    LAPSES_AFTER_MS = 45_000
    """A watcher repeats a trouble after at most 10 s and one question, which can take 20 s."""

    def process_event(self, event: Event) -> None:
        address = _UNUSUAL.sub("_", event.data["address"])
        # A hash, because the subject is part of ids, and these are parts of URLs and file names.
        subject = {"address": crc32(address.encode())}
        if event.kind == "TroubleOver":
            self.cases.end_condition(subject)
        elif self._is_about_node(event):
            self.cases.close_case(subject)
        else:
            reason = _UNUSUAL.sub("_", event.data["reason"])
            self.cases.report_condition(
                subject,
                f"The address {address} {reason}.",
                values={"address": address, "trouble": reason},
                lapses_after_ms=self.LAPSES_AFTER_MS,
            )

    def _is_about_node(self, event: Event) -> bool:
        """Return whether the verdict about the node of an address already says that it does not answer."""
        # A trouble has a cause only if the address gives no answer at all.
        if not event.data.get("cause"):
            return False
        members = self.cluster.members
        node = members.at_address(event.data["address"])
        return node is not None and members[node].stream not in (TALKING, NEVER_OPENED)
