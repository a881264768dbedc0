//! The table checks of `consign doctor` that apply to every dialect. Drivers add theirs as [`Checks`].
//!
//! [`outbox()`] and [`inbox()`] are the entry points. Each compares a *mapping*, the table and column names from
//! the config, with the table's *shape*, the columns that it really has. The larger checks are submodules:
//!
//! | Module | Subject |
//! |---|---|
//! | `ids`, `duplicate_ids` | the type and the uniqueness of event ids |
//! | `unclaimable`, `headers` | rows that no relay can claim or publish |
//! | `mutable_columns` | columns that change by themselves on UPDATE |
//! | `status_column` | the values that a status column allows |
//! | `names` | table names with a dot |

use std::time::Duration;

use consign_core::finding::{Finding, Severity};
use consign_core::ports::StoreError;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::database::Database;
use crate::driver::dialect::Dialect;
use crate::driver::session::{Query, Row, Session};
use crate::driver::unit::{Pending, UnitError};
use crate::inbox::check::CheckedStatement;
use crate::inbox::held;
use crate::outbox::relay::systemic_failures;
use crate::schema::{CONFLICT_ADDED, DEAD_DELIVERY_ADDED, OUTBOX_CONTENT};
use crate::statement::flag::{Flag, enabled_flags};
use crate::table::introspection::Index;
use crate::table::introspection::catalog::{self, AlterTarget, own_columns};
use crate::table::introspection::{Column, TableShape};
use crate::table::mapping::{
    Identifier, MARKER_OPTIONAL, MarkerMapping, OUTBOX_OPTIONAL, OUTBOX_REQUIRED, OutboxMapping,
};

mod duplicate_ids;
mod headers;
pub(crate) mod ids;
pub(crate) mod mutable_columns;
pub(crate) mod names;
pub(crate) mod status_column;
pub(crate) mod unclaimable;

/// Codes of the warnings about table definitions that break a relay's assumptions. Relays log them at start.
pub(crate) const ASSUMPTIONS: [&str; 2] = ["outbox-key", "outbox-column-changes"];

/// The code of the finding about a table that may hide rows from this account.
pub(crate) const ROW_SECURITY: &str = "table-row-security";

/// Maximum difference between the process's clock and the database's clock before a warning.
pub(crate) const SKEW_MICROS_MAX: i64 = 2_000_000;

pub(crate) const MIGRATE: &str = "run `consign migrate`";
/// The fix for a column whose type the application depends on, so that it cannot be changed.
pub(crate) const ANOTHER_COLUMN: &str = "map this column to a new name in `columns` of this outbox, then run `consign migrate` to add a column \
     of that name";
/// The fix for missing columns of a view, which a migration cannot change.
const VIEW: &str = "add the missing columns to the view";

/// consign's own tables in a consumer's database, each with the consequence of its absence.
const OWN_TABLES: [(&str, &str); 5] = [
    ("consign_conflict", "conflicts cannot be recorded"),
    ("consign_dead_delivery", "dead letters cannot be recorded"),
    ("consign_progress", "consumers cannot use version or state guards"),
    (
        "consign_parked_delivery",
        "failed messages cannot be stored for a retry: they stay unacknowledged and hold up their queue",
    ),
    ("consign_audit", "operators cannot resolve conflicts or requeue dead letters"),
];

impl Database {
    /// Checks that a table is durable and transactional, and hides no rows from this account. A missing table has
    /// no findings.
    pub async fn storage_findings(&self, table: &Identifier) -> Result<Vec<Finding>, StoreError> {
        let table = table.clone();
        self.read(|session| async move { session.storage(&table, false).await }.boxed()).await
    }

    /// Warns if everyone, or the role of a public API, has access to these tables or to consign's own.
    pub async fn grant_findings(&self, tables: Vec<Identifier>) -> Result<Vec<Finding>, StoreError> {
        match self.read(|session| async move { session.grants(&tables).await }.boxed()).await {
            // The findings of the tables report a schema that this account may not use.
            Err(StoreError::Schema(_)) => Ok(Vec::new()),
            findings => findings,
        }
    }
}

pub(crate) fn outbox<'a>(
    database: &'a Database,
    mapping: &'a OutboxMapping,
) -> BoxFuture<'a, Result<Vec<Finding>, StoreError>> {
    Box::pin(async move {
        let mapping = mapping.clone();
        database.read(move |session| async move { outbox_findings(session, &mapping).await }.boxed()).await
    })
}

pub(crate) fn inbox<'a>(
    database: &'a Database,
    mapping: &'a MarkerMapping,
) -> BoxFuture<'a, Result<Vec<Finding>, StoreError>> {
    Box::pin(async move {
        let mapping = mapping.clone();
        database.read(move |session| async move { inbox_findings(session, &mapping).await }.boxed()).await
    })
}

