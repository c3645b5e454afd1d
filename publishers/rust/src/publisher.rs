//! The API that a node calls.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::timeout;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Endpoint;

use crate::disk_probe;
use crate::event::now_ms;
use crate::node::{Member, Node};
use crate::operations;
use crate::rejected::Rejection;
use crate::shared::Shared;
use crate::stats::Stats;
use crate::stream;
use crate::wire::{SwimEvt, SwimKind, VizEvent, viz_event::Event};

/// One incarnation of one node: start one per process.
pub struct Publisher {
    pub(crate) shared: Arc<Shared>,
    probes_disk: AtomicBool,
    task: AbortHandle,
    /// Closed when the task has ended.
    ended: watch::Receiver<()>,
}

impl Publisher {
    /// Start to deliver events. The daemon does not have to be running yet.
    ///
    /// At most `max_events` are kept that are not stored; beyond that gauges are dropped first, then log
    /// events, phases, and transitions last. `authorization` is sent when a stream begins: `Bearer TOKEN`,
    /// for a daemon that requires a token. Must be called within a Tokio runtime.
    pub fn start(
        endpoint: Endpoint,
        authorization: Option<MetadataValue<Ascii>>,
        node: impl Into<Member>,
        max_events: usize,
    ) -> Self {
        Self::spawn(endpoint, authorization, Shared::new(node.into(), fastrand::u64(..), max_events))
    }

    /// As [`start`](Self::start), for a node that is made up. It never takes the number of a real node, and the daemon
    /// forgets it when a real cluster follows. Beside real nodes it still becomes a member of their cluster.
    pub fn start_simulated(
        endpoint: Endpoint,
        authorization: Option<MetadataValue<Ascii>>,
        node: impl Into<Member>,
        max_events: usize,
    ) -> Self {
        // The daemon recognises a simulated node by the upper 40 bits.
        let incarnation = u64::from_be_bytes(*b"SIMUL\0\0\0") | fastrand::u64(..1 << 24);
        Self::spawn(endpoint, authorization, Shared::new(node.into(), incarnation, max_events))
    }

    fn spawn(endpoint: Endpoint, authorization: Option<MetadataValue<Ascii>>, shared: Shared) -> Self {
        let shared = Arc::new(shared);
        let (running, ended) = watch::channel(());
        let streams = stream::run(endpoint, authorization, shared.clone());
        let reports = operations::report(shared.clone());
        let task = tokio::spawn(async move {
            tokio::select! { () = streams => {}, never = reports => match never {} }
            drop(running);
        });
        Self { shared, probes_disk: AtomicBool::new(false), task: task.abort_handle(), ended }
    }

    /// Call `report` when the daemon rejects events. Replaces an earlier callback. Set it before the first `emit`.
    ///
    /// It is called once for each Ack that rejects any, with at most 16 events and the number of all. Nothing is
    /// queued for it: the publisher waits until it returns, so it must not block.
    pub fn on_rejected(&self, report: impl Fn(&Rejection) + Send + Sync + 'static) {
        self.shared.set_report(Arc::new(report));
    }

    /// Queue `event` for delivery, from any thread. Never waits for the network or the daemon: it takes a
    /// lock that others hold only to copy a batch or to remove acked events.
    pub fn emit(&self, event: VizEvent) {
        self.shared.emit(event);
    }

    /// Report this node as `Alive`. NoriKV's dashboard lists only nodes with such an event, and a single node has no
    /// Swim that would send one. One call is enough: the event is sent again to a daemon that has lost it.
    pub fn report_alive(&self) {
        let alive = SwimEvt { node: self.node().number, kind: SwimKind::Alive.into() };
        self.emit(VizEvent { ts_ms: now_ms(), owner_shard: None, event: Some(Event::Swim(alive)) });
    }

    /// Write and sync a small file in `directory` about once a second, until the publisher is closed. Report the
    /// duration and the free space, an error, or that the probe has not returned. No method waits for the disk.
    ///
    /// Fails if it was called before, the path is empty, or a thread can't be started. A directory that does not exist
    /// is reported to the daemon like any other error of the disk.
    pub fn probe_disk(&self, directory: impl AsRef<Path>) -> io::Result<()> {
        let directory = std::path::absolute(directory)?;
        if self.probes_disk.swap(true, Ordering::Relaxed) {
            return Err(io::Error::other("the publisher already probes a directory: call probe_disk only once"));
        }
        disk_probe::start(self.shared.clone(), directory)
    }

    pub fn node(&self) -> &Node {
        &self.shared.node
    }

    pub fn stats(&self) -> Stats {
        self.shared.stats()
    }

    /// Accept no more events, and end the stream when all are stored. Returns whether they were stored within
    /// `patience`. Events that are not stored are lost when the publisher is dropped.
    pub async fn close(&self, patience: Duration) -> bool {
        if self.shared.close() {
            // The sender never sends: this returns when the task has ended, or at once if it already has.
            let _ = timeout(patience, self.ended.clone().changed()).await;
        }
        self.shared.is_stored()
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        // Ends the probe of the disk.
        self.shared.close();
        self.task.abort();
    }
}
