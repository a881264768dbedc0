//! The rules for a broker.

pub(super) mod late_routes;
pub(super) mod stall;
pub(super) mod throttle;
