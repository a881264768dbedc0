//! Reads and validates `consign.toml`, and opens the databases and brokers that it configures.
//!
//! Loading has two passes, each of which reports all the errors it finds, with their locations. The first
//! finds syntax errors, unknown keys and wrong types. The second validates values and references and builds a
//! [`Config`].
//!
//! - `source`, `overlay`, `shape`, `unknown`, `raw`: the first pass, including environment overrides.
//! - `checker` and one module per section (`store`, `relay`, `destination`, `consumer` ...): the second pass.
//! - `database`, `tls`, `envelope`: the values and keys that several sections share.
//! - `broker`: the destination types, each behind [`BrokerConfig`].
//! - `editor`: the JSON Schema of the file. `reference`: the tables of its reference page.
//! - `url`: connection URLs, also as JDBC and SQLAlchemy write them.
//! - [`parts`]: opens the configured stores, destinations, sources and duplicate filter.
//! - [`setup`]: creates databases and tables. [`topology`]: checks and creates exchanges, queues, topics and
//!   groups. [`scratch`]: temporary queues and topics.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use consign::effects::Options;
use consign::once::OnceSettings;
use consign_core::finding::Finding;
use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, RouteTable};

// First, because it defines `sections!`.
#[macro_use]
mod raw;

mod api;
mod attempts;
mod broker;
mod checker;
mod consumer;
mod dashboard;
mod database;
mod destination;
mod editor;
mod envelope;
mod file_permissions;
mod filter;
#[cfg(test)]
mod fuzz;
mod horizon;
mod iam;
#[doc(hidden)]
pub mod internal;
mod order;
mod other_service;
mod outbox;
mod overlay;
pub mod parts;
mod problem;
mod push;
pub mod reconcile;
mod reference;
mod relay;
mod renamed;
mod retry;
mod route;
mod schema;
pub mod scratch;
mod secret;
mod server;
pub mod setup;
mod shape;
mod source;
mod store;
mod text;
mod tls;
pub mod topology;
mod transaction;
mod unknown;
mod url;
mod written;

pub use attempts::AttemptConfig;
pub use broker::embedded::EmbeddedConfig;
#[cfg(feature = "kafka")]
pub use broker::kafka::KafkaConfig;
pub use broker::rabbitmq::RabbitMqConfig;
pub use broker::rocketmq::{GroupConfig, RocketMqConfig};
pub use broker::{At, BrokerConfig, DestinationConfig, NeededSetting, QueueInfo, Reach, Reads};
pub use checker::Environment;
pub use consumer::{ConsumerConfig, OnConflict, unhandled_name};
// An earlier name, kept so that existing programs compile.
#[doc(hidden)]
pub use consumer::unhandled_name as strays;
pub use dashboard::{DashboardConfig, Permission, ProxyConfig, PublicUrl, Token};
pub use database::Database;
pub use editor::json_schema;
pub use filter::FilterConfig;
pub use horizon::Horizon;
pub use other_service::Neighbour;
pub use outbox::OutboxConfig;
pub use problem::{ConfigError, Place, Problem};
pub use raw::LISTEN;
#[doc(hidden)]
pub use reference::reference_tables;
pub use relay::RelayConfig;
pub use secret::Secret;
pub use server::Tls;
pub use store::{InboxConfig, StoreConfig};
pub use tls::TlsFiles;
pub use transaction::TransactionConfig;
pub use url::{ConnectionUrl, writes_password};
pub use written::{Difference, Written};

use broker::Target;
use checker::{Checker, Owner};
use overlay::Override;
use raw::{Raw, RawConsumer, RawRoute};
use reconcile::ReconcileConfig;
use source::Source;

/// The `--config` option, shared by every command that reads a config.
#[derive(Clone, Debug, clap::Args)]
pub struct ConfigArguments {
    /// Path of the config file; relative paths in it are resolved from its directory.
    #[arg(long, env = "CONSIGN_CONFIG", value_name = "FILE", default_value = "consign.toml", global = true)]
    pub config: PathBuf,
}

