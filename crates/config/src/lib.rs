//! Reads and validates `consign.toml`, and opens the databases and brokers that it configures.
//!
//! Loading has two passes, each of which reports all the errors it finds, with their locations. The first
//! finds syntax errors, unknown keys and wrong types. The second validates values and references and builds a
//! [`Config`].
//!
//! - **Parsing**, the first pass: `raw` declares every key, and `parsing` fills it from the file and the environment.
//! - **Sections**, the second pass: `section` validates them in order, and `checker` collects the errors. The largest
//!   sections have their own modules: `outbox`, `consumer` (with the payload's `schema`), [`reconcile`], and `broker`,
//!   which has each destination type behind [`BrokerConfig`]. Sections share the values in `url` and `connection`.
//! - **Opening**: [`parts`] opens the stores, destinations, sources and duplicate filter. [`setup`] creates databases
//!   and tables, [`topology`] exchanges, queues, topics and groups, and [`scratch`] temporary queues and topics.
//! - **Reloading**: `written` compares two configs, and hashes their routing.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use consign::effects::Options;
use consign::idempotency::IdempotencySettings;
use consign_core::finding::Finding;
use consign_core::route::{DestinationName, RouteTable};

// First, because it defines `sections!`.
#[macro_use]
mod raw;

mod broker;
mod checker;
mod connection;
mod consumer;
#[cfg(test)]
mod fuzz;
mod outbox;
mod parsing;
pub mod parts;
pub mod reconcile;
mod schema;
pub mod scratch;
mod section;
pub mod setup;
mod sharing;
pub mod topology;
mod url;
pub mod worker;
mod written;

pub use broker::embedded::EmbeddedConfig;
#[cfg(feature = "kafka")]
pub use broker::kafka::KafkaConfig;
pub use broker::rabbitmq::RabbitMqConfig;
pub use broker::rocketmq::{GroupConfig, RocketMqConfig};
pub use broker::route_target::{RouteTarget, route_targets};
pub use broker::{At, BrokerConfig, DestinationConfig, NeededSetting, Reach, Reads};
pub use checker::Environment;
pub use connection::database::Database;
pub use connection::secret::Secret;
pub use connection::server::Tls;
pub use connection::tls::TlsFiles;
pub use consumer::applied::Applied;
pub use consumer::{ConsumerConfig, OnConflict, unhandled_name};
pub use outbox::OutboxConfig;
pub use outbox::source::has_tag_column;
pub use parsing::editor::json_schema;
pub use parsing::problem::{ConfigError, Place, Problem};
pub use parsing::reference::{key_paths, reference_tables};
pub use raw::LISTEN;
pub use section::attempts::AttemptConfig;
pub use section::dashboard::{DashboardConfig, Permission, ProxyConfig, PublicUrl, Token};
pub use section::filter::FilterConfig;
pub use section::horizon::Horizon;
pub use section::other_service::Neighbour;
pub use section::relay::RelayConfig;
pub use section::store::{InboxConfig, StoreConfig};
pub use section::transaction::TransactionConfig;
pub use sharing::{MANY_OUTBOXES, Sharing};
pub use url::{ConnectionUrl, writes_password};
pub use written::{Difference, Written, routing_digest};

use checker::{Checker, Owner};
use parsing::overlay::Override;
use parsing::source::ParsedText;
use parsing::text;
use reconcile::ReconcileConfig;
use section::push::direct::DirectConsumer;

/// The `--config` option, shared by every command that reads a config.
#[derive(Clone, Debug, clap::Args)]
pub struct ConfigArguments {
    /// Path of the config file; relative paths in it are resolved from its directory. Default: consign.toml.
    #[arg(long, env = "CONSIGN_CONFIG", value_name = "FILE", global = true)]
    config: Option<PathBuf>,
}

