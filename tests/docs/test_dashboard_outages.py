"""What the Grafana dashboard shows while the cluster, a daemon or a scrape fails."""

from collections.abc import Mapping, Sequence

from tests.support.grafana import Labels, QueryTestCase, Scraped, expectation, input_series, panel_titled, queries
from vizd.diagnosis.verdicts.status import VERDICTS, WRITES_REASONS

SCRAPE_INTERVAL_S = 15
DEAD = "Nodes dead or unreachable"
MISSING = "Nodes missing or partitioned"
STOPPED = "Shards without writes"
AT_RISK = "Shards at risk"
CRITICAL = "Critical findings"
COUNTS = (DEAD, MISSING, STOPPED, AT_RISK, CRITICAL)
"""The titles of the tiles that count problems."""
ALL_CLEAR = dict.fromkeys(COUNTS, 0)
NOT_KNOWN = dict.fromkeys(COUNTS)


def daemon(
    name: str = "a",
    log: str = "shared",
    nodes: Mapping[str, int] = {"up": 5},
    shards: Mapping[str, int] = {"majority": 24},
    at_risk: int = 0,
    is_stale: bool = False,
) -> Scraped:
    """Return one scrape of a daemon, at the time 0.

    :param nodes: by their verdict.
    :param shards: by their ``writes_reason``.
    """

    def gauge(metric: str, value: int, **labels: str) -> dict[str, str]:
        return input_series(f"norikv_vizd_{metric}", name, labels, str(value))

    reasons = {**WRITES_REASONS, "stale": "unknown"}
    return [
        input_series("up", name, {}, "1"),
        gauge("build_info", 1),
        gauge("log_info", 1, log=log),
        gauge("stale", int(is_stale)),
        gauge("shards_at_risk", at_risk),
        gauge("findings_open", 0, rule="node-dead", severity="critical"),
        *[gauge("nodes", nodes.get(verdict, 0), verdict=verdict) for verdict in (*VERDICTS, "stale")],
        *[gauge("shards", shards.get(reason, 0), writes=writes, reason=reason) for reason, writes in reasons.items()],
    ]


def stale_daemon(name: str = "a", dead: int = 0) -> Scraped:
    return daemon(name, nodes={"stale": 5 - dead, "dead": dead}, shards={"stale": 24}, is_stale=True)


def former_daemon(name: str, up: int = 0) -> Scraped:
    """Return a target that has answered as a daemon before, and has no other series of one now."""
    return [input_series("up", name, {}, str(up)), input_series("norikv_vizd_build_info", name, {}, "1")]


def value_of(title: str, text: str) -> int:
    """Return the value that a tile shows as a text."""
    [mapping] = panel_titled(title)["fieldConfig"]["defaults"]["mappings"]
    [value] = [value for value, result in mapping["options"].items() if result["text"] == text]
    return int(value)


