//! The `Meter` to which NoriKV's engines report, kind by kind.

/// Defines `VizMeter`, which implements the `Meter` of the crate `nori_observe`; the argument is that crate's path.
///
/// ```no_run
/// # use norikv_vizd_stand_ins::nori_observe;
/// # struct Config { node_id: String, data_dir: std::path::PathBuf }
/// # async fn node(config: Config, voters: u32, shard_id: u32) -> Result<(), Box<dyn std::error::Error>> {
/// use std::{sync::Arc, time::Duration};
///
/// use norikv_vizd_publisher::{Node, Publisher, nori_meter};
///
/// nori_meter!(nori_observe);
///
/// let node = Node::named(&config.node_id, env!("CARGO_PKG_VERSION")).with_voters(voters);
/// let publisher = Publisher::start("http://127.0.0.1:9091".parse()?, None, node, 100_000);
/// publisher.on_rejected(|rejection| eprintln!("norikv-vizd: {rejection}"));
/// let publisher = Arc::new(publisher);
///
/// // When the data directory exists.
/// publisher.probe_disk(&config.data_dir)?;
///
/// // For each shard: the meter of its engines.
/// let meter = Arc::new(VizMeter::with_counters(&publisher, shard_id));
///
/// // At the end of the process.
/// publisher.close(Duration::from_secs(5)).await;
/// # let _: Arc<dyn nori_observe::Meter> = meter;
/// # Ok(()) }
/// ```
///
/// `with_counters` also publishes the reads and writes that `lsm_ops_total` and `lsm_op_latency_ms` count.
/// `VizMeter::new` does not, and takes `None` for what belongs to no shard. All other counters, gauges and histograms
/// go to the `NoopMeter`. A kind that is new in nori-observe does not compile until it is here.
#[macro_export]
macro_rules! nori_meter {
    ($($observe:ident)::+) => {
        /// Sends the events of NoriKV's engines to norikv-vizd.
        #[derive(Clone)]
        pub struct VizMeter($crate::EngineEvents);

        #[allow(dead_code)] // A node needs only one of the two.
        impl VizMeter {
            /// For the engines of `shard`; `None` for what belongs to no shard.
            pub fn new(
                publisher: &::std::sync::Arc<$crate::Publisher>,
                shard: impl ::std::convert::Into<::std::option::Option<u32>>,
            ) -> Self {
                Self($crate::EngineEvents::new(publisher.clone(), shard.into()))
            }

            /// As `new`, and it also reports the reads and writes of `shard`, and writes that do not end.
            pub fn with_counters(publisher: &::std::sync::Arc<$crate::Publisher>, shard: u32) -> Self {
                Self($crate::EngineEvents::with_counters(publisher.clone(), shard))
            }
        }

        const _: () = {
            use ::std::{boxed::Box, convert::From, option::Option::{self, None, Some}};
            use $($observe)::+ as nori;
            use $crate::wire::{self, comp_evt, lsm_evt, raft_evt, viz_event::Event, wal_evt};

            type Labels = &'static [(&'static str, &'static str)];

            struct Operation($crate::OperationCounter);

            impl nori::Counter for Operation {
                // A batch adds the number of its keys, but ends only once. So it counts as one write.
                fn inc(&self, _keys: u64) {
                    self.0.begin();
                }
            }

            impl nori::Histogram for Operation {
                fn observe(&self, duration_ms: f64) {
                    self.0.end(duration_ms);
                }
            }

            impl nori::Meter for VizMeter {
                fn counter(&self, name: &'static str, labels: Labels) -> Box<dyn nori::Counter> {
                    match self.0.operation_counter(labels) {
                        Some(counter) if name == "lsm_ops_total" => Box::new(Operation(counter)),
                        _ => nori::Meter::counter(&nori::NoopMeter, name, labels),
                    }
                }
                fn gauge(&self, name: &'static str, labels: Labels) -> Box<dyn nori::Gauge> {
                    nori::Meter::gauge(&nori::NoopMeter, name, labels)
                }
                fn histo(
                    &self,
                    name: &'static str,
                    buckets: &'static [f64],
                    labels: Labels,
                ) -> Box<dyn nori::Histogram> {
                    match self.0.operation_counter(labels) {
                        Some(counter) if name == "lsm_op_latency_ms" => Box::new(Operation(counter)),
                        _ => nori::Meter::histo(&nori::NoopMeter, name, buckets, labels),
                    }
                }
                fn emit(&self, event: nori::VizEvent) {
                    self.0.emit(translate(event));
                }
            }

            fn translate(event: nori::VizEvent) -> Option<Event> {
                #[allow(unreachable_patterns)]
                Some(match event {
                    nori::VizEvent::Wal(event) => Event::Wal(wal(event)),
                    nori::VizEvent::Compaction(event) => Event::Compaction(compaction(event)),
                    nori::VizEvent::Lsm(event) => Event::Lsm(lsm(event)),
                    nori::VizEvent::Raft(event) => Event::Raft(raft(event)),
                    nori::VizEvent::Swim(event) => Event::Swim(swim(event)),
                    nori::VizEvent::Shard(event) => Event::Shard(shard(event)),
                    nori::VizEvent::Cache(nori::CacheEvt { name, hit_ratio }) => {
                        Event::Cache(wire::CacheEvt { name: From::from(name), hit_ratio })
                    }
                    nori::VizEvent::SlotHeat(nori::SlotHeatEvt { node, level, slot, heat, k }) => {
                        Event::SlotHeat(wire::SlotHeatEvt { node, level: level as u32, slot, heat, k: k as u32 })
                    }
                    // A type that is newer than this macro. The daemon rejects it, so the loss is reported.
                    _ => return None,
                })
            }

            fn wal(nori::WalEvt { node, seg, kind }: nori::WalEvt) -> wire::WalEvt {
                use wal_evt::Kind;
                let kind = match kind {
                    nori::WalKind::SegmentRoll { bytes } => Kind::SegmentRoll(wal_evt::SegmentRoll { bytes }),
                    nori::WalKind::Fsync { ms } => Kind::Fsync(wal_evt::Fsync { ms }),
                    nori::WalKind::CorruptionTruncated => {
                        Kind::CorruptionTruncated(wal_evt::CorruptionTruncated {})
                    }
                    nori::WalKind::SegmentGc => Kind::SegmentGc(wal_evt::SegmentGc {}),
                };
                wire::WalEvt { node, seg, kind: Some(kind) }
            }

            fn compaction(nori::CompEvt { node, level, kind }: nori::CompEvt) -> wire::CompEvt {
                use comp_evt::Kind;
                let kind = match kind {
                    nori::CompKind::Scheduled => Kind::Scheduled(comp_evt::Scheduled {}),
                    nori::CompKind::Start => Kind::Start(comp_evt::Start {}),
                    nori::CompKind::Progress { pct } => Kind::Progress(comp_evt::Progress { pct: pct as u32 }),
                    nori::CompKind::Finish { in_bytes, out_bytes } => {
                        Kind::Finish(comp_evt::Finish { in_bytes, out_bytes })
                    }
                    nori::CompKind::BanditSelection { slot_id, explored, ucb_score, avg_reward, selection_count } => {
                        Kind::BanditSelection(comp_evt::BanditSelection {
                            slot_id,
                            explored,
                            ucb_score,
                            avg_reward,
                            selection_count,
                        })
                    }
                    nori::CompKind::BanditReward { slot_id, reward, bytes_written, heat_score } => {
                        Kind::BanditReward(comp_evt::BanditReward { slot_id, reward, bytes_written, heat_score })
                    }
                    nori::CompKind::GuardRebalance {
                        old_guard_count,
                        new_guard_count,
                        total_files,
                        imbalance_ratio,
                    } => Kind::GuardRebalance(comp_evt::GuardRebalance {
                        old_guard_count: old_guard_count as u64,
                        new_guard_count: new_guard_count as u64,
                        total_files: total_files as u64,
                        imbalance_ratio,
                    }),
                };
                wire::CompEvt { node, level: level as u32, kind: Some(kind) }
            }

            fn lsm(nori::LsmEvt { node, kind }: nori::LsmEvt) -> wire::LsmEvt {
                use lsm_evt::Kind;
                let kind = match kind {
                    nori::LsmKind::FlushTriggered { reason, memtable_bytes } => {
                        let reason = match reason {
                            nori::FlushReason::MemtableSize => wire::FlushReason::MemtableSize,
                            nori::FlushReason::WalAge => wire::FlushReason::WalAge,
                            nori::FlushReason::Manual => wire::FlushReason::Manual,
                        };
                        let memtable_bytes = memtable_bytes as u64;
                        Kind::FlushTriggered(lsm_evt::FlushTriggered { reason: reason as i32, memtable_bytes })
                    }
                    nori::LsmKind::FlushStart { seqno_min, seqno_max } => {
                        Kind::FlushStart(lsm_evt::FlushStart { seqno_min, seqno_max })
                    }
                    nori::LsmKind::FlushComplete { file_number, bytes, entries } => {
                        Kind::FlushComplete(lsm_evt::FlushComplete { file_number, bytes, entries: entries as u64 })
                    }
                    nori::LsmKind::L0Stall { file_count, threshold } => {
                        Kind::L0Stall(lsm_evt::L0Stall { file_count: file_count as u64, threshold: threshold as u64 })
                    }
                    nori::LsmKind::L0AdmissionStart { file_number } => {
                        Kind::L0AdmissionStart(lsm_evt::L0AdmissionStart { file_number })
                    }
                    nori::LsmKind::L0AdmissionComplete { file_number, target_slot } => {
                        Kind::L0AdmissionComplete(lsm_evt::L0AdmissionComplete { file_number, target_slot })
                    }
                    nori::LsmKind::GuardAdjustment { level, new_guard_count } => {
                        let (level, new_guard_count) = (level as u32, new_guard_count as u64);
                        Kind::GuardAdjustment(lsm_evt::GuardAdjustment { level, new_guard_count })
                    }
                    nori::LsmKind::WritePressureUpdate { ratio, high, threshold } => {
                        Kind::WritePressureUpdate(lsm_evt::WritePressureUpdate { ratio, high, threshold })
                    }
                };
                wire::LsmEvt { node, kind: Some(kind) }
            }

            fn raft(nori::RaftEvt { shard, term, kind }: nori::RaftEvt) -> wire::RaftEvt {
                use raft_evt::Kind;
                let kind = match kind {
                    nori::RaftKind::VoteReq { from } => Kind::VoteReq(raft_evt::VoteReq { from_node: from }),
                    nori::RaftKind::VoteGranted { from } => {
                        Kind::VoteGranted(raft_evt::VoteGranted { from_node: from })
                    }
                    nori::RaftKind::LeaderElected { node } => Kind::LeaderElected(raft_evt::LeaderElected { node }),
                    nori::RaftKind::StepDown => Kind::StepDown(raft_evt::StepDown {}),
                };
                wire::RaftEvt { shard, term, kind: Some(kind) }
            }

            fn swim(nori::SwimEvt { node, kind }: nori::SwimEvt) -> wire::SwimEvt {
                let kind = match kind {
                    nori::SwimKind::Alive => wire::SwimKind::Alive,
                    nori::SwimKind::Suspect => wire::SwimKind::Suspect,
                    nori::SwimKind::Confirm => wire::SwimKind::Confirm,
                    nori::SwimKind::Leave => wire::SwimKind::Leave,
                };
                wire::SwimEvt { node, kind: kind as i32 }
            }

            fn shard(nori::ShardEvt { shard, kind }: nori::ShardEvt) -> wire::ShardEvt {
                let kind = match kind {
                    nori::ShardKind::Plan => wire::ShardKind::Plan,
                    nori::ShardKind::SnapshotStart => wire::ShardKind::SnapshotStart,
                    nori::ShardKind::SnapshotDone => wire::ShardKind::SnapshotDone,
                    nori::ShardKind::Cutover => wire::ShardKind::Cutover,
                };
                wire::ShardEvt { shard, kind: kind as i32 }
            }
        };
    };
}
