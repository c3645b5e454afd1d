"""The keys with which ``vizctl open-shards`` reaches each shard."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.opener.keys import keys_of, shard_of

ROUTES = {"a": [0, 1, 17, 894], "k7": [0, 3, 20, 385], "xyz": [0, 0, 20, 1016], "000": [0, 1, 17, 772]}
"""The shards of some keys in a NoriKV with 1, 4, 32 and 1,024 shards."""


class KeyTests(SynchronousTestCase):
    def test_keys_are_routed_as_by_norikv(self) -> None:
        self.assertEqual({key: [shard_of(key, total) for total in (1, 4, 32, 1_024)] for key in ROUTES}, ROUTES)

    def test_each_wanted_shard_gets_one_key_of_letters_and_digits(self) -> None:
        for shards in (set(), {7, 1_023}, set(range(1_024))):
            keys = keys_of(shards, 1_024)
            self.assertEqual([shard_of(key, 1_024) for key in keys.values()], sorted(shards))
            self.assertTrue(all(key.isascii() and key.isalnum() for key in keys.values()))

    def test_a_shard_that_the_node_cannot_have_is_an_error(self) -> None:
        with self.assertRaisesRegex(ValueError, "shard 4 is in use, but the node has only 4 shards"):
            keys_of({0, 4}, 4)