/// A validated config: all references resolve, all values are in range, and all templates and SQL are parsed.
#[derive(Clone, Debug)]
pub struct Config {
    /// The database that holds the outbox, inbox and business tables.
    pub store: StoreConfig,
    /// The outbox tables. Never empty.
    pub outboxes: Vec<OutboxConfig>,
    /// Whether an `[[outbox]]` entry has `each`.
    pub has_each: bool,
    /// The table of deduplication records.
    pub inbox: InboxConfig,
    /// The relay and its retry policy.
    pub relay: RelayConfig,
    /// The log of publish attempts.
    pub attempts: AttemptConfig,
    /// The destinations by name.
    pub destinations: BTreeMap<DestinationName, DestinationConfig>,
    /// The rules that map event types to destinations.
    pub routes: RouteTable,
    /// The consumers that read a queue.
    pub consumers: Vec<ConsumerConfig>,
    /// The consumers that have `push_to` and no `source`, by name.
    pub direct_consumers: BTreeMap<String, DirectConsumer>,
    /// The `former_name` of each renamed consumer, by its `name`.
    pub former_names: BTreeMap<String, String>,
    /// The service that resolves RocketMQ transactional messages.
    pub transaction: Option<TransactionConfig>,
    /// The Redis duplicate filter.
    pub filter: Option<FilterConfig>,
    /// The retention of idempotent API requests.
    pub api: Option<IdempotencySettings>,
    /// How late a duplicate can arrive. Deduplication records must be kept at least this long.
    pub horizon: Horizon,
    /// The HTTP listener for metrics, health checks and the web UI.
    pub dashboard: Option<DashboardConfig>,
    /// The databases of other services, by name.
    pub neighbours: BTreeMap<String, Neighbour>,
    /// The reconciliation checks and their schedule.
    pub reconcile: ReconcileConfig,
    /// The objects to create at startup.
    pub setup: SetupConfig,
    /// Problems that do not prevent startup. They appear in `doctor` and in the startup log.
    pub findings: Vec<Finding>,
    /// The raw values, used to compare this config with a reloaded one.
    pub written: Written,
}

impl Config {
    /// Returns whether the config needs an outbox: for the service's own events, or for the messages of `push_to`.
    pub fn produces(&self) -> bool {
        self.publishes() || self.push_outbox().is_some()
    }

    /// Returns whether the outboxes hold the service's own events, and not only pushed messages.
    pub fn publishes(&self) -> bool {
        !self.routes.is_empty() || self.consumers.is_empty()
    }

    /// Returns whether one leader publishes `outbox` while the other relays stand by.
    pub const fn has_leader(&self, outbox: &OutboxConfig) -> bool {
        self.relay.exclusive || outbox.source.is_some()
    }

    /// Returns the outbox that stores pushed messages, if a consumer has `push_to`.
    pub fn push_outbox(&self) -> Option<&OutboxConfig> {
        self.consumers.iter().find_map(ConsumerConfig::push_to)?;
        self.outbox_for_pushes()
    }

    /// Returns the outbox that would store pushed messages, even if no consumer has `push_to`.
    pub fn outbox_for_pushes(&self) -> Option<&OutboxConfig> {
        let named = self.inbox.push_outbox.as_ref();
        let mut in_home = self.outboxes.iter().filter(|outbox| outbox.database.is_none());
        in_home.find(|outbox| named.is_none_or(|name| *name == outbox.name))
    }

    /// Returns the consumers that consign runs, which excludes the external ones.
    pub fn own_consumers(&self) -> impl Iterator<Item = &ConsumerConfig> {
        self.consumers.iter().filter(|consumer| !consumer.is_external())
    }

    /// Returns the HTTP destinations.
    pub fn providers(&self) -> impl Iterator<Item = (&DestinationName, &Options)> {
        self.destinations.iter().filter_map(|(name, destination)| Some((name, destination.provider()?)))
    }

    /// Returns whether any HTTP destination is configured.
    pub fn has_effects(&self) -> bool {
        self.providers().next().is_some()
    }

    /// Returns whether the config needs the marker table: for its consumers, or for the handler of a consumer without a
    /// queue, in which the client packages store their markers.
    pub fn needs_markers(&self) -> bool {
        self.has_inbox() || self.direct_consumers().next().is_some() || !self.inbox.other_names.is_empty()
    }

    /// Returns the names under which the consumers and their handlers store markers. The `push_to` handler behind a
    /// queue uses `NAME:pushed`, because consign's own marker for the message has `NAME`.
    pub fn marker_names(&self) -> BTreeSet<String> {
        let of_queues = self.consumers.iter().map(ConsumerConfig::marker_name);
        let names = of_queues.chain(self.direct_consumers().map(|(name, _)| name));
        let names = names.chain(self.inbox.other_names.iter().map(String::as_str));
        names.flat_map(|name| [name.to_owned(), format!("{name}:pushed")]).collect()
    }

    /// Returns the age at which running processes purge markers, if they do.
    pub fn background_marker_retention(&self) -> Option<Duration> {
        self.inbox.retention.filter(|_| self.inbox.purges_in_background && self.needs_markers())
    }

