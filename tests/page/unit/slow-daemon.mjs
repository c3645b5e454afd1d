/** Replaces the browser's `fetch` and `WebSocket` by a log whose answers and messages wait until a test delivers them. */
import { elected, stall } from "./daemon-data.mjs";

export const FROM_MS = 1_765_000_000_000;
const WINDOW_MS = 50;
const EVENTS_PER_WINDOW = 5;

/** An event of the log: rarely a stall, and otherwise an election or an fsync. No two are equal. */
function eventOf(number) {
  const node = 1 + (number % 3);
  if (number % 701 === 0) return stall(node, number);
  if (number % 4) return elected(number % 7, number, node);
  return { node, shard: 0, event: { type: "Wal", data: { node, seg: 1, kind: { kind: "Fsync", ms: number } } } };
}

export const kindOf = ({ event }) => `${event.type}.${event.data.kind.kind}`;

/** A function that returns a batch with only the events that pass the `types` and `nodes` of a request. */
function filterOf(parameters) {
  const [types, nodes] = ["types", "nodes"].map((name) => parameters.get(name)?.split(",") ?? []);
  const included = types.filter((name) => !name.startsWith("-"));
  const passes = (event) => {
    const names = [event.event.type, kindOf(event)];
    if (nodes.length && !nodes.includes(String(event.node))) return false;
    if (names.some((name) => types.includes(`-${name}`))) return false;
    return !included.length || names.some((name) => included.includes(name));
  };
  return (batch) => ({ ...batch, events: batch.events.filter(passes) });
}

export class SlowDaemon {
  batches = [];
  /** For each request that waits, a function that delivers its answer. */
  answers = [];
  /** The newest stream: its `socket`, its `filter`, and the `messages` that wait. */
  stream;

  constructor(windows) {
    while (this.batches.length < windows) this.addWindow();
    const daemon = this;
    globalThis.document = { baseURI: "http://127.0.0.1/" };
    globalThis.fetch = (url) => {
      const answer = this.#history(url.searchParams);
      return new Promise((resolve) => this.answers.push(() => resolve(Response.json(answer))));
    };
    globalThis.WebSocket = function (url) {
      daemon.stream = { socket: this, filter: filterOf(url.searchParams), messages: [{ type: "connected" }] };
    };
  }

  get now() {
    return FROM_MS + this.batches.length * WINDOW_MS;
  }

  addWindow() {
    const start = this.now;
    const first = this.batches.length * EVENTS_PER_WINDOW;
    const events = Array.from({ length: EVENTS_PER_WINDOW }, (_, index) => ({
      ...eventOf(first + index),
      ts: start + index,
    }));
    const batch = { window_start: start, window_end: start + WINDOW_MS, events };
    this.batches.push(batch);
    this.stream?.messages.push({ type: "batch", data: this.stream.filter(batch) });
  }

  deliverMessages() {
    const { socket, messages = [] } = this.stream ?? {};
    for (const message of messages.splice(0)) socket.onmessage?.({ data: JSON.stringify(message) });
  }

  #history(parameters) {
    const [from, to, last, limit] = ["from", "to", "last", "limit"].map((name) => Number(parameters.get(name)));
    const inRange = this.batches.filter(({ window_start: start }) => start >= from && start < (to || Infinity));
    const rest = inRange.map(filterOf(parameters)).filter((batch) => batch.events.length);
    const batches = [];
    for (let count = 0; rest.length && count < (last || limit); count += batches.at(-1).events.length) {
      batches.push(last ? rest.pop() : rest.shift());
    }
    if (last) batches.reverse();
    const next_to = last && rest.length ? batches[0].window_start : null;
    const next_from = limit && rest.length ? rest[0].window_start : null;
    return { batches, gaps: [], next_to, next_from, log_from_ms: FROM_MS };
  }
}
