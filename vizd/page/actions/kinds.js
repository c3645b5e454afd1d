/** The actions of an operator. Each function returns the `Action` that `ActionForm` shows and sends. */
import { worstSeverity } from "../data/incidents.js";
import { countStakes } from "../data/stake.js";
import { writesText } from "../text/counts.js";
import { HOUR_MS, formatCount, formatDuration } from "../text/numbers.js";
import { acknowledgementText, silenceText, zonedText } from "../text/on-call.js";
import { element, setAttribute, setPieces } from "../ui/dom.js";

const DURATIONS_MS = [0.25, 0.5, 1, 2, 4, 8, 24, 72].map((hours) => hours * HOUR_MS);
/** The daemon's limits for the characters of a note or a reason, and for the nodes of a silence. */
const MAX_TEXT = 200;
const MAX_NODES = 64;
const ABOUT_PAGERS = "A pager’s own alert is not acknowledged: do that in the pager.";

const acknowledgementPath = ({ id }) => `api/incidents/${id}/acknowledgement`;

/** A sentence for the end of a text that says what pages. Other silences can make that less. */
const existingSilences = (/** @type {Page} */ { silences }) =>
  silences.length ? " Existing silences still apply." : "";

/** The fields for a duration and an optional text, and a function that says when that duration would end. */
function commonFields(/** @type {Page} */ { time }, usualHours, textName) {
  const createOption = (ms) => element("option", formatDuration(ms), { value: ms });
  const duration = element("select", DURATIONS_MS.map(createOption));
  duration.value = usualHours * HOUR_MS;
  // Without `maxlength`, which would cut a pasted text.
  const text = element("input", undefined, { type: "text", "aria-describedby": "action-length" });
  const length = element("p", "", { id: "action-length" });
  const characters = () => [...text.value].length;
  const isTooLong = () => characters() > MAX_TEXT;
  text.oninput = () => {
    const count = `${formatCount(characters())} of ${MAX_TEXT} characters`;
    setPieces(length, isTooLong() ? ["amber", `${count}: shorten it.`] : count);
    setAttribute(text, "aria-invalid", isTooLong());
  };
  text.oninput();
  const textField = element("label.field", [`${textName} (optional)`, text]);
  const fields = [element("label.field", ["For", duration]), element("div", [textField, length])];
  const durationMs = () => Number(duration.value);
  const until = () => `Until ${zonedText(time.now + durationMs(), time.now)}`;
  return { fields, text, isTooLong, durationMs, until };
}

/** A sentence if the severity has changed; else an empty string. Null stands for no incident. */
function severityChange(before, now) {
  if (before === now) return "";
  return now ? `The severity is now ${now}.` : "The incident has ended.";
}

/** When one of some incidents last became worse, in a way that ends an acknowledgement; null if none has. */
const lastWorsened = (incidents) => Math.max(0, ...incidents.map(({ worsened_ms }) => worsened_ms ?? 0)) || null;

/** A sentence if an incident has become worse since `seen`; else an empty string. Both are lists of incidents. */
function worsening(seen, now) {
  const worsenedMs = lastWorsened(now);
  if (worsenedMs <= lastWorsened(seen)) return "";
  const { title, rest } = now.find(({ worsened_ms }) => worsened_ms === worsenedMs);
  return joined("It has become worse:", title, rest);
}

const joined = (...sentences) => sentences.filter(Boolean).join(" ");

/** A sentence if an incident covers more faults than its earlier version `seen`; else an empty string. */
function growth(seen, now) {
  if (now.id !== seen.id) return joined("It was merged into another incident:", now.title, now.rest);
  // A node can join an incident without making it worse, as when another incident is merged into it.
  const ofNodes = now.nodes.length > seen.nodes.length ? joined("It has more nodes:", now.title, now.rest) : "";
  return worsening([seen], [now]) || ofNodes;
}

/** How many shards take no writes now, or probably none. */
function countStopped(/** @type {Page} */ { store }) {
  const { summary } = store.incidents;
  if (!summary) return 0;
  const { no, risk } = countStakes(summary);
  return no + risk;
}

