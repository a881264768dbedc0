//! Derives the config of a client package's worker from its few options, for `consign worker-config`.
//!
//! The result follows the config of `consign init --push-to`. It has no secret: the database's URL is in a variable, and the
//! signing key in a file. The Spring Boot starter can add a [`broker`], and a file of the user that precedes the result.

mod broker;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::ops::RangeInclusive;

use consign_core::relay::RelaySettings;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use broker::BrokerOptions;

const CONCURRENCY: u64 = 8;
const OWN_CONNECTIONS: u64 = 4;
/// Leaves room for the margins below, within the day that a config allows.
const TIMEOUTS: RangeInclusive<f64> = 1.0..=86_000.0;
/// A task that is stopped at its timeout repeats its call, and it holds no transaction. So its default is generous.
const TASK_TIMEOUT_SECONDS: f64 = 300.0;
/// The lease is renewed while a handler runs, so this is only how long a killed worker's events wait.
const LEASE_SECONDS: u64 = 20;
const DRAIN_MARGIN_SECONDS: u64 = 5;
/// A package stops a task at its timeout. The relay waits this much longer, so that it gets the task's own backoff.
const TASK_MARGIN_SECONDS: u64 = 2;

/// What a package passes. A number is a [`Value`], so that a wrong one gets an error that names its option.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct WorkerOptions {
    name: String,
    /// `None` if the application has no handlers.
    endpoint: Option<String>,
    schema: Option<String>,
    time_zone: Option<String>,
    ordered: Option<bool>,
    concurrency: Value,
    timeout_seconds: Value,
    retention_days: Value,
    own_connections: Value,
    only_types: Option<Vec<String>>,
    except_types: Vec<String>,
    /// The tasks, and the handlers that have their own timeout.
    types: BTreeMap<String, TypeOptions>,
    /// A hash of each type's key.
    handler_keys: toml::Table,
    broker: Option<BrokerOptions>,
    /// The text of the user's own config. Its `[store]`, `[[outbox]]`, `[relay]` and `[inbox]` replace the derived ones.
    config_file: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct TypeOptions {
    timeout_seconds: Value,
    is_task: bool,
}

/// The config, with the values that the package needs for its own server.
#[derive(Debug, Serialize)]
pub struct WorkerConfig {
    config: String,
    concurrency: u64,
    timeout_seconds: f64,
    /// Replaces `timeout_seconds` for these types.
    type_timeout_seconds: BTreeMap<String, f64>,
    /// An earlier binary, which would ignore the starter's options, gives no version.
    version: &'static str,
}

/// An invalid option. The package prints the error after its own name of the option.
#[derive(Debug, Serialize)]
pub struct InvalidOption {
    option: &'static str,
    error: String,
}

