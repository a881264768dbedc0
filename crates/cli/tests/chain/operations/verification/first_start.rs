//! The rows that are pending at the first start are verified, and those that an earlier publisher has sent are not.

use super::super::{on_both, on_postgres, on_sqlite};
use super::{EVERY_SECOND, until};
use crate::harness::child::drain;
use crate::harness::command::set_up;
use crate::harness::{Child, Deployment, WAIT_LIMIT};

on_both! {
    pending_rows_before_and_after_sent_ones_are_verified
}
on_postgres! {
    pending_rows_before_and_after_sent_ones_are_verified
}
on_sqlite! {
    pending_rows_are_verified_if_the_first_round_comes_after_the_relay
    pending_rows_in_too_many_places_are_unchecked
}

async fn pending_rows_before_and_after_sent_ones_are_verified(deployment: Deployment) {
    let serial = match deployment.store_url().split(':').next().unwrap() {
        "sqlite" => "INTEGER PRIMARY KEY",
        "mysql" => "BIGINT AUTO_INCREMENT PRIMARY KEY",
        _ => "BIGSERIAL PRIMARY KEY",
    };
    deployment
        .run(&format!("CREATE TABLE polled (id {serial}, kind VARCHAR(20), body TEXT, state INT NOT NULL)"))
        .await;
    deployment.append_config(&format!(
        "{EVERY_SECOND}\n[[outbox]]\nname = 'own'\n[[outbox]]\nname = 'polled'\ntable = 'polled_retry'\n\
         id_prefix = 'polled-'\n[outbox.source]\ntable = 'polled'\npending = {{ state = 0 }}\nsent = {{ state = 1 }}\n\
         columns = {{ event_id = 'id', event_type = 'kind', payload = 'body' }}"
    ));
    set_up(&deployment.config);
    for order in 1..=6 {
        deployment.insert_payment(&format!("e-{order}"), order, 7, 10).await;
        let body = format!(r#"{{"orderId":10{order},"userId":7,"amount":10}}"#);
        deployment
            .run(&format!("INSERT INTO polled (kind, body, state) VALUES ('OrderPaid', '{body}', 0)"))
            .await;
    }
    deployment.run("UPDATE outbox_event SET status = 'SENT' WHERE event_id IN ('e-2', 'e-5')").await;
    deployment.run("UPDATE polled SET state = 1 WHERE id IN (2, 5)").await;

    let run = Child::start("run", &deployment.config, &[]);

    until(&deployment, |line| line["matched"] == 8 && line["waiting"] == 0 && line["result"] == "verified")
        .await;
    drain(run).await;
}

async fn pending_rows_are_verified_if_the_first_round_comes_after_the_relay(deployment: Deployment) {
    deployment.append_config(EVERY_SECOND);
    deployment.insert_payment("e-1", 1, 7, 10).await;
    deployment.run("ALTER TABLE consumed_operation RENAME TO hidden").await;
    let relay = Child::start("relay", &deployment.config, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;
    drain(relay).await;

    deployment.run("ALTER TABLE hidden RENAME TO consumed_operation").await;
    let run = Child::start("run", &deployment.config, &[]);

    until(&deployment, |line| line["matched"] == 1).await;
    drain(run).await;
}

async fn pending_rows_in_too_many_places_are_unchecked(deployment: Deployment) {
    deployment.append_config(EVERY_SECOND);
    for order in 10..90 {
        deployment.insert_payment(&format!("e-{order}"), order, 7, 10).await;
    }
    deployment.run("UPDATE outbox_event SET status = 'SENT' WHERE SUBSTR(event_id, 3) % 2 = 1").await;

    let relay = Child::start("relay", &deployment.config, &[]);

    // A slow machine lists fewer places in time.
    until(&deployment, |line| {
        line["unchecked"]
            .as_u64()
            .is_some_and(|unchecked| unchecked >= 8 && line["waiting"] == 40 - unchecked)
    })
    .await;
    drain(relay).await;
}
