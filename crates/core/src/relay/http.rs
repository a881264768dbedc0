//! The rules for an HTTP destination.

pub(super) mod domain;
pub(super) mod evidence;
pub(super) mod judge;
pub(super) mod queue;
pub(super) mod state;
pub(super) mod throughput;
pub(super) mod wait;
