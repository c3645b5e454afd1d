"""When a receiver may get its next message: the limit on their number, and the delay after a failure.

A cluster that keeps failing could flood a receiver. But with a single limit, many warnings could delay the page about
an outage. So each receiver has three token buckets: one for all messages, and two that are reserved for bad news about
critical incidents and outages. After a failure, the delay doubles from 1 s to 50 s. A message with further bad news
does not wait for that delay.

A message that has to wait is not queued. The schedule asks again at each tick, with all that is due by then.
"""

from enum import IntEnum
from typing import NamedTuple

import msgspec

__all__ = ["MAX_RETRY_AFTER_S", "MAX_RETRY_S", "QUOTAS", "Pace", "Urgency"]

_FIRST_RETRY_S = 1
"""The delay after the first failure. It doubles with each further failure."""
MAX_RETRY_S = 50
"""The longest delay after a failure. So a receiver that works again gets its next attempt within a minute."""
MAX_RETRY_AFTER_S = 600
"""A receiver may ask for a pause of this length. A longer one may be a mistake, and would hide an outage."""


class Urgency(IntEnum):
    """A message can use the quota of its urgency, and those of the lower ones.

    ``CRITICAL`` is bad news about a critical incident. It is ``OUTAGE`` if writes have stopped or may be lost.
    """

    ANY = 0
    CRITICAL = 1
    OUTAGE = 2


class Quota(NamedTuple):
    """A token bucket: ``burst`` messages at once, and then one in ``refill_s``."""

    burst: int
    refill_s: int

    def full_after_message(self, full_s: float, now_s: float) -> float | None:
        """Return when a bucket that is full at ``full_s`` is full after one more message; ``None``: it has no room."""
        later_s = max(full_s, now_s) + self.refill_s
        return later_s if later_s - now_s <= self.burst * self.refill_s else None


QUOTAS = {
    Urgency.ANY: Quota(burst=4, refill_s=60),
    Urgency.CRITICAL: Quota(burst=1, refill_s=300),
    Urgency.OUTAGE: Quota(burst=5, refill_s=300),
}
"""The quotas of each receiver, by the lowest urgency that may use them.

The last two are reserves. So warnings and ends can't delay the message about a critical incident, and other critical
incidents can't delay the message about a stop of writes. The reserves refill slowly, so that a long series of incidents
causes little more than one message a minute.
"""
_ACKNOWLEDGEMENTS = Quota(burst=5, refill_s=30)
"""They come when an outage has used up the other quotas, and must not delay its next message either."""


class Pace(msgspec.Struct):
    """The state of one receiver. Times are seconds.

    :ivar full_s: when each quota is full again.
    :ivar is_paid: a message has used a quota and has not arrived. Further attempts use none.
    :ivar delay_s: the delay after the last failure; 0 after a success.
    :ivar retry_s: when the next attempt is due after a failure.
    :ivar paused_s: until when the receiver has asked for no request at all.
    :ivar acknowledgements_full_s: when the quota of the messages about acknowledgements is full again.
    """

    full_s: dict[Urgency, float] = {}
    is_paid: bool = False
    delay_s: float = 0
    retry_s: float = 0
    paused_s: float = 0
    acknowledgements_full_s: float = 0

    @property
    def _next_request_s(self) -> float:
        return max(self.retry_s, self.paused_s)

    def may_request(self, now_s: float) -> bool:
        """Return whether the delay after the last failure has passed, and any pause that the receiver has asked for."""
        return now_s >= self._next_request_s

    def is_failing(self, now_s: float) -> bool:
        """Return whether the last request has failed. That is forgotten if no attempt follows, as in a silence."""
        return self.delay_s > 0 and now_s <= self._next_request_s + MAX_RETRY_S

    def try_acquire(self, now_s: float, urgency: Urgency, *, has_bad_news: bool) -> bool:
        """Count a message against a quota if it may be sent now. Return whether it may.

        :param has_bad_news: something is worse than in the last attempt. Such a message does not wait for the delay
            after a failure, but uses a quota again.
        """
        if self.may_request(now_s):
            return self.is_paid or self._pay(now_s, urgency)
        return has_bad_news and now_s >= self.paused_s and self._pay(now_s, urgency)

    def try_acquire_acknowledgement(self, now_s: float) -> bool:
        """As ``try_acquire``, for a message about an acknowledgement. Each attempt counts."""
        full_s = _ACKNOWLEDGEMENTS.full_after_message(self.acknowledgements_full_s, now_s)
        if full_s is None or not self.may_request(now_s):
            return False
        self.acknowledgements_full_s = full_s
        return True

    def _pay(self, now_s: float, urgency: Urgency) -> bool:
        """Use the first quota that is open to this urgency and has a message left. Return whether there is one."""
        for least_urgency, quota in QUOTAS.items():
            full_s = quota.full_after_message(self.full_s.get(least_urgency, 0), now_s)
            if urgency >= least_urgency and full_s is not None:
                self.full_s[least_urgency] = full_s
                self.is_paid = True
                return True
        return False

    def succeed(self) -> None:
        """Process a request that the receiver has accepted."""
        self.is_paid = False
        self.delay_s = 0
        self.retry_s = 0

    def fail(self, now_s: float, retry_after_s: float) -> None:
        """Process a failed request. ``retry_after_s`` is the pause that the receiver has asked for, or 0."""
        self.delay_s = min(max(2 * self.delay_s, _FIRST_RETRY_S), MAX_RETRY_S)
        self.retry_s = now_s + self.delay_s
        self.paused_s = now_s + min(retry_after_s, MAX_RETRY_AFTER_S)
