"""Tests of ``vizd.web.page_bundle``. The tests of the page run the result in a browser."""

import json
import subprocess
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from bench.programs import program
from vizd.web.page_bundle import bundle_modules, bundle_styles


class BundleTests(SynchronousTestCase):
    def write(self, **files: str) -> Path:
        """Write modules and return the path of ``main.js``."""
        folder = Path(self.mktemp())
        folder.mkdir()
        for name, source in files.items():
            (folder / f"{name}.js").write_text(source)
        return folder / "main.js"

    def run_script(self, script: str) -> object:
        node = program("node")
        return json.loads(subprocess.run([node, "-e", script], capture_output=True, check=True, timeout=60).stdout)

    def test_the_script_does_the_same_as_the_modules(self) -> None:
        main = self.write(
            main='import { Two, text } from "./two.js";\nimport { one } from "./one.js";\n'
            "console.log(JSON.stringify([new Two().value, text(), one]));\n",
            two='import {\n  one,\n} from "./one.js";\nconst own = 1;\nexport class Two { value = one + own; }\n'
            'export function text() { return "two"; }\n',
            one="const own = 10;\nexport const one = own;\n",
        )
        self.assertEqual(self.run_script(bundle_modules(main)), [11, "two", 10])

    def test_other_imports_and_exports_are_refused(self) -> None:
        for line in ('import * as all from "./one.js";', "export default 1;", "export let value = 1;"):
            main = self.write(main=f'import {{ one }} from "./one.js";\n{line}\n', one="export const one = 1;\n")
            self.assertIn(line, str(self.assertRaises(ValueError, bundle_modules, main)))

    def test_modules_that_import_each_other_are_refused(self) -> None:
        main = self.write(
            main='import { a } from "./a.js";\n', a='import { b } from "./b.js";\n', b='import { a } from "./a.js";\n'
        )
        self.assertIn("a.js > b.js > a.js", str(self.assertRaises(ValueError, bundle_modules, main)))

    def test_the_styles_are_in_the_order_of_their_imports(self) -> None:
        folder = Path(self.mktemp())
        folder.mkdir()
        for name, content in {"main": '@import "b.css";\n@import "a.css";\n', "a": "a {}\n", "b": "b {}\n"}.items():
            (folder / f"{name}.css").write_text(content)
        self.assertEqual(bundle_styles(folder / "main.css"), "b {}\na {}\n")
