//! Event ids that are used twice: in two outboxes, or in one outbox with different content.

use std::time::Duration;

use consign_core::effect::SecondCopy::{Harmful, Harmless};
use consign_core::effect::key_of;
use consign_core::event::EventId;
use consign_core::outcome::Outcome;
use consign_store::retention::OnSent::{Delete, Keep};

use super::calls::{NO_ANSWER, RECOGNISED, call, create, done, migrate, open, write};
use crate::findings::with_code;
use crate::operators::ada;
use crate::site::{Place, Site};

on_every_database!(
    two_outboxes_with_one_id_each_get_their_own_call_and_key,
    a_reused_id_with_different_content_is_not_marked_sent_from_the_old_response,
    a_reused_numeric_id_is_a_new_event_even_with_the_same_content,
    records_follow_an_outbox_that_is_renamed_or_spelled_differently,
);

// PostgreSQL never had the tables of data format 2.
on!(mysql, mariadb, sqlite: outdated_tables_send_no_call_and_their_records_guard_events_after_the_migration);
on!(sqlite: an_integer_key_of_sqlite_needs_autoincrement);

const RESULTS: &str =
    "SELECT CONCAT_WS('|', outbox, event_id, reference) FROM consign_effect_result ORDER BY 1";

fn derived_key(id: &str) -> String {
    key_of(&EventId::stored(id))
}

async fn two_outboxes_with_one_id_each_get_their_own_call_and_key(place: Place) {
    let site = Site::empty(place).await;
    let one = create(&site, "one", Keep).await;
    let two = create(&site, "two", Keep).await;
    migrate(&site).await;
    let write_both = async |id| {
        write(&site, &one, id, "{}").await;
        write(&site, &two, id, "{}").await;
    };

    write_both("done").await;
    assert_eq!(call(&one, Harmful, done("a")).await.key, Some(derived_key("done")));
    assert!(call(&two, Harmful, done("b")).await.has_new_key("done"));
    assert_eq!(site.lines(RESULTS).await, ["one|done|a", "two|done|b"]);

    write_both("at-once").await;
    // After a deadlock or lock timeout nothing was sent, so retry as a relay would.
    let until_sent = async |outbox| loop {
        let called = call(outbox, RECOGNISED, NO_ANSWER).await;
        if !matches!(&called.outcome, Outcome::Refused { reason, .. } if reason.contains("contended")) {
            break called;
        }
        write(&site, outbox, "at-once", "{}").await;
    };
    let (first, second) = tokio::join!(until_sent(&one), until_sent(&two));
    assert!(first.key.is_some() && second.key.is_some() && first.key != second.key, "{first:?} {second:?}");
    write_both("at-once").await;
    assert_eq!(call(&two, RECOGNISED, done("c")).await.key, second.key, "a retry keeps its key");
    assert!(
        call(&one, Harmful, done("d")).await.is_dead("may have been done"),
        "the first outbox's call must still be in doubt"
    );
}

