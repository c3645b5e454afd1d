"""Starts programs of this project in less time: a process that has imported their modules is forked.

Most of the processor time of a short run is spent on imports. Otherwise a program runs as usual: in a process of its
own, with its own arguments, environment, directory and output.
"""

import array
import atexit
import ctypes
import gc
import importlib
import json
import os
import runpy
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

from tests.support.processes.child import WAIT_LIMIT_S, Child

__all__ = ["PreloadedProcess", "can_run", "run"]

MODULES = (
    "twisted.scripts.twistd", "vizd.tap", "vizd.service", "vizd.eventlog.disk.log", "vizd.cli.main",
    "vizd.cli.top.screen", "vizd.client.api", "vizd.client.subscriber", "rich.table", "rich.progress",
    "vizd.sim.runner", "vizd.sim.cluster", "vizd.cli.commands.replay", "vizd.incident_file.log", "vizd.watch.watcher",
    "vizd.diagnosis.notify.receivers_file",
    # Libraries import these at their first use. httpcore imports all of Trio, which Selenium installs.
    "httpcore", "anyio._backends._asyncio", "encodings.idna", "twisted.cred.strcred", "unittest",
    "twisted.application.internet", "twisted.internet.epollreactor", "twisted.internet.testing", "hiredis",
    "grpc._channel",
)  # fmt: skip
PROGRAMS = {"twistd": ("twisted.scripts.twistd", "run"), "vizctl": ("vizd.cli.main", "main")}
MAX_REQUEST_BYTES = 1 << 20
_SET_PARENT_DEATH_SIGNAL = 1
_SET_CHILD_SUBREAPER = 36
_AT_START = ("PYTHON", "LC_", "LANG", "LD_")
"""Variables with these prefixes only have an effect when Python starts."""
_one_request = threading.Lock()


class PreloadedProcess:
    """A running program, with the methods of ``subprocess.Popen`` that the tests need."""

    def __init__(
        self, program: str, *arguments: str, cwd: str, environment: Mapping[str, str], stdout: int, stderr: int
    ) -> None:
        """
        :param program: one of ``PROGRAMS``, or the name of a module that is run as with ``python -m``. With ``-c``, the
            first argument is Python code.
        :param stdout: a file descriptor; ``stderr`` too. The caller closes them.
        """
        request = {"program": program, "arguments": arguments, "cwd": cwd, "environment": dict(environment)}
        with Path(os.devnull).open("rb") as stdin:
            files = array.array("i", [stdin.fileno(), stdout, stderr])
            with _one_request:
                server = _server()
                server.sendmsg([json.dumps(request).encode()], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, files)])
                self.pid = int(server.recv(64))
        self.returncode: int | None = None

    def poll(self) -> int | None:
        """Return the exit status, or ``None`` while the program runs."""
        if self.returncode is None:
            pid, status = os.waitpid(self.pid, os.WNOHANG)
            if pid:
                self.returncode = os.waitstatus_to_exitcode(status)
        return self.returncode

    def wait(self, timeout: float = WAIT_LIMIT_S) -> int:
        """Wait for the end, and return the exit status."""
        give_up_s = time.monotonic() + timeout
        while (status := self.poll()) is None:  # Not each build of Python has ``os.pidfd_open``.
            if time.monotonic() > give_up_s:
                raise subprocess.TimeoutExpired(f"process {self.pid}", timeout)
            time.sleep(0.005)
        return status

    def send_signal(self, number: int) -> None:
        """Send a signal, unless the program has ended."""
        if self.poll() is None:
            os.kill(self.pid, number)

    def kill(self) -> None:
        """Kill the program, unless it has ended."""
        self.send_signal(signal.SIGKILL)


def run(
    program: str, *arguments: str, environment: Mapping[str, str], timeout: float, cwd: str | None = None
) -> subprocess.CompletedProcess[str]:
    """Run a program to its end. Its output is captured."""
    with tempfile.TemporaryFile("w+") as stdout, tempfile.TemporaryFile("w+") as stderr:
        process = PreloadedProcess(
            program, *arguments, cwd=cwd or str(Path.cwd()), environment=environment,
            stdout=stdout.fileno(), stderr=stderr.fileno(),
        )  # fmt: skip
        try:
            process.wait(timeout)
        finally:
            process.kill()
            process.wait()
        texts = []
        for file in (stdout, stderr):
            file.seek(0)
            texts.append(file.read())
    assert process.returncode is not None
    return subprocess.CompletedProcess([program, *arguments], process.returncode, *texts)


