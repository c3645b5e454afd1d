/**
 * Generated from `vizd/events/catalogue.py`; do not edit. To update it, run `python tools/generate.py`.
 *
 * Of a type: `countName` is its name in counts. `subjectShard` is the field with the shard that its events are about;
 * it is empty if they are about a node.
 *
 * Of a kind: `text`, and after a `separator` the most important `value`, are lists of strings and fields. A field is
 * the name of its format in `describe.js`, followed by the names of one or two values. `subject` is the field with the
 * node that filters select the event by; without one, it is the publisher. `topic` is a further word that finds
 * the kind. False flags are left out.
 */
export const EVENT_TYPES = {
  Wal: { label: "Wal", title: "Write-ahead log", countName: "wal", subjectShard: "", kinds: {
    "SegmentRoll": { text: ["segment rolled"], separator: ", ", value: [["bytes", "bytes"]], subject: "node", isOfEngine: true },
    "Fsync": { text: ["fsync"], separator: " ", value: [["ms", "ms"]], subject: "node", isOfEngine: true, isGauge: true },
    "CorruptionTruncated": { text: ["tail cut after a crash"], subject: "node", isOfEngine: true, isWarning: true },
    "SegmentGc": { text: ["segment removed"], subject: "node", isOfEngine: true },
  } },
  Compaction: { label: "Comp", title: "Compaction", countName: "compaction", subjectShard: "", kinds: {
    "Scheduled": { text: [["levels", "level"], " queued"], subject: "node", isOfEngine: true },
    "Start": { text: [["levels", "level"], " started"], subject: "node", isOfEngine: true },
    "Progress": { text: [["levels", "level"], " ", ["percent", "pct"]], subject: "node", isOfEngine: true },
    "Finish": { text: [["levels", "level"], " done"], separator: ", ", value: [["bytes_change", "in_bytes", "out_bytes"]], subject: "node", isOfEngine: true },
    "BanditSelection": { text: ["L", ["plain", "level"], " selects slot ", ["plain", "slot_id"]], subject: "node", isOfEngine: true, isGauge: true },
    "BanditReward": { text: ["L", ["plain", "level"], " slot ", ["plain", "slot_id"], " reward"], separator: " ", value: [["ratio", "reward"]], subject: "node", isOfEngine: true, isGauge: true },
    "GuardRebalance": { text: ["L", ["plain", "level"], " guards"], separator: ", ", value: [["change", "old_guard_count", "new_guard_count"]], subject: "node", isOfEngine: true },
  } },
  Lsm: { label: "Lsm", title: "LSM tree", countName: "lsm", subjectShard: "", kinds: {
    "FlushTriggered": { text: ["flush requested"], separator: ": ", value: [["reason", "reason"]], subject: "node", isOfEngine: true },
    "FlushStart": { text: ["flush started"], subject: "node", isOfEngine: true },
    "FlushComplete": { text: ["flush done"], separator: ", ", value: [["bytes", "bytes"]], subject: "node", isOfEngine: true },
    "L0Stall": { text: ["L0 stall, ", ["plain", "file_count"], " files"], subject: "node", isOfEngine: true, isWarning: true },
    "L0AdmissionStart": { text: ["L0 admission started"], subject: "node", isOfEngine: true },
    "L0AdmissionComplete": { text: ["L0 file in slot ", ["plain", "target_slot"]], subject: "node", isOfEngine: true },
    "GuardAdjustment": { text: ["L", ["plain", "level"], " has ", ["plain", "new_guard_count"], " guards"], subject: "node", isOfEngine: true },
    "WritePressureUpdate": { text: ["pressure ", ["ratio", "ratio"]], subject: "node", isOfEngine: true, isGauge: true },
    "DiskProbe": { text: ["disk probe, ", ["space", "free_bytes", "total_bytes"]], separator: ", ", value: [["ms", "ms"]], subject: "node", isOfEngine: true, hasNoShard: true },
    "DiskProbePending": { text: ["disk probe waits for"], separator: " ", value: [["ms", "ms"]], subject: "node", isOfEngine: true, hasNoShard: true },
    "DiskProbeFailed": { text: ["disk probe failed: ", ["plain", "error"]], subject: "node", isOfEngine: true, hasNoShard: true },
    "Operations": { text: ["begun: reads ", ["plain", "reads_begun"], ", writes ", ["plain", "writes_begun"]], subject: "node", isOfEngine: true, isGauge: true },
    "WritesOverdue": { text: ["writes not ended after 5 s"], separator: ": ", value: [["plain", "count"]], subject: "node", isOfEngine: true },
  } },
  Raft: { label: "Raft", title: "Raft", countName: "raft", subjectShard: "shard", kinds: {
    "VoteReq": { text: [["node", "from"], " asks for votes"], separator: ", ", value: ["term ", ["plain", "term"]], topic: "election", subject: "from" },
    "VoteGranted": { text: [["node", "from"], " votes for ", ["node", "publisher"]], separator: ", ", value: ["term ", ["plain", "term"]], topic: "election", subject: "from" },
    "LeaderElected": { text: [["node", "node", "publisher"], " elected"], separator: ", ", value: ["term ", ["plain", "term"]], topic: "election", subject: "node" },
    "StepDown": { text: [["node", "publisher"], " steps down"], separator: ", ", value: ["term ", ["plain", "term"]] },
  } },
  Swim: { label: "Swim", title: "Membership", countName: "swim", subjectShard: "", kinds: {
    "Alive": { text: ["alive"], subject: "node", hasNoShard: true },
    "Suspect": { text: ["suspect"], subject: "node", isWarning: true, hasNoShard: true },
    "Confirm": { text: ["confirmed dead"], topic: "death died", subject: "node", isWarning: true, hasNoShard: true },
    "Leave": { text: ["left"], subject: "node", hasNoShard: true },
  } },
  Shard: { label: "Shard", title: "Shard moves", countName: "shard", subjectShard: "shard", kinds: {
    "Plan": { text: ["move planned"] },
    "SnapshotStart": { text: ["snapshot started"] },
    "SnapshotDone": { text: ["snapshot done"] },
    "Cutover": { text: ["cut over"] },
  } },
  Cache: { label: "Cache", title: "Cache", countName: "cache", subjectShard: "", kinds: {
    "": { text: [["plain", "name"], " cache"], separator: ", ", value: [["ratio", "hit_ratio"], " hit"], isGauge: true, hasNoShard: true },
  } },
  SlotHeat: { label: "Heat", title: "Key heat", countName: "heat", subjectShard: "", kinds: {
    "": { text: ["L", ["plain", "level"], " slot ", ["plain", "slot"], " heat"], separator: " ", value: [["ratio", "heat"]], subject: "node", isOfEngine: true, isGauge: true },
  } },
  Requests: { label: "Req", title: "Request counts", countName: "requests", subjectShard: "", kinds: {
    "": { text: ["requests: ", ["plain", "succeeded"], " succeeded, ", ["plain", "not_leader"], " not leader"], separator: ", ", value: [["plain", "failed"], " failed"], subject: "node", isGauge: true, hasNoShard: true },
  } },
  Watch: { label: "Watch", title: "Watcher", countName: "watch", subjectShard: "", kinds: {
    "Leads": { text: ["seen as leader"], subject: "node", isOfEngine: true },
    "Follows": { text: ["seen open, not leader"], subject: "node", isOfEngine: true },
    "Position": { text: ["commit index ", ["plain", "commit_index"]], separator: ", ", value: ["term ", ["plain", "term"]], subject: "node", isOfEngine: true, isGauge: true },
    "Peer": { text: ["listed as a member by ", ["node", "publisher"]], subject: "node", isOfEngine: true, hasNoShard: true },
    "Trouble": { text: [["plain", "address"], " ", ["plain", "reason"]], subject: "node", isOfEngine: true, hasNoShard: true },
    "TroubleOver": { text: [["plain", "address"], " can be watched"], subject: "node", isOfEngine: true, hasNoShard: true },
    "Located": { text: ["watched at ", ["plain", "address"]], subject: "node", isOfEngine: true, hasNoShard: true },
  } },
};

export const REASON_TEXTS = {"MemtableSize": "memtable full", "WalAge": "WAL old", "Manual": "manual"};
export const NODE_VERSIONS = {"simulator": "simulated", "replay": "replayed"};
