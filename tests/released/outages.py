"""Records what daemons store about a cluster with two outages. The first has ended, and the second is open.

First two of five nodes that publish are killed and return. Then two of three watched nodes die. Of two receivers of
notifications, one confirms all messages, and the other none; only the first gets warnings. In each outage,
``operators`` act. The folder gets these files:

    data-directory.zip   the data directory, with the archive and ``notifications.json``
    redis-log.aof.gz     the commands that create the log and the record of notifications in Redis
    redis-archive.zip    the archive of the daemon with Redis
    incident.viz         the file that ``vizctl export`` has written
    expected.json        what the daemons of this version answer about these files
"""

import contextlib
import hashlib
import shutil
import subprocess
import sysconfig
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from tests.released.logs import (
    keyframes_in_redis,
    keyframes_on_disk,
    save_redis,
    start_recording_redis,
    wait_until,
)
from tests.released.operators import act_after_keyframe, act_on_first_outage, act_on_open_outage, operator_option
from tests.support.processes.daemon import Daemon
from tests.support.processes.recorded_nodes import RecordedNodes
from tests.support.watch.server import NodeServer
from tests.support.web.served_log import serve_file
from tests.support.web.webhook import Webhook

VIZCTL = str(Path(sysconfig.get_path("scripts"), "vizctl"))
PUBLIC_URL = "http://vizd.example"
WATCHED_SHARDS = (100, 101)
"""The nodes that publish do not have these."""
SETTLE_S = 20
"""In this time, the daemons find all that the open outage has caused. An earlier acknowledgement would expire."""
INCIDENT_KEYS = ("id", "cause", "severity", "open", "from_ms", "to_ms", "nodes", "shards", "impact", "archived")
STATUS_KEYS = ("node", "name", "verdict", "watched", "shard", "leader", "term", "writes", "replicas")
ACTION_KEYS = ("at_ms", "kind", "by")
SILENCE_KEYS = ("id", "by", "nodes", "from_ms", "until_ms", "reason")
NOTIFICATION_KEYS = ("at_ms", "incident", "title", "receiver", "kind", "result", "reason")
"""Later versions may describe incidents, statuses, actions and silences in other words. Attempts go on."""
SEVERITIES = ("warning = ", "")
"""What the lines of the confirming and the failing receiver begin with."""


def receiver_key(url: str) -> str:
    """Return the name of a receiver in the record of sent notifications."""
    return hashlib.sha256(url.encode()).hexdigest()[:8]


def notify_options(path: Path, webhooks: Sequence[Webhook], severities: Sequence[str]) -> list[str]:
    """Write a file of receivers, and return the options of a daemon that sends to them."""
    path.write_text("\n".join(severity + each.url for severity, each in zip(severities, webhooks, strict=True)))
    return [f"--notify-file={path}", f"--public-url={PUBLIC_URL}"]


def export(daemon: Daemon, path: Path, *options: str) -> None:
    """Write the log of a daemon as an incident file; without options, all of it."""
    url = f"http://127.0.0.1:{daemon.http_port}"
    subprocess.run([VIZCTL, "--url", url, "export", str(path), *options], capture_output=True, timeout=60, check=True)


def _describe(node: NodeServer, epoch: int, failed: Sequence[NodeServer] = ()) -> None:
    """Set the view of a watched node. ``db-1`` leads all shards."""
    peers = {name: "follower" for name in ("db-1", "db-2", "db-3") if name != node.name}
    peers |= {each.name: "failed" for each in failed}
    node.describe(dict.fromkeys(WATCHED_SHARDS, node.name == "db-1"), epoch, peers)


def _only(keys: Sequence[str], items: Sequence[dict[str, Any]]) -> list[dict[str, Any]]:
    return [{key: each[key] for key in keys if key in each} for each in items]


def _facts_of(incidents: Sequence[dict[str, Any]]) -> list[dict[str, Any]]:
    facts = _only(INCIDENT_KEYS, incidents)
    for fact, incident in zip(facts, incidents, strict=True):
        fact["actions"] = _only(ACTION_KEYS, incident["actions"])
        if incident["open"]:
            fact["acknowledgement"] = incident["acknowledgement"]
    return facts


def _ask_about_silences(get: Callable[[str], Any]) -> dict[str, Any]:
    return {"/api/silences": {"silences": _only(SILENCE_KEYS, get("/api/silences")["silences"])}}


def _ask_about_notifications(get: Callable[[str], Any], path: str = "/api/notifications") -> dict[str, Any]:
    items = get(path)["notifications"]
    assert {item["result"] for item in items} >= {"sent", "failed"}, (path, items)
    return {path: {"notifications": _only(NOTIFICATION_KEYS, items)}}


def _ask(get: Callable[[str], Any], incidents_path: str, cluster_path: str) -> dict[str, Any]:
    """Return the incidents and the statuses, by path."""
    return {
        incidents_path: {"incidents": _facts_of(get(incidents_path)["incidents"])},
        cluster_path: {"statuses": _only(STATUS_KEYS, get(cluster_path)["statuses"])},
    }


def _last_event_ms(daemon: Daemon) -> int:
    return int(daemon.get("/api/history")[1]["batches"][-1]["window_end"])