class FirstScreenTests(QueryTestCase):
    def check_tiles(self, scraped: Scraped, data: str, counts: Mapping[str, int | None]) -> None:
        """Assert the text of the tile "Data", and the values of the others. ``None`` is "not known"."""
        by_title = queries()
        expectations = []
        for title, value in {"Data": value_of("Data", data), **counts}.items():
            [query] = by_title[title]
            results = [] if value is None else [({}, value)]
            expectations.append(expectation(query, results, at_s=0))
        [incidents] = by_title["Open incidents"]
        warning = ({"severity": "unknown"}, 1)
        rows = [] if data == "current" else [warning]
        expectations.append(expectation(f"count by (severity) ({incidents})", rows, at_s=0))
        self.check(scraped, expectations, SCRAPE_INTERVAL_S)

    def test_a_healthy_cluster_gets_an_all_clear(self) -> None:
        self.check_tiles(daemon(), "current", ALL_CLEAR)

    def test_an_outage_is_counted(self) -> None:
        outage = daemon(nodes={"up": 3, "dead": 2}, shards={"majority": 18, "no-majority": 5, "no-leader": 1})
        self.check_tiles(outage, "current", ALL_CLEAR | {DEAD: 2, STOPPED: 6})

    def test_an_outage_without_proof_is_not_shown_as_no_deaths_and_no_stops(self) -> None:
        frozen = daemon(nodes={"up": 3, "not-reporting": 2}, shards={"majority": 18, "leader-unseen": 6}, at_risk=6)
        self.check_tiles(frozen, "current", ALL_CLEAR | {DEAD: None, MISSING: 2, STOPPED: None, AT_RISK: 6})

    def test_a_planned_stop_is_neither_an_outage_nor_an_all_clear(self) -> None:
        stopped = daemon(nodes={"left": 5}, shards={"left": 24})
        self.check_tiles(stopped, "current", ALL_CLEAR | {STOPPED: value_of(STOPPED, "planned stop")})

    def test_without_a_shard_that_takes_writes_the_stops_are_not_known(self) -> None:
        self.check_tiles(daemon(shards={"not-open": 24}), "current", ALL_CLEAR | {STOPPED: None})

    def test_a_daemon_without_nodes_gives_no_all_clear(self) -> None:
        self.check_tiles(daemon(nodes={}, shards={}), "no nodes", NOT_KNOWN)

    def test_a_stale_daemon_gives_no_all_clear(self) -> None:
        self.check_tiles(stale_daemon(), "stale", NOT_KNOWN)

    def test_a_stale_daemon_keeps_its_last_problems(self) -> None:
        self.check_tiles(stale_daemon(dead=2), "stale", NOT_KNOWN | {DEAD: 2})

    def test_a_daemon_that_does_not_answer_gives_no_all_clear(self) -> None:
        self.check_tiles(former_daemon("a"), "no answer", NOT_KNOWN)

    def test_another_program_at_its_address_gives_no_all_clear(self) -> None:
        self.check_tiles(former_daemon("a", up=1), "no answer", NOT_KNOWN)

    def test_without_a_target_there_is_no_all_clear(self) -> None:
        self.check_tiles([], "no data", NOT_KNOWN)

    def test_a_healthy_cluster_gives_no_all_clear_for_one_whose_daemon_is_down(self) -> None:
        self.check_tiles([*daemon("a"), *former_daemon("b")], "no answer", NOT_KNOWN)

    def test_an_outage_is_counted_while_another_daemon_is_down(self) -> None:
        outage = daemon("a", nodes={"up": 3, "dead": 2})
        self.check_tiles([*outage, *former_daemon("b")], "no answer", NOT_KNOWN | {DEAD: 2})

    def test_a_stale_daemon_does_not_count_beside_a_current_one_with_the_same_log(self) -> None:
        for stale, current in ("ab", "ba"):
            scraped = [*stale_daemon(stale, dead=2), *daemon(current, nodes={"up": 4, "dead": 1})]
            self.check_tiles(scraped, "stale", NOT_KNOWN | {DEAD: 1})


def scraped_each_minute(name: str, answers: int, failures: int = 0, *, is_removed: bool = False) -> Scraped:
    """Return a healthy daemon that answers for some minutes, and then fails for some. Then nothing is scraped."""
    ending = " stale" if failures or is_removed else ""
    up, *own = daemon(name)
    up_values = f"1x{answers}" + " 0" * failures + " stale" * is_removed
    return [up | {"values": up_values}, *(each | {"values": f"{each['values']}x{answers}{ending}"} for each in own)]


class DataAgeTests(QueryTestCase):
    def check_data(self, scraped: Scraped, texts: Mapping[int, str], range_s: int = 3_600) -> None:
        """Assert the text of the tile "Data" at some seconds."""
        [query] = queries(range_s=range_s)["Data"]
        expectations = [expectation(query, [({}, value_of("Data", text))], at_s) for at_s, text in texts.items()]
        self.check(scraped, expectations, interval_s=60)

    def test_data_is_not_current_for_long_after_the_scrapes_have_stopped(self) -> None:
        self.check_data(scraped_each_minute("a", answers=1), {180: "current", 240: "outdated", 420: "no data"})

    def test_one_daemon_without_scrapes_is_enough(self) -> None:
        self.check_data([*scraped_each_minute("a", answers=5), *scraped_each_minute("b", answers=1)], {300: "outdated"})

    def test_a_daemon_that_has_not_answered_in_the_whole_time_range_counts(self) -> None:
        scraped = [*scraped_each_minute("a", answers=91), *scraped_each_minute("b", answers=1, failures=90)]
        self.check_data(scraped, {91 * 60: "no answer"})

    def test_a_daemon_counts_after_more_than_a_day_if_it_has_answered_in_the_time_range(self) -> None:
        failing = scraped_each_minute("b", answers=1, failures=25 * 60)
        self.check_data(failing, {25 * 3_600: "no answer"}, range_s=2 * 86_400)

    def test_a_removed_target_drops_out(self) -> None:
        scraped = [*scraped_each_minute("a", answers=5), *scraped_each_minute("b", answers=1, is_removed=True)]
        self.check_data(scraped, {120: "current", 300: "current"})

    def test_a_target_that_has_never_been_a_daemon_does_not_count(self) -> None:
        self.check_data([*daemon("a"), input_series("up", "other", {}, "0")], {0: "current"})


