//! What a daemon shows of the events of nori-swim.
#![cfg(feature = "nori-observe")]

mod daemon;

use std::sync::{Arc, mpsc};

use daemon::{Daemon, TIMEOUT};
use norikv_vizd_publisher::{Node, node_number};
use norikv_vizd_stand_ins::nori_swim::{self, MembershipEvent::*};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs twistd with norikv-vizd in the PATH"]
async fn every_event_but_joined_is_reported_also_after_missed_ones() {
    let daemon = Daemon::start(0);
    let publisher = Arc::new(daemon.publisher(Node { number: 1, name: "node-1".into(), version: "0.4.2".into() }));
    let (swim, receiver) = tokio::sync::broadcast::channel(8);
    let (missed, missed_counts) = mpsc::channel();
    let on_missed = move |count| missed.send(count).unwrap();
    let reporting = norikv_vizd_publisher::report_swim!(crate::nori_swim, publisher.clone(), receiver, on_missed);

    let other = || "node-2".to_string();
    let joined = || MemberJoined { unread: () };
    let events = [
        MemberSuspect { id: other(), unread: () },
        MemberAlive { id: other(), unread: () },
        MemberFailed { id: other() },
        joined(),
        MemberLeft { id: "node-1".into() },
    ];
    for event in std::iter::repeat_with(joined).take(5).chain(events) {
        swim.send(event).unwrap();
    }
    drop(swim);
    tokio::spawn(reporting).await.unwrap();
    assert!(publisher.close(TIMEOUT).await);

    let history = daemon.wait_for("/api/history", "Leave");
    let reported: Vec<_> =
        history.split(r#""type":"Swim","data":{"#).skip(1).map(|rest| rest.split('}').next().unwrap()).collect();
    let other = node_number("node-2");
    let expected = [(1, "Alive"), (other, "Suspect"), (other, "Alive"), (other, "Confirm"), (1, "Leave")];
    assert_eq!(reported, expected.map(|(node, kind)| format!(r#""node":{node},"kind":"{kind}""#)));
    assert_eq!(missed_counts.iter().collect::<Vec<_>>(), [2]);
}
