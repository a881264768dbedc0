//! Source tables that keep their rows, with each kind of sent marker.

mod edits;
mod expressions;
mod operators;
mod order;
mod other_publishers;
mod sent_rows;
mod shapes;
mod stale_copies;
mod statements;

use std::collections::BTreeSet;
use std::time::Duration;

use consign_conformance::store::settlement::{retry, sent};
use consign_core::event::EventId;
use consign_core::lease::Claim;
use consign_core::relay::{DeadHead, Order};
use consign_core::settle::Settled::{Applied, Fenced};
use consign_store::mapping::{Identifier, OutboxMapping};
use consign_store::record::Audit;
use consign_store::{ColumnValue, PayloadColumn, Schema, SourceOutbox, SourceTable, WhenSent};
use consign_testkit::waiting::poll;

use crate::append_only::{end_lease, names, request, send, settle, take};
use crate::site::{Place, Site};

on_every_database!(
    each_kind_of_marker_is_set_only_in_pending_rows,
    a_row_is_marked_only_after_its_copy_was_confirmed,
    a_dead_letter_is_marked_as_failed_and_either_side_can_revive_it,
    the_next_leader_finishes_what_a_crash_has_interrupted,
    a_row_that_changes_while_it_is_published_is_published_again,
    a_row_is_not_published_before_its_time,
    a_copy_keeps_the_publication_label_and_a_resend_changes_it,
    rows_that_no_relay_publishes_are_reported_and_the_suggested_index_is_found,
    a_marker_that_the_table_rejects_is_reported,
    other_columns_may_change_and_a_renamed_marker_is_named,
    pending_rows_can_be_deleted_instead,
    a_table_is_not_its_own_retry_table_under_another_name,
);
on_every_server!(late_commits_and_a_locked_row_block_nothing);

const HOUR: Duration = Duration::from_hours(1);
const PATIENCE: Duration = Duration::from_mins(1);

fn name(text: &str) -> Identifier {
    Identifier::column(text).unwrap()
}

fn text(value: &str) -> ColumnValue {
    ColumnValue::Text(value.into())
}

fn audit() -> Audit {
    Audit { actor: "eve".into(), detail: None }
}

/// Describes the table that [`site`] creates.
fn table() -> SourceTable {
    let sent = WhenSent::Set(vec![(name("state"), text("done")), (name("done_at"), ColumnValue::Now)]);
    let mut table = SourceTable::minimal(name("jobs"), vec![(name("state"), vec![text("open")])], sent);
    table.failed = vec![(name("state"), text("failed"))];
    for (standard, column) in [
        ("event_type", "kind"),
        ("aggregate_id", "owner"),
        ("sequence", "place"),
        ("created_at", "made_at"),
        ("available_at", "due_at"),
        ("attempts", "tries"),
        ("last_error", "problem"),
    ] {
        assert!(table.set_column(standard, name(column)));
    }
    table
}

async fn migrate(site: &Site, table: &SourceTable) {
    let schema =
        Schema::new(site.database().await).with_outbox(OutboxMapping::default(), PayloadColumn::Json);
    schema.with_source(table).with_order().apply().await.unwrap();
}

/// Creates consign's tables, and a table with a status, whole-second dates, and the lock column of an earlier poller.
async fn site(place: Place) -> Site {
    let site = Site::empty(place).await;
    site.run(
        "CREATE TABLE jobs (id VARCHAR(36) PRIMARY KEY, place INT NOT NULL, kind VARCHAR(300) DEFAULT 'T', owner VARCHAR(9),
            payload TEXT, state VARCHAR(9) NOT NULL DEFAULT 'open' CHECK (state IN ('open', 'busy', 'done', 'failed')),
            tries INT, problem VARCHAR(12), locked_by VARCHAR(9) NOT NULL DEFAULT '',
            made_at TIMESTAMP(0) NULL DEFAULT CURRENT_TIMESTAMP, due_at TIMESTAMP(0) NULL, done_at TIMESTAMP(0) NULL)",
    )
    .await;
    migrate(&site, &table()).await;
    site
}

/// Inserts rows whose aggregate is the first letter of their id, and whose place is that of the list.
async fn insert(site: &Site, ids: &str) {
    let first = site.number("SELECT COUNT(*) FROM jobs").await;
    let rows =
        ids.split(' ').zip(first..).map(|(id, place)| format!("('{id}', {place}, '{}', '{{}}')", &id[..1]));
    let rows = rows.collect::<Vec<_>>().join(", ");
    site.run(&format!("INSERT INTO jobs (id, place, owner, payload) VALUES {rows}")).await;
}

