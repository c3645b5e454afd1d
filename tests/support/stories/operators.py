"""Plays the operators of a story: they request its silences, and acknowledge its pages."""

import math
from collections.abc import Callable

from tests.support.actions import acknowledge, begin, end
from tests.support.sim.daemon import Simulation
from tests.support.stories.outcome import Acknowledged, Outcome
from tests.support.stories.story import OnCall, Silence, Story

_PLANNING_S = 5
_STORING_MS = 250
"""A request is stored with the next window. A planned silence starts as much later, so that both cover the same."""
_HOUR_MS = 3_600_000


class Operators:
    def __init__(self, story: Story, outcome: Outcome, daemon: Simulation, at: Callable[..., None]) -> None:
        """:param at: takes a time of the story, a function to call then, and its arguments."""
        self._story = story
        self._outcome = outcome
        self._daemon = daemon
        self._at = at
        self._answered_rings = 0
        for index, silence in enumerate(story.silences):
            self._request_silence(silence, by=f"operator {index}")

    def _request_silence(self, silence: Silence, by: str) -> None:
        from_s, to_s = silence.span
        duration_ms = _HOUR_MS if silence.is_cut_short else round(1_000 * silence.span.length_s)
        from_ms = self._daemon.start_ms + round(1_000 * from_s) + _STORING_MS if silence.is_planned else None
        request = begin(duration_ms, *sorted(silence.nodes), by=by, from_ms=from_ms)
        self._at(_PLANNING_S if silence.is_planned else from_s, self._daemon.submit, request)
        if silence.is_cut_short:
            self._at(to_s, self._daemon.submit, end(request, by))

    def watch(self, now_s: float) -> None:
        """Look at the pager and at the daemon. Call it after each step."""
        on_call = self._story.on_call
        if on_call is None:
            return
        for acknowledged in self._outcome.acknowledgements:
            if acknowledged.ended_s == math.inf:
                self._check_end(acknowledged, now_s)
        for ring in self._outcome.rings[self._answered_rings :]:
            at_s = now_s + on_call.after_s
            if self._story.has_daemon(at_s - 1, at_s + 1):
                self._at(at_s, self._acknowledge, ring.told.incidents[0]["id"], at_s, on_call)
        self._answered_rings = len(self._outcome.rings)

    def _acknowledge(self, incident_id: str, now_s: float, on_call: OnCall) -> None:
        if self._daemon.incidents.open_id_of(incident_id) is None:
            return
        note = f"since {now_s:g} s"
        self._daemon.submit(acknowledge(incident_id, duration_ms=round(1_000 * on_call.for_s), note=note))
        self._outcome.acknowledgements.append(Acknowledged(note, now_s, {incident_id: 0}))

    def _check_end(self, acknowledged: Acknowledged, now_s: float) -> None:
        incidents = self._daemon.incidents
        open_id = incidents.open_id_of(next(iter(acknowledged.joined_s)))
        shown = None
        if open_id is not None:
            acknowledged.joined_s.setdefault(open_id, now_s)
            shown = incidents.get(open_id).acknowledgement
        if shown is None or shown.note != acknowledged.note:
            acknowledged.ended_s = now_s
            acknowledged.has_expired = open_id is not None and shown is None
