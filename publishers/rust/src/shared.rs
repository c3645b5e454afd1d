//! The state that the node's threads and the stream share: the buffer, and the statistics of the streams.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;
use tonic::{Code, Status};

use crate::buffer::Buffer;
use crate::event::now_ms;
use crate::node::{Member, Node};
use crate::operations::CountsByShard;
use crate::rejected::Rejection;
use crate::stats::Stats;
use crate::wire::{Ack, Events, Hello, LsmEvt, VizEvent, Welcome, lsm_evt, viz_event::Event};

pub(crate) const FULL_BATCH_EVENTS: usize = 1_000;

type Report = Arc<dyn Fn(&Rejection) + Send + Sync>;

pub(crate) struct Shared {
    pub node: Node,
    voters: u32,
    /// A full batch waits.
    pub full: Notify,
    pub counts: CountsByShard,
    incarnation: u64,
    state: Mutex<State>,
}

struct State {
    buffer: Buffer,
    is_closed: bool,
    report: Option<Report>,
    /// Without the counts, which are the buffer's.
    stats: Stats,
}

impl Shared {
    pub fn new(Member { node, voters }: Member, incarnation: u64, max_events: usize) -> Self {
        let (buffer, stats) = (Buffer::new(max_events), Stats::default());
        let state = Mutex::new(State { buffer, is_closed: false, report: None, stats });
        Self { node, voters, full: Notify::new(), counts: CountsByShard::default(), incarnation, state }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    // For the node.

    pub fn emit(&self, event: VizEvent) {
        let mut state = self.state();
        if state.is_closed {
            return state.buffer.refuse();
        }
        self.add(&mut state.buffer, event);
    }

    /// Emit an event that this crate has made. After `close` it is not counted: the node has lost nothing.
    pub fn emit_own(&self, owner_shard: Option<u32>, kind: lsm_evt::Kind) {
        let event = Event::Lsm(LsmEvt { node: self.node.number, kind: Some(kind) });
        let mut state = self.state();
        if !state.is_closed {
            self.add(&mut state.buffer, VizEvent { ts_ms: now_ms(), owner_shard, event: Some(event) });
        }
    }

    fn add(&self, buffer: &mut Buffer, event: VizEvent) {
        buffer.add(event);
        if buffer.waiting() == FULL_BATCH_EVENTS {
            self.full.notify_one();
        }
    }

    pub fn is_closed(&self) -> bool {
        self.state().is_closed
    }

    pub fn set_report(&self, report: Report) {
        self.state().report = Some(report);
    }

    pub fn stats(&self) -> Stats {
        let state = self.state();
        let Buffer { emitted, dropped, acked, restated, .. } = state.buffer;
        Stats { emitted, dropped, acked, restated, kept: state.buffer.kept(), ..state.stats.clone() }
    }

    /// Accept no more events. Returns whether a stream is open or events remain to be delivered.
    pub fn close(&self) -> bool {
        let mut state = self.state();
        state.is_closed = true;
        state.stats.connected || state.buffer.kept() > 0
    }

    /// Whether all that was emitted and not dropped is stored.
    pub fn is_stored(&self) -> bool {
        self.state().buffer.kept() == 0
    }

    // For the stream.

    pub fn hello(&self) -> Hello {
        let acked_through = self.state().buffer.acked_through;
        Hello {
            node: self.node.number,
            node_name: self.node.name.clone(),
            incarnation: self.incarnation,
            next_seq: acked_through + 1,
            acked_through,
            node_version: self.node.version.clone(),
            voters: self.voters,
        }
    }

    pub fn welcomed(&self, welcome: &Welcome) -> Result<(), Status> {
        let Welcome { stored_through, max_in_flight, restate, .. } = *welcome;
        let mut state = self.state();
        state.buffer.begin_stream(stored_through, max_in_flight, restate).map_err(Status::internal)?;
        state.buffer.follow_advice(welcome.advised_in_flight, false);
        state.stats.connected = true;
        state.stats.streams += 1;
        Ok(())
    }

    pub fn acked(&self, ack: &Ack) -> Result<(), Status> {
        if let Some(rejection) = Rejection::of(ack) {
            self.rejected(&rejection);
        }
        let mut state = self.state();
        state.buffer.follow_advice(ack.advised_in_flight, ack.backed_up);
        state.buffer.acknowledge(ack.stored_through, ack.received_through).map_err(Status::internal)
    }

    fn rejected(&self, rejection: &Rejection) {
        let report = {
            let mut state = self.state();
            state.stats.rejected += u64::from(rejection.count);
            if let Some(last) = rejection.events.last() {
                state.stats.last_rejection = Some(format!("seq {}, {}: {}", last.seq, last.field, last.reason));
            }
            state.report.clone()
        };
        // Called without the lock, because the callback may emit events or read the stats.
        if let Some(report) = report {
            report(rejection);
        }
    }

    /// The message to send now, if one is due.
    pub fn next_message(&self, max_bytes: usize, is_quiet: bool) -> Option<Events> {
        let events = self.state().buffer.take(FULL_BATCH_EVENTS, max_bytes);
        // Without events: a heartbeat.
        (is_quiet || !events.events.is_empty()).then(|| Events { sent_ms: now_ms(), ..events })
    }

    /// Record the end of a stream. Returns whether it had received a Welcome.
    pub fn ended(&self, why: &Status) -> bool {
        let mut state = self.state();
        state.stats.last_error = Some(format!("{:?}: {}", why.code(), why.message()));
        state.stats.fenced = why.code() == Code::FailedPrecondition;
        state.is_closed |= state.stats.fenced;
        std::mem::take(&mut state.stats.connected)
    }

    /// The node has closed the publisher, and the stream has ended without an error.
    pub fn finished(&self) {
        self.state().stats.connected = false;
    }

    /// Whether the publisher is closed and no events remain to be delivered.
    pub fn is_done(&self) -> bool {
        let state = self.state();
        state.is_closed && state.buffer.kept() == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hello_has_the_voters_only_if_the_node_states_them() {
        let node = Node::named("node0", "0.1.0");
        assert_eq!(Shared::new(node.clone().into(), 1, 10).hello().voters, 0);
        assert_eq!(Shared::new(node.with_voters(5), 1, 10).hello().voters, 5);
    }
}
