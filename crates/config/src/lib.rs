//! The config: `consign.toml`, overridden by the environment, checked once at start; and what is made from it.
//!
//! ```text
//! file ─┐
//!       ├─ source ─► raw (as written, defaults filled in) ─ checker ─► Config, or every mistake with its place
//! env ──┘
//! ```
//!
//! Two passes, so that as many mistakes as possible come at once: the first finds what is not TOML, unknown keys and
//! wrong types; the second judges values and what they refer to. Only the checked form leaves this crate.
//!
//! - `parts`: stores, destinations, sources and the filter. `schema`: what payloads must look like.
//! - `setup`: databases and tables. `topology`: exchanges, queues, topics and groups.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use consign::effects::Options;
use consign::once::OnceSettings;
use consign_core::finding::Finding;
use consign_core::route::{DestinationName, RouteTable};

mod api;
mod attempts;
mod checker;
mod consumer;
mod dashboard;
mod destination;
mod exposed;
mod filter;
#[cfg(test)]
mod fuzz;
mod horizon;
mod neighbour;
mod outbox;
mod overlay;
pub mod parts;
mod problem;
mod raw;
pub mod reconcile;
mod relay;
mod retry;
mod route;
mod schema;
mod secret;
mod server;
pub mod setup;
mod shape;
mod source;
mod store;
mod text;
pub mod topology;
mod transaction;
mod unknown;
mod url;
mod written;

pub use attempts::AttemptConfig;
pub use checker::Environment;
pub use consumer::{ConsumerConfig, OnConflict, strays};
pub use dashboard::{DashboardConfig, Permission, ProxyConfig, PublicUrl, Token};
pub use destination::{
    DestinationConfig, EmbeddedConfig, GroupConfig, RabbitMqConfig, RocketMqConfig, TlsFiles,
};
pub use filter::FilterConfig;
pub use horizon::Horizon;
pub use neighbour::Neighbour;
pub use outbox::OutboxConfig;
pub use problem::{ConfigError, Place, Problem};
pub use raw::LISTEN;
pub use relay::RelayConfig;
pub use secret::Secret;
pub use server::Tls;
pub use store::{Database, InboxConfig, StoreConfig};
pub use transaction::TransactionConfig;
pub use url::{ConnectionUrl, writes_password};
pub use written::{Difference, Written};

use checker::{Checker, Owner};
use destination::Target;
use overlay::Override;
use raw::{Raw, RawConsumer, RawRoute};
use reconcile::ReconcileConfig;
use source::Source;

/// Where the config is; part of every command that needs one.
#[derive(Clone, Debug, clap::Args)]
pub struct ConfigArguments {
    /// The config file; relative paths inside it start at its folder.
    #[arg(long, env = "CONSIGN_CONFIG", value_name = "FILE", default_value = "consign.toml", global = true)]
    pub config: PathBuf,
}

/// A checked config: every name it refers to exists, every bound holds, every template and statement is parsed.
#[derive(Clone, Debug)]
pub struct Config {
    /// The database of outbox, inbox and business tables.
    pub store: StoreConfig,
    /// The outbox tables; at least one.
    pub outboxes: Vec<OutboxConfig>,
    /// The marker table.
    pub inbox: InboxConfig,
    /// The relay and its retry policy.
    pub relay: RelayConfig,
    /// The log of attempts.
    pub attempts: AttemptConfig,
    /// The destinations by name.
    pub destinations: BTreeMap<DestinationName, DestinationConfig>,
    /// Which events go where.
    pub routes: RouteTable,
    /// The declared consumers.
    pub consumers: Vec<ConsumerConfig>,
    /// What answers for transaction messages.
    pub transaction: Option<TransactionConfig>,
    /// The memory of repeats outside the database.
    pub filter: Option<FilterConfig>,
    /// How long the requests of an idempotent API are kept.
    pub api: Option<OnceSettings>,
    /// How late copies of an event may come: markers that are kept shorter would let them be applied again.
    pub horizon: Horizon,
    /// Where the process tells how it fares.
    pub dashboard: Option<DashboardConfig>,
    /// The databases of other services, by name.
    pub neighbours: BTreeMap<String, Neighbour>,
    /// What is compared with what, and when.
    pub reconcile: ReconcileConfig,
    /// What is created at start.
    pub setup: SetupConfig,
    /// What is wrong with it and no reason not to start: told by `doctor`, and in the log of each start.
    pub findings: Vec<Finding>,
    /// All of it as written, for comparisons with a later config.
    pub written: Written,
}

impl Config {
    /// Whether there is an outbox: a database that only consumers use gets none.
    pub fn produces(&self) -> bool {
        !self.routes.is_empty() || self.consumers.is_empty()
    }

    /// The destinations that are providers of effects.
    pub fn providers(&self) -> impl Iterator<Item = (&DestinationName, &Options)> {
        self.destinations.iter().filter_map(|(name, destination)| Some((name, destination.provider()?)))
    }

    /// Whether there are any.
    pub fn has_effects(&self) -> bool {
        self.providers().next().is_some()
    }

    /// Whether there are markers: a database that only relays use gets none.
    pub const fn consumes(&self) -> bool {
        !self.consumers.is_empty()
    }
}

/// `[setup]`: for examples, tests and first steps; a production database is migrated in a reviewed step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SetupConfig {
    /// Long-running commands create the database, the tables and the topology before they start.
    pub on_start: bool,
    /// Statements for the business tables, run before consign's own tables are created; must be repeatable.
    pub sql_file: Option<PathBuf>,
}

