//! An operator's pause of a destination, and the relay's shutdown.

pub(super) mod drain;
pub(super) mod pause;
