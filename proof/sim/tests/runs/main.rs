//! The simulator runs: seeds are safe, drain, and meet every rare situation. `cargo xtask test` optimises this program, and no
//! other.

#[cfg(feature = "mutants")]
mod mutants;
mod seeds;
mod shrinking;
