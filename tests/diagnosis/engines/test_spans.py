"""``/api/storage``: how spans end, the bounds of an answer, and the past."""

from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.engine_cluster import EngineCluster
from tests.support.folds.restored import Keyframes
from tests.support.web.served_log import serve_log
from vizd.diagnosis.engines.span_history import SpanHistory
from vizd.diagnosis.verdicts.storage.spans import Spans
from vizd.state.codec import KeyframeCodec


class EngineTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = EngineCluster()

    def durations(self) -> list[int | None]:
        return [span["to_ms"] and span["to_ms"] - span["from_ms"] for span in self.cluster.spans()]


class EndTests(EngineTests):
    def test_a_flush_runs_then_fails_and_a_late_end_corrects_that(self) -> None:
        self.cluster.start_flush()
        self.cluster.talk(29)
        self.assertEqual((self.cluster.ends(), self.durations()), (["running"], [None]))
        self.cluster.talk(4)
        self.assertEqual((self.cluster.ends(), self.durations()), (["failed"], [None]))
        self.cluster.complete_flush()
        self.assertEqual((self.cluster.ends(), self.durations()), (["done"], [33_050]))

    def test_later_flushes_do_not_hide_one_that_failed(self) -> None:
        self.cluster.start_flush()
        for _ in range(8):
            self.cluster.talk(5)
            self.cluster.start_flush()
            self.cluster.complete_flush()
        self.assertEqual(self.cluster.ends(), ["failed"] + ["done"] * 8)

    def test_overlapping_flushes_are_told_apart_by_their_entries(self) -> None:
        self.cluster.start_flush(writes=5)
        self.cluster.start_flush(writes=9)
        self.cluster.complete_flush(entries=5)
        self.cluster.complete_flush(entries=8)
        self.assertEqual([span["entries"] for span in self.cluster.spans()], [5, 8])

    def test_a_restart_ends_a_span_when_the_process_was_last_heard(self) -> None:
        self.cluster.start_flush()
        heard_ms = self.cluster.now_ms
        self.cluster.close(1)
        self.cluster.wait(70)
        self.assertEqual(self.cluster.ends(), ["lost"])
        self.cluster.start(1)
        [span] = self.cluster.spans()
        self.assertEqual((span["end"], span["to_ms"], span["until_ms"]), ("restarted", None, heard_ms))

    def test_the_span_of_a_dead_node_has_stopped(self) -> None:
        self.cluster.engine("Compaction.Start", level=1)
        self.cluster.kill(1)
        self.cluster.wait(2)
        self.assertEqual(self.cluster.ends(), ["stopped"])

    def test_a_compaction_that_starts_again_has_failed_unless_events_were_lost(self) -> None:
        for lost in (0, 1, 0):
            self.cluster.engine("Compaction.Start", level=1)
            self.cluster.talk(2, lost=lost)
        self.assertEqual(self.cluster.ends(), ["failed", "lost", "running"])

    def test_an_end_without_a_start_says_so(self) -> None:
        self.cluster.complete_flush()
        self.assertEqual((self.cluster.spans()[0]["start_unknown"], self.durations()), (True, [0]))

    def test_a_stall_lasts_until_its_last_report(self) -> None:
        for files, pause_s in ((14, 2), (15, 2), (14, 8), (13, 1)):
            self.cluster.engine("Lsm.L0Stall", file_count=files, threshold=12)
            self.cluster.talk(pause_s)
        found = [(span["end"], span["reason"], span["max_file_count"]) for span in self.cluster.spans()]
        self.assertEqual(found, [("done", "L0Files", 15), ("running", "Memory", 13)])
        self.assertEqual(self.durations(), [4_100, 0])

    def test_times_are_by_the_clock_of_the_daemon(self) -> None:
        cluster = self.cluster
        from_ms = cluster.now_ms
        for kind in ("Compaction.Start", "Compaction.Finish"):
            cluster.send(cluster.event(kind, 1, -600_000, owner=0, node=1), skew_ms=600_000)
        self.assertEqual((cluster.spans()[0]["from_ms"], self.durations()), (from_ms, [50]))


