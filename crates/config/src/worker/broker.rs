//! The broker of a Spring Boot application, to which its worker publishes the events that have no handler.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{InvalidOption, TomlText, toml_number};

const DESTINATION: &str = "main";

/// The broker's URL has a password, so it is in the variable `BROKER_URL`.
#[derive(Debug, Deserialize)]
pub(super) struct BrokerOptions {
    #[serde(flatten)]
    target: Target,
    /// The event types to publish, each as in a route.
    #[serde(default)]
    events: Vec<String>,
    /// Further keys of the destination, such as `tls_ca_file`.
    #[serde(default)]
    connection: BTreeMap<String, String>,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum Target {
    Rabbitmq {
        exchange: String,
        exchange_type: Option<String>,
        /// The binding keys of each queue.
        #[serde(default)]
        queues: BTreeMap<String, Vec<String>>,
    },
    Kafka {
        topic: String,
        partitions: Option<u64>,
        replicas: Option<u64>,
    },
}

impl BrokerOptions {
    /// Requires a list of the published types if there are handlers. With "all other types" as the default, a new handler
    /// would take its type away from the broker's consumers, and an instance without that handler would publish its events.
    pub(super) fn check(&self, handled_types: &[String]) -> Result<(), InvalidOption> {
        let is_published = |name: &&String| {
            self.events
                .iter()
                .any(|it| it.strip_suffix('*').map_or(it == *name, |start| name.starts_with(start)))
        };
        let error = if self.events.is_empty() && !handled_types.is_empty() {
            "is required, because the application also has handlers: list the event types that go to the broker, such \
             as OrderPaid,Invoice*"
                .into()
        } else if let Some(name) = handled_types.iter().find(is_published) {
            format!(
                "includes {name:?}, which also has a handler, but an event has only one receiver: emit a second event \
                 of another type for the handler"
            )
        } else {
            return Ok(());
        };
        Err(InvalidOption { option: "events", error })
    }

    /// Writes the destination and its routes.
    pub(super) fn write(&self, config: &mut TomlText) {
        config.section(&format!("[destination.{DESTINATION}]")).key("url", "${BROKER_URL}");
        for (key, value) in &self.connection {
            config.key(key, value);
        }

        let route_key = match &self.target {
            Target::Rabbitmq { exchange, exchange_type, queues } => {
                config
                    .key("type", "rabbitmq")
                    .key("exchange.name", exchange)
                    .optional("exchange.type", exchange_type.as_deref().map(Into::into));
                for (name, bindings) in queues {
                    config
                        .section(&format!("[[destination.{DESTINATION}.queue]]"))
                        .key("name", name)
                        .optional("bindings", Some(bindings.clone().into()));
                }
                None
            }
            Target::Kafka { topic, partitions, replicas } => {
                config
                    .key("type", "kafka")
                    .section(&format!("[[destination.{DESTINATION}.topic]]"))
                    .key("name", topic)
                    .optional("partitions", partitions.map(toml_number))
                    .optional("replicas", replicas.map(toml_number));
                Some(topic.as_str())
            }
        };

        let all = ["*".to_owned()];
        for event_type in if self.events.is_empty() { &all[..] } else { &self.events } {
            config
                .section("[[route]]")
                .key("event_type", event_type)
                .key("destination", DESTINATION)
                .optional("key", route_key.map(Into::into));
        }
    }
}
