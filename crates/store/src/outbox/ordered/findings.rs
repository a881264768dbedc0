//! The `doctor` checks for an outbox in ordered mode.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use super::{OrderedOutbox, aggregate_index};
use crate::driver::catalog;
use crate::driver::database::Backend;
use crate::driver::dialect::Typing;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::findings::mutable_columns;
use crate::outbox::order::findings::{column_types, missing_index, sequence};
use crate::table::mapping::{Identifier, OutboxMapping};

impl<D: Backend> OrderedOutbox<D> {
    /// Runs the checks for ordered mode, which [`findings`](crate::outbox::Outbox::findings) does not include.
    pub async fn ordered_findings(&self) -> Result<Vec<Finding>, StoreError> {
        let mapping = self.outbox.mapping().clone();
        let partitions = self.settings().partitions;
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
    let table = mapping.table();
    let names = mapping.names();
    let Some(shape) = catalog::shape(session, OutboxMapping::TABLE, names).await? else {
        return Ok(Vec::new());
    };

    let mut findings = vec![sequence(session, table, &shape).await?];
    findings.extend(column_types(table, &shape));
    findings.extend(mutable_columns::order(session, mapping, &shape).await?);
    let target = session.alter_target(table).await?;
    let aggregate = ["aggregate_type", "aggregate_id"].into_iter().filter_map(|name| shape.column(name));
    findings.extend(aggregate.filter_map(|column| session.aggregate_column(&target, column)));

    // SQLite reports its auto-increment key as nullable, but never stores NULL in it.
    let declared = session.dialect().typing == Typing::Declared;
    if let Some(column) = shape.column("sequence").filter(|column| declared && column.nullable) {
        findings.push(Finding::error(
            "outbox-order-sequence",
            format!("{table}.{}", column.name),
            "the column allows NULL, and rows without a sequence number have no defined order",
            "make it a BIGINT NOT NULL auto-increment or identity column with a unique key",
        ));
    }

    if aggregate_index(session, mapping, &shape).await?.is_some() {
        findings.push(Finding::fine("outbox-order-index", table.as_str(), "the index on aggregates exists"));
    } else {
        findings.push(missing_index(session, mapping, &shape).await?);
    }

    if partitions > 0 {
        for own in ["consign_partition", "consign_relay"] {
            let name = Identifier::table(own).expect("the constant is a valid table name");
            if !catalog::exists(session, &name).await? {
                findings.push(Finding::error(
                    "outbox-order-table-missing",
                    own,
                    "the table does not exist, so relays cannot share partitions",
                    "run `consign migrate`, or set relay.partitions to 0",
                ));
            }
        }
    }
    Ok(findings)
}