/** What the actions on an acknowledgement share. They follow the incident while their form is open. */
function acknowledgementParts(/** @type {Page} */ { store, time }, opened) {
  const present = () => store.incidents.follow(opened.id);
  let lastKnown = opened;
  const look = () => (lastKnown = present() ?? lastKnown);
  const madeAt = ({ acknowledgement }) => acknowledgement?.at_ms ?? null;
  /** Who has acknowledged it now, without a full stop; undefined if nobody has. */
  const describe = () => look().acknowledgement && acknowledgementText(look().acknowledgement, time.now);
  const changeSince = (seen) => {
    const isOther = madeAt(seen) !== madeAt(look());
    const ofAcknowledgement = isOther ? `${describe() ?? "The acknowledgement has ended"}.` : "";
    return joined(ofAcknowledgement, growth(seen, look()), severityChange(seen.severity, look().severity));
  };
  const gone = () => {
    if (!look().open) return "The incident has ended, and has no reminders any more.";
    // `OnCallFetch` then asks whether it was merged.
    return present() ? undefined : "The daemon no longer lists this incident.";
  };
  /** The fields with which the daemon checks that the page is not behind. */
  const expected = () => ({ replaces: madeAt(look()), severity: look().severity });
  return { look, describe, changeSince, gone, expected };
}

/** @returns {Action} */
export function acknowledge(/** @type {Page} */ page, incident) {
  const { fields, text, isTooLong, durationMs, until } = commonFields(page, 24, "Note");
  const { look, describe, changeSince, gone, expected } = acknowledgementParts(page, incident);
  const stillPages = `It still pages if it becomes worse.${existingSilences(page)}`;
  const writes = () => writesText(page.store.incidents.summary);
  return {
    title: () => `Acknowledge: ${look().title}`,
    incidentId: incident.id,
    verb: "Acknowledge",
    fields,
    // The summary counts a stopped shard seconds before an incident has it. An acknowledgement would already cover it.
    look: () => ({ incident: look(), stoppedCount: countStopped(page) }),
    changeSince(seen) {
      const ofShards = countStopped(page) > seen.stoppedCount ? `More shards have stopped: ${writes()}.` : "";
      return joined(changeSince(seen.incident), ofShards);
    },
    gone,
    stopped: () => (countStopped(page) && !page.isSummaryStale ? `In the cluster, ${writes()}.` : ""),
    effect() {
      const replaced = describe() ? `This replaces: ${describe()}. ` : "";
      return `${replaced}${until()}, its reminders stop. ${stillPages} ${ABOUT_PAGERS}`;
    },
    request() {
      if (isTooLong()) return undefined;
      const seen = {
        ...expected(),
        worsened_ms: lastWorsened([look()]),
        node_count: look().nodes.length,
        stopped_shards: countStopped(page),
      };
      return ["POST", acknowledgementPath(incident), { note: text.value, duration_ms: durationMs(), ...seen }];
    },
    result: () => `Acknowledged. ${ABOUT_PAGERS}`,
  };
}

/** @returns {Action} */
export function withdraw(/** @type {Page} */ page, incident) {
  const { look, describe, changeSince, gone, expected } = acknowledgementParts(page, incident);
  const effect = `The daemon sends reminders of this incident again.${existingSilences(page)}`;
  return {
    title: () => "Withdraw the acknowledgement",
    incidentId: incident.id,
    verb: "Withdraw",
    isUndo: true,
    fields: [],
    look,
    changeSince,
    gone,
    effect: () => (describe() ? `This withdraws: ${describe()}. ${effect}` : "There is nothing to withdraw."),
    request: () => (describe() ? ["DELETE", acknowledgementPath(incident), expected()] : undefined),
    result: () => "The acknowledgement is withdrawn.",
  };
}

/**
 * The fields that choose nodes or the whole cluster. `chosen()` returns the numbers in order, and none for the whole
 * cluster; undefined if the choice is not valid. `problem()` then says why.
 */
function nodeFields(/** @type {Page} */ { members }, givenIds) {
  const given = members.filter(({ id }) => givenIds.includes(id));
  // A part of them would be an arbitrary choice, and the whole cluster would silence far more.
  const filledIn = given.length > MAX_NODES ? [] : given;
  const createBox = (checked) => element("input", undefined, { type: "checkbox", checked });
  const choices = members.map((node) => ({ ...node, box: createBox(filledIn.includes(node)) }));
  // The chosen ones come first, because a long list scrolls.
  choices.sort((one, other) => other.box.checked - one.box.checked);
  const labels = choices.map(({ box, title }) => element("label", [box, title]));
  const list = element("fieldset", [element("legend", "Nodes"), element("div", labels)]);
  const whole = createBox(false);
  whole.oninput = () => (list.disabled = whole.checked);
  const checkedIds = () => choices.filter(({ box }) => box.checked).map(({ id }) => id);
  const problem = () => {
    const { length } = checkedIds();
    const limit = `A silence can name at most ${MAX_NODES} nodes`;
    if (whole.checked) return "";
    if (length) return length > MAX_NODES ? `${limit}, and ${length} are chosen.` : "";
    const reason = given.length > MAX_NODES ? `${limit}, and this incident has ${given.length}. ` : "";
    return `${reason}Choose nodes, or the whole cluster.`;
  };
  const chosen = () => {
    if (problem()) return undefined;
    return whole.checked ? [] : checkedIds().sort((one, other) => one - other);
  };
  return { fields: [list, element("label", [whole, "The whole cluster"])], chosen, problem };
}

