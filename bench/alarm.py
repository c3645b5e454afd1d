"""Plays random stories of faults and repairs, and checks their pages against the truth.

    python -m bench.alarm FIRST_SEED COUNT

Each story that breaks a promise of the alarm is printed as a timeline beside its messages. The exit status is then 1.
"""

import argparse
import os
import sys
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from typing import NamedTuple

from tests.support.stories.draw import draw_story
from tests.support.stories.judge import Breach, Promise, judge
from tests.support.stories.play import play
from tests.support.stories.timeline import timeline


class _Result(NamedTuple):
    breaches: list[Breach]
    timeline: str
    ring_count: int


def _check(seed: int) -> _Result:
    story = draw_story(seed)
    outcome = play(story)
    return _Result(judge(story, outcome), timeline(story, outcome), len(outcome.rings))


def _parse_arguments(arguments: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "python -m bench.alarm", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("first_seed", type=int)
    parser.add_argument("count", type=int, nargs="?", default=1, help="the number of stories (default: 1)")
    parser.add_argument("--all", action="store_true", help="also print the stories that keep all promises")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="processes (default: one for each core)")
    options = parser.parse_args(arguments)
    if options.count < 1 or options.jobs < 1:
        parser.error("the count and --jobs must be at least 1")
    return options


def main(arguments: list[str] | None = None) -> int:
    options = _parse_arguments(arguments)
    seeds = range(options.first_seed, options.first_seed + options.count)
    broken = Counter[Promise]()
    ring_count = 0
    with ProcessPoolExecutor(options.jobs) as pool:
        for result in pool.map(_check, seeds):
            broken.update({breach.promise for breach in result.breaches})
            ring_count += result.ring_count
            if result.breaches or options.all:
                breaches = (f"{breach.promise.upper()}: {breach.why}" for breach in result.breaches)
                print(result.timeline, *breaches, "", sep="\n", flush=True)
    print(f"{len(seeds)} stories, {ring_count} rings. Stories with a")
    for promise in Promise:
        print(f"  {promise:16}{broken[promise]:5}")
    return int(bool(broken))


if __name__ == "__main__":
    sys.exit(main())
