/**
 * One shard in the story: who has led it over the whole buffer, its replicas, moves, hottest keys, and what delays its
 * writes.
 */
import { Storage } from "../data/storage.js";
import { placed } from "../data/store.js";
import { Latest } from "../net/api.js";
import { paintWrites } from "../shards/history.js";
import { writesText } from "../shards/label.js";
import { formatDuration, formatExactDuration, formatMinute, formatPercent, formatTenths } from "../text/numbers.js";
import { element, panelHeading, part, pool, rebuild, setHidden, setStyle, setText } from "../ui/dom.js";
import { hatch, prepare } from "../ui/draw.js";
import { theme } from "../ui/theme.js";
import { EventList } from "./events.js";

const BAR = 20;
const MAX_LINES = 14;
const MAX_SLOTS = 3;
const MAX_EVENTS = 2_000;
const PERCENT = 100;
const MINUTE_MS = 60_000;
/** Below it, keys are not hot. */
const HOT = 0.5;
/** These events are in the history of its leaders. */
const LEADERSHIP = new Set(["LeaderElected", "StepDown"]);
const REFRESH_MS = 3_000;

export class ShardStory {
  #history = new Latest();
  #state = new Latest();
  #asked = { key: "", at: -Infinity };
  #events = [];
  #storage;

  constructor(page) {
    this.page = page;
    this.heading = panelHeading(page);
    this.leaders = part("Leaders");
    this.bar = this.leaders.body.appendChild(element("div", "bar", [element("canvas", "", undefined, { "aria-hidden": "true" }), element("p", "bar-names")]));
    this.ends = this.leaders.body.appendChild(element("p", "ends", [element("span"), element("span")]));
    this.lines = this.leaders.body.appendChild(element("ol", "rows"));
    this.storage = part("Storage of its leader");
    this.node = element("div", "", [this.heading, this.leaders, this.storage].map((each) => each.node));
    this.node.dataset.part = "shard";
  }

  draw(model) {
    const { page } = this;
    const id = page.selection.shard;
    const shard = model.shards.find((each) => each.id === id);
    const name = (node) => model.byNode.get(node)?.label ?? `node ${node}`;
    setText(this.heading.title, `Shard ${id}`);
    const replicas = shard?.replicas.length ? `Replicas: ${shard.replicas.map(name).join(", ")}.` : "";
    setText(this.heading.second, shard ? [writesText(shard), leaderText(shard, model.at, name), replicas].filter(Boolean).join(" ") : "The log has nothing about this shard.");
    this.#request(id, shard?.leader);
    this.#drawBar(model, id);
    this.#drawLines(model.at, id, name);
    this.#drawStorage(model);
  }

