//! A table whose rows another program publishes too: the minimum age, and the warning about foreign marks.

use consign_conformance::store::settlement::sent;
use consign_core::due::DUE_HEADER;
use consign_core::relay::{DeadHead, Order};
use consign_core::settle::SettleBatch;
use consign_store::outbox::source::foreign_marks;
use consign_store::outbox::source::state::count_due_rows;
use consign_store::{SourceTable, WhenSent};

use super::{HOUR, assert_idle, insert, name, relay, relay_of, site, table, text};
use crate::append_only::{end_lease, names, send, settle, take};
use crate::site::Place;

on_every_database!(
    a_row_waits_for_its_minimum_age_unless_its_age_is_unknown,
    a_young_row_holds_back_its_aggregate_in_ordered_mode,
    foreign_marks_are_reported_until_the_table_has_a_minimum_age,
    a_repeated_settle_and_a_takeover_are_no_foreign_marks,
);

const PAST: &str = "'2020-01-01 00:00:00'";
const FUTURE: &str = "'2037-01-01 00:00:00'";

fn with_min_age(mut table: SourceTable) -> SourceTable {
    table.min_age = 2 * HOUR;
    table
}

async fn a_row_waits_for_its_minimum_age_unless_its_age_is_unknown(place: Place) {
    let site = site(place).await;
    let relay = relay_of(&site, with_min_age(table()), Order::Pipelined).await;
    insert(&site, "a b c d e f").await;
    site.run(&format!(
        "UPDATE jobs SET made_at = {PAST} WHERE id IN ('b', 'e'); UPDATE jobs SET made_at = NULL WHERE id = 'c';
         UPDATE jobs SET made_at = {FUTURE} WHERE id = 'd'; UPDATE jobs SET due_at = {FUTURE} WHERE id = 'e';
         UPDATE jobs SET due_at = {PAST} WHERE id = 'f'"
    ))
    .await;

    let claims = take(&relay, 9).await;

    assert_eq!(names(&claims), "bcd");
    let has_due_time = claims[0].event().headers.iter().any(|(header, _)| header == DUE_HEADER);
    assert!(has_due_time, "a purge's cut-off must allow for the wait");
    settle(&relay, claims.into_iter().map(sent)).await;
    assert_idle(&relay).await;
    assert_eq!(count_due_rows(relay.intake(), 9).await.unwrap(), 2, "--until-idle waits for a and f");
    site.run(&format!("UPDATE jobs SET made_at = {PAST}")).await;
    assert_eq!(send(&relay, 9).await, "af");
}

async fn a_young_row_holds_back_its_aggregate_in_ordered_mode(place: Place) {
    let site = site(place).await;
    let mut table = with_min_age(table());
    table.available_at = None;
    let relay = relay_of(&site, table, Order::PerAggregate { dead: DeadHead::Block }).await;
    insert(&site, "a1 a2 b1").await;
    site.run(&format!("UPDATE jobs SET made_at = {PAST} WHERE id <> 'a1'")).await;

    assert_eq!(send(&relay, 9).await, "b1");

    assert_idle(&relay).await;
    site.run("UPDATE jobs SET state = 'done' WHERE id = 'a1'").await;
    assert_eq!(send(&relay, 9).await, "a2");
}

async fn foreign_marks_are_reported_until_the_table_has_a_minimum_age(place: Place) {
    let mut cancellable = table();
    cancellable.ignored = vec![(name("state"), vec![text("busy")])];
    let mut deleting = SourceTable::minimal(name("jobs"), table().pending, WhenSent::Delete);
    deleting.created_at = table().created_at;
    for (table, reported) in [(table(), "2 rows"), (cancellable, "1 row"), (deleting, "2 rows")] {
        let site = site(place).await;
        super::migrate(&site, &table).await;
        let relay = relay_of(&site, table.clone(), Order::Pipelined).await;
        insert(&site, "a b c d").await;
        let claims = take(&relay, 9).await;
        site.run(
            "UPDATE jobs SET state = 'done' WHERE id = 'a'; UPDATE jobs SET state = 'busy' WHERE id = 'b';
             UPDATE jobs SET payload = 'edited' WHERE id = 'c'",
        )
        .await;

        settle(&relay, claims.into_iter().map(sent)).await;

        let finding = foreign_marks(&relay).unwrap().finding();
        assert_eq!(finding.code, "source-marked-by-others");
        assert!(finding.text.contains(&format!("{reported} of jobs")), "{}", finding.text);
        relay.release().await.unwrap();
        // The relay now leaves the young row c to the other program.
        assert_idle(&relay_of(&site, with_min_age(table), Order::Pipelined).await).await;
    }
}

async fn a_repeated_settle_and_a_takeover_are_no_foreign_marks(place: Place) {
    let site = site(place).await;
    let old = relay(&site).await;
    insert(&site, "a b c").await;
    let [a, b, c] = take(&old, 9).await.try_into().unwrap();
    // The settle marks a, and then fails to copy b.
    let batch = SettleBatch { settlements: vec![sent(a), b.release(HOUR, "later")], repeat: false };
    site.run("ALTER TABLE outbox_event RENAME TO hidden; ALTER TABLE consign_passed_by RENAME TO hidden_too")
        .await;
    old.settle(&batch).await.unwrap_err();
    assert_eq!(super::states(&site).await, ["done", "open", "open"]);
    site.run("ALTER TABLE hidden RENAME TO outbox_event; ALTER TABLE hidden_too RENAME TO consign_passed_by")
        .await;
    old.settle(&batch).await.unwrap();
    site.run("UPDATE outbox_event SET available_at = '2037-01-01'").await;

    end_lease(&site).await;
    let new = relay(&site).await;
    let [again] = take(&new, 9).await.try_into().unwrap();
    // A write of the old leader commits late.
    site.run("UPDATE jobs SET state = 'done' WHERE id = 'c'").await;
    settle(&new, [sent(again)]).await;
    settle(&old, [sent(c)]).await;

    assert_eq!([foreign_marks(&old), foreign_marks(&new)], [None, None]);
}
