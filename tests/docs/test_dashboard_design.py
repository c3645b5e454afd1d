"""The Grafana dashboard can be read in an outage: its layout, its colours, its axes and its descriptions."""

import colorsys
import re
from collections.abc import Iterator
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.grafana import Labels, Panel, dashboard, panel_titled, panels
from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.verdicts.status import VERDICTS, WRITES_REASONS

GRID_COLUMNS = 24
"""The width of a dashboard in Grafana."""
FIRST_SCREEN_LINES = 18
"""The lines of the grid that a laptop shows."""
TROUBLE, HEALTH, NEITHER = "trouble", "health", "neither"
MEANINGS = {
    "verdict": dict.fromkeys(VERDICTS, TROUBLE) | {"up": HEALTH, "left": NEITHER, "stale": NEITHER},
    "severity": dict.fromkeys(SEVERITIES, TROUBLE) | {"info": NEITHER},
    "result": {"sent": HEALTH, "failed": TROUBLE, "dropped": TROUBLE, "withheld": TROUBLE},
    "status": {"success": HEALTH, "not_leader": NEITHER, "error": TROUBLE, "unanswered": TROUBLE},
}
"""What the colour of each value of a label must mean."""
UNITS = {"seconds": "s", "bytes": "bytes", "per_second": "reqps"}
"""By the end of a metric's name."""


def panels_of_type(kind: str) -> list[Panel]:
    return [panel for panel in panels() if panel["type"] == kind]


def meaning_of(color: str) -> str:
    """Return what a reader takes a colour for. It is a name of Grafana, such as ``dark-red``, or hexadecimal."""
    if not color.startswith("#"):
        base_name = color.rpartition("-")[2]
        return {"red": TROUBLE, "orange": TROUBLE, "green": HEALTH}.get(base_name, NEITHER)
    hue, saturation, _ = colorsys.rgb_to_hsv(*bytes.fromhex(color[1:]))
    degrees = hue * 360
    if saturation < 0.2:
        return NEITHER
    if degrees < 45 or degrees > 330:
        return TROUBLE
    return HEALTH if 75 < degrees < 165 else NEITHER


def series_color(panel: Panel, target: dict[str, Any], labels: Labels) -> dict[str, str]:
    """Return the colour setting of a series of a plot. As in Grafana, the last override that matches it counts."""
    name = re.sub(r"\{\{(\w+)\}\}", lambda found: labels.get(found[1], "7"), target["legendFormat"])
    color = panel["fieldConfig"]["defaults"]["color"]
    for override in panel["fieldConfig"]["overrides"]:
        kind, option = override["matcher"]["id"], override["matcher"]["options"]
        matches_query = kind == "byFrameRefID" and option == target["refId"]
        matches_name = kind == "byRegexp" and re.search(option.strip("/"), name)
        if matches_query or matches_name:
            properties = {entry["id"]: entry["value"] for entry in override["properties"]}
            color = properties.get("color", color)
    return color


def targets_with_label(label: str) -> Iterator[tuple[Panel, dict[str, Any]]]:
    """Yield the queries of plots whose series are named by a label."""
    for panel in panels_of_type("timeseries"):
        for target in panel["targets"]:
            if "{{" + label + "}}" in target["legendFormat"]:
                yield panel, target


def unit_of(query: str) -> str:
    """Return Grafana's unit for the results of a query, by the names of its metrics."""
    if " / " in query or "process_cpu_seconds_total" in query:
        return "percentunit"
    name = re.search(r"(?:norikv_vizd|process)_\w+", query)[0].removesuffix("_bucket")
    for suffix, unit in UNITS.items():
        if name.endswith(suffix):
            return unit
    return "eps" if "rate(" in query else "none"


