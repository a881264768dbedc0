//! The order of events: `chains` keeps it in ordered mode, and `rewind` under a leader.

pub(super) mod chains;
pub(super) mod rewind;
