//! The relay's path through an outbox table. Ordered mode, exclusive mode and source tables build on these steps.
//!
//! | Modules | Job |
//! |---|---|
//! | `claim`, `bookmark` | lease due rows, and remember where the next claim starts |
//! | `lanes`, `renew` | for HTTP calls: leave out the rows that cannot start, and extend the leases of those that run |
//! | `settle`, `settling` | record the results of publishes, and group them into statements |
//! | `sweep` | make rows with an expired lease NEW or DEAD |
//! | `attempts` | write the attempt log |
//! | `rejected_rows`, `duplicate_ids`, `read_back` | keep a faulty row from blocking others or repeating forever |
//! | `systemic_failures`, `recall` | share the failures of routes, and make their postponed events due |
//! | `leadership`, `leader_lease` | elect the leader, in exclusive mode and for a source table |
//! | `idle` | watch many idle outboxes with one query |

pub(crate) mod attempts;
pub(super) mod bookmark;
pub(crate) mod claim;
pub(crate) mod duplicate_ids;
pub mod idle;
pub(super) mod lanes;
pub(super) mod leader_lease;
pub(super) mod leadership;
pub(super) mod read_back;
pub mod recall;
pub(crate) mod rejected_rows;
mod renew;
pub(super) mod settle;
pub mod settling;
pub(super) mod sweep;
pub(crate) mod systemic_failures;
