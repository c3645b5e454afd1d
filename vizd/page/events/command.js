/** The command of `vizctl` that prints what the table shows. Pure. */

/** `vizctl` needs no option for this daemon. */
const DEFAULT_URL = /^http:\/\/(localhost|127\.0\.0\.1):9090$/;

/**
 * @param {EventQuery} query
 * @param {Row[]} rows those in view; the command has their whole windows
 * @param {{pageUrl: string, follows: boolean}} options
 */
export function historyCommand(query, rows, { pageUrl, follows }) {
  const words = ["vizctl history"];
  // Without user, password and query.
  const { origin, pathname } = new URL(pageUrl);
  const url = origin + pathname.replace(/\/$/, "");
  if (!DEFAULT_URL.test(url)) words.push(`--url ${quoted(url)}`);
  if (rows.length) words.push(`--from ${isoTime(rows[0].start)}`);
  if (follows) words.push("--follow");
  else if (rows.length) words.push(`--to ${isoTime(rows.at(-1).end)}`);
  for (const [name, list] of Object.entries(query)) {
    // With `=`, a list that begins with a minus does not look like an option.
    if (list) words.push(`--${name}=${list}`);
  }
  return words.join(" ");
}

const isoTime = (ms) => new Date(ms).toISOString();

/** One word for a shell. */
const quoted = (text) => (/^[\w:/.%-]+$/.test(text) ? text : `'${text.replaceAll("'", "%27")}'`);
