"""The table of metrics in ``docs/reference/metrics.md``. ``python -m vizd.monitoring.table`` prints it."""

from vizd.monitoring.metric_definitions import METRICS

__all__ = ["markdown"]


def markdown() -> str:
    """Return the table in Markdown."""
    lines = ["| metric | type | labels | meaning |", "|---|---|---|---|"]
    for metric in METRICS:
        labels = ", ".join(f"`{label}`" for label in metric.labels)
        lines.append(f"| `{metric.name}` | {metric.kind} | {labels} | {metric.meaning} |")
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    print(markdown(), end="")  # noqa: T201
