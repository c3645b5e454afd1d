/**
 * Incidents as rows: when they began, what they were, and for how long.
 */
import { element, pool, setAttribute, setPieces, setText } from "../ui/dom.js";
import { endOf, lossText } from "../data/incidents.js";
import { formatDuration, formatMinute } from "../text/numbers.js";

/** Show `incidents` in `list`; a click opens one. @param {object} page */
export function drawIncidentRows(list, incidents, page) {
  const rows = pool(list, incidents.length, () => {
    const row = element("button", "incident", [element("time"), element("span", "text"), element("span")], { type: "button" });
    row.addEventListener("click", () => page.openIncident(row.incident));
    return element("li", "", [row]);
  });
  incidents.forEach((incident, index) => {
    const [row] = rows[index].children;
    const [time, title, lasted] = row.children;
    const end = endOf(incident);
    row.incident = incident;
    setText(time, formatMinute(incident.from_ms));
    const loss = lossText(incident);
    setPieces(title, loss ? [["", `${incident.title} `], ["red", loss]] : [["", incident.title]]);
    setText(lasted, end === undefined ? "not over" : formatDuration(end - incident.from_ms));
    setAttribute(row, "data-incident", incident.id);
    setAttribute(row, "data-open", end === undefined);
  });
}
