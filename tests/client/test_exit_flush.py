"""Tests of ``vizd.client.exit_flush``, with programs that end without ``close``."""

import subprocess
import sys
import threading

from twisted.trial.unittest import SynchronousTestCase

from tests.support.ports import reserved_port
from tests.support.processes.child import Child
from tests.support.processes.daemon import Daemon
from tests.support.tcp_proxy import Proxy
from tests.support.waiting import wait_until

PROLOGUE = """
import gc, os, sys
from vizd.client import exit_flush
from vizd.client.publisher import Publisher
from vizd.wire.vizd_pb2 import VizEvent, WalEvt

exit_flush.EXIT_FLUSH_S = float(sys.argv[2])

def with_events(node, count, is_started=True):
    publisher = Publisher(sys.argv[1], node, f"db-{node}")
    if is_started:
        publisher.start()
    publisher.emit_all([VizEvent(wal=WalEvt(node=node, segment_gc=WalEvt.SegmentGc()))] * count)
    return publisher
"""


class ExitFlushTests(SynchronousTestCase):
    def run_program(self, code: str, port: int, flush_s: float, host: str = "127.0.0.1") -> tuple[int, list[str]]:
        """Return its status, and its lines about events that it gives up."""
        command = [sys.executable, "-c", PROLOGUE + code, f"{host}:{port}", str(flush_s)]
        with Child(command, stderr=subprocess.PIPE, text=True) as program:
            _, errors = program.communicate()
        return program.returncode, sorted(line for line in errors.splitlines() if "gives up" in line)

    def test_the_events_are_stored_even_after_an_exception_and_without_a_reference(self) -> None:
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        code = "with_events(1, 100); gc.collect(); kept = with_events(2, 10); raise KeyError"
        self.assertEqual(self.run_program(code, daemon.grpc_port, flush_s=60), (1, []))
        self.assertEqual(daemon.get("/api/history")[1]["total_events"], 110)

    def test_after_the_main_thread_a_publisher_still_reconnects_to_a_host_name(self) -> None:
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        # gRPC begins with this line, and the check of the port sends nothing.
        proxy = Proxy(daemon.grpc_port, refused="PRI")
        self.addCleanup(proxy.close)

        def admit_after_refusals() -> None:
            wait_until(lambda: len(proxy.first_lines) >= 3)
            proxy.refused = ""

        admitting = threading.Thread(target=admit_after_refusals)
        admitting.start()
        self.addCleanup(admitting.join)
        self.assertEqual(self.run_program("with_events(1, 10)", proxy.port, flush_s=30, host="localhost"), (0, []))
        self.assertEqual(daemon.get("/api/history")[1]["total_events"], 10)

    def test_a_process_flushes_only_once(self) -> None:
        code = """
class Counting:
    def begin_exit_flush(self, timeout_s): pass
    def warn_of_abandoned_events(self): print("gives up", file=sys.stderr)

kept = Counting()
exit_flush.flush_at_exit(kept)
exit_flush._flush_all()  # As the finalizer of a forked child does before its exit.
"""
        self.assertEqual(self.run_program(code, reserved_port(), flush_s=0.1), (0, ["gives up"]))

    def test_the_events_of_a_child_of_multiprocessing_are_stored(self) -> None:
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        code = """
import multiprocessing
child = multiprocessing.get_context("fork").Process(target=with_events, args=(1, 100))
child.start()
child.join()
"""
        self.assertEqual(self.run_program(code, daemon.grpc_port, flush_s=60), (0, []))
        self.assertEqual(daemon.get("/api/history")[1]["total_events"], 100)

    def test_only_the_open_publishers_of_this_process_say_what_they_give_up(self) -> None:
        code = """
publishers = [with_events(1, 1_000), with_events(2, 2, is_started=False), with_events(3, 0)]
publishers += [with_events(4, 1), with_events(5, 1)]
publishers[3].cancel()
publishers[4].close(0)
if os.fork() == 0:
    sys.exit()
os.wait()
"""
        status, lines = self.run_program(code, reserved_port(), flush_s=0.1)
        text = "the program ends, and gives up the events that the daemon has not acked"
        self.assertEqual((status, lines), (0, [f"db-1: {text}: 1,000", f"db-2: {text}: 2"]))