impl WorkerOptions {
    /// Checks the options, and writes the config.
    pub fn derive(&self) -> Result<WorkerConfig, InvalidOption> {
        let concurrency = integer("concurrency", &self.concurrency, 1..=1000)?.unwrap_or(CONCURRENCY);
        let connections = integer("own_connections", &self.own_connections, 2..=1000)?;
        // consign keeps sent events at least for its replay horizon.
        let retention_days = integer("retention_days", &self.retention_days, 7..=36_500)?;
        self.check_selection()?;

        let handled_types: Vec<String> = self.handler_keys.keys().cloned().collect();
        if let Some(broker) = &self.broker {
            broker.check(&handled_types)?;
        }
        // The commands report a syntax error, without quoting a secret.
        let file: toml::Table = self.config_file.parse().unwrap_or_default();
        self.check_replaced_sections(&file)?;
        let has_other_receivers =
            self.broker.is_some() || file.contains_key("route") || file.contains_key("consumer");
        // Otherwise the relay's deadline and lease are those of a broker, or the user's.
        let owns_deadline = !has_other_receivers && !file.contains_key("relay");

        let stated_timeout = timeout("", &self.timeout_seconds)?;
        let timeout_seconds =
            stated_timeout.unwrap_or(RelaySettings::default().publish.deadline.as_secs_f64());
        let deadline = whole_seconds(timeout_seconds);
        let mut type_timeout_seconds = self.type_timeouts(stated_timeout)?;
        for name in handled_types.iter().filter(|_| !owns_deadline) {
            type_timeout_seconds.entry(name.clone()).or_insert(timeout_seconds);
        }
        let type_deadlines = self.type_deadlines(&type_timeout_seconds);
        let longest = type_deadlines.values().copied().fold(deadline, u64::max);

        // Without a mode, consign chooses ordered mode, and refuses a table that lacks its index.
        let mode = self.ordered.map(|ordered| if ordered { "ordered" } else { "competing" });
        let list = |types: &[String]| (!types.is_empty()).then(|| types.to_vec().into());
        let mut config = TomlText::default();
        if !file.contains_key("store") {
            config
                .section("[store]")
                .key("url", "${DATABASE_URL}")
                .optional("schema", self.schema.as_deref().map(Into::into))
                .optional("time_zone", self.time_zone.as_deref().map(Into::into))
                .number("server_connections", connections.unwrap_or(OWN_CONNECTIONS));
        }
        if !file.contains_key("outbox") {
            config
                .section("[[outbox]]")
                .key("table", "outbox_event")
                .optional("retention_days", retention_days.map(toml_number));
        }
        if !file.contains_key("relay") {
            config
                .section("[relay]")
                .optional("mode", mode.map(Into::into))
                .optional("sweep_delay_seconds", (self.ordered == Some(false)).then(|| toml_number(0)))
                .optional("publish_deadline_seconds", owns_deadline.then(|| toml_number(deadline)))
                .optional("lease_seconds", owns_deadline.then(|| toml_number(LEASE_SECONDS)))
                .number("drain_seconds", longest + DRAIN_MARGIN_SECONDS);
        }
        if self.endpoint.is_none() && !self.name.is_empty() && !file.contains_key("inbox") {
            // The application's own listeners need the marker table.
            config.section("[inbox]").optional("other_names", list(std::slice::from_ref(&self.name)));
        }
        if let Some(broker) = &self.broker {
            broker.write(&mut config);
        }

        if let Some(endpoint) = &self.endpoint {
            let type_deadlines: toml::Table =
                type_deadlines.into_iter().map(|(name, seconds)| (name, toml_number(seconds))).collect();
            config
                .section("[[consumer]]")
                .key("name", &self.name)
                .key("push_to", endpoint)
                .optional("events", list(&handled_types).filter(|_| has_other_receivers))
                .number("concurrency", concurrency)
                .optional("signing_files", list(&["webhook.key".into()]))
                .optional("only_types", self.only_types.as_deref().and_then(list))
                .optional("except_types", list(&self.except_types))
                .optional("timeout_seconds", (!type_deadlines.is_empty()).then(|| type_deadlines.into()))
                .optional(
                    "handler_keys",
                    (!self.handler_keys.is_empty()).then(|| self.handler_keys.clone().into()),
                );
        }
        let version = env!("CARGO_PKG_VERSION");
        Ok(WorkerConfig { config: config.0, concurrency, timeout_seconds, type_timeout_seconds, version })
    }

    /// Fails if a section of the user's file would hide a setting of the application.
    fn check_replaced_sections(&self, file: &toml::Table) -> Result<(), InvalidOption> {
        let settings = [
            ("store", "schema", self.schema.clone().filter(|schema| schema != "public").map(Value::from)),
            ("store", "time_zone", self.time_zone.clone().map(Value::from)),
            ("store", "server_connections", Some(self.own_connections.clone())),
            ("outbox", "retention_days", Some(self.retention_days.clone())),
            ("relay", "mode", self.ordered.map(|it| Value::from(if it { "ordered" } else { "competing" }))),
        ];
        for (name, key, value) in settings {
            let section = file.get(name).map(|section| section.get(0).unwrap_or(section));
            if let Some(value) = value.filter(|value| !value.is_null())
                && section.is_some_and(|section| section.get(key).is_none())
            {
                let error = format!(
                    "has its own section {name}, which replaces the derived one: add {key} = {value}"
                );
                return Err(InvalidOption { option: "config_file", error });
            }
        }
        Ok(())
    }

