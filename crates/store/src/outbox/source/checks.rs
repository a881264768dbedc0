//! The `doctor` checks for a *source table*: the application's own outbox table, whose failed events go to an
//! ordinary outbox, the *retry table*.
//!
//! The relay marks each sent row of a source table, or deletes it if the table is *append-only*. It never
//! sees a row that the producer deletes in the same transaction. For such producers, `copy_trigger`
//! writes a trigger that copies each new row into the outbox.
//!
//! The submodules check:
//!
//! - `marker`: the columns that show whether a row is sent;
//! - `sequence`: the column that orders the rows;
//! - `contradictions`, with the word lists of `spellings`: whether the stored rows fit the config;
//! - `deletes`: whether other programs delete rows;
//! - `pending`: whether all relays select the same rows.
//!
//! An [`Intake`] runs the queries on the source table. Names and codes with "append only" may concern any source
//! table.

use consign_core::finding::{Finding, counted};
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::failure::is_missing;
use crate::driver::rendered::Sql;
use crate::driver::session::query;
use crate::driver::{Backend, catalog, zone_literal};
use crate::flag::{Flag, enabled_flags};
use crate::outbox::Outbox;
use crate::outbox::source::{Intake, SourceTable};
use crate::sql::COPY_TRIGGER;
use crate::table::headers;
use crate::table::ids::UuidBytes;
use crate::table::introspection::{Column, ColumnKind};
use crate::table::mapping::{Identifier, OutboxMapping};

pub mod contradictions;
mod deletes;
mod marker;
pub mod pending;
pub mod sequence;
pub mod spellings;

pub use deletes::DeleteWatch;

/// The standard names of the columns that hold an event's content in the retry table.
const CONTENT_COLUMNS: [&str; 5] = ["event_id", "aggregate_type", "aggregate_id", "event_type", "payload"];

const STOP_DELETING: &str = "make producers keep their rows (Quarkus: \
    quarkus.debezium-outbox.remove-after-insert=false), stop clean-up jobs, and revoke their DELETE privilege; or \
    install the trigger of `consign migrate --print --copy-trigger`";

/// Whether a check also advises on indexes, for which it counts sent rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CheckDepth {
    /// For `doctor` and the start of a relay.
    Thorough,
    /// For `status` and the dashboard, which run all the time.
    Recurring,
}

/// Like [`Outbox::source_findings`], at a cost that does not grow with the sent rows of an indexed table.
pub async fn recurring_source_findings(
    outbox: &Outbox,
    table: &SourceTable,
) -> Result<Vec<Finding>, StoreError> {
    outbox.check_source(table, CheckDepth::Recurring).await
}

impl<D: Backend> Outbox<D> {
    /// Checks the source `table`, and this outbox as its retry table.
    pub async fn source_findings(&self, table: &SourceTable) -> Result<Vec<Finding>, StoreError> {
        self.check_source(table, CheckDepth::Thorough).await
    }

