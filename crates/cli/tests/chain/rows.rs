//! Unusual outbox rows either arrive unchanged, or are marked DEAD without affecting other rows.

use std::collections::BTreeSet;

use sqlx::Executor;

use crate::harness::command::run_command;
use crate::harness::config::catch_all_config;
use crate::harness::rabbitmq::{RabbitMqClient, ReceivedMessage};
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains};

/// Waits until `sent` rows are SENT and `dead` rows are DEAD. Returns the published messages.
async fn arrived(deployment: &Deployment, sent: i64, dead: i64) -> Vec<ReceivedMessage> {
    deployment
        .eventually(WAIT_LIMIT, "every row is SENT or DEAD", async || {
            deployment.count_status("SENT").await == sent && deployment.count_status("DEAD").await == dead
        })
        .await;
    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq).await;
    let queue = format!("{}-audit", deployment.name);
    rabbitmq.take_all(&queue).await
}

fn find<'t>(taken: &'t [ReceivedMessage], id: &str) -> &'t ReceivedMessage {
    taken.iter().find(|taken| taken.id == id).unwrap_or_else(|| panic!("{id:?} did not arrive"))
}

async fn payload_as(deployment: &Deployment, column: &str) {
    deployment.run(&format!("ALTER TABLE outbox_event MODIFY payload {column}")).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_payload_of_eight_mebibytes_arrives_whole() {
    let deployment = Deployment::unmigrated().await;
    let config = deployment.prepare_relay("");
    let payload = format!("{{\"blob\": \"{}end\"}}", "0123456789abcdef".repeat(8 << 16));
    deployment.insert_event("large", "OrderPaid", &payload).await;
    deployment.insert_event("small", "OrderPaid", "{}").await;

    let _relay = Child::start("relay", &config, &[]);
    let taken = arrived(&deployment, 2, 0).await;

    let body = &find(&taken, "large").body;
    assert_eq!(body.len(), payload.len());
    assert!(body == payload.as_bytes(), "the payload changed in transit");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn nul_emoji_and_whole_numbers_up_to_64_bits_survive_a_json_column() {
    let deployment = Deployment::unmigrated().await;
    let config = deployment.prepare_relay("");
    let payload = r#"{"id": 9007199254740993, "max": 18446744073709551615, "min": -9223372036854775808, "text": "a\u0000b😀"}"#;
    deployment.insert_event("odd", "OrderPaid", payload).await;

    let _relay = Child::start("relay", &config, &[]);
    let taken = arrived(&deployment, 1, 0).await;

    let body = std::str::from_utf8(&taken[0].body).unwrap();
    for number in ["9007199254740993", "18446744073709551615", "-9223372036854775808"] {
        assert!(body.contains(number), "{body}");
    }
    let read: serde_json::Value = serde_json::from_str(body).unwrap();
    assert_eq!(read["text"], "a\0b😀");
}

/// MySQL's JSON type stores values rather than text, so MySQL itself changes these numbers.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn text_and_blob_columns_keep_every_byte_and_doctor_warns_of_json() {
    const EXACT: &str =
        "{ \"z\":1,\"a\": 0.1234567890123456789, \"big\":18446744073709551617,  \"one\":1.0,\"e\":1e2 }\n";
    for (column, kind) in [(None, "the default"), (Some("LONGBLOB NOT NULL"), "blob")] {
        let deployment = Deployment::unmigrated().await;
        match column {
            Some(column) => payload_as(&deployment, column).await,
            None => deployment.run("DROP TABLE outbox_event, consumed_operation").await,
        }
        let config = deployment.prepare_relay("");
        if column.is_none() {
            run_command(&["migrate"], &config).assert_success();
        }
        deployment.insert_event("exact", "OrderPaid", EXACT).await;
        let doctor = run_command(&["doctor"], &config);
        assert!(!doctor.stdout.contains("outbox-payload-json"), "{}", doctor.stdout);

        let _relay = Child::start("relay", &config, &[]);
        let taken = arrived(&deployment, 1, 0).await;

        assert_eq!(std::str::from_utf8(&taken[0].body).unwrap(), EXACT, "{kind}");
    }
    let deployment = Deployment::unmigrated().await;
    let config = deployment.prepare_relay("");
    deployment.insert_event("rounded", "OrderPaid", EXACT).await;

    let doctor = run_command(&["doctor"], &config);
    let _relay = Child::start("relay", &config, &[]);
    let taken = arrived(&deployment, 1, 0).await;

    assert_eq!(doctor.code, 0, "a warning must not fail doctor: {}", doctor.stdout);
    assert_contains(&doctor.stdout, &["outbox-payload-json", "LONGTEXT"]);
    let body = std::str::from_utf8(&taken[0].body).unwrap();
    assert!(
        !body.contains("0.1234567890123456789"),
        "MySQL kept the digits, so the warning is out of date ({body})"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn ids_that_differ_in_case_or_a_space_at_the_end_are_different_events() {
    let deployment = Deployment::migrated().await;
    let config = deployment.prepare_relay("");
    let ids = ["order-a", "order-A", "order-a ", "ORDER-A", "órder-a", " order-a"];
    for id in ids {
        deployment.insert_event(id, "OrderPaid", "{}").await;
    }

    let _relay = Child::start("relay", &config, &[]);
    let taken = arrived(&deployment, 6, 0).await;

    assert_eq!(taken.len(), 6);
    let arrived: BTreeSet<&str> = taken.iter().map(|taken| taken.id.as_str()).collect();
    assert_eq!(arrived, BTreeSet::from(ids));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn event_types_over_255_bytes_go_dead_with_a_reason() {
    let deployment = Deployment::migrated().await;
    deployment.run("ALTER TABLE outbox_event MODIFY event_type VARCHAR(255) NOT NULL").await;
    let config = deployment.prepare_relay("");
    let long = "t".repeat(255);
    deployment.insert_event("empty", "", "{}").await;
    deployment.insert_event("long", &long, "{}").await;
    deployment.insert_event("bytes", &"ü".repeat(255), "{}").await;
    deployment.insert_event("plain", "OrderPaid", "{}").await;

    let _relay = Child::start("relay", &config, &[]);
    let taken = arrived(&deployment, 3, 1).await;

    assert_eq!(find(&taken, "empty").kind, None);
    assert_eq!(find(&taken, "long").kind.as_deref(), Some(long.as_str()));
    assert_eq!(find(&taken, "plain").kind.as_deref(), Some("OrderPaid"));
    let dead = deployment
        .first_value("SELECT CONCAT(event_id, ' ', last_error) FROM outbox_event WHERE status = 'DEAD'")
        .await;
    assert_eq!(dead, "bytes event_type has 510 bytes: shorten it to at most 255");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_row_that_is_due_later_waits_for_its_time() {
    let deployment = Deployment::migrated().await;
    let config = deployment.prepare_relay("");
    deployment.run(
        "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at) VALUES \
         ('later', 1, 'OrderPaid', '{}', 'NEW', NOW(6) + INTERVAL 3 SECOND, NOW(6)), \
         ('now', 2, 'OrderPaid', '{}', 'NEW', NOW(6), NOW(6)), \
         ('tomorrow', 3, 'OrderPaid', '{}', 'NEW', NOW(6) + INTERVAL 1 DAY, NOW(6))",
    )
    .await;

    let _relay = Child::start("relay", &config, &[]);
    let taken = arrived(&deployment, 2, 0).await;

    let ids: Vec<&str> = taken.iter().map(|taken| taken.id.as_str()).collect();
    assert_eq!(ids, ["now", "later"]);
    let early = "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT' AND sent_at < available_at";
    assert_eq!(deployment.number(early).await, 0, "a row was sent before its time");
    let waiting =
        "SELECT COUNT(*) FROM outbox_event WHERE event_id = 'tomorrow' AND status = 'NEW' AND attempts = 0";
    assert_eq!(deployment.number(waiting).await, 1);
}

/// humanmade/Cavalcade#55, kestra-io/kestra#13006. A DATETIME has no time zone, so rows from a producer whose
/// session is nine hours ahead appear to other sessions to be due in nine hours.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_relay_in_the_producers_time_zone_sends_at_once_with_utc_timestamps() {
    let deployment = Deployment::unmigrated().await;
    let elsewhere = deployment.prepare_relay("");
    let here = catch_all_config(&deployment, &Broker::RabbitMq.url(), "").replacen(
        "[store]\n",
        "[store]\ntime_zone = \"+09:00\"\n",
        1,
    );
    let configured = deployment.write_file("configured.toml", &here);
    let mut producer = deployment.mysql_pool().acquire().await.unwrap();
    producer.execute("SET time_zone = '+09:00'").await.unwrap();
    producer
        .execute(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at) \
             VALUES ('tokyo', 1, 'OrderPaid', '{}', 'NEW', NOW(6), NOW(6))",
        )
        .await
        .unwrap();
    producer.execute("SET time_zone = @@GLOBAL.time_zone").await.unwrap();
    drop(producer);

    // In the server's time zone the row is not due. Sending a later row proves that the relay has polled.
    deployment.insert_event("server", "OrderPaid", "{}").await;
    let mut default = Child::start("relay", &elsewhere, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;
    assert_eq!(
        deployment.first_value("SELECT status FROM outbox_event WHERE event_id = 'tokyo'").await,
        "NEW"
    );
    default.drain(WAIT_LIMIT).await;

    let relay = Child::start("relay", &configured, &[]);
    let taken = arrived(&deployment, 2, 0).await;
    drop(relay);

    let time = find(&taken, "tokyo").header("cloudEvents:time").unwrap().to_owned();
    let age = format!(
        "SELECT ABS(TIMESTAMPDIFF(SECOND, CAST('{}' AS DATETIME(6)), UTC_TIMESTAMP(6)))",
        time.trim_end_matches('Z')
    );
    assert!(deployment.number(&age).await < 600, "{time} is not about now in UTC");
    let doctor = run_command(&["doctor"], &configured);
    assert!(doctor.stdout.contains("+09:00"), "{}", doctor.stdout);
}

/// DBZ-6760, DBZ-5654. NULL may mean a tombstone, so it must stay distinct from an empty payload.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn null_and_empty_payloads_stay_distinct() {
    for column in ["LONGTEXT NULL", "LONGBLOB NULL", "JSON NULL"] {
        let deployment = Deployment::migrated().await;
        payload_as(&deployment, column).await;
        let config = deployment.prepare_relay("");
        deployment.run(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at) VALUES \
             ('null', 1, 'OrderPaid', NULL, 'NEW', NOW(6), NOW(6))",
        )
        .await;
        let rest = if column == "JSON NULL" { ("json", "null") } else { ("empty", "") };
        deployment.insert_event(rest.0, "OrderPaid", rest.1).await;

        let _relay = Child::start("relay", &config, &[]);
        let taken = arrived(&deployment, 2, 0).await;

        let null = find(&taken, "null");
        assert_eq!((null.header("consign-null"), null.body.len()), (Some("1"), 0), "{column}");
        let other = find(&taken, rest.0);
        assert_eq!((other.header("consign-null"), &other.body[..]), (None, rest.1.as_bytes()), "{column}");
    }
}

/// watt-mind/factory#1479.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn only_rows_with_invalid_headers_go_dead() {
    let deployment = Deployment::migrated().await;
    deployment.run("ALTER TABLE outbox_event MODIFY headers LONGTEXT NULL").await;
    let config = deployment.prepare_relay("");
    let headers = [
        ("e-0", "{\"traceparent\": \"00-ab"),
        ("e-1", "{\"traceparent\": \"00-ab-cd-01\", \"n\": 1.50, \"yes\": true, \"no\": null}"),
        ("e-2", "[1, 2]"),
        ("e-3", ""),
        ("e-4", "null"),
    ];
    for (id, json) in headers {
        deployment.insert_event(id, "OrderPaid", "{}").await;
        let update = "UPDATE outbox_event SET headers = ? WHERE event_id = ?";
        sqlx::query(update).bind(json).bind(id).execute(deployment.mysql_pool()).await.unwrap();
    }
    for row in 5..30 {
        deployment.insert_event(&format!("e-{row}"), "OrderPaid", "{}").await;
    }

    let _relay = Child::start("relay", &config, &[]);
    let taken = arrived(&deployment, 28, 2).await;

    let good = find(&taken, "e-1");
    assert_eq!(good.header("traceparent"), Some("00-ab-cd-01"));
    assert_eq!((good.header("n"), good.header("yes"), good.header("no")), (Some("1.5"), Some("true"), None));
    let dead = deployment.first_value("SELECT GROUP_CONCAT(event_id, ' ', last_error ORDER BY event_id SEPARATOR '; ') FROM outbox_event WHERE status = 'DEAD'").await;
    assert!(dead.starts_with("e-0 headers: not valid JSON at byte"), "{dead}");
    assert!(dead.contains("e-2 headers: an array instead of an object"), "{dead}");
    assert!(!dead.contains("e-3"), "an empty text means no headers: {dead}");
}

/// Rejecting such a row must not block the relay's task for minutes.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn only_the_row_with_too_many_headers_goes_dead() {
    let deployment = Deployment::migrated().await;
    let config = deployment.prepare_relay("");
    for id in ["a", "crowded", "z"] {
        deployment.insert_event(id, "OrderPaid", "{}").await;
    }
    let headers: Vec<String> = (0..100_000).map(|number| format!("\"h{number}\":\"\"")).collect();
    let crowd =
        format!("UPDATE outbox_event SET headers = '{{{}}}' WHERE event_id = 'crowded'", headers.join(","));
    deployment.run(&crowd).await;

    let _relay = Child::start("relay", &config, &[]);
    let taken = arrived(&deployment, 2, 1).await;

    assert_eq!(taken.len(), 2);
    let reason =
        deployment.first_value("SELECT last_error FROM outbox_event WHERE event_id = 'crowded'").await;
    assert!(reason.contains("headers have"), "{reason}");
}
