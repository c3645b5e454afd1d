"""Tests of ``vizd.incident_file.atomic_file``."""

import errno
import os
import stat
from pathlib import Path

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from vizd.incident_file.atomic_file import new_file


def mode_of(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


class NewFileTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.folder = Path(self.mktemp())
        self.folder.mkdir()
        self.path = self.folder / "x.inc"
        self.addCleanup(os.umask, os.umask(0o022))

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

    def test_a_new_file_has_the_mode_that_the_umask_allows(self) -> None:
        self.write(self.path, b"", may_replace=True)
        self.assertEqual(mode_of(self.path), 0o644)

    def test_a_replaced_file_keeps_its_mode_and_the_temporary_one_allows_no_more(self) -> None:
        self.path.touch()
        for mode in (0o600, 0o640, 0o666, 0o400):
            self.path.chmod(mode)
            with new_file(self.path, may_replace=True) as file:
                [temporary] = self.folder.glob(".*")
                self.assertEqual(mode_of(temporary) & ~mode, 0)
                file.write(b"%o" % mode)
            self.assertEqual((mode_of(self.path), self.path.read_bytes()), (mode, b"%o" % mode))

    def test_a_file_that_root_replaces_keeps_its_owner_and_group(self) -> None:
        self.path.touch(mode=0o640)
        try:
            os.chown(self.path, 65_534, 65_533)
        except OSError:
            raise SkipTest("only root can give a file to another user") from None
        self.write(self.path, b"", may_replace=True)
        status = self.path.stat()
        self.assertEqual((status.st_uid, status.st_gid), (65_534, 65_533))

    def test_a_file_system_without_modes_and_owners_works(self) -> None:
        def refuse(*_: int) -> None:
            raise OSError(errno.ENOTSUP, "Operation not supported")

        self.patch(os, "fchmod", refuse)
        self.patch(os, "fchown", refuse)
        self.path.touch()
        self.write(self.path, b"new", may_replace=True)
        self.assertEqual(self.path.read_bytes(), b"new")
