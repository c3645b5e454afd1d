"""Delays the daemon's HTTP answers in the browser, as a slow connection does. The WebSocket is not delayed."""

import json

from tests.support.page.chromium import Page

__all__ = ["deliver_answers", "reload_and_hold_answers"]

_HOLD = """
const plainFetch = window.fetch;
window.heldAnswers = [];
window.fetch = async (url, options) => {
    const response = await plainFetch(url, options);
    if (!String(url).endsWith(%s)) return response;
    const body = await response.json();
    response.json = async () => body; // So the page processes it before the next task.
    if (window.heldAnswers) await new Promise(deliver => window.heldAnswers.push(deliver));
    return response;
};
"""
_DELIVER = """
for (const deliver of window.heldAnswers) deliver();
window.heldAnswers = undefined;
"""


def reload_and_hold_answers(page: Page, path: str) -> None:
    """Load the page again, and wait until the daemon has answered ``path``. The page does not receive these answers."""
    page.command("Page.addScriptToEvaluateOnNewDocument", source=_HOLD % json.dumps(path))
    page.driver.refresh()
    page.wait_for(f"{path} is answered", lambda: page.run("return window.heldAnswers.length"))


def deliver_answers(page: Page) -> None:
    """Pass the held answers to the page, and hold no further ones."""
    page.run(_DELIVER)
