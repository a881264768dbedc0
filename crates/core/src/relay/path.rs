//! The path of a row: it is claimed, published, judged by its outcome, and settled. A sweep recovers lost rows.

pub(super) mod claimer;
pub(super) mod judge;
pub(super) mod publisher;
pub(super) mod renewer;
pub(super) mod settler;
pub(super) mod sizing;
pub(super) mod sweeper;
