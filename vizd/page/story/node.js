/** One node in the story, or two side by side: its requests, its disk, its storage and its incidents. */
import { lasts } from "../data/incidents.js";
import { mean, median } from "../data/lists.js";
import { lookWithFault } from "../data/model.js";
import { formatDuration, formatMs, formatPercent, formatRate, formatShards, formatSpace } from "../text/numbers.js";
import {
  add,
  element,
  onClick,
  panelHeading,
  part,
  setAttribute,
  setHidden,
  setPieces,
  setText,
  showEach,
} from "../ui/dom.js";
import { drawIncidentRows } from "./incident-list.js";
import { NodeStorage } from "./node-storage.js";
import { paintSpark } from "./spark.js";
import { StopAnswer } from "./stop-answer.js";

/** The list of all incidents has the older ones. */
const MAX_INCIDENTS = 5;
const SPARK_WIDTH = 110;

export class NodeStory {
  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.root = element("div.nodes-open");
    this.views = [new OneNode(page, this.root), new OneNode(page, this.root)];
  }

  draw(/** @type {Model} */ model) {
    const { node, secondNode } = this.page.selection;
    setAttribute(this.root, "data-two", secondNode !== undefined);
    [node, secondNode].forEach((id, index) => {
      const view = this.views[index];
      setHidden(view.root, id === undefined);
      if (id !== undefined) view.draw(model, id);
    });
  }
}

class OneNode {
  #id;

