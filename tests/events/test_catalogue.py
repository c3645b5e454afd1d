"""Tests of ``vizd.events.catalogue``: it matches the proto, and released kinds do not change."""

import keyword

from google.protobuf.descriptor import Descriptor, FieldDescriptor
from twisted.trial.unittest import TestCase

from tests.support.events.kinds import RELEASED_KINDS
from vizd.events.catalogue import KINDS, OWNER_SHARD, TYPES, TYPES_BY_NAME, Field
from vizd.wire.vizd_pb2 import VizEvent

PROTO_TYPES = {
    "u8": FieldDescriptor.TYPE_UINT32,
    "u32": FieldDescriptor.TYPE_UINT32,
    "u64": FieldDescriptor.TYPE_UINT64,
    "f32": FieldDescriptor.TYPE_FLOAT,
    "f64": FieldDescriptor.TYPE_DOUBLE,
    "bool": FieldDescriptor.TYPE_BOOL,
    "string": FieldDescriptor.TYPE_STRING,
    "reason": FieldDescriptor.TYPE_ENUM,
}
ARMS = sorted(VizEvent.DESCRIPTOR.oneofs_by_name["event"].fields, key=lambda arm: arm.number)
BY_NAME = {str(kind): kind for kind in KINDS}

RELEASED_TYPES = ["wal", "compaction", "lsm", "raft", "swim", "shard", "cache", "heat"]
"""The types whose counts are stored in this order. New types follow them."""
RELEASED_U8 = {"Compaction.level", "Progress.pct", "GuardAdjustment.level", "SlotHeat.level", "SlotHeat.k"}
"""The proto does not distinguish these fields from those of 32 bits."""


def declared(message: Descriptor, without: tuple[str, ...] = ()) -> list[tuple[str, int]]:
    """Return names and types of the fields of a message, without those in a oneof, in order of their numbers."""
    fields = sorted(message.fields, key=lambda each: each.number)
    return [(each.name, each.type) for each in fields if each.containing_oneof is None and each.name not in without]


def listed(fields: tuple[Field, ...]) -> list[tuple[str, int]]:
    return [(each.proto_name, PROTO_TYPES[each.value_type]) for each in fields]


class CatalogueAndProto(TestCase):
    def test_each_name_occurs_once(self) -> None:
        self.assertEqual(len(BY_NAME), len(KINDS))

    def test_the_types_are_the_oneof_fields_of_an_event_in_the_same_order(self) -> None:
        self.assertEqual([each.oneof_field for each in TYPES], [arm.name for arm in ARMS])

    def test_the_kinds_of_a_type_are_those_of_its_message_in_the_same_order(self) -> None:
        for event_type, arm in zip(TYPES, ARMS, strict=True):
            message = arm.message_type
            declared_kinds = [""]
            if "kind" in message.oneofs_by_name:
                fields = sorted(message.oneofs_by_name["kind"].fields, key=lambda each: each.number)
                declared_kinds = [each.name for each in fields]
            elif event_type.has_enum_kind:
                unspecified, *values = [each.name for each in message.fields_by_name["kind"].enum_type.values]
                prefix = unspecified.removesuffix("UNSPECIFIED")
                declared_kinds = [each.removeprefix(prefix).lower() for each in values]
            self.assertEqual([kind.proto_name for kind in event_type.kinds], declared_kinds, event_type.name)

    def test_a_type_has_the_fields_of_its_message_in_the_same_order(self) -> None:
        for event_type, arm in zip(TYPES, ARMS, strict=True):
            kindless = () if not event_type.has_enum_kind else ("kind",)
            self.assertEqual(listed(event_type.fields), declared(arm.message_type, kindless), event_type.name)

    def test_a_kind_has_the_fields_of_its_message_in_the_same_order(self) -> None:
        for event_type, arm in zip(TYPES, ARMS, strict=True):
            for kind in event_type.kinds:
                if event_type.has_enum_kind or not kind.name:
                    self.assertEqual(kind.fields, (), str(kind))
                    continue
                message = arm.message_type.fields_by_name[kind.proto_name].message_type
                self.assertEqual(listed(kind.fields), declared(message), str(kind))

    def test_only_python_keywords_have_another_name_in_the_proto(self) -> None:
        for kind in KINDS:
            for each in (*kind.type.fields, *kind.fields):
                self.assertEqual(each.name != each.proto_name, keyword.iskeyword(each.name), f"{kind}: {each.name}")


class Names(TestCase):
    def test_proto_names_split_words_and_keep_digits_with_their_letter(self) -> None:
        self.assertEqual(BY_NAME["Lsm.L0Stall"].proto_name, "l0_stall")
        self.assertEqual(BY_NAME["Lsm.L0AdmissionComplete"].proto_name, "l0_admission_complete")
        self.assertEqual(BY_NAME["Shard.SnapshotDone"].proto_name, "snapshot_done")
        self.assertEqual(BY_NAME["Wal.Fsync"].proto_name, "fsync")

    def test_filters_accept_the_name_of_a_type_and_its_name_in_summaries(self) -> None:
        for each in TYPES:
            self.assertIs(TYPES_BY_NAME[each.name.lower()], each)
            self.assertIs(TYPES_BY_NAME[each.count_name], each)

    def test_a_label_fits_its_column(self) -> None:
        for each in TYPES:
            self.assertLessEqual(len(each.label), 5, each.name)


class Released(TestCase):
    """What is stored or known to nodes and dashboards of earlier versions does not change."""

    def test_the_types_keep_their_order_in_summaries(self) -> None:
        self.assertEqual([each.count_name for each in TYPES][: len(RELEASED_TYPES)], RELEASED_TYPES)
        self.assertEqual([each.index for each in TYPES], list(range(len(TYPES))))

    def test_the_kinds_keep_their_class_lifecycle_and_key(self) -> None:
        for name, released in RELEASED_KINDS.items():
            kind = BY_NAME[name]
            key = f" {kind.lifecycle}: {' '.join(kind.key)}" if kind.key else ""
            self.assertEqual(f"{kind.event_class.value}{key}", released, name)

    def test_the_fields_of_8_bits_keep_their_type(self) -> None:
        found = {f"{kind.name}.{each.name}" for kind in KINDS for each in kind.fields if each.value_type == "u8"}
        found |= {f"{each.name}.{field.name}" for each in TYPES for field in each.fields if field.value_type == "u8"}
        self.assertLessEqual(RELEASED_U8, found)

    def test_only_events_of_an_engine_have_an_owner_shard(self) -> None:
        shards = {each.name: each.shard for each in TYPES}
        engine = dict.fromkeys(("Wal", "Compaction", "Lsm", "SlotHeat"), OWNER_SHARD)
        self.assertEqual(shards, shards | engine | {"Raft": "shard", "Shard": "shard", "Swim": "", "Cache": ""})
