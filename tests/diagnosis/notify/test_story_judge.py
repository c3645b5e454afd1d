"""The judge of the stories, with messages that are written here. No daemon runs."""

import math
from dataclasses import replace

from twisted.internet.defer import ensureDeferred
from twisted.trial.unittest import SynchronousTestCase

from tests.support.stories.draw import draw_story
from tests.support.stories.durations import Excess, find_wrong_durations, measure_bounds
from tests.support.stories.duties import find_duties
from tests.support.stories.judge import Promise, judge
from tests.support.stories.needless_pages import Blame, Doubt, explain_rings
from tests.support.stories.outcome import Confirmation, Loss, Outcome, Ring, Stop, Told
from tests.support.stories.receivers import PAGER, Receivers
from tests.support.stories.story import DaemonFault, Fault, Kind, Silence, Span, Story
from vizd.diagnosis.notify.message import sample_message

LOST, NEEDLESS, FALSE = Promise.NO_LOST_PAGE, Promise.NO_NEEDLESS_PAGE, Promise.NO_FALSE_STATEMENT
CRASH = Fault(Kind.CRASH, 45, {2: 200})
TWO_CRASHES = Fault(Kind.CRASH, 45, {1: 200, 2: 200})
NO_WRITES = "Impact: 1 shard takes no writes."
MAY_BE_LOST = "Writes may be lost."


def story_of(*faults: Fault, **fields: object) -> Story:
    return Story(seed=1, nodes=5, faults=faults, **fields)


def told(at_s: float, title: str, body: str = "", **incident: object) -> Told:
    state = "ended" if title.startswith("ENDED") else "open"
    fields = {"id": "a", "state": state, "nodes": [2], "shards": [0, 1, 2], "from_s": 45, **incident}
    return Told(at_s, title, body, (fields,))


def ring(at_s: float, title: str, body: str = "", closed_s: float = 230) -> Ring:
    return Ring(told(at_s, f"CRITICAL: {title}", body), closed_s)


def stop(shard: int, from_s: float, to_s: float = 200) -> Stop:
    return Stop(shard, Span(from_s, to_s), is_planned=False, replicas=frozenset({1, 2, 5}))


def outcome_of(*rings: Ring, news: tuple[Told, ...] = (), **truth: list) -> Outcome:
    """:param news: what the chat gets beside the pages."""
    return Outcome(rings=list(rings), chat=[*(each.told for each in rings), *news], end_s=1_000, **truth)


def broken(story: Story, *rings: Ring, **more: object) -> set[Promise]:
    return {breach.promise for breach in judge(story, outcome_of(*rings, **more))}


def deadlines(story: Story, *rings: Ring, **truth: list) -> list[float]:
    return [duty.due_s for duty in find_duties(story, outcome_of(*rings, **truth))]


