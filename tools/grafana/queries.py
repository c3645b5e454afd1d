"""The parts of the dashboard's queries, in PromQL.

A *step* is the time between two points of a plot, which Grafana calls ``$__interval``.
"""

from enum import IntEnum

from vizd.monitoring.metric_definitions import METRICS

__all__ = [
    "DataState",
    "data_state",
    "highest_in_step",
    "if_current",
    "increase_in_step",
    "log_highest",
    "log_increase",
    "log_latest",
    "log_lowest",
    "metric",
    "of_daemons",
    "p99",
    "positive_sums",
    "rate",
    "selected",
]

_STALE_PENALTY_S = 3_600
"""Is subtracted from the time of a stale daemon's scrape. Prometheus looks back for only 5 minutes, so any daemon that
is not stale then has a newer one."""
_LONGEST_SCRAPE_GAP = "1h"
"""How far a query looks for the previous value of a counter. A longer range makes each step more expensive."""
_MAX_SAMPLE_AGE_S = 150
"""Older data is not current. With a scrape each minute, this allows for one that is missing."""
_DAEMON_MEMORY = "1d"
"""A target counts as a daemon for this long after its last answer, also in a shorter time range."""


class DataState(IntEnum):
    """Whether the dashboard knows the state of the cluster at the end of its time range. A higher value is worse."""

    CURRENT = 0
    NO_NODES = 1
    STALE = 2
    OUTDATED = 3
    NO_ANSWER = 4
    NO_TARGET = 5


def selected(name: str, *matchers: str) -> str:
    """Return the selector of a metric, for the targets that the variables select. All includes other programs."""
    all_matchers = ['job=~"$job"', 'instance=~"$instance"', *matchers]
    return name + "{" + ", ".join(all_matchers) + "}"


def metric(name: str, *matchers: str) -> str:
    """Return ``selected`` for one of the daemon's own metrics. ``name`` is without their prefix."""
    return selected(f"norikv_vizd_{name}", *matchers)


def of_daemons(query: str) -> str:
    """Return the results that are about daemons, of a query for a metric that other programs export too."""
    return f"({query} and on (job, instance) {_answered_within(_LONGEST_SCRAPE_GAP)})"


def _answered_within(duration: str) -> str:
    """Return a series for each selected target that has answered as a daemon in this time."""
    return f"last_over_time({metric('build_info')}[{duration}])"


def highest_in_step(gauge: str) -> str:
    """Return the highest sample of each step, so that a plot of a day still has an outage of a minute."""
    # A step can be shorter than the scrape interval, and then has no sample of its own.
    return f"max_over_time({gauge}[$__interval]) or {gauge}"


def _lowest_in_step(gauge: str) -> str:
    """Return the lowest sample of each step, like ``highest_in_step``."""
    return f"min_over_time({gauge}[$__interval]) or {gauge}"


def increase_in_step(counter: str) -> str:
    """Return by how much a counter has risen in each step, as a whole number.

    ``increase()`` does not suit rare events. It extrapolates, it ignores the first value of a new series, and with
    ``$__rate_interval`` it shows one event in several steps.
    """
    present = f"last_over_time({counter}[$__interval])"
    # If the daemon answered a step ago without this series, an older value is that of an earlier process.
    answered = f"{metric('stale')} offset $__interval"
    older = f"last_over_time({counter}[{_LONGEST_SCRAPE_GAP}] offset $__interval)"
    previous = f"({counter} offset $__interval or {older} unless on (job, instance) {answered})"
    # A counter that is new, or has fallen at a restart, has risen from 0.
    return f"{present} - {previous} >= 0 or {present}"


def rate(counter: str) -> str:
    """Return the increase of a counter per second."""
    return f"rate({counter}[$__rate_interval])"


def positive_sums(labels: str, query: str) -> str:
    """Return the sums of a query by some labels. Sums of 0 are left out, to keep the legend short."""
    return f"sum by ({labels}) ({query}) > 0"


def p99(histogram_name: str) -> str:
    """Return the 99th percentile of one of the daemon's histograms, over all selected daemons."""
    buckets = metric(f"{histogram_name}_bucket")
    return f"histogram_quantile(0.99, sum by (le) ({rate(buckets)}))"


