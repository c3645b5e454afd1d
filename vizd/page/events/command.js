/** The commands of `vizctl` that print events of this page, such as those of its table. Pure. */

/** `vizctl` needs no option for this daemon. */
const DEFAULT_URL = /^http:\/\/(localhost|127\.0\.0\.1):9090$/;

/**
 * @param {EventQuery} query
 * @param {Row[]} rows those in view; the command has their whole windows
 * @param {{pageUrl: string, follows: boolean}} options
 */
export function historyCommand(query, rows, { pageUrl, follows }) {
  const words = [historyAt(pageUrl)];
  if (rows.length) words.push(`--from ${isoTime(rows[0].start)}`);
  if (follows) words.push("--follow");
  else if (rows.length) words.push(`--to ${isoTime(rows.at(-1).end)}`);
  for (const [name, list] of Object.entries(query)) {
    // With `=`, a list that begins with a minus does not look like an option.
    if (list) words.push(`--${name}=${list}`);
  }
  return words.join(" ");
}

/** A command of the daemon's advice. If it is a `vizctl history`, it then reads what the page at `pageUrl` shows. */
export const forPage = (command, pageUrl) => command.replace(/^vizctl history\b/, () => historyAt(pageUrl));

/** `vizctl history`, with the `--url` of a page if it needs that. */
function historyAt(pageUrl) {
  // Without user, password and query.
  const { origin, pathname } = new URL(pageUrl);
  const url = origin + pathname.replace(/\/$/, "");
  return DEFAULT_URL.test(url) ? "vizctl history" : `vizctl history --url ${quoted(url)}`;
}

const isoTime = (ms) => new Date(ms).toISOString();

/** One word for a shell. */
const quoted = (text) => (/^[\w:/.%-]+$/.test(text) ? text : `'${text.replaceAll("'", "%27")}'`);
