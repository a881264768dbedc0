use std::path::Path;
use std::time::Duration;

use consign_core::declared::{DeclaredComparison, ExpectRows};
use consign_core::delivery::Message;
use consign_core::route::DestinationName;

use super::*;

mod aws;
mod dashboard;
mod default_order;
mod each;
mod editor;
mod environment;
mod errors;
mod event_ids;
mod guards;
mod http;
mod kafka;
mod limits;
mod mysql;
mod postgres;
mod push;
mod rabbitmq;
mod reload;
mod retention;
mod retry;
mod rocketmq;
mod security;
mod shared_queues;
mod stored_hashes;
mod transactions;
mod wrong_types;

/// The smallest valid config.
const LEAST: &str = "[store]\nurl = \"sqlite:points.db\"\n";

/// A config with all main sections. Tests depend on its line numbers.
const WHOLE: &str = r#"[store]
url = "mysql://app:s3cr3t%40@db.example:3306/points"
time_zone = "+09:00"

[destination.points]
type = "rabbitmq"
url = "amqp://guest:s3cr3t@mq.example/%2f"
exchange = { name = "points" }

[[destination.points.queue]]
name = "points-award"
bindings = ["OrderPaid"]

[[route]]
event_type = "*"
destination = "points"

[[consumer]]
name = "points-award"
source = "points"
queue = "points-award"
key = "order:{order_id}:paid"
compare = ["user_id", "amount"]
bind.order_id = { pointer = "/orderId", type = "integer" }
bind.user_id = { pointer = "/userId", type = "integer" }
bind.amount = { pointer = "/amount", type = "integer" }

[[consumer.statement]]
sql = "UPDATE points_account SET points = points + :amount WHERE user_id = :user_id"
"#;

fn environment(variables: &[(&str, &str)]) -> Environment {
    let own = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    Environment { variables: variables.iter().map(own).collect() }
}

fn read_with(text: &str, variables: &[(&str, &str)]) -> Result<Config, ConfigError> {
    Config::read("consign.toml", text, Path::new("/etc/consign"), &environment(variables))
}

fn read(text: &str) -> Result<Config, ConfigError> {
    read_with(text, &[])
}

fn error_messages(text: &str) -> Vec<String> {
    messages(read(text))
}

fn messages(result: Result<Config, ConfigError>) -> Vec<String> {
    match result {
        Ok(_) => Vec::new(),
        Err(error) => error.problems.iter().map(ToString::to_string).collect(),
    }
}

/// Asserts that `expected`, which starts with its line number, is among the errors of the config.
#[track_caller]
fn assert_reports(text: &str, expected: &str) {
    let found = error_messages(text);
    assert!(found.contains(&format!("consign.toml:{expected}")), "{expected}\n{found:#?}");
}

fn replaced(text: &str, from: &str, to: &str) -> String {
    assert!(text.contains(from), "{from:?} is not in the config");
    text.replacen(from, to, 1)
}

fn changed(from: &str, to: &str) -> String {
    replaced(WHOLE, from, to)
}

/// Returns the RabbitMQ destination named `points`.
fn points_broker(config: &Config) -> &RabbitMqConfig {
    match &config.destinations[&DestinationName::new("points")] {
        DestinationConfig::RabbitMq(broker) => broker,
        other => panic!("not RabbitMQ: {other:?}"),
    }
}

#[test]
fn a_store_alone_is_a_config_with_every_default() {
    let config = read(LEAST).unwrap();

    assert!(
        matches!(&config.store.database, Database::Sqlite { path } if path == Path::new("/etc/consign/points.db"))
    );
    assert_eq!(config.store.connections, 8);
    assert_eq!(config.outboxes.len(), 1);
    assert_eq!(config.outboxes[0].table, "outbox_event");
    assert_eq!(config.inbox.table, "consumed_operation");
    assert_eq!(config.relay.settings.lease, Duration::from_secs(30));
    assert_eq!(config.relay.settings.retry.attempts_max, 20);
}

