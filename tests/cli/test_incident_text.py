"""Tests of ``vizd.cli.incident_text``: the text of incidents, without a daemon."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.incident_maps import START_MS, incident, step
from vizd.cli.incident_text import DETAIL_INDENT, detail_lines, new_detail_lines, title_line


class TitleTests(SynchronousTestCase):
    def test_it_has_severity_time_title_duration_and_id(self) -> None:
        self.assertEqual(
            title_line(incident(), START_MS + 85_000),
            "critical 2023-11-14T22:13:20.123Z  Node 2 died. Shard 3 has no leader."
            " [open for 1 min 25 s, node-dead.node-2.7]",
        )

    def test_an_ended_incident_has_its_duration(self) -> None:
        ended = incident(severity="warning", rest="", open=False, to_ms=START_MS + 9_000)
        self.assertEqual(
            title_line(ended, START_MS + 85_000),
            "warning  2023-11-14T22:13:20.123Z  Node 2 died. [ended after 9 s, node-dead.node-2.7]",
        )

    def test_an_open_incident_whose_problems_have_ended(self) -> None:
        steps = [{**step("Node 2 stopped."), "over": True}]
        self.assertIn("[over, node-dead.node-2.7]", title_line(incident(steps=steps), START_MS + 85_000))

    def test_a_part_of_another_incident_names_it(self) -> None:
        part = incident(open=False, to_ms=START_MS, part_of="node-dead.node-1.5")
        self.assertIn("[now a part of node-dead.node-1.5, node-dead.node-2.7]", title_line(part, START_MS))


class DetailTests(SynchronousTestCase):
    def test_steps_effects_and_changes_have_one_line_each(self) -> None:
        text = "elections: 6 a minute, 0 before"
        whole = incident(
            steps=[step("Node 2 stopped."), step("Its 7 shards lost their leader.", 100)],
            effects=[{"text": "Shard 3 takes no writes."}],
            changes=[{"measure": "elections", "node": None, "before": 0, "now": 6, "text": text}],
            omitted={"steps": 1_200, "findings": 80},
        )
        self.assertEqual(
            detail_lines(whole),
            [
                "  22:13:20.123  Node 2 stopped.",
                "  22:13:20.223  Its 7 shards lost their leader.",
                "  now           Shard 3 takes no writes.",
                "  changed       elections: 6 a minute, 0 before",
                "  left out      1,200 steps, 80 findings",
            ],
        )

    def test_the_impact_has_the_time_without_writes_and_a_possible_loss(self) -> None:
        impact = {"shards": 6, "no_writes_ms": 30_000, "may_have_lost_data": True}
        self.assertEqual(
            detail_lines(incident(steps=[], impact=impact)),
            ["  impact        6 shards took no writes for up to 30 s.", "  impact        Writes may be lost."],
        )
        none = {"shards": 0, "no_writes_ms": 0, "may_have_lost_data": False}
        self.assertEqual(detail_lines(incident(steps=[], impact=none)), [])

    def test_the_impact_counts_the_stops_and_may_have_fields_of_a_newer_daemon(self) -> None:
        impact = {"shards": 1, "no_writes_ms": 27_000, "may_have_lost_data": False, "stops": 9, "unknown_field": 1}
        self.assertEqual(
            [line[DETAIL_INDENT:] for line in detail_lines(incident(steps=[], impact=impact))],
            ["1 shard took no writes for 27 s in all.", "This happened at least 9 times."],
        )

    def test_a_step_on_another_day_has_its_date(self) -> None:
        later = incident(steps=[step("Node 2 is back.", 86_400_000)])
        self.assertEqual(detail_lines(later), ["  2023-11-15T22:13:20.123Z  Node 2 is back."])


class NewLinesTests(SynchronousTestCase):
    def test_each_line_is_new_only_once(self) -> None:
        first, second = step("Node 2 stopped."), step("Node 2 is back.", 9_000)
        before = incident(steps=[first])
        self.assertEqual(new_detail_lines(before, None), ["  22:13:20.123  Node 2 stopped."])
        self.assertIsNone(new_detail_lines(incident(steps=[first], findings=["another"]), before))
        self.assertEqual(new_detail_lines(incident(steps=[first, second]), before), ["  22:13:29.123  Node 2 is back."])

    def test_the_impact_is_printed_once_at_the_end(self) -> None:
        impact = {"shards": 1, "no_writes_ms": 4_000, "may_have_lost_data": False}
        self.assertIsNone(new_detail_lines(incident(impact=impact), incident()))
        ended = incident(impact=impact, open=False, to_ms=START_MS + 4_000)
        lines = new_detail_lines(ended, incident(impact=impact))
        self.assertEqual(lines, ["  impact        1 shard took no writes for 4 s."])

    def test_a_new_title_is_a_change_without_new_lines(self) -> None:
        self.assertEqual(new_detail_lines(incident(rest="Shard 3 has a new leader."), incident()), [])

    def test_the_end_is_a_change(self) -> None:
        self.assertEqual(new_detail_lines(incident(open=False, to_ms=START_MS + 1), incident()), [])


class AdviceTests(SynchronousTestCase):
    def test_advice_is_last_with_each_command_in_its_own_line(self) -> None:
        advice = [{"text": "Start node 2."}, {"text": "Or forget it.", "command": "vizctl forget 'node 2'"}]
        self.assertEqual(detail_lines(incident(advice=advice))[1:], [
            "  to do         Start node 2.",
            "  to do         Or forget it.",
            "                $ vizctl forget 'node 2'",
        ])  # fmt: skip
