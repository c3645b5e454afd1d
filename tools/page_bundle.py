"""Joins the modules of the built-in page into one script, and its style sheets into one, with esbuild and SWC.

A browser then needs one request for each: on a slow connection each round trip counts. The results are committed, so
that installing the daemon needs no Node.js. The source maps refer to the sources, which the daemon also serves.
"""

import shutil
import subprocess
import tempfile
from pathlib import Path

__all__ = ["ESBUILD", "INSTALL_COMMAND", "bundle_page"]

ROOT = Path(__file__).resolve().parents[1]
PAGE = "vizd/page"
ESBUILD = ROOT / "tests/page/node_modules/.bin/esbuild"
_SWC = ROOT / "tests/page/node_modules/@swc/core"
INSTALL_COMMAND = "npm ci --prefix tests/page"
_BANNER = "/* Generated; do not edit. To update it, run: python tools/generate.py */"
_OPTIONS = (
    "--bundle",
    "--minify",
    "--format=esm",
    "--target=es2023",  # As in tsconfig.json.
    "--charset=utf8",
    "--sourcemap",
    "--sources-content=false",
    "--entry-names=[name].min",
    "--outdir=.",
    "--log-level=warning",
    f"--banner:css={_BANNER}",
)
_COMPRESS = r"""
const [swc, banner] = process.argv.slice(1);
const { code, map } = require(swc).minifySync(fs.readFileSync("main.min.js", "utf8"), {
  module: true,
  ecma: 2022,
  format: { preamble: `${banner}\n` },
  sourceMap: { content: fs.readFileSync("main.min.js.map", "utf8") },
  inlineSourcesContent: false,
});
fs.writeFileSync("main.min.js", `${code}\n//# sourceMappingURL=main.min.js.map\n`);
fs.writeFileSync("main.min.js.map", `${map}\n`);
"""
"""A program for Node.js. SWC inlines constants and functions, which makes the compressed script 5 % smaller."""


def bundle_page() -> dict[str, str]:
    """Return the content of the script, the styles and their source maps, by path.

    :raises RuntimeError: esbuild or SWC is not installed, or it has refused the sources and printed the reason.
    """
    if not (ESBUILD.exists() and _SWC.exists()):
        raise RuntimeError(f"the page can't be bundled without esbuild and SWC; run: {INSTALL_COMMAND}")
    with tempfile.TemporaryDirectory() as scratch:
        # The paths in a source map are relative to the result, so this is written into a copy of the sources.
        copy = Path(shutil.copytree(ROOT / PAGE, scratch, dirs_exist_ok=True))
        bundle = [str(ESBUILD), "main.js", "main.css", *_OPTIONS]
        compress = ["node", "--eval", _COMPRESS, str(_SWC), _BANNER]
        for command in (bundle, compress):
            done = subprocess.run(command, cwd=copy, check=False)  # noqa: S603
            if done.returncode != 0:
                raise RuntimeError(f"{command[0]} could not bundle the files in {PAGE}")
        return {f"{PAGE}/{file.name}": file.read_text(encoding="utf-8") for file in sorted(copy.glob("main.min.*"))}
