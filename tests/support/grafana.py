"""Reads the Grafana dashboard in ``docs/``, and evaluates its queries with ``promtool``."""

import json
import tempfile
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.paths import ROOT
from tests.support.promtool import promtool

__all__ = [
    "Labels",
    "Panel",
    "QueryTestCase",
    "Scraped",
    "dashboard",
    "expectation",
    "input_series",
    "panel_titled",
    "panels",
    "queries",
]

Labels = dict[str, str]
Panel = dict[str, Any]
Scraped = list[dict[str, str]]


def dashboard() -> dict[str, Any]:
    """Return the whole dashboard."""
    return json.loads((ROOT / "docs/grafana/norikv-vizd.json").read_text())


def panels() -> list[Panel]:
    """Return all panels, including those in collapsed rows, but not the rows themselves."""
    found = []
    for panel in dashboard()["panels"]:
        found += panel["panels"] if panel["type"] == "row" else [panel]
    return found


def panel_titled(title: str) -> Panel:
    """Return the one panel with a title."""
    [panel] = [panel for panel in panels() if panel["title"] == title]
    return panel


def queries(step_s: int = 15, rate_interval_s: int = 60, range_s: int = 3_600) -> dict[str, list[str]]:
    """Return the queries of each panel by its title, for all daemons.

    The defaults are Grafana's values for a short time range, with the defaults of a data source.
    """
    _, job, instance = dashboard()["templating"]["list"]
    variables = {
        "$job": job["allValue"],
        "$instance": instance["allValue"],
        "$__range": f"{range_s}s",
        "$__interval": f"{step_s}s",
        "$__rate_interval": f"{rate_interval_s}s",
    }

    def query(target: dict[str, Any]) -> str:
        text = target["expr"]
        for variable, value in variables.items():
            text = text.replace(variable, value)
        return text

    return {panel["title"]: [query(target) for target in panel["targets"]] for panel in panels()}


def input_series(name: str, daemon: str, labels: Labels, values: str) -> dict[str, str]:
    """Return what Prometheus has scraped of one series.

    :param values: in the notation of ``promtool``. ``0+60x70`` starts at 0 and adds 60 seventy times, ``5x70`` repeats
        the value 5, ``stale`` is a scrape without the series, and ``_`` is no scrape.
    """
    all_labels = labels | {"job": "norikv-vizd", "instance": daemon}
    return {"series": name + _selector(all_labels), "values": values}


def expectation(query: str, results: list[tuple[Labels, float]], at_s: int) -> dict[str, Any]:
    """Return a test of ``promtool``. It compares numbers exactly, so both sides are rounded to hundredths."""
    return {
        "expr": f"round(100 * ({query}))",
        "eval_time": f"{at_s}s",
        "exp_samples": [{"labels": _selector(labels), "value": round(100 * value)} for labels, value in results],
    }


def _selector(labels: Labels) -> str:
    pairs = [f'{name}="{value}"' for name, value in labels.items()]
    return "{" + ", ".join(pairs) + "}"


class QueryTestCase(SynchronousTestCase):
    def check(self, scraped: Scraped, expectations: list[dict[str, Any]], interval_s: int) -> None:
        """Assert that queries have the expected results.

        :param scraped: results of ``input_series``, whose samples are ``interval_s`` apart and begin at the time 0.
        """
        interval = f"{interval_s}s"
        test = {"interval": interval, "input_series": scraped, "promql_expr_test": expectations}
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory) / "test.yml"  # JSON is YAML.
            # A query sees only the samples up to the last multiple of the evaluation interval.
            path.write_text(json.dumps({"evaluation_interval": interval, "tests": [test]}))
            tested = promtool("test", "rules", path)
        self.assertEqual(tested.returncode, 0, tested.stdout + tested.stderr)
