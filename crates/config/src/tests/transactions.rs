//! Validation of `[transaction]`.

use super::*;

/// A valid config with `[transaction]`. Tests depend on its line numbers.
const ANSWERING: &str = r#"[store]
url = "mysql://app@db.example/points"

[destination.points]
type = "rocketmq"
url = "rocketmq://mq.example"
topic = [{ name = "orders", type = "transaction" }, { name = "plain" }, { name = "chain", type = "fifo" }, { name = "all", type = "mixed" }]

[transaction]
destination = "points"
topics = ["orders"]
store = "orders-db"
longest_local_seconds = 30
"#;

fn altered(from: &str, to: &str) -> String {
    replaced(ANSWERING, from, to)
}

#[test]
fn the_section_is_read_with_the_defaults_of_the_engine() {
    let transaction = read(ANSWERING).unwrap().transaction.unwrap();

    assert_eq!(transaction.topics, ["orders"]);
    assert_eq!(transaction.store.as_str(), "orders-db");
    assert_eq!(transaction.spans.longest(), Duration::from_secs(30));
    assert_eq!(transaction.spans.horizon(), Duration::from_hours(72));
    assert_eq!((transaction.first_check, transaction.repair_every), (None, Duration::from_mins(1)));
    assert_eq!(transaction.send_again, Duration::from_hours(36));
    assert!(read(LEAST).unwrap().transaction.is_none());
}

/// A message resent at the last moment may lose its commit and then be checked for the whole horizon.
#[test]
fn markers_outlive_the_last_duplicate_of_a_transactional_message() {
    let horizon = |written: &str| read(written).unwrap().horizon.publishing;

    assert_eq!(horizon(ANSWERING), Duration::from_hours(36 + 72));
    assert_eq!(horizon(&altered("= 30", "= 30\nsend_again_hours = 100")), Duration::from_hours(100 + 72));
    let short_retention = format!("{ANSWERING}\n[inbox]\nretention_days = 11\n");
    let found = error_messages(&short_retention);
    assert!(found.iter().any(|expected| expected.contains("inbox.retention_days")), "{found:#?}");
    assert!(read(&short_retention.replace("= 11", "= 12")).is_ok());
}

/// Other topic types reject half messages, and proxies send no status checks for mixed topics.
#[test]
fn invalid_transaction_sections_are_rejected() {
    for (from, to, expected) in [
        (
            "[\"orders\"]",
            "[\"order\"]",
            "11: transaction.topics[0]: unknown name \"order\": did you mean \"orders\"?",
        ),
        (
            "[\"orders\"]",
            "[]",
            "11: transaction.topics: no topic is listed: add the transaction topics whose status checks \
             this process should answer",
        ),
        (
            "[\"orders\"]",
            "[\"orders\", \"orders\"]",
            "11: transaction.topics[1]: \"orders\" is used twice: entries must be unique",
        ),
        (
            "[\"orders\"]",
            "[\"chain\"]",
            "11: transaction.topics[0]: topic \"chain\" has type fifo and does not accept transactional \
             messages: use a topic of type transaction",
        ),
        (
            "[\"orders\"]",
            "[\"plain\"]",
            "11: transaction.topics[0]: topic \"plain\" has type normal and does not accept transactional \
             messages: use a topic of type transaction",
        ),
        (
            "[\"orders\"]",
            "[\"all\"]",
            "11: transaction.topics[0]: topic \"all\" has type mixed, for which proxies send no transaction \
             status checks: use a topic of type transaction",
        ),
        (
            "\"orders-db\"",
            "\"orders db\"",
            "12: transaction.store: marker store name \"orders db\" is invalid: use 1 to 64 of a-z, A-Z, 0-9, '-', '_', '.' and ':'",
        ),
        (
            "= 30",
            "= 30\nfirst_check_seconds = 20",
            "14: transaction.first_check_seconds: 20 is less than longest_local_seconds (30), so the broker \
             would check running transactions and then reject their commits: raise first_check_seconds or \
             remove it",
        ),
        (
            "= 30",
            "= 30\nfirst_check_seconds = 3601",
            "14: transaction.first_check_seconds: 3601 is out of range: use 1 to 3600",
        ),
        (
            "= 30",
            "= 7200\nhorizon_hours = 1",
            "13: transaction.longest_local_seconds: 7200 s is not shorter than horizon_hours (1), and a \
             transaction must end before the broker stops checking its status: lower longest_local_seconds \
             or raise horizon_hours",
        ),
        (
            "= 30",
            "= 30\nkeep_hours = 72",
            "14: transaction.keep_hours: 72 is less than horizon_hours + 1 (73), so the broker could check \
             a transaction whose record was purged: raise this value or lower horizon_hours",
        ),
        (
            "= 30",
            "= 30\nkeep_unconfirmed_hours = 10",
            "14: transaction.keep_unconfirmed_hours: 10 is less than horizon_hours + 1 (73), so the broker \
             could check a transaction whose record was purged: raise this value or lower horizon_hours",
        ),
        (
            "destination = \"points\"",
            "destination = \"point\"",
            "10: transaction.destination: unknown name \"point\": did you mean \"points\"?",
        ),
        (
            "longest_local_seconds",
            "longest_seconds",
            "13: transaction.longest_seconds: unknown key, did you mean \"longest_local_seconds\"?",
        ),
    ] {
        assert_reports(&altered(from, to), expected);
    }
    let rabbit =
        format!("{WHOLE}\n[transaction]\ndestination = \"points\"\ntopics = [\"x\"]\nstore = \"a\"\n");
    assert_eq!(
        error_messages(&rabbit),
        ["consign.toml:32: transaction.destination: \"points\" is not of type rocketmq: only RocketMQ \
             has transactional messages"]
    );
}

mod resending {
    use super::*;

    /// Without name servers, a committed message that the broker discarded cannot be detected.
    #[test]
    fn missing_name_servers_are_reported() {
        let config = read(ANSWERING).unwrap();
        let asked = altered("mq.example\"", "mq.example\"\nname_servers = [\"ns.example\"]");

        assert_eq!(config.findings[0].code, "transactions-unwatched");
        assert!(read(&asked).unwrap().findings.is_empty());
    }

    #[test]
    fn a_repair_interval_longer_than_the_resend_period_is_rejected() {
        let rare =
            |again: u32| altered("= 30", &format!("= 30\nrepair_seconds = 7200\nsend_again_hours = {again}"));

        assert_eq!(
            error_messages(&rare(2)),
            ["consign.toml:14: transaction.repair_seconds: 7200 s is not shorter than send_again_hours \
                 (2), so a missing message could be detected too late to resend it: lower repair_seconds, \
                 or set send_again_hours = 0 to disable resending"]
        );
        assert!(read(&rare(3)).is_ok() && read(&rare(0)).is_ok());
    }

    #[test]
    fn a_resend_period_longer_than_the_retention_is_rejected() {
        let again = |hours: u32| altered("= 30", &format!("= 30\nsend_again_hours = {hours}"));

        assert_eq!(
            error_messages(&again(721)),
            ["consign.toml:14: transaction.send_again_hours: 721 exceeds keep_unconfirmed_hours (720), \
                 and a message cannot be resent after its record is purged: lower send_again_hours or raise \
                 keep_unconfirmed_hours"]
        );
        assert!(read(&again(720)).is_ok());
    }
}
