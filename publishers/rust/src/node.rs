//! The identity of a node.

use std::hash::{DefaultHasher, Hash, Hasher};

/// The identity of a node. The number is the one that events about this node carry.
#[derive(Clone, Debug)]
pub struct Node {
    pub number: u32,
    pub name: String,
    pub version: String,
}

impl Node {
    /// A node that is numbered as NoriKV numbers it: see [`node_number`].
    pub fn named(name: impl Into<String>, version: impl Into<String>) -> Self {
        let name = name.into();
        Self { number: node_number(&name), name, version: version.into() }
    }
}

/// The number that NoriKV's engines give to the node with this name, a hash. It is the same in every process
/// that is built with the same version of Rust.
pub fn node_number(name: &str) -> u32 {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    hasher.finish() as u32
}
