//! The class of each kind of event, and the key of each transition.
//!
//! Generated from `vizd/events/catalogue.py`; do not edit. To update it, run `python tools/generate.py`.

use crate::event::Class;
use crate::wire::{viz_event::Event, *};

/// A newer transition replaces an older one with the same key.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub(crate) enum Key {
    WalCorruptionTruncated(u32, Option<u32>),
    RaftLeadership(u32),
    SwimMembership(u32),
    ShardMove(u32),
    WatchRole(u32, Option<u32>),
    WatchPeer(u32),
    WatchLocated(u32),
}

/// An event without a kind is a log event: the daemon rejects it and reports the reason.
pub(crate) fn class_of(event: &VizEvent) -> Class {
    match &event.event {
        Some(Event::Wal(wal)) => match &wal.kind {
            Some(wal_evt::Kind::SegmentRoll(_)) => Class::Log,
            Some(wal_evt::Kind::Fsync(_)) => Class::Gauge,
            Some(wal_evt::Kind::CorruptionTruncated(_)) => {
                Class::Transition(Key::WalCorruptionTruncated(wal.node, event.owner_shard))
            }
            Some(wal_evt::Kind::SegmentGc(_)) => Class::Log,
            None => Class::Log,
        },
        Some(Event::Compaction(compaction)) => match &compaction.kind {
            Some(comp_evt::Kind::Scheduled(_)) => Class::Phase,
            Some(comp_evt::Kind::Start(_)) => Class::Phase,
            Some(comp_evt::Kind::Progress(_)) => Class::Phase,
            Some(comp_evt::Kind::Finish(_)) => Class::Phase,
            Some(comp_evt::Kind::BanditSelection(_)) => Class::Gauge,
            Some(comp_evt::Kind::BanditReward(_)) => Class::Gauge,
            Some(comp_evt::Kind::GuardRebalance(_)) => Class::Log,
            None => Class::Log,
        },
        Some(Event::Lsm(lsm)) => match &lsm.kind {
            Some(lsm_evt::Kind::FlushTriggered(_)) => Class::Log,
            Some(lsm_evt::Kind::FlushStart(_)) => Class::Phase,
            Some(lsm_evt::Kind::FlushComplete(_)) => Class::Phase,
            Some(lsm_evt::Kind::L0Stall(_)) => Class::Phase,
            Some(lsm_evt::Kind::L0AdmissionStart(_)) => Class::Log,
            Some(lsm_evt::Kind::L0AdmissionComplete(_)) => Class::Log,
            Some(lsm_evt::Kind::GuardAdjustment(_)) => Class::Phase,
            Some(lsm_evt::Kind::WritePressureUpdate(_)) => Class::Gauge,
            Some(lsm_evt::Kind::DiskProbe(_)) => Class::Phase,
            Some(lsm_evt::Kind::DiskProbePending(_)) => Class::Phase,
            Some(lsm_evt::Kind::DiskProbeFailed(_)) => Class::Phase,
            Some(lsm_evt::Kind::Operations(_)) => Class::Gauge,
            Some(lsm_evt::Kind::WritesOverdue(_)) => Class::Phase,
            None => Class::Log,
        },
        Some(Event::Raft(raft)) => match &raft.kind {
            Some(raft_evt::Kind::VoteReq(_)) => Class::Log,
            Some(raft_evt::Kind::VoteGranted(_)) => Class::Log,
            Some(raft_evt::Kind::LeaderElected(_)) => Class::Transition(Key::RaftLeadership(raft.shard)),
            Some(raft_evt::Kind::StepDown(_)) => Class::Transition(Key::RaftLeadership(raft.shard)),
            None => Class::Log,
        },
        Some(Event::Swim(swim)) => match swim.kind() {
            SwimKind::Alive => Class::Transition(Key::SwimMembership(swim.node)),
            SwimKind::Suspect => Class::Transition(Key::SwimMembership(swim.node)),
            SwimKind::Confirm => Class::Transition(Key::SwimMembership(swim.node)),
            SwimKind::Leave => Class::Transition(Key::SwimMembership(swim.node)),
            SwimKind::Unspecified => Class::Log,
        },
        Some(Event::Shard(shard)) => match shard.kind() {
            ShardKind::Plan => Class::Transition(Key::ShardMove(shard.shard)),
            ShardKind::SnapshotStart => Class::Transition(Key::ShardMove(shard.shard)),
            ShardKind::SnapshotDone => Class::Transition(Key::ShardMove(shard.shard)),
            ShardKind::Cutover => Class::Transition(Key::ShardMove(shard.shard)),
            ShardKind::Unspecified => Class::Log,
        },
        Some(Event::Cache(_)) => Class::Gauge,
        Some(Event::SlotHeat(_)) => Class::Gauge,
        Some(Event::Requests(_)) => Class::Gauge,
        Some(Event::Watch(watch)) => match &watch.kind {
            Some(watch_evt::Kind::Leads(_)) => Class::Transition(Key::WatchRole(watch.node, event.owner_shard)),
            Some(watch_evt::Kind::Follows(_)) => Class::Transition(Key::WatchRole(watch.node, event.owner_shard)),
            Some(watch_evt::Kind::Position(_)) => Class::Gauge,
            Some(watch_evt::Kind::Peer(_)) => Class::Transition(Key::WatchPeer(watch.node)),
            Some(watch_evt::Kind::Trouble(_)) => Class::Phase,
            Some(watch_evt::Kind::TroubleOver(_)) => Class::Phase,
            Some(watch_evt::Kind::Located(_)) => Class::Transition(Key::WatchLocated(watch.node)),
            None => Class::Log,
        },
        None => Class::Log,
    }
}
