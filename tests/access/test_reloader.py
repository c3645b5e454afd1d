"""Tests of ``vizd.access.reloader``."""

import threading
from pathlib import Path

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.log_lines import logged
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.tokens import token_named
from tests.support.waiting import wait_until
from vizd.access.reloader import HANGS_AFTER_S, Reloader
from vizd.access.tokens import TokenFile
from vizd.config.credentials import Credentials


class TokensOnLostMount(TokenFile):
    """Its reads hang until ``is_back`` is set."""

    def __init__(self, path: Path) -> None:
        super().__init__(path)
        self.is_waiting = threading.Event()
        self.is_back = threading.Event()

    def reload(self) -> None:
        self.is_waiting.set()
        self.is_back.wait()
        super().reload()


class ReloaderTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.lines = self.enterContext(logged())
        self.viewers = TokensOnLostMount(self.file("viewer"))
        self.publishers = TokenFile(self.file("node"))
        self.credentials = Credentials(self.viewers, self.publishers, None, None, None, (), None)
        reloader = Reloader(self.credentials.reloaded_files(), self.clock)
        reloader.startService()
        self.addCleanup(self.viewers.is_back.set)
        self.addCleanup(reloader.stopService)
        self.assertTrue(self.viewers.is_waiting.wait(TIMEOUT_S))
        self.clock.advance(1)

    def file(self, token: str) -> Path:
        path = Path(self.mktemp()).absolute()
        path.write_text(token_named(token))
        return path

    def test_a_read_that_hangs_is_reported_and_the_last_tokens_stay_valid(self) -> None:
        self.viewers.path.write_text(token_named("another"))
        self.clock.pump([1] * HANGS_AFTER_S * 2)
        self.assertTrue(self.viewers.accepts_header("Bearer " + token_named("viewer")))
        problem = "a read of the file of --token-file hangs: what was read last stays in force"
        self.assertIn(problem, self.credentials.file_problems())
        reports = [text for _, text in self.lines if text.startswith(f"{self.viewers.path}: a read has not ended")]
        self.assertEqual(len(reports), 1)

        self.viewers.is_back.set()
        wait_until(lambda: self.clock.advance(1) or not self.viewers.is_hanging)
        self.assertFalse(self.viewers.accepts_header("Bearer " + token_named("viewer")))

    def test_other_files_are_reloaded_meanwhile(self) -> None:
        self.publishers.path.write_text(token_named("another"))
        wait_until(lambda: self.publishers.accepts_header("Bearer " + token_named("another")))
        self.assertFalse(self.publishers.accepts_header("Bearer " + token_named("node")))

    def test_a_pause_of_the_process_is_no_hang(self) -> None:
        self.clock.advance(600)
        self.assertEqual(self.credentials.file_problems(), [])
