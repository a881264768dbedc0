//! Groups a config's databases by server, and compares its connections with each server's limit, for
//! `consign doctor`.
//!
//! If the store is *bounded* (`Store::is_bounded`), the databases on one server share `store.server_connections`.
//! Otherwise the database has its own pools, whose sizes add up. A *login* is a user, a database name and the
//! connection parameters. Outboxes with the same login can use the same connections, and count as one database.
//!
//! A bounded server's connections are of two kinds. Some are shared by all logins (`connections_for(0)`). The rest
//! (`reservable()`) are reserved, one for each login and one for each listener for PostgreSQL's NOTIFY.

use std::collections::{BTreeMap, BTreeSet};

use consign_core::finding::{Finding, counted};
use consign_store::driver::identity::ServerIdentity;
use consign_store::driver::server_pool::LoginKey;

use super::Store;
use crate::{Config, Database, OutboxConfig};

/// The connections for a relay's polls, claims and settles, if the store is not bounded.
const RELAY_CONNECTIONS: usize = 9;
/// The most connections of a bounded server that are not reserved for a login, as in the store's `server_pool.rs`.
const SHARED_CONNECTIONS_MAX: usize = 10;
/// The connections of the dashboard to a store that is not bounded.
pub const DASHBOARD_CONNECTIONS: u32 = 2;

/// Returns the server and the login of a database, or `None` for a file. The schema is not part of the login,
/// because each pool sets its own.
pub fn login_key(database: &Database) -> Option<LoginKey> {
    let url = database.server_url()?;
    let host = url.parameter("host").or(url.parameter("socket")).unwrap_or(&url.host);
    let port = url.port.unwrap_or(if url.is_postgres() { 5432 } else { 3306 }).to_string();
    let identifies_login =
        |(name, _): &&(String, String)| !["schema", "currentSchema", "password"].contains(&name.as_str());
    let parameters: BTreeSet<_> = url.query.iter().filter(identifies_login).collect();
    Some(LoginKey {
        server: format!("{host}:{}", url.parameter("port").unwrap_or(&port)),
        login: format!("{:?} {:?} {parameters:?}", url.user, url.path),
    })
}

/// The databases of a config on one server.
#[derive(Default)]
struct ServerUsage<'c> {
    /// An outbox for each login. `None` stands for `[store]`.
    logins: BTreeMap<String, Option<&'c OutboxConfig>>,
    /// Whether the database of `[store]`, in which consumers run their handlers, is on this server.
    has_home: bool,
    /// Whether a URL says that this address is a pooler, which limits its own connections to the server.
    is_pooled: bool,
}

/// Returns the servers of a config by address.
fn group_by_server(config: &Config) -> BTreeMap<String, ServerUsage<'_>> {
    let mut servers = BTreeMap::<String, ServerUsage<'_>>::new();
    let shards = config.outboxes.iter().filter_map(|it| Some((it.database.as_ref()?, Some(it))));
    for (database, outbox) in std::iter::once((&config.store.database, None)).chain(shards) {
        let Some(LoginKey { server, login }) = login_key(database) else { continue };
        let server = servers.entry(server).or_default();
        server.has_home |= outbox.is_none();
        server.is_pooled |= database.is_pooled();
        server.logins.entry(login).or_insert(outbox);
    }
    servers
}

impl Store {
    /// Reports each server that is a distributed SQL engine, or that admits too few connections.
    pub(super) async fn server_findings(&self, config: &Config) -> Vec<Finding> {
        let servers = group_by_server(config);
        let findings = servers.iter().map(async |(address, server)| {
            let subject = if servers.len() == 1 { "server".into() } else { format!("server {address}") };
            match self.identify(server).await {
                Ok(None) => Vec::new(),
                Ok(Some(identity)) => {
                    let connections = self.connection_finding(config, server, &identity, &subject);
                    identity.engine_finding(&subject).into_iter().chain(connections).collect()
                }
                Err(error) => vec![Finding::error(
                    "store-unavailable",
                    subject,
                    error.to_string(),
                    "start the database, or correct its url and password",
                )],
            }
        });
        futures_util::future::join_all(findings).await.concat()
    }

    /// Reads the server's engine and connection limit. Tries a few of its databases at once, and takes the first
    /// answer.
    async fn identify(
        &self,
        server: &ServerUsage<'_>,
    ) -> Result<Option<ServerIdentity>, consign_core::ports::StoreError> {
        const TRIED_MAX: usize = 5;
        let asking = server.logins.values().take(TRIED_MAX).map(|outbox| {
            let database = outbox.map_or_else(|| self.home.clone(), |outbox| self.database_of(outbox));
            Box::pin(async move { ServerIdentity::read(&database).await })
        });
        Ok(futures_util::future::select_ok(asking).await?.0)
    }

    /// Warns if two processes could exceed the server's limit, or if the bound leaves a database without a
    /// connection.
    fn connection_finding(
        &self,
        config: &Config,
        server: &ServerUsage<'_>,
        identity: &ServerIdentity,
        subject: &str,
    ) -> Option<Finding> {
        let limit = usize::try_from(identity.connections_max?).ok()?;
        let databases = server.logins.len();
        let may_sleep = !server.is_pooled && crate::Sharing::of(config).may_sleep;
        let listeners = if config.relay.listen_channel.is_some() { databases } else { may_sleep.into() };
        let pool_size = config.store.connections as usize;
        let handlers = if server.has_home && config.consumes() { pool_size } else { 0 };
        let total = if self.is_bounded {
            self.servers.connections_for(databases + listeners) + handlers
        } else {
            let dashboard = if config.dashboard.is_some() { DASHBOARD_CONNECTIONS as usize } else { 0 };
            RELAY_CONNECTIONS + pool_size + handlers + dashboard + listeners
        };

        let text = format!(
            "one process opens up to {total} connections for {}, and the server admits {limit}",
            counted(databases, "database")
        );
        let key = if self.is_bounded { "store.server_connections" } else { "store.connections" };
        if 2 * total > limit && !server.is_pooled {
            Some(Finding::warning(
                "server-connections",
                subject,
                format!("{text}, so two processes, as during a restart, can lock the application out"),
                format!("lower {key}, raise the server's max_connections, or connect through a pooler"),
            ))
        } else if self.is_bounded && databases > self.servers.reservable() {
            Some(Finding::warning(
                "server-connections",
                subject,
                format!(
                    "{text}; some databases have no connection of their own, so connections are reopened all the time"
                ),
                format!(
                    "raise {key} to at least {}",
                    databases + listeners + self.servers.connections_for(0).max(SHARED_CONNECTIONS_MAX)
                ),
            ))
        } else {
            self.is_bounded.then(|| Finding::fine("server-connections", subject, text))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::Environment;

    #[test]
    fn each_server_is_pooled_as_its_own_urls_say() {
        for (home, shard, expected) in [
            ("?pgbouncer=true", "?pgbouncer=false", [true, false]),
            ("", "?pgbouncer=true", [false, true]),
            ("?pgbouncer=true", "", [true, true]),
            ("?pgbouncer=false", "", [false, false]),
        ] {
            let text = format!(
                "[store]\nurl = 'postgres://db/x{home}'\n[[outbox]]\nurl = 'postgres://far/x{shard}'"
            );
            let config = Config::read("consign.toml", &text, Path::new(""), &Environment::default()).unwrap();

            let servers = group_by_server(&config);

            assert_eq!([servers["db:5432"].is_pooled, servers["far:5432"].is_pooled], expected, "{text}");
        }
    }
}