async fn relay_of(site: &Site, table: SourceTable, order: Order) -> SourceOutbox {
    let relay = site.outbox().await.source(table, order, "ada".into(), HOUR, 2);
    relay.check().await.unwrap();
    relay
}

async fn relay(site: &Site) -> SourceOutbox {
    relay_of(site, table(), Order::Pipelined).await
}

async fn states(site: &Site) -> Vec<String> {
    site.lines("SELECT state FROM jobs ORDER BY place").await
}

/// Claims until the rows have these states, and fails if an event arrives meanwhile.
async fn idle_until(site: &Site, relay: &SourceOutbox, wanted: &[&str]) {
    let is_reached = async || {
        assert_eq!(names(&relay.claim(request(9)).await.unwrap().claims), "");
        (states(site).await == wanted).then_some(())
    };
    poll(PATIENCE, Duration::from_millis(20), is_reached).await.expect("the rows get their states");
}

async fn assert_idle(relay: &SourceOutbox) {
    // Both tables get a turn, and a pass ends.
    for _ in 0..4 {
        assert_eq!(names(&relay.claim(request(9)).await.unwrap().claims), "");
    }
}

async fn finding(relay: &SourceOutbox, code: &str) -> Option<consign_core::finding::Finding> {
    let findings = relay.outbox().source_findings(relay.table()).await.unwrap();
    findings.into_iter().find(|finding| finding.code == code)
}

async fn each_kind_of_marker_is_set_only_in_pending_rows(place: Place) {
    use ColumnValue::{Boolean, Integer, Now, NowUnixMillis, Null};
    let site = site(place).await;
    // SQLite ignores the precision, and compares times as text.
    let is_past = match place {
        Place::SQLITE => "datetime(marker) <= CURRENT_TIMESTAMP",
        _ => "marker <= CURRENT_TIMESTAMP",
    };
    let mut cases = vec![
        ("TIMESTAMP(0) NULL", Null, Now, "NULL", "'2020-01-01 00:00:00'", is_past),
        ("BIGINT", Null, NowUnixMillis, "NULL", "1", "marker BETWEEN 1700000000000 AND 9700000000000"),
        ("BOOLEAN", Boolean(false), Boolean(true), "FALSE", "TRUE", "marker"),
        ("SMALLINT", Integer(0), Integer(7), "0", "7", "marker = 7"),
        ("VARCHAR(1)", Integer(0), Integer(1), "'0'", "'x'", "marker = '1'"),
    ];
    if place == Place::POSTGRES {
        site.run("CREATE TYPE step AS ENUM ('NEW', 'SENT')").await;
        cases.push(("step", text("NEW"), text("SENT"), "'NEW'", "'SENT'", "marker = 'SENT'"));
    } else if place != Place::SQLITE {
        cases.push(("ENUM('1', '0')", Integer(0), Integer(1), "'0'", "'1'", "marker = '1'"));
        cases.push(("BIT", Boolean(false), Boolean(true), "0", "1", "marker = 1"));
    }
    for (number, (kind, pending, marked, new, old, is_marked)) in cases.into_iter().enumerate() {
        site.run(&format!(
            "CREATE TABLE t{number} (id VARCHAR(9) PRIMARY KEY, payload TEXT, marker {kind});
             INSERT INTO t{number} VALUES ('a', 'x', {old}), ('b', 'x', {new}), ('c', NULL, {new})"
        ))
        .await;
        let marker = WhenSent::Set(vec![(name("marker"), marked)]);
        let table =
            SourceTable::minimal(name(&format!("t{number}")), vec![(name("marker"), vec![pending])], marker);
        let relay = relay_of(&site, table, Order::Pipelined).await;

        assert_eq!(send(&relay, 9).await, "bc", "{kind}");

        assert_idle(&relay).await;
        let marked = format!("SELECT id FROM t{number} WHERE id > 'a' AND {is_marked} ORDER BY id");
        assert_eq!(site.lines(&marked).await, ["b", "c"], "{kind}");
        assert_eq!(
            site.number(&format!("SELECT COUNT(*) FROM t{number} WHERE id = 'a' AND marker = {old}")).await,
            1
        );
        relay.release().await.unwrap();
        relay.outbox().database().close().await;
    }
}