/**
 * @param {number[]} chosenIds the nodes that are filled in
 * @returns {Action}
 */
export function silence(/** @type {Page} */ page, chosenIds) {
  const { fields, text, isTooLong, durationMs, until } = commonFields(page, 1, "Reason");
  const { fields: choiceFields, chosen, problem } = nodeFields(page, chosenIds);
  const look = () => ({ silences: page.silences, incidents: [...page.store.incidents.byId.values()] });
  // The daemon has the same two rules.
  const isReplaced = ({ by, nodes, isPlanned }) =>
    !isPlanned && by === page.operator.name && String(nodes) === chosen()?.join();
  const isAffected = ({ open, nodes }) => open && (!chosen().length || chosen().some((id) => nodes.includes(id)));
  const replacedIn = ({ silences }) => silences.find(isReplaced);
  const affectedIn = ({ incidents }) => incidents.filter(isAffected);
  const severityIn = (looked) => worstSeverity(affectedIn(looked));
  // A sentence that came with new data would move the buttons.
  const silencesAtStart = page.silences;
  const describe = ({ until_ms, reason }) =>
    `your silence until ${zonedText(until_ms, page.time.now)}${reason ? ` (${reason})` : ""}`;
  return {
    title: () => "Silence notifications",
    verb: "Silence",
    fields: [...choiceFields, ...fields],
    look,
    changeSince(seen) {
      if (problem()) return "";
      const replaced = replacedIn(look());
      const ofOther = replaced ? `This now replaces ${describe(replaced)}.` : "Your earlier silence has ended.";
      const ofSilence = replacedIn(seen)?.id === replaced?.id ? "" : ofOther;
      const ofFaults = worsening(affectedIn(seen), affectedIn(look()));
      return joined(ofSilence, ofFaults, severityChange(severityIn(seen), severityIn(look())));
    },
    effect() {
      if (problem()) return problem();
      const replaced = replacedIn(look());
      const first = replaced ? `This replaces ${describe(replaced)}. ${until()}` : until();
      if (!chosen().length) return `${first}, nothing pages, not even an outage or lost data.`;
      const others = "Other nodes still page, and so do a new outage, data that may be lost, and a stale daemon.";
      const kept = silencesAtStart.every(isReplaced) ? "" : " Other silences still apply.";
      return `${first}, incidents of only the chosen nodes don’t page. ${others}${kept}`;
    },
    request() {
      if (problem() || isTooLong()) return undefined;
      const nodes = chosen().length ? chosen() : undefined;
      const expected = {
        replaces: replacedIn(look())?.id ?? null,
        severity: severityIn(look()),
        worsened_ms: lastWorsened(affectedIn(look())),
      };
      return ["POST", "api/silences", { nodes, duration_ms: durationMs(), reason: text.value, ...expected }];
    },
    result(answer) {
      page.fetches.onCall.addSilence(answer);
      return answer.replaced ? "Silenced. This replaces your earlier silence." : "Silenced.";
    },
  };
}

/**
 * It follows its silence to the one with which the owner has replaced it.
 * @returns {Action}
 */
export function endSilence(/** @type {Page} */ page, opened) {
  const isSuccessor = ({ by, nodes, isPlanned, from_ms }) =>
    by === opened.by &&
    String(nodes) === String(opened.nodes) &&
    (isPlanned ? from_ms === opened.from_ms : !opened.isPlanned);
  const look = () => page.silences.find(({ id }) => id === opened.id) ?? page.silences.find(isSuccessor);
  const describe = (each) => `${silenceText(each, page.time.now, each.isPlanned)}.`;
  const effect = "The notifications of open incidents that only this silence holds back are then sent.";
  return {
    title: () => "End the silence",
    verb: "End",
    isUndo: true,
    fields: [],
    look,
    changeSince: (seen) => (look() && look().id !== seen?.id ? `It was replaced. ${describe(look())}` : ""),
    gone: () => (look() ? undefined : "This silence is over."),
    effect: () => `${describe(look() ?? opened)} ${effect}`,
    request: () => look() && ["DELETE", `api/silences/${look().id}`],
    result: () => "The silence has ended.",
  };
}