/// Checks an outbox table. Stops at a missing table or required column, which all other checks need.
async fn outbox_findings(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
) -> Result<Vec<Finding>, UnitError> {
    let table = mapping.table();
    let dotted = names::dotted_name_findings(session, table).await?;
    let Some(shape) = catalog::shape(session, OutboxMapping::TABLE, mapping.names()).await? else {
        let missing =
            || Finding::error("outbox-table-missing", table.as_str(), "the table does not exist", MIGRATE);
        return Ok(vec![dotted.unwrap_or_else(missing)]);
    };

    let is_view = catalog::is_view(session, table).await?;
    let lacking = shape.missing(&OUTBOX_REQUIRED);
    if !lacking.is_empty() {
        return Ok(vec![Finding::error(
            "outbox-column-missing",
            table.as_str(),
            format!("the table lacks required columns: {}", lacking.join(", ")),
            missing_columns_fix(&lacking, is_view),
        )]);
    }

    let indexed = catalog::has_pending_index(session, mapping).await?;
    let driver_findings = session.outbox(mapping, &shape, indexed).await?;
    let portable = match portable_findings(session, mapping, &shape, is_view, indexed).await {
        Err(error) if is_explained(&error, &driver_findings) => Vec::new(),
        result => result?,
    };
    Ok(dotted.into_iter().chain(portable).chain(driver_findings).collect())
}

/// Returns whether queries failed for a reason that one of the findings reports, such as a missing privilege.
fn is_explained(error: &UnitError, findings: &[Finding]) -> bool {
    matches!(error.meaning(), StoreError::Schema(_) | StoreError::Data(_)) && has_error(findings)
}

pub(crate) fn has_error(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.severity == Severity::Error)
}

/// Runs the outbox checks that are the same for every database.
async fn portable_findings(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
    is_view: bool,
    indexed: bool,
) -> Result<Vec<Finding>, UnitError> {
    let table = mapping.table();
    let mut findings = Vec::new();
    findings.extend(match ids::read(session.dialect(), mapping, shape) {
        Ok((_, finding)) => finding,
        Err(finding) => Some(finding),
    });
    findings.extend(ids::byte_order_finding(session, mapping, shape).await?);

    // Only the order of events needs `sequence`, and a migration does not add it to an existing table.
    let optional: Vec<&str> =
        shape.missing(&OUTBOX_OPTIONAL).into_iter().filter(|column| *column != "sequence").collect();
    if !optional.is_empty() {
        findings.push(Finding::warning(
            "outbox-column-optional",
            table.as_str(),
            format!(
                "the table lacks optional columns, so the features that need them are unavailable: {}",
                optional.join(", ")
            ),
            if is_view { VIEW } else { MIGRATE },
        ));
    }

    // A view has no indexes. The check of the claim's query plan covers the underlying table.
    if !is_view {
        findings.extend(duplicate_ids::missing_key_finding(session, mapping, shape).await?);
        findings.push(if indexed {
            Finding::fine("outbox-index", table.as_str(), "the index on pending rows exists")
        } else {
            let text = "the table has no index on status, available_at, event_id: every claim sorts and locks all due rows";
            Finding::error("outbox-index", table.as_str(), text, MIGRATE)
        });
    }

    findings.extend(mutable_columns::columns(session, mapping, shape).await?);
    findings.extend(headers::unreadable_header_findings(session, mapping, shape).await?);
    findings.extend(systemic_failures::findings(session, mapping, shape).await?);
    findings.extend(unclaimable_row_findings(session, mapping, shape).await?);
    Ok(findings)
}

