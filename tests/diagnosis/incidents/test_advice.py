"""The advice of incidents.

``tests/diagnosis/verdicts/test_real_clusters.py`` compares it with recordings of real clusters.
"""

import re
import shlex
from collections.abc import Iterable

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster
from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests
from tests.support.folds.windows import mark
from tests.support.sim.recordings import played
from vizd.cli.main import vizctl
from vizd.diagnosis.findings.rules import RULES
from vizd.diagnosis.incidents.incident import Advice, Incident
from vizd.diagnosis.incidents.text.advice import past_advice, present_advice
from vizd.diagnosis.incidents.text.node_advice import LostMajorities
from vizd.diagnosis.incidents.tracking.problem import Problem
from vizd.eventlog.window import START
from vizd.events.watchers import STAND_IN
from vizd.util.time_units import DAY_MS


def texts(cluster: ScriptedCluster) -> list[str]:
    return [each.text for each in cluster.one().advice]


class FullDiskTests(SynchronousTestCase):
    FREE_SPACE = "Free disk space on node 2 first: with a full disk, NoriKV does not start again."

    def setUp(self) -> None:
        self.cluster = NotifiedCluster()
        self.probe(6, "DiskProbeFailed", full=True)

    def probe(self, seconds: int, kind: str, **fields: object) -> None:
        for _ in range(seconds):
            self.cluster.send(self.cluster.event(f"Lsm.{kind}", 2, node=2, **fields))
            self.cluster.wait(0.95)

    def die(self) -> None:
        self.cluster.kill(2)
        self.cluster.replace_leader(2, 1, 3)
        self.cluster.write(20, 1, 3)

    def first_advice(self) -> str:
        return self.cluster.all_incidents()[-1].advice[0].text

    def test_the_pager_is_told_to_free_space_before_the_start(self) -> None:
        self.cluster.close(2)
        self.cluster.start(2)
        self.die()
        self.assertIn(f"What to do: {self.FREE_SPACE} Start node 2.", self.cluster.received[-1][1].body)

    def test_a_node_that_its_supervisor_starts_again_and_again_needs_space_too(self) -> None:
        self.die()
        for _ in range(6):
            self.cluster.start(2)
            self.cluster.close(2)
            self.cluster.write(5, 1, 3)
        self.assertIn("restart-loop", self.cluster.rules())
        self.assertEqual(self.first_advice(), self.FREE_SPACE)

    def test_a_probe_that_works_again_ends_that_advice(self) -> None:
        self.probe(1, "DiskProbe")
        self.die()
        self.assertEqual(self.first_advice(), "Start node 2.")

    def test_so_do_the_writes_of_a_process_without_a_probe(self) -> None:
        self.die()
        self.cluster.revive(2)
        self.cluster.apply(5, 1, 2, 3)
        self.die()
        self.assertEqual(self.first_advice(), "Start node 2.")


