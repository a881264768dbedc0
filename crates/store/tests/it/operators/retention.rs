//! The attempt log, and purging of sent rows and attempts.

use std::time::Duration;

use consign_conformance::store::request::{request, sweeping};
use consign_conformance::store::settlement::{refused, sent, turned_away};
use consign_core::event::EventId;
use consign_core::ports::OutboxStore;
use consign_core::settle::{SettleBatch, Settled};
use consign_store::outbox::maintenance::retention::{Expired, PurgePage, run_purge_step};
use consign_store::record::Audit;
use consign_store::retention::{AttemptLog, Keeping, OnSent, Retention};

use crate::mysql::server::{claim, settle};
use crate::site::{NUMBERS, Place, Site};
use crate::statements::complete;

const DAY: Duration = Duration::from_hours(24);

on_every_database!(
    old_sent_rows_are_purged_at_any_step_size_and_recent_or_replayed_ones_stay,
    a_purge_passes_each_kept_result_once,
    a_table_without_a_sent_timestamp_is_purged_by_due_time,
    every_finished_attempt_is_logged_in_the_same_transaction,
    old_attempts_are_purged_oldest_first,
);
on_every_server!(
    a_success_is_recorded_in_the_row_if_possible_and_otherwise_in_the_log,
    deleting_nearly_all_rows_does_not_wait_for_a_producer,
);

/// Creates twenty sent rows, half of them sent eight days ago. One of those was replayed, and one was due
/// before it was sent.
async fn filled(site: &Site) {
    let old = site.ago(8 * DAY);
    let now = site.ago(Duration::ZERO);
    for number in 0..20 {
        let sent = if number % 2 == 0 { &old } else { &now };
        site.run(&format!(
            "INSERT INTO outbox_event (event_id, event_type, status, available_at, created_at, sent_at)
             VALUES ('e{number:02}', 'T', 'SENT', {sent}, {sent}, {sent})"
        ))
        .await;
    }
    site.update("status = 'NEW' WHERE event_id = 'e00'").await;
    site.update(&format!("sent_at = {now} WHERE event_id = 'e02'")).await;
}

async fn old_sent_rows_are_purged_at_any_step_size_and_recent_or_replayed_ones_stay(place: Place) {
    let site = Site::migrated(place).await;
    for rows in [1, 3, 4, 100] {
        site.run("DELETE FROM outbox_event").await;
        filled(&site).await;
        let outbox = site.outbox().await;
        let before = outbox.before(7 * DAY).await.unwrap();

        let mut examined = 0;
        let mut purged = 0;
        let mut after = None;
        loop {
            let page = PurgePage { before: &before, after: after.as_ref(), rows, deletes: false };
            let looked = run_purge_step(&outbox, Expired::Events, page).await.unwrap();
            let step = outbox.purge_sent(&before, after.as_ref(), rows).await.unwrap();
            assert_eq!((looked.old, looked.purged, step.purged), (step.old, 0, step.old), "rows {rows}");
            examined += step.examined;
            purged += step.purged;
            after = step.last;
            if !step.more {
                break;
            }
        }

        assert_eq!((examined, purged), (9, 8), "rows {rows}: rows that became due later are not examined");
        let young = site.ago(DAY);
        let kept = format!("SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' OR sent_at > {young}");
        assert_eq!(site.number(&kept).await, 12);
        assert_eq!(site.number("SELECT COUNT(*) FROM outbox_event").await, 12);
    }
}

async fn a_purge_passes_each_kept_result_once(place: Place) {
    let site = complete(place).await;
    let [oldest, old, young] = [9, 8, 6].map(|days| site.ago(days * DAY));
    // The oldest 500 results belong to discarded events. Pages end among results with the same time.
    site.run(&format!(
        "CREATE TABLE numbers AS {NUMBERS};
         INSERT INTO outbox_event (event_id, event_type, status)
         SELECT CONCAT('e', number), 'T', 'DISCARDED' FROM numbers WHERE number < 500;
         INSERT INTO consign_effect_result (event_id, outbox, destination, effect_key, outcome, learnt_by, doubled, answered_at)
         SELECT CONCAT('e', number), CASE WHEN number = 600 THEN 'other' ELSE 'outbox_event' END, 'shop', 'key', 'done',
             'answer', number = 601, CASE WHEN number < 500 THEN {oldest} WHEN number = 602 THEN {young} ELSE {old} END
         FROM numbers WHERE number < 1000"
    ))
    .await;
    let outbox = site.outbox().await;
    let before = outbox.before(7 * DAY).await.unwrap();

    let mut after = None;
    for (left, more) in [(1000, true), (1000, true), (900, true), (700, true), (503, false)] {
        let step = outbox.purge_sent(&before, after.as_ref(), 200).await.unwrap();
        assert_eq!(
            (site.number("SELECT COUNT(*) FROM consign_effect_result").await, step.more),
            (left, more)
        );
        after = step.last;
    }
}

