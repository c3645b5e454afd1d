"""On what an incident was judged. This tells an incident that other settings do not find from one that a log has lost.

A restart judges the windows after the newest keyframe anew. With other thresholds, or in another version, it can find
an incident of that time under another id, with a lower severity, or not at all.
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
