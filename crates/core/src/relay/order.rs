//! The order of events: `chains` keeps it in ordered mode, and `rewind` under a leader. `unbound` limits the wait for
//! a type without a subscriber.

pub(super) mod chains;
pub(super) mod rewind;
pub(super) mod unbound;