/// A validated config: all references resolve, all values are in range, and all templates and SQL are parsed.
#[derive(Clone, Debug)]
pub struct Config {
    /// The database that holds the outbox, inbox and business tables.
    pub store: StoreConfig,
    /// The outbox tables. Never empty.
    pub outboxes: Vec<OutboxConfig>,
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
    /// The consumers that read a queue. See also [`Self::direct_consumers`].
    pub consumers: Vec<ConsumerConfig>,
    /// The service that resolves RocketMQ transactional messages.
    pub transaction: Option<TransactionConfig>,
    /// The Redis duplicate filter.
    pub filter: Option<FilterConfig>,
    /// The retention of idempotent API requests.
    pub api: Option<OnceSettings>,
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
        self.relay.exclusive || outbox.append_only.is_some()
    }

    /// Returns the outbox that stores pushed messages, if a consumer has `push_to`.
    pub fn push_outbox(&self) -> Option<&OutboxConfig> {
        self.consumers.iter().find_map(ConsumerConfig::push_to)?;
        let named = self.settings().push_outbox.as_ref();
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
        self.consumes() || self.direct_consumers().next().is_some()
    }

    /// Returns whether the config has consumers that read a queue.
    pub const fn consumes(&self) -> bool {
        !self.consumers.is_empty()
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
    /// Loads the config with this process's environment variables. See [`Self::load_with`].
    pub fn load(&self) -> Result<Config, ConfigError> {
        self.load_with(&Environment::of_process())
    }

    /// Loads the config file. If no file was named and `consign.toml` does not exist, the variables alone are
    /// the config.
    pub fn load_with(&self, environment: &Environment) -> Result<Config, ConfigError> {
        self.load_as(Owner::This, environment)
    }

    /// Like [`Self::load_with`]. `owner` says which secrets must exist.
    fn load_as(&self, owner: Owner, environment: &Environment) -> Result<Config, ConfigError> {
        let overrides = Override::among(&environment.variables);
        // Did the user name the file? `self.config` cannot tell `--config consign.toml` from the default, and a new
        // field for that would break programs that build this struct.
        let is_named = self.config != Path::new("consign.toml")
            || environment.variables.contains_key("CONSIGN_CONFIG")
            || std::env::args_os().any(|word| word == "--config" || word == "--config=consign.toml");
        let is_absent =
            self.config.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound);
        if is_named || !is_absent || overrides.is_empty() {
            return Config::load_as(owner, &self.config, environment);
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
        let (mut raw, source) = Source::read(file, text, overrides, raw::deserialize)?;
        let mut checker = Checker::new(&source, environment, directory, owner);
        let former_names = consumer::former_name::apply(&mut checker, &mut raw);
        let config = Self::check(&mut checker, raw);
        checker.check_readers(Path::new(file));
        let (problems, mut findings) = checker.into_reports();
        match config {
            Some(mut config) if problems.is_empty() => {
                config.written.settings.former_names = former_names;
                findings.extend(order::findings(&config));
                Ok(Self { findings, ..config })
            }
            _ => Err(ConfigError::new(problems)),
        }
    }

    /// Returns the PostgreSQL channel on which producers notify the relay.
    pub fn listen_channel(&self) -> Option<String> {
        self.settings().listen_channel.clone()
    }

    /// The second pass: validates each section after those that it refers to, and reports all errors to `checker`.
    /// Most invalid values get a stand-in so that the pass can go on. Returns `None` if `[store]` is unusable.
    fn check(checker: &mut Checker<'_>, mut raw: Raw) -> Option<Self> {
        // Adjust the defaults that depend on other sections, and then record the values for a later reload.
        let has_each = raw.outbox.iter().any(|outbox| outbox.each.is_some());
        raw.outbox = outbox::each::expand(checker, raw.outbox);
        relay::fit_window(checker, &mut raw);
        push::select_order(checker, &mut raw);
        let mut written = Written::of(&raw);
        written.record_outbox_entries(checker, has_each);
        // The database and its tables.
        let store = store::read_store(checker, raw.store.take());
        if let Some(store) = &store {
            checker.use_dialect_of(&store.database);
        }
        written.settings.applied = consumer::applied::read_applied(checker, &raw);
        let outboxes = outbox::outboxes(checker, raw.outbox, store.as_ref());
        push::check_outbox(checker, raw.inbox.push_outbox.as_deref(), &outboxes, &raw.consumer);
        let inbox = store::read_inbox(checker, raw.inbox);
        horizon::check_sent_retention(checker, &outboxes, &inbox);
        outbox::source::check(checker, &outboxes, &raw.relay.mode);
        // The relay. A source table always has a leader, so with only such tables the mode is exclusive.
        if raw.relay.mode == "competing" && outboxes.iter().all(|outbox| outbox.append_only.is_some()) {
            raw.relay.mode = "exclusive".into();
        }
        let attempts = attempts::read_attempts(checker, &raw.relay);
        let retry = retry::read_policy(checker, raw.retry);
        relay::check_listen_channel(checker, &raw.relay, store.as_ref(), &outboxes);
        let relay = relay::read_relay(checker, raw.relay, retry);
        if relay.exclusive
            && checker.has("relay.mode")
            && store.as_ref().is_some_and(|store| matches!(store.database, Database::Sqlite { .. }))
        {
            checker.reject(
                "relay.mode",
                "\"exclusive\" requires a database server: with SQLite, use \"ordered\" to keep the order of events",
            );
        }
        // The destinations and their retry policies. Each URL in a consumer's `push_to` adds a destination.
        let with_retry = push::destinations_with_retry(&raw.destination);
        let mut destination_retries = retry::take_destination_policies(checker, &mut raw.destination, retry);
        let push_retries = push::retry_policies(checker, &raw.consumer, &destination_retries, &with_retry);
        // A direct consumer (`push_to` without `source`) has a destination to itself, so its policy becomes that
        // destination's.
        let direct = &written.settings.direct_consumers;
        destination_retries.extend(
            push_retries.iter().filter_map(|(name, retry)| Some((direct.get(name)?.clone(), *retry))),
        );
        let endpoints = push::endpoints(checker, &mut raw.consumer, &raw.destination, &relay.settings);
        let owned_names: Vec<String> = raw.destination.keys().cloned().collect();
        let names =
            owned_names.iter().map(String::as_str).chain(endpoints.keys().map(DestinationName::as_str));
        let names: Vec<&str> = names.collect();
        let mut destinations = destination::read_destinations(checker, raw.destination, &relay.settings);
        destinations.extend(endpoints.clone());
        let transaction = transaction::read_transaction(checker, raw.transaction, &destinations, &names);
        // The routes. Each destination first checks the keys that lead to it.
        let targets = targets(&raw.route, &raw.consumer);
        for (name, destination) in &destinations {
            let own = targets.iter().filter(|target| target.destination.as_deref() == Some(name.as_str()));
            let own: Vec<Target> = own.cloned().collect();
            destination.check_routes(checker, name, &destinations, relay.settings.order, &own);
        }
        let policies = route::Policies { relay: retry, destinations: destination_retries };
        let routes = route::read_routes(checker, raw.route, &names, &policies);
        let context = consumer::Context {
            destinations: &destinations,
            names: &names,
            inbox: &inbox,
            outboxes: &outboxes,
        };
        let routes = push::direct::add_routes(checker, &raw.consumer, &context, routes);
        let routes = broker::http::check_follow_ups(checker, &destinations, &routes);
        let mut routes =
            push_retries.iter().fold(routes, |routes, (name, retry)| routes.with_push_retry(name, *retry));
        push::mark_explicit_limits(checker, &raw.consumer, &mut routes);
        // The consumers, and from all retry policies the horizon: how late a duplicate can arrive.
        let consumers = consumer::consumers(checker, raw.consumer, &context);
        let retries = broker_retries(&routes, &policies, &destinations);
        let horizon = Horizon::of(&relay.settings, retries, transaction.as_ref(), &inbox, &consumers);
        horizon::check_retention(checker, &inbox, horizon);
        // The optional sections.
        let filter = filter::read_filter(checker, raw.filter, horizon);
        let dashboard = dashboard::read_dashboard(checker, raw.dashboard);
        let neighbours = other_service::read_other_services(checker, raw.database, store.as_ref());
        let reconcile =
            reconcile::read_reconcile(checker, raw.reconcile, (&outboxes, &consumers, &neighbours));
        let api = raw.api.map(|raw| api::read_api(checker, &raw));
        let setup = SetupConfig {
            on_start: raw.setup.on_start,
            sql_file: checker.file("setup.sql_file", raw.setup.sql_file, text::Limit::SQL),
        };
        Some(Self {
            store: store?,
            outboxes,
            inbox,
            relay,
            attempts,
            destinations,
            routes,
            consumers,
            transaction,
            filter,
            api,
            horizon,
            dashboard,
            neighbours,
            reconcile,
            setup,
            findings: Vec::new(),
            written,
        })
    }
}

