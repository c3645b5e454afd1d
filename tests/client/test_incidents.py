"""Tests of the types of incidents in the client library: they have exactly the fields that the daemon sends."""

from typing import get_type_hints

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from tests.support.sim.incidents import run
from vizd.client import incidents as types
from vizd.client.messages import IncidentUpdate, Summary, message_from_json, message_from_messagepack


class IncidentTypesTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.run_ = run("partition", 12)
        self.fields = [incident.fields(lambda _: "a position") for _, _, incident in self.run_.told]

    def test_messages_and_maps_have_equal_types(self) -> None:
        for message, map_ in ((IncidentUpdate, types.Incident), (Summary, types.ClusterSummary)):
            self.assertEqual(get_type_hints(message), get_type_hints(map_))

    def test_the_maps_of_the_api_have_these_types(self) -> None:
        for field in ("steps", "effects", "changes", "sides"):
            self.assertTrue(any(each[field] for each in self.fields), f"the scenario has no {field}")
        incidents = self.run_.incidents
        for fields, type_ in (
            ({"summary": incidents.summary().fields(), "incidents": self.fields}, types.Incidents),
            (incidents.reachability().fields(), types.Reachability),
        ):
            sent = msgspec.json.decode(msgspec.json.encode(fields))
            # Unknown fields are left out, and missing ones are an error.
            self.assertEqual(msgspec.convert(sent, type_), sent)

    def test_the_messages_have_the_same_fields(self) -> None:
        messages = [("incident", IncidentUpdate, fields) for fields in self.fields]
        of_present = {
            "stale": types.Stale(since_ms=1, duration_ms=2, reason="a reason", text="A sentence."),
            "silences": [types.Silence(id="1", by=None, nodes=[2], about="node 2", from_ms=1, until_ms=2, reason="")],
            "last_incident": self.fields[0]["id"],
        }
        messages += [("summary", Summary, self.run_.incidents.summary().fields() | of_present)]
        for name, type_, fields in messages:
            message = {"type": name, **fields}
            for received in (
                message_from_json(msgspec.json.encode(message)),
                message_from_messagepack(msgspec.msgpack.encode(message)),
            ):
                assert isinstance(received, type_)
                self.assertEqual(msgspec.structs.asdict(received), fields)
