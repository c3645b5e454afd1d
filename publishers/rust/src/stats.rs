//! The statistics of a publisher.

/// Event counts: `emitted = acked + kept + dropped`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Stats {
    pub emitted: u64,
    /// Reported as stored by the daemon.
    pub acked: u64,
    /// Waiting or in flight.
    pub kept: u64,
    pub dropped: u64,
    /// Known state that was sent again because the daemon asked for it; not counted in the others.
    pub restated: u64,
    /// Acked, and refused as invalid; `last_rejection` names one.
    pub rejected: u64,
    pub last_rejection: Option<String>,
    /// Streams that received a Welcome.
    pub streams: u64,
    pub connected: bool,
    /// Another process has this node's identity: nothing is sent any more.
    pub fenced: bool,
    pub last_error: Option<String>,
}