async fn a_reused_id_with_different_content_is_not_marked_sent_from_the_old_response(place: Place) {
    let site = Site::empty(place).await;
    let outbox = create(&site, "outbox_event", Delete).await;
    migrate(&site).await;
    for (id, first) in [("confirmed", done("old")), ("in-doubt", NO_ANSWER)] {
        write(&site, &outbox, id, "1").await;
        call(&outbox, Harmful, first).await;
        for (duplicates, change) in [
            (Harmful, "payload = '2'"),
            (RECOGNISED, "payload = '2'"),
            (Harmful, "event_type = 'Charge'"),
            (Harmful, "aggregate_id = 43"),
        ] {
            write(&site, &outbox, id, "1").await;
            site.update(change).await;
            let called = call(&outbox, duplicates, done("new")).await;
            assert!(called.is_dead("with other content"), "{id}, {change}: {called:?}");
        }
        let event = outbox.trace(&EventId::stored(id)).await.unwrap().unwrap().event.unwrap();
        assert_eq!(outbox.effects_of(&event).await.unwrap().done(id), None);
    }
    assert_eq!(site.lines("SELECT event_id FROM consign_effect_doubt").await, ["in-doubt"]);
    write(&site, &outbox, "confirmed", "1").await;
    assert!(call(&outbox, Harmful, done("new")).await.is_replayed(), "the same content is a duplicate");

    write(&site, &outbox, "in-doubt", "2").await;
    site.update("status = 'DEAD'").await;
    outbox.renew_effects(&[EventId::stored("in-doubt")], &ada()).await.unwrap();
    assert!(call(&outbox, Harmful, done("renewed")).await.has_new_key("in-doubt"));
    write(&site, &outbox, "confirmed", "2").await;
    assert!(call(&outbox, Harmless, done("harmless")).await.has_new_key("confirmed"));
    assert_eq!(
        site.lines(RESULTS).await,
        ["outbox_event|confirmed|harmless", "outbox_event|in-doubt|renewed"]
    );

    site.run("UPDATE consign_effect_result SET outcome = 'rejected', effect_key = 'old'").await;
    write(&site, &outbox, "confirmed", "3").await;
    assert!(call(&outbox, Harmful, done("corrected")).await.key.is_some_and(|key| key != "old"));
}

async fn a_reused_numeric_id_is_a_new_event_even_with_the_same_content(place: Place) {
    let site = Site::empty(place).await;
    let counted = match place {
        Place::Server(_) => "AUTO_INCREMENT",
        Place::Postgres => "GENERATED BY DEFAULT AS IDENTITY",
        Place::File => "",
    };
    site.run(&format!(
        "CREATE TABLE numbered (event_id INTEGER PRIMARY KEY {counted}, event_type VARCHAR(64), payload TEXT)"
    ))
    .await;
    let outbox = create(&site, "numbered", Delete).await;
    migrate(&site).await;
    write(&site, &outbox, "1", "{}").await;
    call(&outbox, Harmful, done("a")).await;

    write(&site, &outbox, "1", "{}").await;

    assert!(call(&outbox, Harmful, done("b")).await.is_dead("an earlier row"));
}

async fn records_follow_an_outbox_that_is_renamed_or_spelled_differently(place: Place) {
    let site = Site::empty(place).await;
    let outbox = create(&site, "earlier", Keep).await;
    migrate(&site).await;
    for (id, reply) in [("confirmed", done("a")), ("in-doubt", NO_ANSWER)] {
        write(&site, &outbox, id, "{}").await;
        call(&outbox, Harmful, reply).await;
    }
    site.run("ALTER TABLE earlier RENAME TO renamed").await;
    let spelled = match &site {
        Site::Server(bench) => format!("{}.renamed", bench.name),
        Site::File(_) => "Renamed".into(),
        Site::Postgres(_) => "public.renamed".into(),
    };

    for table in ["renamed", &spelled] {
        let outbox = open(&site, table, Keep).await;
        write(&site, &outbox, "confirmed", "{}").await;
        assert!(call(&outbox, Harmful, done("b")).await.is_replayed(), "{table}");
        write(&site, &outbox, "in-doubt", "{}").await;
        assert!(call(&outbox, Harmful, done("b")).await.is_dead("may have been done"), "{table}");
    }
}

/// Creates the tables of data format 2, which are keyed by event id alone and have no digests.
async fn create_outdated_tables(site: &Site) {
    let dialect = if matches!(site, Site::File(_)) { "sqlite" } else { "mysql" };
    for table in ["doubt", "result"] {
        let path = format!(
            "{}/src/driver/{dialect}/sql/create_consign_effect_{table}.sql",
            env!("CARGO_MANIFEST_DIR")
        );
        let text = std::fs::read_to_string(path).unwrap();
        let lines: Vec<&str> =
            text.lines().filter(|line| !line.contains("digest") && !line.contains("UNIQUE")).collect();
        site.run(&lines.join("\n").replace(", `outbox`)", ")").replace(", \"outbox\")", ")")).await;
    }
}

