"""The tables in ``docs/reference/client.md`` have the fields, methods, errors and limits of ``vizd.client``."""

import dataclasses
import inspect
import re
from typing import Any, get_args, get_type_hints

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS
from vizd.client import api, follower, handshake, messages, newest_transitions, publisher, reconnect
from vizd.client.errors import from_refusal
from vizd.client.stats import Counts, PublisherStats
from vizd.client.stream import StreamTiming
from vizd.client.subscription import Subscription

PAGE = (DOCS / "reference/client.md").read_text()


def tables(title: str) -> list[list[list[str]]]:
    """Return the cells of each table of a section, without backquotes and without the header."""
    [section] = re.findall(rf"^#+ {re.escape(title)}\n(.*?)(?=^#|\Z)", PAGE, re.MULTILINE | re.DOTALL)
    found = re.findall(r"^\|[-|]+\|\n((?:\|.*\n)+)", section, re.MULTILINE)
    return [
        [
            [cell.strip().replace("`", "").replace("\\|", "|") for cell in re.split(r"(?<!\\)\|", line)[1:-1]]
            for line in table.splitlines()
        ]
        for table in found
    ]


def type_text(annotation: Any) -> str:
    """Return a type as in the source, without module names."""
    text = annotation.__name__ if isinstance(annotation, type) else str(annotation)
    return re.sub(r"Optional\[(.*)\]", r"\1 | None", re.sub(r"\b(\w+\.)+", "", text))


def methods(owner: type) -> set[str]:
    """Return the public methods with their parameters, and the public properties."""
    found = set()
    for name, member in vars(owner).items():
        if not name.startswith("_"):
            parameters = list(inspect.signature(member).parameters)[1:] if inspect.isfunction(member) else None
            found.add(name if parameters is None else f"{name}({', '.join(parameters)})")
    return found


def default_of(function: Any, parameter: str) -> Any:
    return inspect.signature(function).parameters[parameter].default


class Tables(SynchronousTestCase):
    def test_each_message_is_listed_with_its_fields(self) -> None:
        [table] = tables("Messages")
        expected = {
            owner.__name__: ", ".join(f"{name}: {type_text(each)}" for name, each in get_type_hints(owner).items())
            for owner in (*get_args(messages.Message), messages.Windows)
        }
        listed = {name: fields for name, _, fields in table}
        # The fields of an incident are in a generated table of the HTTP reference.
        self.assertEqual(listed | {"IncidentUpdate": expected["IncidentUpdate"]}, expected)
        self.assertIn("IncidentUpdate", listed)

    def test_the_counters_of_a_publisher_have_a_table_of_their_fields(self) -> None:
        for owner in (PublisherStats, Counts):
            [table] = tables(owner.__name__)
            expected = [[name, type_text(each)] for name, each in get_type_hints(owner).items()]
            self.assertEqual([row[:2] for row in table], expected, owner.__name__)

    def test_the_fields_of_a_subscription_have_their_defaults(self) -> None:
        [table] = tables("Subscription")
        types = inspect.get_annotations(Subscription)
        expected = [
            [each.name, type_text(types[each.name]), repr(each.default)] for each in dataclasses.fields(Subscription)
        ]
        self.assertCountEqual([[name, *row[1:]] for row in table for name in row[0].split(", ")], expected)

    def test_each_method_is_listed_with_its_parameters(self) -> None:
        for title, owner, attributes in (
            ("Subscriber", follower.Follower, {"course"}),
            ("Api", api.Api, set()),
            ("Publisher", publisher.Publisher, set()),
        ):
            [table] = tables(title)
            listed = {name for row in table for name in re.findall(r"\w+(?:\(.*?\))?", row[0])}
            self.assertEqual(listed, methods(owner) | attributes)

    def test_errors_that_may_pass(self) -> None:
        [table] = tables("Errors")
        for statuses, may_pass, _ in table:
            for status in re.findall(r"\d+", statuses):
                self.assertEqual(may_pass, str(from_refusal("", int(status), b"").may_pass).lower(), status)

    def test_limits_and_defaults(self) -> None:
        timing = StreamTiming()
        expected = [
            [
                f"{default_of(follower.Follower, 'timeout_s'):g} s",
                f"up to {follower.FIRST_BACKOFF_S:g} s",
                f"{follower.LONGEST_BACKOFF_S:g} s",
                f"{handshake.MAX_WAITING_MESSAGES}",
                f"{handshake.MAX_MESSAGE_BYTES >> 20} MiB",
            ],
            [
                f"{default_of(api.Api, 'timeout_s'):g} s",
                f"{api.MAX_ANSWER_BYTES >> 20} MiB",
                f"{api.MAX_LINE_BYTES >> 20} MiB",
            ],
            [
                f"{default_of(publisher.Publisher, 'max_buffered_events'):,}",
                f"{default_of(publisher.Publisher, 'max_buffered_bytes') >> 20} MiB",
                f"up to {reconnect.FIRST_DELAY_S:g} s",
                f"{reconnect.LONGEST_DELAY_S:g} s",
                f"{timing.linger_s:g} s",
                f"{timing.heartbeat_s:g} s",
                f"{timing.welcome_s:g} s",
                f"{newest_transitions.MAX_KEYS:,}",
            ],
        ]
        self.assertEqual([[row[1] for row in table] for table in tables("Limits and defaults")], expected)
