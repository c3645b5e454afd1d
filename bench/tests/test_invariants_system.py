"""Short runs of ``bench.invariants``: real clients of all kinds, publishers that are killed, and a log that is trimmed.

``python -m bench.invariants`` runs for any duration. The checks themselves have their own tests beside this module.
The interval of ``position`` messages has no limit here: ``tests.stream`` checks it in simulated time.
"""

import io
import json
import os
from contextlib import redirect_stdout
from typing import Any
from unittest.mock import patch

from twisted.trial.unittest import SynchronousTestCase

from bench.invariants.__main__ import main
from bench.invariants.shared import SHARED_FAULTS
from tests.support.processes.daemon import environment
from tests.support.programs import program


class InvariantTests(SynchronousTestCase):
    """Every client receives the log in order, each event once, or a gap."""

    def check(self, *more: str, budgets: bool = False) -> dict[str, Any]:
        """Run it, and return its report, which must not contain violations."""
        if any(f"--fault={fault}" in more for fault in SHARED_FAULTS):
            program("redis-server")
        options = ["--seconds=5", "--clients=13", "--rate=1200", "--seed=4", "--json", "--forked", *more]
        if not budgets:
            options.append("--no-budgets")
        with patch.dict(os.environ, environment(), clear=True), redirect_stdout(io.StringIO()) as output:
            status = main(options, has_time_limit=False)
        report: dict[str, Any] = json.loads(output.getvalue())
        # ``assertEqual`` would shorten the violations.
        if report["violations"]:
            self.fail("\n".join(report["violations"]))
        self.assertEqual(status, 0)
        return report

    def test_a_daemon_that_is_killed_and_restarted_with_its_directory(self) -> None:
        report = self.check("--fault=killed", "--seconds=10")
        self.assertGreater(report["daemon_kills"], 1)

    def test_a_slow_disk(self) -> None:
        report = self.check("--fault=slow", "--seconds=10")
        self.assertGreater(report["stalled_looks"], 0)
        self.assertGreater(report["clients"][0]["shown"], 0)

    def test_a_disk_that_is_full_at_times(self) -> None:
        report = self.check("--fault=full", "--seconds=10")
        self.assertGreater(report["stalled_looks"], 0)
        self.assertGreater(report["clients"][0]["shown"], 0)

    def test_two_daemons_that_share_a_log_and_are_killed_in_turn(self) -> None:
        report = self.check("--fault=daemons", "--seconds=12")
        self.assertGreaterEqual(report["daemon_kills"], 2, "each of them")

    def test_two_daemons_whose_redis_is_killed(self) -> None:
        report = self.check("--fault=redis", "--seconds=12")
        self.assertGreater(report["stalled_looks"], 0)
        self.assertGreater(report["clients"][0]["shown"], 0)

    def test_two_daemons_that_lose_their_connections_to_redis_in_turn(self) -> None:
        report = self.check("--fault=links", "--seconds=12")
        self.assertGreater(report["stalled_looks"], 0)

    def test_windows_and_gaps_are_the_whole_log_in_order_and_once(self) -> None:
        # Clients come too late only if the retention is less than half of the run. But it must be longer than a
        # stall of a busy machine, or the reference client loses events too.
        report = self.check("--retention-s=5.9", "--seconds=12", budgets=True)
        # All these cases have occurred in the run.
        for kind in report["clients"]:
            # A poller only asks for the past.
            received = kind["past_events"] if kind["kind"] == "polling" else kind["events"]
            self.assertGreater(received, 0, kind)
        self.assertEqual(report["clients"][0]["events"], 14_400)
        without_budget = [kind for kind in report["clients"] if not kind["kind"].startswith("budget")]
        self.assertGreater(sum(kind["reconnects"] for kind in without_budget), 0)
        self.assertGreater(report["publishers"]["kills"], 0)