/// Reports the rows that no relay can claim.
async fn unclaimable_row_findings(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Vec<Finding>, UnitError> {
    let table = mapping.table().as_str();
    let unclaimable_rows = match unclaimable::find(session, mapping, shape).await {
        Ok(unclaimable_rows) => unclaimable_rows,
        // Without the index, scanning a large table exceeds the statement timeout.
        Err(error) if matches!(error.meaning(), StoreError::Contended(_)) => {
            let text = "the search for rows that no relay can claim timed out";
            return Ok(vec![Finding::warning("outbox-rows", table, text, MIGRATE)]);
        }
        Err(error) => return Err(error),
    };
    if unclaimable_rows.is_empty() {
        return Ok(vec![Finding::fine(
            "outbox-rows",
            table,
            "every waiting row has a valid status, due time and id",
        )]);
    }
    Ok(unclaimable_rows.into_iter().map(|rows| rows.finding).collect())
}

/// Runs a query that samples the outbox. Returns no rows on a timeout, which `outbox-rows` reports.
async fn run_sample(session: &mut Session<'_>, select: Query) -> Result<Vec<Row>, UnitError> {
    match select.once().fetch_all(session).await.map_err(UnitError::from) {
        Err(error) if matches!(error.meaning(), StoreError::Contended(_)) => Ok(Vec::new()),
        rows => rows,
    }
}

/// Returns the fix for missing required columns. A migration cannot add the application's data columns.
pub(crate) fn missing_columns_fix(lacking: &[&str], is_view: bool) -> String {
    let content: Vec<&str> =
        lacking.iter().copied().filter(|column| OUTBOX_CONTENT.contains(column)).collect();
    if !content.is_empty() {
        return format!(
            "in `columns` of this outbox, set the table's own column names for: {}",
            content.join(", ")
        );
    }
    if is_view { VIEW } else { MIGRATE }.into()
}

/// Checks the marker table, then consign's own inbox tables, then the messages that are parked after
/// failures.
async fn inbox_findings(
    session: &mut Session<'_>,
    mapping: &MarkerMapping,
) -> Result<Vec<Finding>, UnitError> {
    let table = mapping.table();
    let mut findings = Vec::from_iter(names::dotted_name_findings(session, table).await?);
    if let Some(shape) = catalog::shape(session, MarkerMapping::TABLE, mapping.names()).await? {
        let optional = shape.missing(&MARKER_OPTIONAL);
        if !optional.is_empty() {
            findings.push(Finding::warning(
                "marker-column-optional",
                table.as_str(),
                format!("the table lacks {}: {}", optional.join(", "), describe_missing_columns(&optional)),
                MIGRATE,
            ));
        }

        for name in ["consumer_name", "business_key"] {
            if !shape.has(name) {
                findings.push(Finding::error(
                    "marker-column-missing",
                    table.as_str(),
                    format!("the table lacks the required column {name}"),
                    format!("in `columns` of [inbox], set the table's own column name for {name}"),
                ));
            }
        }

        let indexes = session.indexes(table).await?;
        findings.extend(session.markers(mapping, &shape, &indexes).await?);
    } else {
        let text = "the table does not exist";
        findings.push(Finding::error("marker-table-missing", table.as_str(), text, MIGRATE));
    }

    for (own, consequence) in OWN_TABLES {
        findings.extend(own_table(session, own, consequence).await?);
    }

    let parked = Identifier::table("consign_parked_delivery").expect("the constant is a valid table name");
    if catalog::exists(session, &parked).await? {
        match held::read_held_deliveries(session).await {
            Err(error) if is_explained(&error, &findings) => {}
            held => findings.extend(held?.iter().map(held::finding)),
        }
    }
    Ok(findings)
}

/// Describes the consequences of missing optional columns in the marker table.
fn describe_missing_columns(columns: &[&str]) -> String {
    let effect = |column: &&str| match *column {
        "fingerprint" => "consumers cannot compare by fingerprint",
        "applied_at" => "markers have no timestamp, so none can be purged",
        "aggregate_version" => "markers do not record aggregate versions",
        "comparison_version" => {
            "changing a consumer's comparison would turn duplicates of earlier messages into conflicts"
        }
        _ => "consign does not use the column",
    };
    columns.iter().map(effect).collect::<Vec<_>>().join("; ")
}

/// Checks that one of consign's own tables exists and has the columns of this release.
async fn own_table(
    session: &mut Session<'_>,
    table: &'static str,
    consequence: &str,
) -> Result<Option<Finding>, UnitError> {
    let added: &[&'static str] = match table {
        "consign_conflict" => &CONFLICT_ADDED,
        "consign_dead_delivery" => &DEAD_DELIVERY_ADDED,
        _ => &[],
    };
    let Some(present) = own_columns(session, table, added).await? else {
        return Ok(Some(Finding::error(
            "inbox-table-missing",
            table,
            format!("the table does not exist, so {consequence}"),
            MIGRATE,
        )));
    };

    let outdated = added.iter().any(|column| !present.contains(*column));
    Ok(outdated.then(|| {
        Finding::error(
            "inbox-table-outdated",
            table,
            format!("the table has the layout of an earlier consign release, so {consequence}"),
            MIGRATE,
        )
    }))
}

pub(crate) fn subject(table: &Identifier, column: &Column) -> String {
    format!("{table}.{}", column.name)
}

/// Renders the SQL of a fix on one line. The template can use the macros in `doctor_macros.sql`.
pub(crate) fn fix_sql(
    dialect: Dialect,
    mapping: &OutboxMapping,
    flags: &[(Flag, bool)],
    template: &str,
) -> String {
    let flags = enabled_flags(flags.iter().copied()).collect();
    let sql = dialect.rendering().names(mapping.names()).present(&flags).render(template);
    sql.lines().map(str::trim).collect::<Vec<_>>().join(" ")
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

    /// Checks who else has access to these tables and to consign's own.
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
