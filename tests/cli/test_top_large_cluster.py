"""Tests of the screen of ``vizctl top`` with long names, and with more nodes, shards and findings than fit."""

import re
from collections.abc import Collection, Sequence
from typing import Any

import msgspec
from rich.cells import cell_len
from twisted.trial.unittest import SynchronousTestCase

from tests.support.incident_maps import incident, step
from tests.support.top_inputs import NOW_MS, cluster, finding, node_is, shard_is
from vizd.cli.top.model import Model
from vizd.cli.top.screen import View, draw
from vizd.client.messages import Connected, IncidentUpdate, Summary
from vizd.util.time_units import DAY_MS

PODS = [f"norikv-prod-{pod}" for pod in range(30)]
"""Pod 0 is node 1."""
WIDE_NAMES = [f"東京本番ノード{number}" for number in (1, 2, 3)]
CUT_UUIDS = [f"{number}a759159-fb7…3bf3729c61{number}" for number in (1, 2, 3)]


def model_of(labels: Sequence[str], dead: Collection[str] = ()) -> Model:
    model = Model()
    model.process_message(Connected(version="x"), NOW_MS)
    statuses = [
        node_is(node) | {"label": label, "verdict": "dead" if label in dead else "up"}
        for node, label in enumerate(labels, 1)
    ]
    model.update_statuses(cluster(*statuses))
    summarize(model, "All is well.")
    return model


def summarize(model: Model, title: str) -> None:
    model.summary = Summary(severity="critical", title=title, rest="", also="", short="", nodes={"total": 1}, shards={})


def add_finding(model: Model, number: int, **fields: Any) -> None:
    model.process_message(msgspec.structs.replace(finding(number), **fields), NOW_MS)


def lines_of(model: Model, width: int, height: int, **view: Any) -> list[str]:
    return [line.plain for line in draw(model, NOW_MS, width, height, View(**view)).lines]


def names_in(lines: Sequence[str]) -> list[str]:
    """Return the first cell of each row in the table of nodes."""
    return re.findall(r"(\S+) +(?:up|dead|left) ", "\n".join(lines))


def from_heading(lines: Sequence[str], title: str) -> list[str]:
    """Return the lines from the heading of a section on, without the keys."""
    [start] = [index for index, line in enumerate(lines) if line.startswith(title)]
    return list(lines[start:-1])


class ScrollTests(SynchronousTestCase):
    def test_nodes_that_fit_do_not_scroll(self) -> None:
        model = model_of(PODS[:6], dead=PODS[1:3])
        self.assertEqual(lines_of(model, 80, 24, scroll=2), lines_of(model, 80, 24))
        self.assertEqual(from_heading(lines_of(model, 80, 24), "nodes")[0], "nodes (6)")
        self.assertEqual(draw(model, NOW_MS, 80, 24, View()).max_scroll, 0)

    def test_the_list_scrolls_only_until_its_last_node_is_in_view(self) -> None:
        model = model_of(PODS)
        add_finding(model, 1)
        for size in ((80, 24), (160, 24)):
            first_names = names_in(lines_of(model, *size))
            max_scroll = draw(model, NOW_MS, *size, View()).max_scroll
            self.assertEqual(max_scroll, len(PODS) - len(first_names))
            for scroll in (max_scroll, 99):
                self.assertEqual(names_in(lines_of(model, *size, scroll=scroll)), PODS[max_scroll:])

    def test_the_heading_has_the_rows_and_counts_the_hidden_problems(self) -> None:
        model = model_of(PODS, dead=PODS[:10])
        add_finding(model, 1, subject={"node": 30})
        model.update_statuses(cluster(node_is(20) | {"label": PODS[19], "verdict": "left"}))
        for scroll, width, expected in (
            (0, 80, "rows 1-5; 6 hidden nodes have a problem"),
            (25, 80, "rows 26-30; 11 hidden nodes have a problem"),
            (0, 47, "rows 1-5; 6 hidden with a problem"),
            (0, 35, "rows 1-5; ! 6 hidden"),
            (0, 25, "! 6 hidden"),
        ):
            heading, *_ = from_heading(lines_of(model, width, 10, scroll=scroll), "nodes")
            self.assertEqual(heading, f"nodes (30)  {expected}")

    def test_the_heading_names_no_problem_if_only_healthy_nodes_are_hidden(self) -> None:
        lines = lines_of(model_of(PODS, dead=PODS[:2]), 80, 10)
        self.assertEqual(from_heading(lines, "nodes")[0], "nodes (30)  rows 1-5")