    async fn check_source(&self, table: &SourceTable, depth: CheckDepth) -> Result<Vec<Finding>, StoreError> {
        let source = self.intake(table.clone());
        let name = table.table.as_str();
        let status = match source.status(1).await {
            Err(StoreError::Schema(text)) => {
                let section = if table.is_append_only() { "append_only" } else { "source" };
                let fix = format!(
                    "correct [outbox.{section}] or the table; if one of consign's tables is missing, run `consign migrate`"
                );
                return Ok(vec![Finding::error("append-only-table", name, text, fix)]);
            }
            status => status?,
        };

        let mut findings = self.retry_findings(table).await?;
        findings.extend(source.storage_findings().await?);
        for own in ["consign_intake", "consign_passed_by", "consign_receipt", "consign_copy"] {
            let own = Identifier::table(own).expect("the constant is a valid table name");
            findings.extend(self.store().storage_findings(&own).await?);
        }
        findings.extend(marker::findings(self.store(), &source, table, depth).await?);

        // An operator must *adopt* a table with existing rows, and so decide whether they are published.
        if table.is_append_only() && status.adopted.is_none() && status.waiting > 0 {
            let text =
                "the table has rows that may already be published, so no relay publishes any of its rows";
            let fix =
                "run `consign adopt --existing-rows publish`, or `consign adopt --existing-rows delete`";
            findings.push(Finding::error("append-only-not-adopted", name, text, fix));
        }

        // The relay skips a row that it can neither mark or delete, nor move to the retry table.
        if let Some(row) = source.passed_by(None, 1).await?.pop() {
            let rows = counted(status.passed_by, "row");
            let id = row.event_id;
            let reason = row.reason;
            let text = format!("the relay skips {rows}, such as {id:?}: {reason}");
            let fix = "remove that cause; the relay tries again by itself";
            findings.push(Finding::error("append-only-passed-by", name, text, fix));
        }

        findings.extend(reused_ids_finding(&source, table, status.rows_met).await?);
        let outdated = match source.outdated_copies().await {
            // The findings above report a missing table.
            Err(error) if is_missing(&error) => Vec::new(),
            outdated => outdated?,
        };
        if !outdated.is_empty() {
            let text = format!(
                "{} or their mapping changed after a failed publish, such as {:?}, so the next retry sends the \
                 current message, while `trace` and `dead` still show the earlier one",
                counted(outdated.len(), "pending row"),
                &outdated[..outdated.len().min(10)]
            );
            let fix = format!(
                "wait for the retry; unless the mode is ordered, you can also delete these events from {} to send them \
                 at once",
                self.mapping().table()
            );
            findings.push(Finding::warning("source-copy-outdated", name, text, fix));
        }

        if self.can_detect_deletes(table) {
            findings.extend(self.delete_findings(table, status.adopted.is_some()).await?);
        }

        if findings.is_empty() {
            let step = if table.keeps_rows() { "mark" } else { "delete" };
            findings.push(Finding::fine(
                "append-only",
                name,
                format!("relays can publish and {step} its rows"),
            ));
        }
        Ok(findings)
    }

    /// Looks for signs of producers that delete their rows.
    async fn delete_findings(
        &self,
        table: &SourceTable,
        is_adopted: bool,
    ) -> Result<Vec<Finding>, StoreError> {
        let name = table.table.as_str();
        let mut findings = Vec::new();
        if let rows @ 1.. = self.deleted_by_others(table).await? {
            let text = format!(
                "another program has deleted {}, and may have lost their events",
                counted(rows, "row")
            );
            let fix =
                format!("{STOP_DELETING}. Then clear this error with `DELETE FROM consign_foreign_delete`");
            findings.push(Finding::error("append-only-rows-deleted", name, text, fix));
        }

        match deletes::count(self.store(), &table.table).await? {
            Err(why) => findings.push(Finding::warning(
                "append-only-counters",
                name,
                format!("consign cannot detect producers that delete their rows, whose events would be lost: {why}"),
                "on MySQL and MariaDB, turn on performance_schema and grant SELECT on \
                 performance_schema.table_io_waits_summary_by_table; on PostgreSQL, turn on track_counts; or revoke \
                 the producers' DELETE privilege, so that they cannot delete",
            )),
            Ok(count) if count.deletes > 0 && !is_adopted => {
                let text = format!(
                    "the server has counted {} before the first start; a row that its producer deletes is never published",
                    counted(count.deletes, "deleted row")
                );
                findings.push(Finding::warning("append-only-deletes", name, text, STOP_DELETING));
            }
            Ok(_) => {}
        }
        Ok(findings)
    }

