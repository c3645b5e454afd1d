//! Stand-ins for two crates of NoriKV, with which the tests expand `nori_meter!` and `report_swim!`.
//!
//! NoriKV's crates are not published, and its code must not be copied into this repository. So the event types are
//! generated from our proto, and the rest declares only the names that the two macros use.

/// What `nori_meter!` needs.
pub mod nori_observe {
    include!(concat!(env!("OUT_DIR"), "/events.rs"));

    type Labels = &'static [(&'static str, &'static str)];

    /// The macro implements this for `VizMeter`. The bounds check that threads can share it.
    pub trait Meter: Send + Sync {
        fn emit(&self, event: VizEvent);
        fn counter(&self, name: &'static str, labels: Labels) -> Box<dyn Counter>;
        fn histo(&self, name: &'static str, buckets: &'static [f64], labels: Labels) -> Box<dyn Histogram>;
        fn gauge(&self, name: &'static str, labels: Labels) -> Box<dyn Gauge>;
    }

    /// The macro implements this to learn that an operation begins.
    pub trait Counter: Send + Sync {
        fn inc(&self, _keys: u64) {}
    }

    /// The macro implements this to learn that an operation has ended.
    pub trait Histogram: Send + Sync {
        fn observe(&self, _duration_ms: f64) {}
    }

    /// It has no methods, because the macro neither calls nor implements one.
    pub trait Gauge {}

    /// The macro passes to this all metrics that it does not publish. It is also its own counter, histogram and gauge.
    pub struct NoopMeter;

    impl Counter for NoopMeter {}
    impl Histogram for NoopMeter {}
    impl Gauge for NoopMeter {}

    impl Meter for NoopMeter {
        fn emit(&self, _: VizEvent) {
            unreachable!("VizMeter must publish each event");
        }
        fn counter(&self, _: &'static str, _: Labels) -> Box<dyn Counter> {
            Box::new(Self)
        }
        fn histo(&self, _: &'static str, _: &'static [f64], _: Labels) -> Box<dyn Histogram> {
            Box::new(Self)
        }
        fn gauge(&self, _: &'static str, _: Labels) -> Box<dyn Gauge> {
            Box::new(Self)
        }
    }
}

/// What `report_swim!` needs.
pub mod nori_swim {
    /// One variant for each pattern of the macro. `unread` stands for the fields that a pattern skips with `..`.
    #[derive(Clone, Debug)]
    pub enum MembershipEvent {
        MemberAlive { id: String, unread: () },
        MemberFailed { id: String },
        MemberJoined { unread: () },
        MemberLeft { id: String },
        MemberSuspect { id: String, unread: () },
    }
}
