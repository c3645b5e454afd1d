//! The daemon's reports of rejected events.

use std::fmt;

use crate::wire::{Ack, Rejected};

/// Events that were rejected since the previous Ack. They indicate bugs in the node, and are not sent again.
#[derive(Clone, Debug, PartialEq)]
pub struct Rejection {
    pub count: u32,
    /// The first 16 of them.
    pub events: Vec<Rejected>,
}

impl Rejection {
    pub(crate) fn of(ack: &Ack) -> Option<Self> {
        (ack.rejected_count > 0).then(|| Self { count: ack.rejected_count, events: ack.rejected.clone() })
    }
}

/// `events rejected: 2 (seq 7, wal.kind: missing; seq 9, event: missing)`
impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |Rejected { seq, field, reason }: &Rejected| format!("seq {seq}, {field}: {reason}");
        let events: Vec<String> = self.events.iter().map(name).collect();
        write!(f, "events rejected: {} ({})", self.count, events.join("; "))
    }
}
