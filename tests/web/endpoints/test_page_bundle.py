"""Tests of ``vizd.web.endpoints.page_bundle``. The tests of the page run the result in a browser."""

import json
import subprocess
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.support.programs import program
from vizd.web.endpoints.page_bundle import bundle_modules, bundle_styles


class BundleTests(SynchronousTestCase):
    def write(self, **files: str) -> Path:
        """Write modules and style sheets, and return the path of ``main.js``."""
        folder = Path(self.mktemp())
        folder.mkdir()
        for name, source in files.items():
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / (name if name.endswith(".css") else f"{name}.js")).write_text(source)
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

    def test_comments_are_removed_and_code_is_not_changed(self) -> None:
        cases = [
            ("/** @type {number} */ let v = 1;\nv += 1;\n/** comment */\nconst value = v;", 2),
            ("const value = `a\n// b\n/** c */\nd`;", "a\n// b\n/** c */\nd"),
            ('const value = `\nexport const a\nimport { b } from "./b.js";\n`;',
             '\nexport const a\nimport { b } from "./b.js";\n'),
            ("const value = `${{ a: `}\n// ${1 /* comment */}\n` }.a}\\`\n// b\n`;", "}\n// 1\n`\n// b\n"),
            ('const value = "a\\\n// b\\\n" + \'/* "\' + "*/"; // comment', 'a// b/* "*/'),
            ("const value = [/[/*`']/.source, /\\/*/.source]; /* comment */", ["[/*`']", "\\/*"]),
            ("let value; if (true) /[//]/.test(value = 3); // comment", 3),
            ("const value = (() => { return /`/.source; })(); // comment `", "`"),
            ("const o = { in: 8, if: () => 8 }, value = o.in / 2 + o.if() / 2 + [8][0] / 2; // comment /", 12),
            ("const value = (() => { return /* comment\n*/ 1; })() ?? typeof/* comment */1;", "number"),
            ("const m0 = 1, $0 = 2, value = m0 + $0 + one;", 4),
            ("let a = 2, value = [\n  a - -a, a + +a, a + ++a, a-- > 1, 0xe + 1,\n];", [4, 4, 5, True, 15]),
            ("let value = 1; // comment\u2028value = 2;", 2),
        ]  # fmt: skip
        modules = {
            f"case{index}": f'import {{ one }} from "./one.js";\nexport const get = () => value;\n{source}'
            for index, (source, _) in enumerate(cases)
        }
        imports = "".join(f'import {{ get\n  as {name} }} from "./{name}.js";\n' for name in modules)
        main = f"{imports}console.log(JSON.stringify([{', '.join(modules)}].map((get) => get())));"
        script = bundle_modules(self.write(main=main, one="export const one = 1;", **modules))
        self.assertEqual(self.run_script(script), [value for _, value in cases])
        self.assertNotIn("comment", script)

    def test_folders_can_have_files_and_declarations_of_the_same_name(self) -> None:
        files = {
            "a/same": 'const own = "a";\nexport const name$ = own;\n',
            "b/same": 'import { name$ as a } from "../a/same.js";\nconst own = "b";\nexport const name$ = a + own;\n',
            "main": 'import { name$ } from "./b/same.js";\nconsole.log(JSON.stringify(name$));\n',
        }
        script = bundle_modules(self.write(**files))
        self.assertEqual(self.run_script(script), "ab")
        self.assertIn("// b/same.js\n", script)

    def test_code_that_could_change_its_meaning_is_refused_with_its_place(self) -> None:
        for line in (
            "const url = import.meta.url;", 'go(import("./one.js"));', 'go(); import { a } from "./one.js";',
            "{} /a/.test(b);", "a++ / 2;", "const text = `open", "/* open", 'import { two } from "./one.js";',
        ):  # fmt: skip
            main = self.write(main=f'import {{ one }} from "./one.js";\n{line}\n', one="export const one = 1, two = 2;")
            self.assertIn(f"main.js:2: cannot join {line!r}", str(self.assertRaises(ValueError, bundle_modules, main)))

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

    def test_imports_of_style_sheets_are_followed_except_in_comments_and_strings(self) -> None:
        kept = '/*\n@import "no.css";\n*/\na { content: "@import"; }\n'
        files = {"main.css": f'@import "in/a.css";\n{kept}', "in/a.css": '@import "../b.css";\n', "b.css": "b {}\n"}
        self.assertEqual(
            bundle_styles(self.write(**files).with_suffix(".css")), 'b {}\n/**/\na { content: "@import"; }\n'
        )

    def test_styles_that_could_change_their_meaning_are_refused(self) -> None:
        for line in ('@import "b.css" print;', "a { background: url(a.png); }", '@import "../main.css";'):
            main = self.write(**{"main.css": '@import "in/a.css";\n', "in/a.css": line}).with_suffix(".css")
            self.assertIn(f"a.css:1: cannot join {line!r}", str(self.assertRaises(ValueError, bundle_styles, main)))