    /// Replaces each name of a renamed consumer with its `former_name`, by which the config and the tables know it.
    pub fn use_stored_names<'n>(&self, names: impl IntoIterator<Item = &'n mut String>) {
        for name in names {
            if let Some(former) = self.former_names.get(name) {
                name.clone_from(former);
            }
        }
    }

    /// Returns whether the config has consumers that read a queue.
    pub const fn consumes(&self) -> bool {
        !self.consumers.is_empty()
    }

    /// Returns whether the config needs the tables of consumers. If it has no outbox, it gets the tables for monitoring
    /// only with them.
    pub fn has_inbox(&self) -> bool {
        !(self.produces() && self.consumers.iter().all(ConsumerConfig::keeps_records_elsewhere))
    }
}

/// `[setup]`: automatic setup for examples, tests and trials. Migrate production in a reviewed step instead.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SetupConfig {
    /// Long-running commands create the database, the tables and the topology before they start.
    pub on_start: bool,
    /// Idempotent SQL that creates the business tables. It runs before consign creates its own tables.
    pub sql_file: Option<PathBuf>,
}

impl ConfigArguments {
    /// Returns the named file, or else `consign.toml`.
    pub fn file(&self) -> &Path {
        self.config.as_deref().unwrap_or(Path::new("consign.toml"))
    }

    /// Loads the config with this process's environment variables. See [`Self::load_with`].
    pub fn load(&self) -> Result<Config, ConfigError> {
        self.load_with(&Environment::of_process())
    }

    /// Loads the config file. If no file was named and `consign.toml` does not exist, the variables alone are
    /// the config.
    pub fn load_with(&self, environment: &Environment) -> Result<Config, ConfigError> {
        self.load_as(Owner::This, environment)
    }

    /// Loads the config for a command that uses only its databases. The secrets of other servers may be missing.
    pub fn load_for_databases(&self) -> Result<Config, ConfigError> {
        let environment = Environment::of_process();
        let lenient = |error| self.load_as(Owner::DatabaseCommand, &environment).map_err(|_| error);
        self.load_with(&environment).or_else(lenient)
    }

    /// Like [`Self::load_with`]. `owner` says which secrets must exist.
    fn load_as(&self, owner: Owner, environment: &Environment) -> Result<Config, ConfigError> {
        let overrides = Override::among(&environment.variables);
        let is_absent =
            self.file().symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound);
        if self.config.is_some() || !is_absent || overrides.is_empty() {
            return Config::load_as(owner, self.file(), environment);
        }
        tracing::info!("there is no consign.toml in this directory: using only environment variables");
        Config::read_as(owner, &overrides, "environment", "", Path::new(""), environment)
    }
}

impl Config {
    /// Loads and validates a config file. The error lists every problem that was found.
    pub fn load(file: &Path, environment: &Environment) -> Result<Self, ConfigError> {
        Self::load_as(Owner::This, file, environment)
    }

    fn load_as(owner: Owner, file: &Path, environment: &Environment) -> Result<Self, ConfigError> {
        let shown = file.display().to_string();
        let text = text::read(file, text::Limit::CONFIG).map_err(|problem| {
            let hint =
                if file.is_file() { "" } else { "; set the config path with --config or CONSIGN_CONFIG" };
            ConfigError::new(vec![Problem {
                place: Place::File { file: shown.clone(), line: 1 },
                key: String::new(),
                text: format!("{problem}{hint}"),
            }])
        })?;
        let directory = file.parent().unwrap_or(Path::new(""));
        Self::read_as(owner, &Override::among(&environment.variables), &shown, &text, directory, environment)
    }

    /// Validates config text like [`Config::load`], resolving relative paths against `directory`.
    pub fn read(
        file: &str,
        text: &str,
        directory: &Path,
        environment: &Environment,
    ) -> Result<Self, ConfigError> {
        Self::read_as(
            Owner::This,
            &Override::among(&environment.variables),
            file,
            text,
            directory,
            environment,
        )
    }

    fn read_as(
        owner: Owner,
        overrides: &[Override],
        file: &str,
        text: &str,
        directory: &Path,
        environment: &Environment,
    ) -> Result<Self, ConfigError> {
        let (raw, source) = ParsedText::read(file, text, overrides, raw::deserialize)?;
        let mut checker = Checker::new(&source, environment, directory, owner);
        let config = section::check(&mut checker, raw);
        checker.check_readers(Path::new(file));
        let (problems, mut findings) = checker.into_reports();
        match config {
            Some(config) if problems.is_empty() => {
                findings.extend(section::order::findings(&config));
                Ok(Self { findings, ..config })
            }
            _ => Err(ConfigError::new(problems)),
        }
    }
}

#[cfg(test)]
mod tests;
