//! Opens the configured databases.

use std::collections::BTreeMap;

use anyhow::Context;
use consign_socket::password::Password;
use consign_store::{mysql, postgres, sqlite};

use super::Store;
use crate::{Config, ConnectionUrl, Database, OutboxConfig, Secret, StoreConfig, Tls};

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
    match elsewhere.unwrap_or(&store.database) {
        Database::Sqlite { path } => {
            let file = sqlite::Database::open_to_look(path).await;
            Ok(file.with_context(|| format!("cannot open {}", path.display()))?.into())
        }
        server @ Database::MySql { .. } => open(server, store, Reach::Home).await,
    }
}

/// Opens the configured databases. Fails if the one in `[store]` is unreachable.
pub async fn open_store(config: &Config) -> anyhow::Result<Store> {
    open_store_to(config, Reach::Home).await
}

/// Opens the configured databases. `reach` selects which must be reachable.
pub async fn open_store_to(config: &Config, reach: Reach) -> anyhow::Result<Store> {
    let home = open(&config.store.database, &config.store, reach).await?;
    let mut elsewhere = BTreeMap::new();
    for outbox in &config.outboxes {
        if let Some(database) = &outbox.database {
            let opened = open(database, &config.store, Reach::Nothing).await?;
            elsewhere.insert(outbox.name.clone(), opened);
        }
    }
    Ok(Store { home, elsewhere, pauses: std::sync::Arc::default() })
}

/// `reach` applies only to servers. A SQLite file is always opened immediately.
async fn open(
    database: &Database,
    store: &StoreConfig,
    reach: Reach,
) -> anyhow::Result<consign_store::Database> {
    if let Database::MySql { url: ConnectionUrl { password: Some(password), .. }, .. } = database {
        load_first_token(password).await?;
    }
    match database {
        Database::MySql { url, time_zone } if url.is_postgres() => {
            let mut options = postgres::Options::new(url.expose());
            options.password = url.client_password();
            options.time_zone.clone_from(time_zone);
            if store.tls == Tls::Off {
                options.encryption = postgres::Encryption::Off;
            }
            options.connections_max = store.connections;
            let server = postgres::Database::open(&options)?;
            if reach == Reach::Home {
                server.reach().await.context(connect_failure(url))?;
            }
            Ok(server.into())
        }
        Database::MySql { url, time_zone } => {
            let mut options = mysql::Options::new(driver_url(url));
            options.password = url.client_password();
            options.time_zone.clone_from(time_zone);
            if store.tls == Tls::Off {
                options.encryption = mysql::Encryption::Off;
            }
            options.connections_max = store.connections;
            let server = mysql::Database::open(&options)?;
            if reach == Reach::Home {
                server.reach().await.context(connect_failure(url))?;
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
fn connect_failure(url: &ConnectionUrl) -> &'static str {
    match url.password.as_ref().map(Secret::expose) {
        Some(password) if password.trim() != password => {
            "cannot connect to the store, whose password begins or ends with white space"
        }
        _ => "cannot connect to the store",
    }
}

/// The first IAM token waits for the AWS credentials. A driver asks for its password synchronously, and would block a
/// thread of the runtime for that long.
async fn load_first_token(password: &Secret) -> anyhow::Result<()> {
    if password.is_generated() {
        let password = Password::new(&password.for_client());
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

    use consign_socket::password::from_generator;

    use super::*;
    use crate::Environment;

    #[tokio::test]
    async fn the_first_token_is_generated_outside_the_runtime() {
        let text = "store.url = 'mysql://app@127.0.0.1/shop'";
        let mut config = Config::read("consign.toml", text, ".".as_ref(), &Environment::default()).unwrap();
        let first_thread = Arc::new(OnceLock::new());
        let recorded = Arc::clone(&first_thread);
        let option = from_generator("first token", move || {
            recorded.get_or_init(|| std::thread::current().id());
            Ok("token".into())
        });
        let Database::MySql { url, .. } = &mut config.store.database else { panic!("not a server") };
        url.password = Some(Secret::generated(option));

        open_store_to(&config, Reach::Nothing).await.unwrap();

        assert_ne!(*first_thread.get().unwrap(), std::thread::current().id());
    }
}
