//! The PostgreSQL server of `[store]`, on which the setups create and drop their own databases.

use std::net::IpAddr;

use anyhow::{Context, ensure};
use consign_config::{Config, ConnectionUrl};
use consign_operations::output::Progress;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use sqlx::{Connection, PgConnection};

use crate::database::Database;

/// The `application_name` of the processes under test.
const APPLICATION: &str = "consign_bench_relay";

pub(super) struct Server {
    /// The user's config, without its outboxes.
    pub(super) config: Config,
    /// Has a single connection, so that a DROP after Ctrl-C waits for a CREATE that is still running.
    home: Database,
    url: ConnectionUrl,
    options: PgConnectOptions,
    /// Starts the name of each database. It contains the id of the `[store]` database, so that runs with different
    /// stores can share a server.
    prefix: String,
}

/// The connections at one moment.
pub(super) struct Connections {
    pub(super) of_relay: i64,
    /// How many more connections the server admits for roles without privileges.
    pub(super) free: i64,
}

impl Server {
    /// Connects to the server. The inner error says why the setups cannot run on it.
    pub(super) async fn open(config: &Config) -> anyhow::Result<Result<Self, String>> {
        const NEEDS_POSTGRES: &str = "it needs a PostgreSQL server in [store]";
        let Some(url) = config.store.database.postgres_url().cloned() else {
            return Ok(Err(NEEDS_POSTGRES.into()));
        };
        if url.parameter("pgbouncer") == Some("true") {
            return Ok(Err("it needs a [store] url that does not go through a pooler".into()));
        }
        let config = Config { outboxes: Vec::new(), ..config.clone() };
        let home = Database::open(&config, 1, "bench shards").await?;
        let Database::Postgres(store, _) = &home else { return Ok(Err(NEEDS_POSTGRES.into())) };
        let options = (*store.pool().connect_options()).clone();
        let may_create = "SELECT rolcreatedb OR rolsuper FROM pg_roles WHERE rolname = current_user";
        if home.column::<bool>(may_create.into()).await? != [true] {
            return Ok(Err("it creates databases: use a role with CREATEDB in [store]".into()));
        }
        let id = "SELECT oid::bigint FROM pg_database WHERE datname = current_database()";
        let prefix = format!("consign_bench_{}_", home.number(id.into()).await?);
        Ok(Ok(Self { config, home, url, options, prefix }))
    }

    /// Creates the databases 1 to `count`.
    pub(super) async fn create_databases(&self, count: u32) -> anyhow::Result<()> {
        let mut progress = Progress::start();
        for number in 1..=count {
            progress.update(|| format!("creating database {number} of {count}"));
            let name = self.name(number);
            let created = self.home.sql(format!("CREATE DATABASE {name} TEMPLATE template0")).await;
            created.with_context(|| format!("cannot create the database {name}"))?;
        }
        Ok(())
    }

    /// Drops all databases of this benchmark, even if a killed relay's sessions have not ended yet.
    pub(super) async fn drop_databases(&self) -> anyhow::Result<()> {
        let own = format!("SELECT datname::text FROM pg_database WHERE {}", self.is_own());
        let names = self.home.column::<String>(own).await?;
        let mut progress = Progress::start();
        for (dropped, name) in names.iter().enumerate() {
            progress.update(|| format!("dropping database {} of {}", dropped + 1, names.len()));
            let result = self.home.sql(format!("DROP DATABASE IF EXISTS {name} WITH (FORCE)")).await;
            result.with_context(|| format!("cannot drop the database {name}"))?;
        }
        Ok(())
    }

    /// Logs in to a database of this benchmark, as an application would.
    pub(super) async fn connect(&self, number: u32) -> anyhow::Result<PgConnection> {
        let name = self.name(number);
        let connection = PgConnection::connect_with(&self.options.clone().database(&name)).await;
        connection.with_context(|| format!("cannot connect to the database {name}"))
    }

    /// Returns the URL of a database of this benchmark for a relay.
    pub(super) fn url(&self, number: u32) -> ConnectionUrl {
        let mut url = ConnectionUrl { path: Some(self.name(number)), ..self.url.clone() };
        let replaced = ["dbname", "schema", "currentSchema", "application_name"];
        url.query.retain(|(name, _)| !replaced.contains(&name.as_str()));
        url.query.push(("application_name".into(), APPLICATION.into()));
        url
    }

    /// Returns the host and port for a proxy that reads the traffic. Fails if the config asks for TLS, or if
    /// traffic that might have been encrypted would leave this machine.
    pub(super) fn unencrypted_address(&self) -> anyhow::Result<(String, u16)> {
        let host = self.options.get_host().trim_matches(['[', ']']);
        ensure!(
            self.options.get_socket().is_none() && !host.starts_with('/'),
            "it counts statements in a TCP proxy: use a host and a port in the [store] url"
        );
        let is_local = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
        let mode = self.options.get_ssl_mode();
        ensure!(
            matches!(mode, PgSslMode::Disable)
                || is_local && matches!(mode, PgSslMode::Allow | PgSslMode::Prefer),
            "it counts statements in a proxy that cannot read TLS: use a test server with tls = \"off\" in [store]"
        );
        Ok((host.into(), self.options.get_port()))
    }

    pub(super) async fn max_connections(&self) -> anyhow::Result<i64> {
        self.home.number("SELECT current_setting('max_connections')::bigint".into()).await
    }

    pub(super) async fn connections(&self) -> anyhow::Result<Connections> {
        // Background processes lack a role or a database. `reserved_connections` exists from PostgreSQL 16.
        let counts = format!(
            "SELECT unnest(ARRAY[
                 COUNT(*) FILTER (WHERE application_name = '{APPLICATION}' AND {}),
                 current_setting('max_connections')::bigint - COUNT(*)
                     - current_setting('superuser_reserved_connections')::bigint
                     - COALESCE(current_setting('reserved_connections', true)::bigint, 0)])
             FROM pg_stat_activity WHERE usesysid IS NOT NULL AND datid IS NOT NULL",
            self.is_own()
        );
        let counts = <[i64; 2]>::try_from(self.home.column::<i64>(counts).await?);
        let [of_relay, free] = counts.ok().context("cannot count the connections in pg_stat_activity")?;
        Ok(Connections { of_relay, free })
    }

    fn name(&self, number: u32) -> String {
        format!("{}{number}", self.prefix)
    }

    /// Returns the SQL condition that `datname` is a database of this benchmark.
    fn is_own(&self) -> String {
        format!("datname ~ '^{}[0-9]+$'", self.prefix)
    }
}
