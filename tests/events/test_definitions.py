"""Tests of ``vizd.events.definitions``: a mistake in the catalogue has an error that says what would be right."""

from twisted.trial.unittest import TestCase

from vizd.events.definitions import OWNER_SHARD, EventClass, EventType, Kind, parse_fields


def define(*kinds: tuple[str, EventClass, str], has_enum_kind: bool = False) -> EventType:
    """Define a type of engine events with kinds ``A``, ``B`` and so on, which share a lifecycle."""
    defined = [
        Kind(name, parse_fields(fields), event_class, text="text", key=tuple(key.split()), lifecycle="lifecycle")
        for name, (fields, event_class, key) in zip("ABC", kinds, strict=False)
    ]
    return EventType(
        name="Lsm",
        oneof_field="lsm",
        fields=parse_fields("node u32"),
        kinds=tuple(defined),
        subject="node",
        shard=OWNER_SHARD,
        has_enum_kind=has_enum_kind,
    )


class DefinitionTests(TestCase):
    def check_error(self, message: str, *kinds: tuple[str, EventClass, str], has_enum_kind: bool = False) -> None:
        with self.assertRaisesRegex(ValueError, message):
            define(*kinds, has_enum_kind=has_enum_kind)

    def test_an_invalid_field_is_named(self) -> None:
        self.check_error("field 'size int': .* one of u8, u32, u64", ("size int", EventClass.LOG, ""))
        self.check_error("field 'size u64,level u8': ", ("size u64,level u8", EventClass.LOG, ""))
        self.check_error("'type' cannot be the name of a field", ("type u8", EventClass.LOG, ""))
        self.check_error(
            "Python needs another name in the proto: 'from u32 = from_node'", ("from u32", EventClass.LOG, "")
        )
        self.check_error("Lsm.A: field 'node' occurs twice", ("size u64, node u32", EventClass.LOG, ""))
        self.check_error("Lsm.A: it cannot have fields", ("size u64", EventClass.LOG, ""), has_enum_kind=True)

    def test_a_key_consists_of_fields_publisher_and_shard(self) -> None:
        for key in ("", "node lvl", "level level"):
            possible = f"Lsm.A: key '{key}': write .* these names, each once: node level publisher shard$"
            self.check_error(possible, ("level u8", EventClass.GAUGE, key))
        self.check_error(
            "Lsm.A: an event of class log has no key: remove 'level'", ("level u8", EventClass.LOG, "level")
        )

    def test_kinds_with_the_same_lifecycle_have_the_same_class_and_key(self) -> None:
        define(("level u8", EventClass.PHASE, "node level"), ("size u64, level u8", EventClass.PHASE, "node level"))
        expected = "Lsm.A: class phase and key 'node': B has the same lifecycle 'lifecycle', .* gauge and 'node'"
        self.check_error(expected, ("", EventClass.PHASE, "node"), ("", EventClass.GAUGE, "node"))
