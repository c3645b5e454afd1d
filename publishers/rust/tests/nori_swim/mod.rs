// The interface of NoriKV's crate nori-swim, for the tests of `report_swim!`: that crate is not published.

use tokio::sync::broadcast::{Receiver, Sender};

#[derive(Clone, Debug)]
#[allow(clippy::enum_variant_names)] // The names are those of nori-swim.
pub enum MembershipEvent {
    MemberJoined { id: String, addr: std::net::SocketAddr },
    MemberSuspect { id: String, incarnation: u64 },
    MemberFailed { id: String },
    MemberLeft { id: String },
    MemberAlive { id: String, incarnation: u64 },
}

pub struct SwimNode(pub Sender<MembershipEvent>);

impl SwimNode {
    pub fn events(&self) -> Receiver<MembershipEvent> {
        self.0.subscribe()
    }
}
