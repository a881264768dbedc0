//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.

pub use crate::consumer::unordered::warn_if_unordered;
pub use crate::problems::stalls::Stalls;