  #drawBar(model, id) {
    const { page } = this;
    const [canvas, names] = this.bar.children;
    const width = Math.max(50, this.bar.clientWidth);
    const [from, to] = page.bufferRange();
    const scale = (at) => ((at - from) / (to - from)) * width;
    const context = prepare(canvas, width, BAR);
    setText(this.leaders.note, `last ${Math.round((to - from) / MINUTE_MS)} min`);
    hatch(context, 0, 0, width, BAR, theme.line2, 7);
    const labels = [];
    const history = page.store.clusterHistory.shards.get(id);
    history?.leaders.between(from, page.knownUntil(), (begin, end, { leader }) => {
      const [x, right] = [scale(begin), Math.max(scale(end), scale(begin) + 3)];
      if (typeof leader !== "number") return;
      context.fillStyle = theme.fill;
      context.fillRect(x, 0, right - x - 1, BAR);
      const node = model.byNode.get(leader);
      if (node && right - x > 56) labels.push([x, node.label, right - x - 10]);
    });
    paintWrites(context, history?.writes, [from, page.knownUntil()], scale, 0, BAR);
    if (!page.time.isLive) {
      context.fillStyle = theme.text;
      context.fillRect(Math.round(scale(model.at)) - 1, 0, 2, BAR);
    }
    const spans = pool(names, labels.length, () => element("span"));
    labels.forEach(([x, text, room], index) => {
      setText(spans[index], text);
      setStyle(spans[index], "left", `${x + 6}px`);
      setStyle(spans[index], "maxWidth", `${room}px`);
    });
    setText(this.ends.children[0], formatMinute(from));
    setText(this.ends.children[1], formatMinute(to));
  }

  #drawLines(at, id, name) {
    const all = [...otherEvents(this.#events, name), ...leaderChanges(this.page.store.clusterHistory, id, name)];
    const shown = all.filter((each) => each.at <= at).sort((one, other) => other.at - one.at).slice(0, MAX_LINES);
    const lines = pool(this.lines, shown.length, () => element("li", "", [element("time"), element("span", "text"), element("span")]));
    shown.forEach((each, index) => {
      setText(lines[index].children[0], formatTenths(each.at));
      setText(lines[index].children[1], each.text);
      setText(lines[index].children[2], each.value);
    });
  }

  #drawStorage(model) {
    const storage = this.#storage;
    setHidden(this.storage.node, !storage);
    if (!storage) return;
    const node = model.byNode.get(storage.node);
    setText(this.storage.note, node?.label ?? "");
    const rows = [];
    for (const { level, since, pct } of storage.runningCompactions(model.at)) rows.push([`compaction of level ${level}, writes may wait`, `${pct === undefined ? "" : `${formatPercent(pct)}, `}${formatDuration(Math.max(0, model.at - since))}`]);
    for (const { level, slot, heat } of storage.hottest(MAX_SLOTS)) if (heat >= HOT) rows.push([`hot keys: level ${level}, slot ${slot}`, formatPercent(heat * PERCENT)]);
    if (!rows.length) rows.push(["no compaction runs, and no keys are hot", ""]);
    rebuild(this.storage.body, rows, () => rows.map(([text, value]) => element("p", "change", [element("span", "", text), element("b", "value", value)])));
  }

  async #request(id, leader) {
    const { page } = this;
    const { time } = page;
    const key = `${id}/${leader}/${time.instant ?? "live"}`;
    const now = performance.now();
    if (key === this.#asked.key && (!time.isLive || now - this.#asked.at < REFRESH_MS)) return;
    if (!this.#asked.key.startsWith(`${id}/`)) [this.#events, this.#storage] = [[], undefined];
    this.#asked = { key, at: now };
    const [from, to] = page.bufferRange();
    const hasLeader = typeof leader === "number";
    const [history, state] = await Promise.all([
      this.#history.ask("api/history", { types: "raft,shard", shards: id, from: Math.floor(from), to: Math.ceil(to), limit: MAX_EVENTS }),
      hasLeader && this.#state.ask("api/state", { at: time.isLive ? undefined : Math.round(time.instant), nodes: leader, types: "compaction,heat" }),
    ]);
    if (key !== this.#asked.key) return;
    if (history) this.#events = history.batches.flatMap((each) => each.events.map((event) => ({ event, at: placed(event.ts, each.window_start, each.window_end) })));
    if (state) {
      this.#storage = new Storage(leader, time.instant);
      for (const event of state.events) if (event.shard === id) this.#storage.fold(event, event.ts);
    } else if (!hasLeader) this.#storage = undefined;
    page.changed();
  }
}

function leaderText({ leader, term, since, candidates }, at, name) {
  const age = formatDuration(Math.max(0, at - since));
  if (leader === null) return `No leader for ${age}${candidates ? `, ${candidates} ${candidates > 1 ? "candidates" : "candidate"}` : ""}.${term === null ? "" : ` Term ${term}.`}`;
  return leader === undefined ? "Its leader is not known." : `Led by ${name(leader)} for ${age}, term ${term}.`;
}

/** Votes and moves. Votes for one candidate are one row. */
function otherEvents(events, name) {
  const list = new EventList(name);
  for (const { event, at } of events) {
    const kind = event.event.data.kind?.kind ?? event.event.data.kind;
    if (!LEADERSHIP.has(kind)) list.add(event, at);
  }
  return list.rows.map(({ at, text, value }) => ({ at, text, value }));
}

/** What happened to the last leader, by the reason of the daemon. */
const REASONS = { restarted: "restarted", disconnected: "disconnected", dead: "went away", left: "left", "stepped-down": "stepped down" };

/** Who led, why that ended, and for how long there was no leader. */
function leaderChanges(clusterHistory, id, name) {
  const { times, values } = clusterHistory.shards.get(id)?.leaders ?? { times: [], values: [] };
  return values.map(({ leader, why, before, term }, index) => {
    const at = times[index];
    const value = term === null ? "" : `term ${term}`;
    const who = before === undefined ? "its leader" : name(before);
    if (typeof leader !== "number") return { at, value, text: `${leader === null ? "no leader" : "leader not known"}${why in REASONS ? `: ${who} ${REASONS[why]}` : ""}` };
    const isAfterNone = index > 0 && values[index - 1].leader === null;
    return { at, value, text: `${name(leader)} elected${isAfterNone ? `, after ${formatExactDuration(at - times[index - 1])}` : ""}` };
  });
}
