/**
 * The numbered steps of an incident, and among them the actions of operators. A click on a step goes to it, and pointing
 * at it marks it in the plots.
 */
import { colourOf } from "../data/stake.js";
import { stepText } from "../events/subject.js";
import { formatDate, formatTenths } from "../text/clocks.js";
import { DAY_MS, formatExactDuration } from "../text/numbers.js";
import {
  add,
  element,
  onClick,
  setAttribute,
  setAttributes,
  setHidden,
  setText,
  setTexts,
  showEach,
} from "../ui/dom.js";

/** More steps are shown only on request: the first ones have the cause, and the last ones the present state. */
const MAX_STEPS = 10;
const FIRST_STEPS = 4;
const LAST_STEPS = 5;

export class Steps {
  /** The id of the incident whose steps the user has requested in full. */
  #allStepsOf;

  constructor(/** @type {Page} */ page, parent) {
    this.page = page;
    this.list = add(parent, "ol.steps");
    this.more = onClick(add(parent, "button.more"), () => {
      this.#allStepsOf = page.incident?.id;
      page.invalidate();
    });
    this.swim = add(parent, "p.explained", "Swim is the protocol by which the nodes check each other.");
  }

  /** If the story `isNarrow`, a step has the time since the start of the incident in place of a clock time. */
  draw(incident, { isNarrow }) {
    const { page } = this;
    const numbered = incident.steps.map((step, index) => ({ step, number: index + 1 }));
    // A link or a key can lead to a step that is folded away.
    if (incident.steps.slice(FIRST_STEPS, -LAST_STEPS).includes(page.step)) this.#allStepsOf = incident.id;
    const isCut = numbered.length > MAX_STEPS && this.#allStepsOf !== incident.id;
    const shown = isCut ? [...numbered.slice(0, FIRST_STEPS), ...numbered.slice(-LAST_STEPS)] : numbered;
    this.#drawMoreButton(numbered.length - shown.length, incident.omitted.steps);
    setHidden(this.swim, !shown.some(({ step }) => step.text.includes("Swim")));
    // While live, `instant` is undefined, so no step is the current one, and none is later.
    const { instant } = page.time;
    const current = page.step ?? incident.steps.findLast((step) => step.at_ms <= instant);
    const spanMs = incident.steps.at(-1)?.at_ms - incident.steps[0]?.at_ms;
    const hasDates = !isNarrow && spanMs >= DAY_MS;
    const rows = withActions(shown, incident.actions ?? []);
    showEach(this.list, rows, this.#createRow.bind(this), (row, { step, number }, index) => {
      const [date, badge, button, actionTime, text, events] = row.children;
      // The heading of the steps has the date of the incident's start.
      const previousMs = rows[index - 1]?.step.at_ms ?? incident.from_ms;
      const beginsDay = hasDates && formatDate(step.at_ms) !== formatDate(previousMs);
      // A silence can be older than the incident.
      const isEarlier = !number && step.at_ms < incident.from_ms;
      let time = isNarrow ? formatExactDuration(step.at_ms - incident.from_ms) : formatTenths(step.at_ms);
      if (isEarlier) time = "before";
      const isOpen = Boolean(number) && incident.open && !step.over;
      setText(date, beginsDay ? formatDate(step.at_ms) : "");
      setHidden(date, !beginsDay);
      setText(badge, String(number ?? ""));
      setHidden(button, !number);
      setHidden(actionTime, Boolean(number));
      setText(actionTime, number ? "" : time);
      setTexts(button, time);
      setText(text, step.text);
      setHidden(events, step !== current);
      setAttributes(row, {
        "data-action": !number,
        "data-narrow": isNarrow,
        "data-open": isOpen && colourOf(incident),
        "data-pointed": step === page.pointedStep,
        "data-later": step.at_ms > instant,
      });
      const currentKind = step === current ? "time" : undefined;
      setAttribute(row, "aria-current", currentKind);
    });
  }

  /** A click shows the `hidden` steps. The daemon no longer has the `omitted` ones. */
  #drawMoreButton(hidden, omitted) {
    setHidden(this.more, !hidden && !omitted);
    this.more.disabled = !hidden;
    if (hidden) setText(this.more, `Show ${hidden} more steps after step ${FIRST_STEPS}`);
    else if (omitted) setText(this.more, `${omitted} more steps were not kept`);
    else setText(this.more, "");
  }

  /** The text of a step is no button, so that the user can select it. */
  #createRow(currentItem) {
    const { page } = this;
    const button = element("button", [element("time")]);
    const events = element("button.more", "Its events");
    const row = element("li.step", [
      element("span.date"),
      element("span.number"),
      button,
      element("time"),
      element("span.text"),
      events,
    ]);
    const currentStep = () => (currentItem()?.number ? currentItem().step : undefined);
    for (const name of ["pointerenter", "focusin"]) row.addEventListener(name, () => page.pointAtStep(currentStep()));
    for (const name of ["pointerleave", "focusout"]) row.addEventListener(name, () => page.pointAtStep(undefined));
    return onClick(row, ({ target }) => {
      const step = currentStep();
      if (!step) return;
      if (target === events) page.openEvents({ text: stepText(step, page.nodeLabels.nodes), hasGauges: false });
      page.goToStep(step);
    });
  }
}

/** Insert each action before the first step that is later. An action has no `number`. */
function withActions(numbered, actions) {
  const rows = [...numbered];
  for (const step of actions) {
    const index = rows.findIndex((row) => row.step.at_ms > step.at_ms);
    rows.splice(index < 0 ? rows.length : index, 0, { step });
  }
  return rows;
}
