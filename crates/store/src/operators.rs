//! The records, filters and scans behind operator commands and the dashboard.
//!
//! | Modules | Subject |
//! |---|---|
//! | `status`, `trace`, `record`, `replay`, `retention` | arguments and results of queries in `outbox` and `inbox` |
//! | `criteria`, `destination` | filters for events |
//! | `walk`, `lookup`, `reconcile` | the scans, key lookups and stored results of reconciliation |
//! | `audit`, `pause`, `history` | the audit log, pauses, and the numbers for charts |
//! | `process`, `entry` | leases and shared state in `consign_process` |
//! | `clock`, `local_time` | the database's clock and time zone |
//! | `cutoff` | the rules for a purge's cut-off that consumers and pushes share |

pub mod audit;
pub mod clock;
pub mod criteria;
pub(crate) mod cutoff;
pub mod destination;
pub mod entry;
pub mod history;
pub mod local_time;
pub mod lookup;
pub mod pause;
pub(crate) mod process;
pub mod reconcile;
pub mod record;
pub mod replay;
pub mod retention;
pub mod status;
pub mod trace;
pub mod walk;
