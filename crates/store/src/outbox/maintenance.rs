//! Repairs and purges: the changes to stored events outside the relay's path, and the reads that prepare them.
//!
//! | Module | Job |
//! |---|---|
//! | `decide` | apply an operator's action, such as a requeue, a discard or a replay, with its audit entry |
//! | `replay` | find the events of a replay |
//! | `resend` | read sent events for `consign reconcile --repair` |
//! | `postponed` | make postponed events due, for a retry or a resume |
//! | `retention` | purge sent rows, the results of their HTTP calls, and old attempts |

pub mod decide;
pub(crate) mod postponed;
mod replay;
pub mod resend;
pub mod retention;
