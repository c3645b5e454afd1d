"""Tests of ``vizd.sim.model.membership`` and ``swim``: the faults of nodes, and what the others report."""

from itertools import groupby, product

from twisted.trial.unittest import TestCase

from tests.support.sim.recording_context import RecordingContext
from vizd.sim.model.membership import Membership
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE


class MembershipTests(TestCase):
    def setUp(self) -> None:
        self.context = RecordingContext()
        self.calls: list[tuple[object, ...]] = []
        self.members = self.membership(5)

    def membership(self, nodes: int) -> Membership:
        return Membership(
            self.context,
            range(1, nodes + 1),
            down_nodes=set(),
            frozen_nodes=set(),
            on_ended=lambda node: self.calls.append(("ended", node)),
            on_started=lambda node, crashed: self.calls.append(("started", node, crashed)),
            on_changed=lambda: None,
        )

    def views(self, for_ms: int = 60_000) -> dict[tuple[int, int], list[str]]:
        """Run, and return the kinds of all reports so far by reporter and subject."""
        self.context.run_for(for_ms)
        views: dict[tuple[int, int], list[str]] = {}
        for (node, event), kind in zip(self.context.reported, self.context.kinds, strict=True):
            views.setdefault((node, event.swim.node), []).append(kind.removeprefix("Swim."))
        return views

    def run_and_list_kinds(self, node: int) -> list[str]:
        """Run until all nodes are back. Return the kinds of the events about ``node``, without repetitions."""
        self.assertEqual({subject for _, subject in self.views()}, {node})
        self.assertEqual((self.members.unreachable_nodes, self.members.down_nodes), (set(), set()))
        return [kind.removeprefix("Swim.") for kind, _ in groupby(self.context.kinds)]

    def test_at_the_start_every_node_reports_itself_as_alive(self) -> None:
        self.members.report_all_alive()
        reports = [(node, event.swim.node, event.swim.kind) for node, event in self.context.reported]
        self.assertEqual(reports, [(node, node, SWIM_KIND_ALIVE) for node in range(1, 6)])

    def test_a_suspected_node_keeps_running(self) -> None:
        self.members.suspect_temporarily(2)
        self.assertEqual(self.run_and_list_kinds(2), ["Suspect", "Alive"])
        self.assertEqual(self.calls, [])

    def test_each_node_suspects_a_crashed_one_confirms_it_and_sees_it_return(self) -> None:
        self.members.crash(2, 12_000)
        self.assertEqual(
            self.views(), {(2, 2): ["Alive"]} | {(each, 2): ["Suspect", "Confirm", "Alive"] for each in (1, 3, 4, 5)}
        )
        self.assertEqual(self.calls, [("ended", 2), ("started", 2, True)])

    def test_a_crash_calls_back_when_the_node_has_returned(self) -> None:
        self.members.crash(2, then=lambda: self.calls.append(("then",)))
        self.run_and_list_kinds(2)
        self.assertEqual(self.calls[1:], [("started", 2, True), ("then",)])

    def test_no_node_notices_a_quick_restart(self) -> None:
        self.members.crash(2, 400)
        self.assertEqual(self.views(), {(2, 2): ["Alive"]})

    def test_a_frozen_node_is_confirmed_and_continues_with_its_process(self) -> None:
        self.members.freeze(2, 12_000)
        self.assertEqual(self.run_and_list_kinds(2), ["Suspect", "Confirm", "Alive"])
        self.assertEqual(self.calls, [])

    def test_a_node_whose_disk_hangs_is_not_suspected(self) -> None:
        self.members.hang_disk(2, 12_000)
        self.assertEqual(self.members.unreachable_nodes, {2})
        self.assertEqual((self.views(), self.members.unreachable_nodes), ({}, set()))

    def test_during_a_partition_both_sides_suspect_and_confirm_each_other(self) -> None:
        here = (1, 4)
        there = (2, 3, 5)
        pairs = [*product(here, there), *product(there, here)]
        self.members.partition_network(here, for_ms=12_000)
        self.assertEqual(self.views(11_000), {key: ["Suspect", "Confirm"] for key in pairs})
        self.assertEqual((self.members.isolated_nodes, self.members.unreachable_nodes), ({1, 4}, set()))
        self.assertEqual(self.views(2_000), {key: ["Suspect", "Confirm", "Alive"] for key in pairs})
        self.assertEqual((self.members.isolated_nodes, self.calls), (set(), []))

    def test_a_node_that_restarts_in_a_partition_and_the_other_side_report_nothing_new_until_it_ends(self) -> None:
        self.members.partition_network([1, 4], for_ms=30_000)
        self.context.run_for(11_000)
        self.context.reported.clear()
        self.members.crash(1, 400)
        self.assertEqual(self.views(18_000), {(1, 1): ["Alive"]})
        views = self.views()
        self.assertEqual((views[1, 2], views[2, 1]), (["Alive"], ["Alive"]))

    def test_a_node_stays_unreachable_until_its_last_fault_has_ended(self) -> None:
        self.members.freeze(2, 5_000)
        self.members.crash(2, 20_000)
        self.members.crash(2, 1_000)
        self.assertEqual(self.views(19_000)[1, 2], ["Suspect", "Confirm"])
        self.assertEqual((self.members.unreachable_nodes, self.members.frozen_nodes), ({2}, set()))
        self.assertEqual(self.run_and_list_kinds(2), ["Suspect", "Confirm", "Alive"])

    def test_a_node_that_leaves_reports_it_itself_and_returns(self) -> None:
        self.members.leave(2)
        self.assertEqual(self.run_and_list_kinds(2), ["Leave", "Alive"])
        self.assertEqual(self.context.reported[0][0], 2)
        self.assertEqual(self.calls, [("ended", 2), ("started", 2, False)])

    def test_in_a_large_cluster_eight_nodes_report(self) -> None:
        members = self.membership(100)
        members.crash(2, 12_000)
        members.leave(3)
        views = [
            kinds for (node, subject), kinds in self.views().items() if node != subject and 3 not in (node, subject)
        ]
        self.assertEqual(views, [["Suspect", "Confirm", "Alive"]] * 8)
        self.assertEqual({kinds[0] for (_, subject), kinds in self.views().items() if subject == 3}, {"Leave"})

    def test_only_one_node_fails_at_random_at_a_time(self) -> None:
        for _ in range(10):
            self.members.disturb_random_node()
        self.assertEqual(len(self.members.unreachable_nodes), 1)

    def test_a_single_node_is_never_suspected(self) -> None:
        alone = self.membership(1)
        alone.disturb_random_node()
        self.assertEqual(alone.unreachable_nodes, set())
