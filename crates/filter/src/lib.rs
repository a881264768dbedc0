//! A duplicate filter on Redis. It caches applied operations, so that a duplicate message costs a database
//! read instead of a write transaction.
//!
//! ```text
//! hints     ─► circuit ─► link ─► MGET ─► digest equal ─► Repeat | Contradiction | Unknown
//! remember  ─► circuit ─► link ─► SET … EX ttl, one pipeline per batch
//! ```
//!
//! Redis is never trusted: every hint is verified in the database, and any Redis failure yields
//! [`Hint::Unknown`](consign_core::filter::Hint::Unknown) within the deadline. The filter needs a single
//! server, or a proxy that acts as one. Redis Cluster is not supported.
//!
//! - [`RedisFilter`] is the filter, [`FilterOptions`] its settings, and [`FilterTotals`] its counters.
//! - Private modules: `circuit` (circuit breaker), `link` (connection) and `key` (Redis key format).

mod circuit;
mod key;
mod link;
mod options;
mod redis_filter;
mod totals;

pub use options::{FilterError, FilterOptions};
pub use redis_filter::RedisFilter;
pub use totals::FilterTotals;
