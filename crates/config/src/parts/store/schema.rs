//! Plans and applies the migrations that a config needs in each of its databases.
//!
//! The work is divided into *parts*: the tables of each outbox, and then the other sets of tables in the database
//! of `[store]`. The methods of [`Store`] fail if any part does. [`MigrationPlan`] lets the other outboxes go on.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use anyhow::Context;
use consign_store::mapping::{ComparisonColumn, Identifier};
use consign_store::schema::with_exact_payload;
use consign_store::{Migration, Rebuilds, Schema};
use futures_util::{StreamExt, stream};

use super::{Store, marker_mapping, outbox_mapping, relay_options};
use crate::Config;
use crate::outbox::PayloadType;

/// `None` for the database in `[store]`, or the name of an outbox that has its own database.
type DatabaseName = Option<String>;

impl Store {
    /// Creates or extends the tables that the config needs. Returns the executed statements.
    pub async fn migrate(&self, config: &Config) -> anyhow::Result<Vec<String>> {
        let mut statements = Vec::new();
        for part in self.parts(config)? {
            statements.extend(part.apply(Rebuilds::Allowed).await?);
        }
        Ok(statements)
    }

    async fn plan_parts(&self, config: &Config) -> anyhow::Result<MigrationPlan> {
        const CONCURRENT_PARTS: usize = 8;
        let mut planning = Vec::new();
        for part in self.parts(config)? {
            planning.push(Box::pin(async move {
                let planned = part.schema.migration().await.with_context(|| part.describe());
                (part, planned)
            }));
        }
        Ok(MigrationPlan(stream::iter(planning).buffered(CONCURRENT_PARTS).collect().await))
    }

    /// Returns the sets of tables that the config needs. A database can appear several times.
    fn parts(&self, config: &Config) -> anyhow::Result<Vec<TableSet>> {
        let mut parts = Vec::new();
        if config.produces() {
            for outbox in &config.outboxes {
                let relay = relay_options(config, outbox);
                let schema =
                    relay.schema(self.database_of(outbox), outbox_mapping(outbox)?, config.has_effects());
                let schema = match outbox.payload_type {
                    Some(PayloadType::Text) => schema.with_text_payload(),
                    Some(PayloadType::Json) => schema,
                    None => with_exact_payload(schema),
                };
                parts.push(TableSet {
                    schema,
                    database: outbox.database.as_ref().map(|_| outbox.name.clone()),
                    outbox: (config.outboxes.len() > 1).then(|| outbox.name.clone()),
                });
            }
        }

        let mut schemas = Vec::new();
        if config.needs_markers() {
            let schema = Schema::new(self.home.clone()).with_markers(marker_mapping(&config.inbox)?);
            let schema = if has_handler_markers(config) { schema.with_push_index() } else { schema };
            schemas.push(schema.with_comparison(comparison_columns(config)?));
        }
        if config.api.is_some() {
            schemas.push(Schema::new(self.home.clone()).with_requests());
        }
        if config.transaction.is_some() {
            schemas.push(Schema::new(self.home.clone()).with_transactions());
        }
        schemas.push(Schema::new(self.home.clone()).with_operations());
        parts.extend(schemas.into_iter().map(|schema| TableSet { schema, database: None, outbox: None }));
        Ok(parts)
    }
}

/// The tables of one outbox, or another set of tables in the database of `[store]`.
struct TableSet {
    schema: Schema,
    database: DatabaseName,
    /// The name of its outbox, if the config has several.
    outbox: Option<String>,
}

impl TableSet {
    fn describe(&self) -> String {
        match (&self.database, &self.outbox) {
            (Some(outbox), _) => format!("the database of outbox {outbox:?}"),
            (None, Some(outbox)) => format!("the tables of outbox {outbox:?}"),
            (None, None) => "the database of [store]".into(),
        }
    }

    async fn apply(&self, rebuilds: Rebuilds) -> anyhow::Result<Vec<String>> {
        self.schema.apply_with(rebuilds).await.with_context(|| self.describe())
    }
}

/// The pending migration of each part of a config, or why it could not be planned.
pub struct MigrationPlan(Vec<(TableSet, anyhow::Result<Migration>)>);

impl MigrationPlan {
    /// Plans the migration. With several outboxes, a part that fails does not stop the others.
    pub async fn read(store: &Store, config: &Config) -> anyhow::Result<Self> {
        let plan = store.plan_parts(config).await?;
        if config.outboxes.len() > 1 && plan.0.iter().any(|(_, planned)| planned.is_ok()) {
            return Ok(plan);
        }
        // With one outbox, or if every part has failed, return the first error.
        Ok(Self(plan.into_all()?.into_iter().map(|(part, planned)| (part, Ok(planned))).collect()))
    }

    fn into_all(self) -> anyhow::Result<Vec<(TableSet, Migration)>> {
        self.0.into_iter().map(|(part, planned)| Ok((part, planned?))).collect()
    }

    /// Removes the parts that could not be planned, and returns their errors.
    pub fn take_failures(&mut self) -> Vec<anyhow::Error> {
        self.0
            .extract_if(.., |(_, planned)| planned.is_err())
            .filter_map(|(_, planned)| planned.err())
            .collect()
    }

    /// Returns the pending migration of each database, starting with the one in `[store]`. It omits the parts that
    /// could not be planned.
    pub fn migrations(&self) -> BTreeMap<DatabaseName, Migration> {
        merge(self.0.iter().filter_map(|(part, planned)| Some((part, planned.as_ref().ok()?.clone()))))
    }

    /// Migrates each part in turn, and returns the executed statements and the errors. It continues after an error
    /// only if that part is one of several outboxes. `progress` gets the number of finished parts and their total.
    pub async fn apply(
        self,
        rebuilds: Rebuilds,
        mut progress: impl FnMut(usize, usize),
    ) -> (Vec<String>, Vec<anyhow::Error>) {
        let mut statements = Vec::new();
        let mut failures = Vec::new();
        for (place, (part, _)) in self.0.iter().enumerate() {
            match part.apply(rebuilds).await {
                Ok(executed) => statements.extend(executed),
                Err(error) => {
                    failures.push(error);
                    if part.outbox.is_none() {
                        break;
                    }
                }
            }
            progress(place + 1, self.0.len());
        }
        (statements, failures)
    }
}

/// Combines the migrations of the parts into one for each database.
fn merge(
    parts: impl IntoIterator<Item = (impl Borrow<TableSet>, Migration)>,
) -> BTreeMap<DatabaseName, Migration> {
    let mut migrations = BTreeMap::<DatabaseName, Migration>::new();
    for (part, planned) in parts {
        let migration = migrations.entry(part.borrow().database.clone()).or_default();
        migration.notes.extend(planned.notes);
        for step in planned.steps {
            // Outboxes share consign's own tables, so their plans repeat these steps.
            if !migration.steps.contains(&step) {
                migration.steps.push(step);
            }
        }
    }
    migrations
}

/// Returns whether a push handler or a listener writes its markers to the database of `[store]`.
fn has_handler_markers(config: &Config) -> bool {
    let of_queues = config.push_consumers().map(|it| it.consumer.name());
    let mut names = of_queues.chain(config.direct_consumers().map(|(name, _)| name));
    names.any(|name| config.keeps_records(name) && config.applied(name).is_none())
        || !config.inbox.other_names.is_empty()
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
