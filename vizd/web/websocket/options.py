"""What a WebSocket client requests when it connects, and the kind of live stream that follows from it."""

from dataclasses import dataclass

from vizd.stream.budget.cursor import BudgetCursor
from vizd.stream.encoding import IEncoder
from vizd.stream.filter import Filter
from vizd.stream.interfaces import ICursor
from vizd.stream.live import MAX_LAG_MS, LiveCursor
from vizd.stream.snapshot import StateRequest
from vizd.web.stream_parts import StreamParts

__all__ = ["ConnectionOptions"]


@dataclass(frozen=True, slots=True)
class ConnectionOptions:
    """The parameters of ``/ws/events``, parsed.

    :ivar position: continue after this position; ``None``: start at the head of the log.
    :ivar max_lag_ms: the lag at which the client skips to the head of the log; 0: no limit.
    :ivar state: how much of the state to send, without a position and after a gap.
    :ivar max_kbps: the budget, which limits the bandwidth; ``None``: no budget.
    :ivar findings: also send findings.
    :ivar incidents: also send incidents and the summary.
    :ivar paused: start as after a ``pause`` message.
    :ivar interval_ms: send at most one batch in this time; 0: no limit.
    :ivar provisional: while the log stalls, send the waiting windows instead of a ``log_stall`` message.
    :ivar may_send_filter: the URL says nothing about the stream, so the first message of the client may be its filter.
    """

    encoder: IEncoder
    filter: Filter
    position: str | None = None
    max_lag_ms: int = MAX_LAG_MS
    state: StateRequest = StateRequest.NEWEST
    max_kbps: int | None = None
    findings: bool = False
    incidents: bool = False
    paused: bool = False
    interval_ms: int = 0
    provisional: bool = False
    may_send_filter: bool = False

    def create_cursor(self, parts: StreamParts) -> ICursor:
        """Return the cursor of the live stream: the object that follows the log and makes the client's batches."""
        if self.max_kbps is not None:
            return BudgetCursor(
                log=parts.log,
                streams=parts.conflated_streams,
                encoder=self.encoder,
                event_filter=self.filter,
                kbps=self.max_kbps,
                state_request=self.state,
                interval_ms=self.interval_ms,
                sends_provisional=self.provisional,
            )
        return LiveCursor(
            log=parts.log,
            view=parts.past_states.current_view,
            frames=parts.frames,
            encoder=self.encoder,
            event_filter=self.filter,
            max_lag_ms=self.max_lag_ms,
            state_request=self.state,
            interval_ms=self.interval_ms,
            sends_provisional=self.provisional,
        )
