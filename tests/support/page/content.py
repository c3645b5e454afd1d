"""What tests read from an open page, in any browser."""

import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any

__all__ = ["NOTE_FIRST_DATA", "PATIENCE_S", "PageContent"]


PATIENCE_S = 60
"""Only ends a test that hangs."""
POLL_S = 0.1

NOTE_FIRST_DATA = """
new MutationObserver((_, observer) => {
    if (!document.querySelector('[data-part=nodes] :is([data-node], #raster:not([hidden]))')) return
    observer.disconnect()
    requestAnimationFrame(() => window.firstDataMs = performance.now())
}).observe(document, {subtree: true, childList: true, attributeFilter: ['hidden', 'data-node']})
"""
"""A browser runs this script before those of the page."""


class PageContent(ABC):
    """The content of a browser tab.

    Tests find elements by the attributes that the page sets: ``data-part`` on its parts, ``data-node`` on the rows of
    nodes, and ``data-shard`` on the cells of shards.
    """

    @abstractmethod
    def run(self, script: str, *arguments: Any) -> Any:
        """Run JavaScript with ``arguments`` and return its result."""

    @abstractmethod
    def press(self, *keys: str) -> None:
        """Send keys to the focused element. Special keys have the codes of ``selenium.webdriver.Keys``."""

    @abstractmethod
    def complaints(self) -> list[str]:
        """Return console errors, uncaught exceptions and policy violations since the last call."""

    @abstractmethod
    def picture(self) -> bytes:
        """Return a picture of the viewport, as PNG."""

    @abstractmethod
    def close(self) -> None:
        """Close the tab."""

    def text(self, selector: str) -> str:
        """Return the text of the first match on one line, visible or not; an empty string without a match."""
        script = "return document.querySelector(arguments[0])?.textContent ?? ''"
        return " ".join(self.run(script, selector).split())

    def box(self, selector: str) -> dict[str, float]:
        """Return the edges and the size of the first element that matches, in CSS pixels of the window."""
        return self.run("return document.querySelector(arguments[0]).getBoundingClientRect().toJSON()", selector)

    def part(self, name: str) -> str:
        """Return the text of a part of the page."""
        return self.text(f"[data-part={name}]")

    @property
    def mode(self) -> str:
        """The mode of the page: ``live``, ``past``, ``stale``, ``empty`` or ``refused``."""
        return self.run("return document.documentElement.dataset.mode ?? ''")

    def leads(self, name: str, shard: int) -> bool:
        """Return whether ``shard`` is shown with a leader whose name ends with ``name``."""
        label = "const shard = document.querySelector(arguments[0]); return shard?.ariaLabel ?? shard?.title ?? ''"
        return self.run(label, f'[data-shard="{shard}"]').partition(". ")[0].endswith(name)

    @property
    def has_data(self) -> bool:
        """Whether a node has been shown since the visit began."""
        return bool(self.run("return window.firstDataMs"))

    def count_requests(self, url_part: str) -> int:
        """Return how many ended requests have ``url_part`` in their URL. The browser records only the first 250."""
        urls = self.run("return performance.getEntriesByType('resource').map(each => each.name)")
        return sum(url_part in url for url in urls)

    def first_data_ms(self) -> float:
        """Wait until a node is shown. Return the time from the start of the visit to that frame, in milliseconds."""
        return self.wait_for("a node is shown", lambda: self.run("return window.firstDataMs"))

    def wait_for[Found](self, what: str, condition: Callable[[], Found], patience_s: float = PATIENCE_S) -> Found:
        """Wait until ``condition`` returns a true value, and return it.

        :raises AssertionError: after ``patience_s``, with ``what`` and the current content of the page.
        """
        until = time.monotonic() + patience_s
        while not (found := condition()):
            if time.monotonic() > until:
                parts = ("headline", "second", "live", "story", "nodes", "shards")
                shown = "return document.querySelector(`[data-part=${arguments[0]}]`)?.innerText ?? ''"
                content = {name: " ".join(self.run(shown, name).split())[:300] for name in parts}
                complaints = "\n".join(self.complaints())
                raise AssertionError(
                    f"after {patience_s} s still waiting for: {what}; mode {self.mode!r}, {content}\n{complaints}"
                )
            time.sleep(POLL_S)
        return found
