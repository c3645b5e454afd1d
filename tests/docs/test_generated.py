"""What is generated from declarations in the code is up to date."""

import importlib.util
import re

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS


class GeneratedTests(SynchronousTestCase):
    def test_generated_files_and_tables_are_up_to_date(self) -> None:
        specification = importlib.util.spec_from_file_location("generate", DOCS / "generate.py")
        assert specification is not None
        assert specification.loader is not None
        generate = importlib.util.module_from_spec(specification)
        specification.loader.exec_module(generate)
        files = generate.generated_files()
        marked = {page for page in DOCS.rglob("*.md") if re.search("^<!-- python -m ", page.read_text(), re.MULTILINE)}
        self.assertLess(marked, set(files))
        for file, content in files.items():
            is_current = file.exists() and file.read_text() == content
            self.assertTrue(is_current, f"{file.name} is out of date; run: python docs/generate.py")
