"""Tests of ``vizd.events.kind_hints``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.events.kind_hints import USUAL_WORDS, meant_names
from vizd.events.selection import TYPES_ITEMS


class MeantNamesTests(SynchronousTestCase):
    def assert_meanings(self, words_by_names: dict[str, str]) -> None:
        expected = {word: names for names, words in words_by_names.items() for word in words.split()}
        self.assertEqual({word: ",".join(meant_names(word)) for word in expected}, expected)

    def test_the_words_of_an_operator_get_the_kinds_that_they_mean(self) -> None:
        self.assert_meanings(
            {
                "Raft.LeaderElected": "election Elections elected leader raft_leader Raft.Election leader_change",
                "Raft.VoteReq,Raft.VoteGranted": "vote votes",
                "Raft": "term lease failover",
                "Swim.Confirm": "dead death deaths died down crash crashes Swim.Dead",
                "Swim": "gossip members",
                "Lsm.L0Stall": "stall stalls Compaction.Stall",
                "Lsm.FlushTriggered,Lsm.FlushStart,Lsm.FlushComplete": "flush flushes flushed Lsm.Flush lsm_flush",
                "Swim.Leave": "leaving left",
                "Watch": "watcher watching",
                "Shard.SnapshotStart,Shard.SnapshotDone": "snapshots",
                "Compaction": "compact compactions Lsm.Compaction Lsm.Compactions",
                "Wal.Fsync": "sync fsyncs",
            }
        )

    def test_a_word_without_a_kind_gets_no_hint(self) -> None:
        words = "all alert deletion error finding health heartbeat load partition rate replication restart stale state"
        self.assert_meanings({"": f"{words} status wait batch cash read ready write . -"})

    def test_a_typing_error_gets_the_right_name(self) -> None:
        self.assert_meanings(
            {
                "Wal": "waal wla",
                "Lsm": "lms lsn",
                "Swim": "swin swm",
                "Compaction": "compation ompaction",
                "Wal.Fsync": "fsycn Wal.Sync wal_fsync Wla.Fsync",
            }
        )

    def test_after_a_type_its_own_kinds_come_first_and_the_type_last(self) -> None:
        self.assert_meanings({"Watch.Leads": "Watch.Leader", "Shard.SnapshotStart": "Shard.Start"})
        self.assert_meanings({"Compaction": "Compaction.Stop", "Raft": "Raft.*", "Wal": "Wal.Write"})

    def test_each_usual_word_leads_to_names_that_exist(self) -> None:
        self.assert_meanings(USUAL_WORDS)
        for names in USUAL_WORDS:
            self.assertLessEqual(set(names.split(",")), set(TYPES_ITEMS))
