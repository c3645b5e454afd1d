"""Lets chosen requests and WebSockets of the page hang, fail with 502, or be cut, in the browser."""

import json
import re
from collections.abc import Iterable

from tests.support.page.chromium import Page

__all__ = [
    "CUT",
    "FAILS",
    "HANGS",
    "click_impatiently",
    "end_break_for_new_requests",
    "requested",
    "set_break",
    "skip_waiting",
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
_SKIPPABLE_TIMERS = """{
const [plainSet, plainClear, timers] = [setTimeout, clearTimeout, new Map()];
window.clearTimeout = id => { timers.delete(id); plainClear(id); };
window.setTimeout = (run, ms) => {
    const end = () => { clearTimeout(id); run(); };
    const id = plainSet(end, ms);
    if (ms >= 5000) timers.set(id, {end, dueAt: performance.now() + ms});
    return id;
};
window.skipFiveSeconds = async () => {
    const [fetchBefore, checks] = [window.fetch, []];
    const readAhead = async response => {
        const body = await response.json();
        return Object.assign(response, {json: async () => body});
    };
    window.fetch = (...given) => checks[checks.push(fetchBefore(...given).then(readAhead)) - 1];
    for (const [id, timer] of [...timers]) {
        timer.dueAt -= 5000;
        if (timers.has(id) && timer.dueAt <= performance.now()) timer.end();
    }
    window.fetch = fetchBefore;
    await Promise.allSettled(checks);
    await new Promise(resume => plainSet(resume));
};
}"""
"""The timers of requests are those of 5 s or more. One that ends may check the daemon's health, which is awaited."""
_CLICK_IMPATIENTLY = """
const plainTimeout = window.setTimeout;
window.setTimeout = (run, ms) => plainTimeout(run, ms / 10);
document.querySelector(arguments[0]).click();
window.setTimeout = plainTimeout;
"""


def visit_with_break(page: Page, url: str, patterns: Iterable[str] = (), mode: str | None = None) -> None:
    """Open ``url`` with a break from the start. With ``#without-batches``, the page gets no events from its streams.

    :param patterns: regular expressions for names such as ``GET /api/stats`` and ``SOCKET /ws/events?json=true``.
    """
    source = _SCRIPT % (json.dumps(list(patterns)), json.dumps(mode)) + _SKIPPABLE_TIMERS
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


def skip_waiting(page: Page, seconds: int) -> None:
    """Let the timers of all requests that wait advance by a multiple of 5 s."""
    for _ in range(seconds // 5):
        page.run("return skipFiveSeconds()")


def requested(page: Page, pattern: str = "") -> list[str]:
    """Return the name of each request and socket since the visit that matches ``pattern``."""
    return [name for name in page.run("return broken.requested") if re.search(pattern, name)]


def click_impatiently(page: Page, selector: str) -> None:
    """Click an element. The request that this starts has a tenth of its timeouts."""
    page.run(_CLICK_IMPATIENTLY, selector)