async fn deleting_nearly_all_rows_does_not_wait_for_a_producer(place: Place) {
    for (on_sent, exclusive) in [(OnSent::Delete, false), (OnSent::Delete, true), (OnSent::Keep, false)] {
        let site = Site::migrated(place).await;
        let ids: Vec<String> = (0..100).map(|number| format!("e{number:02}")).collect();
        site.insert_all(&ids.iter().map(String::as_str).collect::<Vec<_>>()).await;
        let producer = site.hold("INSERT INTO outbox_event (event_id, event_type) VALUES ('z', 'T')").await;
        let outbox = site.outbox_keeping(Keeping { on_sent, ..Keeping::default() }).await;

        let settled = if exclusive {
            let leader = outbox.clone().exclusive("ada".into(), DAY, 100);
            let claims = leader.claim(request(100)).await.unwrap().claims;
            let batch = SettleBatch { settlements: claims.into_iter().map(sent).collect(), repeat: false };
            leader.settle(&batch).await.unwrap()
        } else {
            settle(&outbox, claim(&outbox, 100).await.claims.into_iter().map(sent).collect()).await
        };
        assert_eq!(settled, [Settled::Applied; 100]);
        let purged = outbox.purge_sent(&outbox.before(Duration::ZERO).await.unwrap(), None, 100).await;

        assert_eq!(purged.unwrap().purged, if on_sent == OnSent::Keep { 100 } else { 0 });
        assert_eq!(site.number("SELECT COUNT(*) FROM outbox_event").await, 0);
        producer.release().await;
    }
}

async fn a_table_without_a_sent_timestamp_is_purged_by_due_time(place: Place) {
    let site = Site::migrated(place).await;
    filled(&site).await;
    site.run("ALTER TABLE outbox_event DROP COLUMN sent_at").await;
    let outbox = site.outbox().await;
    let before = outbox.before(7 * DAY).await.unwrap();

    let step = outbox.purge_sent(&before, None, 100).await.unwrap();

    // The table does not record that e02 was sent later.
    assert_eq!((step.examined, step.purged, step.more), (9, 9, false));
}

async fn every_finished_attempt_is_logged_in_the_same_transaction(place: Place) {
    let site = Site::migrated(place).await;
    let log = "SELECT CONCAT(event_id, ':', outcome) FROM consign_attempt ORDER BY event_id";
    for (attempts, wanted) in [
        (AttemptLog::All, "dead:dead,kept:confirmed,refused:released,swept:swept"),
        (AttemptLog::Failures, "dead:dead,refused:released,swept:swept"),
        (AttemptLog::Off, ""),
    ] {
        site.run("DELETE FROM consign_attempt").await;
        site.run("DELETE FROM outbox_event").await;
        let lease = Duration::from_secs(30);
        let outbox = site.outbox_keeping(Keeping { attempts, lease, ..Keeping::default() }).await;
        site.insert_all(&["dead", "kept", "back", "swept", "refused"]).await;
        let mut claims = outbox.claim(request(5)).await.unwrap().claims;
        let mut take = |id: &str| {
            let at = claims.iter().position(|claim| claim.event().id.as_str() == id).unwrap();
            claims.swap_remove(at)
        };
        let settlements = vec![
            take("dead").dead("too large"),
            sent(take("kept")),
            turned_away(take("back")),
            refused(take("refused")),
        ];
        drop(take("swept"));
        let batch = SettleBatch { settlements, repeat: false };
        assert_eq!(outbox.settle(&batch).await, Ok(vec![Settled::Applied; 4]));
        let repeat = SettleBatch { settlements: batch.settlements, repeat: true };
        assert_eq!(outbox.settle(&repeat).await, Ok(vec![Settled::AlreadyApplied; 4]));
        let now = site.ago(Duration::ZERO);
        site.update(&format!("locked_until = {now} WHERE event_id = 'swept'")).await;
        outbox.sweep(sweeping(10, Duration::ZERO)).await.unwrap();

        assert_eq!(site.lines(log).await.join(","), wanted, "one row per attempt, none for untried events");
        let odd =
            "SELECT COUNT(*) FROM consign_attempt WHERE relay <> 'relay-test' OR LENGTH(lease_token) <> 32
                   OR started_at IS NULL OR started_at > recorded_at";
        assert_eq!(site.number(odd).await, 0, "an attempt starts before it ends, despite the 30 s lease");
    }
}

