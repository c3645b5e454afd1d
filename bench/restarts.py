"""Plays the stories of ``bench.alarm`` with an operator who restarts one node after another when the daemon allows it.

    python -m bench.restarts FIRST_SEED COUNT

Each outage that such a restart has caused is printed. The exit status is then 1. Each story after whose end the
script gets no yes is printed too. That answer can be right, so compare these stories with those of another version.
"""

import argparse
import os
import sys
from concurrent.futures import ProcessPoolExecutor

from tests.support.stories.draw import draw_story
from tests.support.stories.rolling_restart import harmful_restarts, play_with_restarts
from vizd.messages.stops import OkToStop


def _check(seed: int) -> tuple[int, int, list[str], OkToStop]:
    story = draw_story(seed)
    played = play_with_restarts(story)
    return seed, len(played.restarts), list(harmful_restarts(story, played)), played.last_answer


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        "python -m bench.restarts", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("first_seed", type=int)
    parser.add_argument("count", type=int)
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="processes (default: one for each core)")
    options = parser.parse_args(arguments)
    restart_count = harmed_count = unfinished_count = 0
    seeds = range(options.first_seed, options.first_seed + options.count)
    with ProcessPoolExecutor(options.jobs) as pool:
        for seed, restarts, outages, last_answer in pool.map(_check, seeds):
            restart_count += restarts
            harmed_count += bool(outages)
            for line in outages:
                print(f"seed {seed}: {line}", flush=True)
            if last_answer["answer"] != "yes":
                unfinished_count += 1
                print(f"seed {seed}: the script gets no yes at the end. {last_answer['reason']}", flush=True)
    print(f"{options.count} stories, {restart_count} restarts. Stories in which one caused an outage: {harmed_count}")
    print(f"Stories without a yes at the end: {unfinished_count}")
    return int(harmed_count > 0)


if __name__ == "__main__":
    sys.exit(main())
