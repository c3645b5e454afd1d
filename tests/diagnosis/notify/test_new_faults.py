"""Each new fault gets a page that names it, and nothing else rings."""

from tests.support.stories.case import FaultCase
from tests.support.stories.story import Fault, Kind, OnCall, Silence, Span


class LossTests(FaultCase):
    def test_a_real_loss_after_a_false_alarm_rings_and_the_end_names_it(self) -> None:
        outcome = self.play(Fault(Kind.SLOW_FLUSHES, 5, {3: 105}), Fault(Kind.LOST_WRITE, 95, {3: 96}))
        false_alarm, loss = outcome.rings
        self.assertIn("did not finish", false_alarm.told.title)
        self.assertIn("never ended", loss.told.title)
        self.assertRegex(outcome.chat[-1].title, "^ENDED: .* never ended")
        self.assertEqual([ring.is_open(outcome.end_s) for ring in outcome.rings], [False, True])

    def test_the_page_about_a_freeze_after_a_loss_is_about_the_freeze(self) -> None:
        outcome = self.play(Fault(Kind.LOST_WRITE, 10, {3: 11}), Fault(Kind.FREEZE, 45, {3: 80}))
        _, freeze = outcome.rings
        self.assertEqual(freeze.told.title, "CRITICAL: Node 3 does not answer.")
        _, first_advice, *_ = freeze.told.body.split("What to do: ")
        self.assertIn("process of node 3", first_advice)

    def test_a_loss_and_an_outage_of_one_silence_have_a_page_each(self) -> None:
        faults = Fault(Kind.LOST_WRITE, 10, {3: 11}), Fault(Kind.CRASH, 17.5, {5: 70, 1: 70})
        outcome = self.play(*faults, nodes=5, seed=810050, silences=(Silence(Span(15.5, 55)),))
        outage, loss = sorted(outcome.rings, key=lambda ring: ring.told.title)
        self.assertIn("died", outage.told.title)
        self.assertIn("never ended", loss.told.title)
        self.assertEqual([ring.is_open(outcome.end_s) for ring in (outage, loss)], [False, True])


class FurtherFaultTests(FaultCase):
    DEATHS = Fault(Kind.CRASH, 10, {1: 90, 2: 90})

    def test_a_disk_that_hangs_beside_two_deaths(self) -> None:
        outcome = self.play(self.DEATHS, Fault(Kind.HANGING_DISK, 45, {5: 90}), nodes=5)
        self.assertEqual(self.titles(outcome)[-1], "The disk of node 5 hangs.")

    def test_a_partition_that_stops_a_further_shard(self) -> None:
        outcome = self.play(self.DEATHS, Fault(Kind.PARTITION, 45, {5: 90}), nodes=5)
        _, further = outcome.rings
        self.assertLess(further.at_s, 45 + 30)

    def test_an_outage_that_pages_before_its_disks_names_them(self) -> None:
        [ring] = self.play(Fault(Kind.FULL_DISK, 10, {1: 45, 2: 45})).rings
        self.assertIn("The disks of nodes 1 and 2 are full.", ring.told.text)

    def test_good_news_does_not_hide_a_disk_that_hangs(self) -> None:
        faults = Fault(Kind.CRASH, 10, {1: 40, 2: 65}), Fault(Kind.HANGING_DISK, 30, {4: 65})
        outcome = self.play(*faults, nodes=7)
        first = next(told for told in outcome.chat if "hangs" in told.text)
        self.assertRegex(first.title, "^CRITICAL: The disk of node 4 hangs")

    def test_a_node_that_returns_with_the_full_disk_that_it_had_before_the_page(self) -> None:
        full = Fault(Kind.FULL_DISK, 11, {4: 29, 3: 95, 1: 95, 2: 95})
        leave = Fault(Kind.LEAVE, 12.5, {1: 49, 4: 54.5}, amount=31)
        outcome = self.play(full, leave, nodes=4, seed=3068, idle=(Span(5, 95),), has_swim=False)
        _, further = outcome.rings
        self.assertRegex(further.told.title, "disks? of nodes? 1")


class RepairTests(FaultCase):
    def test_a_node_that_wakes_up_in_a_partition_does_not_ring(self) -> None:
        faults = Fault(Kind.FREEZE, 45, {6: 82.5, 1: 102, 2: 102, 4: 102}), Fault(Kind.PARTITION, 47, {6: 102})
        outcome = self.play(*faults, nodes=7, seed=810062, idle=(Span(35, 105),), has_seeds=True)
        self.assertEqual(self.titles(outcome), ["Nodes 1, 2, 4 and 6 do not answer."])


class ReturningFaultTests(FaultCase):
    def test_a_node_that_was_away_only_while_a_page_waited_is_not_known(self) -> None:
        unnamed = Fault(Kind.FREEZE, 10, {1: 75, 2: 75}), Fault(Kind.CRASH, 12.5, {5: 14})
        first, second = self.titles(self.play(*unnamed, Fault(Kind.CRASH, 40, {5: 75}), nodes=7))
        self.assertEqual(first, "Nodes 1 and 2 do not answer.")
        self.assertIn("Node 5 died", second)

    def test_a_short_second_outage_of_the_same_nodes_does_not_ring(self) -> None:
        outcome = self.play(Fault(Kind.CRASH, 10, {2: 25, 3: 25}), Fault(Kind.CRASH, 40, {2: 50, 3: 50}))
        self.assertEqual(len(outcome.rings), 1)


class AcknowledgementTests(FaultCase):
    def test_it_ends_when_a_node_outlasts_its_silence(self) -> None:
        faults = Fault(Kind.CRASH, 10, {1: 80, 2: 80}), Fault(Kind.CRASH, 11, {3: 80})
        silence = Silence(Span(5, 50), frozenset({3}))
        outcome = self.play(*faults, nodes=5, silences=(silence,), on_call=OnCall(after_s=15, for_s=900))
        self.assertAlmostEqual(outcome.acknowledgements[0].ended_s, outcome.rings[-1].at_s, delta=2)


class RestartTests(FaultCase):
    def test_nothing_is_repeated_or_called_over_before_a_frozen_node_has_had_its_time(self) -> None:
        freeze = Fault(Kind.FREEZE, 10, {3: 95})
        outcome = self.play(freeze, nodes=5, downtimes=(Span(16, 84),), on_call=OnCall(after_s=1, for_s=900))
        self.assertEqual([told.text for told in outcome.chat if 84 <= told.at_s < 94], [])
        self.assertRegex(outcome.chat[-1].title, "^ENDED: Node 3 did not answer for 1 min 2")

    def test_it_does_not_repeat_an_outage_that_had_kept_returning(self) -> None:
        stops = Fault(Kind.CRASH, 10, {2: 25, 3: 25}), Fault(Kind.CRASH, 40, {2: 120, 3: 120})
        outcome = self.play(*stops, Fault(Kind.CRASH, 55, {1: 120}), downtimes=(Span(90, 93),))
        self.assertEqual([ring.at_s for ring in outcome.rings if ring.at_s > 90], [])