async fn a_row_is_marked_only_after_its_copy_was_confirmed(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    insert(&site, "c b a").await;
    let [failing, paused, healthy] = take(&relay, 9).await.try_into().unwrap();

    let settlements = [retry(failing, HOUR), paused.release(HOUR, "paused"), sent(healthy)];
    assert_eq!(settle(&relay, settlements).await, [Applied; 3]);

    assert_eq!(states(&site).await, ["open", "open", "done"]);
    assert_eq!(site.lines("SELECT id FROM jobs WHERE tries = 1 AND problem IS NOT NULL").await, ["c"]);
    site.run("UPDATE outbox_event SET available_at = '2037-01-01'").await;
    assert_idle(&relay).await;
    site.run("UPDATE outbox_event SET available_at = '2020-01-01'").await;
    assert_eq!(send(&relay, 9).await, "b*c*");
    assert_eq!(states(&site).await, ["done"; 3]);
    assert_eq!(
        site.number("SELECT COUNT(*) FROM jobs WHERE done_at IS NOT NULL AND problem IS NULL").await,
        3
    );
    for table in ["outbox_event", "consign_copy"] {
        assert_eq!(site.number(&format!("SELECT COUNT(*) FROM {table}")).await, 0, "{table}");
    }

    // The application resends a row, which fails once more.
    site.run("UPDATE jobs SET state = 'open' WHERE id = 'c'").await;
    let [again] = take(&relay, 9).await.try_into().unwrap();
    assert_eq!(settle(&relay, [again.release(Duration::ZERO, "later")]).await, [Applied]);
    assert_eq!(send(&relay, 9).await, "c*");
    assert_eq!(states(&site).await, ["done"; 3]);
}

async fn a_copy_keeps_the_publication_label_and_a_resend_changes_it(place: Place) {
    for order in [Order::Pipelined, Order::PerAggregate { dead: DeadHead::Block }] {
        let site = site(place).await;
        let relay = relay_of(&site, table(), order).await;
        relay.outbox().label_publications();
        let send_after_a_retry = async || {
            let label = |claim: &Claim| claim.event().publication().unwrap().to_owned();
            let [first] = take(&relay, 9).await.try_into().unwrap();
            let first_label = label(&first);
            assert_eq!(settle(&relay, [retry(first, Duration::ZERO)]).await, [Applied]);
            let [second] = take(&relay, 9).await.try_into().unwrap();
            assert_eq!(label(&second), first_label, "{order:?}");
            assert_eq!(settle(&relay, [sent(second)]).await, [Applied]);
            idle_until(&site, &relay, &["done"]).await;
            first_label
        };
        insert(&site, "a").await;
        let mut labels = BTreeSet::from([send_after_a_retry().await]);

        site.run("UPDATE jobs SET state = 'open'").await;
        assert!(labels.insert(send_after_a_retry().await), "{order:?}: the application resends the row");
        // The command runs in a process of its own, which labels nothing.
        let operator = relay_of(&site, table(), order).await;
        for _ in 0..2 {
            assert_eq!(operator.outbox().replay(&[EventId::stored("a")], &audit()).await.unwrap().len(), 1);
            assert!(labels.insert(send_after_a_retry().await), "{order:?}: a replay");
        }
    }
}

async fn a_dead_letter_is_marked_as_failed_and_either_side_can_revive_it(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    insert(&site, "a b c").await;
    let claims = take(&relay, 9).await;
    let ids: Vec<_> = claims.iter().map(|claim| claim.event().id.clone()).collect();
    // The earlier poller sends one of them meanwhile.
    settle(&relay, claims.into_iter().map(|claim| claim.release(Duration::ZERO, "later"))).await;
    site.run("UPDATE jobs SET state = 'done' WHERE id = 'c'").await;

    settle(&relay, take(&relay, 9).await.into_iter().map(|claim| claim.dead("too large for the broker")))
        .await;

    assert_eq!(states(&site).await, ["failed", "failed", "done"]);
    assert!(site.lines("SELECT problem FROM jobs WHERE id = 'a'").await[0].starts_with("too large"));
    assert_eq!(finding(&relay, "source-rows-failed").await, None);
    relay.outbox().requeue_dead(&ids[..1], &audit()).await.unwrap();
    assert_eq!(send(&relay, 9).await, "a*");
    site.run("UPDATE jobs SET state = 'open', payload = 'short' WHERE id = 'b'").await;
    let [corrected] = take(&relay, 9).await.try_into().unwrap();
    assert_eq!(corrected.event().payload.as_deref(), Some(&b"short"[..]));
    settle(&relay, [sent(corrected)]).await;
    assert_eq!(states(&site).await, ["done"; 3]);
    assert_eq!(site.number("SELECT COUNT(*) FROM outbox_event").await, 0);
}

