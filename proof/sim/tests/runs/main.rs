//! Simulator runs over many seeds. `cargo xtask test --full` builds only this test binary with optimisations.

#[cfg(feature = "mutants")]
mod mutants;
#[cfg(feature = "mutants")]
mod pushes;
mod seeds;
mod shrinking;
