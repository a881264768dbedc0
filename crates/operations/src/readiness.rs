//! Describes why a process is not ready.
//!
//! The dashboard serves lines of the form `PART: REASON` at `/readyz`, where the *part* names a component of the
//! process. It stores them for `consign status`, each with its [`UnreadyPart`].

use std::collections::BTreeMap;

use consign_config::Config;
use serde::{Deserialize, Serialize};

/// The part name of a new relay's check of its logins.
pub const LOGIN_PART: &str = "broker login";

/// A part whose failure another problem may explain. Its JSON is stored, and other releases read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum UnreadyPart {
    /// A consumer or its queue.
    Consumer { name: String },
    /// A destination from which consumers read.
    Broker { name: String },
    /// The logins of a new relay.
    Login,
    /// A part that a later release has added.
    #[serde(other)]
    Other,
}

impl UnreadyPart {
    /// Returns the parts of a process with this config, by their part names.
    pub fn by_name(config: &Config) -> BTreeMap<String, Self> {
        let mut parts = BTreeMap::from([(LOGIN_PART.to_owned(), Self::Login)]);
        for consumer in &config.consumers {
            let name = consumer.consumer.name();
            let source = consumer.source.as_str();
            parts.insert(consumer_part(name), Self::Consumer { name: name.into() });
            parts.insert(queue_part(name), Self::Consumer { name: name.into() });
            parts.insert(broker_part(source), Self::Broker { name: source.into() });
        }
        parts
    }
}

/// Returns the part name of a consumer.
pub fn consumer_part(consumer: &str) -> String {
    format!("consumer {consumer}")
}

/// Returns the part name of a consumer's queue.
pub fn queue_part(consumer: &str) -> String {
    format!("queue of {consumer}")
}

/// Returns the part name of a destination from which consumers read.
pub fn broker_part(destination: &str) -> String {
    format!("destination.{destination}")
}

pub fn unready_line(part: &str, reason: &str) -> String {
    format!("{part}: {reason}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_and_parts_keep_their_stored_format() {
        assert_eq!(unready_line(&consumer_part("sms"), "failed"), "consumer sms: failed");
        assert_eq!(unready_line(&queue_part("sms"), "failed"), "queue of sms: failed");

        let stored = r#"[{"kind":"consumer","name":"sms"}, {"kind":"cache","name":"a"}]"#;
        let parts: Vec<UnreadyPart> = serde_json::from_str(stored).unwrap();
        assert_eq!(parts, [UnreadyPart::Consumer { name: "sms".into() }, UnreadyPart::Other]);
    }
}
