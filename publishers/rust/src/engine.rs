//! Adapts the events of NoriKV's engines for the daemon.

use std::sync::{Arc, Mutex};

use crate::event::now_ms;
use crate::node::node_number;
use crate::operations::{Counts, OperationCounter};
use crate::publisher::Publisher;
use crate::wire::raft_evt::{Kind, LeaderElected, VoteGranted, VoteReq};
use crate::wire::{CompEvt, LsmEvt, RaftEvt, SlotHeatEvt, SwimEvt, VizEvent, WalEvt, viz_event::Event};

/// Completes the events of one shard's engines: adds the time and the owner shard, and replaces the engines'
/// numbers for this node with its own number.
#[derive(Clone)]
pub struct EngineEvents {
    publisher: Arc<Publisher>,
    owner_shard: Option<u32>,
    /// Hashes of the node's name, and of the name under which it is a member of the shard's Raft group.
    own_hashes: [u32; 2],
    counts: Option<Arc<Mutex<Counts>>>,
}

impl EngineEvents {
    pub fn new(publisher: Arc<Publisher>, owner_shard: Option<u32>) -> Self {
        let name = &publisher.node().name;
        let raft_name = owner_shard.map_or_else(|| name.clone(), |shard| format!("{name}-shard{shard}"));
        let own_hashes = [node_number(name), node_number(&raft_name)];
        Self { publisher, owner_shard, own_hashes, counts: None }
    }

    /// As `new`, and the reads and writes of the shard are counted.
    pub fn with_counters(publisher: Arc<Publisher>, shard: u32) -> Self {
        let counts = Some(publisher.shared.counts.of(shard));
        Self { counts, ..Self::new(publisher, Some(shard)) }
    }

    /// The counter of the operation that the labels of a metric name, if it is counted.
    #[doc(hidden)]
    pub fn operation_counter(&self, labels: &[(&str, &str)]) -> Option<OperationCounter> {
        OperationCounter::for_labels(self.counts.as_ref()?, labels)
    }

    pub fn emit(&self, mut event: Option<Event>) {
        let own = self.publisher.node().number;
        let owner_shard = match &mut event {
            // Always about the engine's own node, whatever number it has there: in the WAL of a Raft log it is 0.
            Some(
                Event::Wal(WalEvt { node, .. })
                | Event::Compaction(CompEvt { node, .. })
                | Event::Lsm(LsmEvt { node, .. })
                | Event::SlotHeat(SlotHeatEvt { node, .. }),
            ) => {
                *node = own;
                self.owner_shard
            }
            // These may be about another node, whose number is left as it is.
            Some(
                Event::Swim(SwimEvt { node, .. })
                | Event::Raft(RaftEvt {
                    kind:
                        Some(
                            Kind::LeaderElected(LeaderElected { node })
                            | Kind::VoteReq(VoteReq { from_node: node })
                            | Kind::VoteGranted(VoteGranted { from_node: node }),
                        ),
                    ..
                }),
            ) => {
                if self.own_hashes.contains(node) {
                    *node = own;
                }
                None
            }
            _ => None,
        };
        self.publisher.emit(VizEvent { ts_ms: now_ms(), owner_shard, event });
    }
}
