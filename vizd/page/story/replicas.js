/** A part of the story of a shard: each of its replicas, with what can delay the writes to it. */
import { lookWithFault } from "../data/model.js";
import { Storage } from "../data/storage.js";
import { Latest, Refresh } from "../net/requests.js";
import { formatCount, formatDuration, formatMs, formatPercent } from "../text/numbers.js";
import { element, part, rebuild, setHidden, setText } from "../ui/dom.js";

const REFRESH_MS = 3_000;
/** The number of hot slots that are named for a replica. */
const MAX_SLOTS = 1;
/** From this heat on, a slot counts as hot. */
const HOT = 0.5;
const NOTHING_LOADED = { id: undefined, events: [], replicas: [], spanMs: NaN };

export class Replicas {
  #stateRequest = new Latest("hot keys");
  #measuresRequest = new Latest("replicas");
  #refresh = new Refresh(REFRESH_MS, this.#stateRequest, this.#measuresRequest);
  /** Of the shard `id` at `at`: the storage `events` in the state, and its `replicas`, as measured during `spanMs`. */
  #loaded = NOTHING_LOADED;

  constructor(/** @type {Page} */ page, parent) {
    this.page = page;
    this.part = part(parent, "Replicas");
  }

  /** `shard` is undefined if the log has nothing about it, or while its verdict is loading. */
  draw(/** @type {Model} */ model, shard) {
    const { selection, time } = this.page;
    if (this.#loaded.id !== selection.shard) this.#loaded = NOTHING_LOADED;
    this.#refresh.runIfDue(() => this.#request(selection.shard), selection.shard, time);
    // After an error, the values of the other request stay.
    if (this.#refresh.isBehind && this.#loaded.at !== time.atParameter) this.#loaded = NOTHING_LOADED;

    const { spanMs } = this.#loaded;
    const nodes = this.page.nodeLabels.inOrder(replicasOf(shard));
    const rows = nodes.map((node) => this.#describe(model, shard, node));
    const hasWatched = nodes.some((node) => model.byNode.get(node)?.isWatched);
    const note = spanMs && !hasWatched ? `last ${formatDuration(spanMs)}` : "";
    setHidden(this.part.root, !rows.length);
    setText(this.part.note, note);
    rebuild(this.part.body, rows, () => rows.map(replicaRow));
  }

  #describe(/** @type {Model} */ { byNode, name }, shard, node) {
    const known = byNode.get(node);
    const look = known && lookWithFault(known);
    const title = node === shard.leader ? `${name(node)}, leader` : name(node);
    if (!look?.sendsData || known.isWatched) return { title, look, lines: [] };
    const { events, replicas } = this.#loaded;
    const storage = new Storage(node);
    for (const event of events) {
      if (event.shard === shard.id) storage.fold(event);
    }
    const measured = replicas.find((replica) => replica.node === node) ?? {};
    return { title, look, lines: storageLines(measured, storage, this.page.store.fsyncLimitMs) };
  }

  async #request(id) {
    const query = { at: this.page.time.atParameter, shards: id };
    const [state, measures] = await Promise.all([
      this.#stateRequest.ask("api/state", { ...query, types: "heat" }),
      this.#measuresRequest.ask("api/shards", query),
    ]);
    // Both have ended, so a request that still waits is a newer one.
    const isSuperseded = this.#stateRequest.isWaiting;
    if (isSuperseded) return;
    // After an error, the values are shown as unknown.
    const replicas = measures?.shards[0]?.replicas ?? [];
    const spanMs = measures?.to_ms - measures?.from_ms;
    this.#loaded = { id, at: query.at, events: state?.events ?? [], replicas, spanMs };
    this.page.changed();
  }
}

/** The nodes that have a shard. If they are not known, at least its leader has it. */
function replicasOf(shard) {
  if (shard?.replicas.length) return shard.replicas;
  return typeof shard?.leader === "number" ? [shard.leader] : [];
}

/** `{name, value, isBad}` of what can delay the writes of one replica. */
function storageLines({ fsync_p99_ms: p99, stalls, pressure }, storage, fsyncLimitMs) {
  const lines = [];
  lines.push({ name: "fsync p99 of this shard", value: formatMs(p99), isBad: p99 > fsyncLimitMs });
  // One stall in the lanes can have hundreds of reports.
  if (stalls) lines.push({ name: "reports of write stalls", value: formatCount(stalls), isBad: true });
  if (typeof pressure === "number") {
    lines.push({ name: "highest write pressure", value: formatPercent(pressure * 100) });
  }
  for (const { level, slot, heat } of storage.hottest(MAX_SLOTS)) {
    const name = `latest hot keys: level ${level}, slot ${slot}`;
    if (heat >= HOT) lines.push({ name, value: formatPercent(heat * 100) });
  }
  return lines;
}

function replicaRow({ title, look, lines }) {
  const status = element(`span.value.${look?.colour ?? ""}`, look?.word);
  const heading = element("p.change", [element("b", title), status]);
  return element("div.of-replica", [heading, ...lines.map(storageRow)]);
}

function storageRow({ name, value, isBad }) {
  const valueName = isBad ? "b.value.amber" : "b.value";
  return element("p.change", [element("span", name), element(valueName, value)]);
}
