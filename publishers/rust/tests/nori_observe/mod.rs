// The interface of NoriKV's crate nori-observe, for the tests of `nori_meter!`: that crate is not published.

pub trait Counter: Send + Sync {
    fn inc(&self, value: u64);
}
pub trait Gauge {}
pub trait Histogram: Send + Sync {
    fn observe(&self, value: f64);
}

type Labels = &'static [(&'static str, &'static str)];

pub trait Meter: Send + Sync + 'static {
    fn counter(&self, name: &'static str, labels: Labels) -> Box<dyn Counter>;
    fn gauge(&self, name: &'static str, labels: Labels) -> Box<dyn Gauge>;
    fn histo(&self, name: &'static str, buckets: &'static [f64], labels: Labels) -> Box<dyn Histogram>;
    fn emit(&self, event: VizEvent);
}

pub struct NoopMeter;

struct Noop;
impl Counter for Noop {
    fn inc(&self, _: u64) {}
}
impl Gauge for Noop {}
impl Histogram for Noop {
    fn observe(&self, _: f64) {}
}

impl Meter for NoopMeter {
    fn counter(&self, _: &'static str, _: Labels) -> Box<dyn Counter> {
        Box::new(Noop)
    }
    fn gauge(&self, _: &'static str, _: Labels) -> Box<dyn Gauge> {
        Box::new(Noop)
    }
    fn histo(&self, _: &'static str, _: &'static [f64], _: Labels) -> Box<dyn Histogram> {
        Box::new(Noop)
    }
    fn emit(&self, _: VizEvent) {}
}

pub enum VizEvent {
    Wal(WalEvt),
    Compaction(CompEvt),
    Lsm(LsmEvt),
    Raft(RaftEvt),
    Swim(SwimEvt),
    Shard(ShardEvt),
    Cache(CacheEvt),
    SlotHeat(SlotHeatEvt),
    /// A type that is newer than the macro.
    Newer,
}

pub struct WalEvt {
    pub node: u32,
    pub seg: u64,
    pub kind: WalKind,
}

pub enum WalKind {
    SegmentRoll { bytes: u64 },
    Fsync { ms: u32 },
    CorruptionTruncated,
    SegmentGc,
}

pub struct CompEvt {
    pub node: u32,
    pub level: u8,
    pub kind: CompKind,
}

pub enum CompKind {
    Scheduled,
    Start,
    Progress { pct: u8 },
    Finish { in_bytes: u64, out_bytes: u64 },
    BanditSelection { slot_id: u32, explored: bool, ucb_score: f64, avg_reward: f64, selection_count: u64 },
    BanditReward { slot_id: u32, reward: f64, bytes_written: u64, heat_score: f32 },
    GuardRebalance { old_guard_count: usize, new_guard_count: usize, total_files: usize, imbalance_ratio: f64 },
}

pub struct LsmEvt {
    pub node: u32,
    pub kind: LsmKind,
}

pub enum LsmKind {
    FlushTriggered { reason: FlushReason, memtable_bytes: usize },
    FlushStart { seqno_min: u64, seqno_max: u64 },
    FlushComplete { file_number: u64, bytes: u64, entries: usize },
    L0Stall { file_count: usize, threshold: usize },
    L0AdmissionStart { file_number: u64 },
    L0AdmissionComplete { file_number: u64, target_slot: u32 },
    GuardAdjustment { level: u8, new_guard_count: usize },
    WritePressureUpdate { ratio: f32, high: bool, threshold: f32 },
}

pub enum FlushReason {
    MemtableSize,
    WalAge,
    Manual,
}

pub struct RaftEvt {
    pub shard: u32,
    pub term: u64,
    pub kind: RaftKind,
}

pub enum RaftKind {
    VoteReq { from: u32 },
    VoteGranted { from: u32 },
    LeaderElected { node: u32 },
    StepDown,
}

pub struct SwimEvt {
    pub node: u32,
    pub kind: SwimKind,
}

pub enum SwimKind {
    Alive,
    Suspect,
    Confirm,
    Leave,
}

pub struct ShardEvt {
    pub shard: u32,
    pub kind: ShardKind,
}

pub enum ShardKind {
    Plan,
    SnapshotStart,
    SnapshotDone,
    Cutover,
}

pub struct CacheEvt {
    pub name: &'static str,
    pub hit_ratio: f32,
}

pub struct SlotHeatEvt {
    pub node: u32,
    pub level: u8,
    pub slot: u32,
    pub heat: f32,
    pub k: u8,
}
