"""Delays the daemon's HTTP answers or WebSocket messages in the browser, so that they arrive in another order."""

import json

from tests.support.page.chromium import Page

__all__ = ["deliver_answers", "deliver_messages", "reload_and_hold_answers", "reload_and_hold_stream", "send_requests"]

_HOLD = """
const plainFetch = window.fetch;
window.heldAnswers = [];
window.requests = {sent: 0, ended: 0};
window.fetch = async (url, options) => {
    if (!String(url).includes(%s)) return plainFetch(url, options);
    window.requests.sent++;
    const response = await plainFetch(url, options).finally(() => window.requests.ended++);
    const body = await response.clone().json();
    response.json = async () => body; // So the page processes a refusal before the next task.
    if (window.heldAnswers) await new Promise(deliver => window.heldAnswers.push(deliver));
    return response;
};
"""
_IS_ANSWERED = "return heldAnswers.length && requests.sent >= arguments[0] && requests.ended === requests.sent"
_DELIVER = """
for (const deliver of window.heldAnswers) deliver();
window.heldAnswers = undefined;
"""
_HOLD_STREAM = """
const unheldFetch = window.fetch;
const released = new Promise(release => window.sendRequests = release);
window.fetch = async (url, options) => {
    if (String(url).includes(%s)) {
        await released;
        url.searchParams.delete("to"); // It also asks about the time for which it was held.
    }
    return unheldFetch(url, options);
};
window.heldMessages = [];
window.connectedUrls = [];
window.WebSocket = class extends WebSocket {
    #receive;
    set onmessage(receive) {
        this.#receive = receive;
        super.onmessage = event => {
            const [{type}, deliver] = [JSON.parse(event.data), () => this.#receive?.(event)];
            if (type === "connected") window.connectedUrls.push(this.url);
            if (!window.heldMessages || ["connected", "pong"].includes(type)) deliver();
            else window.heldMessages.push({type, url: this.url, text: event.data, deliver});
        };
    }
};
"""
_DELIVER_MESSAGES = """
for (const {deliver} of window.heldMessages) deliver();
window.heldMessages = undefined;
"""


def reload_and_hold_answers(page: Page, path: str, requests: int = 1) -> None:
    """Load the page again, and wait until the daemon has answered ``path``. The page does not receive these answers.

    :param requests: how many the page sends. It may cancel all but the last one.
    """
    page.command("Page.addScriptToEvaluateOnNewDocument", source=_HOLD % json.dumps(path))
    page.driver.refresh()
    page.wait_for(f"{path} is answered", lambda: page.run(_IS_ANSWERED, requests))


def deliver_answers(page: Page) -> None:
    """Pass the held answers to the page, and hold no further ones."""
    page.run(_DELIVER)


def reload_and_hold_stream(page: Page, path: str) -> None:
    """Load the page again, and wait until the stream has sent a summary.

    The page receives only ``connected`` and ``pong``, and its requests for ``path`` are not sent.
    """
    page.command("Page.addScriptToEvaluateOnNewDocument", source=_HOLD_STREAM % json.dumps(path))
    page.driver.refresh()
    page.wait_for("a summary is sent", lambda: page.run("return heldMessages.some(each => each.type === 'summary')"))


def send_requests(page: Page) -> None:
    """Send the requests that ``reload_and_hold_stream`` has held, and hold no further ones."""
    page.run("sendRequests()")


def deliver_messages(page: Page) -> None:
    """Pass the held messages to the page, and hold no further ones."""
    page.run(_DELIVER_MESSAGES)
