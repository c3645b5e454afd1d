"""Tests of ``vizd.schema.openapi`` and ``vizd.schema.events``."""

import json

from openapi_spec_validator import validate
from openapi_spec_validator.validation.exceptions import OpenAPIValidationError
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.kinds import VALUES
from tests.support.web.schemas import Described, references
from vizd.events.catalogue import KINDS, TYPES
from vizd.schema.schema import ref
from vizd.web.routes import openapi


class OpenApiTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.described = Described(openapi())

    def test_the_document_is_valid_openapi_and_json(self) -> None:
        validate(json.loads(json.dumps(self.described.document)))

    def test_the_validator_finds_an_invalid_document(self) -> None:
        del self.described.document["paths"]["/api/state"]["get"]["parameters"][0]["in"]
        self.assertRaises(OpenAPIValidationError, validate, self.described.document)

    def test_every_endpoint_lists_its_error_statuses(self) -> None:
        for path, operations in self.described.document["paths"].items():
            for method in operations.keys() - {"get"}:
                self.assertLessEqual({"400", "401", "403", "413", "429", "503"}, set(operations[method]["responses"]))
                self.assertEqual(operations[method]["security"], [{"token": []}])
            if "get" not in operations:
                continue
            statuses = set(operations["get"]["responses"])
            if path in ("/health", "/ready"):
                self.assertEqual(statuses, {"200", "503"}, path)
            elif path == "/":
                self.assertEqual(statuses, {"200", "403"})
            else:
                self.assertLessEqual({"200", "401", "403", "429"}, statuses, path)
            has_query = any(each["in"] == "query" for each in operations["get"]["parameters"])
            self.assertEqual(has_query, "400" in statuses, path)

    def test_the_types_in_the_filter_of_a_client_are_only_names_of_types(self) -> None:
        lists = self.described.at("#/components/schemas/StatsClient")["properties"]["filter"]["properties"]
        self.assertEqual(lists["types"]["items"]["enum"], [event_type.name for event_type in TYPES])

    def test_each_parameter_with_a_fraction_is_a_double(self) -> None:
        paths = self.described.document["paths"].values()
        parameters = [parameter for path in paths for each in path.values() for parameter in each["parameters"]]
        formats = {each["schema"].get("format") for each in parameters if each["schema"]["type"] == "number"}
        self.assertEqual(formats, {"double"})

    def test_the_change_of_the_cluster_is_described_as_64_bits_wide(self) -> None:
        change = self.described.at("#/components/schemas/Cluster")["properties"]["change"]
        self.assertEqual(change["maximum"], 2**64 - 1)

    def test_all_references_can_be_resolved(self) -> None:
        for reference in references(self.described.document):
            self.described.at(reference)

    def test_the_event_schema_accepts_events_of_every_kind_and_no_other_values(self) -> None:
        for event in VALUES:
            self.assertEqual(self.described.faults(ref("Event"), event), [], event)
        for wrong in (
            {"node": 1},
            VALUES[0] | {"more": 1},
            VALUES[0] | {"ts": -1},
            VALUES[0] | {"event": {"type": "Wal", "data": {"node": 1, "seg": 1, "kind": {"kind": "Fsync"}}}},
            VALUES[0] | {"event": {"type": "Swim", "data": {"node": 2**32, "kind": "Alive"}}},
        ):
            self.assertNotEqual(self.described.faults(ref("Event"), wrong), [], wrong)
        told = {str(kind) for kind in KINDS}
        said = {_kind(event["event"]) for event in VALUES}
        self.assertEqual(said, told)


def _kind(event: dict) -> str:
    kind = event["data"].get("kind")
    name = kind["kind"] if isinstance(kind, dict) else kind
    return f"{event['type']}.{name}" if name else event["type"]
