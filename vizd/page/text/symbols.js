/**
 * Generated from the rules in `vizd/insight/rules/`; do not edit. To update it, run `python tools/generate.py`.
 *
 * The symbol of each rule, for the incidents that it causes. The symbols are in `index.html`.
 */
export const SYMBOLS = {
  "two-leaders": "noleader",
  "term-back": "noleader",
  "shard-without-majority": "noleader",
  "shard-without-leader": "noleader",
  "shard-at-risk": "noleader",
  "election-storm": "suspect",
  "cutover-without-snapshot": "noleader",
  "node-dead": "dead",
  "node-suspected": "suspect",
  "swim-flapping": "suspect",
  "restart-loop": "dead",
  "two-processes": "suspect",
  "node-silent": "nodata",
  "cluster-silent": "nodata",
  "node-lossy": "limit",
  "clock-skew": "limit",
  "daemon-late": "nodata",
  "stall-without-compaction": "limit",
  "write-pressure": "limit",
  "fsync-stopped": "limit",
  "fsync-slow": "limit",
  "compaction-unfinished": "limit",
  "compaction-failing": "limit",
  "writes-failing": "limit",
  "requests-failing": "limit",
  "watch-failing": "nodata",
};
