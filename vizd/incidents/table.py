"""The sentences for each rule, as examples about node 2 and shard 7.

``python -m vizd.incidents.table`` prints the table in ``docs/reference/incidents.md``; ``python
docs/generate.py`` writes it.
"""

from vizd.eventlog.window import START
from vizd.incidents.record import ABSENCE_RULES, CAUSES, RULES_BY_NAME, Problem
from vizd.incidents.sentences import problem_clause
from vizd.verdicts.phrases import Labels

__all__ = ["markdown"]

_VALUES = {
    "leaders": "nodes 1 and 4", "count": "6", "time": "25 s", "p99": "197 ms", "reason": "no compaction runs",
    "pressure": "92 %", "skew": "3 s ahead", "late": "12 s",
}  # fmt: skip
"""Examples of ``Case.values``."""


def markdown() -> str:
    """Return the table in Markdown: the rules in the order in which they explain each other."""
    lines, labels = ["| rule | title | second sentence | after the end |", "|---|---|---|---|"], Labels()
    for rule in CAUSES:
        wording, problem = RULES_BY_NAME[rule].wording, Problem(rule, "", 2, 7, 0, START, values=_VALUES)
        texts = [
            labels.sentence(problem_clause(each, [problem], labels))
            for each in (wording.title, wording.rest, wording.ended)
        ]
        lines.append(f"| `{rule}` | {' | '.join(('see below', '', '') if rule in ABSENCE_RULES else texts)} |")
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    print(markdown(), end="")  # noqa: T201
