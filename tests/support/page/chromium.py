"""Headless Chromium, driven over WebDriver, for tests that open the page as an operator does.

It needs Debian's ``chromium`` and ``chromium-driver``, or other builds of one version on the path. All tests of a
process share one browser for each scale of the display, and each page has its own tab.
"""

import atexit
import base64
import functools
import os
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from selenium import webdriver
from selenium.common import StaleElementReferenceException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.remote.webelement import WebElement

from tests.support.page.clock import SKIPPABLE_CLOCK
from tests.support.page.content import NOTE_FIRST_DATA, PATIENCE_S, PageContent
from tests.support.page.random_delays import DELAY_AT_RANDOM
from tests.support.programs import program

__all__ = ["HIDE_TAB", "Page", "open_page"]

HIDE_TAB = """
Object.defineProperty(document, 'hidden', {get: () => true})
window.requestAnimationFrame = () => 1
"""
"""What a browser does with the page of a tab in the background: it is not drawn."""

_HEADLESS_SHELL = Path("/usr/lib/chromium/chromium-headless-shell")
"""Debian's Chromium without its user interface, which needs much less CPU time. The script of this name on the path
would leave the browser running at the end."""
_FLAGS = (
    "--headless=new",
    *(["--no-sandbox"] if os.geteuid() == 0 else []),  # Chromium does not start as root with its sandbox.
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--hide-scrollbars",
    "--disable-extensions",
    "--disable-features=SpareRendererForSitePerProcess,PreloadTopChromeWebUI",  # Processes that no test uses.
    # The browser must connect to the daemon only.
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-default-apps",
)


@functools.cache
def _driver(scale: float) -> webdriver.Chrome:
    """Start the browser that all tests with this scale of the display share. It ends with this process."""
    options = webdriver.ChromeOptions()
    # With both paths given, selenium does not search for or download anything.
    if _HEADLESS_SHELL.exists():
        options.binary_location = str(_HEADLESS_SHELL)
        options.set_capability("browserName", "chrome-headless-shell")
    else:
        options.binary_location = program("chromium")
    service = Service(program("chromedriver"), env=os.environ | {"TZ": "UTC"})
    profile = tempfile.TemporaryDirectory(prefix="vizd-chromium-")
    atexit.register(profile.cleanup)
    for flag in (*_FLAGS, f"--force-device-scale-factor={scale}", f"--user-data-dir={profile.name}"):
        options.add_argument(flag)
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    driver = webdriver.Chrome(options=options, service=service)
    atexit.register(driver.quit)
    # Selenium waits 120 s for an answer. A longer command would go on, and block those of the next test.
    driver.set_script_timeout(PATIENCE_S)
    driver.set_page_load_timeout(PATIENCE_S)
    return driver


@contextmanager
def _replaced_after_error(driver: webdriver.Chrome) -> Iterator[None]:
    """End the browser if the block fails, because its state is then unknown. The next page starts another."""
    try:
        yield
    except Exception:
        _driver.cache_clear()
        atexit.unregister(driver.quit)
        driver.quit()
        raise