def can_run(environment: Mapping[str, str]) -> bool:
    """Return whether a program with this environment can be forked. Otherwise Python has to be started for it."""
    return all(
        environment.get(name) == os.environ.get(name)
        for name in {*environment, *os.environ}
        if name.startswith(_AT_START)
    )


@cache
def _server() -> socket.socket:
    """Start the process that is forked, and return the connection to it."""
    # The forked processes lose their parent, and then become children of this process.
    _set_process_option(_SET_CHILD_SUBREAPER, 1)
    here, there = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    # Trial waits until all processes have closed the output of a worker.
    process = Child(
        [sys.executable, "-m", "tests.support.processes.preloaded", str(there.fileno())],
        pass_fds=[there.fileno()], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
    )  # fmt: skip
    there.close()

    def end() -> None:
        here.close()
        process.wait()

    atexit.register(end)
    return here


def _set_process_option(option: int, value: int) -> None:
    ctypes.CDLL(None, use_errno=True).prctl(option, value, 0, 0, 0)


def _preload() -> None:
    """Do the work that each program would repeat."""
    os.environ.setdefault("GRPC_VERBOSITY", "NONE")  # As in ``vizd.tap``, which sets it after this import.
    for name in MODULES:
        importlib.import_module(name)
    importlib.import_module("vizd.web.endpoints.static_files").built_in_page()  # Half of the start of a daemon.
    importlib.import_module("vizd.diagnosis.notify.plugins").load_plugin("json://host")  # Apprise imports all plugins.
    list(importlib.import_module("twisted.scripts.twistd").ServerOptions().subCommands)  # So does twistd.
    ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # OpenSSL prepares its algorithms for the first context.
    assert "twisted.internet.reactor" not in sys.modules, "the programs would share its epoll descriptor"
    gc.freeze()  # Otherwise each program copies the memory of these modules when it collects garbage.


def _serve(connection: socket.socket) -> None:
    """Fork this process for each request, until the connection is closed."""
    _preload()
    while True:
        data, ancillary, _, _ = connection.recvmsg(MAX_REQUEST_BYTES, socket.CMSG_SPACE(3 * 4))
        if not data:
            return
        files = array.array("i")
        files.frombytes(ancillary[0][2])
        reading, writing = os.pipe()
        middle = os.fork()
        if not middle:
            first_parent = os.getpid()
            pid = os.fork()
            if pid:
                os.write(writing, str(pid).encode())
                os._exit(0)
            connection.close()
            os.close(reading)
            os.close(writing)
            while os.getppid() == first_parent:
                time.sleep(0.000_5)
            _set_process_option(_SET_PARENT_DEATH_SIGNAL, signal.SIGKILL)  # End with the process that has requested it.
            _become(json.loads(data), files.tolist())
        os.close(writing)
        os.waitpid(middle, 0)  # From now on, the program is a child of the process that has requested it.
        connection.send(os.read(reading, 64))
        os.close(reading)
        for file in files:
            os.close(file)


def _become(request: dict[str, Any], files: list[int]) -> None:
    """Run a program in this process, and exit."""
    status = 1
    try:
        for number, file in enumerate(files):
            os.dup2(file, number)
            os.close(file)
        os.chdir(request["cwd"])
        os.environ.clear()
        os.environ.update(request["environment"])
        time.tzset()
        sys.stdin, sys.stdout = os.fdopen(0, closefd=False), os.fdopen(1, "w", closefd=False)
        sys.stderr = os.fdopen(2, "w", buffering=1, closefd=False, errors="backslashreplace")
        sys.__stdin__, sys.__stdout__, sys.__stderr__ = sys.stdin, sys.stdout, sys.stderr
        sys.argv = [request["program"], *request["arguments"]]
        if request["program"] in PROGRAMS:
            module, name = PROGRAMS[request["program"]]
            getattr(sys.modules[module], name)()
        elif request["program"] == "-c":
            exec(sys.argv.pop(1), {"__name__": "__main__"})
        else:
            runpy.run_module(request["program"], run_name="__main__", alter_sys=True)
        status = 0
    except SystemExit as end:
        status = end.code if isinstance(end.code, int) else int(end.code is not None)
        if isinstance(end.code, str):
            sys.stderr.write(f"{end.code}\n")
    except BaseException as error:
        sys.excepthook(type(error), error, error.__traceback__)
    finally:
        for thread in threading.enumerate():
            if thread is not threading.current_thread() and not thread.daemon:
                thread.join()
        atexit._run_exitfuncs()
        for stream in (sys.stdout, sys.stderr):
            stream.flush()
        os._exit(status)


if __name__ == "__main__":
    with socket.socket(fileno=int(sys.argv[1])) as own_connection:
        _serve(own_connection)
