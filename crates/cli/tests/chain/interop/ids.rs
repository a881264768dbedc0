//! Outboxes with binary or integer event ids.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::harness::command::{run_command, run_json};
use crate::harness::config::catch_all_config;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains};

/// The tables from the reports cited below.
const TABLES: &str = "
CREATE TABLE outbox (
  outbox_id BINARY(16) NOT NULL,
  event_type VARCHAR(100) NOT NULL,
  payload JSON NOT NULL,
  status VARCHAR(20) NOT NULL DEFAULT 'NEW',
  attempts INT NOT NULL DEFAULT 0,
  aggregate_id BIGINT NOT NULL,
  aggregate_type VARCHAR(100) NOT NULL,
  available_at TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
  lease_token VARCHAR(64) NULL,
  locked_until TIMESTAMP(6) NULL,
  created_at TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
  PRIMARY KEY (outbox_id),
  KEY idx_pending (status, available_at, outbox_id)
);
INSERT INTO outbox (outbox_id,event_type,payload,aggregate_id,aggregate_type) VALUES
 (UUID_TO_BIN('0190a1b2-0000-7000-8000-000000000001'),'ReservationApproved','{\"reservationId\":1}',1,'Reservation'),
 (UUID_TO_BIN('0190a1b2-ffee-7000-8000-0000000000ff'),'ReservationApproved','{\"reservationId\":2}',2,'Reservation');
CREATE TABLE outbox_events (
  id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT,
  aggregate_type VARCHAR(64) NOT NULL,
  aggregate_id VARCHAR(64) NOT NULL,
  event_type VARCHAR(128) NOT NULL,
  payload JSON NOT NULL,
  headers JSON NULL,
  status VARCHAR(16) NOT NULL DEFAULT 'NEW',
  attempts INT UNSIGNED NOT NULL DEFAULT 0,
  available_at DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
  lease_token VARCHAR(64) NULL,
  locked_until DATETIME(6) NULL,
  last_error VARCHAR(512) NULL,
  created_at DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
  PRIMARY KEY (id),
  KEY idx_outbox_pending (status, available_at, id)
) ENGINE=InnoDB;
INSERT INTO outbox_events (aggregate_type,aggregate_id,event_type,payload)
 WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<60)
 SELECT 'Order',CONCAT('o-',i),'OrderPaid',JSON_OBJECT('orderId',i) FROM n;";

const RESERVATION: &str = "0190a1b2-ffee-7000-8000-0000000000ff";

fn config(deployment: &Deployment, file: &str, prefix: &str) -> std::path::PathBuf {
    let outboxes = format!(
        "[[outbox]]\nname = \"reservations\"\ntable = \"outbox\"\ncolumns = {{ event_id = \"outbox_id\" }}\n\n\
         [[outbox]]\nname = \"orders\"\ntable = \"outbox_events\"\ncolumns = {{ event_id = \"id\" }}\n{prefix}\n"
    );
    deployment
        .write_file(file, &(catch_all_config(deployment, &Broker::RabbitMq.url(), "") + "\n" + &outboxes))
}

fn json(arguments: &[&str], config: &std::path::Path) -> Value {
    run_json(arguments, config, 0)
}

/// beyond-sw-camp/be18-fin-jelly-queuein-be and lorenzoranucci/tor.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn binary_and_integer_ids_are_published_and_accepted_in_text_form() {
    let deployment = Deployment::unmigrated().await;
    deployment.run(TABLES).await;
    let undecided = config(&deployment, "undecided.toml", "");
    run_command(&["topology", "apply"], &undecided).assert_success();
    // The relay refuses the outbox with numbers as ids, and keeps running for the other.
    let mut partial = Child::start("relay", &undecided, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox WHERE status <> 'SENT'", 0).await;
    partial.until_logged(WAIT_LIMIT, "the outbox cannot be relayed").await;
    partial.drain(WAIT_LIMIT).await;
    let doctor = run_command(&["doctor"], &undecided).stdout;
    for said in [&partial.log(), &doctor] {
        assert_contains(said, &["outbox_events.id", "id_prefix = "]);
    }
    assert_eq!(deployment.number("SELECT COUNT(*) FROM outbox_events WHERE status = 'NEW'").await, 60);

    let config = config(&deployment, "decided.toml", "id_prefix = \"orders-\"");
    let relay = Child::start("relay", &config, &[]);
    let left = "SELECT (SELECT COUNT(*) FROM outbox WHERE status <> 'SENT')
                     + (SELECT COUNT(*) FROM outbox_events WHERE status <> 'SENT')";
    deployment.until(WAIT_LIMIT, left, 0).await;
    let arrived = BTreeSet::from_iter(deployment.take_published_ids().await);
    let orders = (1..=60).map(|number| format!("orders-{number}"));
    let reservations = ["0190a1b2-0000-7000-8000-000000000001", RESERVATION].map(str::to_owned);
    assert_eq!(arrived, orders.chain(reservations).collect());

    // Commands must accept an id in the form that the broker shows.
    run_command(&["migrate"], &config).assert_success();
    deployment
        .run("UPDATE outbox SET status = 'DEAD'; UPDATE outbox_events SET status = 'DEAD' WHERE id = 7")
        .await;
    for (id, name) in
        [("orders-7", "outbox/orders:orders-7"), (RESERVATION, &format!("outbox/reservations:{RESERVATION}"))]
    {
        let list = json(&["dead", "list"], &config);
        let listed = list["dead"].as_array().unwrap().iter().any(|letter| letter["id"] == name);
        assert!(listed, "{name}: {list}");
        let pasted = if id == "orders-7" { id } else { name };
        assert_eq!(json(&["dead", "show", pasted], &config)["dead"]["event_id"], id);
        assert_eq!(json(&["dead", "requeue", pasted], &config)["requeued"][0]["id"], name);
    }
    assert_eq!(json(&["replay", "--id", "orders-8", "--id", "orders-9"], &config)["replayed"], 2);
    let mut again = BTreeSet::new();
    deployment
        .eventually(WAIT_LIMIT, "the events are published again", async || {
            again.extend(deployment.take_published_ids().await);
            again.len() == 4
        })
        .await;
    assert_eq!(again, ["orders-7", "orders-8", "orders-9", RESERVATION].map(str::to_owned).into());
    let audited =
        deployment.first_value("SELECT GROUP_CONCAT(subject ORDER BY subject) FROM consign_audit").await;
    assert_eq!(audited, format!("{RESERVATION},orders-7,orders-8,orders-9"));
    assert_eq!(json(&["status"], &config)["outbox"].as_array().map(Vec::len), Some(2));
    let doctor = run_command(&["doctor"], &config).stdout;
    assert!(!doctor.contains("outbox-key") && !doctor.contains("outbox-id"), "{doctor}");
    drop(relay);
}