async fn the_next_leader_finishes_what_a_crash_has_interrupted(place: Place) {
    let site = site(place).await;
    let old = relay(&site).await;
    insert(&site, "a b c d").await;
    let [a, b, c, d] = take(&old, 9).await.try_into().unwrap();
    settle(&old, [a, b, c].map(|claim| claim.release(HOUR, "later"))).await;
    // The leader had settled two copies when it crashed, and somebody has deleted the third.
    site.run(
        "UPDATE outbox_event SET status = 'SENT' WHERE event_id = 'a'; DELETE FROM outbox_event WHERE event_id = 'c';
         UPDATE outbox_event SET status = 'DEAD' WHERE event_id = 'b'",
    )
    .await;
    end_lease(&site).await;

    let new = relay(&site).await;
    let claims = take(&new, 9).await;

    assert_eq!(names(&claims), "c*d*");
    assert_eq!(settle(&old, [sent(d)]).await, [Fenced]);
    assert_eq!(states(&site).await, ["done", "failed", "open", "open"]);
    settle(&new, claims.into_iter().map(sent)).await;
    idle_until(&site, &new, &["done", "failed", "done", "done"]).await;
}

async fn a_row_that_changes_while_it_is_published_is_published_again(place: Place) {
    const UUID: &str = "0198c0de-0000-7000-8000-00000000002a";
    let site = site(place).await;
    let relay = relay(&site).await;
    insert(&site, &format!("{UUID} b c d")).await;
    let [rewritten, copied, cleaned_up, claimed] = take(&relay, 9).await.try_into().unwrap();
    settle(&relay, [copied.release(Duration::ZERO, "later")]).await;
    site.run(
        "UPDATE jobs SET payload = 'new' WHERE place < 2; DELETE FROM jobs WHERE id = 'c';
         UPDATE jobs SET state = 'busy' WHERE id = 'd'",
    )
    .await;

    assert_eq!(settle(&relay, [rewritten, cleaned_up, claimed].map(sent)).await, [Applied; 3]);

    let mut published = Vec::new();
    while states(&site).await != ["done", "done", "busy"] {
        let claims = take(&relay, 9).await;
        published
            .extend(claims.iter().map(|it| (it.event().id.to_string(), it.event().payload.clone().unwrap())));
        settle(&relay, claims.into_iter().map(sent)).await;
    }
    published.sort();
    assert_eq!(published, [(UUID.into(), "new".into()), ("b".into(), "new".into())]);
}

async fn a_row_is_not_published_before_its_time(place: Place) {
    let site = site(place).await;
    site.run("ALTER TABLE jobs ADD due_ms BIGINT").await;
    insert(&site, "a b c").await;
    for (column, past, future) in [
        ("due_at", "'2020-01-01 00:00:00'", "'2037-01-01 00:00:00'"),
        ("due_ms", "1577836800000", "2114380800000"),
    ] {
        site.run(&format!(
            "UPDATE jobs SET state = 'open'; UPDATE jobs SET {column} = {past} WHERE id = 'b';
             UPDATE jobs SET {column} = {future} WHERE id = 'c'"
        ))
        .await;
        let mut table = table();
        table.available_at = Some(name(column));
        let relay = relay_of(&site, table, Order::Pipelined).await;

        assert_eq!(send(&relay, 9).await, "ab", "{column}");

        assert_idle(&relay).await;
        site.run(&format!("UPDATE jobs SET {column} = {past}")).await;
        assert_eq!(send(&relay, 9).await, "c", "{column}");
        relay.release().await.unwrap();
    }
}

async fn rows_that_no_relay_publishes_are_reported_and_the_suggested_index_is_found(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    insert(&site, "a b c").await;
    site.run(
        "UPDATE jobs SET state = 'busy' WHERE id = 'a'; UPDATE jobs SET state = 'failed' WHERE id = 'b'",
    )
    .await;

    for (code, id) in [("source-rows-unknown", "\"a\""), ("source-rows-failed", "\"b\"")] {
        let text = finding(&relay, code).await.expect(code).text;
        assert!(text.contains("1 row,") && text.contains(id), "{text}");
    }
    site.run(&finding(&relay, "source-index-missing").await.expect("no index").fix).await;
    site.run("UPDATE jobs SET state = 'open'").await;

    let findings = relay.outbox().source_findings(relay.table()).await.unwrap();
    assert!(findings.iter().all(|it| !it.code.starts_with("source-")), "{findings:?}");
    assert_eq!(send(&self::relay(&site).await, 9).await, "abc");
}