def running(last_scrape: int, name: str = "a", first_scrape: int = 0) -> Scraped:
    """Return the series that say that a daemon has the shared log, and is not stale. The scrapes are numbered."""
    before = "_ " * first_scrape
    repetitions = last_scrape - first_scrape
    return [
        input_series("norikv_vizd_log_info", name, {"log": "shared"}, f"{before}1x{repetitions} stale"),
        input_series("norikv_vizd_stale", name, {}, f"{before}0x{repetitions} stale"),
    ]


NODE = {"node": "one", "number": "1"}
RISES, FALLS = "2x5 9 2x13", "9x5 2 9x13"
"""Twenty scrapes of a gauge, of which only one has a problem."""
BRIEF_PROBLEMS = [
    ("Nodes by verdict", 0, "nodes", {"verdict": "dead"}, RISES),
    ("Nodes by verdict", 1, "nodes", {"verdict": "up"}, FALLS),
    ("Shards by writes", 0, "shards", {"writes": "no", "reason": "no-leader"}, RISES),
    ("Shards by writes", 1, "shards_at_risk", {}, RISES),
    ("Shards by writes", 2, "shards", {"writes": "unknown", "reason": "electing"}, RISES),
    ("Shards by writes", 3, "shards", {"writes": "yes", "reason": "majority"}, FALLS),
    ("Open findings", 0, "findings_open", {"rule": "node-dead", "severity": "critical"}, RISES),
    ("Open findings", 1, "findings_open", {"rule": "node-lossy", "severity": "warning"}, RISES),
    ("Shards with unknown writes, by reason", 0, "shards", {"writes": "unknown", "reason": "stalled"}, RISES),
    ("Fsync time (p99), by node", 0, "node_fsync_seconds", NODE | {"rank": "0.99"}, RISES),
    ("Disk probe time, by node", 0, "node_disk_probe_seconds", NODE, RISES),
    ("Free disk space, by node", 0, "node_disk_free_bytes", NODE, FALLS),
    ("Requests, by outcome", 0, "node_requests_per_second", NODE | {"status": "error"}, RISES),
    ("Requests, by outcome", 1, "node_operations_per_second", NODE | {"status": "unanswered"}, RISES),
    ("Requests, by outcome", 2, "node_requests_per_second", NODE | {"status": "success"}, FALLS),
    (
        "Failed or unanswered writes, by node",
        0,
        "node_operations_per_second",
        NODE | {"operation": "write", "status": "error"},
        RISES,
    ),
    ("Mean request time, by node", 0, "node_request_mean_seconds", NODE, RISES),
]
"""The title of a plot, the index of one of its queries, and the metric, the labels and the values that it reads."""


