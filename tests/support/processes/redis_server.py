"""A Redis server with its own port and directory, which tests can kill and restart."""

import shutil
import socket
import subprocess
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from tests.support.ports import reserved_port
from tests.support.processes.child import Child
from tests.support.programs import program

TIMEOUT_S = 60


class RedisServer:
    """:ivar port: the port, which stays the same after a restart."""

    def __init__(self, *options: str, keeps: bool = True, password: str = "", tls: tuple[Path, Path] | None = None):
        """
        :param keeps: keep the data in an append-only file, which is synced after each command.
        :param tls: paths of certificate and key. The server then accepts only TLS.
        """
        server = program("redis-server")
        self.port = reserved_port()
        self._place = Path(tempfile.mkdtemp())
        self._password = password
        self._tls = tls
        plain, secure = (0, self.port) if tls else (self.port, 0)
        self._command = [
            server, "--port", str(plain), "--bind", "127.0.0.1", "--dir", str(self._place), "--save", "",
            "--appendonly", "yes" if keeps else "no", "--appendfsync", "always", "--daemonize", "no",
            *(["--requirepass", password] if password else []),
            *(["--tls-port", str(secure), "--tls-cert-file", str(tls[0]), "--tls-key-file", str(tls[1]),
               "--tls-auth-clients", "no"] if tls else []),
            *options,
        ]  # fmt: skip
        self._process: subprocess.Popen[bytes] | None = None
        self.start()

    @property
    def url(self) -> str:
        return (
            f"redis{'s' if self._tls else ''}://{f':{self._password}@' if self._password else ''}127.0.0.1:{self.port}"
        )

    @property
    def pid(self) -> int:
        """The id of the running process."""
        assert self._process is not None
        return self._process.pid

    def start(self) -> None:
        """Start the server and wait until it answers."""
        log = (self._place / "log").open("ab")
        with log:
            self._process = Child(self._command, stdout=log, stderr=log)
        give_up_s = time.monotonic() + TIMEOUT_S
        while True:
            with suppress(OSError), socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S) as probe:
                if self._tls:
                    return
                probe.sendall(b"PING\r\n")
                answer = probe.recv(100)
                if answer.startswith((b"+PONG", b"-NOAUTH")):
                    return
            if self._process.poll() is not None or time.monotonic() > give_up_s:
                raise AssertionError((self._place / "log").read_text())
            time.sleep(0.02)

    def kill(self) -> None:
        """Send SIGKILL, which has the same effect as a power failure."""
        assert self._process is not None
        self._process.kill()
        self._process.wait()

    def ask(self, *words: str) -> str:
        """Run redis-cli with these arguments and return its output."""
        given = [program("redis-cli"), "-p", str(self.port), "--no-auth-warning", "--raw"]
        if self._password:
            given += ["-a", self._password]
        if self._tls:
            given += ["--tls", "--insecure"]
        return subprocess.run([*given, *words], capture_output=True, timeout=TIMEOUT_S, check=True).stdout.decode(
            errors="replace"
        )

    def close(self) -> None:
        if self._process is not None and self._process.poll() is None:
            self.kill()
        shutil.rmtree(self._place, ignore_errors=True)