async fn outdated_tables_send_no_call_and_their_records_guard_events_after_the_migration(place: Place) {
    let site = Site::empty(place).await;
    let one = create(&site, "one", Keep).await;
    let two = create(&site, "two", Keep).await;
    create_outdated_tables(&site).await;
    let key = derived_key("confirmed");
    let now = site.ago(Duration::ZERO);
    let utc = if place == Place::SQLITE { now.as_str() } else { "UTC_TIMESTAMP(6)" };
    site.run(&format!(
        "INSERT INTO consign_effect_doubt (event_id, outbox, destination, token, doubtful_since, quiet_since)
         VALUES ('in-doubt', 'one', 'pay', 'old', {utc}, {utc});
         INSERT INTO consign_effect_result
             (event_id, outbox, destination, effect_key, outcome, learnt_by, status, reference, first_left_at, answered_at)
         VALUES ('confirmed', 'one', 'pay', '{key}', 'confirmed', 'answer', 200, 'a', {utc}, {now})",
    ))
    .await;

    for (id, duplicates) in [("confirmed", Harmful), ("in-doubt", RECOGNISED), ("new", Harmless)] {
        write(&site, &one, id, "{}").await;
        let waiting = call(&one, duplicates, done("b")).await;
        let is_refused = matches!(&waiting.outcome, Outcome::Refused { reason, .. } if reason.contains("run `consign migrate`"));
        assert!(is_refused && waiting.key.is_none(), "{waiting:?}");
    }
    assert!(one.reject_outdated_call_tables().await.is_err());
    assert!(one.effects(&[EventId::stored("confirmed")]).await.is_err());

    assert_eq!((migrate(&site).await.len(), migrate(&site).await.len()), (2, 0));
    assert_eq!(one.reject_outdated_call_tables().await, Ok(()));
    let deleting = open(&site, "one", Delete).await;
    write(&site, &one, "in-doubt", "{}").await;
    assert!(call(&one, Harmful, done("b")).await.is_dead("may have been done"));
    write(&site, &one, "in-doubt", "{}").await;
    assert_eq!(call(&one, RECOGNISED, NO_ANSWER).await.key, Some(derived_key("in-doubt")));
    write(&site, &one, "confirmed", "{}").await;
    site.run(&format!("UPDATE one SET created_at = {}", site.ago(super::HOUR))).await;
    assert!(call(&one, Harmful, done("b")).await.is_replayed());
    write(&site, &one, "confirmed", "{}").await;
    assert!(call(&deleting, Harmful, done("b")).await.is_dead("an earlier row"), "its row was deleted");
    write(&site, &one, "confirmed", "{}").await;
    site.run(&format!("UPDATE one SET created_at = {}", site.at(60_000))).await;
    assert!(
        call(&one, Harmful, done("b")).await.is_dead("an earlier row"),
        "the row is newer than the record"
    );

    two.look_again();
    write(&site, &two, "in-doubt", "{}").await;
    assert!(call(&two, Harmful, done("b")).await.has_new_key("in-doubt"));
    assert_eq!(site.lines(RESULTS).await, ["one|confirmed|a", "two|in-doubt|b"]);
}

async fn an_integer_key_of_sqlite_needs_autoincrement(place: Place) {
    let site = Site::empty(place).await;
    for (table, key, reported) in
        [("plain", "-- no AUTOINCREMENT\n", true), ("counted", "autoincrement", false)]
    {
        let columns = format!("event_id INTEGER PRIMARY KEY {key}, event_type TEXT, payload TEXT");
        site.run(&format!("CREATE TABLE {table} ({columns})")).await;
        let findings = with_code(create(&site, table, Delete).await.findings().await, "outbox-id-reused");
        assert_eq!(!findings.is_empty(), reported, "{table}: {findings:?}");
    }
}
