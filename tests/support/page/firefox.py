"""Headless Firefox, driven over WebDriver BiDi, for tests of the page in a second browser.

It needs Debian's ``firefox-esr``, or another Firefox on the path. Firefox speaks this protocol itself, so there is no
driver program. All tests of a process share one browser, and each page has its own tab.
"""

import atexit
import base64
import functools
import itertools
import json
import os
import re
import subprocess
import tempfile
import threading
from pathlib import Path
from typing import Any

from websockets.sync.client import connect

from tests.support.page.content import NOTE_FIRST_DATA, PATIENCE_S, PageContent
from tests.support.processes.child import Child
from tests.support.programs import program

__all__ = ["FirefoxPage", "open_in_firefox"]

MAX_MESSAGE_BYTES = 1 << 26
"""A picture of a large page, in base64, has a few MiB."""

_PREFERENCES = {
    "browser.startup.page": 0,
    "browser.startup.homepage_override.mstone": "ignore",
    "browser.newtabpage.enabled": False,
    # The browser must connect to the daemon only. It can't find any other server, and has no reason to look for one.
    "network.dns.disabled": True,
    "network.trr.mode": 5,  # No DNS over HTTPS.
    "network.proxy.type": 0,
    "network.captive-portal-service.enabled": False,
    "network.connectivity-service.enabled": False,
    "network.http.speculative-parallel-limit": 0,
    "app.normandy.enabled": False,
    "app.update.disabledForTesting": True,
    "browser.region.network.url": "",
    "browser.safebrowsing.malware.enabled": False,
    "browser.safebrowsing.phishing.enabled": False,
    "browser.safebrowsing.downloads.enabled": False,
    "browser.search.update": False,
    "datareporting.healthreport.uploadEnabled": False,
    "datareporting.policy.dataSubmissionEnabled": False,
    "datareporting.usage.uploadEnabled": False,
    "dom.push.connection.enabled": False,
    "extensions.getAddons.cache.enabled": False,
    "extensions.systemAddon.update.enabled": False,
    "extensions.update.enabled": False,
    "media.gmp-manager.updateEnabled": False,
    "security.remote_settings.intermediates.enabled": False,
    "services.settings.server": "data:,#remote-settings-dummy/v1",
    "toolkit.telemetry.server": "",
}
_ENVIRONMENT = {
    "TZ": "UTC",
    "MOZ_DISABLE_NONLOCAL_CONNECTIONS": "1",  # Firefox ends if it connects to another machine.
    "MOZ_CRASHREPORTER_DISABLE": "1",
}
_SCHEMES = {"dark": 0, "light": 1}

_RUN = "(script, values) => JSON.stringify(new Function(script).apply(null, JSON.parse(values)))"
_REPORT_VIOLATIONS = """
document.addEventListener('securitypolicyviolation', ({violatedDirective, blockedURI}) =>
    console.error(`violates the policy ${violatedDirective}: ${blockedURI}`))
"""


class Firefox:
    """A running browser and its connection.

    :ivar downloads: the folder in which it saves files.
    """

    def __init__(self, scheme: str) -> None:
        """:param scheme: the colour scheme of all pages, ``dark`` or ``light``."""
        path = program("firefox-esr")
        self._profile = tempfile.TemporaryDirectory(prefix="vizd-firefox-", ignore_cleanup_errors=True)
        self.downloads = Path(self._profile.name, "downloads")
        preferences = _PREFERENCES | {
            "browser.download.folderList": 2,  # The folder of the next preference.
            "browser.download.dir": str(self.downloads),
            "layout.css.prefers-color-scheme.content-override": _SCHEMES[scheme],
        }
        lines = [f"user_pref({json.dumps(name)}, {json.dumps(value)});\n" for name, value in preferences.items()]
        Path(self._profile.name, "user.js").write_text("".join(lines))
        self._process = Child(
            [path, "--headless", "--remote-debugging-port=0", "--profile", self._profile.name],
            env=os.environ | _ENVIRONMENT, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True,
        )  # fmt: skip
        atexit.register(self.close)
        self._socket = connect(f"{self._read_address()}/session", max_size=MAX_MESSAGE_BYTES, proxy=None)
        self._numbers = itertools.count(1)
        self.log: list[dict[str, Any]] = []
        self.command("session.new", capabilities={})
        self.command("session.subscribe", events=["log.entryAdded"])
        for script in (NOTE_FIRST_DATA, _REPORT_VIOLATIONS):
            self.command("script.addPreloadScript", functionDeclaration=f"() => {{ {script} }}")

    def _read_address(self) -> str:
        """Return the address at which Firefox listens, as soon as it has printed it."""
        output = self._process.stderr
        assert output is not None
        lines = []
        for line in output:
            lines.append(line)
            if found := re.search(r"ws://\S+", line):
                threading.Thread(target=output.read, daemon=True).start()  # Firefox would wait if the pipe was full.
                return found[0]
        raise AssertionError(f"Firefox has ended before it listened:\n{''.join(lines)}")

    def command(self, method: str, **parameters: Any) -> dict[str, Any]:
        """Call a method of WebDriver BiDi and return its result.

        :raises AssertionError: if Firefox reports an error.
        """
        number = next(self._numbers)
        self._socket.send(json.dumps({"id": number, "method": method, "params": parameters}))
        while True:
            message = json.loads(self._socket.recv(PATIENCE_S))
            if message["type"] == "event":
                self.log.append(message["params"])
            elif message["id"] == number:
                break
        if message["type"] == "error":
            raise AssertionError(f"{method}: {message['error']}: {message['message']}")
        return message["result"]

    def close(self) -> None:
        """End the browser, and delete its profile."""
        self._process.kill()
        self._process.wait(PATIENCE_S)
        self._profile.cleanup()


