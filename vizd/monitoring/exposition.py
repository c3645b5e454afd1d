"""The response to a scrape: Prometheus text, or OpenMetrics if the client requests it."""

from prometheus_client import exposition
from prometheus_client.gc_collector import GCCollector
from prometheus_client.openmetrics import exposition as openmetrics
from prometheus_client.process_collector import ProcessCollector
from prometheus_client.registry import Collector, CollectorRegistry

__all__ = ["Exposition"]


class Exposition:
    """The metrics of one daemon. It has its own registry, because that of the library is shared by all daemons of a
    process.
    """

    def __init__(self, daemon: Collector) -> None:
        self._registry = CollectorRegistry(auto_describe=False)
        self._registry.register(daemon)
        ProcessCollector(registry=self._registry)
        GCCollector(registry=self._registry)

    def response(self, is_openmetrics: bool = False) -> tuple[str, bytes]:
        """Return a content type and a body."""
        if is_openmetrics:
            return openmetrics.CONTENT_TYPE_LATEST, openmetrics.generate_latest(self._registry)
        return exposition.CONTENT_TYPE_PLAIN_0_0_4, exposition.generate_latest(self._registry)
