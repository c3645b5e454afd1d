"""Plays the stories of ``bench.alarm`` with an operator who restarts one node after another when the daemon allows it.

    python -m bench.restarts FIRST_SEED COUNT

Each outage that such a restart has caused is printed. The exit status is then 1.
"""

import argparse
import os
import sys
from concurrent.futures import ProcessPoolExecutor

from tests.support.stories.draw import draw_story
from tests.support.stories.rolling_restart import harmful_restarts, play_with_restarts


def _check(seed: int) -> tuple[int, list[str]]:
    story = draw_story(seed)
    outcome, restarts = play_with_restarts(story)
    return len(restarts), [f"seed {seed}: {line}" for line in harmful_restarts(story, outcome, restarts)]


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        "python -m bench.restarts", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("first_seed", type=int)
    parser.add_argument("count", type=int)
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="processes (default: one for each core)")
    options = parser.parse_args(arguments)
    restart_count = harmed_count = 0
    with ProcessPoolExecutor(options.jobs) as pool:
        for restarts, outages in pool.map(_check, range(options.first_seed, options.first_seed + options.count)):
            restart_count += restarts
            harmed_count += bool(outages)
            for line in outages:
                print(line, flush=True)
    print(f"{options.count} stories, {restart_count} restarts. Stories in which one caused an outage: {harmed_count}")
    return int(harmed_count > 0)


if __name__ == "__main__":
    sys.exit(main())