class NodeTests(SynchronousTestCase):
    def test_a_ring_in_time_meets_the_duty(self) -> None:
        self.assertEqual(broken(story_of(CRASH), ring(75, "Node 2 died.")), set())
        self.assertEqual(broken(story_of(CRASH), ring(75.5, "Node 2 died.")), {LOST})

    def test_only_the_text_names_a_node(self) -> None:
        for title, body in [
            ("Node 1 died.", ""),
            ("Node 12 died.", ""),
            ("Shard 2 has no leader.", "What to do: Start node 2."),
            ("Node 1 died; node 2 can't reach node 3.", ""),
            ("The disk of node 2 hangs.", ""),
            ("Node 1 died.", "1 more:\nENDED: Node 2 died."),
        ]:
            self.assertIn(LOST, broken(story_of(CRASH), ring(50, title, body)), title)

    def test_one_ring_meets_several_duties(self) -> None:
        for title in "Nodes 1 and 2 died.", "Node 1 died; node-2b sends no data.", "No node sends data.":
            self.assertEqual(broken(story_of(TWO_CRASHES), ring(50, title, NO_WRITES), stops=[stop(0, 45.5)]), set())

    def test_a_node_that_fails_again_is_no_new_duty_while_it_is_told(self) -> None:
        first = Fault(Kind.CRASH, 45, {2: 80})
        for again_s, closed_s, due_s in (130, 230, [75]), (150, 230, [75, 180]), (130, 110, [75, 160]):
            story = story_of(first, Fault(Kind.CRASH, again_s, {2: 200}))
            self.assertEqual(deadlines(story, ring(50, "Node 2 died.", closed_s=closed_s)), due_s)

    def test_an_alert_may_not_close_while_its_node_is_down(self) -> None:
        self.assertEqual(broken(story_of(CRASH), ring(50, "Node 2 died.", closed_s=120)), {LOST})

    def test_a_silence_or_a_downtime_only_delays_the_duty(self) -> None:
        self.assertEqual(deadlines(story_of(CRASH, silences=(Silence(Span(40, 100), frozenset({2})),))), [110])
        self.assertEqual(deadlines(story_of(CRASH, downtimes=(Span(40, 100),))), [140.5])

    def test_a_leave_and_a_short_fault_are_no_duties(self) -> None:
        self.assertEqual(deadlines(story_of(replace(CRASH, kind=Kind.LEAVE), Fault(Kind.FREEZE, 45, {1: 70}))), [])

    def test_a_node_is_down_while_its_start_fails_or_hangs_or_a_twin_has_its_number(self) -> None:
        for fault, confirmed_s, due_s in [
            (replace(CRASH, kind=Kind.FAILING_START, amount=4), 52, 75),
            (replace(CRASH, kind=Kind.HANGING_START), 52, 105),
            (replace(CRASH, kind=Kind.TWIN), 77, 100),
            (replace(CRASH, kind=Kind.WOKEN_PROCESS), 152, 175),
        ]:
            self.assertEqual(deadlines(story_of(fault), confirmations=[Confirmation(confirmed_s, 2)]), [due_s])
            self.assertEqual(deadlines(story_of(fault)), [], "only Swim tells it from a restart")
        self.assertEqual(deadlines(story_of(replace(CRASH, kind=Kind.TWIN, has_other_name=True))), [100])

    def test_a_disk_may_ring_again_only_after_a_long_absence_of_its_node(self) -> None:
        disk = Fault(Kind.FULL_DISK, 45, {2: 200})
        title = "The disk of node 2 is full."
        for back_s, expected in (150, set()), (100, {NEEDLESS}):
            story = story_of(disk, Fault(Kind.LEAVE, 80, {2: back_s}))
            self.assertEqual(broken(story, ring(50, title), ring(back_s + 5, title)), expected)

    def test_a_disk_has_to_be_named_with_its_fault(self) -> None:
        for kind, title in (
            (Kind.HANGING_DISK, "The disk of node 2 hangs."),
            (Kind.FULL_DISK, "The disk of node 2 is full."),
        ):
            story = story_of(replace(CRASH, kind=kind))
            self.assertEqual(broken(story, ring(55, title)), set())
            self.assertEqual(broken(story, ring(55, "Node 2 sends no data.")), {LOST})


class OutageTests(SynchronousTestCase):
    PAGE = ring(50, "Nodes 1 and 2 died.", NO_WRITES)

    def test_an_earlier_ring_does_not_stand_for_a_further_shard(self) -> None:
        story = story_of(TWO_CRASHES, Fault(Kind.PARTITION, 87.5, {5: 190}))
        stops = [stop(0, 45.5), stop(1, 88, 190)]
        self.assertEqual(broken(story, self.PAGE, stops=stops), {LOST})
        self.assertEqual(broken(story, self.PAGE, ring(95, "Nodes 1 and 2 died.", NO_WRITES), stops=stops), set())

    def test_the_text_has_to_name_the_outage(self) -> None:
        page = ring(50, "Nodes 1 and 2 died.", "Impact: If one more fails, they stop taking writes.")
        self.assertEqual(broken(story_of(TWO_CRASHES), page, stops=[stop(0, 45.5)]), {LOST})

    def test_a_told_shard_that_keeps_stopping_is_no_new_duty(self) -> None:
        story = story_of(TWO_CRASHES)
        self.assertEqual(broken(story, self.PAGE, stops=[stop(0, 45.5, 80), stop(0, 85)]), set())
        self.assertEqual(broken(story, self.PAGE, stops=[stop(0, 45.5, 80), stop(0, 140)]), {LOST})

    def test_further_shards_of_one_fault_ring_once_and_then_when_they_have_doubled(self) -> None:
        rings = self.PAGE, ring(65, "Nodes 1 and 2 died.", NO_WRITES)
        stops = [stop(0, 45.5), stop(1, 60), stop(2, 100), stop(3, 140)]
        self.assertEqual(deadlines(story_of(TWO_CRASHES), *rings, stops=stops), [75, 75, 75.5, 90, 170])


