/**
 * Generated from `vizd/events/catalogue.py`; do not edit. To update it, run `python tools/generate.py`.
 *
 * `subjectShard` is the field with the shard that the events are about; it is empty if they are about a node.
 * The texts of a type are by kind: a text, and the most important value if there is one. Each is a list of strings and
 * fields; a field is the name of its format in `describe.js`, followed by the names of one or two values.
 */
export const EVENT_TYPES = {
  Wal: { label: "Wal", subjectShard: "", texts: {
    "SegmentRoll": [["segment rolled"], [["bytes", "bytes"]]],
    "Fsync": [["fsync"], [["ms", "ms"]]],
    "CorruptionTruncated": [["tail cut after a crash"]],
    "SegmentGc": [["segment removed"]],
  } },
  Compaction: { label: "Comp", subjectShard: "", texts: {
    "Scheduled": [[["levels", "level"], " queued"]],
    "Start": [[["levels", "level"], " started"]],
    "Progress": [[["levels", "level"], " ", ["percent", "pct"]]],
    "Finish": [[["levels", "level"], " done"], [["bytes_change", "in_bytes", "out_bytes"]]],
    "BanditSelection": [["L", ["plain", "level"], " selects slot ", ["plain", "slot_id"]]],
    "BanditReward": [["L", ["plain", "level"], " slot ", ["plain", "slot_id"], " reward"], [["ratio", "reward"]]],
    "GuardRebalance": [["L", ["plain", "level"], " guards"], [["change", "old_guard_count", "new_guard_count"]]],
  } },
  Lsm: { label: "Lsm", subjectShard: "", texts: {
    "FlushTriggered": [["flush requested"], [["reason", "reason"]]],
    "FlushStart": [["flush started"]],
    "FlushComplete": [["flush done"], [["bytes", "bytes"]]],
    "L0Stall": [["L0 stall, ", ["plain", "file_count"], " files"]],
    "L0AdmissionStart": [["L0 admission started"]],
    "L0AdmissionComplete": [["L0 file in slot ", ["plain", "target_slot"]]],
    "GuardAdjustment": [["L", ["plain", "level"], " has ", ["plain", "new_guard_count"], " guards"]],
    "WritePressureUpdate": [["pressure ", ["ratio", "ratio"]]],
    "DiskProbe": [["disk probe, ", ["bytes", "free_bytes"], " of ", ["bytes", "total_bytes"], " free"], [["ms", "ms"]]],
    "DiskProbePending": [["disk probe waits for"], [["ms", "ms"]]],
    "DiskProbeFailed": [["disk probe failed: ", ["plain", "error"]]],
    "Operations": [["begun: reads ", ["plain", "reads_begun"], ", writes ", ["plain", "writes_begun"]]],
    "WritesOverdue": [["writes not ended after 5 s"], [["plain", "count"]]],
  } },
  Raft: { label: "Raft", subjectShard: "shard", texts: {
    "VoteReq": [[["node", "from"], " asks for votes"], ["term ", ["plain", "term"]]],
    "VoteGranted": [[["node", "from"], " votes for ", ["node", "publisher"]], ["term ", ["plain", "term"]]],
    "LeaderElected": [[["node", "node", "publisher"], " elected"], ["term ", ["plain", "term"]]],
    "StepDown": [[["node", "publisher"], " steps down"], ["term ", ["plain", "term"]]],
  } },
  Swim: { label: "Swim", subjectShard: "", texts: {
    "Alive": [["alive"]],
    "Suspect": [["suspect"]],
    "Confirm": [["confirmed dead"]],
    "Leave": [["left"]],
  } },
  Shard: { label: "Shard", subjectShard: "shard", texts: {
    "Plan": [["move planned"]],
    "SnapshotStart": [["snapshot started"]],
    "SnapshotDone": [["snapshot done"]],
    "Cutover": [["cut over"]],
  } },
  Cache: { label: "Cache", subjectShard: "", texts: {
    "": [[["plain", "name"], " cache"], [["ratio", "hit_ratio"], " hit"]],
  } },
  SlotHeat: { label: "Heat", subjectShard: "", texts: {
    "": [["L", ["plain", "level"], " slot ", ["plain", "slot"], " heat"], [["ratio", "heat"]]],
  } },
  Requests: { label: "Req", subjectShard: "", texts: {
    "": [["requests: ", ["plain", "succeeded"], " succeeded, ", ["plain", "not_leader"], " not leader"], [["plain", "failed"], " failed"]],
  } },
  Watch: { label: "Watch", subjectShard: "", texts: {
    "Leads": [["seen as leader"]],
    "Follows": [["seen open, not leader"]],
    "Position": [["commit index ", ["plain", "commit_index"]], ["term ", ["plain", "term"]]],
    "Peer": [["listed as a member by ", ["node", "publisher"]]],
    "Trouble": [[["plain", "address"], " ", ["plain", "reason"]]],
    "TroubleOver": [[["plain", "address"], " can be watched"]],
    "Located": [["watched at ", ["plain", "address"]]],
  } },
};

export const REASON_TEXTS = {"MemtableSize": "memtable full", "WalAge": "WAL old", "Manual": "manual"};
export const NODE_VERSIONS = {"simulator": "simulated", "replay": "replayed"};
