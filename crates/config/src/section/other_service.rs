//! `[database.NAME]`: another service's database, which `trace` and `reconcile` open read-only.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::anyhow;

use super::store::{self, StoreConfig};
use crate::Config;
use crate::checker::{Checker, Environment, Owner};
use crate::connection::database::Database;
use crate::connection::server::{Tls, add_postgres_keys};
use crate::parsing::overlay::Override;
use crate::parsing::text;
use crate::raw::RawDatabase;

/// Another service, given by its config file, its database URL or both.
#[derive(Clone, Debug)]
pub struct Neighbour {
    pub config: Option<PathBuf>,
    /// Connection settings that override the `[store]` section of the service's config.
    pub store: Option<StoreConfig>,
}

impl Neighbour {
    /// Loads the service's config, which lists its outboxes and consumers. Loading is deferred until now so
    /// that an error in that file cannot prevent a relay from starting.
    pub fn config(&self) -> anyhow::Result<Option<Config>> {
        let Some(file) = &self.config else { return Ok(None) };
        let shown = file.display().to_string();
        let directory = file.parent().unwrap_or(Path::new(""));
        let text = text::read(file, text::Limit::CONFIG).map_err(|problem| anyhow!("{shown} {problem}"))?;
        // The file may have no `store.url`, and rely on that service's DATABASE_URL. This process's variable names
        // another database, so the URL of `[database.NAME]` takes its place.
        let url = self.store.as_ref().map(|store| match &store.database {
            Database::Server { url, .. } => url.expose(),
            Database::Sqlite { path } => format!("sqlite:{}", path.display()),
        });
        let environment = Environment::of_process();
        let read = |overrides: Option<Override>| {
            Config::read_as(Owner::OtherService, overrides.as_slice(), &shown, &text, directory, &environment)
        };
        // The file's own URL may be a variable that only that service has.
        let with_our_url = |error| read(url.clone().map(Override::store)).map_err(|_| error);
        let config = read(url.clone().map(Override::default_store)).or_else(with_our_url)?;
        let server_connections = config.store.server_connections;
        let store =
            self.store.clone().map_or(config.store, |store| StoreConfig { server_connections, ..store });
        Ok(Some(Config { store, ..config }))
    }
}

/// Validates every `[database.NAME]`. These connections use the TLS settings of `[store]`.
pub fn read_other_services(
    checker: &mut Checker<'_>,
    raw: BTreeMap<String, RawDatabase>,
    home: Option<&StoreConfig>,
) -> BTreeMap<String, Neighbour> {
    let tls = home.map_or(Tls::AsUrl, |home| home.tls.clone());
    let server_connections = home.map_or(2, |home| home.server_connections);
    let services = raw.into_iter().map(|(name, raw)| {
        let RawDatabase { config, url, password_file, aws_iam_region, time_zone, schema, pooled } = raw;
        let section = format!("database.{name}");
        checker.name(&section, &name);
        if config.is_none() && url.is_none() {
            checker.reject(
                &section,
                "the section is empty: write config = \"../other/consign.toml\", a url, or both",
            );
        }
        if url.as_ref().is_none_or(|url| checker.sqlite_path(url).is_some()) {
            let text =
                "applies only to a database server's url in the same section: add the url or remove this key";
            checker.forbid(
                &section,
                &["password_file", "aws_iam_region", "time_zone", "schema", "pooled"],
                text,
            );
        }

        let database = url.and_then(|url| {
            if let Some(path) = checker.sqlite_path(&url) {
                return store::sqlite_file(checker, &format!("{section}.url"), &path);
            }
            let mut database = store::server(checker, &section, &url, password_file, time_zone, &tls)?;
            add_postgres_keys(checker, &section, &mut database, schema, pooled);
            if let (Some(region), Some(url)) = (aws_iam_region, database.server_url_mut()) {
                crate::connection::iam::log_in_to_rds(checker, &section, url, &tls, region);
            }
            Some(database)
        });

        let store = database.map(|database| StoreConfig {
            database,
            tls: tls.clone(),
            connections: 2,
            server_connections,
            states_server_connections: false,
            is_single_writer: false,
        });
        (name, Neighbour { config: config.map(|file| checker.path(&file)), store })
    });
    services.collect()
}
