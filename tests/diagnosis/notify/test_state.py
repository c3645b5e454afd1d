"""Joining a record of notifications with the one that was kept while it could not be read."""

import json

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from vizd.diagnosis.notify.notice import Knowledge, Notice
from vizd.diagnosis.notify.state import State, join_states


def stored(now_s: float, ended: tuple[str, ...] = (), **alerts: list[str]) -> bytes:
    """Return a record with these open alerts, by the id of their incident."""
    notices = {name: Notice(name, knowledge={"pager": Knowledge(alerts=keys)}) for name, keys in alerts.items()}
    return msgspec.json.encode(State(notices=notices, ended=dict.fromkeys(ended), now_s=now_s))


class JoinTests(SynchronousTestCase):
    def test_the_open_alerts_of_both_count_in_any_order_of_the_files(self) -> None:
        older = stored(1, both=["a", "b"], early=["c"])
        newer = stored(2, both=["b", "d"])
        joined = stored(2, both=["a", "b", "d"], early=["c"])
        for files in ((older, newer), (newer, older)):
            self.assertEqual(json.loads(join_states(*files)), json.loads(joined))

    def test_an_incident_that_has_ended_since_is_not_opened_again(self) -> None:
        newer = stored(2, ended=("over",))
        self.assertEqual(json.loads(join_states(stored(1, over=["a"]), newer)), json.loads(newer))
