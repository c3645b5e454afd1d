/** Who has acknowledged the shown incident, the silences, and the buttons with which an operator changes them. */
import { faultsOf } from "../data/faults.js";
import { acknowledgementText, silenceText, zonedText } from "../text/on-call.js";
import { byId, element, onClick, setAttribute, setHidden, setText, showEach } from "../ui/dom.js";
import { ActionForm } from "./form.js";
import { acknowledge, endSilence, silence, withdraw } from "./kinds.js";

export class OnCall {
  constructor(/** @type {Page} */ page) {
    this.page = page;
    this.form = new ActionForm(page);
    const offer = (id, actionOf) => onClick(byId(id), () => page.incident && this.form.open(actionOf(page.incident)));
    offer("acknowledge", (incident) => acknowledge(page, incident));
    offer("withdraw", (incident) => withdraw(page, incident));
    offer("silence", (incident) => silence(page, troubledNodes(page, incident)));
    onClick(byId("sign-in-to-act"), () => page.liveStream.prompt.open());
  }

  silenceNode(node) {
    this.form.open(silence(this.page, [node]));
  }

  /** Bring the list of silences into view, with the focus. */
  revealSilences() {
    // The table of events covers it.
    if (this.page.selection.hasEvents) this.page.close();
    requestAnimationFrame(() => {
      const list = byId("silences");
      list.focus({ preventScroll: true });
      list.firstElementChild?.scrollIntoView({ block: "center" });
    });
  }

  draw() {
    this.#drawResponse();
    this.#drawSilences();
    this.form.draw();
  }

  #drawResponse() {
    const { incident, incidentsThen, summary, time, acceptsActions, canAct, hasPanel, isPast, isPhone } = this.page;
    const root = byId("response");
    // On a phone, the story is below the plots, but these buttons must be on the first screen.
    const parent = byId(isPhone ? "page" : "story");
    if (root.parentNode !== parent) parent.insertBefore(root, byId(isPhone ? "events" : "silences"));

    // This is its newest version, also in a view of the past.
    const acknowledgement = incident?.acknowledgement;
    const hasButtons = acceptsActions && Boolean(incident?.open) && !hasPanel;
    setHidden(root, !acknowledgement && !hasButtons);
    // These parts are right below the headline, which can be about another incident.
    const { title = "" } = incidentsThen.find(({ id }) => id === incident?.id) ?? incident ?? {};
    setText(byId("responded-to"), !summary || title === summary.title ? "" : title);
    setText(byId("acknowledged"), acknowledgement ? acknowledgedText(acknowledgement, time.now) : "");
    setText(
      byId("of-present"),
      hasButtons && isPast ? "This incident is still open. Actions apply to the present." : "",
    );
    setHidden(byId("response-buttons"), !hasButtons);
    setHidden(byId("sign-in-to-act"), this.page.operator.name !== null);
    setHidden(byId("acknowledge"), !canAct);
    setHidden(byId("silence"), !canAct);
    setHidden(byId("withdraw"), !canAct || !acknowledgement);
  }

  /** The list is that of the present. The steps of an incident have the silences of earlier times. */
  #drawSilences() {
    const { time, silences, isPast, canAct } = this.page;
    const textOf = (each) => `${isPast ? "Now: " : ""}${silenceText(each, time.now, each.isPlanned)}.`;
    const createRow = (current) => {
      const end = () => this.form.open(endSilence(this.page, current()));
      return element("li", [element("span"), onClick(element("button.button", "End"), end)]);
    };
    setHidden(byId("silences"), !silences.length);
    showEach(byId("silences"), silences, createRow, (row, each) => {
      const [sentence, button] = row.children;
      setText(sentence, textOf(each));
      setHidden(button, !canAct);
      setAttribute(button, "aria-label", `End: ${textOf(each)}`);
    });
  }
}

/** The nodes of an incident that are away or have a fault now. A silence for the others would hide their next failure. */
function troubledNodes(/** @type {Page} */ { store }, incident) {
  const faults = faultsOf([incident]);
  const isAway = (id) => store.clusterHistory.verdict(id, Infinity)?.value !== "up";
  return incident.nodes.filter((id) => isAway(id) || faults.has(id));
}

function acknowledgedText(acknowledgement, nowMs) {
  return `${acknowledgementText(acknowledgement, nowMs)}, until ${zonedText(acknowledgement.until_ms, nowMs)}.`;
}
