"""Tests of ``vizd.incident_file.atomic_file``."""

import os
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from vizd.incident_file.atomic_file import new_file


class NewFileTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.folder = Path(self.mktemp())
        self.folder.mkdir()
        self.path = self.folder / "x.inc"

    def write(self, path: Path, text: bytes, may_replace: bool = False) -> None:
        with new_file(path, may_replace) as file:
            file.write(text)

    def test_of_two_simultaneous_writers_one_succeeds_and_the_other_fails(self) -> None:
        with self.assertRaises(FileExistsError), new_file(self.path) as slow:
            slow.write(b"slow")
            self.write(self.path, b"quick")
        self.assertEqual([(each.name, each.read_bytes()) for each in self.folder.iterdir()], [("x.inc", b"quick")])

    def test_a_symbolic_link_stays_and_its_target_is_replaced(self) -> None:
        target = self.folder / "target"
        self.path.symlink_to(target.name)
        for text in (b"one", b"two"):
            self.write(self.path, text, may_replace=True)
            self.assertEqual((self.path.is_symlink(), target.read_bytes()), (True, text))

    def test_a_path_that_is_not_a_regular_file_is_rejected(self) -> None:
        os.mkfifo(self.path)
        for may_replace in (True, False):
            with self.assertRaisesRegex(OSError, "is not a regular file: use another name"):
                self.write(self.path, b"", may_replace)
        self.assertTrue(self.path.is_fifo())

    def test_an_interrupted_write_leaves_no_file(self) -> None:
        with self.assertRaises(KeyboardInterrupt), new_file(self.path):
            raise KeyboardInterrupt
        self.assertEqual(list(self.folder.iterdir()), [])