class NodeRowTests(SynchronousTestCase):
    def test_a_node_with_a_finding_is_between_the_dead_and_the_healthy_ones(self) -> None:
        model = model_of(PODS, dead=[PODS[9]])
        add_finding(model, 1, subject={"node": 29})
        add_finding(model, 2, subject={"shard": 5})
        self.assertEqual(names_in(lines_of(model, 80, 24))[:4], [PODS[9], PODS[28], PODS[0], PODS[1]])

    def test_a_name_that_is_cut_keeps_its_end(self) -> None:
        model = model_of([f"norikv-prod-eu-{pod}" for pod in range(2)])
        self.assertEqual(names_in(lines_of(model, 47, 24)), ["norikv-…od-eu-0", "norikv-…od-eu-1"])
        self.assertEqual(names_in(lines_of(model, 48, 24)), ["norikv-prod-eu-0", "norikv-prod-eu-1"])

    def test_a_name_that_the_daemon_has_cut_gets_no_second_ellipsis(self) -> None:
        model = model_of(["payments-nor…v-cluster-1", "payments-nor…v-cluster-2#4000000000"])
        for width in range(40, 110):
            self.assertEqual([name.count("…") for name in names_in(lines_of(model, width, 24))], [1, 1], width)

    def test_names_that_a_cut_would_make_equal_end_with_their_numbers(self) -> None:
        model = model_of(["norikv-use1a-primary", "norikv-use1b-primary", "norikv-use1b-standby"])
        self.assertEqual(names_in(lines_of(model, 47, 24)), ["norikv-use1a-#1", "norikv-use1b-#2", "norikv-…standby"])

    def test_columns_stay_aligned_without_unicode(self) -> None:
        model = model_of(["db", "norikv-prod-eu-1"])
        _, _, short, long, *_ = from_heading(lines_of(model, 47, 24, has_unicode=False), "nodes")
        self.assertEqual((long.split()[0], long.index(" up ")), ("norikv...d-eu-1", short.index(" up ")))


class CutTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.model = model_of(PODS[:1])

    def test_the_heading_of_cut_shards_has_their_command_and_no_dots_follow(self) -> None:
        stopped = {"writes": "no", "writes_detail": "It has too few replicas, and needs norikv-prod-2."}
        self.model.update_statuses(cluster(*(shard_is(shard, 1) | stopped for shard in range(1_024))))
        self.assertEqual(
            from_heading(lines_of(self.model, 53, 9), "shards"),
            [
                "shards (1,024)   more: vizctl shards",
                "!! no writes: s0 s1 s2 s3 s4 s5 s6 s7 s8 ... (1,024)",
                "   s0 +1,023: It has too few replicas, and needs",
            ],
        )

    def test_a_section_that_fits_has_no_mark(self) -> None:
        add_finding(self.model, 1, detail="Shard 19 has no leader: its leader was confirmed dead.")
        text = "\n".join(lines_of(self.model, 40, 24))
        self.assertIn("findings (1)\n", text)
        self.assertNotRegex(text, r"more|\.\.\.")

    def test_cut_prose_ends_with_dots_only_where_they_have_room(self) -> None:
        add_finding(self.model, 1, detail="Shard 19 has no leader: its leader norikv-prod-eu-1 was confirmed dead.")
        start = "!!   59 s  Shard 19 has no leader: its leader"
        for width, expected in ((len(start) + 4, f"{start} ..."), (len(start) + 3, start)):
            self.assertEqual(
                from_heading(lines_of(self.model, width, 8), "findings"),
                ["findings (1)   more: vizctl findings", expected],
            )

    def test_the_last_line_has_the_command_if_the_heading_has_no_room(self) -> None:
        for number in range(9):
            add_finding(self.model, number, detail="It is slow.")
        heading, first, last = from_heading(lines_of(self.model, 35, 9), "findings")
        self.assertEqual((heading, first[-11:], last), ("findings (9)", "It is slow.", "   more: vizctl findings"))

    def test_no_dots_follow_a_complete_command(self) -> None:
        advice = [{"text": "If it is gone for good:", "command": "vizctl forget db-2"}, {"text": "Look at its log."}]
        self.model.process_message(IncidentUpdate(**incident(advice=advice)), NOW_MS)
        self.assertEqual(
            from_heading(lines_of(self.model, 80, 6), "what to do"),
            ["what to do   more: vizctl incidents", "- If it is gone for good:", "  $ vizctl forget db-2"],
        )

    def test_a_cut_verdict_gives_a_word_for_its_dots(self) -> None:
        summarize(self.model, "db-1 and db-2 died. 6 shards take no writes.")
        self.assertEqual(lines_of(self.model, 36, 5)[0], "!! db-1 and db-2 died. 6 shards ...")
        self.assertEqual(lines_of(self.model, 47, 5)[0], "!! db-1 and db-2 died. 6 shards take no writes.")


