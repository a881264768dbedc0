//! The SQL statements of the embedded queue, a broker in one SQLite file. Each file's header gives its purpose.

pub(super) const SCHEMA: &str = include_str!("sql/schema.sql");
/// Detects STRICT tables, which SQLite before 3.37 cannot read. [`LOOSEN_TABLES`] removes that keyword.
pub(super) const STRICT_TABLES: &str = include_str!("sql/strict_tables.sql");
pub(super) const LOOSEN_TABLES: &str = include_str!("sql/loosen_tables.sql");
pub(super) const DECLARE_QUEUE: &str = include_str!("sql/declare_queue.sql");
pub(super) const DECLARE_BINDING: &str = include_str!("sql/declare_binding.sql");
pub(super) const PUBLISH: &str = include_str!("sql/publish.sql");
pub(super) const CANDIDATES: &str = include_str!("sql/candidates.sql");
pub(super) const CLAIM: &str = include_str!("sql/claim.sql");
pub(super) const ACKNOWLEDGE: &str = include_str!("sql/acknowledge.sql");
pub(super) const RETRY: &str = include_str!("sql/retry.sql");
/// Returns a message that no handler has seen. Unlike with [`RETRY`], the delivery does not count.
pub(super) const RELEASE: &str = include_str!("sql/release.sql");
pub(super) const COUNTS: &str = include_str!("sql/counts.sql");
pub(super) const SEARCH: &str = include_str!("sql/search.sql");
pub(super) const BINDINGS: &str = include_str!("sql/bindings.sql");
