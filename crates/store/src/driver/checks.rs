//! The part of `consign doctor` that each driver provides, and what the drivers' checks share.

use std::time::Duration;

use consign_core::declared::ExpectRows;
use consign_core::finding::{Finding, Severity};
use consign_core::value::ValueType;
use futures_util::FutureExt;

use crate::driver::catalog::AlterTarget;
use crate::driver::unit::Pending;
use crate::table::introspection::{Column, Index, TableShape};
use crate::table::mapping::{Identifier, MarkerMapping, OutboxMapping};

/// The code of the finding about a table that may hide rows from this account.
pub(crate) const ROW_SECURITY: &str = "table-row-security";

/// Maximum difference between the process's clock and the database's clock before a warning.
pub(crate) const SKEW_MICROS_MAX: i64 = 2_000_000;

pub(crate) const MIGRATE: &str = "run `consign migrate`";

/// The fix for a column whose type the application depends on, so that it cannot be changed.
pub(crate) const ANOTHER_COLUMN: &str = "map this column to a new name in `columns` of this outbox, then run `consign migrate` to add a column \
     of that name";

/// The checks of `consign doctor` that depend on the database.
pub(crate) trait Checks {
    /// Checks an outbox table. `indexed` means that it has the index on pending rows.
    fn outbox<'a>(
        &'a mut self,
        mapping: &'a OutboxMapping,
        shape: &'a TableShape,
        indexed: bool,
    ) -> Pending<'a, Vec<Finding>>;

    /// Checks a marker table.
    fn markers<'a>(
        &'a mut self,
        mapping: &'a MarkerMapping,
        shape: &'a TableShape,
        indexes: &'a [Index],
    ) -> Pending<'a, Vec<Finding>>;

    /// Checks that a table is durable and transactional, and hides no rows from this account. The relay
    /// deletes its rows, unless `_is_updated` is set.
    fn storage<'a>(&'a mut self, _: &'a Identifier, _is_updated: bool) -> Pending<'a, Vec<Finding>> {
        async { Ok(Vec::new()) }.boxed()
    }

    /// Checks who else has access to these tables.
    fn grants<'a>(&'a mut self, _: &'a [Identifier]) -> Pending<'a, Vec<Finding>> {
        async { Ok(Vec::new()) }.boxed()
    }

    /// Checks the tables and settings that a consumer's statement depends on. The server has already
    /// accepted its syntax.
    fn statement<'a>(&'a mut self, _: &'a CheckedStatement) -> Pending<'a, Vec<Finding>> {
        async { Ok(Vec::new()) }.boxed()
    }

    /// Returns an error text if statements would misread or reject the configured status values.
    fn misread_status<'a>(
        &'a mut self,
        _: &'a OutboxMapping,
        _: &'a TableShape,
    ) -> Pending<'a, Option<String>> {
        async { Ok(None) }.boxed()
    }

    /// Returns the statement that removes a column's `ON UPDATE`, in a database that has that clause.
    fn without_on_update(&self, _table: &AlterTarget, _column: &Column) -> String {
        String::new()
    }

    /// Reports a column that the database does not number in the order of the INSERTs.
    fn unordered_numbering<'a>(
        &'a mut self,
        _: &'a Identifier,
        _: &'a Column,
    ) -> Pending<'a, Option<Finding>> {
        async { Ok(None) }.boxed()
    }

    /// Reports a column whose comparisons would merge different aggregates into one.
    fn aggregate_column(&self, _table: &AlterTarget, _column: &Column) -> Option<Finding> {
        None
    }
}

/// A consumer's statement, as the checks of a driver need it.
#[derive(Clone)]
pub(crate) struct CheckedStatement {
    /// Names the statement in a finding.
    pub(crate) subject: String,
    pub(crate) sql: String,
    /// The name and type of the binding for each placeholder.
    pub(crate) parameters: Vec<(String, ValueType)>,
    /// Whether a message counts as applied if the statement finds no row.
    pub(crate) accepts_no_row: bool,
    /// Whether any statement of the consumer calls PostgreSQL's `set_config`, whose value a row security policy
    /// could read.
    pub(crate) makes_settings: bool,
    /// The expected row count, if it is wrong on a server that counts an updated row of an upsert twice.
    pub(crate) miscounted_rows: Option<ExpectRows>,
}

pub(crate) fn has_error(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.severity == Severity::Error)
}

pub(crate) fn subject(table: &Identifier, column: &Column) -> String {
    format!("{table}.{}", column.name)
}

/// Returns how many microseconds the database's clock is ahead; negative if it is behind.
///
/// The database read its time, `now_micros`, at some point in a period that began at `process_micros` and lasted
/// `elapsed`. Only the distance from that period counts as skew.
pub(crate) fn clock_skew(now_micros: i64, process_micros: i64, elapsed: Duration) -> i64 {
    let latest = process_micros.saturating_add(elapsed.as_micros().try_into().unwrap_or(i64::MAX));
    now_micros.saturating_sub(now_micros.clamp(process_micros, latest))
}

/// Compares the server's clock with this process's.
pub(crate) fn clock(now_micros: i64, process_micros: i64, elapsed: Duration) -> Finding {
    let skew = clock_skew(now_micros, process_micros, elapsed);
    let seconds = skew / 1_000_000;
    if skew.abs() <= SKEW_MICROS_MAX {
        return Finding::fine("clock-skew", "server", "the server's clock agrees with this machine's");
    }
    Finding::warning(
        "clock-skew",
        "server",
        format!("the server's clock is {seconds} s ahead of this machine's (negative: behind)"),
        "synchronise both clocks; leases use only the server's clock, but log times will not match database \
         timestamps",
    )
}
