"""Plays the same stories and recordings with this working tree and with a commit, and prints each difference.

    python -m bench.compare COMMIT [RECORDING]...

A line with "-" is from the commit, and one with "+" from this tree. The exit status is 1 if anything differs.
The results of both sides are cached by the content of their code, in ~/.cache/norikv-vizd/compare.
"""

import argparse
import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from bench.compare.report import print_differences, print_rates
from bench.compare.transcribe import Case
from bench.compare.versions import Version
from tests.support.paths import REAL, ROOT
from tests.support.stories.draw import draw_story
from tests.support.stories.draw_dense import draw_dense_story

_RECORDINGS = (
    "after/cut-follower-stops-writes",
    "busy/crash-loop",
    "busy/two-frozen",
    "norikv/rolling-restart",
    "probed/shared-storage-hangs",
    "raft/partition",
    "traffic/idle-two-killed",
)
"""Real faults of each kind, because the simulator shares the assumptions of the diagnosis."""


def _parse_arguments(arguments: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "python -m bench.compare", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("commit")
    parser.add_argument("recordings", type=Path, nargs="*", help="further files in the format of tests/real/")
    parser.add_argument("--first-seed", type=int, default=0, metavar="SEED", help="default: 0")
    parser.add_argument("--stories", type=int, default=30, metavar="COUNT", help="default: 30")
    parser.add_argument("--dense", type=int, default=30, metavar="COUNT", help="short, dense stories (default: 30)")
    parser.add_argument("--no-default-recordings", action="store_true", help="play only the given recordings")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="processes (default: one for each core)")
    options = parser.parse_intermixed_args(arguments)
    if min(options.stories, options.dense) < 0 or options.jobs < 1:
        parser.error("--stories and --dense must be at least 0, and --jobs at least 1")
    for path in options.recordings:
        if not (path.is_file() and path.name.endswith(".ndjson.gz")):
            parser.error(f"{path} is no recording: give an existing file whose name ends with .ndjson.gz")
    return options


def _choose_cases(options: argparse.Namespace) -> dict[str, Case]:
    first = options.first_seed
    cases: dict[str, Case] = {f"seed {seed}": draw_story(seed) for seed in range(first, first + options.stories)}
    cases |= {f"dense {seed}": draw_dense_story(seed) for seed in range(first, first + options.dense)}
    if not options.no_default_recordings:
        cases |= {name: REAL / f"{name}.ndjson.gz" for name in _RECORDINGS}
    return cases | {str(path): path.resolve() for path in options.recordings}


def main(arguments: list[str] | None = None, tree: Path = ROOT) -> int:
    """:param tree: the working tree of a Git repository."""
    options = _parse_arguments(arguments)
    cases = _choose_cases(options)
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "norikv-vizd" / "compare"
    cache.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(prefix="compare-", dir=cache.parent) as copies:
        try:
            old = Version.of_commit(tree, options.commit, Path(copies, "commit"))
            new = Version.of_tree(tree, Path(copies, "tree"))
            before, after = (each.transcripts(list(cases.values()), cache, options.jobs) for each in (old, new))
        except subprocess.CalledProcessError as error:
            cause = error.stderr.decode().strip() if error.stderr else "one side has failed with the error above"
            print(f"Can't compare this tree with {options.commit}: {cause}", file=sys.stderr)
            return 2
    has_differences = print_differences(list(cases), before, after)
    print_rates(options.commit, cases, before)
    print_rates("this tree", cases, after)
    return int(has_differences)


if __name__ == "__main__":
    sys.exit(main())
