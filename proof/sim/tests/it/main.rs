//! Conformance suites for the simulated stores, and fixed scenarios with an HTTP provider.

mod conformance;
mod inbox;
mod provider;
