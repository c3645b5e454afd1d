"""The events that follow from the answers of a node."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.events.decode import kind_of
from vizd.watch.address_watcher import pause_s
from vizd.watch.answers import Health, Outcomes, RequestTotals, ShardSample, View
from vizd.watch.clusters import is_foreign
from vizd.watch.node_number import node_number
from vizd.watch.observer import Changes, Process, RequestCounter
from vizd.wire.vizd_pb2 import VizEvent


def _view(epoch: int = 100, shards: dict[int, bool] | None = None, **peers: str) -> View:
    return View("db-1", epoch, peers, {0: False} if shards is None else shards)


def _kinds(events: list[VizEvent]) -> list[str]:
    return [kind_of(each).name for each in events]


class NodeNumberTests(SynchronousTestCase):
    def test_the_numbers_are_those_of_real_nodes(self) -> None:
        self.assertEqual([node_number(f"node{n}") for n in (1, 2, 3)], [1529216552, 2151026834, 148664432])

    def test_names_of_any_length_have_the_numbers_of_rust(self) -> None:
        names = ("seven-7", "eight-88", "köln-0.norikv.default.svc.cluster.local")
        self.assertEqual(list(map(node_number, names)), [3566355890, 1427616901, 2398174720])


class ProcessTests(SynchronousTestCase):
    def test_a_restart_needs_a_sign_and_the_epoch_of_a_young_process(self) -> None:
        for before, has_refused, after_s, view, is_same in (
            (_view(100), False, 1, _view(101), True),
            (_view(100), False, 1, _view(1), False),
            (_view(100), False, 1, _view(99), True),  # Two updates have overtaken each other.
            (_view(100), True, 5, _view(105), True),  # A firewall.
            (_view(2), True, 5, _view(3), False),
            (_view(20), False, 300, _view(21), True),  # It was frozen.
            (_view(20, {0: True, 1: True}), False, 300, _view(200), False),
        ):
            process = Process(before, 0)
            process.has_refused = has_refused
            self.assertEqual(process.continue_with(view, after_s * 1_000), is_same, (before, view))


class ChangesTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.changes = Changes(1)

    def of(self, view: View, *refusing: str) -> list[str]:
        return _kinds(self.changes.of_view(view, refusing))

    def test_only_changes_of_swim_are_reported(self) -> None:
        self.assertEqual(self.of(_view(a="failed", b="follower")), ["Peer", "Peer", "Follows"])
        self.assertEqual(self.of(_view(a="failed", b="follower")), [])
        self.assertEqual(self.of(_view(a="follower", b="suspect")), ["Alive", "Suspect"])
        self.assertEqual(self.of(_view(b="failed")), ["Confirm", "Leave"])

    def test_an_unchanged_state_counts_once_while_the_node_refuses_connections(self) -> None:
        self.of(_view(a="failed", b="follower"))
        found = [self.of(_view(a="failed", b="follower"), *each) for each in ("ab", "ab", "", "a")]
        self.assertEqual(found, [["Confirm"], [], [], ["Confirm"]])

    def test_an_election_is_reported_only_with_a_term_that_the_node_has_shown(self) -> None:
        def health(term: int) -> list[VizEvent]:
            return self.changes.of_health(Health("db-1", [ShardSample(0, True, term, 0)]))

        self.of(_view(shards={0: False, 50: False}))
        self.assertEqual(_kinds(health(4)), ["Position"])
        self.assertEqual(self.of(_view(shards={0: True, 50: True})), ["Leads", "Leads"])
        self.assertEqual([each.raft.term for each in (*health(4), *health(4))], [4])
        self.assertEqual(self.of(_view(shards={0: False, 50: False})), ["StepDown", "Follows", "Follows"])


def _writes(succeeded: int, open_count: int = 0) -> RequestTotals:
    return RequestTotals(Outcomes(succeeded, open=open_count))


class RequestCounterTests(SynchronousTestCase):
    def test_an_event_has_the_difference_of_two_recent_totals_of_one_process(self) -> None:
        counter = RequestCounter(1)
        self.assertEqual(counter.of_totals(RequestTotals(Outcomes(500, 1, 1), Outcomes(7), 9.0), 0), [])
        [event] = counter.of_totals(RequestTotals(Outcomes(506, 3, 4), Outcomes(11), 39.0), 1_200)
        self.assertEqual([value for _, value in event.requests.ListFields()], [1, 1_200, 10, 2, 3, 30.0, 6, 2, 3, 4])
        self.assertEqual(counter.of_totals(_writes(5), 2_000), [])
        self.assertEqual(counter.of_totals(_writes(900), 200_000), [])

    def unanswered(self, *open_counts: int) -> list[int]:
        counter = RequestCounter(1)
        readings = (counter.of_totals(_writes(second, each), second * 1_000) for second, each in enumerate(open_counts))
        return [event.requests.writes_unanswered for events in readings for event in events]

    def test_writes_that_stay_open_are_unanswered_once(self) -> None:
        self.assertEqual(self.unanswered(50, 52, 52, 52, 55, 55, 55, 55), [0, 0, 2, 0, 0, 3, 0])

    def test_writes_in_progress_are_not(self) -> None:
        self.assertEqual(sum(self.unanswered(0, 9, 30, 0, 4, 7, 0)), 0)

    def test_a_level_that_was_reached_shortly_before_does_not_count_again(self) -> None:
        self.assertEqual(sum(self.unanswered(*[0, 6, 6, 6] * 5)), 6)


class ForeignTests(SynchronousTestCase):
    def test_a_node_is_foreign_if_the_nodes_that_are_meant_do_not_know_it(self) -> None:
        ours = {"a", "b", "c"}
        stranger = _view(x="follower")
        for view, former_name, others, expected in (
            (stranger, None, [ours, ours], True),
            (stranger, "b", [ours], True),
            (stranger, None, [ours], False),  # Nothing shows which of the two clusters is meant.
            (stranger, None, [ours, ours, {"db-1", "x"}, {"db-1", "x"}], False),
            (stranger, "b", [], False),
            (_view(a="follower"), "b", [ours, ours], False),  # A new member.
            (_view(), "b", [ours, ours], False),  # It has not joined yet.
        ):
            self.assertEqual(is_foreign(view, former_name, others), expected, (view, former_name, others))


class PauseTests(SynchronousTestCase):
    def test_a_node_is_asked_once_a_second_and_a_slow_one_less_often(self) -> None:
        self.assertEqual([took_s + pause_s(took_s) for took_s in (0, 0.125, 0.5, 1, 9)], [1, 1, 2, 4, 14])
