"""Tests of ``tests.support.tree_files``."""

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.support.tree_files import tree_files


class TreeFilesTests(SynchronousTestCase):
    def test_a_tree_without_a_repository_has_the_files_that_it_does_not_ignore(self) -> None:
        root = Path(self.mktemp()).absolute()
        for folder in ("build", "vizd"):
            (root / folder).mkdir(parents=True)
            (root / folder / "tap.py").touch()
        (root / ".gitignore").write_text("build/\n")
        self.assertEqual(tree_files(root), [".gitignore", "vizd/tap.py"])
        self.assertFalse((root / ".git").exists())
