"""Tests of when a node is back: ``vizd.diagnosis.verdicts.nodes.deaths``, and the rules that read it."""

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster
from vizd.eventlog.marks import PublisherId, PublisherMark


class DeathTests(SynchronousTestCase):
    """db-3 leads no shard."""

    def setUp(self) -> None:
        self.make_cluster()

    def make_cluster(self, *, has_swim: bool = True) -> None:
        names = {1: "db-1", 2: "db-2", 3: "db-3"}
        self.cluster = NotifiedCluster(3, 2, names=names, leaders=[1], has_swim=has_swim)
        self.cluster.wait(70)
        self.died_ms = self.cluster.now_ms

    def confirm(self) -> None:
        for kind, after_s in ("Suspect", 1), ("Confirm", 2):
            self.cluster.wait(after_s)
            self.cluster.report(kind, [3], by=[1, 2])

    def restart(self) -> None:
        self.cluster.close(3)
        self.cluster.start(3)

    def wait_until(self, after_death_s: float) -> None:
        self.cluster.wait(after_death_s - (self.cluster.now_ms - self.died_ms) / 1_000)

    def open_titles(self) -> list[str]:
        return [each.title for each in self.cluster.incidents.open_incidents() if each.headline.ended_ms is None]

    def assertPagedOnce(self, title: str) -> None:
        self.assertEqual(self.cluster.kinds(), ["failure"])
        self.assertIn(title, self.cluster.titles()[0])

    def assertEnds(self) -> None:
        self.cluster.wait(130)
        self.assertIn("ENDED", self.cluster.titles()[-1])


