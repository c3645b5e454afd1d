"""What a client with a budget receives while it is in a conflated stream.

The batches of the stream come first. Between them, the client receives its ``RemainingState``, and its position.
"""

from vizd.stream.budget.budget_reader import BudgetReader
from vizd.stream.budget.client_budget import ClientBudget
from vizd.stream.budget.remaining_state import RemainingState
from vizd.stream.budget.unsent_state import UnsentState
from vizd.stream.frames import Frame
from vizd.stream.interfaces import TooFarBehind
from vizd.stream.snapshot import ScanStep

__all__ = ["JoinedStream"]


class JoinedStream:
    """One client in one stream, until it calls ``leave``. ``now_ms`` is always the time by a monotonic clock.

    :ivar reader: its place in the stream.
    """

    def __init__(
        self,
        reader: BudgetReader,
        remaining_state: RemainingState | None,
        budget: ClientBudget,
        unsent: UnsentState,
        now_ms: float,
    ) -> None:
        """Reserve a share of the stream's budget for the client.

        :param reader: has just been added to its stream.
        :param remaining_state: ``None``: no values are to be sent beside the stream.
        """
        self.reader = reader
        self._remaining_state = remaining_state
        self._budget = budget
        self._unsent = unsent
        budget.join_stream(reader.stream.budget, now_ms)

    def leave(self) -> None:
        """Leave the stream, and record what was still to be sent in it."""
        reader = self.reader
        if reader.waiting_since:
            self._unsent.add_values_after(reader.waiting_since)
        self._unsent.use_snapshots_until(reader.position)
        self._budget.leave_stream(reader.stream.budget)
        reader.stream.remove_reader()

    def is_due(self) -> bool:
        """Return whether ``pull`` may have a message."""
        return self.reader.is_due

    def next_request(self) -> ScanStep | None:
        """Return the scan that the remaining state needs. The batches of the stream do not wait for it."""
        return self._remaining_state.next_request() if self._remaining_state else None

    def pull(self, now_ms: float) -> Frame | None:
        """Return the next message; ``None``: there is none, or the budget delays it.

        :raises TooFarBehind: the client has to leave, and catch up from the log. This does not happen before the
            stream has made a batch for the client.
        """
        reader = self.reader
        frame = reader.pull_batch(now_ms, self._budget)
        if reader.is_delayed:
            if reader.has_unread_transitions:
                raise TooFarBehind("transitions must not wait behind a batch that the budget delays")
            return None
        if frame:
            return frame

        if self._remaining_state:
            frame = self._remaining_state.pull(reader.position, reader.waiting_since, now_ms)
            if self._remaining_state.ended:
                self._remaining_state = None
        else:
            self._budget.release_share_if_idle(reader.stream.budget, now_ms)
        return frame or reader.pull_position(now_ms)