    /// Checks that rows can move from `table` to this outbox.
    async fn retry_findings(&self, table: &SourceTable) -> Result<Vec<Finding>, StoreError> {
        let shape = match self.shape().await {
            // The outbox's own findings report this.
            Err(StoreError::Schema(_)) => return Ok(Vec::new()),
            shape => shape?,
        };

        let mut findings = Vec::new();
        let quote = self.dialect().quote;
        let retry_table = self.mapping().table();
        let to = retry_table.quoted(quote);
        // MariaDB refuses an INSERT that omits a required column, even under EXPLAIN.
        let written = CONTENT_COLUMNS.into_iter();
        let written = written.filter(|standard| shape.has(standard));
        let written =
            written.filter_map(|standard| Some(self.mapping().names().get(standard)?.quoted(quote)));
        let columns = written.collect::<Vec<_>>().join(", ");

        let source = self.intake(table.clone());
        if let Err(StoreError::Schema(text)) = source.check_retry_table().await {
            findings.push(Finding::error(
                "append-only-table",
                retry_table.as_str(),
                text,
                "correct [[outbox]]",
            ));
        }

        if let Err(StoreError::Schema(text)) = source.probe_writes().await {
            let fix = if table.keeps_rows() {
                format!(
                    "GRANT UPDATE ON {} to the relay's account, or correct `sent` and `failed`",
                    table.table
                )
            } else {
                format!("GRANT DELETE ON {} to the relay's account", table.table)
            };
            findings.push(Finding::error("append-only-rights", table.table.as_str(), text, fix));
        }

        // EXPLAIN checks the privileges, and fires no trigger.
        let insert = (
            "INSERT",
            format!("EXPLAIN INSERT INTO {to} ({columns}) SELECT {columns} FROM {to} WHERE 1 = 0"),
        );
        let delete = table.keeps_rows().then(|| ("DELETE", format!("EXPLAIN DELETE FROM {to} WHERE 1 = 0")));
        for (privilege, probe) in std::iter::once(insert).chain(delete) {
            let probe = query(&Sql::written(self.dialect(), probe)).once();
            let probing = self.store().read(|session| async { Ok(probe.fetch_all(session).await?) }.boxed());
            if let Err(StoreError::Schema(text)) = probing.await {
                let fix = format!("GRANT {privilege} ON {retry_table} to the relay's account");
                findings.push(Finding::error("append-only-rights", retry_table.as_str(), text, fix));
            }
        }

        let source_columns = self.store().table_columns(table.table.clone()).await?;
        let mut unfit = Vec::new();
        for standard in CONTENT_COLUMNS {
            let Some(source) = table.column(standard) else { continue };
            let Some((source, _)) =
                source_columns.iter().find(|(column, _)| column.name.eq_ignore_ascii_case(source.as_str()))
            else {
                continue;
            };
            let fits = shape.column(standard).is_some_and(|column| can_hold_copy(column, source, standard));
            unfit.extend((!fits).then(|| self.mapping().names()[standard].as_str()));
        }
        if !unfit.is_empty() {
            findings.push(Finding::warning(
                "retry-table-narrow",
                retry_table.as_str(),
                format!("these columns cannot take every value of {}: {}", table.table, unfit.join(", ")),
                "give them the types of the source table's columns, or name a new table in [[outbox]] and run \
                 `consign migrate`",
            ));
        }
        Ok(findings)
    }

