"""Records from which log, and by which rules, an incident was found.

After a restart, an incident that has paged can be missing for two reasons. The log may have lost it: then nobody knows
whether it is over, and its alerts must stay open. Or the restart has judged the windows after the newest keyframe with
other thresholds or another version, and finds it under another id, with a lower severity, or not at all: then its
alerts must move to that id, or close. So each notice stores its ``Basis``. The same log with other rules shows the
second case.
"""

import msgspec

__all__ = ["Basis"]


class Basis(msgspec.Struct, frozen=True):
    """The log that a daemon reads, and how it judges.

    :ivar log: the epoch of the log.
    :ivar rules: a digest of the daemon's version, and of the settings that its incidents depend on.
    """

    log: str
    rules: str

    def is_revised_by(self, present: Basis | None) -> bool:
        """Return whether the same log is now judged by other rules."""
        return present is not None and present.log == self.log and present.rules != self.rules