class NodeTests(ScriptedTests):
    def test_two_of_three_nodes_die_and_come_back(self) -> None:
        cluster = ScriptedCluster(names={1: "db-1", 2: "db-2", 3: "db-3"})
        cluster.kill(2)
        cluster.wait(20)
        cluster.kill(3)
        cluster.wait(5)
        logs = "Look at the logs of db-2 and db-3 around 05:46:40 and 05:47:02 UTC."
        self.assertEqual(
            cluster.one().fields(str)["advice"],
            [
                {"text": "Start db-2 or db-3. One of them is enough for all 12 shards to take writes again."},
                {"text": f"{logs} They closed their connections, so their hosts were still running then."},
            ],
        )
        cluster.wait(300)
        forget = "If db-2 is gone for good, tell the daemon. This does not change the cluster."
        self.assertEqual(cluster.one().fields(str)["advice"][2], {"text": forget, "command": "vizctl forget db-2"})
        cluster.start(2, 3)
        cluster.report("Alive", [2, 3], [1])
        cluster.send(*(cluster.election(1, shard, 5) for shard in cluster.shards))
        cluster.wait(40)
        self.assertEqual((cluster.one().open, texts(cluster)), (False, [logs]))

    def test_the_times_of_deaths_that_are_days_apart_have_dates(self) -> None:
        cluster = ScriptedCluster()
        cluster.kill(2)
        cluster.pause_daemon(3 * 86_400)
        cluster.wait(20)
        cluster.kill(3)
        cluster.wait(5)
        self.assertIn("of nodes 2 and 3 around 2025-12-06 05:46:40 and 2025-12-09 05:47:02 UTC.", texts(cluster)[1])

    def test_one_node_is_not_enough_if_a_majority_needs_two(self) -> None:
        cluster = ScriptedCluster(nodes=5)
        cluster.kill(2, 3, 4, 5)
        cluster.wait(5)
        self.assertEqual(
            texts(cluster)[0],
            "Start nodes 2, 3, 4 and 5. 12 shards take no writes until a majority of their replicas is back.",
        )

    def test_the_node_that_all_shards_miss_is_first(self) -> None:
        cluster = ScriptedCluster(nodes=4, shards=2, leaders=[1], has_storage=False)
        cluster.open_shards(1, 2, 3, shards=[0])
        cluster.open_shards(1, 2, 4, shards=[1])
        cluster.kill(2, 3, 4)
        cluster.wait(5)
        self.assertEqual(texts(cluster)[0], "Start node 2 first. This is enough for both shards to take writes again.")

    def test_no_writes_are_promised_for_shards_that_have_never_had_a_leader(self) -> None:
        cluster = ScriptedCluster(leaders=[])
        cluster.kill(2, 3)
        cluster.wait(5)
        self.assertEqual(
            texts(cluster)[0],
            "Start node 2 or node 3. One of them is enough for all 12 shards to have a majority again.",
        )

    def test_no_replicas_are_missing_while_a_shard_only_waits_for_its_election(self) -> None:
        cluster = self.cluster
        cluster.kill(2, 3)
        cluster.wait(5)
        cluster.start(2, 3)
        self.assertEqual([each for each in texts(cluster) if each.startswith(("Start", "Bring back"))], [])

    def test_only_the_node_that_has_ended_is_started(self) -> None:
        cluster = self.cluster
        cluster.kill(2)
        cluster.fall_silent(3)
        cluster.report("Confirm", [3], [1])
        cluster.wait(5)
        self.assertEqual(
            texts(cluster)[:2],
            [
                "Start node 2. This is enough for all 12 shards to take writes again.",
                "Check the host and the process of node 3: it may be down, frozen or cut off.",
            ],
        )

    def test_a_name_is_one_argument_of_a_command(self) -> None:
        for name, label in (("node-2", "node 2"), ("--x; rm $(ls) 'a'\n", "x_rm_ls_a")):
            cluster = ScriptedCluster(names={2: name})
            cluster.kill(2)
            cluster.wait(20)
            cluster.kill(3)
            cluster.wait(300)
            self.assertEqual(shlex.split(cluster.one().advice[-1].command), ["vizctl", "forget", label])

    def test_an_incident_that_was_stored_without_advice_can_be_read(self) -> None:
        self.cluster.kill(2)
        stored = msgspec.msgpack.decode(msgspec.msgpack.encode(self.cluster.one()))
        del stored["advice"]
        self.assertEqual(msgspec.msgpack.decode(msgspec.msgpack.encode(stored), type=Incident).advice, ())


def named_to_end(advice: Iterable[str]) -> set[str]:
    return set(re.findall(r"End the process\w* of (.*?):", " ".join(advice)))


def recorded_advice(name: str) -> list[str]:
    """Return the texts of all advice and messages of a recording."""
    recording = played(name)
    bodies = [message.body for _, message in recording.messages.received]
    return [text for sample in recording.samples for text in sample.advice] + bodies


class HarmTests(SynchronousTestCase):
    def blocked(self, nodes: int) -> ScriptedCluster:
        """Return a cluster whose only shard has stopped when node 3 froze."""
        cluster = ScriptedCluster(nodes=nodes, shards=1)
        cluster.write(15, *cluster.talking())
        cluster.fall_silent(3)
        cluster.report("Suspect", [3], cluster.talking())
        cluster.wait(20)
        self.assertEqual(self.named(cluster), {"node 3"})
        return cluster

    def named(self, cluster: ScriptedCluster) -> set[str]:
        return named_to_end(advice.text for each in cluster.all_incidents() for advice in each.advice)

    def test_no_process_is_ended_while_another_replica_is_away_or_has_just_returned(self) -> None:
        cluster = self.blocked(nodes=5)
        cluster.fall_silent(4)
        self.assertEqual(self.named(cluster), set())
        cluster.reconnect(4)
        cluster.wait(8)
        self.assertEqual(self.named(cluster), set())
        cluster.wait(62)
        self.assertEqual(self.named(cluster), {"node 3"})

    def test_no_process_is_ended_while_the_disk_of_another_replica_hangs(self) -> None:
        cluster = self.blocked(nodes=3)
        cluster.send(cluster.event("Lsm.DiskProbePending", 2, node=2, ms=6_000))
        self.assertEqual(self.named(cluster), set())

    def test_recorded_faults_name_a_process_only_if_its_end_helps(self) -> None:
        named_by_recording: dict[str, set[str]] = {
            "blocked/follower-hangs": {"node 1"},
            "blocked/leader-leaves": {"node 0"},
            "after/cut-follower-stops-writes": set(),
            "flicker/flicker-1": set(),
            "flicker/flicker-5": set(),
            "probed/shared-storage-hangs": set(),
            "traffic/random-302": set(),
        }
        for name, named in named_by_recording.items():
            self.assertEqual(named_to_end(recorded_advice(name)), named, name)

    def test_the_first_message_about_a_replica_that_blocks_its_shards_has_the_remedy(self) -> None:
        (_, alarm), *_ = played("blocked/follower-hangs").messages.received
        self.assertIn("What to do: End the process of node 1:", alarm.body)

    def test_elections_beside_a_slow_disk_point_at_that_disk(self) -> None:
        [(_, alarm)] = played("after/slow-disk-election-churn").messages.received
        self.assertIn("What to do: Check the disk of node 1:", alarm.body)


