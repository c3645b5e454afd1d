"""``vizctl open``, and incident files in pipes."""

import gzip
import json
import signal
import subprocess
import urllib.request
from pathlib import Path
from typing import Any

from websockets.sync.client import connect

from tests.support.processes.child import Child
from tests.support.processes.daemon import TIMEOUT_S, Daemon, close_of, hear
from tests.support.processes.vizctl import VIZCTL, VizctlCase, environment
from tests.support.programs import program
from vizd.wire.vizd_pb2 import SWIM_KIND_CONFIRM, SwimEvt, VizEvent


def get(url: str) -> Any:
    with urllib.request.urlopen(url, timeout=TIMEOUT_S) as answer:
        return json.load(answer)


class OpenTests(VizctlCase):
    def setUp(self) -> None:
        self.daemon = Daemon("--data-dir", str(Path(self.mktemp()).absolute()))
        self.addCleanup(self.daemon.kill)

    def shell(self, script: str, **extra: str) -> subprocess.Popen[str]:
        """Run a script in which ``$V`` is ``vizctl``."""
        process = Child(
            [program("bash"), "-o", "pipefail", "-c", script], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
            text=True, env=environment(V=VIZCTL, VIZCTL_URL=self.url, **extra),
        )  # fmt: skip
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def test_an_export_is_opened_from_a_pipe_in_the_browser_until_ctrl_c(self) -> None:
        node = self.publish()
        node.send([VizEvent(swim=SwimEvt(node=2, kind=SWIM_KIND_CONFIRM))])
        node.wait_stored()
        [incident] = self.daemon.get("/api/incidents")[1]["incidents"]
        process = self.shell('exec "$V" open - < <("$V" export - | gzip)', BROWSER="echo browser %s")
        url = process.stdout.readline().strip()
        self.assertRegex(url, r"^http://127\.0\.0\.1:\d+/$")
        self.assertEqual(process.stdout.readline(), f"browser {url}\n")
        [opened] = get(f"{url}api/incidents")["incidents"]
        self.assertEqual([opened[each] for each in ("id", "open")], [incident["id"], True])
        self.assertEqual(self.vizctl("--url", url, "history").stdout, self.ask("history"))
        with connect(f"ws{url[4:]}ws/events?json=true&incidents=true") as ws:
            connected = hear(ws)
            self.assertEqual(connected["file"], get(f"{url}api/stats")["file"])
            self.assertEqual(connected["server_time_ms"], connected["file"]["to_ms"])
            process.send_signal(signal.SIGINT)
            last_messages, close_code, _ = close_of(ws)
            self.assertLessEqual({"batch", "summary", "incident"}, {each["type"] for each in last_messages})
            self.assertEqual(close_code, 1001)
        messages = process.communicate(timeout=TIMEOUT_S)[1].splitlines()
        self.assertEqual((process.returncode, len(messages)), (0, 2), messages)
        self.assertRegex(messages[1], r"^4 events and 1 incident from 20.*Z; Ctrl-C ends$")

    def test_top_says_that_it_shows_a_file(self) -> None:
        self.publish()
        process = self.shell('exec "$V" open - < <("$V" export -)', BROWSER="true")
        url = process.stdout.readline().strip()
        self.assertRegex(self.vizctl("--url", url, "top").stdout, r"(?m)^file  \d\d:\d\d:\d\dZ  http://")

    def test_a_file_is_exported_to_a_pipe_and_replayed_from_it(self) -> None:
        self.publish()
        replay = f"replay /dev/stdin --grpc 127.0.0.1:{self.daemon.grpc_port} --force --speed max"
        process = self.shell(f'"$V" export /dev/stdout | "$V" {replay}')
        messages = process.communicate(timeout=TIMEOUT_S)[1]
        self.assertEqual((process.returncode, messages.count("3 events in 1 window")), (0, 2), messages)
        self.assertNotIn("1 windows", messages)

    def test_what_cannot_be_opened_is_reported(self) -> None:
        self.publish()
        file = Path(self.mktemp())
        self.ask("export", str(file))
        port = str(self.daemon.http_port)
        self.assertIn("use another --port", self.trouble("open", str(file), "--no-browser", "--port", port))
        self.assertIn("No such file", self.trouble("open", "absent"))
        file.write_bytes(gzip.compress(b"something else"))
        self.assertIn("not an incident file", self.trouble("open", str(file)))
        self.assertIn("standard output", self.trouble("--json", "export", "-", status=2))