class LayoutTests(SynchronousTestCase):
    def test_it_keeps_the_names_that_links_contain(self) -> None:
        variables = [variable["name"] for variable in dashboard()["templating"]["list"]]
        self.assertEqual((dashboard()["uid"], variables), ("norikv-vizd", ["datasource", "job", "instance"]))

    def test_it_starts_with_the_default_data_source(self) -> None:
        datasource, *_ = dashboard()["templating"]["list"]
        self.assertEqual(datasource["current"], {"text": "default", "value": "default"})

    def test_ids_and_titles_are_unique(self) -> None:
        rows = [panel for panel in dashboard()["panels"] if panel["type"] == "row"]
        for key in ("id", "title"):
            values = [panel[key] for panel in (*rows, *panels())]
            self.assertEqual(len(set(values)), len(values), key)

    def test_panels_do_not_overlap(self) -> None:
        top_level = dashboard()["panels"]
        collapsed = [[row, *row["panels"]] for row in top_level if row.get("collapsed")]
        for group in (top_level, *collapsed):
            taken: set[tuple[int, int]] = set()
            for panel in group:
                box = panel["gridPos"]
                self.assertLessEqual(box["x"] + box["w"], GRID_COLUMNS, panel["title"])
                cells = {(box["x"] + x, box["y"] + y) for x in range(box["w"]) for y in range(box["h"])}
                self.assertEqual(cells & taken, set(), panel["title"])
                taken |= cells

    def test_the_first_screen_has_all_tiles_and_the_incidents(self) -> None:
        first_screen = [
            panel
            for panel in dashboard()["panels"]
            if panel["gridPos"]["y"] + panel["gridPos"]["h"] <= FIRST_SCREEN_LINES
        ]
        for panel in (*panels_of_type("stat"), panel_titled("Open incidents")):
            self.assertTrue(panel in first_screen, panel["title"])

    def test_a_tile_shows_the_present_value_of_its_query(self) -> None:
        for tile in panels_of_type("stat"):
            [target] = tile["targets"]
            self.assertIs(target["instant"], True, tile["title"])
            self.assertEqual(tile["options"]["reduceOptions"]["calcs"], ["last"], tile["title"])

    def test_the_table_has_a_row_for_each_present_incident(self) -> None:
        [target] = panel_titled("Open incidents")["targets"]
        self.assertEqual((target["instant"], target["format"]), (True, "table"))

    def test_the_rows_about_the_daemon_are_last_and_collapsed(self) -> None:
        rows = [panel for panel in dashboard()["panels"] if panel["type"] == "row"]
        self.assertEqual(
            [(row["title"], row["collapsed"]) for row in rows[:2]],
            [("At the end of the time range", False), ("The cluster", False)],
        )
        for row in rows[2:]:
            self.assertTrue(row["title"].startswith("The daemon") and row["collapsed"], row["title"])

    def test_it_has_fewer_than_42_panels(self) -> None:
        self.assertLess(len(panels()), 42)


class ColorTests(SynchronousTestCase):
    def assert_fixed(self, color: dict[str, str], meaning: str, subject: object) -> None:
        self.assertEqual((color["mode"], meaning_of(color["fixedColor"])), ("fixed", meaning), subject)

    def test_each_value_of_a_label_has_one_fixed_color_with_its_meaning(self) -> None:
        for label, meanings in MEANINGS.items():
            targets = list(targets_with_label(label))
            self.assertTrue(targets, label)
            for value, meaning in meanings.items():
                first, *others = [series_color(panel, target, {label: value}) for panel, target in targets]
                self.assert_fixed(first, meaning, (label, value))
                self.assertEqual([color for color in others if color != first], [], (label, value))

    def test_the_colors_of_shards_say_whether_they_take_writes(self) -> None:
        panel = panel_titled("Shards by writes")
        stopped, at_risk, unknown, writing = panel["targets"]
        for reason, writes in WRITES_REASONS.items():
            if writes == "no":
                color = series_color(panel, stopped, {"writes": writes, "reason": reason})
                self.assert_fixed(color, NEITHER if reason == "left" else TROUBLE, reason)
        for target, meaning in ((at_risk, TROUBLE), (unknown, NEITHER), (writing, HEALTH)):
            self.assert_fixed(series_color(panel, target, {}), meaning, target["legendFormat"])

    def test_ten_nodes_have_different_colors_without_a_meaning(self) -> None:
        targets = list(targets_with_label("number"))
        self.assertTrue(targets)
        for panel, target in targets:
            colors = [series_color(panel, target, {"number": str(number)}) for number in range(8, 18)]
            for color in colors:
                self.assert_fixed(color, NEITHER, panel["title"])
            self.assertEqual(len({color["fixedColor"] for color in colors}), 10, panel["title"])

    def test_only_the_series_that_mean_health_are_green(self) -> None:
        for panel in panels_of_type("timeseries"):
            default = panel["fieldConfig"]["defaults"]["color"]
            self.assertEqual(default["mode"], "shades", panel["title"])
            self.assertNotEqual(meaning_of(default["fixedColor"]), HEALTH, panel["title"])
            legends = {target["refId"]: target["legendFormat"] for target in panel["targets"]}
            for override in panel["fieldConfig"]["overrides"]:
                [setting] = override["properties"]
                if setting["id"] == "color" and meaning_of(setting["value"]["fixedColor"]) == HEALTH:
                    query_or_pattern = override["matcher"]["options"]
                    name = legends.get(query_or_pattern, query_or_pattern)
                    self.assertRegex(name, r"\b(up|yes|sent|success)(\$/)?$", panel["title"])

    def test_the_tile_data_is_red_while_a_daemon_is_down_or_stale(self) -> None:
        [mapping] = panel_titled("Data")["fieldConfig"]["defaults"]["mappings"]
        red = {result["text"] for result in mapping["options"].values() if meaning_of(result["color"]) == TROUBLE}
        self.assertEqual(red, {"stale", "outdated", "no answer", "no data"})

    def test_a_tile_is_green_only_for_a_count_of_0(self) -> None:
        for tile in panels_of_type("stat"):
            defaults = tile["fieldConfig"]["defaults"]
            steps = [(step["value"], meaning_of(step["color"])) for step in defaults["thresholds"]["steps"]]
            # Grafana gives a missing value the colour of the first step.
            self.assertEqual(steps, [(None, NEITHER), (0, HEALTH), (1, TROUBLE)], tile["title"])
            for mapping in defaults.get("mappings", ()):
                meanings = {meaning_of(result["color"]) for result in mapping["options"].values()}
                self.assertNotIn(HEALTH, meanings, tile["title"])