class StepTests(QueryTestCase):
    def check_bars(self, scraped: Scraped, query: str, labels: Labels, step_s: int, bars: Sequence[int]) -> None:
        """Assert the values of a series in consecutive steps. The first one ends a step after the first scrape."""
        # As in a real Prometheus, the scrapes are not exactly at the ends of steps.
        first_end_s = step_s + 1
        expectations = [
            expectation(query, [(labels, value)] if value else [], at_s=first_end_s + index * step_s)
            for index, value in enumerate(bars)
        ]
        self.check(scraped, expectations, SCRAPE_INTERVAL_S)

    def check_failed_heartbeats(self, counter: str, bars: Sequence[int], step_s: int = SCRAPE_INTERVAL_S) -> None:
        failed = {"result": "failed"}
        [query] = queries(step_s)["Heartbeats"]
        self.check_bars(
            [input_series("norikv_vizd_heartbeats_total", "a", failed, counter)], query, failed, step_s, bars
        )

    def test_a_long_step_shows_a_problem_of_one_scrape(self) -> None:
        by_title = queries(step_s=300)
        scraped, expectations = [], []
        for number, (title, index, metric, labels, values) in enumerate(BRIEF_PROBLEMS):
            # Each case has its own daemon, so that one run of promtool checks all of them.
            name = f"daemon-{number}"
            scraped += running(last_scrape=20, name=name)
            scraped.append(input_series(f"norikv_vizd_{metric}", name, labels, values))
            # Two of the queries subtract or divide by one of these.
            for other, other_labels, value in (("shards_at_risk", {}, 0), ("node_disk_size_bytes", NODE, 1)):
                if other != metric:
                    scraped.append(input_series(f"norikv_vizd_{other}", name, other_labels, f"{value}x20"))
            query = by_title[title][index].replace('instance=~".*"', f'instance="{name}"')
            worst = 9 if values == RISES else 2
            expectations.append(expectation(f"sum({query})", [({}, worst)], at_s=301))
        self.check(scraped, expectations, SCRAPE_INTERVAL_S)

    def test_a_long_step_shows_what_only_one_daemon_of_a_log_has_seen(self) -> None:
        dead, node = {"verdict": "dead"}, {"node": "one"}
        scraped = [
            *running(last_scrape=18, name="a"),
            input_series("norikv_vizd_nodes", "a", dead, "0x5 2 0x11 stale"),
            input_series("norikv_vizd_events_lost_total", "a", node, "0x5 84x12 stale"),
            *running(first_scrape=15, last_scrape=20, name="b"),
            input_series("norikv_vizd_nodes", "b", dead, "_x15 0x5"),
            input_series("norikv_vizd_events_lost_total", "b", node, "_x15 0x5"),
        ]
        by_title = queries(step_s=300)
        self.check_bars(scraped, by_title["Nodes by verdict"][0], dead, step_s=300, bars=[2])
        self.check_bars(scraped, by_title["Events lost, by node"][0], node, step_s=300, bars=[84])

    def test_a_step_between_two_scrapes_has_the_last_value(self) -> None:
        up = {"verdict": "up"}
        scraped = [*running(last_scrape=1), input_series("norikv_vizd_nodes", "a", up, "5 3")]
        _, query = queries(step_s=5)["Nodes by verdict"]
        self.check_bars(scraped, query, up, step_s=5, bars=[5, 5, 3, 3])

    def test_a_long_step_shows_a_loss_just_before_the_daemon_stops(self) -> None:
        node = {"node": "one"}
        scraped = [*running(last_scrape=3), input_series("norikv_vizd_events_lost_total", "a", node, "0 0 0 84 stale")]
        [query] = queries(step_s=300)["Events lost, by node"]
        self.check_bars(scraped, query, node, step_s=300, bars=[84, 0])

    def test_a_rare_event_is_in_exactly_one_bar(self) -> None:
        self.check_failed_heartbeats("7 7 8 8 8 11 11", bars=[0, 1, 0, 0, 3, 0])

    def test_a_long_step_has_the_sum_of_its_events(self) -> None:
        self.check_failed_heartbeats("7 7 8 8 9 9 9 9 12", bars=[2, 3], step_s=60)

    def test_the_first_value_of_a_new_counter_is_shown(self) -> None:
        self.check_failed_heartbeats("_ _ 2 2", bars=[0, 2, 0])

    def test_a_restart_of_the_daemon_shows_only_the_new_events(self) -> None:
        self.check_failed_heartbeats("7 7 stale 2 2", bars=[0, 0, 2, 0])

    def test_failed_scrapes_do_not_repeat_earlier_events(self) -> None:
        self.check_failed_heartbeats("7 7 stale _ _ 8", bars=[0, 0, 0, 0, 1])

    def test_a_counter_that_returns_long_after_a_restart_begins_at_0(self) -> None:
        # A reason has no series until its first refusal.
        reason = {"reason": "host"}
        refusals = input_series("norikv_vizd_refusals_total", "a", reason, "3 3 stale _ _ 3 3")
        [query] = queries()["Refusals, by reason"]
        self.check_bars([*running(last_scrape=6), refusals], query, reason, SCRAPE_INTERVAL_S, bars=[0, 0, 0, 0, 3, 0])
