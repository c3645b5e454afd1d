"""The kinds of panels in the dashboard, and their JSON. They use only options that Grafana 10 to 12 have."""

import string
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from tools.grafana import colors

__all__ = ["DATASOURCE", "Bars", "IncidentTable", "Lines", "Row", "Series", "Tile", "layout"]

Json = dict[str, Any]

DATASOURCE = {"type": "prometheus", "uid": "${datasource}"}
_GRID_COLUMNS = 24
_MAX_POINTS = 240
"""Keeps a bar some pixels wide in any time range. An hour then has a point for each scrape."""


@dataclass(frozen=True)
class Series:
    """One query of a plot.

    :ivar legend: the name of each series that it returns; ``{{node}}`` stands for the value of that label.
    :ivar color: of all its series. Or a label, and a colour for each of its values, as for ``colors.patterns``.
        Without it, the series get ``Plot.shades``.
    """

    query: str
    legend: str
    color: str | tuple[str, Mapping[str, str]] | None = None


@dataclass(frozen=True, kw_only=True)
class Panel:
    """What all panels have.

    :ivar id: links to a panel contain it, so it never changes, and is not used again for another panel.
    :ivar shows: what the panel shows, for its description.
    :ivar worry: when to worry, for its description.
    :ivar empty: the text that it shows if its queries have no result.
    :ivar width: in columns of the grid.
    :ivar height: in lines of the grid.
    """

    id: int
    title: str
    shows: str
    worry: str
    empty: str
    width: int = 8
    height: int = 7

    def json(self, x: int, y: int) -> Json:
        """Return the panel for a place in the grid."""
        return {
            "id": self.id,
            "title": self.title,
            "description": f"{self.shows}\n\nWhen to worry: {self.worry}",
            "datasource": DATASOURCE,
            "gridPos": {"x": x, "y": y, "w": self.width, "h": self.height},
            **self._content(),
        }

    def _content(self) -> Json:
        raise NotImplementedError


@dataclass(frozen=True, kw_only=True)
class Tile(Panel):
    """A count of problems at the end of the time range. It is green if it is 0, and grey without a value.

    :ivar color: of a count above 0.
    :ivar words: the text and the colour of values that are no counts.
    """

    query: str
    color: str = colors.CRITICAL
    words: Mapping[int, tuple[str, str]] = field(default_factory=dict)
    empty: str = "not known"
    width: int = 5
    height: int = 4

    def _content(self) -> Json:
        # Grafana gives a missing value the colour of the first step.
        steps = [
            {"color": colors.UNKNOWN, "value": None},
            {"color": colors.HEALTHY, "value": 0},
            {"color": self.color, "value": 1},
        ]
        defaults = {
            "unit": "none",
            "noValue": self.empty,
            "color": {"mode": "thresholds"},
            "thresholds": {"mode": "absolute", "steps": steps},
        }
        if self.words:
            results = {str(value): {"text": text, "color": color} for value, (text, color) in self.words.items()}
            defaults["mappings"] = [{"type": "value", "options": results}]
        return {
            "type": "stat",
            "targets": [_target("A", self.query) | {"instant": True}],
            "fieldConfig": {"defaults": defaults, "overrides": []},
            "options": {
                "colorMode": "value",
                "graphMode": "none",
                "textMode": "value",
                "reduceOptions": {"calcs": ["last"]},
            },
        }


@dataclass(frozen=True, kw_only=True)
class IncidentTable(Panel):
    """A row for each result of a query, whose labels are the columns. Critical incidents are first."""

    query: str

    def _content(self) -> Json:
        columns = ["severity", "title", "id", "instance"]
        severity_colors = {severity: {"color": color} for severity, color in colors.SEVERITIES.items()}
        severity_style = {
            "custom.width": 100,
            "custom.cellOptions": {"type": "color-text"},
            "mappings": [{"type": "value", "options": severity_colors}],
        }
        return {
            "type": "table",
            "targets": [_target("A", self.query) | {"instant": True, "format": "table"}],
            "transformations": [
                {"id": "filterFieldsByName", "options": {"include": {"names": columns}}},
                {"id": "organize", "options": {"indexByName": {name: index for index, name in enumerate(columns)}}},
                {"id": "sortBy", "options": {"sort": [{"field": "severity"}]}},
            ],
            "fieldConfig": {
                "defaults": {"noValue": self.empty},
                "overrides": [
                    _without_empty_text("string"),
                    _override("byName", "severity", severity_style),
                    # The title gets the remaining width.
                    _override("byName", "id", {"custom.width": 240}),
                    _override("byName", "instance", {"custom.width": 180}),
                ],
            },
            "options": {"showHeader": True},
        }


