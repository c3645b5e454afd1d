"""With a new type of events, the files of released versions have the same content. They have fewer counts."""

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.recipes.copied_tree import CopiedTree
from tests.support.programs import program

PROTO = "protos/norikv/viz/v1/vizd.proto"
MESSAGE = """\
message BackupEvt {
  uint32 node = 1;
  uint64 size = 2;
}

"""
ENTRY = """\
    EventType("Backup", "backup", parse_fields("node u32, size u64"), subject="node", label="Back", kinds=(
        _kind("", "", LOG, text="backup of [{size:bytes}]"),
    )),
"""


class NewTypeTests(SynchronousTestCase):
    def test_the_files_of_released_versions_have_the_same_content(self) -> None:
        program("redis-server")
        tree = CopiedTree(Path(self.mktemp()))
        tree.insert(PROTO, MESSAGE, before="message RaftEvt {\n")
        tree.insert(PROTO, "    BackupEvt backup = 100;\n", before="    WalEvt wal = 3;\n")
        tree.insert("vizd/events/catalogue.py", ENTRY, before=')  # fmt: skip\n"""All types')
        tree.run("python", "tools/generate.py")
        self.assertIn("Backup", tree.read("docs/reference/events.md"))
        tree.run_tests("tests.released.test_released.FilesTests")
