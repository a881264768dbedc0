//! Plans and applies the migrations that a config needs in each of its databases.

use std::collections::BTreeMap;

use anyhow::Context;
use consign_store::mapping::{ComparisonColumn, Identifier};
use consign_store::{Migration, Rebuilds, Schema};

use super::{Store, marker_mapping, outbox_mapping, relay_options};
use crate::Config;

/// `None` for the database in `[store]`, or the name of an outbox that has its own database.
type DatabaseName = Option<String>;

impl Store {
    /// Returns the pending migration statements for each database, starting with the one in `[store]`.
    pub async fn plan(&self, config: &Config) -> anyhow::Result<BTreeMap<DatabaseName, Vec<String>>> {
        let statements =
            |migration: Migration| migration.steps.into_iter().map(|step| step.statement).collect();
        let migrations = self.migrations(config).await?;
        Ok(migrations.into_iter().map(|(database, migration)| (database, statements(migration))).collect())
    }

    /// Like [`Self::plan`], with notes for the operator.
    pub async fn migrations(&self, config: &Config) -> anyhow::Result<BTreeMap<DatabaseName, Migration>> {
        let mut migrations = BTreeMap::<DatabaseName, Migration>::new();
        for (database, schema) in self.schemas(config)? {
            let planned = schema.migration().await.with_context(|| describe_database(database.as_deref()))?;
            let migration = migrations.entry(database).or_default();
            migration.notes.extend(planned.notes);
            for step in planned.steps {
                // Outboxes share consign's own tables, so their plans repeat these steps.
                if !migration.steps.contains(&step) {
                    migration.steps.push(step);
                }
            }
        }
        Ok(migrations)
    }

    /// Creates or extends the tables that the config needs. Returns the executed statements.
    pub async fn migrate(&self, config: &Config) -> anyhow::Result<Vec<String>> {
        self.migrate_with(config, Rebuilds::Allowed).await
    }

    /// Like [`Self::migrate`]. `rebuilds` controls statements that rebuild a table or block writes to it.
    pub async fn migrate_with(&self, config: &Config, rebuilds: Rebuilds) -> anyhow::Result<Vec<String>> {
        let mut statements = Vec::new();
        for (database, schema) in self.schemas(config)? {
            statements.extend(
                schema.apply_with(rebuilds).await.with_context(|| describe_database(database.as_deref()))?,
            );
        }
        Ok(statements)
    }

    /// Returns the sets of tables that the config needs, each with its database. A database can appear several times.
    fn schemas(&self, config: &Config) -> anyhow::Result<Vec<(DatabaseName, Schema)>> {
        let mut schemas = Vec::new();
        if config.produces() {
            for outbox in &config.outboxes {
                let relay = relay_options(config, outbox);
                let schema =
                    relay.schema(self.database_of(outbox), outbox_mapping(outbox)?, config.has_effects());
                let is_text = config.settings().text_outboxes.contains(&outbox.name);
                let schema = if is_text { schema.with_text_payload() } else { schema };
                schemas.push((outbox.database.as_ref().map(|_| outbox.name.clone()), schema));
            }
        }
        if config.needs_markers() {
            let schema = Schema::new(self.home.clone()).with_markers(marker_mapping(&config.inbox)?);
            schemas.push((None, schema.with_comparison(comparison_columns(config)?)));
        }
        if config.api.is_some() {
            schemas.push((None, Schema::new(self.home.clone()).with_requests()));
        }
        if config.transaction.is_some() {
            schemas.push((None, Schema::new(self.home.clone()).with_transactions()));
        }
        schemas.push((None, Schema::new(self.home.clone()).with_operations()));
        Ok(schemas)
    }
}

fn describe_database(database: Option<&str>) -> String {
    database.map_or_else(
        || "the database of [store]".into(),
        |outbox| format!("the database of outbox {outbox:?}"),
    )
}

/// Returns the distinct columns used by the consumers' current and earlier comparisons.
fn comparison_columns(config: &Config) -> anyhow::Result<Vec<ComparisonColumn>> {
    let mut columns: Vec<ComparisonColumn> = Vec::new();
    for consumer in &config.consumers {
        for (column, kind) in consumer.consumer.compared_columns() {
            let name = Identifier::column(column)?;
            if columns.iter().all(|known| known.name != name) {
                columns.push(ComparisonColumn { name, kind });
            }
        }
    }
    Ok(columns)
}