    fn check_selection(&self) -> Result<(), InvalidOption> {
        let error = match &self.only_types {
            Some(only) if only.is_empty() => "must name at least one event type",
            Some(_) if !self.except_types.is_empty() => {
                "cannot be combined with a list of types to leave out"
            }
            Some(_) | None => return Ok(()),
        };
        Err(InvalidOption { option: "only_types", error: error.into() })
    }

    /// Returns the timeout of each task, and of each handler that has its own.
    fn type_timeouts(&self, of_worker: Option<f64>) -> Result<BTreeMap<String, f64>, InvalidOption> {
        let mut timeouts = BTreeMap::new();
        for (name, options) in &self.types {
            let own = timeout(&format!("of {name:?} "), &options.timeout_seconds)?;
            let of_task = options.is_task.then(|| of_worker.unwrap_or(TASK_TIMEOUT_SECONDS));
            timeouts.extend(own.or(of_task).map(|seconds| (name.clone(), seconds)));
        }
        Ok(timeouts)
    }

    /// Returns how long the relay waits for each of those types that the worker takes.
    fn type_deadlines(&self, timeouts: &BTreeMap<String, f64>) -> BTreeMap<String, u64> {
        let is_taken = |name: &String| {
            self.only_types.as_ref().is_none_or(|only| only.contains(name))
                && !self.except_types.contains(name)
        };
        let deadline = |(name, seconds): (&String, &f64)| {
            let is_task = self.types.get(name).is_some_and(|options| options.is_task);
            let margin = if is_task { TASK_MARGIN_SECONDS } else { 0 };
            (name.clone(), whole_seconds(*seconds) + margin)
        };
        timeouts.iter().filter(|(name, _)| is_taken(name)).map(deadline).collect()
    }
}

fn integer(
    option: &'static str,
    value: &Value,
    range: RangeInclusive<u64>,
) -> Result<Option<u64>, InvalidOption> {
    let number = value.as_u64().filter(|number| range.contains(number));
    if number.is_some() || value.is_null() {
        return Ok(number);
    }
    let error = format!("is {value}, but must be an integer from {} to {}", range.start(), range.end());
    Err(InvalidOption { option, error })
}