/// Returns the retry policies of routes and destinations that lead to a broker. Consumers do not deduplicate HTTP calls,
/// so their retries do not extend the horizon.
fn broker_retries<'a>(
    routes: &'a RouteTable,
    policies: &'a route::Policies,
    destinations: &'a BTreeMap<DestinationName, DestinationConfig>,
) -> impl Iterator<Item = &'a RetryPolicy> {
    let of_rules = routes.rules().iter().filter_map(|rule| Some((&rule.destination, rule.retry.as_ref()?)));
    let is_broker = |name| destinations.get(name).and_then(DestinationConfig::provider).is_none();
    policies
        .destinations
        .iter()
        .chain(of_rules)
        .filter_map(move |(name, policy)| is_broker(name).then_some(policy))
}

/// Lists where each route and each consumer's `dead_letter` sends messages.
fn targets(routes: &[RawRoute], consumers: &[RawConsumer]) -> Vec<Target> {
    let routes = routes.iter().enumerate().map(|(index, route)| Target {
        key: format!("route[{index}].key"),
        destination: route.destination.clone(),
        topic: Some(route.key.clone()),
    });
    let letters = consumers.iter().enumerate().filter_map(|(index, consumer)| {
        let letter = consumer.dead_letter.as_ref()?;
        Some(Target {
            key: format!("consumer[{index}].dead_letter.key"),
            destination: letter.destination.clone(),
            topic: letter.key.clone(),
        })
    });
    routes.chain(letters).collect()
}

#[cfg(test)]
mod tests;
