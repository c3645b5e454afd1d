"""The tables in ``docs/reference/client.md`` have the fields, methods, errors and limits of ``vizd.client``."""

import dataclasses
import inspect
import re
from typing import Any, get_args, get_type_hints

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS
from vizd.client import api, follower, messages, newest_transitions, publisher, reconnect, websocket_connection
from vizd.client.errors import from_refusal
from vizd.client.stats import Counts, PublisherStats
from vizd.client.stream import StreamTiming
from vizd.client.subscription import Subscription

PAGE = (DOCS / "reference/client.md").read_text()
TABLE_BODY = re.compile(r"^\|[-|]+\|\n((?:\|.*\n)+)", re.MULTILINE)
"""The rows of a table, after the line below its header."""
CELL_BORDER = re.compile(r"(?<!\\)\|")
"""A bar that is not escaped. Types such as ``str | None`` contain escaped ones."""

Row = list[str]


def cells(line: str) -> Row:
    """Return the cells of a row, without backquotes."""
    texts = CELL_BORDER.split(line)[1:-1]
    return [text.strip().replace("`", "").replace("\\|", "|") for text in texts]


def tables(title: str) -> list[list[Row]]:
    """Return the rows of each table of a section, without the header."""
    [section] = re.findall(rf"^#+ {re.escape(title)}\n(.*?)(?=^#|\Z)", PAGE, re.MULTILINE | re.DOTALL)
    return [[cells(line) for line in body.splitlines()] for body in TABLE_BODY.findall(section)]


def type_text(annotation: Any) -> str:
    """Return a type as in the source, without module names."""
    if isinstance(annotation, type):
        return annotation.__name__
    without_modules = re.sub(r"\b(\w+\.)+", "", str(annotation))
    return re.sub(r"Optional\[(.*)\]", r"\1 | None", without_modules)


def field_types(owner: type) -> dict[str, str]:
    """Return the type of each field of a class, as text."""
    return {name: type_text(annotation) for name, annotation in get_type_hints(owner).items()}


def parameters_text(method: Any) -> str:
    """Return the signature of a method without ``self``, types and defaults. It keeps the ``*`` before keywords."""
    _self, *parameters = inspect.signature(method).parameters.values()
    bare = [inspect.Parameter(parameter.name, parameter.kind) for parameter in parameters]
    return str(inspect.Signature(bare))


def public_members(owner: type) -> set[str]:
    """Return the public methods with their parameters, such as ``resume(*, catch_up)``, and the properties."""
    members = set()
    for name, member in vars(owner).items():
        if name.startswith("_"):
            continue
        if inspect.isfunction(member):
            members.add(f"{name}{parameters_text(member)}")
        else:
            members.add(name)
    return members


def listed_members(title: str) -> set[str]:
    """Return the methods and attributes in the first column of the table of a section."""
    [table] = tables(title)
    return {member for row in table for member in re.findall(r"\w+(?:\(.*?\))?", row[0])}


def default_of(function: Any, parameter: str) -> Any:
    return inspect.signature(function).parameters[parameter].default


class Tables(SynchronousTestCase):
    def test_each_message_is_listed_with_its_fields(self) -> None:
        expected = {}
        for owner in (*get_args(messages.Message), messages.Windows):
            fields = [f"{name}: {text}" for name, text in field_types(owner).items()]
            expected[owner.__name__] = ", ".join(fields)

        [table] = tables("Messages")
        listed = {name: fields for name, _, fields in table}
        self.assertIn("IncidentUpdate", listed)
        # The fields of an incident are in a generated table of the HTTP reference.
        listed["IncidentUpdate"] = expected["IncidentUpdate"]
        self.assertEqual(listed, expected)

    def test_the_counters_of_a_publisher_have_a_table_of_their_fields(self) -> None:
        for owner in (PublisherStats, Counts):
            [table] = tables(owner.__name__)
            listed = [(name, text) for name, text, _meaning in table]
            self.assertEqual(listed, list(field_types(owner).items()), owner.__name__)

    def test_the_fields_of_a_subscription_have_their_defaults(self) -> None:
        types = inspect.get_annotations(Subscription)
        fields = dataclasses.fields(Subscription)
        expected = [(field.name, type_text(types[field.name]), repr(field.default)) for field in fields]

        [table] = tables("Subscription")
        # Fields with the same type and default share a row.
        listed = [(name, text, default) for names, text, default in table for name in names.split(", ")]
        self.assertCountEqual(listed, expected)

    def test_each_method_is_listed_with_its_parameters(self) -> None:
        # The constructor sets ``subscription``, so the class does not have it.
        self.assertEqual(listed_members("Subscriber"), public_members(follower.Follower) | {"subscription"})
        self.assertEqual(listed_members("Api"), public_members(api.Api))
        self.assertEqual(listed_members("Publisher"), public_members(publisher.Publisher))

    def test_each_status_is_listed_with_whether_it_is_retryable(self) -> None:
        [table] = tables("Errors")
        for statuses, retryable, _cause in table:
            for status in re.findall(r"\d+", statuses):
                error = from_refusal("", int(status), b"")
                self.assertEqual(retryable, str(error.retryable).lower(), status)

    def test_limits_and_defaults(self) -> None:
        timing = StreamTiming()
        expected = [
            [
                f"{default_of(follower.Follower, 'timeout_s'):g} s",
                f"up to {follower.FIRST_BACKOFF_S:g} s",
                f"{follower.LONGEST_BACKOFF_S:g} s",
                f"{websocket_connection.MAX_WAITING_MESSAGES}",
                f"{websocket_connection.MAX_MESSAGE_BYTES >> 20} MiB",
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
        listed = [[value for _subject, value, _parameter in table] for table in tables("Limits and defaults")]
        self.assertEqual(listed, expected)
