"""Tests of ``vizd.diagnosis.incidents.response``: acknowledgements, and the actions in the story of an incident."""

import html
import re
from dataclasses import replace

import msgspec
from markdown_it import MarkdownIt
from twisted.trial.unittest import SynchronousTestCase

from tests.support.actions import HOUR_MS, acknowledge, begin, end, request_id
from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.folds.served_cluster import ServedCluster
from vizd.diagnosis.incidents.incident import Acknowledgement, Headline, Impact, Incident, Outline
from vizd.diagnosis.incidents.response.faults import FULL_DISK, LOW_SPACE
from vizd.diagnosis.incidents.response.known import Circumstances, Known
from vizd.diagnosis.incidents.response.record import Response
from vizd.diagnosis.incidents.response.silenced import Silenced
from vizd.diagnosis.incidents.text.report import report
from vizd.eventlog.requests import ForgetNode, OperatorRequest, WithdrawAcknowledgement
from vizd.state.silences import Silence

WORSE = "The acknowledgement of Ana ended, because the incident became worse."


class ResponseCase(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = ScriptedCluster()

    def lose_node_3(self) -> Incident:
        self.cluster.kill(3)
        self.cluster.replace_leader(3, 1, 2)
        self.cluster.wait(5)
        return self.cluster.one()

    def revive(self, *nodes: int) -> None:
        self.cluster.start(*nodes)
        self.cluster.open_shards(*nodes)
        self.cluster.report("Alive", self.cluster.nodes, by=self.cluster.talking())

    def texts(self) -> list[str]:
        return [action.text for action in self.cluster.one().actions]


class AcknowledgementTests(ResponseCase):
    def test_it_is_in_a_version_at_once_and_changes_nothing_else(self) -> None:
        before = self.lose_node_3()
        summary = self.cluster.said()
        self.cluster.request(acknowledge(before.id, duration_ms=4 * HOUR_MS, note="new disk"))
        now_ms = self.cluster.now_ms
        _, version = self.cluster.told[-1]
        self.assertEqual(version.acknowledgement, Acknowledgement("Ana", now_ms, now_ms + 4 * HOUR_MS, "new disk"))
        self.assertEqual(self.texts(), ["Ana acknowledged the incident for 4 h (new disk)."])
        self.assertEqual(replace(version, acknowledgement=None, actions=(), change=before.change), before)
        self.assertEqual(self.cluster.said(), summary)
        self.assertIsNone(self.cluster.incidents.at(now_ms - 1)[0].acknowledgement)

    def test_a_later_one_replaces_it_and_anybody_can_withdraw_it(self) -> None:
        incident = self.lose_node_3()
        self.cluster.request(acknowledge(incident.id), acknowledge(incident.id, by="Bo"))
        self.assertEqual(self.cluster.one().acknowledgement.by, "Bo")
        self.cluster.request(WithdrawAcknowledgement(id=request_id(), by="Ana", incident_id=incident.id))
        self.assertIsNone(self.cluster.one().acknowledgement)
        self.assertEqual(self.texts()[-1], "Ana withdrew the acknowledgement of Bo.")

    def test_it_survives_a_restart_and_expires(self) -> None:
        self.cluster.request(acknowledge(self.lose_node_3().id, duration_ms=60_000))
        self.cluster.restart_daemon(has_log=True)
        self.cluster.reconnect(1, 2)
        self.cluster.wait(50)
        self.assertEqual(self.cluster.one().acknowledgement.by, "Ana")
        self.cluster.wait(5)
        self.assertIsNone(self.cluster.one().acknowledgement)
        self.assertEqual(self.texts()[-1], "The acknowledgement of Ana expired.")

    def test_it_ends_with_its_incident_and_stays_in_the_story(self) -> None:
        incident = self.lose_node_3()
        self.cluster.request(acknowledge(incident.id))
        self.revive(3)
        self.cluster.wait(60)
        too_late = acknowledge(incident.id, by="Bo")
        self.cluster.request(too_late)
        self.assertIsNone(self.cluster.incidents.result_of(too_late.id))
        self.assertEqual((self.cluster.one().open, self.cluster.one().acknowledgement), (False, None))
        self.assertEqual(self.texts(), ["Ana acknowledged the incident for 1 d."])

    def test_it_ends_when_writes_stop(self) -> None:
        self.cluster.request(acknowledge(self.lose_node_3().id))
        self.cluster.kill(2)
        self.cluster.wait(3)
        self.assertIsNone(self.cluster.one().acknowledgement)
        self.assertEqual(self.texts()[-1], WORSE)

    def test_it_stays_if_the_node_returns_and_fails_again_at_once(self) -> None:
        self.cluster.request(acknowledge(self.lose_node_3().id))
        self.revive(3)
        self.cluster.wait(10)
        self.cluster.kill(3)
        self.cluster.wait(10)
        self.assertIsNotNone(self.cluster.one().acknowledgement)

    def test_one_in_the_first_second_of_an_outage_covers_that_outage(self) -> None:
        self.cluster.close(2, 3)
        self.cluster.report("Confirm", (2, 3), by=[1])
        self.cluster.request(*(acknowledge(each.id) for each in self.cluster.all_incidents()))
        self.cluster.wait(60)
        self.assertIsNotNone(self.cluster.one().acknowledgement)

    def test_one_after_a_worsening_stays_while_things_get_better(self) -> None:
        incident = self.lose_node_3()
        self.cluster.kill(2)
        self.cluster.request(acknowledge(incident.id))
        self.cluster.wait(30)
        self.revive(2)
        self.cluster.wait(30)
        self.assertIsNotNone(self.cluster.one().acknowledgement)


def incident_with(*, down: tuple[int, ...] = (), problem: str = "", severity: str = "critical", **impact) -> Incident:
    """:param problem: ``forecast`` or ``harm``; empty if no critical problem lasts."""
    problems = (
        (Outline(LOW_SPACE if problem == "forecast" else FULL_DISK, 1, "critical", from_ms=0),) if problem else ()
    )
    headline = Headline(down_nodes=down, away_nodes=down, problems=problems)
    impact["is_forecast"] = problem == "forecast"
    return Incident("x.1", severity, "", "", "", True, 0, None, impact=Impact(**impact), headline=headline)


def is_worse(known: Known, incident: Incident, at_s: int, silenced: frozenset[int] = frozenset()) -> bool:
    circumstances = Circumstances(at_s * 1_000, Silenced(nodes=silenced))
    news = known.follow(incident, circumstances)
    if news:
        known.accept(incident, circumstances, news)
    return bool(news)


class NewsTests(SynchronousTestCase):
    def worsenings(self, *phases: tuple[int, Incident], silenced: frozenset[int] = frozenset()) -> list[int]:
        """Return the phases in which it has become worse, without the first. Each lasts so many seconds."""
        known = Known()
        seconds = [(index, incident) for index, (length_s, incident) in enumerate(phases) for _ in range(length_s)]
        worse = [index for at_s, (index, each) in enumerate(seconds) if is_worse(known, each, at_s, silenced)]
        return [index for index in worse if index]

    def test_a_higher_severity_and_lost_writes(self) -> None:
        phases = incident_with(severity="warning"), incident_with(), incident_with(may_have_lost_data=True)
        self.assertEqual(self.worsenings(*((5, each) for each in phases)), [1, 2])

    def test_a_further_slow_flush_only_if_it_takes_another_minute(self) -> None:
        well, lost = incident_with(), incident_with(may_have_lost_data=True)
        overdue = replace(lost, headline=Headline(overdue_flushes=("a",)))
        phases = (5, overdue), (5, well), (50, overdue), (5, well), (65, overdue), (5, well), (1, lost)
        self.assertEqual(self.worsenings(*phases), [4, 6])

    def test_an_outage_that_doubles_or_returns_after_a_recovery(self) -> None:
        sizes = [(5, 4), (5, 7), (5, 8), (5, 0), (5, 8), (15, 0), (5, 1)]
        self.assertEqual(self.worsenings(*((s, incident_with(stopped_now=size)) for s, size in sizes)), [2, 6])

    def test_shards_at_risk_that_stop_much_later(self) -> None:
        risk, stop = incident_with(at_risk_now=4), incident_with(stopped_now=4)
        self.assertEqual(self.worsenings((10, risk), (30, stop)), [])
        self.assertEqual(self.worsenings((30, risk), (2, stop), (5, risk), (10, stop)), [3])

    def test_but_not_if_a_node_has_just_returned(self) -> None:
        risk, stop = incident_with(down=(1, 2, 3), at_risk_now=4), incident_with(down=(2, 3), stopped_now=4)
        self.assertEqual(self.worsenings((30, risk), (30, stop)), [])

    def test_a_further_node_unless_it_is_silenced_or_was_back_only_briefly(self) -> None:
        one, both = incident_with(down=(1,), problem="harm"), incident_with(down=(1, 2), problem="harm")
        self.assertEqual(self.worsenings((5, one), (5, both), (50, one), (5, both), (65, one), (5, both)), [1, 5])
        self.assertEqual(self.worsenings((5, one), (5, both), silenced=frozenset({2})), [])

    def test_a_forecast_that_comes_true_and_a_return(self) -> None:
        forecast, harm, calm = incident_with(problem="forecast"), incident_with(problem="harm"), incident_with()
        phases = (5, forecast), (5, harm), (50, calm), (5, harm), (590, calm), (5, forecast), (605, calm), (5, forecast)
        self.assertEqual(self.worsenings(*phases), [1, 7])


class MergeTests(ResponseCase):
    def responses(self, *incidents: Incident) -> list[Response]:
        responses = [Response() for _ in incidents]
        for response, incident in zip(responses, incidents, strict=True):
            is_worse(response.known, incident, at_s=0)
            response.is_alarming = incident.severity == "critical"
        return responses

    def test_an_acknowledgement_goes_on_in_the_other_incident_if_that_adds_nothing_worse(self) -> None:
        dead = incident_with(down=(1,), problem="harm")
        whole, part = self.responses(incident_with(severity="warning"), dead)
        part.acknowledgement = Acknowledgement("Ana", 0, HOUR_MS)
        whole.include(part)
        self.assertEqual(whole.acknowledgement, part.acknowledgement)
        self.assertFalse(whole.has_gained_alarm or is_worse(whole.known, dead, at_s=1))

    def test_it_does_not_cover_a_critical_incident_that_nobody_has_acknowledged(self) -> None:
        whole, part = self.responses(incident_with(problem="harm"), incident_with(problem="harm"))
        whole.acknowledgement = Acknowledgement("Ana", 0, HOUR_MS)
        whole.include(part)
        self.assertTrue(whole.has_gained_alarm)

    def test_two_failures_that_stop_writes_together(self) -> None:
        self.cluster.write(70, 1, 2, 3)
        self.cluster.write(30, 1, ms=900)
        first = self.cluster.one()
        self.cluster.request(acknowledge(first.id))
        self.cluster.kill(3)
        self.cluster.write(5, 1, ms=900)
        self.cluster.kill(1)
        self.cluster.wait(10)
        [whole] = self.cluster.incidents.open_incidents()
        ids = {version.id for _, version in self.cluster.told}
        self.assertEqual(len(ids), 2)
        self.assertEqual((whole.acknowledgement, whole.actions[-1].text), (None, WORSE))
        for incident_id in ids:
            self.cluster.request(acknowledge(incident_id, by=incident_id))
            self.assertEqual(self.cluster.incidents.get(whole.id).acknowledgement.by, incident_id)


class StoryTests(ResponseCase):
    def test_it_has_the_silences_that_have_touched_it(self) -> None:
        earlier, later = (
            begin(HOUR_MS, 3, reason="new disk"),
            begin(HOUR_MS, by="Bo", from_ms=self.cluster.now_ms + 60_000),
        )
        over, cancelled = begin(1_000), begin(HOUR_MS, 3, by="Cy", from_ms=self.cluster.now_ms + 50_000)
        self.cluster.request(earlier, later, over, cancelled, begin(HOUR_MS, 1))
        self.cluster.wait(20)
        self.lose_node_3()
        self.cluster.request(end(earlier, by="Bo"), end(cancelled))
        self.cluster.wait(60)
        self.assertEqual(
            self.texts(),
            [
                "Ana silenced node 3 for 1 h (new disk).",
                "Bo ended the silence of Ana for node 3.",
                "Bo silenced the whole cluster for 1 h, as planned earlier.",
            ],
        )

    def test_it_has_a_removal_but_none_without_effect(self) -> None:
        self.lose_node_3()
        for node in (2, 3):
            publisher = self.cluster.mark(node).publisher
            self.cluster.request(ForgetNode(id=request_id(), by=None, publisher=publisher, label=f"node {node}"))
        self.cluster.wait(60)
        self.assertEqual(self.texts(), ["An operator removed node 3 from the members."])

    def test_a_script_that_renews_a_silence_does_not_displace_an_acknowledgement(self) -> None:
        self.cluster.request(acknowledge(self.lose_node_3().id))
        for _ in range(60):
            self.cluster.request(begin(60_000, 3, by="script"))
        self.cluster.wait(3)
        incident = self.cluster.one()
        self.assertEqual((len(incident.actions), incident.omitted["actions"]), (50, 11))
        self.assertEqual(incident.actions[0].by, "Ana")

    def test_the_report_has_the_actions_as_text(self) -> None:
        self.cluster.request(acknowledge(self.lose_node_3().id, by="@ana", note="see [x](y) | z"))
        [row] = [line for line in report(self.cluster.one()).splitlines() if "acknowledged" in line]
        self.assertIn("| `@ana` acknowledged the incident for 1 d (see `[x](y`) `\\|` z). |", row)

    def test_a_file_has_them_and_the_silences_of_its_end_also_from_before_its_start(self) -> None:
        self.cluster = ServedCluster(shards=3)
        silence = begin(HOUR_MS, 3, reason="new disk")
        self.cluster.request(silence)
        self.cluster.wait(100)
        from_ms = self.cluster.now_ms
        self.cluster.request(acknowledge(self.lose_node_3().id))
        self.cluster.wait(2)
        to_ms = self.cluster.now_ms
        self.cluster.wait(2)
        self.cluster.request(end(silence), begin(HOUR_MS, by="Bo"))
        answer = self.cluster.exported(to_ms, from_ms).json("/api/incidents")
        self.assertEqual([each["id"] for each in answer["summary"]["silences"]], [silence.id])
        [incident] = answer["incidents"]
        self.assertEqual([action["kind"] for action in incident["actions"]], ["silenced", "acknowledged"])
        self.assertEqual(incident["acknowledgement"]["by"], "Ana")


class LateRequestTests(ResponseCase):
    """Requests that reach the log long after their daemon has accepted them."""

    def late[R: OperatorRequest](self, request: R, by_s: int = 25) -> R:
        return msgspec.structs.replace(request, asked_ms=self.cluster.now_ms - 1_000 * by_s)

    @property
    def silences(self) -> tuple[Silence, ...]:
        return self.cluster.folds.silences.pending

    def test_a_silence_lasts_only_until_the_end_that_was_asked_for(self) -> None:
        self.cluster.request(self.late(begin(15_000)))
        self.assertEqual(self.silences, ())
        request = self.late(begin(60_000))
        self.cluster.request(request)
        self.assertEqual([silence.until_ms for silence in self.silences], [request.asked_ms + 60_000])

    def test_one_that_is_confirmed_in_time_lasts_in_full(self) -> None:
        self.cluster.request(self.late(begin(1_000), by_s=4))
        self.assertEqual([silence.until_ms - silence.from_ms for silence in self.silences], [1_000])

    def test_it_ends_and_replaces_no_later_silence_and_stays_over_after_its_repetition(self) -> None:
        repetition = begin(HOUR_MS, 1)
        self.cluster.request(repetition)
        self.cluster.request(self.late(begin(60_000, 1)), self.late(end(None)))
        self.assertEqual([silence.id for silence in self.silences], [repetition.id])
        self.cluster.request(end(repetition))
        self.cluster.request(self.late(begin(HOUR_MS, 1)))
        self.assertEqual(self.silences, ())

    def test_an_acknowledgement_lasts_as_asked_and_neither_replaces_nor_withdraws_a_later_one(self) -> None:
        incident_id = self.lose_node_3().id
        self.cluster.wait(60)
        self.cluster.request(self.late(acknowledge(incident_id, duration_ms=15_000)))
        self.assertIsNone(self.cluster.one().acknowledgement)
        request = self.late(acknowledge(incident_id, duration_ms=HOUR_MS))
        self.cluster.request(request)
        self.assertEqual(self.cluster.one().acknowledgement.until_ms, request.asked_ms + HOUR_MS)
        self.cluster.request(acknowledge(incident_id, by="Bo"))
        withdrawal = WithdrawAcknowledgement(id="w", by="Ana", incident_id=incident_id)
        self.cluster.request(self.late(acknowledge(incident_id)), self.late(withdrawal))
        self.assertEqual(self.cluster.one().acknowledgement.by, "Bo")


class OwnTextTests(ResponseCase):
    def test_the_silences_of_a_script_do_not_displace_that_of_a_person(self) -> None:
        self.lose_node_3()
        self.cluster.request(begin(HOUR_MS, 3))
        for _ in range(60):
            self.cluster.request(begin(HOUR_MS, 3, by="script"))
        self.cluster.wait(5)
        incident = self.cluster.one()
        self.assertEqual([action.by for action in incident.actions], ["Ana", *["script"] * 49])
        self.assertEqual(incident.omitted["actions"], 11)

    def test_a_report_shows_a_note_as_typed_and_as_text(self) -> None:
        note = "run `ls` ``a`b|c <b> می\u200cخواهم 👩\u200d💻"  # noqa: RUF001
        self.cluster.request(acknowledge(self.lose_node_3().id, note=note))
        markdown = MarkdownIt("commonmark").enable("table")
        rendered = markdown.render(report(self.cluster.one()))
        self.assertIn(f"({html.escape(note)}).", re.sub("</?code>", "", rendered))
