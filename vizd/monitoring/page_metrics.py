"""The metrics with the daemon's decision to page, on which the alert ``NorikvVizdPage`` fires."""

from collections.abc import Iterator, Mapping

from vizd.diagnosis.notify.pages import Page
from vizd.monitoring import metric_definitions as defined
from vizd.monitoring.label_values import escape_controls
from vizd.monitoring.metric_families import Family, series_by_labels

__all__ = ["page_metrics"]


def page_metrics(pages: Mapping[str, Page] | None, log: str) -> Iterator[Family]:
    """Yield a series for each page, and their number.

    :param pages: by the key of their alert; ``None`` if the daemon does not know them yet. There is no series then.
    :param log: the epoch of the present log, also for a page from an earlier one. Only a daemon of this log can end
        the alert, because any other does not know what has become of the incident.
    """
    yield series_by_labels(defined.PAGES, {} if pages is None else {(log,): len(pages)})
    info = series_by_labels(defined.PAGE_INFO, {})
    for alert, page in (pages or {}).items():
        info.add_sample(defined.PAGE_INFO.name, _labels_of(alert, page) | {"log": log}, 1)
    yield info


def _labels_of(alert: str, page: Page) -> dict[str, str]:
    labels = {
        "cluster": escape_controls(page.cluster),
        "incident": page.incident,
        "page": alert.rpartition("-")[2],
        "severity": page.severity,
        "title": escape_controls(page.title),
        "description": "\n".join(map(escape_controls, page.description.split("\n"))),
        "cause": page.cause,
        "nodes": ", ".join(map(str, page.nodes)),
        "link": page.link,
    }
    # With ``honor_labels``, an empty ``cluster`` would remove the one that the target has in Prometheus.
    return {name: value for name, value in labels.items() if value}
