"""What an entry of the event catalogue consists of, and checks that find mistakes in it at import.

An event has a type, such as ``Wal``, and a kind within this type, such as ``Fsync``. Both can have fields.
"""

import dataclasses
import enum
import keyword
import re
from dataclasses import dataclass
from functools import cache

__all__ = ["LOG_AGE", "OWNER_SHARD", "EventClass", "EventType", "Field", "Kind", "parse_fields"]


class EventClass(enum.Enum):
    """Decides which events may be dropped under load, and which ones the state contains."""

    TRANSITION = "transition"
    """A change of the cluster's state. Never dropped or merged; the state contains the newest of each key."""
    PHASE = "phase"
    """A step in a process, such as a compaction. It replaces a waiting event of the same key."""
    GAUGE = "gauge"
    """A measured value. Only the newest of each key matters."""
    LOG = "log"
    """A single occurrence. The state contains none; a client with a budget receives a sample."""


LOG_AGE = 0
"""The value of ``Kind.expires_after_ms`` for events that stay in the state as long as the log contains them."""

OWNER_SHARD = "owner_shard"
"""The value of ``EventType.shard`` for types without a shard field: it is ``VizEvent.owner_shard``, if set."""

_VALUE_TYPES = ("u8", "u32", "u64", "f32", "f64", "bool", "string", "reason")
_RESERVED_NAMES = ("event", "type", "data", "kind", "publisher")
"""No field may have these names. The JSON of events uses the first four, and keys and texts use ``publisher``."""


@dataclass(frozen=True, slots=True)
class Field:
    """A field of a type or kind.

    :ivar name: the key in JSON.
    :ivar value_type: ``u8``, ``u32``, ``u64``, ``f32``, ``f64``, ``bool``, ``string``, or ``reason`` for the enum
        ``FlushReason``.
    :ivar proto_name: the name in the proto; it differs from ``name`` if that is a Python keyword.
    :ivar is_optional: it was added later, so events that earlier versions have stored do not have it.
    """

    name: str
    value_type: str
    proto_name: str
    is_optional: bool = False


def parse_fields(text: str) -> tuple[Field, ...]:
    """Parse a text such as ``"seg u64, from u32 = from_node, cause string?"``.

    Each field has its name and its type. ``=`` gives it another name in the proto, and ``?`` makes it optional.

    :raises ValueError: the text is invalid. The message says what would be valid.
    """
    return tuple(_parse_field(spec) for spec in text.split(", ") if spec)


def _parse_field(spec: str) -> Field:
    declaration, _, other_name = spec.partition(" = ")
    name, _, declared_type = declaration.partition(" ")
    value_type = declared_type.removesuffix("?")
    proto_name = other_name or name
    if value_type not in _VALUE_TYPES:
        raise ValueError(f"field {spec!r}: write its name and its type, which is one of {', '.join(_VALUE_TYPES)}")
    if name in _RESERVED_NAMES or not name.isidentifier():
        raise ValueError(f"field {spec!r}: {name!r} cannot be the name of a field: use another one")
    if keyword.iskeyword(proto_name):
        raise ValueError(f"field {spec!r}: Python needs another name in the proto: '{declaration} = {name}_node'")
    return Field(name, value_type, proto_name, is_optional=declared_type.endswith("?"))


@dataclass(slots=True, eq=False)
class Kind:
    """A kind of event. Created at import, never changed.

    :ivar name: the name in JSON, such as ``Fsync``; empty if it is the only kind of its type.
    :ivar fields: its fields in addition to those of its type.
    :ivar text: describes an event to people, in ``vizctl`` and on the page; ``text_template`` defines the syntax.
    :ivar key: the names of the values that form the key: fields, ``shard`` and ``publisher``. The state contains the
        newest event of each key.
    :ivar lifecycle: in the state, an event replaces one with the same type, lifecycle and key, even of another kind.
        So ``StepDown`` replaces ``LeaderElected``: both have the lifecycle ``leadership``.
    :ivar subject: the field with the node that the event is about, if it differs from ``EventType.subject``.
    :ivar matches_publisher: a filter on the publishing node matches, too.
    :ivar expires_after_ms: how long the event is part of the state; ``None``: until another event of its key replaces
        it; ``LOG_AGE``: as long as the log contains it.
    :ivar page_text: replaces ``text`` on the page, if the two differ.
    :ivar topic: words that find the kind in the page's table, besides those of its name and its text.
    :ivar is_warning: the page's table marks its events as a sign of trouble.
    :ivar type: the type that it belongs to. ``EventType`` sets it.
    """

    name: str
    fields: tuple[Field, ...]
    event_class: EventClass
    text: str
    key: tuple[str, ...] = ()
    lifecycle: str = ""
    subject: str = ""
    matches_publisher: bool = False
    expires_after_ms: int | None = None
    page_text: str = ""
    topic: str = ""
    is_warning: bool = False
    type: EventType = dataclasses.field(init=False, repr=False)

    @property
    def all_fields(self) -> tuple[Field, ...]:
        """The fields of its type, and then its own."""
        return self.type.fields + self.fields

    @property
    def proto_name(self) -> str:
        """The name of the oneof field, or of the enum value without prefix and in lower case, such as ``l0_stall``."""
        return _snake_case(self.name)

    def __str__(self) -> str:
        if not self.name:
            return self.type.name
        return f"{self.type.name}.{self.name}"