class StartTests(DeathTests):
    def crash_in_each_start(self, until_s: float) -> None:
        while self.cluster.now_ms < self.died_ms + 1_000 * (until_s - 4):
            self.restart()
            self.cluster.apply(4, 1, 2)

    def test_starts_that_fail_page_once_within_30_s(self) -> None:
        self.restart()
        self.cluster.report("Suspect", [3], by=[1, 2])
        self.crash_in_each_start(until_s=10)
        self.cluster.report("Confirm", [3], by=[1, 2])
        self.crash_in_each_start(until_s=29)
        self.assertPagedOnce("db-3 is down: its start fails.")
        self.crash_in_each_start(until_s=150)
        self.assertPagedOnce("db-3 is down: its start fails.")
        self.cluster.report("Alive", [3], by=[3])
        self.assertEnds()

    def test_without_swim_they_page_if_the_shards_write_without_the_node(self) -> None:
        self.make_cluster(has_swim=False)
        self.crash_in_each_start(until_s=29)
        self.assertPagedOnce("db-3 is down: its start fails.")

    def test_a_start_that_hangs_pages_within_60_s_and_blames_no_network(self) -> None:
        self.restart()
        self.confirm()
        self.wait_until(55)
        self.assertEqual(self.cluster.titles(), [])
        self.wait_until(60)
        self.assertPagedOnce("db-3 is down: its start hangs.")
        self.cluster.wait(60)
        [incident] = self.cluster.incidents.open_incidents()
        self.assertEqual(incident.title, "db-3 is down: its start hangs.")
        self.assertNotIn("network", " ".join(advice.text for advice in incident.advice))

    def test_a_death_that_has_paged_goes_on_while_the_start_hangs(self) -> None:
        self.cluster.kill(3)
        self.cluster.wait(100)
        self.cluster.start(3)
        self.cluster.wait(45)
        self.assertEqual(self.open_titles(), ["db-3 died."])
        self.assertIn("A new process of it has connected, and does not work yet.", self.cluster.said())
        self.cluster.wait(45)
        self.assertEqual(self.open_titles(), ["db-3 is down: its start hangs."])
        self.assertPagedOnce("db-3 died.")
        self.cluster.report("Alive", [3], by=[1])
        self.assertEnds()

    def test_no_shard_counts_on_a_start_that_hangs(self) -> None:
        self.restart()
        self.confirm()
        self.cluster.open_shards(3)
        self.cluster.wait(10)
        self.assertEqual(self.cluster.folds.cluster.members.liveness(3), "seen", "alone, it changes no verdict")
        self.cluster.close(2)
        self.cluster.report("Suspect", [2], by=[1])
        self.cluster.wait(1)
        self.assertEqual(self.cluster.reasons(), {"no-majority": 2})

    def test_each_sign_of_work_ends_the_death(self) -> None:
        signs = {
            "its own Swim event": lambda: self.cluster.report("Alive", [3], by=[3]),
            "another node sees it": lambda: self.cluster.report("Alive", [3], by=[2]),
            "writes with its leader": lambda: self.cluster.apply(2, 1, 3),
            "an election": lambda: self.cluster.send(self.cluster.election(3, 0, term=2)),
        }
        for name, show in signs.items():
            self.make_cluster()
            self.restart()
            self.confirm()
            self.cluster.open_shards(3)
            self.wait_until(40)
            show()
            self.cluster.wait(120)
            self.assertEqual(self.cluster.titles(), [], name)

    def test_fsyncs_together_with_the_leader_end_the_death_only_long_after_the_start(self) -> None:
        for seconds, kinds in (10, ["failure"]), (25, []):
            self.make_cluster()
            self.restart()
            self.confirm()
            self.cluster.write(seconds, 1, 2, 3)
            self.wait_until(60)
            self.assertEqual(self.cluster.kinds(), kinds, seconds)

    def start_in_65_s(self) -> None:
        self.restart()
        self.confirm()
        self.cluster.write(62, 1, 2)
        self.cluster.report("Alive", [3], by=[3])
        self.cluster.open_shards(3)

    def reasons_without_node_2(self) -> dict[str, int]:
        self.cluster.kill(2)
        self.cluster.wait(5)
        return self.cluster.reasons()

    def test_the_reports_about_a_slow_start_end_when_its_node_works(self) -> None:
        self.start_in_65_s()
        self.assertEqual(self.cluster.verdicts()[3], "up")
        self.cluster.write(25, 1, 2, 3)
        self.assertFalse(self.cluster.folds.cluster.members[3].missed_by)
        self.assertEqual(self.reasons_without_node_2(), {"majority": 2})

    def test_a_slow_start_that_stores_no_writes_may_be_inside_a_partition(self) -> None:
        self.start_in_65_s()
        self.cluster.wait(100)
        self.assertEqual(self.reasons_without_node_2(), {"majority-unseen": 2})

    def test_a_slow_start_that_reports_the_others_is_partitioned(self) -> None:
        self.start_in_65_s()
        self.cluster.report("Suspect", [1, 2], by=[3])
        self.cluster.write(9, 1, 2)
        self.assertEqual(self.cluster.verdicts(), {1: "up", 2: "up", 3: "partitioned"})

    def test_a_second_process_that_has_connected_for_a_moment_starts_no_restart_loop(self) -> None:
        real = self.cluster.mark(3, connected=True)
        self.restart()
        self.cluster.close(3)
        self.cluster.send(marks=[replace(real, last_seq=7)])
        self.restart()
        self.assertNotIn("restart-loop", self.cluster.rules())

    def test_a_slow_start_after_a_leave_is_quiet(self) -> None:
        self.cluster.leave(3)
        self.cluster.start(3)
        self.confirm()
        self.cluster.wait(200)
        self.assertEqual(self.cluster.titles(), [])

    def test_an_idle_restart_without_swim_is_quiet(self) -> None:
        self.make_cluster(has_swim=False)
        self.restart()
        self.cluster.wait(200)
        self.assertEqual(self.cluster.titles(), [])

    def test_a_start_hangs_after_a_second_death_that_swim_does_not_report(self) -> None:
        self.restart()
        self.confirm()
        self.cluster.report("Alive", [3], by=[3])
        self.cluster.wait(400)
        self.restart()
        self.cluster.wait(60)
        self.assertPagedOnce("db-3 is down: its start hangs.")

    def test_a_node_that_joins_and_lists_the_dead_as_alive_ends_no_death(self) -> None:
        self.restart()
        self.confirm()
        self.cluster.leave(2)
        self.cluster.start(2)
        self.cluster.open_shards(2)
        self.cluster.report("Alive", [1, 2, 3], by=[2])
        self.wait_until(60)
        self.assertPagedOnce("db-3 is down: its start hangs")

    def test_it_survives_a_restart_of_the_daemon(self) -> None:
        self.restart()
        self.confirm()
        self.cluster.restart_daemon(has_log=True)
        self.cluster.reconnect(1, 2, 3)
        self.wait_until(60)
        self.assertPagedOnce("db-3 is down: its start hangs.")