async fn a_success_is_recorded_in_the_row_if_possible_and_otherwise_in_the_log(place: Place) {
    let site = Site::migrated(place).await;
    // Returns the number of attempts reported for the event and the number of rows in the log.
    let send = async |id: &str, on_sent| {
        let outbox = site.outbox_keeping(Keeping { on_sent, ..Keeping::default() }).await;
        let settlements = claim(&outbox, 1).await.claims.into_iter().map(sent).collect();
        assert_eq!(settle(&outbox, settlements).await, [Settled::Applied]);
        let logged = outbox.attempts(&EventId::stored(id), 9).await.unwrap().unwrap();
        assert!(
            logged.iter().all(|one| (&*one.outcome, &*one.relay) == ("confirmed", "relay-test")),
            "{logged:?}"
        );
        assert!(logged.is_sorted_by(|newer, older| newer.recorded_at >= older.recorded_at), "{logged:?}");
        (logged.len(), site.number("SELECT COUNT(*) FROM consign_attempt").await)
    };

    site.insert("kept").await;
    // Only MySQL reserves room in a row, and hides consign's columns.
    let mysql = place != Place::Postgres;
    let room = "SELECT COUNT(consign_room) FROM outbox_event";
    assert!(!mysql || site.number(room).await == 1);
    assert_eq!(send("kept", OnSent::Keep).await, (1, 0));
    assert!(!mysql || site.number(room).await == 0);
    let audit = Audit { actor: "ada".into(), detail: None };
    site.outbox().await.replay(&[EventId::stored("kept")], &audit).await.unwrap();
    assert_eq!(send("kept", OnSent::Keep).await, (2, 1), "a replay moves the first success to the log");
    site.insert("deleted").await;
    assert_eq!(send("deleted", OnSent::Delete).await, (1, 2));

    let drop = "ALTER TABLE outbox_event DROP consign_sent_by, DROP consign_claimed_at";
    if mysql {
        let with = site.rows("SELECT * FROM outbox_event").await;
        site.run(&format!("{drop}, DROP consign_room")).await;
        assert_eq!(site.rows("SELECT * FROM outbox_event").await, with, "SELECT * never saw these columns");
    } else {
        site.run(drop).await;
    }
    site.insert("unmigrated").await;
    assert_eq!(send("unmigrated", OnSent::Keep).await, (1, 3));
}

async fn old_attempts_are_purged_oldest_first(place: Place) {
    let site = Site::migrated(place).await;
    for number in 0..10 {
        let at = site.ago(if number < 6 || number == 8 { 8 * DAY } else { Duration::ZERO });
        site.run(&format!(
            "INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome)
             VALUES ('e{number}', 't', 'r', {at}, 'confirmed')"
        ))
        .await;
    }
    let outbox = site.outbox().await;
    let before = outbox.before(7 * DAY).await.unwrap();

    let steps = [
        outbox.purge_attempts(&before, 4).await.unwrap(),
        outbox.purge_attempts(&before, 4).await.unwrap(),
        outbox.purge_attempts(&before, 4).await.unwrap(),
    ];

    assert_eq!(steps.clone().map(|step| (step.purged, step.more)), [(4, true), (2, false), (0, false)]);
    assert_eq!(site.number("SELECT COUNT(*) FROM consign_attempt").await, 4);
    site.run("DROP TABLE consign_attempt").await;
    let none = site.outbox().await.purge_attempts(&before, 4).await.unwrap();
    assert_eq!(none.examined, 0, "a database without the table has none");
}
