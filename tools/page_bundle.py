"""Joins the modules of the built-in page into one script, and its style sheets into one, with esbuild.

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
    f"--banner:js={_BANNER}",
    f"--banner:css={_BANNER}",
)


def bundle_page() -> dict[str, str]:
    """Return the content of the script, the styles and their source maps, by path.

    :raises RuntimeError: esbuild is not installed, or it has refused the sources and printed the reason.
    """
    if not ESBUILD.exists():
        raise RuntimeError(f"the page can't be bundled without esbuild; run: {INSTALL_COMMAND}")
    with tempfile.TemporaryDirectory() as scratch:
        # The paths in a source map are relative to the result, so this is written into a copy of the sources.
        copy = Path(shutil.copytree(ROOT / PAGE, scratch, dirs_exist_ok=True))
        done = subprocess.run([ESBUILD, "main.js", "main.css", *_OPTIONS], cwd=copy, check=False)  # noqa: S603
        if done.returncode != 0:
            raise RuntimeError(f"esbuild could not bundle the files in {PAGE}")
        return {f"{PAGE}/{file.name}": file.read_text(encoding="utf-8") for file in sorted(copy.glob("main.min.*"))}
