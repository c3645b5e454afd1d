/** One shard in the story: its status, its replicas, and a line for each of its newest elections, votes and moves. */
import { FORGOTTEN, OMITTED } from "../data/cluster-history.js";
import { sortedBy } from "../data/lists.js";
import { mergedLines } from "../data/merged-events.js";
import { placedEvents } from "../data/store.js";
import { Latest, Refresh } from "../net/requests.js";
import { writesText } from "../shards/label.js";
import { formatTenths } from "../text/clocks.js";
import { fieldsOf } from "../text/describe.js";
import { MINUTE_MS, formatDuration, formatExactDuration, plural } from "../text/numbers.js";
import { add, createEventRow, element, panelHeading, part, setText, setTexts, showEach } from "../ui/dom.js";
import { Replicas } from "./replicas.js";

/** The table of events has the older lines. */
const MAX_LINES = 14;
/** The limit for one answer with events. */
const MAX_EVENTS = 2_000;
/** These events get no line, because `leaderChanges` reports them. */
const LEADERSHIP = new Set(["LeaderElected", "StepDown"]);
/** An election that is reported within this time is listed at the time of its status, in the order of the statuses. */
const LATE_MS = 2_000;
const REFRESH_MS = 3_000;
/** In the past, the events of this further time are loaded, so that the lines follow playback and dragging at once. */
const PAST_AHEAD_MS = MINUTE_MS;

export class ShardStory {
  #latest = new Latest("votes");
  #laterRequest = new Latest("votes");
  #refresh = new Refresh(REFRESH_MS, this.#latest, this.#laterRequest);
  /** The shard that is shown, and its Raft and Shard events around the shown time; undefined: not loaded. */
  #id;
  #events;

  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.root = element("div");
    this.heading = panelHeading(this.root, page, { hasEvents: true });
    this.replicas = new Replicas(page, this.root);
    this.leaders = part(this.root, "Leaders and stalls");
    this.lines = add(this.leaders.body, "ol.rows");
  }

  draw(/** @type {Model} */ model) {
    const { page } = this;
    const id = page.selection.shard;
    if (id !== this.#id) this.#events = undefined;
    this.#id = id;
    this.#refresh.runIfDue(() => this.#request(id), id, page.time);

    const shard = model.shards.find((candidate) => candidate.id === id);
    setText(this.heading.title, `Shard ${id}`);
    if (page.lacksVerdicts || (!shard && !page.knowsMembers)) setText(this.heading.second, page.loadingText);
    else if (shard) setText(this.heading.second, page.asOf + statusText(shard, model, page.store.clusterHistory));
    else setText(this.heading.second, "The log has nothing about this shard.");
    const hasAllLines = this.#events && page.knowsMembers && page.store.writePressure.isLoaded;
    setText(this.leaders.note, hasAllLines ? "" : page.loadingWord);
    this.#drawLines(model.at, id, model.name);
    this.replicas.draw(model, page.lacksVerdicts ? undefined : shard);
  }

  #drawLines(at, id, name) {
    // Later events are left out first: they would merge with earlier rows, or displace them.
    const events = this.#events?.filter((event) => event.at <= at) ?? [];
    const { store } = this.page;
    const all = [
      ...otherEvents(events, name, this.page.nodeLabels),
      // Sorting keeps the order of lines with the same time, so the newest must come first here too.
      ...leaderChanges(store.clusterHistory, id, name).reverse(),
      ...stalls(store, id, name, at),
    ];
    const newestFirst = sortedBy(all, (row) => -row.at).filter((row) => row.at <= at);
    showEach(this.lines, newestFirst.slice(0, MAX_LINES), createEventRow, (line, row) => {
      setTexts(line, formatTenths(row.at), row.text, row.value);
    });
  }

  async #request(id) {
    const { page } = this;
    const { isLive, at, now } = page.time;
    const query = { types: "raft,shard", shards: id };
    // The daemon would wait for an end in the near future, so a range that reaches the present has no end.
    const end = isLive ? undefined : Math.ceil(at);
    // Its answer would be about another shard or time.
    if (this.#laterRequest.isWaiting) this.#laterRequest.cancel();
    const before = await this.#latest.ask("api/history", { ...query, to: end, last: MAX_EVENTS });
    if (!before) return;
    // Later events have a request of their own, so that many of them cannot displace those before the shown time.
    const laterEnd = end + PAST_AHEAD_MS;
    const laterQuery = { ...query, from: end, to: laterEnd < now ? laterEnd : undefined, limit: MAX_EVENTS };
    const after = isLive ? { batches: [] } : await this.#laterRequest.ask("api/history", laterQuery);
    if (!after) return;
    this.#events = placedEvents([...before.batches, ...after.batches]);
    page.changed();
  }
}

