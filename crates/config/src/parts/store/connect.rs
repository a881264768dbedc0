//! Opens the configured databases: *home*, which is that of `[store]`, and the *shards*, which are those of
//! outboxes with their own `url`.
//!
//! If a config has shards or states `store.server_connections`, all of its databases on one server share that *bound* on
//! their connections. A shard need not be reachable when it is opened, so its outage affects no other
//! outbox.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use anyhow::Context;
use consign_socket::lookup;
use consign_store::driver::server_pool::Servers;
use consign_store::retention::Keeping;
use consign_store::{Outbox, mysql, postgres, sqlite};

use super::servers::login_key;
use super::{Shard, Store, operator_outbox, outbox_to_look};
use crate::{Config, ConnectionUrl, Database, OutboxConfig, Secret, Sharing, StoreConfig, Tls, Written};

/// Which databases must be reachable when a store is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// The database in `[store]`.
    Home,
    /// None. Connection errors surface on first use.
    Nothing,
}

/// Opens the database of `outbox`, or else of `[store]`, for reading. Fails if it is unreachable.
pub async fn open_to_look(
    store: &StoreConfig,
    outbox: Option<&OutboxConfig>,
) -> anyhow::Result<consign_store::Database> {
    let elsewhere = outbox.and_then(|outbox| outbox.database.as_ref());
    let database = elsewhere.unwrap_or(&store.database);
    match database {
        Database::Sqlite { path } => {
            let file = sqlite::Database::open_to_look(path).await;
            Ok(file.with_context(|| format!("cannot open {}", path.display()))?.into())
        }
        Database::Server { .. } => open(database, store, Reach::Home).await,
    }
}

/// Opens the configured databases. Fails if the one in `[store]` is unreachable.
pub async fn open_store(config: &Config) -> anyhow::Result<Store> {
    open_store_to(config, Reach::Home).await
}

/// Opens the configured databases. `reach` selects which must be reachable.
pub async fn open_store_to(config: &Config, reach: Reach) -> anyhow::Result<Store> {
    let bound = config.store.server_connections;
    let bounds_one_database = config.store.states_server_connections && !has_shards(config);
    let servers = Arc::new(if bounds_one_database {
        Servers::for_one_login(bound, config.relay.listen_channel.is_some() || Sharing::of(config).may_sleep)
    } else {
        Servers::new(bound)
    });
    let is_bounded = bounds_one_database || has_shards(config);
    let mut home = open(&config.store.database, &config.store, reach).await?;
    if let Some(key) = login_key(&config.store.database).filter(|_| is_bounded) {
        home = servers.share(&home, &key);
    }
    let store = Store { home, home_pauses: Arc::default(), shards: BTreeMap::new(), servers, is_bounded };
    with_outboxes_of(&store, config, &BTreeSet::new()).await
}

/// Returns whether some outbox is in another database than that of `[store]`.
pub fn has_shards(config: &Config) -> bool {
    config.outboxes.iter().any(|outbox| outbox.database.is_some())
}

/// Opens the databases for a command that can do some of its work without that of `[store]`.
pub async fn open_store_for_outboxes(config: &Config) -> anyhow::Result<Store> {
    open_store_to(config, if has_shards(config) { Reach::Nothing } else { Reach::Home }).await
}

/// Returns the store of a reloaded `config`. The outboxes in `kept` keep their connections.
pub async fn with_outboxes_of(
    store: &Store,
    config: &Config,
    kept: &BTreeSet<String>,
) -> anyhow::Result<Store> {
    let mut shards = store.shards.clone();
    shards.retain(|name, _| kept.contains(name));
    for outbox in &config.outboxes {
        let Some(database) = outbox.database.as_ref().filter(|_| !shards.contains_key(&outbox.name)) else {
            continue;
        };
        let mut neighbours = config.outboxes.iter().filter(|other| other.database == outbox.database);
        let shard = if let Some(shard) = neighbours.find_map(|other| shards.get(&other.name)) {
            Arc::clone(shard)
        } else {
            let opening = open_within_bound(database, &config.store, &store.servers);
            let database = opening.await.with_context(|| format!("outbox {:?}", outbox.name))?;
            Arc::new(Shard { database, pauses: OnceLock::new() })
        };
        shards.insert(outbox.name.clone(), shard);
    }
    Ok(Store { shards, ..store.clone() })
}

/// Fails if a driver rejects the URL of an outbox that `config` adds or changes. That is the only failure of
/// [`with_outboxes_of`], so a reload can give its verdict before it opens anything. Does not connect.
pub async fn check_new_outboxes(running: &Written, config: &Config) -> anyhow::Result<()> {
    let kept = running.outboxes_shared_with(&config.written);
    for outbox in config.outboxes.iter().filter(|outbox| !kept.contains(&outbox.name)) {
        if let Some(server) = outbox.database.as_ref().filter(|database| database.server_url().is_some()) {
            open(server, &config.store, Reach::Nothing)
                .await
                .with_context(|| format!("outbox {:?}", outbox.name))?;
        }
    }
    Ok(())
}

