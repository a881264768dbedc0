//! Fuzz tests for config files, environment overrides and connection URLs.

use std::collections::BTreeMap;
use std::path::Path;

use seeded_fuzz::{Source, run};

use crate::{Config, ConnectionUrl, Environment};

const SECRET: &str = "s3cr3tcanary";
const WHOLE: &str = r#"[store]
url = "mysql://app:s3cr3tcanary@db.example:3306/points"
time_zone = "+09:00"
connections = 8

[[outbox]]
table = "shop.outbox_event"
columns = { event_id = "id" }

[inbox]
retention_days = 90

[relay]
lease_seconds = 30
wakeup = "udp:127.0.0.1:7171"

[retry]
base_seconds = 1
jitter = 0.5

[destination.points]
type = "rabbitmq"
url = "amqp://guest:s3cr3tcanary@mq.example/%2f"
exchange = { name = "points", type = "topic" }

[[destination.points.queue]]
name = "points-award"
bindings = ["OrderPaid"]

[destination.cluster]
type = "rocketmq"
url = "rocketmq://app:s3cr3tcanary@proxy.example:8081"
name_servers = ["names.example:9876"]

[[destination.cluster.topic]]
name = "points-transaction"
type = "transaction"
queues = 4

[[destination.cluster.group]]
name = "points-sms"
topic = "points-transaction"
tags = ["OrderPaid"]

[filter]
type = "redis"
url = "redis://app:s3cr3tcanary@cache.example:6379/0"

[transaction]
destination = "cluster"
topics = ["points-transaction"]
store = "points"
longest_local_seconds = 3

[[route]]
event_type = "Order*"
destination = "points"
key = "{event_type}.{aggregate_id}"

[[consumer]]
name = "points-award"
source = "points"
queue = "points-award"
key = "order:{order_id}:paid"
compare = ["user_id"]
dead_letter = { destination = "points", key = "dead" }
bind.order_id = { pointer = "/orderId", type = "integer" }
bind.user_id = { pointer = "/userId", type = "integer" }

[[consumer.statement]]
sql = "UPDATE points_account SET points = points + 1 WHERE user_id = :user_id"
expect_rows = 1
"#;

fn read(text: &str, variables: BTreeMap<String, String>) -> Result<Config, String> {
    let environment = Environment { variables };
    Config::read("consign.toml", text, Path::new("/etc/consign"), &environment)
        .map_err(|error| error.to_string())
}

/// Returns `WHOLE` with random lines removed, added, duplicated, swapped or corrupted.
fn config(source: &mut Source) -> String {
    const LINES: [&str; 15] = [
        "url = \"sqlite:points.db\"",
        "[destination.points.retry]",
        "attempts_max = 99999999999999999999",
        "lease_seconds = -1",
        "type = \"embedded\"",
        "path = \"queue.db\"",
        "[consumer.guard]",
        "rule = \"sequential\"",
        "password_file = \"/dev/null/none\"",
        "key = \"{event_type\"",
        "name = 7",
        "[[consumer]]",
        "type = \"fifo\"",
        "name_servers = [\"\"]",
        "send_again_hours = 0.5",
    ];

    let mut lines: Vec<&str> = WHOLE.lines().collect();
    for _ in 0..source.below(6) {
        let at = source.index(lines.len());
        match source.below(4) {
            0 => drop(lines.remove(at)),
            1 => lines.insert(at, *source.pick(&LINES)),
            2 => lines.insert(at, lines[at]),
            _ => {
                let other = source.index(lines.len());
                lines.swap(at, other);
            }
        }
    }

    let text = lines.join("\n");
    if source.one_in(2) {
        text
    } else {
        String::from_utf8_lossy(&source.mutated(text.as_bytes())).into_owned()
    }
}

/// Any input is accepted or gives an error message, and no message contains a password.
#[test]
fn config_files() {
    assert!(read(WHOLE, BTreeMap::new()).is_ok(), "the seed config must be valid");
    run("config_files", |source| {
        if let Err(message) = read(&config(source), BTreeMap::new()) {
            assert!(!message.is_empty());
            // Part of a password must not leak either.
            assert!(!message.contains(&SECRET[..8]), "{message}");
        }
    });
}

/// Errors in environment overrides never contain a password.
#[test]
fn config_overrides() {
    run("config_overrides", |source| {
        let words = [
            "STORE",
            "URL",
            "RELAY",
            "LEASE_SECONDS",
            "CONSUMER",
            "POINTS_AWARD",
            "0",
            "BIND",
            "DESTINATION",
        ];
        let name = (0..=source.below(4)).map(|_| *source.pick(&words)).collect::<Vec<_>>().join("__");
        let value =
            source.text(6, &["1", "true", "[", "{ a = 1 }", "\"text\"", "mysql://app:s3cr3tcanary@db/x"]);
        let variables = BTreeMap::from([(format!("CONSIGN__{name}"), value)]);
        if let Err(message) = read(WHOLE, variables) {
            assert!(!message.contains(SECRET), "{message}");
        }
    });
}

/// Formatting a parsed URL and parsing it again gives the same URL.
#[test]
fn connection_urls() {
    let variable = |name: &str| (name == "PASSWORD").then(|| "p:/?@#%".to_owned());
    run("connection_urls", |source| {
        let words = [
            "mysql://",
            "app",
            ":",
            "@",
            "db.example",
            "${PASSWORD}",
            "/",
            "?",
            "&",
            "=",
            "%40",
            "[::1]",
            ":1",
        ];
        let text = source.text(10, &words);
        let text = if source.one_in(2) { format!("mysql://{text}") } else { text };
        if let Ok(url) = ConnectionUrl::parse(&text, variable) {
            let exposed = url.expose();
            assert_eq!(ConnectionUrl::parse(&exposed, |_| None), Ok(url), "{text:?} became {exposed:?}");
        }
    });
}