class LossTests(SynchronousTestCase):
    LOST_WRITE = Fault(Kind.LOST_WRITE, 150, {2: 151})
    LOSS = Loss(Kind.LOST_WRITE, 150, node=2, shard=0)
    TITLE = "Writes to shard 0 on node 2 began and never ended."

    def test_a_false_alarm_does_not_stand_for_a_later_loss(self) -> None:
        story = story_of(Fault(Kind.SLOW_FLUSHES, 45, {2: 145}), self.LOST_WRITE)
        false_alarm = ring(130, "A flush of shard 0 on node 2 did not finish.", MAY_BE_LOST)
        page = ring(175, self.TITLE, MAY_BE_LOST)
        self.assertEqual(broken(story, false_alarm, losses=[self.LOSS]), {LOST})
        self.assertEqual(broken(story, false_alarm, page, losses=[self.LOSS]), set())
        reasons = [why for _, why in explain_rings(story, outcome_of(false_alarm, page), duties=[])]
        self.assertEqual(reasons, [Doubt.POSSIBLE_LOSS, None])

    def test_a_loss_of_another_node_does_not_stand_for_it(self) -> None:
        page = ring(175, self.TITLE.replace("node 2", "node 3"), MAY_BE_LOST)
        self.assertEqual(broken(story_of(self.LOST_WRITE), page, losses=[self.LOSS]), {LOST})

    def test_the_page_has_to_say_that_writes_may_be_lost(self) -> None:
        page = ring(175, "Node 2 sends no data.", f"1 more:\nCRITICAL: {self.TITLE}")
        self.assertEqual(broken(story_of(self.LOST_WRITE), page, losses=[self.LOSS]), {LOST, NEEDLESS})

    def test_only_a_fault_of_its_engine_delays_or_hides_a_loss(self) -> None:
        for other, due_s in [
            (Fault(Kind.CRASH, 160, {4: 170}), [195]),
            (Fault(Kind.FREEZE, 160, {2: 170}), [215.5]),
            (Fault(Kind.CRASH, 160, {2: 170}), []),
        ]:
            self.assertEqual(deadlines(story_of(self.LOST_WRITE, other), losses=[self.LOSS]), due_s)

    def test_a_story_that_ends_before_a_deadline_is_not_judged(self) -> None:
        with self.assertRaisesRegex(AssertionError, "ended before the deadline"):
            judge(story_of(self.LOST_WRITE), Outcome(losses=[self.LOSS], end_s=171))

    def test_an_end_may_ring_only_if_it_names_a_further_shard(self) -> None:
        page = ring(175, self.TITLE, MAY_BE_LOST, closed_s=1_000)
        for shards, reason in (("shards 0 and 2", None), ("shard 0", Blame.NEEDLESS)):
            end = Ring(told(300, f"ENDED: {self.TITLE.replace('shard 0', shards)}", MAY_BE_LOST))
            explained = explain_rings(story_of(self.LOST_WRITE), outcome_of(page, end), duties=[])
            self.assertEqual([why for _, why in explained], [None, reason])

    def test_an_end_may_not_be_the_first_to_name_a_loss(self) -> None:
        end = told(300, f"ENDED: {self.TITLE}", MAY_BE_LOST)
        self.assertEqual(broken(story_of(self.LOST_WRITE), news=(end,), losses=[self.LOSS]), {LOST, FALSE})


