//! What a daemon shows of the events of NoriKV's engines.
#![cfg(feature = "nori-observe")]

mod daemon;

use std::sync::Arc;

use daemon::Daemon;
use norikv_vizd_publisher::{Node, node_number};
use norikv_vizd_stand_ins::nori_observe::{self, *};

norikv_vizd_publisher::nori_meter!(crate::nori_observe);

/// An event as an engine reports it, and what a dashboard receives after its publisher, node 1.
type Sample = (VizEvent, &'static str);

/// The number by which the engines know their node.
fn hashed() -> u32 {
    node_number("node-1")
}

fn wal() -> Vec<Sample> {
    // The WAL of a Raft log reports node 0.
    let event = |node, kind| VizEvent::Wal(WalEvt { node, seg: 7, kind });
    vec![
        (
            event(0, WalKind::SegmentRoll { bytes: u64::MAX }),
            r#"{"type":"Wal","data":{"node":1,"seg":7,"kind":{"kind":"SegmentRoll","bytes":18446744073709551615}}},"shard":3"#,
        ),
        (
            event(hashed(), WalKind::Fsync { ms: 4 }),
            r#"{"type":"Wal","data":{"node":1,"seg":7,"kind":{"kind":"Fsync","ms":4}}},"shard":3"#,
        ),
        (
            event(0, WalKind::CorruptionTruncated),
            r#"{"type":"Wal","data":{"node":1,"seg":7,"kind":{"kind":"CorruptionTruncated"}}},"shard":3"#,
        ),
        (
            event(0, WalKind::SegmentGc),
            r#"{"type":"Wal","data":{"node":1,"seg":7,"kind":{"kind":"SegmentGc"}}},"shard":3"#,
        ),
    ]
}

fn compaction() -> Vec<Sample> {
    let event = |kind| VizEvent::Compaction(CompEvt { node: hashed(), level: 2, kind });
    let selection = CompKind::BanditSelection {
        slot_id: 5,
        explored: true,
        ucb_score: f64::INFINITY,
        avg_reward: 0.5,
        selection_count: 0,
    };
    let reward = CompKind::BanditReward { slot_id: 5, reward: f64::NAN, bytes_written: 9, heat_score: 0.1 };
    let rebalance =
        CompKind::GuardRebalance { old_guard_count: 1, new_guard_count: 2, total_files: 3, imbalance_ratio: 1.5 };
    vec![
        (
            event(CompKind::Scheduled),
            r#"{"type":"Compaction","data":{"node":1,"level":2,"kind":{"kind":"Scheduled"}}},"shard":3"#,
        ),
        (
            event(CompKind::Start),
            r#"{"type":"Compaction","data":{"node":1,"level":2,"kind":{"kind":"Start"}}},"shard":3"#,
        ),
        (event(CompKind::Progress { pct: 50 }), r#""kind":{"kind":"Progress","pct":50}"#),
        (
            event(CompKind::Finish { in_bytes: 20, out_bytes: 10 }),
            r#""kind":{"kind":"Finish","in_bytes":20,"out_bytes":10}"#,
        ),
        (
            event(selection),
            r#""kind":{"kind":"BanditSelection","slot_id":5,"explored":true,"ucb_score":null,"avg_reward":0.5,"selection_count":0}"#,
        ),
        (
            event(reward),
            r#""kind":{"kind":"BanditReward","slot_id":5,"reward":null,"bytes_written":9,"heat_score":0.1}"#,
        ),
        (
            event(rebalance),
            r#""kind":{"kind":"GuardRebalance","old_guard_count":1,"new_guard_count":2,"total_files":3,"imbalance_ratio":1.5}"#,
        ),
    ]
}

fn lsm() -> Vec<Sample> {
    let event = |kind| VizEvent::Lsm(LsmEvt { node: hashed(), kind });
    let flush = |reason| event(LsmKind::FlushTriggered { reason, memtable_bytes: 8 });
    let pressure = LsmKind::WritePressureUpdate { ratio: 0.7, high: true, threshold: 0.5 };
    vec![
        (
            flush(FlushReason::MemtableSize),
            r#"{"type":"Lsm","data":{"node":1,"kind":{"kind":"FlushTriggered","reason":"MemtableSize","memtable_bytes":8}}},"shard":3"#,
        ),
        (flush(FlushReason::WalAge), r#""reason":"WalAge""#),
        (flush(FlushReason::Manual), r#""reason":"Manual""#),
        (
            event(LsmKind::FlushStart { seqno_min: 1, seqno_max: 2 }),
            r#""kind":{"kind":"FlushStart","seqno_min":1,"seqno_max":2}"#,
        ),
        (
            event(LsmKind::FlushComplete { file_number: 1, bytes: 2, entries: 3 }),
            r#""kind":{"kind":"FlushComplete","file_number":1,"bytes":2,"entries":3}"#,
        ),
        (
            event(LsmKind::L0Stall { file_count: 9, threshold: 8 }),
            r#""kind":{"kind":"L0Stall","file_count":9,"threshold":8}"#,
        ),
        (event(LsmKind::L0AdmissionStart { file_number: 1 }), r#""kind":{"kind":"L0AdmissionStart","file_number":1}"#),
        (
            event(LsmKind::L0AdmissionComplete { file_number: 1, target_slot: 2 }),
            r#""kind":{"kind":"L0AdmissionComplete","file_number":1,"target_slot":2}"#,
        ),
        (
            event(LsmKind::GuardAdjustment { level: 1, new_guard_count: 2 }),
            r#""kind":{"kind":"GuardAdjustment","level":1,"new_guard_count":2}"#,
        ),
        (event(pressure), r#""kind":{"kind":"WritePressureUpdate","ratio":0.7,"high":true,"threshold":0.5}"#),
    ]
}

fn raft() -> Vec<Sample> {
    let event = |kind| VizEvent::Raft(RaftEvt { shard: 3, term: 6, kind });
    vec![
        (
            event(RaftKind::VoteReq { from: 99 }),
            r#"{"type":"Raft","data":{"shard":3,"term":6,"kind":{"kind":"VoteReq","from":99}}}"#,
        ),
        (event(RaftKind::VoteGranted { from: 99 }), r#""kind":{"kind":"VoteGranted","from":99}"#),
        // Raft knows its node by the node's name and the shard.
        (
            event(RaftKind::LeaderElected { node: node_number("node-1-shard3") }),
            r#""kind":{"kind":"LeaderElected","node":1}"#,
        ),
        (event(RaftKind::StepDown), r#""kind":{"kind":"StepDown"}"#),
    ]
}

fn others() -> Vec<Sample> {
    let swim = |node, kind| VizEvent::Swim(SwimEvt { node, kind });
    let shard = |kind| VizEvent::Shard(ShardEvt { shard: 3, kind });
    let heat = SlotHeatEvt { node: hashed(), level: 1, slot: 2, heat: 0.3, k: 4 };
    vec![
        (swim(hashed(), SwimKind::Alive), r#"{"type":"Swim","data":{"node":1,"kind":"Alive"}}"#),
        (swim(99, SwimKind::Suspect), r#"{"type":"Swim","data":{"node":99,"kind":"Suspect"}}"#),
        (swim(99, SwimKind::Confirm), r#"{"type":"Swim","data":{"node":99,"kind":"Confirm"}}"#),
        (swim(99, SwimKind::Leave), r#"{"type":"Swim","data":{"node":99,"kind":"Leave"}}"#),
        (shard(ShardKind::Plan), r#"{"type":"Shard","data":{"shard":3,"kind":"Plan"}}"#),
        (shard(ShardKind::SnapshotStart), r#"{"type":"Shard","data":{"shard":3,"kind":"SnapshotStart"}}"#),
        (shard(ShardKind::SnapshotDone), r#"{"type":"Shard","data":{"shard":3,"kind":"SnapshotDone"}}"#),
        (shard(ShardKind::Cutover), r#"{"type":"Shard","data":{"shard":3,"kind":"Cutover"}}"#),
        (
            VizEvent::Cache(CacheEvt { name: "block", hit_ratio: 0.9 }),
            r#"{"type":"Cache","data":{"name":"block","hit_ratio":0.9}}"#,
        ),
        (
            VizEvent::SlotHeat(heat),
            r#"{"type":"SlotHeat","data":{"node":1,"level":1,"slot":2,"heat":0.3,"k":4}},"shard":3"#,
        ),
    ]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs twistd with norikv-vizd in the PATH"]
async fn every_kind_arrives_with_the_nodes_own_number_and_the_owner_shard() {
    let daemon = Daemon::start(0);
    let publisher = Arc::new(daemon.publisher(Node { number: 1, name: "node-1".into(), version: "0.4.2".into() }));
    let meter: Arc<dyn Meter> = Arc::new(VizMeter::new(&publisher, 3));
    let (events, expected): (Vec<_>, Vec<_>) =
        [wal(), compaction(), lsm(), raft(), others()].into_iter().flatten().unzip();
    events.into_iter().for_each(|event| meter.emit(event));
    assert!(publisher.close(daemon::TIMEOUT).await, "{:?}", publisher.stats());

    let history = daemon.wait_for("/api/history", "SlotHeat");
    for each in expected {
        assert!(history.contains(each), "{each} is not in {history}");
    }
    assert_eq!(publisher.stats().rejected, 0, "{:?}", publisher.stats());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs twistd with norikv-vizd in the PATH"]
async fn an_event_of_a_type_that_is_newer_than_the_crate_is_rejected_by_name() {
    let daemon = Daemon::start(0);
    let publisher = Arc::new(daemon.publisher(Node::named("node-1", "0.4.2")));
    VizMeter::new(&publisher, None).emit(VizEvent::Newer);
    assert!(publisher.close(daemon::TIMEOUT).await);
    let last_rejection = publisher.stats().last_rejection.unwrap();
    assert!(last_rejection.starts_with("seq 1, event: "), "{last_rejection}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs twistd with norikv-vizd in the PATH"]
async fn only_a_meter_with_counters_reports_operations() {
    let daemon = Daemon::start(0);
    let publisher = Arc::new(daemon.publisher(Node::named("node-1", "")));
    // As the engine does it. An operation that fails does not end.
    let operate = |meter: VizMeter, labels, keys, succeeds| {
        meter.counter("lsm_ops_total", labels).inc(keys);
        if succeeds {
            meter.histo("lsm_op_latency_ms", &[], labels).observe(0.0);
        }
    };
    let counting = |shard| VizMeter::with_counters(&publisher, shard);
    operate(VizMeter::new(&publisher, 0), &[("op", "put")], 1, false);
    counting(0).counter("another_total", &[("op", "put")]).inc(1);
    operate(counting(1), &[("op", "get")], 1, true);
    operate(counting(2), &[("op", "delete")], 1, true);
    operate(counting(3), &[("op", "write_batch")], 20, true);
    operate(counting(4), &[("op", "put")], 1, false);

    let history = daemon.wait_for("/api/history", r#"{"kind":"WritesOverdue","count":1}}},"shard":4"#);
    let expected = [
        (r#""shard":0"#, 0),
        (r#""reads_begun":1,"#, 1),
        (r#""reads_ended":1,"#, 1),
        (r#""writes_begun":1,"#, 3),
        (r#""writes_ended":1}"#, 2),
        ("WritesOverdue", 1),
    ];
    for (text, count) in expected {
        assert_eq!(history.matches(text).count(), count, "{text} in {history}");
    }
}
