/**
 * The rows of a list of events, from answers of `/api/history` and from the stream. Repeated events are one row. Pure.
 */
import { describe } from "../text/describe.js";
import { listText } from "../text/names.js";
import { formatCount } from "../text/numbers.js";
import { sortedBy } from "./lists.js";
import { placedEvents } from "./store.js";

/** The user can scroll through this many rows. Older events are requested when the user goes to an earlier time. */
const MAX_ROWS = 300;
/** A repeat that comes later than this after the last one is a row of its own. */
const REPEAT_WITHIN_MS = 10_000;
/** This many messages of the stream are kept, which is at least 10 s of them. An answer may be older than they are. */
const MAX_RECENT = 200;
/** More voters are counted, not named. */
const MAX_NAMED_VOTERS = 3;

export class EventList {
  /** The rows, the newest first. Each is the result of `describe` with `at` and `count`, or has `isGap`. */
  rows;
  /** By the key of `describe`, the newest row. */
  #byKey;
  /** The last messages of the stream. They are added again when an answer replaces the rows. */
  #recent;
  /** The batches of the last answer, and the end of its newest batch or gap. */
  #answered;
  #answeredTo;

  /** @param {(node: number, publisher?: number) => string} nameOf */
  constructor(nameOf) {
    this.nameOf = nameOf;
    this.clear();
  }

  clear() {
    this.rows = [];
    this.#byKey = new Map();
    this.#recent = [];
    this.#answered = [];
    this.#answeredTo = 0;
  }

  /** Replace the rows by an answer of `/api/history`. If it `isLive`, newer events of the stream are kept. */
  replace({ batches, gaps }, isLive) {
    const recent = isLive ? this.#recent : [];
    this.clear();
    // That the log starts somewhere is not worth a row.
    const shownGaps = gaps.filter((gap) => gap.reason !== "trimmed");
    const messages = [...shownGaps, ...batches.map((batch) => ({ data: batch }))];
    // In the order of the stream, so that gaps with events between them stay separate rows.
    for (const message of sortedBy(messages, endOf)) this.#addMessage(message);
    this.#answered = batches;
    this.#answeredTo = Math.max(batches.at(-1)?.window_end ?? 0, gaps.at(-1)?.to_ms ?? 0);
    for (const message of recent) this.receive(message);
  }

  /** Add a batch or a gap of the stream, except what the last answer had. */
  receive(message) {
    const end = endOf(message);
    // A gap without an end can't be compared with an answer.
    if (end) {
      if (end <= this.#answeredTo) return;
      this.#recent.push(message);
      if (this.#recent.length > MAX_RECENT) this.#recent.shift();
    }
    this.#addMessage(message);
  }

  #addMessage(message) {
    if (message.data) this.#addBatch(message);
    else this.#addGap(message);
  }

  /** Under a budget, the message says how many events were `sent`, `of` how many. */
  #addBatch({ data: batch, sent, of }) {
    // A batch can have several windows, of which the answer had the first ones.
    const overlap = this.#answered.filter((answered) => answered.window_end > batch.window_start);
    const known = new Set(placedEvents(overlap).map(({ event }) => JSON.stringify(event)));
    for (const { event, at } of placedEvents([batch])) {
      if (!known.has(JSON.stringify(event))) this.add(event, at);
    }
    if (of > sent) this.#addOmitted(of - sent, batch.window_end);
  }

  #addGap({ from_ms: from, to_ms: to, events }) {
    this.#addOmitted(events, to ?? from);
  }

  /** Add an event that arrived at `at`, as a new row or as a repeat of an existing one. */
  add(event, at) {
    const described = { ...describe(event, this.nameOf), event };
    const before = this.#byKey.get(described.key);
    if (before && at - before.at <= REPEAT_WITHIN_MS) {
      this.rows.splice(this.rows.indexOf(before), 1);
      const repeat = { at: Math.max(at, before.at), count: before.count + 1 };
      this.#insert(Object.assign(before, described, repeat, voteFields(event, before.voters, this.nameOf)));
      return;
    }
    const row = { ...described, at, count: 1, ...voteFields(event, [], this.nameOf) };
    this.#byKey.set(described.key, row);
    this.#insert(row);
  }

  /**
   * Some events are missing here. Neighbouring gaps are one row.
   * @param {?number} count of events; null: not known
   */
  #addOmitted(count, at) {
    if (!this.rows[0]?.isGap) {
      this.#insert({ isGap: true, at, count: 1, omitted: count, text: gapText(count), value: "" });
      return;
    }
    const [newest] = this.rows;
    const all = count === null || newest.omitted === null ? null : newest.omitted + count;
    Object.assign(newest, { at: Math.max(at, newest.at), omitted: all, text: gapText(all) });
  }

  /** Describe all rows again after the names of nodes have changed. */
  updateNames() {
    for (const row of this.rows) {
      if (row.isGap) continue;
      Object.assign(row, describe(row.event, this.nameOf));
      if (row.voters) row.text = grantedBy(row.voters, row.event, this.nameOf);
    }
  }

  /** The rows not after `until`, at most `count`. */
  shown(until, count) {
    const first = this.rows.findIndex((row) => row.at <= until);
    return first < 0 ? [] : this.rows.slice(first, first + count);
  }

  /** Insert a row by its time. If the list is then too long, drop the oldest row. */
  #insert(row) {
    let index = 0;
    while (index < this.rows.length && this.rows[index].at > row.at) index++;
    this.rows.splice(index, 0, row);
    if (this.rows.length <= MAX_ROWS) return;
    const removed = this.rows.pop();
    if (this.#byKey.get(removed.key) === removed) this.#byKey.delete(removed.key);
  }
}

/** When the batch or the gap of a message ends, in ms. */
const endOf = (message) => (message.data ? message.data.window_end : message.to_ms);

function gapText(count) {
  if (count === null) return "Some events are missing.";
  return count === 1 ? "1 event was left out." : `${formatCount(count)} events were left out.`;
}

/** The fields that make one row of all votes for a candidate; none for other events. */
function voteFields(event, earlierVoters, nameOf) {
  const { data } = event.event;
  if (data.kind?.kind !== "VoteGranted") return {};
  const voters = [...new Set([...earlierVoters, data.kind.from])];
  return { voters, text: grantedBy(voters, event, nameOf), count: 1 };
}

function grantedBy(voters, event, nameOf) {
  let names = `${voters.length} nodes`;
  if (voters.length <= MAX_NAMED_VOTERS) names = listText(voters.map((node) => nameOf(node)));
  const verb = voters.length > 1 ? "vote for" : "votes for";
  return `${names} ${verb} ${nameOf(event.node)}`;
}
