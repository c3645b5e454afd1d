"""What is generated from the proto file and from declarations in the code is up to date."""

from collections.abc import Iterable

from twisted.trial.unittest import SynchronousTestCase

from tests.support.programs import installed_file
from tools.generate import ROOT, TABLE, generate
from tools.page_bundle import ESBUILD, INSTALL_COMMAND, bundle_page
from tools.tables import TABLES


class GeneratedTests(SynchronousTestCase):
    def assert_up_to_date(self, files: Iterable[tuple[str, str]]) -> None:
        for path, content in files:
            file = ROOT / path
            is_current = file.exists() and file.read_text(encoding="utf-8") == content
            self.assertTrue(is_current, f"{path} is out of date; run: python tools/generate.py")

    def test_generated_files_and_tables_are_up_to_date(self) -> None:
        self.assert_up_to_date(generate())

    def test_the_bundle_of_the_page_is_up_to_date(self) -> None:
        installed_file(ESBUILD, "esbuild", INSTALL_COMMAND)
        self.assert_up_to_date(bundle_page().items())

    def test_each_table_is_on_one_page(self) -> None:
        pages = [page.read_text(encoding="utf-8") for page in ROOT.glob("docs/**/*.md")]
        included = [match["name"] for page in pages for match in TABLE.finditer(page)]
        self.assertEqual(sorted(included), sorted(TABLES))
