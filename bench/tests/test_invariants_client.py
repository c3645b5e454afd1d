"""When a client with a budget ends, with a real daemon."""

import asyncio
from io import BytesIO

from twisted.trial.unittest import SynchronousTestCase

from bench.harness.filters import Asked
from bench.invariants import client
from bench.invariants.events import SLOTS, id_of, slot_of
from bench.invariants.transcript import Note, Transcript, read
from bench.tests.transcripts import FORMS
from tests.support.processes.daemon import Daemon

_FREQUENT_POSITIONS = """
import vizd.stream.budget.budget_reader
vizd.stream.budget.budget_reader.POSITION_INTERVAL_MS = 100
"""
_NO_REMAINING_STATE = """
import vizd.stream.budget.client_budget
vizd.stream.budget.client_budget.MIN_STATE_KBPS = 10**9
"""
IDS = [id_of(1, seq) for seq in range(1, 6 * SLOTS)]
TRANSITIONS = [each for each in IDS if FORMS.is_transition[slot_of(each)]]
"""With a quarter of 150 kbit/s, these take about 2.5 s to pay for."""
VALUES = list({key: each for each in IDS if (key := FORMS.keys[slot_of(each)])}.values())[:20]


class WaitingValuesTests(SynchronousTestCase):
    """The client has caught up with many transitions, so ``position`` messages precede its phases and gauges."""

    def missing_values(self, prelude: str = "") -> set[int]:
        """Run a client to its end, and return the ids of the values that it has not received."""
        daemon = Daemon(prelude=_FREQUENT_POSITIONS + prelude)
        self.addCleanup(daemon.kill)
        node = daemon.publisher()
        self.addCleanup(node.close)
        before = daemon.get("/api/state")[1]["position"]
        node.send(map(FORMS.event, TRANSITIONS + VALUES))
        node.wait_stored()

        file = BytesIO()
        plan = client.Plan("budget", "budget", Asked("all"), seed=1, max_kbps=150)
        url = f"ws://127.0.0.1:{daemon.http_port}/ws/events"

        async def catch_up() -> None:
            finishing = client.Client(plan, url, Transcript(file), FORMS, asyncio.Event())
            await finishing.connect(before)
            await finishing.finish()

        asyncio.run(catch_up())
        notes = [record for record in read(file.getvalue()) if isinstance(record, Note)]
        received = {each for note in notes if note.word == "budgeted" for each in note.fields["ids"]}
        return set(VALUES) - received

    def test_it_reads_on_until_it_has_them(self) -> None:
        self.assertEqual(self.missing_values(), set())

    def test_it_ends_if_the_daemon_never_sends_them(self) -> None:
        self.patch(client, "FINISH_TIMEOUT_S", 0.5)
        self.patch(client, "STILL_COMES_S", 0.1)
        self.assertEqual(self.missing_values(_NO_REMAINING_STATE), set(VALUES))