def log_latest(name: str, *matchers: str, is_rate: bool = False) -> str:
    """Return the latest values of a metric about the log or the cluster, once for each log.

    Daemons that share a log export the same values, but are scraped at different times, and one of them can be stale.
    A combination of their series could count a node both as dead and as unreachable. So only the daemon with the newest
    scrape counts, and a stale one only if there is no other.
    """
    values = metric(name, *matchers)
    if is_rate:
        values = rate(values)
    penalties = f"{_STALE_PENALTY_S} * max by (job, instance) ({metric('stale')})"
    chosen = f"topk by (log) (1, {_scrape_times()} - on (job, instance) group_left () {penalties})"
    return f"max by (instance, {_series_labels(name)}) ({_with_log(values, chosen)})"


def log_highest(name: str, *matchers: str) -> str:
    """Return for each log the highest value that one of its daemons had in a step."""
    return _of_all_daemons("max", name, highest_in_step(metric(name, *matchers)))


def log_lowest(name: str, *matchers: str) -> str:
    """Return for each log the lowest value that one of its daemons had in a step."""
    return _of_all_daemons("min", name, _lowest_in_step(metric(name, *matchers)))


def log_increase(name: str) -> str:
    """Return for each log the largest increase that one of its daemons has counted in a step."""
    return _of_all_daemons("max", name, increase_in_step(metric(name)))


def _of_all_daemons(aggregation: str, name: str, values: str) -> str:
    """Combine the daemons of each log. A single one may have run for only a part of the step."""
    stopped_in_step = f"topk by (job, instance) (1, last_over_time({metric('log_info')}[$__interval]))"
    daemons = f"{_scrape_times()} or on (job, instance) {stopped_in_step}"
    return f"{aggregation} by ({_series_labels(name)}) ({_with_log(values, daemons)})"


def _scrape_times() -> str:
    """Return the time of each daemon's newest scrape, with the label ``log``."""
    # After a restart, Prometheus can have the old and the new log of a daemon for 5 minutes.
    return f"topk by (job, instance) (1, timestamp({metric('log_info')}))"


def _with_log(values: str, daemons: str) -> str:
    """Return the values of some daemons, with their label ``log``."""
    return f"({values}) * on (job, instance) group_left (log) group by (job, instance, log) ({daemons})"


def _series_labels(name: str) -> str:
    """Return the labels that tell the series of a metric apart.

    Prometheus adds further ones. If these change, or differ in a pair of servers, it has the same series twice.
    """
    [definition] = [definition for definition in METRICS if definition.name == f"norikv_vizd_{name}"]
    return ", ".join(["log", *definition.labels])


def data_state() -> str:
    """Return the worst ``DataState`` of the selected daemons. There is always one result, without labels."""
    # If the scrapes just stop, as when an agent dies, Prometheus returns the last samples for 5 minutes.
    is_outdated = f"time() - max by (job, instance) (timestamp({metric('stale')})) > {_MAX_SAMPLE_AGE_S}"
    outdated = f"{DataState.OUTDATED} * group by (job, instance) ({is_outdated})"
    stale = f"{DataState.STALE} * {metric('stale')} > 0"
    no_nodes_or_current = f"sum by (job, instance) ({metric('nodes')}) == bool 0"
    # `up` is 1 if another program answers the scrape, so its value does not matter.
    daemons = f"{_answered_within(_DAEMON_MEMORY)} or {_answered_within('$__range')}"
    targets = f"{selected('up')} and on (job, instance) ({daemons})"
    no_answer = f"{DataState.NO_ANSWER} * group by (job, instance) ({targets})"
    first_that_applies = " or on (job, instance) ".join([outdated, stale, no_nodes_or_current, no_answer])
    return f"max({first_that_applies}) or vector({DataState.NO_TARGET})"


def if_current(query: str) -> str:
    """Return the result of a query while the data is current, and otherwise nothing."""
    return f"({query}) and on () ({data_state()}) == {DataState.CURRENT}"
