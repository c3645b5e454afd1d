"""What two operators do during the outages of ``outages``, so that the recording has each kind of request."""

import json
import urllib.request
from pathlib import Path
from typing import Any

from tests.support.processes.daemon import TIMEOUT_S, Daemon
from tests.support.tokens import token_named

HOUR_MS = 3_600_000
REPEATED_TEXTS = ("checking the disks", "kernel update", "räck 2 has no power", "new switch")
"""The notes and reasons that the actions of the incidents repeat, whatever their sentences are."""
_FIRST_NOTE, _ENDED_REASON, _OPEN_NOTE, _ACTIVE_REASON = REPEATED_TEXTS


def operator_option(path: Path) -> str:
    """Write the tokens of Ana and Ben, and return the option of a daemon that accepts them."""
    path.write_text("".join(f"{token_named(name)} {name}\n" for name in ("Ana", "Ben")))
    return f"--operator-token-file={path}"


def _act(daemon: Daemon, name: str, method: str, path: str, **body: Any) -> Any:
    request = urllib.request.Request(
        f"http://127.0.0.1:{daemon.http_port}/api/{path}",
        data=json.dumps(body).encode(),
        headers={"Authorization": f"Bearer {token_named(name)}"},
        method=method,
    )
    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with without_proxy.open(request, timeout=TIMEOUT_S) as answer:
        return json.load(answer)


def act_on_first_outage(daemon: Daemon, incident: Any) -> None:
    """Make an acknowledgement and a silence, and let the other operator end both."""
    acknowledgement = f"incidents/{incident['id']}/acknowledgement"
    _act(daemon, "Ana", "POST", acknowledgement, note=_FIRST_NOTE)
    nodes = incident["nodes"][:1]
    silence = _act(daemon, "Ana", "POST", "silences", duration_ms=HOUR_MS, nodes=nodes, reason=_ENDED_REASON)
    _act(daemon, "Ben", "DELETE", acknowledgement)
    _act(daemon, "Ben", "DELETE", f"silences/{silence['id']}")


def act_on_open_outage(daemon: Daemon, incident: Any) -> None:
    """Leave an acknowledgement, an active silence, a planned one, and one that ends by itself."""
    _act(daemon, "Ben", "POST", f"incidents/{incident['id']}/acknowledgement", note=_OPEN_NOTE)
    short = _act(daemon, "Ben", "POST", "silences", duration_ms=1_000, nodes=["db-2"])
    _act(daemon, "Ana", "POST", "silences", duration_ms=HOUR_MS, nodes=["db-3"], reason=_ACTIVE_REASON)
    plan = {"from_ms": short["from_ms"] + 24 * HOUR_MS, "duration_ms": HOUR_MS}
    _act(daemon, "Ben", "POST", "silences", **plan, reason="upgrade")


def act_after_keyframe(daemon: Daemon) -> int:
    """Start a silence that only a window has, and return its start."""
    silence = _act(daemon, "Ben", "POST", "silences", duration_ms=HOUR_MS, nodes=["db-2", "db-3"], reason="new cables")
    return int(silence["from_ms"])