class Page(PageContent):
    """A browser tab. Only one is open at a time.

    :ivar driver: the WebDriver, for actions that have no method here.
    """

    def __init__(self, width: int, height: int, scheme: str, scale: float) -> None:
        self.driver = _driver(scale)
        self._home = self.driver.window_handles[0]
        self.driver.switch_to.new_window("tab")
        self.resize(width, height)
        self.command("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        self.command("Page.addScriptToEvaluateOnNewDocument", source=NOTE_FIRST_DATA)
        if most_ms := int(os.environ.get("PAGE_DELAY_MS", "0")):
            self.command("Page.addScriptToEvaluateOnNewDocument", source=DELAY_AT_RANDOM % most_ms)
        self.command("Page.addScriptToEvaluateOnNewDocument", source=SKIPPABLE_CLOCK)
        self.driver.get_log("browser")  # Discard the messages of earlier tabs.

    def command(self, name: str, **parameters: Any) -> Any:
        """Call a method of the DevTools protocol."""
        return self.driver.execute_cdp_cmd(name, parameters)

    def resize(self, width: int, height: int) -> None:
        """Set the size of the viewport in CSS pixels. Below a width of 720 it is that of a phone."""
        # With the factor 0, the browser keeps its own. An emulated one would not round the layout as a display does.
        self.command(
            "Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=0, mobile=width < 720
        )

    def visit(self, url: str) -> None:
        """Open ``url`` and wait until the document and its modules are loaded."""
        self.driver.get(url)

    def run(self, script: str, *arguments: Any) -> Any:
        """See ``PageContent``."""
        return self.driver.execute_script(script, *arguments)

    def find(self, selector: str) -> list[WebElement]:
        """Return all elements that match, in document order."""
        return self.driver.find_elements("css selector", selector)

    def shown(self, selector: str) -> WebElement:
        """Wait until an element that matches is displayed, and return the first such one."""

        def first() -> WebElement | None:
            with suppress(StaleElementReferenceException):
                return next((each for each in self.find(selector) if each.is_displayed()), None)
            return None

        return self.wait_for(f"{selector} is shown", first)

    def wait_for_answers(self) -> None:
        """Wait until no request, handshake or ping of the page is on the network."""
        self.run("return testClock.answered()")

    def skip_time(self, seconds: float) -> None:
        """Set the page's clock forward at once. Each timer that becomes due runs once."""
        self.run("return testClock.skip(arguments[0])", seconds * 1_000)

    def fast_forward[Found](self, what: str, condition: Callable[[], Found], patience_s: float = PATIENCE_S) -> Found:
        """As ``wait_for``, for a condition that needs the page's timers: skip a second after each look.

        No time is skipped while the page awaits the daemon, so a busy machine does not make an answer seem later. The
        daemon's clock is not changed. The page's estimate of it is ahead until the next pong, or for good if it polls.
        """

        def look_and_skip() -> Found:
            found = condition()
            if not found:
                self.run("return testClock.awaitsDaemon() || testClock.skip(1_000)")
            return found

        return self.wait_for(what, look_and_skip, patience_s)

    def press(self, *keys: str) -> None:
        """See ``PageContent``."""
        webdriver.ActionChains(self.driver).send_keys(*keys).perform()

    def double_tap(self, selector: str, between: Callable[[], object]) -> None:
        """Click twice at the middle of an element. Their events are 0.2 s apart, however long the wait is."""
        box = self.box(selector)
        click = {"x": box["x"] + box["width"] / 2, "y": box["y"] + box["height"] / 2, "button": "left"}
        first_s = time.time()
        for count, at_s in ((1, first_s), (2, first_s + 0.2)):
            for kind in ("mousePressed", "mouseReleased"):
                self.command("Input.dispatchMouseEvent", type=kind, clickCount=count, timestamp=at_s, **click)
            if count == 1:
                self.wait_for("the first tap has had its effect", between)

    def complaints(self) -> list[str]:
        """See ``PageContent``."""
        return [
            f"{each['source']}: {each['message']}"
            for each in self.driver.get_log("browser")
            if each["level"] == "SEVERE" or each["source"] == "security"
        ]

    def picture(self) -> bytes:
        """See ``PageContent``."""
        return base64.b64decode(self.command("Page.captureScreenshot", format="png")["data"])

    def close(self) -> None:
        """See ``PageContent``."""
        with _replaced_after_error(self.driver):
            # A test that has failed may still hold a key or a button.
            webdriver.ActionChains(self.driver).reset_actions()
            self.driver.close()
            self.driver.switch_to.window(self._home)


def open_page(url: str, width: int = 1440, height: int = 900, scheme: str = "dark", scale: float = 1) -> Page:
    """Open ``url`` in a new tab.

    :param scheme: the colour scheme, ``dark`` or ``light``.
    :param scale: that of the display, such as 1.25 for 125 %. Each scale needs a browser of its own.
    """
    with _replaced_after_error(_driver(scale)):
        page = Page(width, height, scheme, scale)
        page.visit(url)
    return page