#[test]
fn every_section_is_loaded() {
    let config = read(WHOLE).unwrap();

    let Database::Server { url, time_zone, .. } = &config.store.database else { panic!("not a server") };
    assert_eq!(url.expose(), "mysql://app:s3cr3t%40@db.example:3306/points");
    assert_eq!(time_zone.as_deref(), Some("+09:00"));
    let points = DestinationName::new("points");
    let broker = points_broker(&config);
    assert_eq!(broker.exchange().map(|exchange| exchange.kind.as_str()), Some("topic"));
    assert_eq!(broker.topology.queues[0].kind.as_str(), "quorum");
    assert_eq!(config.routes.destinations(), std::slice::from_ref(&points));
    let consumer = &config.consumers[0];
    assert_eq!((consumer.source.clone(), consumer.queue.as_str()), (points, "points-award"));
    assert_eq!((consumer.prefetch, consumer.workers, consumer.attempts_max), (200, 4, 5));
    assert_eq!((consumer.batch, consumer.batch_linger), (100, Duration::from_millis(5)));
    assert_eq!(consumer.on_conflict, OnConflict::RecordAndAck);
    assert_eq!(consumer.consumer.statements()[0].expect_rows, ExpectRows::Exactly(1));
}

#[test]
fn a_declared_consumer_reads_messages() {
    let config = read(WHOLE).unwrap();
    let body = br#"{"orderId":42,"userId":7,"amount":100}"#.as_slice();

    let message = Message { body: body.into(), ..Message::default() };
    let (operation, _) = config.consumers[0].consumer.operation(&message).unwrap();

    assert_eq!(operation.key, "order:42:paid");
    assert_eq!(operation.comparison.text(), "user_id=7, amount=100");
}

#[test]
fn the_forms_of_comparisons_and_statements_are_all_read() {
    let columns =
        read(&changed("compare = [\"user_id\", \"amount\"]", "compare = { uid = \"user_id\" }")).unwrap();
    let print = read(&changed("compare = [", "fingerprint = [")).unwrap();
    let key_only = read(&changed("compare = [\"user_id\", \"amount\"]", "compare = []")).unwrap();
    let bound = read(&changed(":user_id\"\n", ":user_id\"\nexpect_rows = \">=2\"\n")).unwrap();
    let number = read(&changed(":user_id\"\n", ":user_id\"\nexpect_rows = 3\n")).unwrap();
    let statement = WHOLE.find("[[consumer.statement]]").unwrap();
    let none = read(&format!("{}statements = \"none\"\n", &WHOLE[..statement])).unwrap();

    assert!(matches!(columns.consumers[0].consumer.comparison(),
        DeclaredComparison::Columns(columns) if columns[0].column == "uid" && columns[0].binding == "user_id"));
    assert!(matches!(print.consumers[0].consumer.comparison(),
        DeclaredComparison::Fingerprint(names) if names.len() == 2));
    assert!(matches!(key_only.consumers[0].consumer.comparison(),
        DeclaredComparison::Columns(columns) if columns.is_empty()));
    assert_eq!(bound.consumers[0].consumer.statements()[0].expect_rows, ExpectRows::AtLeast(2));
    assert_eq!(number.consumers[0].consumer.statements()[0].expect_rows, ExpectRows::Exactly(3));
    assert!(none.consumers[0].consumer.statements().is_empty());
}

#[test]
fn the_default_of_each_poll_interval_yields_to_the_other_key() {
    let intervals = |keys: &str| {
        let text = format!("[store]\nurl = 'sqlite:shop.db'\n[relay]\n{keys}");
        let settings = read(&text).unwrap().relay.settings;
        [settings.poll_min, settings.poll_max].map(|interval| interval.as_millis())
    };

    assert_eq!(intervals(""), [25, 90]);
    assert_eq!(intervals("poll_max_milliseconds = 10"), [10, 10]);
    assert_eq!(intervals("poll_max_milliseconds = 1000"), [25, 1000]);
    assert_eq!(intervals("poll_min_milliseconds = 200"), [200, 200]);
}

#[test]
fn the_default_batch_is_capped_at_the_prefetch() {
    let batch = |keys: &str| {
        let text = changed("queue = \"points-award\"\n", &format!("queue = \"points-award\"\n{keys}\n"));
        read(&text).unwrap().consumers[0].batch
    };

    assert_eq!(batch("prefetch = 50"), 50);
    assert_eq!(batch("prefetch = 500"), 100);
    assert_eq!(batch("prefetch = 500\nbatch = 500"), 500);
    assert_eq!(batch("batch = 1"), 1);
}