    /// Returns the SQL of a trigger that copies each new row of `table` into this outbox, as migrated.
    pub async fn copy_trigger(&self, table: &SourceTable) -> Result<String, StoreError> {
        let dialect = self.dialect();
        let mut names = self.mapping().names().clone();
        let source_columns = self.store().table_columns(table.table.clone()).await?;
        let is_bytes = |name: &Identifier| {
            source_columns
                .iter()
                .any(|(it, _)| it.name.eq_ignore_ascii_case(name.as_str()) && it.kind == ColumnKind::Bytes)
        };

        // Reject what the trigger cannot do. Header names become SQL strings, which limits their characters.
        let refusal = if dialect.template(COPY_TRIGGER).is_empty() {
            Some(
                "consign has a trigger only for PostgreSQL, MySQL and MariaDB: let the producers write to the outbox",
            )
        } else if source_columns.is_empty() {
            Some("it does not exist: correct [outbox.append_only]")
        } else if !table.has_debezium_layout() {
            Some("a trigger can copy only the columns that [outbox.append_only] maps")
        } else if is_bytes(&table.event_id) && table.ids.bytes != UuidBytes::InOrder {
            Some("the trigger cannot reorder the bytes of an id: remove id_bytes")
        } else {
            table
                .header_columns
                .iter()
                .any(|(header, _)| header.contains(['\'', '\\', '$']))
                .then_some("rename its headers")
        };
        if let Some(why) = refusal {
            return Err(StoreError::Schema(format!("cannot write a trigger for {}: {why}", table.table)));
        }

        let own = names.clone();
        let shape = self
            .store()
            .read(|session| async move { catalog::shape(session, OutboxMapping::TABLE, &own).await }.boxed());
        let payload = shape.await?.and_then(|shape| Some(shape.column("payload")?.kind));

        // Map the names in `copy_trigger.sql`. The table's name is cut so that the whole name has at most 63
        // bytes. An absent optional column maps to any column, because the flags below omit its lines.
        let trigger = format!("consign_copy_{:.50}", table.table.local());
        names.insert("copy_name", Identifier::joined(table.table.schema(), &trigger));
        for (standard, actual) in [
            ("from_table", &table.table),
            ("from_id", &table.event_id),
            ("from_aggregate_type", &table.aggregate_type),
            ("from_aggregate_id", &table.aggregate_id),
            ("from_type", &table.event_type),
            ("from_payload", &table.payload),
            ("from_headers", table.headers.as_ref().unwrap_or(&table.payload)),
            ("from_created_at", table.created_at.as_ref().unwrap_or(&table.payload)),
        ] {
            names.insert(standard, actual.clone());
        }

        let flags = enabled_flags([
            (Flag::BINARY_ID, is_bytes(&table.event_id)),
            (Flag::FROM_BYTES, is_bytes(&table.payload)),
            (Flag::FROM_HEADERS, table.headers.is_some()),
            (Flag::FROM_CREATED_AT, table.created_at.is_some()),
            (Flag::JSON, payload == Some(ColumnKind::Json)),
            (Flag::TEXT_PAYLOAD, payload == Some(ColumnKind::Text)),
        ])
        .collect();

        // Fill in the `{…}` placeholders. `{pairs}` are the arguments that build a JSON object from header
        // columns.
        let pair = |(header, column): &(String, Identifier)| {
            dialect.rendering().render(&format!("'{header}', @text(NEW.\"{column}\")"))
        };
        let pairs: Vec<String> = table.header_columns.iter().map(pair).collect();
        let sql = dialect.rendering().names(&names).present(&flags).render(dialect.template(COPY_TRIGGER));
        let sql = sql.replace("{pairs}", &pairs.join(", "));

        // Find a dollar quote for the function's body that the SQL does not contain. A name can have dollar
        // signs.
        let tag = (0..sql.len()).map(|number| format!("$body{number}$")).find(|tag| !sql.contains(tag));
        let empty = headers::EMPTY.map(|text| format!("'{}'", text.to_ascii_lowercase())).join(", ");
        let zone = zone_literal(self.store().driver().time_zone().unwrap_or("UTC"));
        Ok(sql
            .replace("{tag}", &tag.unwrap_or_default())
            .replace("{empty}", &empty)
            .replace("{quote}", "'\"'")
            .replace("{zone}", &zone))
    }
}

/// Returns whether the retry table's `column`, whose standard name is `standard`, can store every value of `source`.
fn can_hold_copy(column: &Column, source: &Column, standard: &str) -> bool {
    let is_text =
        matches!(source.kind, ColumnKind::Text | ColumnKind::Bytes) && source.declared != "binary(16)";
    // A UUID has 36 characters, and longer names than 255 cannot be published.
    let length = if is_text { source.length.unwrap_or(u64::MAX) } else { 36 };
    let length = if standard == "payload" { length } else { length.min(255) };
    let is_compatible = [source.kind, ColumnKind::Text, ColumnKind::Bytes].contains(&column.kind);
    is_compatible
        && column.length.is_none_or(|limit| limit >= length)
        && (column.nullable || !source.nullable || standard.starts_with("event_"))
}

/// Warns if numeric ids are being reused, as after a TRUNCATE that restarts the numbering. The sign is that
/// relays have `published` at least twice as many rows as the highest sent id.
async fn reused_ids_finding(
    source: &Intake,
    table: &SourceTable,
    published: u64,
) -> Result<Option<Finding>, StoreError> {
    /// The count is inexact after a crash, and includes the rows that the application has made pending again.
    const TOLERANCE: u64 = 10;
    if published < TOLERANCE {
        return Ok(None);
    }
    let highest = source.highest_sent_id().await?;
    Ok(highest.filter(|highest| published >= highest.saturating_mul(2).max(highest.saturating_add(TOLERANCE))).map(|highest| {
        Finding::warning(
            "source-ids-reused",
            format!("{}.{}", table.table, table.event_id),
            format!(
                "relays have published {published} rows, but the highest sent id is {highest}, so ids are being reused, \
                 as after a TRUNCATE; a consumer that deduplicates by id drops these events"
            ),
            format!(
                "make the column's next value higher than every id that it has had, at least {}; then send the events \
                 with reused ids again, as new rows",
                published + 1
            ),
        )
    }))
}
