//! Reports the columns of an append-only table that would not be published as Debezium publishes them.
//!
//! This applies to Kafka destinations with a `debezium` section, whose config must state the columns' types.
//! `consign doctor` shows the findings, and a relay logs them at its start.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use consign_store::{Database, SourceTable};

use crate::{Config, NeededSetting};

pub(super) async fn findings(
    config: &Config,
    database: &Database,
    table: &SourceTable,
) -> Result<Vec<Finding>, StoreError> {
    let columns = database.table_columns(table.table.clone()).await?;
    let columns: Vec<_> = columns.into_iter().map(|(column, _)| column).collect();

    let mut findings = Vec::new();
    for (name, destination) in &config.destinations {
        findings.extend(destination.needed_settings(table, &columns).into_iter().map(
            |NeededSetting { column, setting }| {
                Finding::warning(
                    "debezium-column-type",
                    format!("{}.{}", table.table, column.name),
                    format!(
                        "the column's type is {}, and consign would write it differently than Debezium",
                        column.declared
                    ),
                    match setting {
                        Some(setting) => format!("add {setting} to debezium of [destination.{name}]"),
                        None => {
                            "make consumers accept the database's text of this value, or use a text column"
                                .to_owned()
                        }
                    },
                )
            },
        ));
    }
    Ok(findings)
}
