//! What `doctor` reports about a table whose events are to be published in order.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use super::{OrderedOutbox, aggregate_index};
use crate::database::Backend;
use crate::demand::Typing;
use crate::findings::changing;
use crate::introspection::TableShape;
use crate::introspection::look;
use crate::mapping::{Identifier, OutboxMapping};
use crate::order::findings::{columns, missing_index};
use crate::session::Session;
use crate::unit::UnitError;

impl<D: Backend> OrderedOutbox<D> {
    /// Checks what the order of this outbox rests on. Looks at the table afresh; what [`Outbox::findings`] reports is
    /// not repeated.
    ///
    /// [`Outbox::findings`]: crate::Outbox::findings
    ///
    /// # Errors
    /// The database cannot be reached.
    pub async fn ordered_findings(&self) -> Result<Vec<Finding>, StoreError> {
        let (mapping, partitions) = (self.outbox.mapping().clone(), self.settings().partitions);
        let reading = self
            .outbox
            .store()
            .read(move |session| async move { findings(session, &mapping, partitions).await }.boxed());
        reading.await
    }
}

async fn findings(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    partitions: u16,
) -> Result<Vec<Finding>, UnitError> {
    let (table, names) = (mapping.table(), mapping.names());
    let Some(shape) = look::shape(session, OutboxMapping::TABLE, names).await? else {
        return Ok(Vec::new());
    };
    let mut findings = columns(table, &shape);
    findings.extend(changing::order(session, mapping, &shape).await?);
    #[cfg(feature = "mysql")]
    findings.extend(same_aggregates(table, &shape));
    // SQLite calls its counting key nullable, and numbers every row.
    let declared = session.dialect().typing() == Typing::Declared;
    if let Some(column) = shape.column("sequence").filter(|column| declared && column.nullable) {
        findings.push(Finding::error(
            "outbox-order-sequence",
            format!("{table}.{}", column.name),
            "may be NULL: rows without a number come before all others",
            "make it BIGINT NOT NULL AUTO_INCREMENT with a unique key",
        ));
    }
    if aggregate_index(session, mapping, &shape).await?.is_some() {
        findings.push(Finding::fine(
            "outbox-order-index",
            table.as_str(),
            "the index of aggregates is there",
        ));
    } else {
        findings.push(missing_index(mapping, &shape, session.dialect().quote()));
    }
    if partitions > 0 {
        for own in ["consign_partition", "consign_relay"] {
            let name = Identifier::table(own).expect("a constant name");
            if !look::exists(session, &name).await? {
                findings.push(Finding::error(
                    "outbox-order-table-missing",
                    own,
                    "there is no such table, so relays cannot share partitions",
                    "run `consign migrate`, or set relay.partitions to 0",
                ));
            }
        }
    }
    Ok(findings)
}

/// Keys that a collation takes for the same are one aggregate.
#[cfg(feature = "mysql")]
fn same_aggregates(table: &Identifier, shape: &TableShape) -> Vec<Finding> {
    let columns = ["aggregate_type", "aggregate_id"].into_iter().filter_map(|name| shape.column(name));
    columns
        .filter_map(|column| {
            crate::mysql::findings::key_column("outbox-order-collation", table, column, Finding::warning)
        })
        .collect()
}