  constructor(/** @type {Page} */ page, parent) {
    this.page = page;
    this.root = add(parent, "div");
    this.heading = panelHeading(this.root, page, { hasEvents: true });
    this.silence = add(this.heading.second.parentNode, "button.button.silence", "Silence");
    onClick(this.silence, () => page.scene.onCall.silenceNode(this.#id));
    this.compare = add(this.heading.second.parentNode, "button.button.compare", "Compare with an hour earlier");
    onClick(this.compare, () => {
      const [from] = page.time.range(page.plotWidth);
      page.compare(from, page.time.at, true);
    });
    this.stopAnswer = new StopAnswer(page, this.root);
    this.requests = part(this.root, "Requests over gRPC");
    this.disk = part(this.root, "Disk and engines");
    this.storage = new NodeStorage(page, this.root);
    this.incidents = part(this.root, "Incidents");
    this.incidentList = add(this.incidents.body, "ul.incidents");
  }

  draw(/** @type {Model} */ model, id) {
    const { page } = this;
    const node = model.byNode.get(id);
    setText(this.heading.title, node?.title ?? `Node ${id}`);
    this.#id = id;
    setHidden(this.silence, !page.canAct || page.isPast || !model.nodes.includes(node));
    setHidden(this.compare, !page.hasHourBefore(model.at));
    this.stopAnswer.draw(model.nodes.includes(node) ? id : undefined);
    this.storage.draw(model, id);
    if (!node) {
      for (const section of [this.requests, this.disk, this.incidents]) setHidden(section.root, true);
      setText(this.heading.second, page.knowsMembers ? "The log has nothing about this node." : page.loadingText);
      return;
    }
    setText(
      this.heading.second,
      page.lacksVerdicts ? page.loadingText : page.asOf + roleText(node, model, page.store.clusterHistory),
    );
    this.#drawMeasures(node, model.at);
    const incidents = page.store.incidents.hourBefore(model.at).filter((incident) => incident.nodes.includes(id));
    const { isLoaded } = page.store.incidents;
    setText(this.incidents.note, isLoaded ? "last 60 min" : page.loadingWord);
    setHidden(this.incidents.root, isLoaded && !incidents.length);
    drawIncidentRows(this.incidentList, incidents.slice(0, MAX_INCIDENTS), page);
  }

  /** The measures of the part of the window that is before `at`. */
  #drawMeasures(node, at) {
    const { store, time, plotWidth, incidentsThen, oldestAt } = this.page;
    const [from] = time.range(plotWidth);
    const valuesOf = (field) => store.series.values(node.id, field, from, at);
    drawRows(this.disk.body, [...probeRows(node, valuesOf, incidentsThen), ...engineRows(node, valuesOf)]);
    drawRows(this.requests.body, requestRows(valuesOf));
    // The window of a young daemon starts before its log.
    const dataFrom = Math.max(from, oldestAt ?? from);
    // The half second rounds the duration, which would otherwise be truncated.
    const span = `last ${formatDuration(at - dataFrom + 500)}`;
    setText(this.requests.note, span);
    setText(this.disk.note, span);
    setHidden(this.requests.root, !valuesOf("requests").length);
    setHidden(this.disk.root, node.isWatched);
  }
}

/** `up for 2 min, leads 8 shards, has replicas of 16 more`. */
export function roleText(node, /** @type {Model} */ { shards, at }, clusterHistory) {
  const followed = shards.filter((shard) => shard.leader !== node.id && shard.replicas.includes(node.id));
  let text = lookWithFault(node).word;
  if (node.verdict === "up" && node.fault) {
    text += ` for ${formatDuration(at - node.fault.since)}`;
  } else if (node.since !== undefined) {
    const bound = clusterHistory.mayVerdictBeOlder(node.id, node.since) ? "at least " : "";
    text += ` for ${bound}${formatDuration(at - node.since)}`;
  }
  text += `, leads ${formatShards(node.leads)}`;
  if (followed.length) text += `, has replicas of ${followed.length} more`;
  return text;
}

/** `50 of 100 GiB free`, or `390 MiB of 100 GiB free`. */
function freeSpaceText(freeBytes, sizeBytes) {
  if (!sizeBytes) return "not known";
  const [free, size] = [freeBytes, sizeBytes].map(formatSpace);
  const [number, unit] = free.split(" ");
  return `${size.endsWith(` ${unit}`) ? number : free} of ${size} free`;
}

const SPACE_RULES = ["disk-nearly-full", "disk-running-out"];

export function timeUntilFull(seconds) {
  if (Number.isNaN(seconds)) return "no estimate";
  return seconds < 60 ? "less than a minute" : `about ${formatDuration(Math.round(seconds / 60) * 60_000)}`;
}

export function probeRows(node, valuesOf, incidents) {
  if (!valuesOf("probe").length) return [];
  // The sentence of such an incident has the estimate. It is renewed less often, so a second figure would differ.
  const isAboutSpace = ({ cause, nodes }) => SPACE_RULES.includes(cause) && nodes.includes(node.id);
  const hasEstimate = incidents.filter(lasts).some(isAboutSpace);
  return [
    { name: "space", value: freeSpaceText(node.free, valuesOf("size").at(-1)), curve: valuesOf("free") },
    ...(hasEstimate ? [] : [{ name: "time until full", value: timeUntilFull(node.lasts) }]),
    { name: "slowest probe", value: formatMs(Math.max(...valuesOf("probe"))), curve: valuesOf("probe") },
  ];
}

function engineRows(node, valuesOf) {
  let pressure = formatPercent(node.pressure * 100);
  if (node.limit !== undefined) pressure += `, limit ${formatPercent(node.limit * 100)}`;
  return [
    { name: "slowest fsync", value: formatMs(Math.max(...valuesOf("max"))) },
    { name: "latest write pressure: writes among all operations", value: pressure, isBad: node.isPressed },
  ];
}

function requestRows(valuesOf) {
  const rateRow = (name, field, { isFailure = false } = {}) => {
    const rate = mean(valuesOf(field));
    return { name, value: formatRate(rate), isBad: isFailure && rate > 0 };
  };
  const operationRows = (field) => [
    rateRow(`${field} succeeded`, field),
    rateRow(`${field} refused as not leader`, `${field}NotLeader`),
    rateRow(`${field} failed`, `${field}Failed`, { isFailure: true }),
    rateRow(`${field} unanswered`, `${field}Unanswered`, { isFailure: true }),
  ];
  const rows = [rateRow("answered", "requests")];
  // Earlier watchers do not count writes and reads apart.
  if (valuesOf("writes").length) rows.push(...operationRows("writes"), ...operationRows("reads"));
  else rows.push(rateRow("refused as not leader", "notLeader"), rateRow("failed", "failed", { isFailure: true }));
  return [...rows, { name: "mean latency, median over time", value: formatMs(median(valuesOf("latency"))) }];
}

/** @param {{name: string, value: string, isBad?: boolean, curve?: number[]}[]} rows */
function drawRows(parent, rows) {
  const createRow = () => element("p.change", [element("span"), element("canvas"), element("b.value")]);
  showEach(parent, rows, createRow, (row, { name, value, isBad, curve = [] }) => {
    const style = isBad ? "amber" : "";
    setText(row.children[0], name);
    paintSpark(row.children[1], SPARK_WIDTH, curve);
    setPieces(row.children[2], [style, value]);
  });
}
