//! Generates the modules `protocol` and `wire` from `proto/vizd.proto`.

use std::path::Path;

/// The kinds of `LsmEvt` that only this crate creates. The public module `wire` does not have them: with a further
/// variant in its enum, a user's `match` would no longer compile.
const PRIVATE_KINDS: [&str; 5] =
    ["disk_probe", "disk_probe_pending", "disk_probe_failed", "operations", "writes_overdue"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto/vizd.proto");
    let mut descriptors = protox::compile(["vizd.proto"], ["proto"])?;

    let protocol_folder = Path::new(&std::env::var("OUT_DIR")?).join("protocol");
    std::fs::create_dir_all(&protocol_folder)?;
    tonic_prost_build::configure()
        .build_server(false)
        .out_dir(protocol_folder)
        .extern_path(".norikv.viz.v1.Rejected", "crate::wire::Rejected")
        .compile_fds(descriptors.clone())?;

    let mut messages = descriptors.file.iter_mut().flat_map(|file| &mut file.message_type);
    let lsm = messages.find(|message| message.name() == "LsmEvt").ok_or("vizd.proto has no LsmEvt")?;
    lsm.field.retain(|field| !PRIVATE_KINDS.contains(&field.name()));
    tonic_prost_build::configure().build_server(false).compile_fds(descriptors)?;
    Ok(())
}