class DuplicateTests(DeathTests):
    TITLE = "The process of db-3 is gone, and a second db-3 has taken its number."

    def take_over(self) -> None:
        """Let the next process of db-3 be refused first."""
        duplicate = PublisherId(3, "db-3", self.cluster.mark(3).publisher.incarnation + 1)
        self.cluster.send(marks=[PublisherMark(duplicate, first_seq=1, last_seq=0, refused=True)])
        self.cluster.wait(6)
        self.died_ms = self.cluster.now_ms
        self.restart()
        self.cluster.open_shards(3)

    def test_a_deploy_that_swim_has_not_noticed_is_not_blamed_for_a_later_partition(self) -> None:
        self.take_over()
        self.cluster.wait(90)
        self.cluster.partition([3], [1, 2])
        self.cluster.wait(30)
        self.assertEqual(self.cluster.titles(), [])

    def test_a_duplicate_that_works_in_its_own_cluster_hides_no_death(self) -> None:
        self.take_over()
        self.cluster.send(self.cluster.applied(3, age_ms=3_000))
        self.cluster.report("Alive", [1, 2, 3], by=[3])
        self.confirm()
        self.cluster.apply(25, 1, 2, 3)
        self.assertPagedOnce(self.TITLE)
        self.cluster.apply(100, 1, 2, 3)
        self.assertEqual(self.open_titles(), [self.TITLE])
        self.cluster.close(3)
        self.cluster.revive(3)
        self.assertEnds()

    def deploy_after_a_confirmed_death(self) -> None:
        """As in NoriKV, the others do not report the return, and no longer probe the node."""
        self.cluster.kill(3)
        self.cluster.start(3)
        self.cluster.report("Alive", [3], by=[3])
        self.cluster.write(70, 1, 2, 3)
        self.cluster.received.clear()
        self.take_over()

    def test_the_alert_about_a_deploy_closes_when_it_stores_writes_with_its_leader(self) -> None:
        self.deploy_after_a_confirmed_death()
        # The log shows the end of the old process a moment after the first fsync of the new one.
        self.cluster.send(self.cluster.event("Wal.Fsync", 3, age_ms=500, owner=0, node=3, ms=1))
        self.cluster.write(10, 1, 2)
        self.cluster.write(8, 1, 2, 3)
        self.cluster.wait(10)
        self.assertPagedOnce(self.TITLE)
        self.cluster.write(3, 1, 2, 3)
        self.assertEnds()

    def test_the_fsyncs_of_a_duplicate_that_has_stored_writes_before_hide_no_death(self) -> None:
        self.deploy_after_a_confirmed_death()
        self.cluster.send(self.cluster.event("Wal.Fsync", 3, age_ms=3_000, owner=0, node=3, ms=1))
        self.cluster.write(90, 1, 2, 3)
        self.assertPagedOnce(self.TITLE)
        self.assertEqual(self.open_titles(), [self.TITLE])

    def test_the_alert_about_a_death_stays_open_when_a_duplicate_takes_the_number(self) -> None:
        self.cluster.send(marks=[PublisherMark(PublisherId(3, "db-3", 2), first_seq=1, last_seq=0, refused=True)])
        self.cluster.kill(3)
        self.cluster.wait(2)
        self.cluster.start(3)
        self.cluster.report("Alive", [3], by=[3])
        self.cluster.wait(200)
        self.assertPagedOnce("db-3 died.")
        self.assertEqual(self.open_titles(), [self.TITLE])

    def test_an_old_process_that_has_woken_up_hides_no_death(self) -> None:
        old = self.cluster.mark(3, last_seq=500)
        self.cluster.restart_daemon(has_log=True)
        self.cluster.reconnect(1, 2)
        self.cluster.revive(3)
        self.cluster.wait(70)
        self.cluster.send(marks=[replace(old, refused=True)])
        self.cluster.wait(6)
        self.cluster.close(3)
        self.cluster.send(marks=[replace(old, connected=True)])
        self.confirm()
        self.cluster.wait(25)
        self.assertPagedOnce(self.TITLE)

    def test_a_deploy_pages_only_if_the_death_is_confirmed(self) -> None:
        self.take_over()
        self.cluster.wait(200)
        self.assertEqual(self.cluster.titles(), [])

    def test_the_alert_about_a_deploy_closes_when_it_is_seen_works_or_is_accepted(self) -> None:
        cluster_calls = ("report", "Alive", [3], [1]), ("apply", 2, 1, 3), ("forget", 3)
        for method, *arguments in cluster_calls:
            self.make_cluster()
            self.take_over()
            self.confirm()
            self.cluster.wait(20)
            self.assertPagedOnce(self.TITLE)
            getattr(self.cluster, method)(*arguments)
            self.assertEnds()

    def test_a_duplicate_that_connects_first_after_a_restart_of_the_daemon_pages_when_the_node_dies(self) -> None:
        real = self.cluster.mark(3, refused=True)
        self.cluster.send(marks=[PublisherMark(PublisherId(3, "db-3", 2), first_seq=1, last_seq=0, refused=True)])
        self.cluster.restart_daemon(has_log=True)
        self.cluster.reconnect(1, 2)
        self.cluster.start(3)
        for _ in range(6):
            self.cluster.send(marks=[real])
            self.cluster.wait(33)
        self.assertEqual(self.cluster.titles(), [])
        self.confirm()
        self.cluster.wait(25)
        self.assertPagedOnce(self.TITLE)
