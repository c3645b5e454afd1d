"""Cuts random stories into test runs, and compares the results of ``vizctl check`` with the truth.

    python -m bench.check FIRST_SEED COUNT

Each run is judged by its daemon, which can wait, and as a file. Each wrong result is printed, and the exit status is
then 1: a run that passes although it must not, or a healthy one that does not pass with its daemon.
"""

import argparse
import os
import sys
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from typing import NamedTuple

from tests.support.sim.checks import has_passed
from tests.support.stories.cuts import draw_test, play_cuts
from tests.support.stories.run_truth import Reason, has_only_allowed_faults, reasons_to_fail

_QUICK_S = 10
_SOURCES = ("daemon", "file")


class _Result(NamedTuple):
    """One run, judged in one way.

    :ivar reasons: why it must not pass.
    :ivar is_healthy: it has no fault, and ends after the first elections.
    :ivar said: the rules and the doubts of the answer.
    """

    name: str
    source: str
    reasons: list[Reason]
    is_healthy: bool
    has_only_allowed_faults: bool
    has_passed: bool
    waited_s: float
    said: str

    @property
    def is_wrong(self) -> bool:
        if self.has_passed:
            return bool(self.reasons)
        return self.is_healthy and self.source == "daemon"


def _judge_story(seed: int) -> list[_Result]:
    cut = play_cuts(draw_test(seed))
    results = []
    for run in cut.runs:
        name = f"seed {seed}, until {run.end_s} s, allowed: {' '.join(sorted(map(str, run.allowed))) or 'nothing'}"
        for source, answer in zip(_SOURCES, (run.live.result, run.of_file), strict=True):
            said = [*{each["rule"] for each in answer["problems"]}, *answer["doubts"]] if answer else ["no answer"]
            result = _Result(
                name,
                source,
                reasons=reasons_to_fail(cut, run, is_file=source == "file"),
                is_healthy=run.has_leaders and not cut.story.faults,
                has_only_allowed_faults=has_only_allowed_faults(cut, run),
                has_passed=answer is not None and has_passed(answer),
                waited_s=run.live.waited_s if source == "daemon" else 0,
                said=" ".join(said),
            )
            results.append(result)
    return results


def _share(results: Sequence[_Result]) -> str:
    return f"{sum(result.has_passed for result in results)} of {len(results)}"


def _print_summary(results: Sequence[_Result]) -> None:
    print(f"{'runs that pass':44}{'daemon':>14}{'file':>14}")
    healthy = [result for result in results if result.is_healthy]
    rows = {
        "with a crash that is not allowed": [
            each for each in results if any(reason.what.endswith("crash") for reason in each.reasons)
        ],
        "with any such fault or an outage": [result for result in results if result.reasons],
        "healthy": healthy,
        f"healthy, within {_QUICK_S} s": [
            each._replace(has_passed=each.has_passed and each.waited_s <= _QUICK_S) for each in healthy
        ],
        "with only allowed faults": [result for result in results if result.has_only_allowed_faults],
    }
    for title, selected in rows.items():
        shares = (_share([result for result in selected if result.source == source]) for source in _SOURCES)
        print(f"  {title:42}" + "".join(f"{share:>14}" for share in shares))
    for title, answer in (("always", True), ("never", False)):
        wrong_count = sum(result._replace(has_passed=answer).is_wrong for result in results)
        print(f"Wrong results of a gate that {title} passes: {wrong_count}.")
    print(f"Wrong results of check: {sum(result.is_wrong for result in results)}.")


def _parse_arguments(arguments: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "python -m bench.check", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("first_seed", type=int)
    parser.add_argument("count", type=int, nargs="?", default=1, help="the number of stories (default: 1)")
    parser.add_argument("--all", action="store_true", help="also print the runs with only allowed faults that fail")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="processes (default: one for each core)")
    options = parser.parse_args(arguments)
    if options.count < 1 or options.jobs < 1:
        parser.error("the count and --jobs must be at least 1")
    return options


def main(arguments: list[str] | None = None) -> int:
    options = _parse_arguments(arguments)
    results = []
    with ProcessPoolExecutor(options.jobs) as pool:
        for of_story in pool.map(_judge_story, range(options.first_seed, options.first_seed + options.count)):
            results += of_story
            for result in of_story:
                if result.is_wrong and result.has_passed:
                    reasons = "; ".join(f"{reason.what}, {reason.age_s} s before" for reason in result.reasons)
                    print(f"PASSES as a {result.source}: {result.name}. {reasons}", flush=True)
                elif not result.has_passed and (result.is_healthy or (options.all and result.has_only_allowed_faults)):
                    print(f"fails as a {result.source}: {result.name}. {result.said}", flush=True)
    _print_summary(results)
    return int(any(result.is_wrong for result in results))


if __name__ == "__main__":
    sys.exit(main())
