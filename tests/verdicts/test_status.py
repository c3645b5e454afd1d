"""Tests of ``vizd.verdicts.status``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.verdicts.status import NodeStatus, Statuses, SubjectStatus

START_MS = 1_000_000


def states_of(statuses: list[SubjectStatus]) -> list[str]:
    return [status.state for status in statuses]


class StatusChangesTests(SynchronousTestCase):
    """The history of the statuses."""

    def setUp(self) -> None:
        self.statuses = Statuses()

    def put(self, *states: tuple[int, str], node: int = 1) -> None:
        """Store statuses of a node, each given by its time and its state."""
        for at_ms, state in states:
            self.statuses.append_status(NodeStatus(node=node, name="n", state=state, since_ms=at_ms, changed_ms=at_ms))

    def test_it_returns_the_statuses_at_any_time(self) -> None:
        self.put((START_MS, "alive"), (START_MS + 10, "dead"))
        for at_ms, states in ((START_MS - 1, []), (START_MS, ["alive"]), (START_MS + 9, ["alive"]), (2**63, ["dead"])):
            self.assertEqual(states_of(self.statuses.at(at_ms)), states)
        known, changes = self.statuses.between(START_MS, START_MS + 10)
        self.assertEqual((states_of(known), states_of(changes)), (["alive"], ["dead"]))

    def test_a_late_report_counts_from_when_it_was_known(self) -> None:
        self.put((10, "connected"))
        self.statuses.append_status(NodeStatus(node=1, name="n", state="dead", since_ms=12, changed_ms=20))
        self.assertEqual([self.statuses.at(at_ms)[0].state for at_ms in (15, 20)], ["connected", "dead"])

    def test_trimming_keeps_the_last_status_of_each_subject(self) -> None:
        self.put((1, "alive"), (2, "suspect"), (3, "dead"))
        self.statuses.trim(3)
        self.assertEqual(states_of(self.statuses.at(2)), ["suspect"])
        self.assertEqual(states_of(self.statuses.newest()), ["dead"])

    def test_it_returns_the_changes_after_a_number_or_the_newest_statuses_if_some_are_not_kept(self) -> None:
        self.patch(Statuses, "MAX_CHANGES", 2)
        self.put((1, "alive"), (2, "suspect"))
        self.put((3, "alive"), node=2)
        self.assertEqual([status.since_ms for status in self.statuses.changed_since(1)], [2, 3])
        self.assertEqual(self.statuses.changed_since(0), self.statuses.newest())
        self.assertEqual(self.statuses.changed_since(3), [])
