"""Joins a metric's definition with its values to a *family*, which is what ``prometheus_client`` writes.

A family has one *series*, a line with a number, for each combination of the values of its labels.
"""

from collections.abc import Mapping

from prometheus_client import Histogram
from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.metrics_core import Metric as Family

from vizd.monitoring.metric_definitions import Metric, MetricType

__all__ = ["Family", "Series", "histogram_series", "series_by_label", "series_by_labels", "single_series"]

Series = dict[tuple[str, ...], float]
"""The values of one metric, by the values of its labels."""


def series_by_labels(metric: Metric, values: Mapping[tuple[str, ...], float]) -> Family:
    """Return a counter or gauge with a series for each key of ``values``, which has the values of its labels."""
    family_type = CounterMetricFamily if metric.kind is MetricType.COUNTER else GaugeMetricFamily
    family = family_type(metric.name, metric.meaning, labels=metric.labels)
    for labels, value in values.items():
        family.add_metric(labels, value)
    return family


def series_by_label(metric: Metric, values: Mapping[str, float]) -> Family:
    """Return a counter or gauge that has one label, with a series for each key of ``values``."""
    return series_by_labels(metric, {(label,): value for label, value in values.items()})


def single_series(metric: Metric, value: float) -> Family:
    """Return a counter or gauge that has no labels. A bool is written as 1 or 0."""
    return series_by_labels(metric, {(): value})


def histogram_series(metric: Metric, histogram: Histogram) -> Family:
    """Return a histogram that has no labels, under the name of ``metric``, and without a ``_created`` series."""
    [collected] = histogram.collect()
    buckets = [(sample.labels["le"], sample.value) for sample in collected.samples if "le" in sample.labels]
    [sum_value] = [sample.value for sample in collected.samples if sample.name.endswith("_sum")]
    return HistogramMetricFamily(metric.name, metric.meaning, buckets=buckets, sum_value=sum_value)