class StatementTests(SynchronousTestCase):
    PAGE = ring(50, "Node 2 does not answer.", NO_WRITES)
    FREEZE = Fault(Kind.FREEZE, 45, {2: 120})

    def is_false(self, message: Told, *faults: Fault) -> bool:
        story = story_of(self.FREEZE, *faults)
        return FALSE in broken(story, self.PAGE, news=(message,), stops=[stop(0, 45.5, 120.5)])

    def test_good_news_may_not_be_the_first_to_name_a_fault(self) -> None:
        disk = Fault(Kind.HANGING_DISK, 125, {3: 145})
        self.assertTrue(self.is_false(told(135, "BETTER: The disk of node 3 hangs."), disk))
        self.assertFalse(self.is_false(told(135, "BETTER: Node 2 did not answer."), disk))

    def test_an_upper_bound_may_not_be_less_than_the_truth(self) -> None:
        for said, is_false in ("up to 1 min 15 s", False), ("up to 1 min 14 s", True), ("at most 53 s", True):
            end = told(150, "ENDED: Node 2 did not answer.", f"Impact: 1 shard took no writes for {said}.", to_s=120)
            self.assertEqual(self.is_false(end), is_false, said)

    def test_a_bound_need_not_cover_an_outage_only_if_another_incident_has_paged_for_it_and_ended(self) -> None:
        end = told(250, "ENDED: Node 2 died.", "Impact: 1 shard took no writes for up to 20 s.", to_s=220)
        news = told(180, "CRITICAL: Node 2 died.")
        for impact, state, count in (NO_WRITES, "ended", 0), (NO_WRITES, "open", 1), ("", "ended", 1):
            page = told(50, "CRITICAL: The disk of node 1 is full.", impact, id="b")
            listing = news._replace(incidents=(*news.incidents, {"id": "b", "state": state}))
            outcome = outcome_of(news=(page, listing, end), stops=[stop(0, 45.5, 120), stop(0, 200, 220)])
            self.assertEqual(len(list(find_wrong_durations(story_of(), outcome))), count, (impact, state))

    def test_nor_if_another_incident_has_paged_for_it_and_gives_its_duration_later(self) -> None:
        end = told(150, "ENDED: Node 2 died.", "Impact: 1 shard took no writes for up to 20 s.", to_s=120)
        for paged_id, count in ("b", 0), ("c", 1), (end.incidents[0]["id"], 1):
            page = told(105, "CRITICAL: The disk of node 1 is full.", NO_WRITES, id=paged_id)
            other_end = told(250, "ENDED: A disk was full.", "1 shard took no writes for 2 min.", id="b", to_s=220)
            outcome = outcome_of(news=(page, end, other_end), stops=[stop(0, 45.5, 65), stop(0, 100, 220)])
            self.assertEqual(len(list(find_wrong_durations(story_of(), outcome))), count, paged_id)

    def test_an_absence_may_not_be_too_short(self) -> None:
        self.assertTrue(self.is_false(told(150, "ENDED: Node 2 did not answer for 6 s.", to_s=51)))
        self.assertFalse(self.is_false(told(150, "ENDED: Node 2 did not answer for 1 min 12 s.", to_s=120)))

    def test_a_title_may_not_name_another_cause(self) -> None:
        twin = Fault(Kind.TWIN, 45, {3: 100})
        self.assertTrue(self.is_false(told(80, "CRITICAL: Node 3 is down: its start hangs."), twin))
        self.assertFalse(self.is_false(told(80, "CRITICAL: node-3b has taken its number; node 3 died."), twin))

    def test_one_outage_may_not_be_counted_twice(self) -> None:
        self.assertTrue(self.is_false(told(150, "ENDED: Node 2 did not answer.", "This happened at least 2 times.")))

    def test_not_all_shards_take_writes_in_an_outage(self) -> None:
        self.assertTrue(self.is_false(told(100, "CRITICAL: Node 2 does not answer.", "All shards take writes.")))

    def test_a_death_is_not_dated_from_the_end_of_a_downtime(self) -> None:
        story = story_of(CRASH, downtimes=(Span(42, 67),))
        for began_s, expected in (46, set()), (67, {FALSE}):
            page = Ring(told(70, "CRITICAL: Node 2 died.", from_s=began_s), closed_s=230)
            self.assertEqual(broken(story, page, confirmations=[Confirmation(52, 2)]), expected)


