//! The API that a node calls.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::timeout;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Endpoint;

use crate::node::Node;
use crate::rejected::Rejection;
use crate::shared::Shared;
use crate::stats::Stats;
use crate::stream;
use crate::wire::VizEvent;

/// One incarnation of one node: start one per process.
pub struct Publisher {
    shared: Arc<Shared>,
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
        node: Node,
        max_events: usize,
    ) -> Self {
        let shared = Arc::new(Shared::new(node, max_events));
        let (running, ended) = watch::channel(());
        let streams = stream::run(endpoint, authorization, shared.clone());
        let task = tokio::spawn(async move {
            streams.await;
            drop(running);
        });
        Self { shared, task: task.abort_handle(), ended }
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
        self.task.abort();
    }
}