class WrapTests(SynchronousTestCase):
    def assert_keeps_words(self, labels: Sequence[str], **view: Any) -> None:
        """Check at many widths that a sentence is whole in the verdict and in the steps."""
        model = model_of(labels)
        sentence = f"{labels[1]} and {labels[2]} died. 6 shards take no writes."
        summarize(model, sentence)
        model.process_message(IncidentUpdate(**incident(advice=[], steps=[step(sentence)])), NOW_MS)
        for width in range(40, 160):
            lines = lines_of(model, width, 40, **view)
            self.assertLessEqual(max(map(cell_len, lines)), width)
            # The words of the other column can be between those of the sentence.
            words = re.sub(r"\.\.\.|~", "…", " ".join(lines)).split()
            for word in sentence.split():
                self.assertGreaterEqual(words.count(word), 2, (word, width))

    def test_names_with_wide_characters_push_no_word_out_of_a_line(self) -> None:
        self.assert_keeps_words(WIDE_NAMES)

    def test_the_marks_of_a_terminal_without_unicode_push_no_word_out_of_a_line(self) -> None:
        self.assert_keeps_words(CUT_UUIDS, has_unicode=False)

    def test_a_mark_is_short_only_in_a_line_that_would_overflow(self) -> None:
        model = model_of(PODS[:1])
        summarize(model, "a…b: 1 → 2")
        first_lines = [lines_of(model, width, 24, has_unicode=False)[0] for width in (16, 15)]
        self.assertEqual(first_lines, ["!! a...b: 1 -> 2", "!! a~b: 1 > 2"])

    def test_the_second_column_stays_aligned_without_unicode(self) -> None:
        model = model_of(PODS[:1])
        model.process_message(IncidentUpdate(**incident(advice=[{"text": f"Start {CUT_UUIDS[0]}."}])), NOW_MS)
        headings, advice, *_ = from_heading(lines_of(model, 120, 24, has_unicode=False), "what to do")
        self.assertEqual(advice.index("node"), headings.index("nodes"))

    def test_the_leaders_of_all_shards_are_whole_with_wide_characters(self) -> None:
        model = model_of(WIDE_NAMES)
        model.update_statuses(cluster(*(shard_is(shard, 1) for shard in range(9))))
        leaders = re.findall(r"s\d:(\S+)", "\n".join(lines_of(model, 80, 24)))
        self.assertEqual(leaders, WIDE_NAMES[:1] * 9)


class DateTests(SynchronousTestCase):
    def step_lines(self, *after_ms: int, height: int = 24) -> list[str]:
        model = model_of(PODS[:1])
        steps = [step("It happened.", each) for each in after_ms]
        model.process_message(IncidentUpdate(**incident(advice=[], steps=steps)), NOW_MS)
        _, *lines = from_heading(lines_of(model, 80, height), "what happened")
        return [line for line in lines if line.startswith("2")]

    def test_the_first_step_of_each_day_has_its_date_if_the_steps_span_a_day(self) -> None:
        self.assertEqual(
            self.step_lines(0, 1_000, DAY_MS),
            [
                "2023-11-14 22:13:20.1 It happened.",
                "22:13:21.1 It happened.",
                "2023-11-15 22:13:20.1 It happened.",
            ],
        )

    def test_steps_within_a_day_have_no_date_even_after_midnight(self) -> None:
        self.assertEqual(self.step_lines(0, DAY_MS - 100), ["22:13:20.1 It happened.", "22:13:20.0 It happened."])

    def test_a_single_line_of_steps_has_more_than_a_date(self) -> None:
        self.assertEqual(self.step_lines(0, DAY_MS, height=8), ["2023-11-14 22:13:20.1 It happened."])
