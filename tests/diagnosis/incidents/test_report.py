"""Tests of ``vizd.diagnosis.incidents.text.report`` and ``vizd.diagnosis.incidents.tracking.observation``."""

from dataclasses import replace

import msgspec
from markdown_it import MarkdownIt
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import window_event
from tests.support.folds.logged_cluster import LoggedCluster
from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.folds.windows import mark
from tests.support.sim.recordings import played
from tests.support.web.served_log import serve_file, serve_log
from vizd.diagnosis.incidents.incident import Advice, Impact
from vizd.diagnosis.incidents.text.report import report
from vizd.eventlog.marks import INTERRUPTED

HOSTILE = (
    "@channel",
    "<b>x</b>",
    "a|b",
    "a\n# b",
    "`x` *y*",
    "[a](http://b)",
    "www.example.org",
    "a._b_.c",
    "a:smile:b",
    '"<b>x</b>"',
)


def only_report(cluster: LoggedCluster) -> str:
    incidents = cluster.folds.incidents
    [found] = [each for each in incidents.between(None, None) if each.cause == "node-dead"]
    return report(incidents.get(found.id))


class ReportTests(SynchronousTestCase):
    def test_a_real_outage_has_its_summary_impact_steps_changes_and_advice(self) -> None:
        [incident] = played("norikv/two-killed").incidents.between(None, None)
        text = report(incident)
        # The clients of this recording could not write for 37.7 s.
        self.assertTrue(text.startswith("# Nodes 1 and 3 died.\n\n6 shards took no writes for up to 40 s.\n"), text)
        for line in (
            "- Ended: 2025-12-06 05:48:06.2 UTC, after 1 min",
            "- 6 shards took no writes for up to 39.8 s.",
            "- Shards involved: 0, 1, 2, 3, 4 and 5.",
            "| 2025-12-06 05:47:12.9 | 6.9 s | Swim confirmed node 1 as dead. |",
            "- elections: 0 → 4 a minute",
            "- Look at the logs of nodes 1 and 3 around 05:47:06 UTC.",
            "- nodes 1, 2 and 3: not reported",
            "| 2025-12-06 05:47:06.0 | 2025-12-06 05:47:41.0 | Node 1 had closed its stream. |",
        ):
            self.assertIn(line, text.splitlines())

    def test_all_of_many_nodes_are_named(self) -> None:
        cluster = ScriptedCluster(19, 1)
        cluster.kill(*range(11, 20))
        first_eight = ", ".join(f"node {node}" for node in range(11, 19))
        self.assertIn(f"- Nodes involved: {first_eight} and node 19.", report(cluster.one()))

    def test_quoted_words_are_not_written_as_code(self) -> None:
        cluster = ScriptedCluster()
        cluster.kill(2)
        sentences = 'See "Writes stop although a majority is up". They are answered with "not leader", or "no".'
        text = report(replace(cluster.one(), advice=(Advice(sentences),)))
        self.assertIn(f"- {sentences}", text.splitlines())

    def test_long_times_have_hours_and_days(self) -> None:
        cluster = ScriptedCluster()
        for _ in range(15):
            cluster.send(marks=[cluster.mark(2, skew_ms=4_748_510_000)])
            cluster.wait(1)
        text = report(replace(cluster.one(), impact=Impact(shards=1, no_writes_ms=93_740_600)))
        self.assertIn("54 d 23 h ahead", text)
        self.assertIn("1 shard took no writes for 1 d 2 h.", text)

    def long_outage(self, history_ms: int) -> LoggedCluster:
        """Node 2 is dead for five minutes and returns with a new version. Meanwhile the daemon misses events."""
        cluster = LoggedCluster(history_ms)
        cluster.happen([], *(msgspec.structs.replace(mark(node, connected=True), version="1.0") for node in (1, 2, 3)))
        cluster.wait(20)
        cluster.kill(2)
        cluster.wait(10)
        cluster.happen([], *(mark(node, connected=False, end=INTERRUPTED) for node in (1, 3)))
        cluster.wait(3)
        cluster.happen([], mark(1, connected=True, lost=7), mark(3, connected=True))
        cluster.wait(300)
        self.assertRegex(only_report(cluster), r"\| [\d :.-]+ \|  \| Node 2 had closed its stream")
        self.assertRegex(only_report(cluster), r"\n- .* `vizctl forget [^`]+`\n")
        cluster.happen(
            [window_event("Swim.Alive", node=2)], msgspec.structs.replace(mark(2, 2, connected=True), version="1.1")
        )
        cluster.wait(45)
        return cluster

    def test_it_has_versions_and_missing_events_whatever_the_length_of_the_history(self) -> None:
        text = only_report(self.long_outage(60_000))
        self.assertIn("- nodes 1 and 3: `1.0`\n- node 2: `1.0`, then `1.1`\n", text)
        self.assertIn("| The daemon was stopped, or had ended the streams of nodes 1 and 3. |", text)
        self.assertIn("| 7 events of node 1 had been lost. |", text)
        self.assertEqual(text, only_report(self.long_outage(3_600_000)))

    def test_it_lists_the_loss_that_has_opened_the_incident_and_no_other_gap_that_ends_there(self) -> None:
        cluster = ScriptedCluster()
        cluster.close(2, end=INTERRUPTED)
        cluster.wait(1)
        cluster.send(marks=[cluster.mark(2, connected=True, lost=17)])
        for wait_s in (1, 120):
            cluster.wait(wait_s)
            incident = cluster.incidents.get(cluster.one().id)
            rows = report(incident).partition("| events are missing because |")[2].split("\n\n")[0].splitlines()[2:]
            self.assertEqual([row.split("|")[3] for row in rows], [" 17 events of node 2 had been lost. "])
        self.assertFalse(incident.open)

    def test_an_unknown_end_of_a_stream_is_no_loss_of_events(self) -> None:
        cluster = LoggedCluster()
        cluster.connect(1, 2, 3)
        cluster.kill(2)
        cluster.happen([], mark(3, connected=False, end="evicted"))
        cluster.wait(1)
        self.assertIn("| Node 3 had no stream. |", only_report(cluster))

    def test_it_does_not_change_after_the_end(self) -> None:
        cluster = self.long_outage(3_600_000)
        text = only_report(cluster)
        cluster.happen([], msgspec.structs.replace(mark(1, 2, connected=True, name="other"), version="2.0"))
        cluster.wait(5)
        self.assertEqual(only_report(cluster), text)

    def test_the_file_of_an_incident_has_the_same_report_even_if_it_closes_minutes_after_its_end(self) -> None:
        cluster = LoggedCluster(incident_end_ms=120_000)
        cluster.connect(1, 2)
        cluster.kill(2)
        cluster.wait(5)
        cluster.restart(2)
        cluster.wait(140)
        [incident] = cluster.folds.incidents.between(None, None)
        served = serve_log(cluster.log, cluster.folds)
        opened = serve_file(served.get(f"/api/incidents/{incident.id}/file").body)
        self.assertEqual(opened.get(f"/api/incidents/{incident.id}/report").body.decode(), report(incident))

    def test_names_and_versions_stay_text(self) -> None:
        def parsed(name: str) -> list[tuple[str, str]]:
            cluster = LoggedCluster()
            cluster.happen(
                [], mark(1, connected=True), msgspec.structs.replace(mark(2, connected=True, name=name), version=name)
            )
            cluster.happen([window_event("Swim.Confirm", node=2)], mark(2, connected=False, name=name))
            cluster.wait(3)
            blocks = MarkdownIt("commonmark").enable(["table", "strikethrough"]).parse(only_report(cluster))
            return [(each.type, each.content) for block in blocks for each in (block, *(block.children or ()))]

        def structure(tokens: list[tuple[str, str]]) -> list[str]:
            return [kind for kind, _ in tokens if kind not in ("text", "code_inline")]

        for name in HOSTILE:
            tokens = parsed(name)
            self.assertEqual(structure(tokens), structure(parsed("db")), name)
            self.assertNotRegex(" ".join(text for kind, text in tokens if kind == "text"), r"[@<*_`]|www|:\w+:[a-z]")
        self.assertIn(("code_inline", "<b>x</b>"), parsed("<b>x</b>"))
