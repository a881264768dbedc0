//! Creates the databases, tables and broker topology that a config needs.
//!
//! This is `[setup]` with `on_start`, for examples, tests and trials. Every step can be repeated.

use anyhow::Context;
use consign_core::ports::StoreError;
use consign_store::driver::encryption::with_tls_advice;
use consign_store::{Rebuilds, mysql, postgres};
use sqlx::Connection;
use sqlx::mysql::MySqlConnection;

use crate::parsing::text;
use crate::parts::store::schema::MigrationPlan;
use crate::{Config, ConnectionUrl, Database, parts};

/// Creates the database, the business tables of `setup.sql_file`, consign's tables and the topology.
pub async fn set_up(config: &Config) -> anyhow::Result<()> {
    let failures = set_up_databases(config).await?;
    set_up_topology(config).await?;
    failures.into_iter().next().map_or(Ok(()), Err)
}

/// Creates the databases and their tables. With several outboxes, one that fails does not stop the others, and its
/// error is in the returned list.
pub async fn set_up_databases(config: &Config) -> anyhow::Result<Vec<anyhow::Error>> {
    let mut failures = Vec::new();
    if let Some(url) = config.store.database.server_url() {
        create_database(url).await.context("cannot create the database of [store]")?;
    }
    for outbox in &config.outboxes {
        if let Some(url) = outbox.database.as_ref().and_then(Database::server_url) {
            let name = &outbox.name;
            let created = create_database(url).await;
            match created.with_context(|| format!("cannot create the database of outbox {name:?}")) {
                Err(error) if config.outboxes.len() > 1 => failures.push(error),
                created => created?,
            }
        }
    }

    let store = parts::open_store(config).await?;
    if let Some(file) = &config.setup.sql_file {
        let sql = text::read(file, text::Limit::SQL)
            .map_err(|problem| anyhow::anyhow!("{} {problem}", file.display()))?;
        if !config.store.database.accepts_nul_in_sql() {
            text::check_sql(&sql).map_err(|problem| anyhow::anyhow!("{} {problem}", file.display()))?;
        }
        store.home.run(&sql).await.with_context(|| format!("setup.sql_file {} failed", file.display()))?;
    }

    if config.outboxes.len() == 1 {
        store.migrate(config).await?;
    } else {
        let mut plan = MigrationPlan::read(&store, config).await?;
        failures.extend(plan.take_failures());
        failures.extend(plan.apply(Rebuilds::Allowed, |_, _| ()).await.1);
    }
    Ok(failures)
}

/// Creates the topology, and logs what was created.
pub async fn set_up_topology(config: &Config) -> anyhow::Result<()> {
    crate::topology::apply_reporting(config, |line| tracing::info!("{line}")).await
}

async fn create_database(url: &ConnectionUrl) -> anyhow::Result<()> {
    // An account with an IAM login is created by an administrator, and so is its database.
    if url.password.as_ref().is_some_and(crate::Secret::is_generated) {
        return Ok(());
    }
    if url.is_postgres() {
        let database = postgres::Database::open(&postgres::Options::new(url.expose()))?;
        let created = database.create().await;
        database.close().await;
        return Ok(created?);
    }
    // Connect without a database, since it may not exist yet.
    let name = url.path.as_deref().unwrap_or_default();
    let server = ConnectionUrl { path: None, ..url.clone() };
    let text = server.expose().replacen("mariadb://", "mysql://", 1);
    let options = mysql::Options::new(text).connect_options()?;
    let connecting = MySqlConnection::connect_with(&options);
    let mut connection = connecting.await.map_err(|error| connect_error(&error))?;
    let quoted = name.replace('`', "``");
    // Identifiers cannot be bound; the name is quoted above.
    sqlx::raw_sql(sqlx::AssertSqlSafe(format!("CREATE DATABASE IF NOT EXISTS `{quoted}`")))
        .execute(&mut connection)
        .await?;
    connection.close().await?;
    Ok(())
}

fn connect_error(error: &sqlx::Error) -> StoreError {
    match error {
        sqlx::Error::Configuration(_) => StoreError::Data("the database URL is invalid".into()),
        other => with_tls_advice(StoreError::Unavailable(other.to_string())),
    }
}
