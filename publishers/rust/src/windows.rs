//! When messages are sent: once in each window of the daemon, shortly before the window ends.
//!
//! Events then wait for the end of the window in the node, and not in the daemon. The messages of all nodes arrive
//! together, so the daemon has to wake up only once for them.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

/// Between two batches, if the daemon does not report its windows.
const LINGER: Duration = Duration::from_millis(20);
/// How long before the end of a window a message arrives: for jitter and for the messages of other nodes.
const LEAD: Duration = Duration::from_millis(10);
/// In a shorter window the lead would be too large a part of it.
const SHORTEST: Duration = Duration::from_millis(30);

/// The windows of the daemon, on the clock of the node.
pub(crate) struct Windows {
    length: Duration,
    /// The end of a window is known half of this too late, and a message needs the other half.
    round_trip: Duration,
    end: Mutex<Instant>,
}

impl Windows {
    /// From `Welcome`, when it arrives `round_trip` after `Hello`. A length of 0 is unknown.
    pub(crate) fn new(length_ms: u32, left_ms: u32, round_trip: Duration) -> Self {
        let end = Instant::now() + Duration::from_millis(left_ms.into());
        Self { length: Duration::from_millis(length_ms.into()), round_trip, end: Mutex::new(end) }
    }

    /// From an `Ack`, when it arrives.
    pub(crate) fn synchronize(&self, left_ms: u32) {
        *self.end.lock().unwrap() = Instant::now() + Duration::from_millis(left_ms.into());
    }

    /// The time of the next message, after one that is sent now.
    pub(crate) fn next_send(&self, now: Instant) -> Instant {
        if self.length < SHORTEST {
            return now + LINGER;
        }
        let end = *self.end.lock().unwrap();
        let lead = LEAD + self.round_trip;
        let earliest = now + LINGER / 2 + lead;
        let since_end = earliest.saturating_duration_since(end);
        let windows = since_end.as_nanos().div_ceil(self.length.as_nanos());
        end.max(end + self.length * u32::try_from(windows).unwrap_or(0)).max(earliest) - lead
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(number: u64) -> Duration {
        Duration::from_millis(number)
    }

    #[test]
    fn messages_are_sent_shortly_before_a_window_ends() {
        let windows = Windows::new(50, 0, ms(0));
        let end = *windows.end.lock().unwrap();
        assert_eq!(windows.next_send(end), end + ms(40));
        assert_eq!(windows.next_send(end + ms(40)), end + ms(90));
        assert_eq!(windows.next_send(end + ms(1_000)), end + ms(1_040));
    }

    #[test]
    fn messages_are_sent_earlier_by_the_round_trip() {
        for round_trip in [ms(14), ms(114)] {
            let windows = Windows::new(50, 0, round_trip);
            let end = *windows.end.lock().unwrap();
            assert_eq!(windows.next_send(end), end + ms(26));
            assert_eq!(windows.next_send(end + ms(26)), end + ms(76));
        }
    }

    #[test]
    fn without_the_length_of_windows_messages_are_sent_every_20_ms() {
        let now = Instant::now();
        assert_eq!(Windows::new(0, 0, ms(0)).next_send(now), now + ms(20));
    }
}
