//! The simulator's store and broker pass the suites of the real ones.

mod conformance;
mod inbox;
mod provider;
