"""An upgrade from 3.0.0 during an incident. The records have the fields that this release has written."""

import json
from dataclasses import replace
from typing import Any

from tests.support.notifications import ended, opened
from tests.support.schedules import ScheduleCase, with_loss
from vizd.diagnosis.incidents.incident import Headline, Incident, Outline, Stop
from vizd.diagnosis.incidents.response.faults import AWAY, FULL_DISK, HANGING_DISK, LOW_SPACE

LOSS = ("loss by writes-lost", 3)
UNCOUNTED = {"level": 3, "shards": 0, "stops": 0, "may_have_lost_data": False, "is_forecast": False, "deaths": 0}


def version(*faults: tuple[str, int], stopped: int = 0, stop_ms: int = 0) -> Incident:
    down = tuple(node for kind, node in faults if kind == AWAY)
    headline = Headline(
        down_nodes=down,
        away_nodes=down,
        problems=tuple(Outline(kind, node, "critical", from_ms=10**9) for kind, node in faults),
        losses=(LOSS,) if LOSS in faults else (),
        stops=(Stop(stop_ms, tuple(range(stopped))),) if stopped else (),
    )
    incident = replace(opened("x", stopped=stopped), headline=headline)
    return with_loss(incident) if LOSS in faults else incident


class UpgradeTests(ScheduleCase):
    receiver = "pager"

    def upgrade(self, incident: Incident, briefing: dict[str, Any], pager: dict[str, Any], **fields: Any) -> None:
        """Start with a record whose notice has a briefing. By default, the pager has confirmed it."""
        briefing = UNCOUNTED | briefing
        knowledge = {
            "confirmed": briefing,
            "attempted": briefing,
            "confirmed_s": self.now_s,
            "alerts": ["old 1", "old 2"],
        }
        notice = {
            "id": "x",
            "level": 3,
            "outage": {"shards": briefing["shards"], "stops": briefing["stops"], "paged_s": self.now_s - 100},
            "shards": list(range(briefing["shards"])),
            "knowledge": {"pager": knowledge | pager},
            "reported_nodes": {},
            "failed_nodes": [],
            **{name: briefing[name] for name in ("may_have_lost_data", "is_forecast", "deaths")},
        }
        record = {"format": 2, "notices": {"x": notice | fields}, "now_s": self.now_s, "severity": "critical"}
        self.start(incident, stored=json.dumps(record).encode())

    def requests(self, *versions: Incident) -> list[tuple[str, bool]]:
        return [(each.alert, each.closes_alert) for each in self.during(90, *versions)]

    def upgrade_in_outage(self, **pager: Any) -> None:
        # A restart dates the stops anew.
        incident = version((AWAY, 1), (AWAY, 2), (HANGING_DISK, 5), stopped=4, stop_ms=round(1_000 * self.now_s))
        nodes = {"reported_nodes": {"1": None, "2": None}, "away_nodes": [1, 2], "failed_nodes": [1, 2, 5]}
        self.upgrade(incident, {"shards": 4, "stops": 2, "deaths": 1}, pager, **nodes)

    def test_nothing_rings_again_and_the_old_alerts_close(self) -> None:
        self.upgrade_in_outage()
        self.assertEqual(self.requests(), [])
        self.restart(ended("x"))
        self.assertEqual(self.requests(), [("old 1", True), ("old 2", True)])

    def test_a_new_fault_rings_at_once(self) -> None:
        self.upgrade_in_outage()
        self.assertNotIn("old", self.message(version((AWAY, 1), (AWAY, 2), (FULL_DISK, 4), stopped=4)).alert)

    def test_a_page_that_was_due_rings(self) -> None:
        for missed in {"stops": 1, "deaths": 1}, {"stops": 2, "deaths": 0}:
            known = UNCOUNTED | {"shards": 4} | missed
            self.upgrade_in_outage(confirmed=known, attempted=known)
            [(alert, _)] = self.requests()
            self.assertNotIn("old", alert)

    def test_a_page_without_an_answer_is_repeated_under_its_key(self) -> None:
        self.upgrade_in_outage(confirmed=UNCOUNTED)
        self.assertEqual(self.requests(), [("old 2", False)])

    def test_a_node_that_was_silenced_still_rings(self) -> None:
        nodes = {"reported_nodes": {"1": None}, "away_nodes": [1, 2], "failed_nodes": [1, 2]}
        self.upgrade(version((AWAY, 1), (AWAY, 2)), {}, {}, **nodes)
        self.assertEqual(self.kinds(90), ["failure"])

    def test_a_forecast_rings_only_when_it_comes_true(self) -> None:
        self.upgrade(version((LOW_SPACE, 2)), {"is_forecast": True}, {}, failed_nodes=[2])
        self.assertEqual((self.kinds(10), self.kinds(10, version((FULL_DISK, 2)))), ([], ["failure"]))

    def test_the_alert_about_a_loss_stays_open_and_is_the_newest_if_the_record_does_not_say(self) -> None:
        last = replace(with_loss(ended("x")), headline=Headline(ended_ms=5_000, losses=(LOSS,)))
        for pager, closed in ({"loss_alerts": ["old 1"]}, "old 2"), ({}, "old 1"):
            self.upgrade(version(LOSS), {"may_have_lost_data": True}, pager)
            self.assertEqual(self.requests() + self.requests(last), [(closed, True)])

    def test_it_closes_if_the_loss_is_disproved(self) -> None:
        self.upgrade(version(LOSS), {"may_have_lost_data": True}, {"loss_alerts": ["old 1"]})
        self.assertEqual(self.requests() + self.requests(ended("x")), [("old 1", True), ("old 2", True)])
