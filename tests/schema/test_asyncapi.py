"""Tests of ``vizd.schema.asyncapi`` and ``vizd.schema.messages``.

The official schema of AsyncAPI 3.0.0 is only available from npm, so these tests check the structure. The document was
validated with that schema by hand.
"""

import json
import re

from twisted.trial.unittest import SynchronousTestCase

from tests.support.web.schemas import Described, references
from vizd.events.selection import TYPES_ITEMS
from vizd.stream.requests import ClientMessage, parse_message
from vizd.web.routes import asyncapi


class AsyncApiTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.described = Described(json.loads(json.dumps(asyncapi())))
        self.document = self.described.document

    def test_the_document_has_the_structure_of_asyncapi_3(self) -> None:
        self.assertEqual(self.document["asyncapi"], "3.0.0")
        self.assertEqual(
            set(self.document),
            {"asyncapi", "info", "defaultContentType", "servers", "channels", "operations", "components"},
        )
        for operation in self.document["operations"].values():
            self.assertEqual(set(operation), {"action", "summary", "channel", "messages"})
            self.assertIn(operation["action"], ("send", "receive"))

    def test_a_time_with_a_fraction_is_a_double(self) -> None:
        fields = self.document["components"]["schemas"]["HistoryMessage"]["properties"]
        for name in ("from_ms", "to_ms"):
            self.assertEqual(fields[name]["anyOf"], [{"type": "integer"}, {"type": "number", "format": "double"}])

    def test_the_items_of_a_list_parameter_are_described_in_words(self) -> None:
        parameters = self.document["channels"]["events"]["bindings"]["ws"]["query"]["properties"]
        for name, parameter in parameters.items():
            self.assertNotIn("{", parameter["description"], name)
        for name in ("nodes", "shards"):
            self.assertIn("integers from 0 to 4294967295, separated by commas", parameters[name]["description"])
        _, _, names = parameters["types"]["description"].partition("separated by commas: ")
        self.assertEqual(re.findall("`(.+?)`", names), [name for name in TYPES_ITEMS if not name.startswith("-")])

    def test_all_references_can_be_resolved(self) -> None:
        for reference in references(self.document):
            self.described.at(reference)

    def test_each_message_has_one_direction_and_belongs_to_the_channel(self) -> None:
        ways = [
            [each["$ref"].rpartition("/")[2] for each in operation["messages"]]
            for operation in self.document["operations"].values()
        ]
        messages = set(self.document["components"]["messages"])
        self.assertEqual(sorted(ways[0] + ways[1]), sorted(messages))
        self.assertEqual(set(self.document["channels"]["events"]["messages"]), messages)

    def test_each_example_matches_the_schema_of_its_message_only(self) -> None:
        messages = self.document["components"]["messages"]
        for name, message in messages.items():
            [example] = message["examples"]
            for other, each in messages.items():
                faults = self.described.faults(each["payload"], example["payload"])
                self.assertEqual(not faults, name == other, f"{name} as {other}: {faults}")

    def test_the_daemon_accepts_the_examples_of_client_messages(self) -> None:
        understood = set()
        for reference in self.document["operations"]["fromClient"]["messages"]:
            [example] = self.described.at(self.described.at(reference["$ref"])["$ref"])["examples"]
            understood.add(type(parse_message(json.dumps(example["payload"]).encode(), is_binary=False)))
        self.assertEqual(understood, set(ClientMessage.__args__))
