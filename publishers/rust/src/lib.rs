//! Delivers the events of a NoriKV node to norikv-vizd. Its page `docs/howto/connecting-a-node.md` describes what
//! the daemon expects and promises; the Python publisher, `vizd/client/`, does the same.
//!
//! ```no_run
//! # async fn node() -> Result<(), Box<dyn std::error::Error>> {
//! use norikv_vizd_publisher::{Node, Publisher, wire::*};
//!
//! let node = Node { number: 1, name: "node-1".into(), version: "0.4.2".into() };
//! let publisher = Publisher::start("http://127.0.0.1:9091".parse()?, None, node, 100_000);
//! publisher.on_rejected(|rejection| eprintln!("norikv-vizd: {rejection}"));
//! publisher.emit(VizEvent {
//!     ts_ms: norikv_vizd_publisher::now_ms(),
//!     owner_shard: None,
//!     event: Some(viz_event::Event::Swim(SwimEvt { node: 1, kind: SwimKind::Alive.into() })),
//! });
//! let all_stored = publisher.close(std::time::Duration::from_secs(5)).await;
//! # Ok(()) }
//! ```
//!
//! With the feature `nori-observe` the macro `nori_meter!` implements the `Meter` to which NoriKV's engines report,
//! and `report_swim!` publishes the events of nori-swim.

mod buffer;
mod disk_probe;
#[cfg(feature = "nori-observe")]
mod engine;
mod event;
mod event_classes;
#[cfg(feature = "nori-observe")]
mod meter;
mod node;
#[cfg_attr(not(feature = "nori-observe"), allow(dead_code))]
mod operations;
mod publisher;
mod rejected;
mod shared;
mod stats;
mod stream;
#[cfg(feature = "nori-observe")]
mod swim;
mod transitions;
mod windows;

/// The messages of `norikv.viz.v1`.
#[allow(clippy::all)]
pub mod wire {
    tonic::include_proto!("norikv.viz.v1");
}

#[cfg(feature = "nori-observe")]
pub use engine::EngineEvents;
pub use event::now_ms;
pub use node::{Member, Node, node_number};
#[cfg(feature = "nori-observe")]
#[doc(hidden)]
pub use operations::OperationCounter;
pub use publisher::Publisher;
pub use rejected::Rejection;
pub use stats::Stats;
#[cfg(feature = "nori-observe")]
pub use swim::publish_reports;