/// Opens a database that need not be reachable, and counts its connections towards its server's bound.
async fn open_within_bound(
    database: &Database,
    store: &StoreConfig,
    servers: &Servers,
) -> anyhow::Result<consign_store::Database> {
    let opened = match (open(database, store, Reach::Nothing).await, database) {
        // As with a server that is down, only the work on this outbox fails.
        (Err(_), Database::Sqlite { path }) => {
            sqlite::Database::unconnected(path.clone(), &sqlite::Options::default()).into()
        }
        (opened, _) => opened?,
    };
    Ok(login_key(database).map_or_else(|| opened.clone(), |key| servers.share(&opened, &key)))
}

/// Opens the outboxes of one config for reading, within the bound of each server.
pub struct OutboxReader<'c> {
    config: &'c Config,
    servers: Servers,
}

impl<'c> OutboxReader<'c> {
    pub fn new(config: &'c Config) -> Self {
        Self { config, servers: Servers::new(config.store.server_connections) }
    }

    /// Like [`outbox_to_look`].
    pub async fn open(&self, outbox: &OutboxConfig) -> anyhow::Result<Outbox> {
        let database = outbox.database.as_ref().unwrap_or(&self.config.store.database);
        if self.config.outboxes.len() == 1 || matches!(database, Database::Sqlite { .. }) {
            return outbox_to_look(self.config, outbox).await;
        }
        let database = open_within_bound(database, &self.config.store, &self.servers).await?;
        database.run("SELECT 1").await.context("cannot connect to the store")?;
        operator_outbox(database, outbox, Keeping::default())
    }
}

/// `reach` applies only to servers. A SQLite file is always opened immediately.
async fn open(
    database: &Database,
    store: &StoreConfig,
    reach: Reach,
) -> anyhow::Result<consign_store::Database> {
    if let Some(ConnectionUrl { password: Some(password), .. }) = database.server_url() {
        load_first_token(password).await?;
    }

    match database {
        Database::Server { url, time_zone } if url.is_postgres() => {
            let mut options = postgres::Options::new(url.expose());
            options.password = url.client_password();
            options.time_zone.clone_from(time_zone);
            if store.tls == Tls::Off {
                options.encryption = postgres::Encryption::Off;
            }
            options.connections_max = store.connections;
            options.connect_timeout = lookup::command_timeout().unwrap_or(options.connect_timeout);

            let server = postgres::Database::open(&options)?;
            if reach == Reach::Home {
                server.reach().await.with_context(|| connect_failure(url))?;
            }
            Ok(server.into())
        }
        Database::Server { url, time_zone } => {
            let mut options = mysql::Options::new(driver_url(url));
            options.password = url.client_password();
            options.time_zone.clone_from(time_zone);
            if store.tls == Tls::Off {
                options.encryption = mysql::Encryption::Off;
            }
            options.connections_max = store.connections;
            options.connect_timeout = lookup::command_timeout().unwrap_or(options.connect_timeout);

            let server = mysql::Database::open(&options)?;
            if reach == Reach::Home {
                server.reach().await.with_context(|| connect_failure(url))?;
            }
            Ok(server.into())
        }
        Database::Sqlite { path } => {
            let file = sqlite::Database::open(path, sqlite::Creation::IfMissing).await;
            Ok(file.with_context(|| format!("cannot open {}", path.display()))?.into())
        }
    }
}

/// Most commands do not show the config's findings, so this repeats one that explains a denied login.
fn connect_failure(url: &ConnectionUrl) -> String {
    let hint = match url.password.as_ref().map(Secret::expose) {
        Some(password) if password.trim() != password => ", whose password begins or ends with white space",
        _ => "",
    };
    format!("cannot connect to the store {url}{hint}")
}

/// The first IAM token waits for the AWS credentials. A driver asks for its password synchronously, and would block a
/// thread of the runtime for that long.
async fn load_first_token(password: &Secret) -> anyhow::Result<()> {
    if password.is_generated() {
        let password = password.for_client();
        tokio::task::spawn_blocking(move || password.current()).await?;
    }
    Ok(())
}

/// Returns the URL for the driver, including the password. `mariadb://` is an alias of `mysql://`.
fn driver_url(url: &ConnectionUrl) -> String {
    let text = url.expose();
    text.strip_prefix("mariadb://").map_or(text.clone(), |rest| format!("mysql://{rest}"))
}

#[cfg(all(test, feature = "aws"))]
mod tests {
    use std::sync::{Arc, OnceLock};

    use super::*;
    use crate::Environment;

    #[tokio::test]
    async fn the_first_token_is_generated_outside_the_runtime() {
        let text = "store.url = 'mysql://app@127.0.0.1/shop'";
        let mut config = Config::read("consign.toml", text, ".".as_ref(), &Environment::default()).unwrap();
        let first_thread = Arc::new(OnceLock::new());
        let recorded = Arc::clone(&first_thread);
        let password = Secret::generated(move || {
            recorded.get_or_init(|| std::thread::current().id());
            Ok("token".into())
        });
        let url = config.store.database.server_url_mut().unwrap();
        url.password = Some(password);

        open_store_to(&config, Reach::Nothing).await.unwrap();

        assert_ne!(*first_thread.get().unwrap(), std::thread::current().id());
    }
}
