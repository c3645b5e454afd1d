"""What is generated from the proto file and from declarations in the code is up to date."""

from twisted.trial.unittest import SynchronousTestCase

from tools.generate import ROOT, TABLE, generate
from tools.tables import TABLES


class GeneratedTests(SynchronousTestCase):
    def test_generated_files_and_tables_are_up_to_date(self) -> None:
        for path, content in generate():
            is_current = (ROOT / path).exists() and (ROOT / path).read_text(encoding="utf-8") == content
            self.assertTrue(is_current, f"{path} is out of date; run: python tools/generate.py")

    def test_each_table_is_on_one_page(self) -> None:
        pages = [page.read_text(encoding="utf-8") for page in ROOT.glob("docs/**/*.md")]
        self.assertEqual(sorted(found["name"] for page in pages for found in TABLE.finditer(page)), sorted(TABLES))
