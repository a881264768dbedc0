//! `[database.NAME]`: the database of another service, which `trace` and `reconcile` read and nobody changes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::anyhow;

use super::checker::{Checker, Environment, Owner};
use super::raw::RawDatabase;
use super::server::Tls;
use super::store::{self, StoreConfig};
use super::{Config, text};

/// Another service. At least one of both is known.
#[derive(Clone, Debug)]
pub struct Neighbour {
    config: Option<PathBuf>,
    /// The way to its database, instead of what its config says.
    pub store: Option<StoreConfig>,
}

impl Neighbour {
    /// Its config, which names its outboxes and consumers. It is read when it is needed, so that a mistake in it keeps no relay
    /// from starting.
    ///
    /// # Errors
    /// The file cannot be read, or has mistakes.
    pub fn config(&self) -> anyhow::Result<Option<Config>> {
        let Some(file) = &self.config else { return Ok(None) };
        let (shown, directory) = (file.display().to_string(), file.parent().unwrap_or(Path::new("")));
        let text = text::read(file, text::Limit::CONFIG).map_err(|problem| anyhow!("{shown} {problem}"))?;
        let config = Config::read_as(Owner::Neighbour, &shown, &text, directory, &Environment::of_process())?;
        Ok(Some(Config { store: self.store.clone().unwrap_or(config.store), ..config }))
    }
}

/// Checks every `[database.NAME]`. Connections are protected as those of `[store]` are.
pub fn neighbours(
    checker: &mut Checker<'_>,
    raw: BTreeMap<String, RawDatabase>,
    home: Option<&StoreConfig>,
) -> BTreeMap<String, Neighbour> {
    let tls = home.map_or(Tls::AsUrl, |home| home.tls.clone());
    let neighbours = raw.into_iter().map(|(name, RawDatabase { config, url, password_file, time_zone })| {
        let section = format!("database.{name}");
        checker.name(&section, &name, 64);
        if config.is_none() && url.is_none() {
            checker
                .refuse(&section, "leads nowhere: write config = \"../other/consign.toml\", a url, or both");
        }
        if url.as_ref().is_none_or(|url| url.starts_with("sqlite:")) {
            for key in ["password_file", "time_zone"].map(|key| format!("{section}.{key}")) {
                if checker.has(&key) {
                    checker.refuse(&key, "belongs to the url of a server: write one beside it, or remove it");
                }
            }
        }
        let database = url.and_then(|url| match url.strip_prefix("sqlite:") {
            Some(path) => store::sqlite_file(checker, &format!("{section}.url"), path),
            None => store::mysql(checker, &section, &url, password_file, time_zone, &tls),
        });
        let store = database.map(|database| StoreConfig { database, tls: tls.clone(), connections: 2 });
        (name, Neighbour { config: config.map(|file| checker.path(&file)), store })
    });
    neighbours.collect()
}