class RemainingDoubtTests(SynchronousTestCase):
    def test_a_restart_that_leaves_replicas_closed_is_no_success(self) -> None:
        recording = played("after/restart-with-unopened-shards")
        warning = "Node 1 has not opened shards 1, 2 and 3 yet. Do not stop another node until"
        for sample in recording.samples:
            if 40_000 < sample.at_ms < 80_000:
                self.assertIsNone(sample.summary.severity)
                self.assertIn(warning, sample.summary.rest)
        alarm, end = (message for at_ms, message in recording.messages.received if at_ms < 80_000)
        self.assertEqual((alarm.kind, end.kind, end.closes_alert), ("failure", "info", True))
        self.assertIn(warning, end.body)
        self.assertNotIn("Node 1", recording.samples[-1].summary.rest)

    def test_a_partition_without_writes_says_how_old_its_last_report_is(self) -> None:
        cluster = ScriptedCluster(leaders=(1, 2))
        cluster.partition([1, 2], [3])
        cluster.wait(50)
        self.assertNotIn("last report", cluster.said())
        cluster.wait(125)
        self.assertIn("The last report of this is 2 min old, and no writes confirm it.", cluster.said())
        cluster.write(65, 1, 2)
        self.assertNotIn("last report", cluster.said())


class RuleTests(SynchronousTestCase):
    def advice(self, rule: str, count: int) -> tuple[Advice, ...]:
        problems = [
            Problem(rule, key="", node=2 + index, shard=7 + index, from_ms=1_765_000_000_000, position=START)
            for index in range(count)
        ]
        return present_advice(ScriptedCluster(shards=0).folds.cluster, problems, [], (), LostMajorities(0, set()))

    def test_each_rule_gives_sentences_and_commands_that_vizctl_accepts(self) -> None:
        for rule in RULES:
            for count in (1, 2):
                action, check = self.advice(rule.name, count)
                for each in (action, check):
                    self.assertRegex(each.text, re.compile(r"\A[A-Z][^{}\[\]<>|]+\.\Z"), rule.name)
                if check.command:
                    _, name, *arguments = shlex.split(check.command)
                    vizctl.commands[name].make_context(name, arguments)

    def test_a_second_process_is_said_to_be_able_to_hide_a_death(self) -> None:
        danger = "or belong to another cluster."
        self.assertEqual(
            [self.advice("two-processes", count)[0].text for count in (1, 2)],
            [
                f"Find the second process that publishes as node 2. It may need its own number, {danger}",
                f"Find the second processes that publish as nodes 2 and 3. They may need their own numbers, {danger}",
            ],
        )

    def test_the_start_and_the_end_of_a_problem_have_dates_if_they_are_a_day_apart(self) -> None:
        scripted = ScriptedCluster(shards=0)
        from_ms = 1_765_000_000_000 - 2 * DAY_MS
        for to_ms, expected in (
            (from_ms + DAY_MS - 1_000, "from 05:46:40 UTC until 05:46:39 UTC."),
            (from_ms + DAY_MS, "from 2025-12-04 05:46:40 UTC until 2025-12-05 05:46:40 UTC."),
            (None, "from 2025-12-04 05:46:40 UTC until now."),
        ):
            problem = Problem("writes-lost", key="", node=2, shard=7, from_ms=from_ms, to_ms=to_ms, position=START)
            self.assertIn(expected, past_advice(scripted.folds.cluster, "writes-lost", [problem], []).text)

    def test_a_command_shows_the_events_of_the_subjects_around_the_beginning(self) -> None:
        self.assertEqual(
            self.advice("write-pressure", 2)[1],
            Advice(
                "Look at whether the compactions of shards 7 and 8 on nodes 2 and 3 kept up around 05:46:40 UTC.",
                "vizctl history --types lsm,compaction --nodes 2,3 --shards 7,8"
                " --from 2025-12-06T05:46:10Z --to 2025-12-06T05:47:10Z",
            ),
        )


class WatchedClusterTests(SynchronousTestCase):
    def checks(self, rule: str) -> list[str]:
        """Return where to look for the cause while a problem lasts, and after its end."""
        scripted = ScriptedCluster(nodes=0, shards=0)
        scripted.send(marks=[mark(1, STAND_IN + 1, connected=True)])
        cluster = scripted.folds.cluster
        problems = [Problem(rule, key="", node=None, shard=7, from_ms=1_765_000_000_000, position=START)]
        _, present = present_advice(cluster, problems, [], (), LostMajorities(0, set()))
        return [present.text, past_advice(cluster, rule, problems, []).text]

    def test_the_terms_replace_the_votes_that_a_watcher_does_not_see(self) -> None:
        terms = "Look at the terms of shard 7 around 05:46:40 UTC. They rise while elections fail."
        self.assertEqual(self.checks("shard-without-leader"), [terms, terms])

    def test_the_check_for_a_loss_of_data_stays(self) -> None:
        for text in self.checks("two-leaders"):
            self.assertIn("Check whether a replica of shard 7 lost its data", text)
