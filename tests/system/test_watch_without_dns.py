"""Watchers that start while DNS is down, and have no data directory."""

import os
import subprocess
import sys
from pathlib import Path

from tests.support.processes.child import Child
from tests.support.processes.daemon import Daemon, environment
from tests.support.processes.shared_case import SharedCase
from tests.support.watch.answers import open_findings, wait_for_stream
from tests.support.watch.server import NodeServer

RESOLVER = """
import os, socket

system_resolver = socket.getaddrinfo

def resolve(host, *arguments, **options):
    if host == "kv.test" and os.environ["DNS"] == "down":
        raise socket.gaierror(socket.EAI_AGAIN, "DNS is down")
    return system_resolver("127.0.0.1" if host == "kv.test" else host, *arguments, **options)

socket.getaddrinfo = resolve
"""


class RestartTests(SharedCase):
    def setUp(self) -> None:
        node = NodeServer().start()
        self.addCleanup(node.stop)
        self.entry = str(node).replace("127.0.0.1", "kv.test")
        self.place = Path(self.mktemp()).absolute()
        self.place.mkdir()
        (self.place / "sitecustomize.py").write_text(RESOLVER)
        self.python_path = os.pathsep.join(filter(None, [str(self.place), os.environ.get("PYTHONPATH")]))

    def test_a_daemon_finds_the_last_addresses_in_redis(self) -> None:
        self.redis()
        first = self.daemon(f"--watch={self.entry}", PYTHONPATH=self.python_path, DNS="up")
        wait_for_stream(first, "talking")
        first.wait_until(lambda: "127.0.0.1" in self.server.ask("HGET", "{norikv-vizd}:addresses", "kv.test"))
        first.end()
        second = self.daemon(f"--watch={self.entry}", PYTHONPATH=self.python_path, DNS="down")
        second.wait_for("kv.test does not resolve, so its last addresses are watched")
        wait_for_stream(second, "talking")
        self.assertEqual(open_findings(second), [])

    def test_vizctl_watch_finds_them_in_the_state_directory_of_its_user(self) -> None:
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        vizctl = Path(sys.executable).with_name("vizctl")
        command = [str(vizctl), "watch", self.entry, f"--grpc=127.0.0.1:{daemon.grpc_port}"]
        for dns in ("up", "down"):
            variables = environment(PYTHONPATH=self.python_path, XDG_STATE_HOME=str(self.place), DNS=dns)
            with Child(command, env=variables, stderr=subprocess.DEVNULL) as watcher:
                try:
                    wait_for_stream(daemon, "talking")
                finally:
                    watcher.terminate()
            wait_for_stream(daemon, "interrupted")
