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

    /// State the number of voters in the Raft group of each of this node's shards. Without it, the daemon infers the
    /// number from the nodes that have opened a shard, and that can be too low.
    pub fn with_voters(self, voters: u32) -> Member {
        Member { node: self, voters }
    }
}

/// A node, and what it states about its cluster. It is made from a [`Node`], which states nothing.
#[derive(Clone, Debug)]
pub struct Member {
    pub(crate) node: Node,
    /// 0: not stated.
    pub(crate) voters: u32,
}

impl From<Node> for Member {
    fn from(node: Node) -> Self {
        node.with_voters(0)
    }
}

/// The number that NoriKV's engines give to the node with this name, a hash. It is the same in every process
/// that is built with the same version of Rust.
pub fn node_number(name: &str) -> u32 {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    hasher.finish() as u32
}