impl ConfigArguments {
    /// Loads the config in this process's environment.
    ///
    /// # Errors
    /// The file cannot be read or the config cannot be used.
    pub fn load(&self) -> Result<Config, ConfigError> {
        Config::load(&self.config, &Environment::of_process())
    }
}

impl Config {
    /// Loads and checks a config file.
    ///
    /// # Errors
    /// The file cannot be read, or the config has mistakes: all that were found.
    pub fn load(file: &Path, environment: &Environment) -> Result<Self, ConfigError> {
        let shown = file.display().to_string();
        let text = text::read(file, text::Limit::CONFIG).map_err(|problem| {
            let hint = if file.is_file() { "" } else { ": name the config with --config or CONSIGN_CONFIG" };
            ConfigError::new(vec![Problem {
                place: Place::File { file: shown.clone(), line: 1 },
                key: String::new(),
                text: format!("{problem}{hint}"),
            }])
        })?;
        let directory = file.parent().unwrap_or(Path::new(""));
        Self::read(&shown, &text, directory, environment)
    }

    /// Checks a config's text; `directory` is where relative paths start.
    ///
    /// # Errors
    /// The config has mistakes: all that were found.
    pub fn read(
        file: &str,
        text: &str,
        directory: &Path,
        environment: &Environment,
    ) -> Result<Self, ConfigError> {
        Self::read_as(Owner::This, file, text, directory, environment)
    }

    fn read_as(
        owner: Owner,
        file: &str,
        text: &str,
        directory: &Path,
        environment: &Environment,
    ) -> Result<Self, ConfigError> {
        let overrides = match owner {
            Owner::This => Override::among(&environment.variables),
            Owner::Neighbour => Vec::new(),
        };
        let (raw, source) = Source::read(file, text, &overrides)?;
        let mut checker = Checker::new(&source, environment, directory, owner);
        let config = Self::check(&mut checker, raw);
        checker.check_readers(Path::new(file));
        let (problems, findings) = checker.into_reports();
        match config {
            Some(config) if problems.is_empty() => Ok(Self { findings, ..config }),
            _ => Err(ConfigError::new(problems)),
        }
    }

    /// The config, unless a part of it could not even be stood in for; every mistake is reported to the checker.
    fn check(checker: &mut Checker<'_>, raw: Raw) -> Option<Self> {
        let written = Written::of(&raw);
        let Raw {
            store,
            outbox,
            inbox,
            relay,
            retry,
            mut destination,
            route,
            consumer,
            transaction,
            filter,
            api,
            dashboard,
            database,
            reconcile,
            setup,
        } = raw;
        let store = store::store(checker, store);
        let outboxes = outbox::outboxes(checker, outbox, store.as_ref());
        let inbox = store::inbox(checker, inbox);
        horizon::check_sent_retention(checker, &outboxes, &inbox);
        let attempts = attempts::attempts(checker, &relay);
        let retry = retry::policy(checker, retry);
        let relay = relay::relay(checker, relay, retry);
        if relay.exclusive
            && store.as_ref().is_some_and(|store| matches!(store.database, Database::Sqlite { .. }))
        {
            checker.refuse(
                "relay.mode",
                "\"exclusive\" is for MySQL and MariaDB: on SQLite write \"competing\"",
            );
        }
        let of_destinations = retry::of_destinations(checker, &mut destination, retry);
        let owned_names: Vec<String> = destination.keys().cloned().collect();
        let names: Vec<&str> = owned_names.iter().map(String::as_str).collect();
        let destinations = destination::destinations(checker, destination, &relay.settings);
        let transaction = transaction::transaction(checker, transaction, &destinations, &names);
        let targets = targets(&route, &consumer);
        destination::check_relay(checker, &destinations, relay.settings.order, &targets);
        let policies = route::Policies { relay: retry, destinations: of_destinations };
        let routes = route::routes(checker, route, &names, &policies);
        let routes = destination::http::check_routes(checker, &destinations, &targets, &routes);
        let around = consumer::Surroundings { destinations: &destinations, names: &names, inbox: &inbox };
        let consumers = consumer::consumers(checker, consumer, &around);
        let of_rules =
            routes.rules().iter().filter_map(|rule| Some((&rule.destination, rule.retry.as_ref()?)));
        // What goes to a provider meets no marker.
        let is_broker = |name| destinations.get(name).and_then(DestinationConfig::provider).is_none();
        let others = policies
            .destinations
            .iter()
            .chain(of_rules)
            .filter_map(|(name, policy)| is_broker(name).then_some(policy));
        let horizon = Horizon::of(&relay.settings, others, transaction.as_ref(), &inbox, &consumers);
        horizon::check_retention(checker, &inbox, horizon);
        let filter = filter::filter(checker, filter, horizon);
        let dashboard = dashboard::dashboard(checker, dashboard);
        let neighbours = neighbour::neighbours(checker, database, store.as_ref());
        let reconcile = reconcile::reconcile(checker, reconcile, (&outboxes, &consumers, &neighbours));
        let api = api.map(|raw| api::api(checker, &raw));
        let setup = SetupConfig {
            on_start: setup.on_start,
            sql_file: checker.file("setup.sql_file", setup.sql_file, text::Limit::SQL),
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

/// Everything that is published under a key of the config.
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