async fn a_marker_that_the_table_rejects_is_reported(place: Place) {
    let site = site(place).await;
    let mut table = table();
    table.sent = WhenSent::Set(vec![(name("state"), text("sent"))]);
    let relay = relay_of(&site, table, Order::Pipelined).await;
    insert(&site, "a").await;

    assert_eq!(send(&relay, 9).await, "a");

    assert!(
        finding(&relay, "source-value-rejected").await.expect("the CHECK is read").fix.contains("\"done\"")
    );
    assert!(
        finding(&relay, "append-only-passed-by").await.expect("passed by").text.contains("marked as sent")
    );
    relay.release().await.unwrap();
    let corrected = self::relay(&site).await;
    assert_eq!(send(&corrected, 9).await, "a*");
    assert_eq!(finding(&corrected, "source-value-rejected").await, None);
}

async fn other_columns_may_change_and_a_renamed_marker_is_named(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    insert(&site, "a").await;
    let claims = take(&relay, 9).await;
    site.run("ALTER TABLE jobs ADD note TEXT; ALTER TABLE jobs RENAME COLUMN locked_by TO holder").await;
    assert_eq!(settle(&relay, claims.into_iter().map(sent)).await, [Applied]);
    insert(&site, "b").await;

    site.run("ALTER TABLE jobs RENAME COLUMN due_at TO due").await;

    let is_named =
        async || relay.claim(request(9)).await.err().filter(|it| it.to_string().contains("no column due_at"));
    poll(PATIENCE, Duration::from_millis(20), is_named).await.expect("the error names the column");
    // The SELECT makes a pooled SQLite connection read the schema again, which ALTER TABLE does not.
    site.run("SELECT due FROM jobs; ALTER TABLE jobs RENAME COLUMN due TO due_at").await;
    assert_eq!(send(&relay, 9).await, "b");
}

async fn pending_rows_can_be_deleted_instead(place: Place) {
    let site = site(place).await;
    let table = SourceTable::minimal(name("jobs"), table().pending, WhenSent::Delete);
    migrate(&site, &table).await;
    insert(&site, "a b c").await;
    site.run("UPDATE jobs SET state = 'done' WHERE id = 'a'").await;
    let relay = relay_of(&site, table, Order::Pipelined).await;
    let [healthy, failing] = take(&relay, 9).await.try_into().unwrap();

    settle(&relay, [sent(healthy), failing.dead("bad")]).await;

    assert_eq!(site.lines("SELECT id FROM jobs").await, ["a"]);
    assert_eq!(site.lines("SELECT event_id FROM outbox_event WHERE status = 'DEAD'").await, ["c"]);
}

async fn a_table_is_not_its_own_retry_table_under_another_name(place: Place) {
    let site = site(place).await;
    let spelled = match &site {
        Site::Server(bench) => format!("{}.jobs", bench.name),
        Site::Postgres(_) => "public.jobs".into(),
        Site::File(_) => "jobs".into(),
    };
    let retries = OutboxMapping::new(Identifier::table(&spelled).unwrap());
    let schema = Schema::new(site.database().await).with_outbox(retries, PayloadColumn::Json);

    let error = schema.with_source(&table()).apply().await.unwrap_err();

    assert!(error.to_string().contains("already used by an outbox"), "{error}");
}

async fn late_commits_and_a_locked_row_block_nothing(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    let late = site.hold("INSERT INTO jobs (id, place) VALUES ('0', -1)").await;
    insert(&site, "a b c d e f g h").await;
    assert_eq!(send(&relay, 3).await, "abc");
    let claims = take(&relay, 9).await;
    let poller = site.hold("UPDATE jobs SET state = 'done' WHERE id = 'd'").await;

    assert_eq!(settle(&relay, claims.into_iter().map(sent)).await, [Applied; 5]);

    poller.commit().await;
    late.commit().await;
    assert_eq!(send(&relay, 9).await, "0");
    assert_eq!(states(&site).await, ["done"; 9]);
}
