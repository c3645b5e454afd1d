"""Formats the classes and keys of the catalogue as Rust: ``src/event_classes.rs`` of ``publishers/rust``.

The lines are broken as ``rustfmt`` does it with the settings of that crate.
"""

from vizd.events.catalogue import OWNER_SHARD, TYPES, EventClass, EventType, Kind

__all__ = ["rust"]

_HEADER = """\
//! The class of each kind of event, and the key of each transition.
//!
//! Generated from `vizd/events/catalogue.py`; do not edit. To update it, run `python tools/generate.py`.

use crate::event::Class;
use crate::wire::{viz_event::Event, *};

"""
_KEY = """\
/// A newer transition replaces an older one with the same key.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub(crate) enum Key {
"""
_CLASS_OF = """\
/// An event without a kind is a log event: the daemon rejects it and reports the reason.
pub(crate) fn class_of(event: &VizEvent) -> Class {
    match &event.event {
"""
_MAX_WIDTH = 120
_MODULES = {"Compaction": "comp_evt"}
"""The Rust modules with the kinds of a type, if the name is not that of the type with ``_evt``."""
_KEY_TYPES = {
    "u8": ("u32", ""),
    "u32": ("u32", ""),
    "u64": ("u64", ""),
    "f32": ("u32", ".to_bits()"),  # Floats do not implement Eq.
    "f64": ("u64", ".to_bits()"),
    "bool": ("bool", ""),
    "string": ("String", ".clone()"),
    "reason": ("i32", ""),
}
"""For each type of value: its type in a key, and the call that converts a field to it."""


def rust() -> str:
    """Return the source of the module."""
    transitions = [kind for each in TYPES for kind in each.kinds if kind.event_class is EventClass.TRANSITION]
    variants = {_variant(kind): ", ".join(each for each, _ in _key_values(kind)) for kind in transitions}
    keys = "".join(f"    {name}({types}),\n" for name, types in variants.items())
    classes = "".join(_arms_of_type(each) for each in TYPES)
    return f"{_HEADER}{_KEY}{keys}}}\n\n{_CLASS_OF}{classes}        None => Class::Log,\n    }}\n}}\n"


def _arms_of_type(event_type: EventType) -> str:
    name, value = event_type.name, event_type.oneof_field
    if not event_type.has_named_kinds:
        return _arm(8, f"Some(Event::{name}(_))", _class(event_type.kinds[0]))
    if event_type.has_enum_kind:
        matched, without_kind = f"{value}.kind()", f"{name}Kind::Unspecified"
    else:
        matched, without_kind = f"&{value}.kind", "None"
    arms = "".join(_arm(12, _pattern(kind), _class(kind)) for kind in event_type.kinds)
    arms += _arm(12, without_kind, "Class::Log")
    return f"        Some(Event::{name}({value})) => match {matched} {{\n{arms}        }},\n"


def _arm(indent: int, pattern: str, result: str) -> str:
    margin = " " * indent
    if len(line := f"{margin}{pattern} => {result},") <= _MAX_WIDTH:
        return f"{line}\n"
    if len(line := f"{margin}    {result}") <= _MAX_WIDTH:
        return f"{margin}{pattern} => {{\n{line}\n{margin}}}\n"
    transition, key, values = result.removesuffix("))").split("(", 2)  # No other result is that long.
    lines = "".join(f"{margin}    {value},\n" for value in values.split(", "))
    return f"{margin}{pattern} => {transition}({key}(\n{lines}{margin})),\n"


def _pattern(kind: Kind) -> str:
    name = _camel_case(kind.proto_name)
    if kind.type.has_enum_kind:
        return f"{kind.type.name}Kind::{name}"
    module = _MODULES.get(kind.type.name, f"{kind.type.oneof_field}_evt")
    has_key_field = kind.event_class is EventClass.TRANSITION and any(each.name in kind.key for each in kind.fields)
    return f"Some({module}::Kind::{name}({'kind' if has_key_field else '_'}))"


def _class(kind: Kind) -> str:
    if kind.event_class is not EventClass.TRANSITION:
        return f"Class::{kind.event_class.value.capitalize()}"
    return f"Class::Transition(Key::{_variant(kind)}({', '.join(value for _, value in _key_values(kind))}))"


def _variant(kind: Kind) -> str:
    return f"{kind.type.name}{kind.lifecycle[0].upper()}{kind.lifecycle[1:]}"


def _key_values(kind: Kind) -> list[tuple[str, str]]:
    """Return type and value of each part of a key, except the publisher, which is the same for all events of a node."""
    fields = {each.name: (each, kind.type.oneof_field) for each in kind.type.fields}
    fields |= {each.name: (each, "kind") for each in kind.fields}
    values = []
    for name in kind.key:
        if name in fields:
            field, message = fields[name]
            key_type, conversion = _KEY_TYPES[field.value_type]
            values.append((key_type, f"{message}.{field.proto_name}{conversion}"))
        elif name == "shard" and kind.type.shard == OWNER_SHARD:
            values.append(("Option<u32>", "event.owner_shard"))
    return values


def _camel_case(name: str) -> str:
    return "".join(word.capitalize() for word in name.split("_"))
