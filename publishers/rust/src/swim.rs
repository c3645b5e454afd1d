//! Reports the membership events of nori-swim, which has no meter.

use std::sync::Arc;

use tokio::sync::broadcast::{Receiver, error::RecvError};

use crate::engine::EngineEvents;
use crate::node::node_number;
use crate::publisher::Publisher;
use crate::wire::{SwimEvt, SwimKind, viz_event::Event};

/// Returns a future that publishes the events of a `SwimNode` until that is dropped. The arguments are the path of
/// the crate `nori_swim`, the publisher, the receiver of `SwimNode::events`, and a function that is called with the
/// number of events that this receiver has missed.
///
/// ```no_run
/// # use norikv_vizd_stand_ins::nori_swim;
/// # trait SwimNode { fn events(&self) -> tokio::sync::broadcast::Receiver<nori_swim::MembershipEvent>; }
/// # fn node(publisher: std::sync::Arc<norikv_vizd_publisher::Publisher>, swim: impl SwimNode) {
/// // Before the SwimNode starts.
/// let on_missed = |count| eprintln!("norikv-vizd: {count} events of Swim were missed");
/// tokio::spawn(norikv_vizd_publisher::report_swim!(nori_swim, publisher.clone(), swim.events(), on_missed));
/// # }
/// ```
#[macro_export]
macro_rules! report_swim {
    ($($swim:ident)::+, $publisher:expr, $events:expr, $on_missed:expr $(,)?) => {
        $crate::publish_reports($publisher, $events, $on_missed, |event| {
            use $($swim)::+::MembershipEvent as Membership;
            use $crate::wire::SwimKind;
            match event {
                // It means only that the member is in the list. A node that joins also gets it for dead members.
                Membership::MemberJoined { .. } => None,
                Membership::MemberAlive { id, .. } => Some((id, SwimKind::Alive)),
                Membership::MemberSuspect { id, .. } => Some((id, SwimKind::Suspect)),
                Membership::MemberFailed { id } => Some((id, SwimKind::Confirm)),
                Membership::MemberLeft { id } => Some((id, SwimKind::Leave)),
            }
        })
    };
}

/// The implementation of [`report_swim!`]. `translate` returns the name of the subject, and what is reported of it.
#[doc(hidden)]
pub async fn publish_reports<E: Clone>(
    publisher: Arc<Publisher>,
    mut events: Receiver<E>,
    mut on_missed: impl FnMut(u64),
    translate: fn(E) -> Option<(String, SwimKind)>,
) {
    publisher.report_alive(); // A healthy cluster has no other event that shows that Swim is reported.
    let engine = EngineEvents::new(publisher, None);
    let report = |node, kind: SwimKind| engine.emit(Some(Event::Swim(SwimEvt { node, kind: kind.into() })));
    loop {
        match events.recv().await {
            Ok(event) => {
                if let Some((name, kind)) = translate(event) {
                    report(node_number(&name), kind);
                }
            }
            Err(RecvError::Lagged(count)) => on_missed(count),
            Err(RecvError::Closed) => return,
        }
    }
}