/** Whether a leader was only found in office: it is watched, and no change of the leader was seen. */
const wasSeenOnly = (clusterHistory, leader, hasChanged) => !hasChanged && clusterHistory.names.get(leader)?.watched;

function statusText(shard, /** @type {Model} */ model, clusterHistory) {
  const sentences = [writesText(shard), shard.problem, leaderText(shard, model, clusterHistory)];
  return sentences.filter(Boolean).join(" ");
}

export function leaderText({ leader, term, since, mayBeOlder, candidates, changedAt }, { at, name }, clusterHistory) {
  if (leader === undefined) return "Its leader is not known.";
  const isLowerBound = mayBeOlder || wasSeenOnly(clusterHistory, leader, changedAt !== undefined);
  const age = `${isLowerBound ? "at least " : ""}${formatDuration(at - since)}`;
  if (leader === null) {
    const running = candidates ? `, ${candidates} ${plural(candidates, "candidate")}` : "";
    const sentence = `No leader for ${age}${running}.`;
    return term === null ? sentence : `${sentence} Term ${term}.`;
  }
  const inTerm = term === null ? "" : `, term ${term}`;
  return `Led by ${name(leader)} for ${age}${inTerm}.`;
}

/** Votes and moves. Votes for one candidate are one row. */
function otherEvents(events, name, /** @type {NodeLabels} */ nodeLabels) {
  const others = events.filter(({ event }) => !LEADERSHIP.has(fieldsOf(event).kind));
  return mergedLines(others, name, (nodes) => nodeLabels.inOrder(nodes));
}

/** The times up to `now` in which the shard had the verdict `stalled`, or one of its engines stalled. */
function stalls({ clusterHistory, writePressure }, id, name, now) {
  const rows = [];
  const addRow = (at, end, text) => rows.push({ at, text, value: formatExactDuration(Math.min(end, now) - at) });
  clusterHistory.shards.get(id)?.writes.between(0, now, (from, to, { reason }) => {
    if (reason === "stalled") addRow(from, to, "the shard stalled");
  });
  for (const { shard, node, from_ms, until_ms } of writePressure.stalls) {
    if (shard === id) addRow(from_ms, until_ms, `write stall on ${name(node)}`);
  }
  return rows;
}

/** What happened to the last leader, by the reason of the daemon. */
const REASONS = {
  restarted: "restarted",
  disconnected: "disconnected",
  dead: "went away",
  left: "left",
  "stepped-down": "stepped down",
};

/** Who led, why that ended, and for how long there was no leader. The times of the lines never decrease. */
export function leaderChanges(clusterHistory, id, name) {
  const { times, values } = clusterHistory.shards.get(id)?.leaders ?? { times: [], values: [] };
  // An election can be moved to an earlier time, but only to one after that of the previous line.
  const lineTimes = [...times];
  return values.flatMap(({ leader, why, before, term, since, mayBeOlder }, index) => {
    const at = times[index];
    if (why === FORGOTTEN) return { at, value: "", text: "no longer reported" };
    if (why === OMITTED) return times[index + 1] === at ? [] : { at, value: "", text: "next changes not loaded" };
    // After an omission, the daemon repeats the status. That is no change.
    if (values[index - 1]?.why === OMITTED) return [];
    const value = term === null ? "" : `term ${term}`;
    const who = before === undefined ? "its leader" : name(before);
    const isUnobserved = why === "disconnected" && clusterHistory.isInterrupted(before, at);
    const ofLeader = why in REASONS ? `: ${who} ${REASONS[why]}` : "";
    const reason = isUnobserved ? ": monitoring was interrupted" : ofLeader;
    if (leader === null) return { at, value, text: `no leader${reason}` };
    if (leader === undefined) return { at, value, text: `leader not known${reason}` };
    const followsNoLeader = values[index - 1]?.leader === null;
    const after = (end) => (followsNoLeader ? `, after ${formatExactDuration(end - times[index - 1])}` : "");
    if (why === "returned") return { at, value, text: `${name(leader)} seen as leader again${after(at)}` };
    // An election can be much older than its status, as when a node reports it after a restart of the daemon.
    const isLate = at - since > LATE_MS;
    const wouldBreakOrder = isLate && index > 0 && since <= lineTimes[index - 1];
    if (mayBeOlder || wouldBreakOrder || wasSeenOnly(clusterHistory, leader, before !== undefined)) {
      return { at, value, text: `${name(leader)} seen as leader${after(at)}` };
    }
    const electedAt = isLate ? since : at;
    lineTimes[index] = electedAt;
    return { at: electedAt, value, text: `${name(leader)} elected${after(electedAt)}` };
  });
}