class BoundTests(EngineTests):
    def flush(self, durations_s: list[int]) -> None:
        for seconds in durations_s:
            self.cluster.start_flush()
            self.cluster.talk(seconds)
            self.cluster.complete_flush()

    def test_the_shortest_spans_are_merged_and_still_counted(self) -> None:
        self.flush([0, 0, 9, 0, 0, 20, 0, 0])
        self.cluster.engine("Compaction.Start", level=0)
        whole, cut = (self.cluster.served().json(f"/api/storage?limit={limit}") for limit in (9, 2))
        self.assertEqual(whole["merged"], [])
        self.assertEqual(cut["spans"], [whole["spans"][5], whole["spans"][8]])
        self.assertEqual(sum(group["count"] for group in cut["merged"]), 7)
        self.assertIn(whole["spans"][2], [group["longest"] for group in cut["merged"]])
        self.assertEqual(cut["totals"], whole["totals"])

    def test_an_answer_says_what_the_history_has_dropped(self) -> None:
        self.patch(SpanHistory, "CHUNK_SPANS", 4)
        self.patch(SpanHistory, "MAX_BYTES", 600)
        self.flush([1] * 30)
        answer = self.cluster.served().json("/api/storage")
        self.assertTrue(answer["truncated"])
        self.assertLess(answer["complete_from_ms"], answer["spans"][0]["to_ms"])
        self.assertNotIn("truncated", self.cluster.served().json(f"/api/storage?from={answer['complete_from_ms']}"))

    def test_the_open_spans_of_an_engine_are_limited(self) -> None:
        for _ in range(Spans.MAX_PER_ENGINE + 1):
            self.cluster.start_flush()
        self.assertEqual(self.cluster.ends(), ["lost"] + ["running"] * Spans.MAX_PER_ENGINE)

    def test_filters_select_nodes_shards_and_times(self) -> None:
        self.flush([3])
        now_ms = self.cluster.now_ms
        within = f"from={now_ms - 2_000}&to={now_ms - 1_000}"
        queries = (
            "nodes=1&shards=0&kinds=flush,roll",
            within,
            "kinds=stall",
            "nodes=2",
            "shards=1",
            f"to={now_ms - 3_120}",
            f"from={now_ms}",
        )
        self.assertEqual([len(self.cluster.spans(query)) for query in queries], [1, 1, 0, 0, 0, 0, 0])


class PastTests(EngineTests):
    def test_answers_stay_the_same_later_after_a_restart_and_in_a_file(self) -> None:
        self.patch(SpanHistory, "CHUNK_SPANS", 3)
        cluster = self.cluster
        answers = {}
        for step in (
            cluster.start_flush,
            lambda: cluster.engine("Lsm.L0Stall", file_count=13, threshold=12),
            lambda: cluster.engine("Lsm.L0Stall", file_count=14, threshold=12),
            lambda: cluster.engine("Compaction.Start", level=0),
            lambda: cluster.write(30, 1, 2, 3),
            cluster.complete_flush,
            lambda: cluster.kill(1, 2),
            lambda: cluster.start(1, 2),
            cluster.start_flush,
        ):
            step()
            at_ms = cluster.now_ms
            targets = [f"/api/storage?at={at_ms}", f"/api/storage/heat?to={at_ms - 1_000}"]
            answers[at_ms] = {target: cluster.served().json(target) for target in targets}
            cluster.wait(2)
        later, restarted = cluster.served(), cluster.restarted()
        for at_ms, by_target in answers.items():
            for served in (later, restarted, cluster.exported(to_ms=at_ms)):
                for target, answer in by_target.items():
                    self.assertEqual(served.json(target) | {"outside": 0}, answer | {"outside": 0}, target)

    def test_a_file_has_a_span_that_began_before_it_and_ended_after_it(self) -> None:
        cluster = self.cluster
        from_ms = cluster.now_ms
        cluster.engine("Compaction.Start", level=0)
        cluster.write(40, 1, 2, 3)
        cluster.engine("Compaction.Finish", level=0)
        [span] = cluster.exported(from_ms=from_ms + 5_000, to_ms=from_ms + 10_000).json("/api/storage")["spans"]
        self.assertEqual((span["from_ms"], span["to_ms"], span["end"]), (from_ms, None, "running"))

    def test_after_an_upgrade_answers_say_that_the_earlier_time_is_missing(self) -> None:
        keyframes = Keyframes()
        keyframes.draw(self.cluster.log.head, self.cluster.folds)
        keyframes.make_all()
        del keyframes.all[0].parts["storage"]
        served = serve_log(self.cluster.log, keyframes.restored()[0])
        for target in ("/api/storage", "/api/storage/heat"):
            self.assertEqual(served.json(target)["complete_from_ms"], self.cluster.now_ms)

    def test_a_compaction_from_the_keyframe_of_an_older_release_keeps_running(self) -> None:
        folds = self.cluster.folds
        codec = KeyframeCodec[Any](2, Any)
        contents = list(codec.decode_pieces(folds.insight.keyframe()))
        for name, levels in (("running", {0: self.cluster.now_ms, 1: self.cluster.now_ms}), ("failing", [1])):
            contents.append(["memory", "stall-without-compaction", name, [[[1, 0], levels]]])
        keyframes = Keyframes()
        keyframes.draw(self.cluster.log.head, folds)
        keyframes.make_all()
        keyframes.all[0].parts["insight"] = list(codec.encode_contents(contents))
        restored, _ = keyframes.restored()
        found = [(each.span.engine, each.span.level, each.follows_unfinished) for each in restored.cluster.spans]
        self.assertEqual(found, [((1, 0), 0, False), ((1, 0), 1, True)])