class PlotTests(SynchronousTestCase):
    def test_all_series_of_a_plot_have_the_unit_of_its_axis(self) -> None:
        for plot in panels_of_type("timeseries"):
            units = {unit_of(target["expr"]) for target in plot["targets"]}
            self.assertEqual(units, {plot["fieldConfig"]["defaults"]["unit"]}, plot["title"])

    def test_a_limit_is_only_the_divisor_of_a_share(self) -> None:
        for plot in panels_of_type("timeseries"):
            for target in plot["targets"]:
                dividend, _, _ = target["expr"].partition(" / ")
                self.assertNotRegex(dividend, "_limit|_max_fds|_size_bytes|_wanted_", plot["title"])

    def test_stacks_and_counts_of_rare_events_are_bars_without_lines(self) -> None:
        for plot in panels_of_type("timeseries"):
            style = plot["fieldConfig"]["defaults"]["custom"]
            counts_events = any(
                "_total" in target["expr"] and unit_of(target["expr"]) == "none" for target in plot["targets"]
            )
            if counts_events or "stacking" in style:
                self.assertEqual((style["drawStyle"], style["lineWidth"]), ("bars", 0), plot["title"])
                self.assertGreater(style["fillOpacity"], 50, plot["title"])

    def test_a_line_shows_its_lone_points(self) -> None:
        for plot in panels_of_type("timeseries"):
            style = plot["fieldConfig"]["defaults"]["custom"]
            if style["drawStyle"] != "bars":
                self.assertEqual(style["showPoints"], "always", plot["title"])


class TextTests(SynchronousTestCase):
    def test_each_panel_says_what_it_shows_and_when_to_worry(self) -> None:
        for panel in panels():
            self.assertRegex(panel["description"], r"\A.{20,}\n\nWhen to worry: .{4,}\Z", panel["title"])

    def test_an_empty_panel_says_why(self) -> None:
        for panel in panels():
            self.assertTrue(panel["fieldConfig"]["defaults"].get("noValue"), panel["title"])

    def test_a_plot_that_is_empty_in_normal_use_does_not_blame_the_daemon(self) -> None:
        for plot in panels_of_type("timeseries"):
            query = plot["targets"][0]["expr"]
            if query.endswith("> 0") or re.search("_node_|_certificate_", query):
                self.assertNotIn("answered", plot["fieldConfig"]["defaults"]["noValue"], plot["title"])

    def test_a_gap_in_a_series_does_not_get_the_text_of_the_empty_plot(self) -> None:
        for plot in panels_of_type("timeseries"):
            for_gaps = {
                "matcher": {"id": "byType", "options": "number"},
                "properties": [{"id": "noValue", "value": "-"}],
            }
            self.assertIn(for_gaps, plot["fieldConfig"]["overrides"], plot["title"])