@dataclass(frozen=True, kw_only=True)
class Plot(Panel):
    """Values over time, on one axis.

    :ivar unit: Grafana's name for the unit of all series.
    :ivar least_top: the axis reaches at least this value, so that noise near 0 does not look like a peak.
    :ivar shades: the series without a colour of their own get shades of this one.
    """

    series: Sequence[Series]
    unit: str = "none"
    least_top: float = 1
    shades: str = colors.NEUTRAL
    empty: str = "There are no values for this time."

    def _style(self) -> Json:
        raise NotImplementedError

    def _content(self) -> Json:
        targets = []
        overrides = [_without_empty_text("number")]
        for ref_id, series in zip(string.ascii_uppercase, self.series, strict=False):
            targets.append(_target(ref_id, series.query) | {"legendFormat": series.legend})
            for override in _color_overrides(ref_id, series):
                # Queries with the same legend can share their colours.
                if override not in overrides:
                    overrides.append(override)
        defaults = {
            "unit": self.unit,
            "noValue": self.empty,
            "color": {"mode": "shades", "fixedColor": self.shades},
            "custom": {**self._style(), "axisSoftMin": 0, "axisSoftMax": self.least_top},
        }
        if self.unit == "none":
            defaults["decimals"] = 0
        return {
            "type": "timeseries",
            "maxDataPoints": _MAX_POINTS,
            "targets": targets,
            "fieldConfig": {"defaults": defaults, "overrides": overrides},
            "options": {
                "legend": {"showLegend": True, "displayMode": "list", "placement": "bottom"},
                "tooltip": {"mode": "multi", "sort": "desc"},
            },
        }


class Lines(Plot):
    """A plot of measurements. It draws each point, because a value without a neighbour has no line."""

    def _style(self) -> Json:
        return {"drawStyle": "line", "lineWidth": 1, "fillOpacity": 0, "showPoints": "always", "pointSize": 3}


class Bars(Plot):
    """A stack, with the first series at the bottom. It has no lines, which would draw a series of 0 at its top."""

    def _style(self) -> Json:
        return {
            "drawStyle": "bars",
            "barAlignment": -1,  # A bar covers the step before its time.
            "lineWidth": 0,
            "fillOpacity": 90,
            "showPoints": "never",
            "stacking": {"mode": "normal", "group": "A"},
        }


@dataclass(frozen=True, kw_only=True)
class Row:
    """Panels under a heading. They fill the grid from left to right, and those of one line have the same height."""

    id: int
    title: str
    panels: Sequence[Panel]
    is_collapsed: bool = False


def layout(rows: Sequence[Row]) -> Iterator[Json]:
    """Yield the rows and their panels, as Grafana stores them: a collapsed row contains its panels."""
    y = 0
    for row in rows:
        panels, end_y = _place(row.panels, top_y=y + 1)
        yield {
            "id": row.id,
            "type": "row",
            "title": row.title,
            "collapsed": row.is_collapsed,
            "gridPos": {"x": 0, "y": y, "w": _GRID_COLUMNS, "h": 1},
            "panels": panels if row.is_collapsed else [],
        }
        if row.is_collapsed:
            y += 1
        else:
            yield from panels
            y = end_y


def _place(panels: Sequence[Panel], top_y: int) -> tuple[list[Json], int]:
    """Return the panels at their places, and the first line of the grid below them."""
    placed = []
    x = 0
    y = end_y = top_y
    for panel in panels:
        if x + panel.width > _GRID_COLUMNS:
            x, y = 0, end_y
        placed.append(panel.json(x, y))
        x += panel.width
        end_y = y + panel.height
    return placed, end_y


def _target(ref_id: str, query: str) -> Json:
    return {"datasource": DATASOURCE, "refId": ref_id, "expr": query}


def _override(matcher: str, option: str, properties: Json) -> Json:
    return {
        "matcher": {"id": matcher, "options": option},
        "properties": [{"id": name, "value": value} for name, value in properties.items()],
    }


def _without_empty_text(field_type: str) -> Json:
    """Return an override that keeps the text of an empty panel out of tooltips and cells.

    Grafana would otherwise also show that text for each single value that is missing.
    """
    return _override("byType", field_type, {"noValue": "-"})


def _color_overrides(ref_id: str, series: Series) -> Iterator[Json]:
    def fixed(color: str) -> Json:
        return {"color": {"mode": "fixed", "fixedColor": color}}

    if isinstance(series.color, str):
        yield _override("byFrameRefID", ref_id, fixed(series.color))
    elif series.color is not None:
        label, colors_by_value = series.color
        for pattern, color in colors.patterns(series.legend, label, colors_by_value).items():
            yield _override("byRegexp", pattern, fixed(color))
