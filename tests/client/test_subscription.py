"""The filter lists of a ``Subscription``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.client.subscription import Subscription, SubscriptionState


class FilterListTests(SynchronousTestCase):
    def test_iterators_give_each_connection_the_same_filter(self) -> None:
        subscription = Subscription(nodes=map(int, "12"), types=iter(["raft"]), shards=(n for n in (7, 8)))
        state = SubscriptionState(subscription)
        self.assertEqual([state.query(), state.query()], ["nodes=1,2&types=raft&shards=7,8"] * 2)

    def test_a_later_change_of_a_list_has_no_effect(self) -> None:
        nodes = [1, 2]
        subscription = Subscription(nodes=nodes)
        nodes.clear()
        self.assertEqual(subscription.nodes, [1, 2])

    def test_none_and_an_empty_iterator_select_all(self) -> None:
        self.assertEqual(SubscriptionState(Subscription(nodes=None, types=iter(()))).query(), "")
