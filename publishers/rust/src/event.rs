//! The classes of events, and the time of an event.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::event_classes::Key;

/// Decides which events are dropped first when the buffer is full.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Class {
    Gauge,
    Log,
    Phase,
    Transition(Key),
}

impl Class {
    /// How many ranks there are.
    pub const RANKS: usize = 4;

    /// 0 for the class that is dropped first.
    pub fn rank(&self) -> usize {
        match self {
            Self::Gauge => 0,
            Self::Log => 1,
            Self::Phase => 2,
            Self::Transition(_) => 3,
        }
    }
}

/// Milliseconds since the Unix epoch: the unit of `VizEvent.ts_ms`.
pub fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}
