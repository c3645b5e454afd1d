"""The number that follows from the name of a node."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.watch.node_number import node_number


class NodeNumberTests(SynchronousTestCase):
    def test_the_numbers_are_those_of_real_nodes(self) -> None:
        self.assertEqual([node_number(f"node{n}") for n in (1, 2, 3)], [1529216552, 2151026834, 148664432])

    def test_names_of_any_length_have_the_numbers_of_rust(self) -> None:
        names = ("seven-7", "eight-88", "köln-0.norikv.default.svc.cluster.local")
        self.assertEqual(list(map(node_number, names)), [3566355890, 1427616901, 2398174720])
