//! Reads what `consign init` needs to map an outbox table that has not been migrated. Nothing here writes.

use consign_core::finding::{Finding, Severity};
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::catalog;
use crate::driver::database::Database;
use crate::driver::rendered::Sql;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::findings::unclaimable::STATUS_VALUES_MAX;
use crate::findings::{ids, missing_columns_fix};
use crate::flag::Flag;
use crate::sql::{INTROSPECT_NAMES, UNTAKEN_WORD};
use crate::table::ids::UuidBytes;
use crate::table::introspection::{Column, TableShape};
use crate::table::mapping::{Identifier, OUTBOX_REQUIRED, OutboxMapping};
use crate::table::status_column;

impl Database {
    /// Returns the names of all tables and views as a config spells them. [`Identifier::table`] may reject some.
    pub async fn table_names(&self) -> Result<Vec<String>, StoreError> {
        let listing = self.list(query(&Sql::own(self.dialect(), INTROSPECT_NAMES)), |row| {
            let schema: Option<String> = row.get("other_schema")?;
            Ok(Identifier::joined(schema.as_deref(), &row.get::<String>("name")?).to_string())
        });
        listing.await
    }

    /// Returns the columns of a table, each with whether its values are unique; none if the table does not exist.
    pub async fn table_columns(&self, table: Identifier) -> Result<Vec<(Column, bool)>, StoreError> {
        let reading = self.read(move |session| {
            async move {
                let mut keys = session.indexes(&table).await?;
                keys.retain(|index| index.unique && !index.partial);
                let described = session.columns(&table).await?.into_iter().map(|column| {
                    let name = [column.name.to_ascii_lowercase()];
                    let unique = column.numbered || keys.iter().any(|key| key.columns() == name);
                    (column, unique)
                });
                Ok(described.collect())
            }
            .boxed()
        });
        reading.await
    }

    /// Returns the declared values of an outbox's status column, or else up to 32 of the stored ones.
    pub async fn status_values(&self, mapping: OutboxMapping) -> Result<Vec<String>, StoreError> {
        self.read(move |session| async move { status_values(session, &mapping).await }.boxed()).await
    }

    /// Returns the errors in an outbox's definition that a migration does not fix, and the byte order of its
    /// UUIDs if that is not the configured one.
    pub async fn review_outbox(
        &self,
        mapping: OutboxMapping,
    ) -> Result<(Vec<Finding>, Option<UuidBytes>), StoreError> {
        self.read(move |session| async move { review(session, &mapping).await }.boxed()).await
    }
}

/// Reads the outbox's definition. Only the table and its id column have to exist.
async fn shape(session: &mut Session<'_>, mapping: &OutboxMapping) -> Result<TableShape, UnitError> {
    let shape = catalog::shape(session, OutboxMapping::TABLE, mapping.names()).await?;
    let missing =
        || StoreError::Schema(format!("{} or its id column does not exist", mapping.table())).into();
    shape.filter(|shape| shape.has("event_id")).ok_or_else(missing)
}

async fn status_values(session: &mut Session<'_>, mapping: &OutboxMapping) -> Result<Vec<String>, UnitError> {
    let shape = shape(session, mapping).await?;
    if let Some(declared) = shape.column("status").and_then(status_column::declared) {
        return Ok(declared);
    }
    // Each query returns the next distinct value after the last one, so that none reads the whole table.
    let mut values: Vec<String> = Vec::new();
    for _ in 0..STATUS_VALUES_MAX {
        // `UNMAPPED` omits the comparison with the standard statuses, which the column's type may reject.
        let flags = [(Flag::AFTER, !values.is_empty()), (Flag::UNMAPPED, true)];
        let text = Sql::with_flags(session.dialect(), UNTAKEN_WORD, mapping.names(), &shape, flags);
        let select = query(&text).set("after", values.last().map(String::as_str));
        let Some(row) = select.once().fetch_optional(session).await? else { break };
        values.push(String::from_utf8_lossy(&row.get::<Vec<u8>>("word")?).into_owned());
    }
    values.dedup();
    Ok(values)
}

async fn review(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
) -> Result<(Vec<Finding>, Option<UuidBytes>), UnitError> {
    let shape = shape(session, mapping).await?;
    let table = mapping.table();
    // Run the driver's `doctor` checks. Ignore the claim's query plan, because the migration adds its index.
    let has_pending_index = false;
    let mut findings = session.outbox(mapping, &shape, has_pending_index).await?;
    findings.retain(|finding| finding.severity == Severity::Error && finding.code != "outbox-claim-plan");
    findings.extend(ids::read(session.dialect(), mapping, &shape).err());
    // A migration can add missing columns to a table, but not to a view.
    if !shape.is_complete() && catalog::is_view(session, table).await? {
        let lacking = shape.missing(&OUTBOX_REQUIRED);
        let text = format!("the view lacks required columns: {}", lacking.join(", "));
        findings.push(Finding::error(
            "outbox-column-missing",
            table.as_str(),
            text,
            missing_columns_fix(&lacking, true),
        ));
    }
    Ok((findings, ids::other_order(session, mapping, &shape).await?))
}
