//! Generates the event types of the module `nori_observe` from the publisher's `proto/vizd.proto`.
//!
//! The source is the proto and not the catalogue, so that a copy of the publisher's folder can run its tests without
//! Python. The constants say where NoriKV's types differ from the messages.

use std::path::Path;

use heck::ToUpperCamelCase;
use protox::prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor, OneofDescriptor};

/// The types and kinds that only publishers and watchers create. `nori_meter!` must translate all other kinds.
const NOT_IN_NORIKV: &[&str] = &[
    "VizEvent::Requests",
    "VizEvent::Watch",
    "LsmKind::DiskProbe",
    "LsmKind::DiskProbePending",
    "LsmKind::DiskProbeFailed",
    "LsmKind::Operations",
    "LsmKind::WritesOverdue",
];

/// The `uint32` fields that are `u8` in the catalogue. A Python test compares the two.
const U8_FIELDS: &[&str] = &["k", "level", "pct"];

/// The `uint64` fields that are `usize` in NoriKV, so that `nori_meter!` must cast them.
const USIZE_FIELDS: &[&str] =
    &["entries", "file_count", "memtable_bytes", "new_guard_count", "old_guard_count", "threshold", "total_files"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=../proto/vizd.proto");
    let mut compiler = protox::Compiler::new(["../proto"])?;
    compiler.open_file("vizd.proto")?;
    let proto = compiler.descriptor_pool();
    let event = proto.get_message_by_name("norikv.viz.v1.VizEvent").ok_or("vizd.proto has no VizEvent")?;
    let types = oneof_named(&event, "event").ok_or("VizEvent has no oneof event")?;

    let mut items = Vec::new();
    // No message has this type. It stands for one that NoriKV adds later.
    let mut type_variants = vec!["Newer".to_string()];
    for (variant, message) in alternatives("VizEvent", &types) {
        type_variants.push(format!("{variant}({})", message.name()));
        items.extend(items_of_type(&message));
    }
    items.push(item("enum", "VizEvent", &type_variants));
    items.extend(proto.all_enums().map(|each| plain_enum(&each)));

    let output = Path::new(&std::env::var("OUT_DIR")?).join("events.rs");
    std::fs::write(output, items.concat())?;
    Ok(())
}

/// Returns the struct of a type, such as `WalEvt`. If it has a oneof `kind`, also returns its enum, such as `WalKind`.
fn items_of_type(message: &MessageDescriptor) -> Vec<String> {
    let common_fields = message.fields().filter(|field| !is_kind(field));
    let mut members: Vec<_> = common_fields.map(|field| format!("pub {}", declaration(&field))).collect();
    let mut items = Vec::new();
    if let Some(kinds) = oneof_named(message, "kind") {
        let enum_name = message.name().replace("Evt", "Kind");
        items.push(enum_of_kinds(&enum_name, &kinds));
        members.push(format!("pub kind: {enum_name}"));
    }
    items.push(item("struct", message.name(), &members));
    items
}

/// Returns an enum whose variants have the fields of the messages in `kinds`.
fn enum_of_kinds(enum_name: &str, kinds: &OneofDescriptor) -> String {
    let mut variants = Vec::new();
    for (variant, message) in alternatives(enum_name, kinds) {
        let fields: Vec<_> = message.fields().map(|field| declaration(&field)).collect();
        if fields.is_empty() {
            variants.push(variant);
        } else {
            variants.push(format!("{variant} {{ {} }}", fields.join(", ")));
        }
    }
    item("enum", enum_name, &variants)
}

/// Returns an enum of the proto as a Rust enum. For example, `SWIM_KIND_ALIVE` becomes `SwimKind::Alive`.
fn plain_enum(descriptor: &EnumDescriptor) -> String {
    let enum_name = descriptor.name();
    let mut variants = Vec::new();
    for value in descriptor.values() {
        let prefixed_name = value.name().to_upper_camel_case();
        let variant = prefixed_name.trim_start_matches(enum_name);
        // Only protobuf needs a value for "not set".
        if variant != "Unspecified" && is_in_norikv(enum_name, variant) {
            variants.push(variant.to_string());
        }
    }
    item("enum", enum_name, &variants)
}

/// Returns the name of the variant and the message for each field of `oneof` that NoriKV has.
fn alternatives(enum_name: &str, oneof: &OneofDescriptor) -> Vec<(String, MessageDescriptor)> {
    let mut found = Vec::new();
    for field in oneof.fields() {
        let variant = field.name().to_upper_camel_case();
        let Kind::Message(message) = field.kind() else {
            panic!("{} must be a message, as all types and kinds in a oneof are", field.full_name());
        };
        if is_in_norikv(enum_name, &variant) {
            found.push((variant, message));
        }
    }
    found
}

/// Returns the name and the Rust type of a field, such as `level: u8`.
fn declaration(field: &FieldDescriptor) -> String {
    let name = match field.name() {
        "from_node" => "from", // The proto avoids this name, because it is a keyword of Python.
        other => other,
    };
    let proto_type = field.kind();
    let rust_type = match &proto_type {
        Kind::Uint32 if U8_FIELDS.contains(&name) => "u8",
        Kind::Uint32 => "u32",
        Kind::Uint64 if USIZE_FIELDS.contains(&name) => "usize",
        Kind::Uint64 => "u64",
        Kind::Float => "f32",
        Kind::Double => "f64",
        Kind::Bool => "bool",
        Kind::String => "&'static str",
        Kind::Enum(descriptor) => descriptor.name(),
        other => panic!("{} has the type {other:?}: add its Rust type to `declaration`", field.full_name()),
    };
    format!("{name}: {rust_type}")
}

/// Returns the source of a public struct or enum.
fn item(keyword: &str, name: &str, members: &[String]) -> String {
    let lines: Vec<_> = members.iter().map(|member| format!("    {member},\n")).collect();
    format!("pub {keyword} {name} {{\n{}}}\n\n", lines.concat())
}

fn oneof_named(message: &MessageDescriptor, name: &str) -> Option<OneofDescriptor> {
    message.oneofs().find(|oneof| oneof.name() == name)
}

fn is_kind(field: &FieldDescriptor) -> bool {
    // The name matters: protobuf also puts each optional field into a oneof of its own.
    field.containing_oneof().is_some_and(|oneof| oneof.name() == "kind")
}

fn is_in_norikv(enum_name: &str, variant: &str) -> bool {
    let path = format!("{enum_name}::{variant}");
    !NOT_IN_NORIKV.contains(&path.as_str())
}