@dataclass(slots=True, eq=False)
class EventType:
    """A type of event. Created at import, never changed. A mistake in one of its kinds raises a ``ValueError``.

    :ivar name: the name in JSON and in filters, such as ``Compaction``.
    :ivar oneof_field: the name of its field in the oneof ``VizEvent.event``.
    :ivar fields: the fields that all its kinds have.
    :ivar subject: the field with the node that the event is about; empty: the event is about the publishing node.
    :ivar shard: the field with the shard; ``OWNER_SHARD``; or empty if the type has no shard.
    :ivar has_enum_kind: the kind is a string in JSON and an enum in the proto, not an object.
    :ivar count_name: the ``summary`` of a batch counts its events as ``<count_name>_count``. Filters accept this
        name, too. By default it is ``name`` in lower case.
    :ivar label: the name where people read it, of at most five letters. By default it is ``name``.
    :ivar index: its index in ``TYPES``. The catalogue sets it.
    :ivar has_named_kinds: its events have a ``kind``. If not, as with ``Cache``, it has one ``Kind`` without a name.
    """

    name: str
    oneof_field: str
    fields: tuple[Field, ...]
    kinds: tuple[Kind, ...]
    subject: str = ""
    shard: str = ""
    has_enum_kind: bool = False
    count_name: str = ""
    label: str = ""
    index: int = dataclasses.field(init=False)
    has_named_kinds: bool = dataclasses.field(init=False)

    def __post_init__(self) -> None:
        self.has_named_kinds = any(kind.name for kind in self.kinds)
        self.count_name = self.count_name or self.name.lower()
        self.label = self.label or self.name
        for kind in self.kinds:
            kind.type = self
            _check_fields(kind)
            _check_key(kind)
            _check_lifecycle(kind)

    @property
    def subject_shard(self) -> str:
        """The field with the shard that the events are about; empty: they are about a node."""
        return "" if self.shard == OWNER_SHARD else self.shard


def _check_fields(kind: Kind) -> None:
    if kind.fields and kind.type.has_enum_kind:
        raise ValueError(f"{kind}: it cannot have fields, because the kinds of {kind.type.name} are values of an enum")
    names = [field.name for field in kind.all_fields]
    for name in names:
        if names.count(name) > 1:
            raise ValueError(
                f"{kind}: field {name!r} occurs twice: the fields of {kind.type.name} belong to all its kinds"
            )


def _check_key(kind: Kind) -> None:
    key = " ".join(kind.key)
    if kind.event_class is EventClass.LOG:
        if key:
            raise ValueError(f"{kind}: an event of class log has no key: remove {key!r}, or use another class")
        return
    allowed = [field.name for field in kind.all_fields]
    allowed.append("publisher")
    if kind.type.shard and "shard" not in allowed:
        allowed.append("shard")
    has_unknown_name = any(name not in allowed for name in kind.key)
    has_repeated_name = len(set(kind.key)) < len(kind.key)
    if not key or has_unknown_name or has_repeated_name:
        raise ValueError(f"{kind}: key {key!r}: write one or more of these names, each once: {' '.join(allowed)}")


def _check_lifecycle(kind: Kind) -> None:
    if kind.event_class is EventClass.LOG:
        return
    key = " ".join(kind.key)
    for other in kind.type.kinds:
        differs = other.event_class is not kind.event_class or other.key != kind.key
        if other.lifecycle == kind.lifecycle and differs:
            raise ValueError(
                f"{kind}: class {kind.event_class.value} and key {key!r}: {other.name} has the same lifecycle"
                f" {kind.lifecycle!r}, so both need the same class and key, here {other.event_class.value}"
                f" and {' '.join(other.key)!r}"
            )


@cache
def _snake_case(name: str) -> str:
    """Return ``l0_stall`` for ``L0Stall``."""
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", name).lower()
