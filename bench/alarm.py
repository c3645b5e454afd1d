"""Plays random stories of faults and repairs, and checks their pages against the truth.

    python -m bench.alarm FIRST_SEED COUNT

Each story that breaks a promise of the alarm is printed as a timeline beside its messages. The exit status is then 1.
A duty is a fault that has to ring. A mute pager is one that never rings: the judge must fail it for each duty.
"""

import argparse
import os
import sys
from concurrent.futures import ProcessPoolExecutor
from dataclasses import replace
from typing import NamedTuple

from tests.support.stories.draw import draw_story
from tests.support.stories.draw_dense import draw_dense_story
from tests.support.stories.durations import Excess, describe_excesses, measure_bounds
from tests.support.stories.duties import find_duties
from tests.support.stories.judge import Breach, Promise, judge
from tests.support.stories.needless_pages import Doubt, explain_rings
from tests.support.stories.play import play
from tests.support.stories.story import Story
from tests.support.stories.timeline import timeline


class _Result(NamedTuple):
    """
    :ivar excuses: for each ring that only an exception of the promise allows, that exception.
    :ivar fails_if_mute: the judge finds a lost page if the rings are deleted.
    """

    breaches: list[Breach]
    timeline: str
    ring_count: int
    duty_count: int
    excuses: list[Doubt]
    fails_if_mute: bool
    excesses: list[Excess]


def _check(story: Story) -> _Result:
    outcome = play(story)
    duties = find_duties(story, outcome)
    mute_breaches = judge(story, replace(outcome, rings=[]))
    return _Result(
        breaches=judge(story, outcome),
        timeline=timeline(story, outcome),
        ring_count=len(outcome.rings),
        duty_count=len(duties),
        excuses=[why for _, why in explain_rings(story, outcome, duties) if isinstance(why, Doubt)],
        fails_if_mute=any(breach.promise is Promise.NO_LOST_PAGE for breach in mute_breaches),
        excesses=list(measure_bounds(story, outcome)),
    )


def _print_summary(results: list[_Result]) -> None:
    duty_count = sum(result.duty_count for result in results)
    ring_count = sum(result.ring_count for result in results)
    with_duty = sum(result.duty_count > 0 for result in results)
    failed_if_mute = sum(result.fails_if_mute for result in results)
    print(f"Stories: {len(results)}. Duties: {duty_count}. Rings: {ring_count}.")
    print(f"Stories with a duty: {with_duty}. Stories that a mute pager fails: {failed_if_mute}.")
    print("Rings that an exception has excused:")
    for doubt in Doubt:
        print(f"  {doubt:50}{sum(result.excuses.count(doubt) for result in results):5}")
    print("Stories with a breach:")
    broken = [{breach.promise for breach in result.breaches} for result in results]
    for promise in Promise:
        print(f"  {promise:50}{sum(promise in promises for promises in broken):5}")
    print('By how much "for up to" exceeds the truth:')
    excesses = [excess for result in results for excess in result.excesses]
    for clients, text in describe_excesses(excesses).items():
        print(f"  {clients:20}{text}")


def _parse_arguments(arguments: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "python -m bench.alarm", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("first_seed", type=int)
    parser.add_argument("count", type=int, nargs="?", default=1, help="the number of stories (default: 1)")
    parser.add_argument("--all", action="store_true", help="also print the stories that keep all promises")
    parser.add_argument("--dense", action="store_true", help="draw short stories whose faults begin within seconds")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="processes (default: one for each core)")
    options = parser.parse_args(arguments)
    if options.count < 1 or options.jobs < 1:
        parser.error("the count and --jobs must be at least 1")
    return options


def main(arguments: list[str] | None = None) -> int:
    options = _parse_arguments(arguments)
    seeds = range(options.first_seed, options.first_seed + options.count)
    stories = map(draw_dense_story if options.dense else draw_story, seeds)
    results = []
    with ProcessPoolExecutor(options.jobs) as pool:
        for result in pool.map(_check, stories):
            results.append(result)
            if result.breaches or options.all:
                breaches = (f"{breach.promise.upper()}: {breach.why}" for breach in result.breaches)
                print(result.timeline, *breaches, "", sep="\n", flush=True)
    _print_summary(results)
    return int(any(result.breaches for result in results))


if __name__ == "__main__":
    sys.exit(main())