#[test]
fn an_embedded_destination_takes_a_path_and_queues() {
    let text = format!(
        "{LEAST}[destination.demo]\ntype = \"embedded\"\npath = \"queue.db\"\n\
         queue = [{{ name = \"points-award\", bindings = [\"OrderPaid\", \"Sms*\"] }}]\n"
    );

    let config = read(&text).unwrap();

    let DestinationConfig::Embedded(file) = &config.destinations[&DestinationName::new("demo")] else {
        panic!("not embedded")
    };
    assert_eq!(file.path, Path::new("/etc/consign/queue.db"));
    assert_eq!(file.queues[0].bindings, ["OrderPaid", "Sms*"]);
}

/// wagslane/go-rabbitmq#190: neither errors nor debug output may show a password.
#[test]
fn passwords_are_shown_nowhere() {
    let config = read(WHOLE).unwrap();
    let texts = [
        format!("{config:?}{config:#?}"),
        error_messages(&changed("@db.example:3306/points", "@db.example:port/points")).concat(),
        error_messages(&changed("mysql://", "mysqll://")).concat(),
        error_messages(&changed("url = \"amqp://", "url = \"amqp:/")).concat(),
        error_messages(&changed("url = \"amqp:", "password = \"s3cr3t\"\nurl = \"amqp:")).concat(),
    ];

    for text in texts {
        assert!(!text.is_empty());
        assert!(!text.contains("s3cr3t"), "{text}");
    }
}

#[test]
fn the_points_example_can_be_used_on_both_databases() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/points");

    for file in ["consign.postgres.toml", "consign.sqlite.toml"] {
        let config = Config::load(&folder.join(file), &Environment::default()).unwrap();

        let names: Vec<&str> = config.consumers.iter().map(|consumer| consumer.consumer.name()).collect();
        assert_eq!(names, ["points-award", "sms"], "{file}");
    }
}

#[test]
fn the_error_for_a_missing_file_explains_how_to_set_the_path() {
    let error = Config::load(Path::new("nowhere/consign.toml"), &Environment::default()).unwrap_err();

    assert!(error.to_string().starts_with("nowhere/consign.toml:1: cannot be read: "), "{error}");
    assert!(error.to_string().ends_with("set the config path with --config or CONSIGN_CONFIG"), "{error}");
}

mod encodings {
    use super::*;

    fn load(bytes: &[u8]) -> Result<(), String> {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("consign.toml");
        std::fs::write(&file, bytes).unwrap();
        Config::load(&file, &Environment::default()).map(drop).map_err(|error| error.to_string())
    }

    #[test]
    fn a_byte_order_mark_and_windows_line_ends_are_accepted() {
        assert_eq!(load(format!("\u{feff}{WHOLE}").replace('\n', "\r\n").as_bytes()), Ok(()));
    }

    /// PowerShell's `>` writes UTF-16 with a byte-order mark.
    #[test]
    fn the_error_for_another_encoding_names_the_file_and_utf8() {
        let utf16 = |text: &str, order: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(order).collect();
        let gbk = b"[store]\n# \xb6\xa9\xb5\xa5\n".to_vec();
        let latin_1 = b"[store]\nurl = \"sqlite:caf\xe9.db\"\n".to_vec();
        for (bytes, problem) in [
            (utf16("\u{feff}[store]", u16::to_le_bytes), "contains invalid UTF-8 on line 1"),
            (utf16("\u{feff}[store]", u16::to_be_bytes), "contains invalid UTF-8 on line 1"),
            (utf16("[store]", u16::to_le_bytes), "is not UTF-8 text"),
            (utf16("[store]", u16::to_be_bytes), "is not UTF-8 text"),
            (gbk, "contains invalid UTF-8 on line 2"),
            (latin_1, "contains invalid UTF-8 on line 2"),
        ] {
            let error = load(&bytes).unwrap_err();

            assert!(error.contains(&format!("consign.toml:1: {problem}: save it as UTF-8")), "{error}");
        }
    }
}
