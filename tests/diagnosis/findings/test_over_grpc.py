"""Problems in the publishing of nodes, over real gRPC streams: ``/api/insight`` shows when they start and end.

The scenarios run faster than in other tests, and the thresholds are lower, so that the tests are short.
"""

import http.client
import json
import logging
import time
from contextlib import closing
from dataclasses import replace
from typing import Any

from twisted.internet import reactor
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import TestCase

from tests.support.sim.daemon import troubled_node
from tests.support.sim.fast_cluster import FastCluster
from vizd.config.reading import read_config
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.ingest import publish, second_process
from vizd.service import Vizd
from vizd.sim.runner import SimulationRunner

PATIENCE_S = 20.0
"""How long a test waits for a finding to open, and again for it to close."""
SILENT_AFTER_S = 0.5
"""Replaces the 5 s after which the daemon takes a stream as silent."""


class PublishingTests(TestCase):
    timeout = 3 * PATIENCE_S

    def setUp(self) -> None:
        self.patch(publish, "SILENT_AFTER_S", SILENT_AFTER_S)
        # Without a handler, the warnings of the simulated nodes would be printed.
        handler = logging.NullHandler()
        logging.getLogger("vizd.sim").addHandler(handler)
        self.addCleanup(logging.getLogger("vizd.sim").removeHandler, handler)

    def start_daemon(self, thresholds: Thresholds) -> Vizd:
        config = read_config({"port": "0", "grpc-port": "0", "interface": "127.0.0.1"}, {})
        daemon = Vizd(replace(config, insight_config=thresholds), reactor)
        daemon.startService()
        self.addCleanup(daemon.stopService)
        return daemon

    async def run_scenario(self, scenario: str, rule: str, times: int, rate: int = 100, **limits: int) -> None:
        """Run a scenario until the first finding of a rule has opened and closed.

        :param times: how many times faster than usual the scenario runs.
        :param rate: the events per second of simulated time.
        :param limits: the thresholds of the rule.
        """
        node = troubled_node(scenario, rate, FastCluster.SEED)
        subject = {"node": node, "name": f"node-{node}"}
        daemon = self.start_daemon(Thresholds({rule: limits}))
        runner = SimulationRunner(FastCluster(scenario, times, rate), f"127.0.0.1:{daemon.grpc_port}")
        runner.start()
        self.addCleanup(deferToThread, runner.stop, 0)
        opened = await deferToThread(self.wait_for, daemon.http_port, rule=rule, subject=subject, open=True)
        self.assertTrue(opened["positions"])
        closed = await deferToThread(self.wait_for, daemon.http_port, id=opened["id"], open=False)
        self.assertEqual((closed["rule"], closed["subject"]), (rule, subject))
        self.assertGreaterEqual(closed["last_ms"], opened["last_ms"])
        self.assertFalse(any(account.fenced for account in runner.accounting.nodes))

    def wait_for(self, port: int, **fields: Any) -> dict[str, Any]:
        """Wait for a finding with these fields, and return it."""
        give_up_s = time.monotonic() + PATIENCE_S
        while time.monotonic() < give_up_s:
            findings = self.findings(port)
            for finding in findings:
                if fields.items() <= finding.items():
                    return finding
            # The daemon does not announce changes over HTTP, so the test has to poll.
            time.sleep(0.05)
        raise AssertionError(f"no finding with {fields}: {findings}")

    def findings(self, port: int) -> list[dict[str, Any]]:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)
        with closing(connection):
            connection.request("GET", "/api/insight")
            answer = json.loads(connection.getresponse().read())
        findings: list[dict[str, Any]] = answer["findings"]
        return findings

    async def test_a_node_that_hangs_is_silent_until_it_continues(self) -> None:
        await self.run_scenario("silent-node", "node-silent", times=8, after_s=0)

    async def test_a_node_whose_buffer_overflows_is_lossy_until_it_loses_no_more_events(self) -> None:
        await self.run_scenario("lossy-node", "node-lossy", times=2, rate=500, quiet_s=1)

    async def test_two_processes_with_one_identity_are_reported_until_one_stops(self) -> None:
        self.patch(second_process, "CERTAIN_AFTER_S", 0)
        await self.run_scenario("twin", "two-processes", times=8, quiet_s=2)

    async def test_a_wrong_clock_is_reported_until_it_is_corrected(self) -> None:
        await self.run_scenario("clock-skew", "clock-skew", times=8, after_s=0)
