"""Real proxies in front of a daemon: nginx and HAProxy, which listen on free ports of 127.0.0.1."""

import re
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.support.paths import ROOT
from tests.support.ports import reserved_port, wait_for_port
from tests.support.processes.child import Child
from tests.support.processes.daemon import Daemon
from tests.support.programs import program

__all__ = ["EXAMPLES", "HAProxy", "Nginx"]

EXAMPLES = ROOT / "deploy" / "examples"

_NGINX = """
pid {place}/pid;
error_log {place}/error.log;
events {{}}
http {{
    access_log off;
    client_body_temp_path {place}/body;
    proxy_temp_path {place}/proxy;
    fastcgi_temp_path {place}/fastcgi;
    uwsgi_temp_path {place}/uwsgi;
    scgi_temp_path {place}/scgi;
{text}
}}
"""


def replace_all(text: str, replacements: Mapping[str, str]) -> str:
    """Replace texts that must all be there."""
    for old, new in replacements.items():
        assert old in text, old
        text = text.replace(old, new)
    return text


class _Proxy:
    def __init__(self, ports: int) -> None:
        self.ports = [reserved_port() for _ in range(ports)]
        self._directory = tempfile.TemporaryDirectory()
        self.place = Path(self._directory.name)

    def start(self, name: str, *arguments: str) -> None:
        command = [program(name), *arguments]
        self._process = Child(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            for port in self.ports:
                wait_for_port(port)
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """End the proxy."""
        self._process.kill()
        self._process.wait()
        self._directory.cleanup()


class Nginx(_Proxy):
    """A running nginx.

    :ivar ports: the ports on which it listens. :ivar place: its directory.
    """

    def __init__(self, text: str, replacements: Mapping[str, str], listen: tuple[str, ...] = ("listen PORT;",)) -> None:
        """
        :param text: the content of the ``http`` block.
        :param replacements: texts to replace.
        :param listen: the ``listen`` directives, whose port is replaced by a free one of 127.0.0.1.
        """
        super().__init__(len(listen))
        for line, port in zip(listen, self.ports, strict=True):
            name, _, rest = line.partition(" ")
            old = rest.split()[0].rstrip(";")
            text = replace_all(text, {line: line.replace(f"{name} {old}", f"{name} 127.0.0.1:{port}")})
        file = self.place / "nginx.conf"
        file.write_text(_NGINX.format(place=self.place, text=replace_all(text, replacements)))
        self.start(
            "nginx", "-p", str(self.place), "-e", str(self.place / "error.log"), "-c", str(file),
            "-g", "daemon off; master_process off;",
        )  # fmt: skip


class HAProxy(_Proxy):
    """A running HAProxy.

    :ivar ports: the ports on which it listens. :ivar place: its directory.
    """

    def __init__(self, text: str, replacements: Mapping[str, str], binds: tuple[str, ...]) -> None:
        """
        :param text: its configuration. :param replacements: texts to replace.
        :param binds: the addresses of its ``bind`` lines, which are replaced by free ports of 127.0.0.1.
        """
        super().__init__(len(binds))
        addresses = {f"bind {old}": f"bind 127.0.0.1:{port}" for old, port in zip(binds, self.ports, strict=True)}
        file = self.place / "haproxy.cfg"
        file.write_text(replace_all(text, addresses | dict(replacements)))
        self.start("haproxy", "-db", "-f", str(file))


GUIDE = ROOT / "docs/howto/scale-out.md"
_BLOCK = re.compile(r"```haproxy\n(.*?)```", re.DOTALL)


class Balancer:
    """A running HAProxy.

    :ivar http_port: for dashboards.
    :ivar grpc_port: for nodes.
    """

    def __init__(self, daemons: Sequence[Daemon]) -> None:
        self.http_port, self.grpc_port = reserved_port(), reserved_port()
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
        self._process = Child([program("haproxy"), "-db", "-f", str(file)], stderr=subprocess.DEVNULL)
        for port in (self.http_port, self.grpc_port):
            wait_for_port(port)

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        self._place.cleanup()