/// `owner` begins the error.
fn timeout(owner: &str, value: &Value) -> Result<Option<f64>, InvalidOption> {
    let seconds = value.as_f64().filter(|seconds| TIMEOUTS.contains(seconds));
    if seconds.is_some() || value.is_null() {
        return Ok(seconds);
    }
    let error = format!("{owner}must be from {} to {} seconds", TIMEOUTS.start(), TIMEOUTS.end());
    Err(InvalidOption { option: "timeout_seconds", error })
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the number is within TIMEOUTS")]
fn whole_seconds(seconds: f64) -> u64 {
    seconds.ceil() as u64
}

fn toml_number(number: u64) -> toml::Value {
    toml::Value::Integer(number.cast_signed())
}

/// A config whose keys keep the order in which they are written.
#[derive(Default)]
struct TomlText(String);

impl TomlText {
    fn section(&mut self, header: &str) -> &mut Self {
        let gap = if self.0.is_empty() { "" } else { "\n" };
        writeln!(self.0, "{gap}{header}").expect("writing to a string cannot fail");
        self
    }

    fn optional(&mut self, key: &str, value: Option<toml::Value>) -> &mut Self {
        if let Some(value) = value {
            writeln!(self.0, "{key} = {value}").expect("writing to a string cannot fail");
        }
        self
    }

    fn key(&mut self, key: &str, text: &str) -> &mut Self {
        self.optional(key, Some(text.into()))
    }

    fn number(&mut self, key: &str, number: u64) -> &mut Self {
        self.optional(key, Some(toml_number(number)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{Config, Environment};

    const ENDPOINT: &str = "http://127.0.0.1:1/";

    fn derive(options: Value) -> Result<WorkerConfig, InvalidOption> {
        serde_json::from_value::<WorkerOptions>(options).unwrap().derive()
    }

    #[test]
    fn the_drain_covers_the_longest_timeout_of_the_types_that_the_worker_takes() {
        let types = json!({
            "Export": {"timeout_seconds": 600, "is_task": true},
            "a \"b\"": {"timeout_seconds": 30.5},
            "Mail": {"is_task": true},
        });

        let options =
            json!({"endpoint": ENDPOINT, "types": types, "except_types": ["Export"], "timeout_seconds": 15});
        let config = derive(options).unwrap().config;

        let config: toml::Table = config.parse().unwrap();
        assert_eq!(config["relay"]["drain_seconds"].as_integer(), Some(36));
        let timeouts = config["consumer"][0]["timeout_seconds"].as_table().unwrap();
        let timeouts: Vec<_> = timeouts.iter().map(|(name, it)| (name.as_str(), it.as_integer())).collect();
        assert_eq!(timeouts, [("Mail", Some(17)), ("a \"b\"", Some(31))]);
    }

    #[test]
    fn a_task_has_minutes_unless_the_worker_states_a_timeout() {
        let timeouts = |stated: Option<u64>| {
            let derived =
                derive(json!({"types": {"Mail": {"is_task": true}}, "timeout_seconds": stated})).unwrap();
            (derived.timeout_seconds.to_string(), derived.type_timeout_seconds["Mail"].to_string())
        };

        assert_eq!(timeouts(None), ("15".into(), "300".into()));
        assert_eq!(timeouts(Some(60)), ("60".into(), "60".into()));
    }

    #[test]
    fn the_users_file_and_the_derived_sections_are_one_config() {
        let file = "[relay]\nbatch_rows = 7\n[[destination.main.queue]]\nname = 'own'\nbindings = ['#']\n\
                    [[route]]\nevent_type = 'Viewed'\ndestination = 'main'\nsubscribers = 'optional'\n";
        let broker = json!({"type": "rabbitmq", "exchange": "shop", "queues": {"points": ["OrderPaid"]}});
        let derived = derive(json!({"broker": broker, "config_file": file})).unwrap().config;

        let variables = [("DATABASE_URL", "mysql://app@db/shop"), ("BROKER_URL", "amqp://app:secret@mq/%2f")];
        let environment =
            Environment { variables: variables.map(|(name, url)| (name.into(), url.into())).into() };
        let config = Config::read("f", &[file, &derived].concat(), "".as_ref(), &environment).unwrap();

        let routes: Vec<_> = config.routes.rules().iter().map(|rule| rule.event_type.as_str()).collect();
        assert_eq!(routes, ["Viewed", "*"]);
        assert_eq!(config.destinations.values().next().unwrap().queue_names()[..2], ["own", "points"]);
    }

    #[test]
    fn a_slow_handler_beside_a_broker_does_not_lengthen_the_brokers_deadline() {
        let broker = json!({"type": "kafka", "topic": "shop", "events": ["Order*"]});
        let options = json!({"endpoint": ENDPOINT, "handler_keys": {"Bill": "1"}, "timeout_seconds": 90, "broker": broker});

        let config: toml::Table = derive(options).unwrap().config.parse().unwrap();

        assert_eq!(config["relay"].get("publish_deadline_seconds"), None);
        assert_eq!(config["consumer"][0]["timeout_seconds"]["Bill"].as_integer(), Some(90));
        assert_eq!(config["consumer"][0]["events"], toml::Value::from(vec!["Bill"]));
    }

    #[test]
    fn an_error_names_its_option() {
        let beside_handler = |events: &[&str]| json!({"handler_keys": {"OrderPaid": "1"}, "broker": {"type": "kafka", "topic": "t", "events": events}});
        for (options, option) in [
            (json!({"concurrency": 1.5}), "concurrency"),
            (json!({"own_connections": "4"}), "own_connections"),
            (json!({"retention_days": 6}), "retention_days"),
            (json!({"types": {"Mail": {"timeout_seconds": 0.5}}}), "timeout_seconds"),
            (json!({"only_types": []}), "only_types"),
            (beside_handler(&[]), "events"),
            (beside_handler(&["Order*"]), "events"),
            (json!({"config_file": "[store]", "time_zone": "+09:00"}), "config_file"),
            (json!({"config_file": "[[outbox]]", "retention_days": 7}), "config_file"),
            (json!({"only_types": ["a"], "except_types": ["b"]}), "only_types"),
        ] {
            assert_eq!(derive(options).unwrap_err().option, option);
        }
    }
}
