"""Collects the events of a simulated cluster, and brings their number up to the requested rate.

The parts of a cluster report far fewer events than that rate. *Readings*, such as fsyncs, make up the rest: the cluster
earns *credit* as time passes, each event costs some, and a reading is added whenever the credit suffices for one.
"""

from collections.abc import Mapping, Set

from vizd.sim.model.context import Scheduler
from vizd.sim.model.encoded import EncodedEvent, encode_event, shift_timestamp
from vizd.sim.model.readings import Readings
from vizd.sim.model.real_nodes.reporting import is_reported_by_real_nodes, raft_server_number
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["EventCollector"]

_EVENT_COST = 1_000
"""The credit that one event costs. With this unit, events per second times milliseconds is a whole credit."""


class EventCollector:
    """The events that the nodes publish in the current step.

    :ivar clock_errors_ms: by node, what is added to the timestamps of its events. The caller may change it at any time.
    """

    def __init__(
        self,
        scheduler: Scheduler,
        names: Mapping[int, str],
        *,
        rate: int,
        as_of_today: bool,
        down_nodes: Set[int],
        frozen_nodes: Set[int],
    ) -> None:
        """
        :param names: the names of all nodes, by their numbers.
        :param rate: events per second of the whole cluster.
        :param as_of_today: keep only the events that real nodes report, with their node numbers.
        :param down_nodes: nodes whose events are discarded. The caller updates this set.
        :param frozen_nodes: nodes whose events wait for ``report_deferred``. The caller updates this set.
        """
        self.clock_errors_ms: dict[int, int] = {}
        self._scheduler = scheduler
        self._names = names
        self._rate = rate
        self._as_of_today = as_of_today
        self._down_nodes = down_nodes
        self._frozen_nodes = frozen_nodes
        self._events: list[tuple[int, EncodedEvent]] = []
        """The events of the current step, each with its node."""
        self._deferred: dict[int, list[VizEvent]] = {}
        """By frozen node, the events of the work that it does when it continues."""
        self._credit = 0
        """How far the events so far are below the rate, in units of ``1 / _EVENT_COST`` events."""
        self._readings_until_ms = scheduler.now_ms

    def report(self, node: int, event: VizEvent) -> None:
        """Give ``event`` its time, and add it to the current step if ``node`` would publish it now."""
        if node in self._down_nodes:
            # The event is from a call that was scheduled before the process ended.
            return
        if node in self._frozen_nodes:
            self._deferred.setdefault(node, []).append(event)
            return
        if self._as_of_today:
            if not is_reported_by_real_nodes(event):
                return
            # The only Raft event that is left is ``LeaderElected``, which the leader reports itself.
            if event.HasField("raft"):
                event.raft.leader_elected.node = raft_server_number(self._names[node], event.raft.shard)
        event.ts_ms = self._scheduler.now_ms + self.clock_errors_ms.get(node, 0)
        self._events.append((node, encode_event(event)))
        self._credit -= _EVENT_COST

    def report_deferred(self) -> None:
        """Report the deferred events of the nodes that are no longer frozen."""
        for node in self._names:
            if node not in self._frozen_nodes:
                for event in self._deferred.pop(node, ()):
                    self.report(node, event)

    def add_readings_until(self, to_ms: int, readings: Readings) -> None:
        """Add events from ``readings`` for the rest of the rate.

        A reading is due in the millisecond in which the credit suffices for it. So its time does not depend on the
        size of the steps.
        """
        from_ms = self._readings_until_ms
        if to_ms <= from_ms:
            return
        rate = self._rate
        earned = rate * (to_ms - from_ms)
        # For each reading, how much credit has to be earned from ``from_ms`` on.
        thresholds = range(_EVENT_COST - self._credit, earned + 1, _EVENT_COST)
        # The division rounds up.
        times_ms = [from_ms + (threshold + rate - 1) // rate for threshold in thresholds]
        first_index = len(self._events)
        readings.append_readings(times_ms, self._events)
        if self.clock_errors_ms:
            self._apply_clock_errors(first_index)
        self._credit += earned - _EVENT_COST * len(times_ms)
        self._readings_until_ms = to_ms

    def skip(self, duration_ms: int) -> None:
        """Let ``duration_ms`` pass without readings or credit."""
        self._readings_until_ms += duration_ms

    def reset_credit(self) -> None:
        """Set the credit to 0, so that the events so far do not count against the rate."""
        self._credit = 0

    def take_events(self) -> list[tuple[int, EncodedEvent]]:
        """Return the events of the current step, each with its node, and start the next step."""
        events = self._events
        self._events = []
        return events

    def _apply_clock_errors(self, first_index: int) -> None:
        """Add the error of each node's clock to the events from ``first_index`` on."""
        self._events[first_index:] = [
            (node, shift_timestamp(event, self.clock_errors_ms.get(node, 0)))
            for node, event in self._events[first_index:]
        ]
