"""Which nodes belong to another cluster."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.watch.views import view_of
from vizd.watch.clusters import is_foreign


class ForeignTests(SynchronousTestCase):
    def test_a_node_is_foreign_if_the_nodes_that_are_meant_do_not_know_it(self) -> None:
        ours = {"a", "b", "c"}
        stranger = view_of(x="follower")
        for view, former_name, others, expected in (
            (stranger, None, [ours, ours], True),
            (stranger, "b", [ours], True),
            (stranger, None, [ours], False),  # Nothing shows which of the two clusters is meant.
            (stranger, None, [ours, ours, {"db-1", "x"}, {"db-1", "x"}], False),
            (stranger, "b", [], False),
            (view_of(a="follower"), "b", [ours, ours], False),  # A new member.
            (view_of(), "b", [ours, ours], False),  # It has not joined yet.
        ):
            self.assertEqual(is_foreign(view, former_name, others), expected, (view, former_name, others))
