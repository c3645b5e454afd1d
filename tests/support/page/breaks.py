"""Lets chosen requests and WebSockets of the page hang, fail with 502, or be cut, in the browser."""

import json
import re
from collections.abc import Iterable

from tests.support.page.chromium import Page

__all__ = [
    "CUT",
    "FAILS",
    "HANGS",
    "end_break_for_new_requests",
    "requested",
    "set_break",
    "visit_with_break",
]

HANGS, FAILS, CUT = "hangs", "fails", "cut"

_SCRIPT = """
window.broken = {patterns: %s, mode: %s, changed: new EventTarget(), requested: []};
const modeOf = name => broken.patterns.some(each => new RegExp(each).test(name)) ? broken.mode : null;
const plainFetch = window.fetch;
window.fetch = async (url, options) => {
    const name = `${options.method ?? "GET"} ${decodeURIComponent(url.pathname + url.search)}`;
    broken.requested.push(name);
    while (modeOf(name) === "hangs") {
        await new Promise((resume, abort) => {
            broken.changed.addEventListener("change", resume, {once: true});
            options.signal.addEventListener("abort", () => abort(options.signal.reason));
        });
    }
    if (modeOf(name) === "fails") return new Response("<h1>Bad Gateway</h1>", {status: 502});
    if (modeOf(name) !== "cut") return plainFetch(url, options);
    const start = body => body.enqueue(new Uint8Array([123]));
    return new Response(new ReadableStream({start, pull: body => body.error()}));
};
window.WebSocket = class extends WebSocket {
    constructor(url, protocols) {
        const name = `SOCKET ${url.pathname}${url.search}`;
        broken.requested.push(name);
        // The daemon refuses the handshake for another path.
        super(modeOf(name) === "fails" ? new URL("/refused", url) : url, protocols);
        const cutIfDue = () => ["fails", "cut"].includes(modeOf(name)) && this.close();
        broken.changed.addEventListener("change", () => this.readyState === this.OPEN && cutIfDue());
        this.addEventListener("open", cutIfDue);
        this.addEventListener("message", event => {
            const isDropped = location.hash === "#without-batches" && JSON.parse(event.data).type === "batch";
            if (modeOf(name) || isDropped) event.stopImmediatePropagation();
        });
    }
};
"""


def visit_with_break(page: Page, url: str, patterns: Iterable[str] = (), mode: str | None = None) -> None:
    """Open ``url`` with a break from the start. With ``#without-batches``, the page gets no events from its streams.

    :param patterns: regular expressions for names such as ``GET /api/stats`` and ``SOCKET /ws/events?json=true``.
    """
    source = _SCRIPT % (json.dumps(list(patterns)), json.dumps(mode))
    added = page.command("Page.addScriptToEvaluateOnNewDocument", source=source)
    page.visit(url)
    page.command("Page.removeScriptToEvaluateOnNewDocument", identifier=added["identifier"])


def set_break(page: Page, patterns: Iterable[str] = (), mode: str | None = None) -> None:
    """Replace the break, or end it. Requests that hang then meet the new one."""
    script = "[broken.patterns, broken.mode] = arguments; broken.changed.dispatchEvent(new Event('change'))"
    page.run(script, list(patterns), mode)


def end_break_for_new_requests(page: Page) -> None:
    """Act as a proxy that works again, but has lost the requests that hang."""
    page.run("broken.patterns = []")


def requested(page: Page, pattern: str = "") -> list[str]:
    """Return the name of each request and socket since the visit that matches ``pattern``."""
    return [name for name in page.run("return broken.requested") if re.search(pattern, name)]
