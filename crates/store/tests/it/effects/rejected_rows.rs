//! Errors that a single row or provider response causes while claiming or settling.

use std::time::Duration;

use consign_core::effect::{Answer, Reply, SecondCopy};
use consign_core::json::Json;
use consign_core::ports::{OutboxStore, StoreError};
use consign_core::settle::{SettleBatch, SweepRequest};
use consign_store::retention::OnSent;

use super::HOUR;
use super::calls::{call, confirmation, create, migrate, write};
use crate::mysql::server::{claim, dead};
use crate::site::{Place, Site};

on_every_database!(a_call_is_recorded_whatever_the_response_contains);
on!(mysql, mariadb: an_error_caused_by_one_row_is_never_treated_as_an_outage);

/// A trigger or constraint that rejects the INSERT of rows which meet `condition`.
fn rejecting(site: &Site, table: &str, condition: &str) -> String {
    let body = match site {
        Site::Server(_) => {
            format!("IF {condition} THEN SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 31000; END IF")
        }
        Site::File(_) => format!("WHEN {condition} BEGIN SELECT RAISE(ROLLBACK, 'no'); END"),
        Site::Postgres(_) => {
            return format!("ALTER TABLE {table} ADD CHECK (NOT {})", condition.replace("NEW.", ""));
        }
    };
    format!("CREATE TRIGGER {table}_picky BEFORE INSERT ON {table} FOR EACH ROW {body}")
}

async fn a_call_is_recorded_whatever_the_response_contains(place: Place) {
    let site = Site::empty(place).await;
    let column =
        if let Place::Server(_) = place { "VARCHAR(1000) CHARACTER SET utf8mb3" } else { "VARCHAR(1000)" };
    site.run(&format!(
        "CREATE TABLE outbox_event (event_id VARCHAR(64) PRIMARY KEY, event_type VARCHAR(64), payload {column})"
    ))
    .await;
    let outbox = create(&site, "outbox_event", OnSent::Keep).await;
    migrate(&site).await;
    site.run(&rejecting(&site, "outbox_event", "NEW.payload LIKE '%banned%'")).await;
    site.run(&rejecting(&site, "consign_effect_result", "NEW.request_id = 'banned'")).await;
    let emoji = r#"{"body":"Thanks \ud83c\udf89"}"#;
    let long = format!("\"{}\"", "x".repeat(1500));

    // The provider's response, then the expected follow-up reference, follow-up response and result
    // reference.
    for (id, (reference, request_id, body), (reported, answer, recorded)) in [
        ("emoji", ("re_🎉", "r", emoji), ("\"re_🎉\"", r#"{"body":"Thanks 🎉"}"#, "re_🎉")),
        ("long-body", ("re_1", "r", &long), ("\"re_1\"", "null", "re_1")),
        ("long-reference", (&long, "r", "1"), ("null", "null", &long[..255])),
        ("not-text", ("re_1", "r\0", "\0~"), ("\"re_1\"", "null", "re_1")),
        ("body", ("re_1", "r", "\"banned\""), ("\"re_1\"", "null", "re_1")),
        ("reference", ("banned", "r", "1"), ("null", "null", "banned")),
        ("request-id", ("re_1", "banned", "1"), ("null", "null", "")),
    ] {
        write(&site, &outbox, id, "{}").await;
        let reply = Reply::Decided(Answer {
            request_id: Some(request_id.into()),
            // `~` stands for a byte that is not valid UTF-8.
            body: body.bytes().map(|byte| if byte == b'~' { 0xff } else { byte }).collect(),
            follow_up: Some("Done".into()),
            ..confirmation(reference)
        });

        call(&outbox, SecondCopy::Harmful, reply).await;

        let follow_up = site.lines("SELECT payload FROM outbox_event WHERE event_type = 'Done'").await;
        let follow_up = Json::parse(follow_up[0].as_bytes()).unwrap();
        assert_eq!(
            ["/reference", "/answer"].map(|at| follow_up.pointer(at).unwrap().canonical()),
            [reported, answer],
            "{id}"
        );
        let result =
            format!("SELECT COALESCE(reference, '') FROM consign_effect_result WHERE event_id = '{id}'");
        assert_eq!(site.lines(&result).await, [recorded], "{id}");
    }
}

async fn an_error_caused_by_one_row_is_never_treated_as_an_outage(place: Place) {
    let site = Site::empty(place).await;
    let outbox = create(&site, "outbox_event", OnSent::Keep).await;
    let claim = async || claim(&outbox, 9).await.claims;
    let dead = |claims| SettleBatch { settlements: dead(claims, "given up"), repeat: false };
    for failure in [
        "SIGNAL SQLSTATE '42000'",
        "SIGNAL SQLSTATE '42S22' SET MYSQL_ERRNO = 1054",
        "SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 31000",
        "INSERT INTO missing VALUES (1)",
    ] {
        site.run(&format!(
            "DELETE FROM outbox_event; DROP TRIGGER IF EXISTS picky; CREATE TRIGGER picky BEFORE UPDATE ON outbox_event \
             FOR EACH ROW IF OLD.event_id = NEW.status THEN {failure}; END IF"
        ))
        .await;
        outbox.look_again();
        // The trigger rejects each row when its status becomes equal to its id.
        for id in ["SENDING", "DEAD", "other"] {
            site.insert(id).await;
        }

        let claims = claim().await;
        assert_eq!(claims.len(), 2, "{failure}");
        let settled = outbox.settle(&dead(claims)).await;
        assert!(matches!(settled, Err(StoreError::Data(_))), "{failure}: {settled:?}");

        let expire =
            format!("UPDATE outbox_event SET locked_until = {} WHERE status = 'SENDING'", site.ago(HOUR));
        site.run(&format!("UPDATE outbox_event SET event_id = 'NEW' WHERE event_id = 'DEAD'; {expire}"))
            .await;
        let sweep =
            SweepRequest { limit: 9, delay: Duration::ZERO, attempts_max: 9, min_age_before_dead: HOUR };
        assert_eq!(outbox.sweep(sweep).await.map(|swept| swept.returned), Ok(1), "{failure}");
    }

    let claims = claim().await;
    site.run("ALTER TABLE outbox_event DROP COLUMN last_error").await;
    let settled = outbox.settle(&dead(claims)).await;
    assert!(matches!(settled, Err(StoreError::Schema(_))), "expected a schema error: {settled:?}");
}
