/**
 * Tells the data of the daemon from what a proxy sends in its place, such as a sign-in page or a notice in JSON. These
 * can have the status 200 too, and a proxy can change any header, so the content decides. Pure.
 */

/** By path, a field that each successful answer of the daemon has. */
const FIELDS = {
  "api/availability": "days",
  "api/cluster": "statuses",
  "api/coverage": "nodes",
  "api/history": "batches",
  "api/incidents": "incidents",
  "api/insight": "thresholds",
  "api/notifications": "notifications",
  "api/ok-to-stop": "answer",
  "api/reachability": "sides",
  "api/shards": "shards",
  "api/silences": "silences",
  "api/spares": "no_spare",
  "api/state": "events",
  "api/stats": "publishers",
  "api/storage": "spans",
  "api/storage/fsyncs": "nodes",
  "api/storage/heat": "shards",
  "api/timeline": "counts",
  health: "status",
};

/** How each incident file begins, and each report. */
const FILE_START = "norikvIN";
const REPORT_START = "# ";

export const isIncidentFile = async (blob) => (await blob.slice(0, FILE_START.length).text()) === FILE_START;

export const isReport = (text) => text.startsWith(REPORT_START);

/** Whether `isFromDaemon` knows the answers of `path`. It does not know the paths of single incidents. */
export const canCheck = (path) => Object.hasOwn(FIELDS, path);

/** Whether `answer`, which is any JSON value, is the daemon's answer to a request for `path`. */
export const isFromDaemon = (path, answer) => answer?.[FIELDS[path]] !== undefined;
