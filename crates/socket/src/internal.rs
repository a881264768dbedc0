//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.

pub mod addresses;
pub mod lookup;
