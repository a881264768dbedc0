//! Simulator runs over many seeds. `cargo xtask test --full` builds only this test binary with optimisations.

#[cfg(feature = "mutants")]
mod mutants;
mod seeds;
mod shrinking;
