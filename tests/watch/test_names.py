"""Host names while the resolver of the system fails."""

import asyncio
import logging
import socket
import stat
import threading
from logging.handlers import BufferingHandler
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.unreadable import unreadable
from vizd.watch.last_addresses import AddressFile
from vizd.watch.names import HostName, resolve_host

HOST = "kv.test"
IP = "127.0.0.2"


class NameTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.path = Path(self.mktemp())
        self.log = BufferingHandler(100)
        self.patch(logging.getLogger("vizd.watch"), "handlers", [self.log])
        self.error_code = 0
        self.threads: list[threading.Thread] = []
        self.may_answer = threading.Event()
        self.may_answer.set()
        self.addCleanup(self.may_answer.set)
        self.patch(socket, "getaddrinfo", self.getaddrinfo)
        self.runner = self.enterContext(asyncio.Runner(loop_factory=asyncio.new_event_loop))

    def getaddrinfo(self, *_: Any, **__: Any) -> list[Any]:
        self.threads.append(threading.current_thread())
        self.may_answer.wait()
        if self.error_code:
            raise socket.gaierror(self.error_code, "failed")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (IP, 0))]

    def start(self, patience_s: float = 60) -> HostName:
        return HostName(HOST, resolve_host, AddressFile(self.path, [HOST]), patience_s)

    def addresses(self, name: HostName) -> list[str]:
        return list(self.runner.run(name.addresses()))

    def test_a_failure_keeps_the_addresses_and_a_removed_name_does_not(self) -> None:
        name = self.start()
        for self.error_code, expected in (0, [IP]), (socket.EAI_AGAIN, [IP]), (socket.EAI_NONAME, []):
            self.assertEqual(self.addresses(name), expected)
        [warning] = self.log.buffer
        self.assertIn("check DNS", warning.getMessage())

    def test_a_restart_without_dns_has_the_last_addresses(self) -> None:
        self.addresses(self.start())
        for self.error_code in socket.EAI_AGAIN, socket.EAI_NONAME:
            self.assertEqual(self.addresses(self.start()), [IP])

    def test_a_resolver_that_hangs_delays_neither_the_watch_nor_the_exit(self) -> None:
        self.addresses(self.start())
        self.may_answer.clear()
        name = self.start(patience_s=0.01)
        self.assertEqual([self.addresses(name) for _ in range(3)], [[IP]] * 3)
        self.assertLessEqual(len(self.threads), 2)
        self.assertTrue(all(thread.daemon for thread in self.threads))

    def test_a_new_file_is_private_and_a_replaced_one_keeps_its_mode(self) -> None:
        self.path.with_suffix(".new").touch(mode=0o644)
        self.addresses(self.start())
        self.assertEqual(stat.S_IMODE(self.path.stat().st_mode), 0o600)
        self.path.write_text("{}")
        self.path.chmod(0o640)
        self.addresses(self.start())
        self.assertIn(IP, self.path.read_text())
        self.assertEqual(stat.S_IMODE(self.path.stat().st_mode), 0o640)

    def test_a_damaged_file_is_replaced(self) -> None:
        for content in "{", '{"kv.test": ["no address"]}':
            self.path.write_text(content)
            self.addresses(self.start())
            self.assertEqual(self.runner.run(AddressFile(self.path, [HOST]).of(HOST)), [IP])
        self.assertEqual(Path(f"{self.path}.damaged-1").read_text(), "{")

    def test_an_unreadable_file_is_named_and_kept(self) -> None:
        self.addresses(self.start())
        with unreadable(self.path), self.assertLogs("vizd.watch") as logs:
            self.assertEqual(self.addresses(self.start()), [IP])
        self.assertIn(f"{self.path} can't be read", logs.output[0])
