/**
 * What the path of the page says. A proxy can serve several daemons under one host, such as at `/prod/` and `/test/`.
 * Below its own path, each daemon serves the page of an archived incident at `archive/ID/` or `archive/ID/PART/`.
 */

const ARCHIVED = /\/archive\/(?<id>[\w.-]+\.\d+)\/(?:(?<part>[\w-]+)\/)?$/;

/** `{id, part}` if this page shows a file of the archive; else undefined. */
export const archivedFile = () => ARCHIVED.exec(location.pathname)?.groups;

/** The path of the daemon, such as `/prod/`. It is the same on the pages of its archive. */
export function daemonPath() {
  const folder = new URL(".", document.baseURI).pathname;
  return folder.replace(ARCHIVED, "/");
}
