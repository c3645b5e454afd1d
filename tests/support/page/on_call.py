"""A daemon with operators and an open incident, and what a user does on its page."""

import atexit
import json
import tempfile
import time
import urllib.request
from collections.abc import Iterable, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from selenium.webdriver import Keys

from tests.support.events.decoded import event_json
from tests.support.events.protobuf import event_of
from tests.support.page.case import alive, elected
from tests.support.page.chromium import Page
from tests.support.page.content import PATIENCE_S
from tests.support.processes.daemon import Daemon
from vizd.client.publisher import Publisher

__all__ = ["ANA", "BEN", "BEN_NAME", "LONG_NAMES", "VIEWER", "Night", "is_in_sight", "sign_in"]

ANA = "token-of-ana-0123456789"
BEN = "token-of-ben-0123456789"
VIEWER = "token-of-a-viewer-0123456789"
_OF_NODES = "token-of-the-nodes-0123456789"
BEN_NAME = "<b>Benedikta</b> Oberhollenzer-Wolkenstein of the storage team"
LONG_NAMES = (
    "frankfurt-primary-storage-replica-with-a-long-name",
    "amsterdam-secondary-archive-host-in-the-second-rack",
    "stockholm-tertiary-witness-machine-behind-the-firewall",
)
_IS_IN_SIGHT = """
const element = document.querySelector(arguments[0]);
const {left, right, top, bottom} = element.getBoundingClientRect();
return [top + 2, bottom - 2].every(y => element.contains(document.elementFromPoint((left + right) / 2, y)));
"""


class Night:
    """Three nodes, of which the third has died. It runs until ``close``, or the end of the process.

    :param replicas: the nodes of some shards, the leader first. Each node also leads the shard with its number.
    :param prelude: see ``Daemon``.
    :ivar operators: the daemon's file of operators.
    :ivar link: the path and query of a notification's link.
    """

    def __init__(
        self,
        *options: str,
        names: tuple[str, ...] = LONG_NAMES,
        is_reading_open: bool = False,
        replicas: dict[int, tuple[int, ...]] | None = None,
        prelude: str = "",
    ) -> None:
        self._stack = ExitStack()
        atexit.register(self.close)
        folder = Path(self._stack.enter_context(tempfile.TemporaryDirectory()))
        self.operators = folder / "operators"
        self.operators.write_text(f"{ANA} Ana\n{BEN} {BEN_NAME}\n")
        options += (f"--operator-token-file={self.operators}",)
        if not is_reading_open:
            for option, token in (("token-file", VIEWER), ("publish-token-file", _OF_NODES)):
                (folder / option).write_text(f"{token}\n")
                options += (f"--{option}={folder / option}",)
        self.daemon = Daemon(*options, prelude=prelude)
        self._stack.callback(self.daemon.kill)

        self._names = names
        self._nodes: dict[int, Publisher] = {}
        self._start_nodes(range(1, len(names) + 1))
        self._replicas = replicas or {}
        self.elect_leaders(term=1)
        self.kill(3)
        self.daemon.wait_until(lambda: any(each["shards"] for each in self.ask("/api/incidents")["incidents"]))
        self.incident_id = self.ask("/api/incidents")["incidents"][0]["id"]
        self.link = f"/?incident={self.incident_id}"

    def _start_nodes(self, numbers: Sequence[int]) -> None:
        for number in numbers:
            node = Publisher(f"127.0.0.1:{self.daemon.grpc_port}", number, self._names[number - 1], token=_OF_NODES)
            node.start()
            self._stack.callback(node.close, 0)
            self._nodes[number] = node
        self._tell((number, event) for number in numbers for event in (alive(number), elected(number, number)))

    def _tell(self, events: Iterable[tuple[int, dict[str, Any]]]) -> None:
        """Let nodes, given by number, publish events. Wait until the daemon has stored all of them."""
        now_ms = time.time_ns() // 1_000_000
        senders = set()
        for number, event in events:
            self._nodes[number].emit_all([event_of(event | {"ts": now_ms})])
            senders.add(self._nodes[number])
        for node in senders:
            assert node.flush(PATIENCE_S), node.stats

    def elect_leaders(self, term: int) -> None:
        """Let the ``replicas`` of each shard report, and the first one win an election, if all of them are up."""
        groups = [(shard, group) for shard, group in self._replicas.items() if self._nodes.keys() >= set(group)]
        self._tell((each, event_json("Wal.Fsync", each, shard, node=each)) for shard, group in groups for each in group)
        self._tell((leader, elected(shard, leader, term)) for shard, (leader, *_) in groups)

    def kill(self, number: int) -> None:
        """End a node, and let node 1 confirm it as dead."""
        self._nodes.pop(number).close(0)
        self._tell([(1, event_json("Swim.Confirm", node=number))])

    def revive(self, *numbers: int) -> None:
        """Start nodes again, and let node 1 report them as alive."""
        self._start_nodes(numbers)
        self._tell((1, alive(number)) for number in numbers)

    def ask(self, path: str, method: str = "GET", **body: Any) -> Any:
        """Send a request as Ben, and return the answer."""
        url = f"http://127.0.0.1:{self.daemon.http_port}{path}"
        data = json.dumps(body).encode() if body else None
        request = urllib.request.Request(url, data, {"Vizd-Token": BEN}, method=method)
        with urllib.request.urlopen(request, timeout=PATIENCE_S) as response:
            return json.load(response)

    def acknowledgement(self) -> dict[str, Any] | None:
        return self.ask(f"/api/incidents/{self.incident_id}")["incident"]["acknowledgement"]

    def silences(self) -> list[dict[str, Any]]:
        return self.ask("/api/silences")["silences"]

    def undo_actions(self) -> None:
        for silence in self.silences():
            self.ask(f"/api/silences/{silence['id']}", "DELETE")
        if self.acknowledgement():
            self.ask(f"/api/incidents/{self.incident_id}/acknowledgement", "DELETE")

    def close(self) -> None:
        self._stack.close()


def sign_in(page: Page, token: str, *, is_remembered: bool = False) -> None:
    """Fill in the form for a token, as soon as it is open, and send it."""
    field = page.shown("#token[open] [type=password]")
    if is_remembered:
        page.shown("#token [type=checkbox]").click()
    field.clear()
    field.send_keys(token, Keys.ENTER)


def is_in_sight(page: Page, selector: str) -> bool:
    """Return whether the first element that matches is within the window, and not covered."""
    return page.run(_IS_IN_SIGHT, selector)
