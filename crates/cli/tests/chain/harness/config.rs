//! Builds and edits consign.toml for a test.

use std::fmt::Write as _;
use std::path::PathBuf;

use toml::{Table, Value};

use super::Deployment;
use super::command::run_command;

/// The mode in the configs of this module. Their tests use tables without an index for the order, or let events overtake
/// a failed one. Tests of the default mode write their own config.
pub const COMPETING: &str = "mode = \"competing\"\n";

/// [`COMPETING`], with short polling and retry intervals. The lease is long, because a lease that expires on a slow machine would publish
/// duplicates and count extra attempts.
pub const SHORT_INTERVALS: &str = "
[relay]
mode = \"competing\"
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
pub const SHORT_LEASE: [(&str, &str); 2] =
    [("CONSIGN__RELAY__LEASE_SECONDS", "3"), ("CONSIGN__RELAY__PUBLISH_DEADLINE_SECONDS", "1")];

impl Deployment {
    /// Returns a builder with this deployment's names and short intervals.
    pub fn config_builder(&self) -> Config {
        Config::new(self)
    }

    /// Writes consign.toml, declares its exchange and queues, and returns its path.
    pub fn prepare(&self, config: Config) -> PathBuf {
        config.write("consign.toml");
        run_command(&["topology", "apply"], &self.config).assert_success();
        self.config.clone()
    }

    /// Writes [`catch_all_config`] for this deployment's broker, declares its exchange and queue, and returns its path.
    pub fn prepare_relay(&self, extra: &str) -> PathBuf {
        let config = self.write_file("relay.toml", &catch_all_config(self, &self.broker.url(), extra));
        run_command(&["topology", "apply"], &config).assert_success();
        config
    }

    pub fn read_config(&self) -> String {
        std::fs::read_to_string(&self.config).unwrap()
    }

    pub fn write_config(&self, text: &str) {
        std::fs::write(&self.config, text).unwrap();
    }

    /// Adds sections to the end of consign.toml.
    pub fn append_config(&self, sections: &str) {
        self.write_config(&format!("{}\n{sections}\n", self.read_config()));
    }

    /// Replaces a text that must be in consign.toml.
    #[track_caller]
    pub fn replace_in_config(&self, old: &str, new: &str) {
        let text = self.read_config();
        assert!(text.contains(old), "{old:?} is missing in:\n{text}");
        self.write_config(&text.replace(old, new));
    }

    /// Replaces [`COMPETING`] in consign.toml, and migrates. Exclusive mode gets a new outbox, because the minimal table
    /// cannot have the order index.
    pub async fn switch_mode(&self, mode: &str) {
        self.replace_in_config(COMPETING, &format!("mode = \"{mode}\"\n"));
        if mode == "exclusive" {
            self.run("DROP TABLE outbox_event").await;
        }
        run_command(&["migrate"], &self.config).assert_success();
    }

    /// Writes a changed copy of consign.toml next to the original, and returns its path.
    pub fn copy_config(&self, file: &str, change: impl FnOnce(String) -> String) -> PathBuf {
        self.write_file(file, &change(self.read_config()))
    }

    /// Like [`Deployment::copy_config`], with a change to the parsed config.
    pub fn copy_parsed_config(&self, file: &str, change: impl FnOnce(&mut Table)) -> PathBuf {
        let mut table: Table = self.read_config().parse().unwrap();
        change(&mut table);
        self.write_file(file, &table.to_string())
    }
}

/// A config builder. The config has the consumers `points-award` and `sms`, and the destination `main`.
#[derive(Clone)]
pub struct Config {
    folder: PathBuf,
    text: String,
    changes: Vec<(String, String)>,
}

impl Config {
    /// The exchange has the deployment's name. The queues add `-points`, `-sms`, `-dead` and `-audit`, which receives
    /// everything.
    fn new(deployment: &Deployment) -> Self {
        let broker = deployment.broker.url();
        let name = &deployment.name;
        let store = deployment.store_url();
        let mut text = format!(
            r#"
[store]
url = "{store}"

{SHORT_INTERVALS}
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
        Self { folder: deployment.folder.path().into(), text, changes: Vec::new() }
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

    /// Writes the file into the deployment's folder and returns its path.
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

/// Returns a section of a parsed config.
pub fn section_mut<'t>(table: &'t mut Table, key: &str) -> &'t mut Table {
    table[key].as_table_mut().unwrap()
}

/// Returns the start of a config: the store, and short polling and retry intervals. The lease and the publish deadline
/// are long, because their expiry on a slow machine would publish duplicates and count extra attempts.
pub fn base_config(store: &str) -> String {
    format!(
        "[store]\nurl = \"{store}\"\n\n\
         [relay]\n{COMPETING}lease_seconds = 60\npublish_deadline_seconds = 40\nmargin_seconds = 2\npoll_max_milliseconds = 50\n\
         sweep_seconds = 1\nsweep_delay_seconds = 1\n\n[retry]\nbase_seconds = 1\ncap_seconds = 1\n\n"
    )
}

/// Like [`base_config`], but leaves the mode to the consumer if its `keys` have `ordered = true`.
pub fn base_config_for_consumer(store: &str, keys: &str) -> String {
    let base = base_config(store);
    if keys.contains("ordered = true") { base.replace(COMPETING, "") } else { base }
}

/// Returns the config of the consumer `points-award`, which adds an order's amount to the user's points. `keys` are extra
/// keys of the consumer. Keys appended to the result belong to its SQL statement.
pub fn points_consumer(queue: &str, keys: &str) -> String {
    format!(
        r#"
[[consumer]]
name = "points-award"
source = "main"
queue = "{queue}"
{keys}
bind.order_id = {{ pointer = "/orderId", type = "integer" }}
bind.user_id = {{ pointer = "/userId", type = "integer" }}
bind.amount = {{ pointer = "/amount", type = "integer" }}

[[consumer.statement]]
sql = "UPDATE points_account SET points = points + :amount WHERE user_id = :user_id"
"#
    )
}

/// The usual `keys` of [`points_consumer`].
pub const BY_ORDER: &str = "key = \"order:{order_id}:paid\"\ncompare = [\"user_id\", \"amount\"]";

/// Returns a config that routes every event to the queue `<name>-audit`. `extra` adds keys to the destination.
pub fn catch_all_config(deployment: &Deployment, broker: &str, extra: &str) -> String {
    let name = &deployment.name;
    format!(
        "{}[destination.main]\ntype = \"rabbitmq\"\nurl = \"{broker}\"\nexchange = {{ name = \"{name}\" }}\n{extra}\n\
         [[destination.main.queue]]\nname = \"{name}-audit\"\ntype = \"classic\"\nbindings = [\"#\"]\n\n\
         [[route]]\nevent_type = \"*\"\ndestination = \"main\"\n",
        base_config(&deployment.store_url())
    )
}
