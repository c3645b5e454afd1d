//! The library, the macros and the program work under the name `rust-node`.
#![cfg(feature = "nori-observe")]

use std::{process::Command, sync::Arc};

use norikv_vizd_stand_ins::nori_observe::{self, CacheEvt, Meter, VizEvent};
use norikv_vizd_stand_ins::nori_swim::{self, MembershipEvent};
use rust_node::{Node, Publisher};
use tokio::sync::broadcast::Receiver;

rust_node::nori_meter!(crate::nori_observe);

/// Compiles only if this macro is there, too.
#[allow(dead_code)]
fn report(publisher: Arc<Publisher>, events: Receiver<MembershipEvent>) {
    tokio::spawn(rust_node::report_swim!(crate::nori_swim, publisher, events, |_| {}));
}

#[tokio::test]
async fn a_meter_emits_to_the_publisher() {
    let daemon = std::net::TcpListener::bind("127.0.0.1:0").unwrap(); // It never answers.
    let endpoint = format!("http://{}", daemon.local_addr().unwrap()).parse().unwrap();
    let publisher = Arc::new(Publisher::start(endpoint, None, Node::named("node-1", "1"), 10));
    VizMeter::new(&publisher, None).emit(VizEvent::Cache(CacheEvt { name: "block", hit_ratio: 0.5 }));
    assert_eq!(publisher.stats().emitted, 1);
}

#[test]
fn the_program_names_its_arguments() {
    let output = Command::new(env!("CARGO_BIN_EXE_rust-node")).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("URL NUMBER NAME"));
}

/// This compiles only while the enum has no other variants than in release 1.0.0.
const _: fn(rust_node::wire::lsm_evt::Kind) = |kind| {
    use rust_node::wire::lsm_evt::Kind::*;
    match kind {
        FlushTriggered(_) | FlushStart(_) | FlushComplete(_) | L0Stall(_) => {}
        L0AdmissionStart(_) | L0AdmissionComplete(_) | GuardAdjustment(_) | WritePressureUpdate(_) => {}
    }
};
