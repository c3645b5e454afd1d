"""HAProxy in front of several daemons, with the configuration from ``docs/howto/scale-out.md``."""

import re
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

from bench.programs import program
from bench.redis_server import free_port, wait_for_port
from tests.system.process import Daemon

GUIDE = Path(__file__).parents[2] / "docs/howto/scale-out.md"
_BLOCK = re.compile(r"```haproxy\n(.*?)```", re.DOTALL)


class Balancer:
    """A running HAProxy.

    :ivar http_port: for dashboards.
    :ivar grpc_port: for nodes.
    """

    def __init__(self, daemons: Sequence[Daemon]) -> None:
        self.http_port, self.grpc_port = free_port(), free_port()
        self._place = tempfile.TemporaryDirectory()
        file = Path(self._place.name) / "haproxy.cfg"

        found = _BLOCK.search(GUIDE.read_text(encoding="utf-8"))
        assert found, f"{GUIDE} has no configuration of HAProxy"
        addresses = {"127.0.0.1:9090": self.http_port, "127.0.0.1:9091": self.grpc_port}
        for at, daemon in enumerate(daemons, 1):
            addresses |= {f"10.0.0.{at}:9090": daemon.http_port, f"10.0.0.{at}:9091": daemon.grpc_port}
        text = found[1]
        for address, port in addresses.items():
            assert address in text
            text = text.replace(address, f"127.0.0.1:@{port}")
        file.write_text(f"global\n    maxconn 200\n{text.replace('@', '')}", encoding="utf-8")
        self._process = subprocess.Popen([program("haproxy"), "-db", "-f", str(file)], stderr=subprocess.DEVNULL)
        for port in (self.http_port, self.grpc_port):
            wait_for_port(port)

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        self._place.cleanup()
