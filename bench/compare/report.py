"""Prints the differences between the transcripts of two versions, and what this tree's judge finds in each."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from difflib import SequenceMatcher

from bench.compare.transcribe import DURATION, Case, Lines, Transcript
from tests.support.stories.durations import describe_excesses, measure_bounds
from tests.support.stories.judge import Promise, judge
from tests.support.stories.story import Story

KINDS = ("verdicts", "rings", "texts", "durations")
"""Texts that are equal except for their durations count only as ``durations``."""


def find_differences(before: Lines, after: Lines) -> dict[str, list[str]]:
    """Return by kind the lines that only one side has, marked with ``-`` and ``+``."""
    differences: dict[str, list[str]] = {kind: [] for kind in KINDS}
    for kind in ("verdicts", "rings", "texts"):
        for changed_kind, line in _changed_lines(kind, before[kind], after[kind]):
            differences[changed_kind].append(line)
    return {kind: lines for kind, lines in differences.items() if lines}


def _changed_lines(kind: str, before: list[str], after: list[str]) -> Iterator[tuple[str, str]]:
    shapes = ([DURATION.sub("", line) if kind == "texts" else line for line in side] for side in (before, after))
    for tag, old_from, old_to, new_from, new_to in SequenceMatcher(None, *shapes, autojunk=False).get_opcodes():
        old_lines, new_lines = before[old_from:old_to], after[new_from:new_to]
        if tag != "equal":
            yield from ((kind, f"- {line}") for line in old_lines)
            yield from ((kind, f"+ {line}") for line in new_lines)
            continue
        for old, new in zip(old_lines, new_lines, strict=True):
            if old != new:
                yield from (("durations", f"- {old}"), ("durations", f"+ {new}"))


def print_differences(names: Sequence[str], before: Sequence[Transcript], after: Sequence[Transcript]) -> bool:
    """Print each difference, and then the number of cases with each kind. Return whether there is any."""
    counts = Counter[str]()
    for name, (old_lines, _), (new_lines, _) in zip(names, before, after, strict=True):
        for kind, lines in find_differences(old_lines, new_lines).items():
            counts[kind] += 1
            print(f"{name}: {kind}", *lines, "", sep="\n")
    print(f"Of {len(names)} stories and recordings, these differ:")
    for kind in KINDS:
        print(f"  {kind:20}{counts[kind]:5}")
    return bool(counts)


def print_rates(label: str, cases: Mapping[str, Case], transcripts: Sequence[Transcript]) -> None:
    """Print which stories break each promise in one version, and how close its bounds are."""
    played = [
        (name, case, outcome)
        for (name, case), (_, outcome) in zip(cases.items(), transcripts, strict=True)
        if isinstance(case, Story) and outcome is not None
    ]
    broken = {name: {breach.promise for breach in judge(story, outcome)} for name, story, outcome in played}
    print(f"Of {len(played)} stories, these have a breach with {label}:")
    for promise in Promise:
        names = [name for name, promises in broken.items() if promise in promises]
        print(f"  {promise:20}{len(names):5}  {', '.join(names)}".rstrip())
    excesses = [excess for _, story, outcome in played for excess in measure_bounds(story, outcome)]
    for clients, text in describe_excesses(excesses).items():
        print(f'  excess of "for up to" with {clients}: {text}')