_browser = functools.cache(Firefox)


class FirefoxPage(PageContent):
    """A tab of Firefox."""

    def __init__(self, width: int, height: int, scheme: str) -> None:
        self._browser = _browser(scheme)
        self._context = self._browser.command("browsingContext.create", type="tab")["context"]
        self.resize(width, height)

    def command(self, method: str, **parameters: Any) -> dict[str, Any]:
        """Call a method of WebDriver BiDi for this tab."""
        return self._browser.command(method, context=self._context, **parameters)

    def resize(self, width: int, height: int) -> None:
        """Set the size of the viewport in CSS pixels."""
        self.command("browsingContext.setViewport", viewport={"width": width, "height": height})

    def visit(self, url: str) -> None:
        """Open ``url`` and wait until the document and its modules are loaded."""
        self.command("browsingContext.navigate", url=url, wait="complete")

    def run(self, script: str, *arguments: Any) -> Any:
        """See ``PageContent``."""
        answer = self._browser.command(
            "script.callFunction",
            functionDeclaration=_RUN,
            arguments=[{"type": "string", "value": text} for text in (script, json.dumps(arguments))],
            target={"context": self._context},
            awaitPromise=False,
            userActivation=True,
        )
        if answer["type"] == "exception":
            raise AssertionError(f"{answer['exceptionDetails']['text']} in {script}")
        return json.loads(answer["result"].get("value", "null"))

    def press(self, *keys: str) -> None:
        """See ``PageContent``."""
        strokes = [{"type": kind, "value": key} for key in "".join(keys) for kind in ("keyDown", "keyUp")]
        self.command("input.performActions", actions=[{"type": "key", "id": "keys", "actions": strokes}])

    def click(self, selector: str) -> None:
        """Click the middle of the first element that matches."""
        box = self.box(selector)
        self.click_at(box["x"] + box["width"] / 2, box["y"] + box["height"] / 2)

    def click_at(self, x: float, y: float) -> None:
        """Click a point of the window."""
        steps = [
            {"type": "pointerMove", "x": round(x), "y": round(y)},
            {"type": "pointerDown", "button": 0},
            {"type": "pointerUp", "button": 0},
        ]
        self.command("input.performActions", actions=[{"type": "pointer", "id": "mouse", "actions": steps}])

    def complaints(self) -> list[str]:
        """See ``PageContent``."""
        self._browser.command("session.status")  # What was logged before arrives before the answer.
        log, self._browser.log = self._browser.log, []
        return [f"{each['type']}: {each['text']}" for each in log if each["level"] == "error"]

    def picture(self) -> bytes:
        """See ``PageContent``."""
        return base64.b64decode(self.command("browsingContext.captureScreenshot")["data"])

    @property
    def saved_files(self) -> list[str]:
        """The names of the files that this browser has saved."""
        return [each.name for each in self._browser.downloads.glob("*")]

    def close(self) -> None:
        """See ``PageContent``."""
        self.command("browsingContext.close")


def open_in_firefox(url: str, width: int = 1440, height: int = 900, scheme: str = "dark") -> FirefoxPage:
    """Open ``url`` in a new tab of Firefox.

    :param scheme: the colour scheme, ``dark`` or ``light``.
    """
    page = FirefoxPage(width, height, scheme)
    page.visit(url)
    return page
