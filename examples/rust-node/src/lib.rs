//! The former name of the crate `norikv-vizd-publisher`.

pub use norikv_vizd_publisher::*;
