//! Builds consign.toml for a test.

use std::fmt::Write as _;
use std::path::PathBuf;

use toml::{Table, Value};

use super::World;

/// Short polling and retry intervals. The lease is long, because a lease that expires on a slow machine would publish
/// duplicates and count extra attempts.
pub const TIMES: &str = "
[relay]
lease_seconds = 60
publish_deadline_seconds = 40
margin_seconds = 1
sweep_seconds = 1
sweep_delay_seconds = 1
poll_max_milliseconds = 100
drain_seconds = 10

[retry]
base_seconds = 1
cap_seconds = 2
";

/// Environment variables that shorten the lease and the publish deadline, for tests that wait for either to expire.
pub const HURRIED: [(&str, &str); 2] =
    [("CONSIGN__RELAY__LEASE_SECONDS", "3"), ("CONSIGN__RELAY__PUBLISH_DEADLINE_SECONDS", "1")];

/// A config builder. The config has the consumers `points-award` and `sms`, and the destination `main`.
#[derive(Clone)]
pub struct Config {
    folder: PathBuf,
    text: String,
    changes: Vec<(String, String)>,
}

impl Config {
    /// The exchange has the world's name. The queues add `-points`, `-sms`, `-dead` and `-audit`, which receives
    /// everything.
    pub(super) fn new(world: &World, broker: &str) -> Self {
        let name = &world.name;
        let store = world.store_url();
        let mut text = format!(
            r#"
[store]
url = "{store}"

{TIMES}
[destination.main]
type = "rabbitmq"
url = "{broker}"
exchange = {{ name = "{name}", type = "topic", durable = true }}

[[route]]
event_type = "*"
destination = "main"
key = "{{event_type}}"
"#
        );
        // The audit queue is classic because each message must be read exactly once. A quorum queue can lose the last
        // acknowledgements if the channel closes right after them.
        let queues = [
            ("points", "quorum", r#""OrderPaid""#),
            ("sms", "quorum", r#""OrderCreated", "OrderPaid""#),
            ("dead", "quorum", r#""points-award.dead", "sms.dead""#),
            ("audit", "classic", r##""#""##),
        ];
        for (queue, kind, bindings) in queues {
            write!(
                text,
                "[[destination.main.queue]]\nname = \"{name}-{queue}\"\ntype = \"{kind}\"\nbindings = [{bindings}]\n"
            )
            .unwrap();
        }
        text.push_str(&consumers(name));
        Self { folder: world.folder.path().into(), text, changes: Vec::new() }
    }

    /// Sets the broker's URL, for example to that of a proxy.
    #[must_use]
    pub fn broker(self, url: impl Into<String>) -> Self {
        self.set("destination.main.url", &Value::String(url.into()).to_string())
    }

    /// Sets the TOML value of a dotted key. Array entries are addressed by index, as in `route.0.key`.
    #[must_use]
    pub fn set(mut self, key: &str, toml_value: &str) -> Self {
        self.changes.push((key.into(), toml_value.into()));
        self
    }

    /// Appends TOML text.
    #[must_use]
    pub fn raw(mut self, text: &str) -> Self {
        self.text.push_str(text);
        self
    }

    /// Unbinds the consumers' queues, for tests that would not read them.
    #[must_use]
    pub fn without_consumer_queues(self) -> Self {
        self.set("destination.main.queue.0.bindings", r#"["nothing"]"#)
            .set("destination.main.queue.1.bindings", r#"["nothing"]"#)
    }

    /// Sets the lease and the publish deadline, in seconds.
    #[must_use]
    pub fn lease(self, lease: u32, publish_deadline: u32) -> Self {
        self.set("relay.lease_seconds", &lease.to_string())
            .set("relay.publish_deadline_seconds", &publish_deadline.to_string())
    }

    /// Writes the file into the world's folder and returns its path.
    pub fn write(self, file: &str) -> PathBuf {
        let mut table: Table = self.text.parse().expect("the config is not valid TOML");
        for (key, value) in &self.changes {
            let mut value: Table = format!("value = {value}").parse().expect("the value is not valid TOML");
            put(&mut table, key, value.remove("value").unwrap());
        }
        let path = self.folder.join(file);
        std::fs::write(&path, table.to_string()).unwrap();
        path
    }
}

fn consumers(name: &str) -> String {
    format!(
        r#"
[[consumer]]
name = "points-award"
source = "main"
queue = "{name}-points"
key = "order:{{order_id}}:paid"
compare = ["user_id", "amount"]
dead_letter = {{ destination = "main", key = "points-award.dead" }}
bind.order_id = {{ pointer = "/orderId", type = "integer" }}
bind.user_id = {{ pointer = "/userId", type = "integer" }}
bind.amount = {{ pointer = "/amount", type = "integer" }}

[[consumer.statement]]
sql = "UPDATE points_account SET points = points + :amount WHERE user_id = :user_id"
expect_rows = 1

[[consumer]]
name = "sms"
source = "main"
queue = "{name}-sms"
key = "order:{{order_id}}:{{event_type}}"
compare = ["user_id"]
dead_letter = {{ destination = "main", key = "sms.dead" }}
bind.order_id = {{ pointer = "/orderId", type = "integer" }}
bind.user_id = {{ pointer = "/userId", type = "integer" }}

[[consumer.statement]]
sql = "INSERT INTO sms_message (order_id, user_id, event_type) VALUES (:order_id, :user_id, :event_type)"
expect_rows = 1
"#
    )
}

fn put(table: &mut Table, key: &str, value: Value) {
    let Some((first, rest)) = key.split_once('.') else {
        table.insert(key.into(), value);
        return;
    };
    match table.entry(first).or_insert_with(|| Value::Table(Table::new())) {
        Value::Table(inner) => put(inner, rest, value),
        Value::Array(entries) => {
            let (index, rest) = rest.split_once('.').expect("expected a key after the array index");
            let entry = &mut entries[index.parse::<usize>().expect("expected an array index")];
            put(entry.as_table_mut().expect("the array entry is not a table"), rest, value);
        }
        other => panic!("{first} is {other}, not a table"),
    }
}
