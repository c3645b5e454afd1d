"""Tests of ``vizd.config.followed_receivers``. Nothing is sent to the URLs."""

import os
import threading
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from vizd.config.followed_receivers import ReceiversFile
from vizd.config.reading import read_config
from vizd.diagnosis.notify import receivers_file

ONE = "json://127.0.0.1/one\n"
TWO = "json://127.0.0.1/two\n"


class ReceiversFileTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.path = Path(self.mktemp()).absolute()

    def counts_after(self, *contents: str) -> list[int]:
        """Start with ``ONE``. Return the number of receivers after a read of each content."""
        self.path.write_text(ONE)
        file = ReceiversFile(self.path, "", 0)
        counts = []
        for content in contents:
            self.path.write_text(content)
            file.reload()
            counts.append(len(file.receivers))
        return counts

    def test_a_file_whose_comment_changes_each_second_is_applied(self) -> None:
        self.assertEqual(self.counts_after(*(f"# at {second}\n{ONE}{TWO}" for second in range(5))), [1, 1, 1, 2, 2])

    def test_a_change_after_a_number_sign_in_a_name_is_applied(self) -> None:
        self.path.write_text(f'"Slack #ops" = {ONE}')
        file = ReceiversFile(self.path, "", 0)
        self.path.write_text(f'"Slack #dev" = {ONE}')
        file.reload()
        file.reload()
        self.assertEqual(list(map(str, file.receivers)), ["Slack #dev"])

    def test_a_file_that_is_being_written_is_not(self) -> None:
        whole = f"{ONE}{TWO}# a long comment"
        self.assertEqual(self.counts_after(*(whole[:-cut] for cut in range(8, 0, -1))), [1] * 8)

    def test_a_named_pipe_is_read_once(self) -> None:
        os.mkfifo(self.path)
        writer = threading.Thread(target=self.path.write_text, args=[ONE], daemon=True)
        writer.start()
        read_config({"notify-file": str(self.path), "data-dir": self.mktemp()}, {})
        file = ReceiversFile(self.path, "", 0)
        for _ in range(3):
            file.reload()
        self.assertEqual((len(file.receivers), file.problem()), (1, None))

    def test_the_wait_for_a_pipe_ends(self) -> None:
        self.patch(receivers_file, "PIPE_TIMEOUT_S", 0.1)
        os.mkfifo(self.path)
        error = self.assertRaises(ValueError, ReceiversFile, self.path, "", 0)
        self.assertIn("no program has written and closed within 0.1 s", str(error))