def _ask_about_log(daemon: Daemon) -> dict[str, Any]:
    at_ms = _last_event_ms(daemon)
    answers = _ask(lambda path: daemon.get(path)[1], f"/api/incidents?at={at_ms}", f"/api/cluster?to={at_ms}")
    answers |= _ask_about_notifications(lambda path: daemon.get(path)[1], f"/api/notifications?to={at_ms}")
    return {"at_ms": at_ms, "answers": answers, "silences": _ask_about_silences(lambda path: daemon.get(path)[1])}


def _ask_about_archive(daemon: Daemon, directory: Path) -> dict[str, Any]:
    """Return the answers of a daemon that has only the archive in ``directory``."""
    path = "/api/incidents?from=0"
    answers = {path: {"incidents": _facts_of(daemon.get(path)[1]["incidents"])}}
    answers |= _ask_about_notifications(lambda path: daemon.get(path)[1], "/api/notifications?from=0")
    for part in sorted(directory.glob("*.begin.vizd")):
        api = f"/archive/{part.name.removesuffix('.begin.vizd')}/api"
        answers |= _ask(lambda path: daemon.get(path)[1], f"{api}/incidents", f"{api}/cluster")
        file = daemon.get(f"{api}/stats")[1]["file"]
        answers[f"{api}/stats"] = {"file": {"exact": file["exact"], "damage": file["damage"]}}
    return answers


def _outages(daemon: Daemon, *, is_open: bool) -> list[Any]:
    incidents = daemon.get("/api/incidents")[1]["incidents"]
    return [each for each in incidents if each["impact"]["shards"] and each["open"] == is_open]


def record_outages(folder: Path) -> dict[str, Any]:
    """Write the files to ``folder``, and return the content of ``expected.json``."""
    with contextlib.ExitStack() as stack:
        place = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        directory = place / "data"
        server = stack.enter_context(contextlib.closing(start_recording_redis()))
        confirming = stack.enter_context(contextlib.closing(Webhook()))
        failing = stack.enter_context(contextlib.closing(Webhook(status=503)))
        watched = [NodeServer(name) for name in ("db-1", "db-2", "db-3")]
        for node in watched:
            _describe(node, epoch=100_000)
            stack.callback(node.start().stop)

        def start(*options: str) -> Daemon:
            daemon = Daemon(*options)
            stack.callback(daemon.kill)
            return daemon

        options = notify_options(place / "receivers", [confirming, failing], SEVERITIES)
        options.append(operator_option(place / "operators"))
        options.append(f"--watch={','.join(map(str, watched))}")
        on_disk = start(f"--data-dir={directory}", *options)
        beside_redis = place / "beside-redis"
        in_redis = start(f"--redis-url={server.url}", f"--default-data-dir={beside_redis}", *options)
        daemons = (on_disk, in_redis)

        for daemon in daemons:
            publishing = RecordedNodes("raft/two-killed", daemon.grpc_port, version="0.4.2")
            publishing.start()
            stack.callback(publishing.stop)
        wait_until(lambda: all(_outages(each, is_open=True) for each in daemons), "first outage")
        for daemon in daemons:
            act_on_first_outage(daemon, *_outages(daemon, is_open=True))
        wait_until(lambda: all(_outages(each, is_open=False) for each in daemons), "outage that has ended")

        survivor, *victims = watched
        for node in victims:
            node.stop()
        _describe(survivor, epoch=100_010, failed=victims)
        wait_until(lambda: all(_outages(each, is_open=True) for each in daemons), "open outage")
        time.sleep(SETTLE_S)
        for daemon in daemons:
            act_on_open_outage(daemon, *_outages(daemon, is_open=True))

        # A later version restores the open incident from a keyframe, and does not only compute it again.
        disk_count = keyframes_on_disk(directory)
        redis_count = keyframes_in_redis(server)
        wait_until(lambda: keyframes_on_disk(directory) > disk_count, "keyframe with the open outage")
        wait_until(lambda: keyframes_in_redis(server) > redis_count, "keyframe with the open outage")

        acted_ms = max(map(act_after_keyframe, daemons))
        wait_until(lambda: min(map(_last_event_ms, daemons)) > acted_ms, "event after the last action")

        expected: dict[str, Any] = {
            "severities": SEVERITIES,
            "receivers": {"confirming": receiver_key(confirming.url), "failing": receiver_key(failing.url)},
            "data_directory": _ask_about_log(on_disk),
            "redis_log": _ask_about_log(in_redis),
        }
        export(on_disk, folder / "incident.viz")
        for daemon in daemons:
            daemon.end()
        shutil.make_archive(str(folder / "data-directory"), "zip", directory)
        save_redis(server, folder / "redis-log.aof.gz")

        opened = serve_file((folder / "incident.viz").read_bytes())
        expected["incident_file"] = _ask(opened.json, "/api/incidents", "/api/cluster")
        expected["incident_file"] |= _ask_about_silences(opened.json) | _ask_about_notifications(opened.json)
        archive = directory / "incidents"
        expected["archive"] = _ask_about_archive(start(f"--incident-dir={archive}"), archive)
        archive = beside_redis / "incidents"
        shutil.make_archive(str(folder / "redis-archive"), "zip", archive)
        expected["redis_archive"] = _ask_about_archive(start(f"--incident-dir={archive}"), archive)
        return expected