class RingTests(SynchronousTestCase):
    def test_bad_news_under_an_open_key_is_no_ring(self) -> None:
        outcome = Outcome()
        receivers = Receivers(outcome, now_s=lambda: 50)
        for title, key in ("first", "a"), ("second", "a"), ("third", "b"):
            self.successResultOf(ensureDeferred(receivers.send(PAGER, sample_message(title, "", key, now_ms=0))))
        self.assertEqual([each.told.title for each in outcome.rings], ["first", "third"])

    def test_one_fault_allows_one_ring(self) -> None:
        self.assertEqual(
            broken(story_of(CRASH), ring(50, "Node 2 disconnected."), ring(55, "Node 2 died.")), {NEEDLESS}
        )

    def test_a_node_that_its_outage_has_not_named_may_ring_once(self) -> None:
        story = story_of(replace(CRASH, kind=Kind.HANGING_START))
        down = ring(100, "Node 2 is down: its start hangs.")
        for first_title, why in ("Shard 0 has no leader.", Doubt.UNKNOWN_NODE), ("Node 2 died.", Blame.NEEDLESS):
            outcome = outcome_of(ring(49, first_title, NO_WRITES), down, stops=[stop(0, 45.5)])
            self.assertEqual(list(explain_rings(story, outcome, duties=[]))[-1], (down, why))

    def test_an_alert_has_to_close(self) -> None:
        page = ring(50, "Node 2 died.", closed_s=math.inf)
        self.assertEqual(broken(story_of(CRASH), page), {Promise.EACH_ALERT_CLOSES})


class DrawTests(SynchronousTestCase):
    def test_two_thirds_of_the_stories_have_a_duty_by_their_nodes_and_disks_alone(self) -> None:
        with_duty = sum(bool(deadlines(draw_story(seed))) for seed in range(300))
        self.assertGreaterEqual(with_duty, 200)

    def test_the_stories_have_each_kind_of_fault(self) -> None:
        stories = [draw_story(seed) for seed in range(300)]
        faults = [fault for story in stories for fault in story.faults]
        self.assertEqual({fault.kind for fault in faults}, set(Kind))
        self.assertEqual({story.daemon_fault for story in stories if story.downtimes}, set(DaemonFault))
        self.assertEqual({story.swim_gives_up for story in stories}, {False, True})
        self.assertTrue(540 < max(fault.span.length_s for fault in faults) <= 600)
        at_once = (
            sum(each.span.has(fault.at_s) for each in story.faults) for story in stories for fault in story.faults
        )
        self.assertEqual(max(at_once), 5)


class ExcessTests(SynchronousTestCase):
    def excesses(self, story: Story, *stops: Stop) -> list[Excess]:
        end = told(230, "ENDED: Node 2 died.", "Impact: 2 shards took no writes for up to 1 min 5 s.", to_s=200)
        return list(measure_bounds(story, outcome_of(news=(end,), stops=list(stops))))

    def test_a_bound_is_compared_with_the_union_of_the_stops_of_its_shards(self) -> None:
        stops = [stop(0, 50, 80), stop(1, 70, 90), stop(1, 100, 110), stop(4, 50, 200)]
        self.assertEqual(self.excesses(story_of(CRASH), *stops), [Excess(15, is_busy=True)])

    def test_a_pause_of_the_clients_is_counted_apart(self) -> None:
        story = story_of(CRASH, idle=(Span(60, 70),))
        self.assertEqual(self.excesses(story, stop(0, 50, 110)), [Excess(5, is_busy=False)])
