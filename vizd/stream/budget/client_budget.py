"""The budget of one client, over all streams that it reads and the state beside them.

A conflated stream enforces the budget for a client that receives nothing else. That is not enough while the client
also receives the state, or shortly after it came from another stream. In these times each frame is recorded here, and
has to fit beside those that were sent recently: within ``REMEMBERED_MS``, a little over two seconds.
"""

import math

from vizd.stream.budget.byte_budget import REMEMBERED_MS, ByteBudget, max_credit_bytes
from vizd.stream.budget.stream_budget import MAX_MEASURED_EVENTS, STATE_BUDGET_SHARE, StreamBudget, min_batch_bytes

__all__ = ["ClientBudget"]

MIN_STATE_KBPS = 4
"""If the share of the budget for the state is less than this, the rest of a state is not sent: it would never end."""
SMALL_EVENT_BYTES = 64
"""Hardly any event is smaller than this, in either encoding."""


class ClientBudget:
    """What one client was sent recently. ``now_ms`` is always the time by a monotonic clock.

    :ivar allows_remaining_state: the budget is large enough to send phases and gauges beside the stream.
    :ivar min_state_batch_bytes: the smallest useful size of a batch beside the stream.
    :ivar max_state_values: how many phases and gauges one batch of the state can have. Examining more is wasted work.
    :ivar previous_stream_budget: the budget of the stream that the client has left last. A stream that is made for the
        client continues with it. ``None``: it has left none.
    :ivar is_enforced_by_stream: the client receives only its stream, so its frames need not be recorded.
    """

    def __init__(self, kbps: float) -> None:
        state_kbps = kbps * STATE_BUDGET_SHARE
        self.allows_remaining_state = state_kbps >= MIN_STATE_KBPS
        self.min_state_batch_bytes = min_batch_bytes(state_kbps)
        self.max_state_values = max(MAX_MEASURED_EVENTS, int(max_credit_bytes(state_kbps) / SMALL_EVENT_BYTES))
        self.previous_stream_budget: ByteBudget | None = None
        self.is_enforced_by_stream = False
        # Frames beside the stream are charged to both budgets, those of the stream only to the total.
        self._state = ByteBudget(state_kbps)
        self._total = ByteBudget(kbps)
        # Until this time, the stream alone could exceed the budget.
        self._record_until_ms = -math.inf

    def max_frame_bytes(self, now_ms: float) -> float:
        """Return the size of the largest frame that need not wait."""
        # A frame that is larger than the whole budget must not wait for ever.
        if not self._total.has_recent_sends(now_ms):
            return math.inf
        return self._total.bytes_left_in_span(now_ms)

    # Beside the stream.

    def state_bytes(self, now_ms: float) -> int:
        """Return how many bytes may be sent beside the stream now; 0 or less: none."""
        return min(self._state.available_bytes(now_ms), self._total.bytes_left_in_span(now_ms))

    def is_state_unused(self, now_ms: float) -> bool:
        """Return whether nothing was sent beside the stream recently, and its share has no debt."""
        return self._state.is_unused(now_ms)

    def spend_on_state(self, size_bytes: int, now_ms: float) -> None:
        """Record a frame of the state."""
        self._state.spend(size_bytes, now_ms)
        self._total.spend(size_bytes, now_ms)

    def spend_on_catching_up(self, size_bytes: int, now_ms: float) -> None:
        """Record a frame that is sent between two streams."""
        self.spend_on_state(size_bytes, now_ms)
        if self.previous_stream_budget:
            self.previous_stream_budget.spend(size_bytes, now_ms)

    # The stream.

    def join_stream(self, stream_budget: StreamBudget, now_ms: float) -> None:
        """Reserve a share of the stream's budget, until ``release_share_if_idle`` or ``leave_stream``."""
        stream_budget.reserve_share()
        # The stream does not know what the client has received before it.
        if self._total.has_recent_sends(now_ms):
            self._record_until_ms = now_ms + REMEMBERED_MS

    def spend_on_stream(self, size_bytes: int, now_ms: float, *, can_wait: bool) -> bool:
        """Record a frame of the stream, unless it has to wait; return whether it may be sent now."""
        if self.is_enforced_by_stream:
            return True
        if can_wait and size_bytes > self.max_frame_bytes(now_ms):
            # The frame may wait for ``REMEMBERED_MS``, and then counts as long again. The stream knows nothing of that.
            self._record_until_ms = now_ms + 2 * REMEMBERED_MS
            return False
        self._total.spend(size_bytes, now_ms)
        return True

    def release_share_if_idle(self, stream_budget: StreamBudget, now_ms: float) -> None:
        """Leave the whole budget to the stream, if the client was sent nothing else recently."""
        if self.is_enforced_by_stream or now_ms < self._record_until_ms:
            return
        if self.is_state_unused(now_ms):
            self.is_enforced_by_stream = True
            stream_budget.release_share()

    def leave_stream(self, stream_budget: StreamBudget) -> None:
        """Release the share if it is still reserved, and take over what the stream has sent recently."""
        if self.is_enforced_by_stream:
            # The frames of the stream were not recorded here.
            self._total = stream_budget.copy_at_full_rate()
        else:
            stream_budget.release_share()
        self.is_enforced_by_stream = False
        self.previous_stream_budget = stream_budget.copy_at_full_rate()
