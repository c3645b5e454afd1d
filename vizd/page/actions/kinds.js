/** The actions of an operator. Each function returns the `Action` that `ActionForm` shows and sends. */
import { zoneName } from "../text/clocks.js";
import { HOUR_MS, formatDuration } from "../text/numbers.js";
import { acknowledgementText, minuteText } from "../text/on-call.js";
import { element } from "../ui/dom.js";

const DURATIONS_MS = [0.25, 0.5, 1, 2, 4, 8, 24, 72].map((hours) => hours * HOUR_MS);
/** The daemon's limit for a note or a reason. */
const MAX_TEXT = 200;
const ABOUT_PAGERS = "A pager’s own alert is not acknowledged: do that in the pager.";

const acknowledgementPath = ({ id }) => `api/incidents/${id}/acknowledgement`;

/** A sentence for the end of a text that says what pages. Other silences can make that less. */
const otherSilences = (/** @type {Page} */ { fetches }) =>
  fetches.onCall.silences.length ? " Existing silences still apply." : "";

/** The fields for a duration and an optional text, and a function that says when that duration would end. */
function commonFields(/** @type {Page} */ { time }, usualHours, textName) {
  const createOption = (ms) => element("option", formatDuration(ms), { value: ms });
  const duration = element("select", DURATIONS_MS.map(createOption));
  duration.value = usualHours * HOUR_MS;
  const text = element("input", undefined, { type: "text", maxlength: MAX_TEXT });
  const fields = [element("label.field", ["For", duration]), element("label.field", [`${textName} (optional)`, text])];
  const durationMs = () => Number(duration.value);
  const until = () => {
    const endMs = time.now + durationMs();
    return `Until ${minuteText(endMs, time.now)} ${zoneName(endMs)}`;
  };
  return { fields, text, durationMs, until };
}

/** @returns {Action} */
export function acknowledge(/** @type {Page} */ page, incident) {
  const { fields, text, durationMs, until } = commonFields(page, 24, "Note");
  const stillPages = `It still pages if it becomes worse.${otherSilences(page)}`;
  return {
    title: `Acknowledge: ${incident.title}`,
    verb: "Acknowledge",
    fields,
    effect: () => `${until()}, its reminders stop. ${stillPages} ${ABOUT_PAGERS}`,
    request: () => ["POST", acknowledgementPath(incident), { note: text.value, duration_ms: durationMs() }],
    result: () => `Acknowledged. ${ABOUT_PAGERS}`,
  };
}

/** @returns {Action} */
export function withdraw(/** @type {Page} */ page, incident) {
  const effect = `The daemon sends reminders of this incident again.${otherSilences(page)}`;
  return {
    title: "Withdraw the acknowledgement",
    verb: "Withdraw",
    isUndo: true,
    fields: [element("p", `${acknowledgementText(incident.acknowledgement, page.time.now)}.`)],
    effect: () => effect,
    request: () => ["DELETE", acknowledgementPath(incident)],
    result: () => "The acknowledgement is withdrawn.",
  };
}

/**
 * @param {number[]} chosenIds the nodes that are filled in
 * @returns {Action}
 */
export function silence(/** @type {Page} */ page, chosenIds) {
  const { fields, text, durationMs, until } = commonFields(page, 1, "Reason");
  const createBox = (checked) => element("input", undefined, { type: "checkbox", checked });
  const choices = page.members.map(({ id, title }) => ({ id, title, box: createBox(chosenIds.includes(id)) }));
  // The chosen ones come first, because a long list scrolls.
  choices.sort((one, other) => other.box.checked - one.box.checked);
  const labels = choices.map(({ box, title }) => element("label", [box, title]));
  const list = element("fieldset", [element("legend", "Nodes"), element("div", labels)]);
  const whole = createBox(false);
  whole.oninput = () => (list.disabled = whole.checked);
  const checkedIds = () => choices.filter(({ box }) => box.checked).map(({ id }) => id);
  const hasChoice = () => whole.checked || checkedIds().length > 0;
  const others = "Other nodes still page, and so do a new outage, data that may be lost, and a stale daemon.";
  const stillPages = others + otherSilences(page);
  return {
    title: "Silence notifications",
    verb: "Silence",
    fields: [list, element("label", [whole, "The whole cluster"]), ...fields],
    effect() {
      if (!hasChoice()) return "Choose nodes, or the whole cluster.";
      if (whole.checked) return `${until()}, nothing pages, not even an outage or lost data.`;
      return `${until()}, incidents of only the chosen nodes don’t page. ${stillPages}`;
    },
    request() {
      if (!hasChoice()) return undefined;
      const nodes = whole.checked ? undefined : checkedIds();
      return ["POST", "api/silences", { nodes, duration_ms: durationMs(), reason: text.value }];
    },
    result: ({ replaced }) => (replaced ? "Silenced. This replaces your earlier silence." : "Silenced."),
  };
}

/** @returns {Action} */
export function endSilence({ id }, description) {
  return {
    title: "End the silence",
    verb: "End",
    isUndo: true,
    fields: [element("p", description)],
    effect: () => "The notifications of open incidents that only this silence holds back are then sent.",
    request: () => ["DELETE", `api/silences/${id}`],
    result: () => "The silence has ended.",
  };
}
