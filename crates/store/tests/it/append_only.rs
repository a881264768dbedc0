//! The append-only outbox, whose table has no status.

mod obstacles;

use std::time::{Duration, Instant};

use consign_conformance::store::settlement::sent;
use consign_core::event::{Event, REPEAT};
use consign_core::lease::{Claim, ClaimRequest};
use consign_core::settle::Settled::{Applied, Fenced};
use consign_core::settle::{SettleBatch, Settled, Settlement};
use consign_core::time::Monotonic;
use consign_store::mapping::{Identifier, OutboxMapping};
use consign_store::record::Audit;
use consign_store::{ExistingRows, PayloadColumn, Schema, SourceOutbox, SourceTable};
use sqlx::{AssertSqlSafe, raw_sql};

use crate::site::{NUMBERS, Place, Site};

on_every_server!(
    an_event_is_the_same_from_every_kind_of_table_and_from_the_retry_table,
    existing_rows_wait_for_a_choice_and_unfit_tables_are_explained,
    only_committed_rows_are_published_however_late_they_commit,
    a_deposed_leader_settles_nothing_and_its_locks_block_nothing,
    a_kill_after_a_receipt_repeats_nothing_and_a_reused_key_loses_nothing,
    after_two_crashes_in_a_row_every_row_is_claimed_in_the_retry_table,
    rows_that_cannot_be_read_or_moved_are_passed_by_and_tried_again,
    large_rows_and_the_retry_table_get_their_turns_within_the_byte_limit,
    changed_columns_and_a_restored_table_are_picked_up,
);

const HOUR: Duration = Duration::from_hours(1);
const PATIENCE: Duration = Duration::from_mins(2);
const UUID: &str = "0198c0de-0000-7000-8000-00000000002a";
const COLUMNS: &str = "aggregatetype VARCHAR(255), aggregateid VARCHAR(255), type VARCHAR(255)";

/// Creates consign's tables, and `outboxevent` with text for ids and payloads.
async fn site(place: Place) -> Site {
    let site = Site::empty(place).await;
    let schema =
        Schema::new(site.database().await).with_outbox(OutboxMapping::default(), PayloadColumn::Json);
    schema.with_append_only().apply().await.unwrap();
    site.run(&format!("CREATE TABLE outboxevent (id VARCHAR(36) PRIMARY KEY, {COLUMNS}, payload TEXT)"))
        .await;
    site
}

fn table(name: &str) -> SourceTable {
    SourceTable::new(Identifier::table(name).unwrap())
}

async fn relay_of(site: &Site, table: SourceTable) -> SourceOutbox {
    let relay = site.outbox().await.with_payload_max(20_000).append_only(table, "ada".into(), HOUR, 2);
    relay.check().await.unwrap();
    relay
}

async fn relay(site: &Site) -> SourceOutbox {
    relay_of(site, table("outboxevent")).await
}

fn insert(ids: &str) -> String {
    let rows: Vec<_> = ids.split(' ').map(|id| format!("('{id}', 'T', '{{}}')")).collect();
    format!("INSERT INTO outboxevent (id, type, payload) VALUES {}", rows.join(", "))
}

pub fn request(limit: u32) -> ClaimRequest {
    ClaimRequest::new(limit, 25_000, HOUR, uuid::Uuid::new_v4().into_bytes(), Monotonic::default())
}

/// Claims until there are events, as the relay engine does.
pub async fn take(relay: &SourceOutbox, limit: u32) -> Vec<Claim> {
    let began = Instant::now();
    loop {
        match relay.claim(request(limit)).await {
            Ok(claimed) if !claimed.claims.is_empty() => return claimed.claims,
            other => assert!(began.elapsed() < PATIENCE, "no event arrived: {other:?}"),
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

pub async fn settle(relay: &SourceOutbox, settlements: impl IntoIterator<Item = Settlement>) -> Vec<Settled> {
    relay
        .settle(&SettleBatch { settlements: settlements.into_iter().collect(), repeat: false })
        .await
        .unwrap()
}

/// Returns the ids of the claims, with `*` marking possible duplicates.
pub fn names(claims: &[Claim]) -> String {
    let star = |event: &Event| if event.headers.iter().any(|(name, _)| name == REPEAT) { "*" } else { "" };
    claims.iter().flat_map(|claim| [claim.event().id.as_str(), star(claim.event())]).collect()
}

/// Settles the next events as sent, and returns their names.
pub async fn send(relay: &SourceOutbox, limit: u32) -> String {
    let claims = take(relay, limit).await;
    let names = names(&claims);
    let applied = vec![Applied; claims.len()];
    assert_eq!(settle(relay, claims.into_iter().map(sent)).await, applied);
    names
}

async fn left(site: &Site) -> String {
    site.lines("SELECT CONCAT(id, '') FROM outboxevent ORDER BY id").await.concat()
}

pub async fn end_lease(site: &Site) {
    site.run("UPDATE consign_partition SET lease_until = '2020-01-01'").await;
}

async fn an_event_is_the_same_from_every_kind_of_table_and_from_the_retry_table(place: Place) {
    let site = site(place).await;
    let long = "x".repeat(255);
    let text = format!("'{UUID}'");
    let binary = format!("X'{}'", UUID.replace('-', ""));
    let json = "'{\"a\":1}'";
    let spaced = Some(&b"{\"a\": 1}"[..]);
    let plain = Some(&b"{\"a\":1}"[..]);
    let mut cases = vec![
        ("CHAR(36)", text.as_str(), UUID, "JSON", json, if place == Place::MYSQL { spaced } else { plain }),
        ("VARCHAR(255)", "'Order 1'", "Order 1", "TEXT", "'no JSON'", Some(b"no JSON")),
        ("BIGINT", "-7", "n--7", "TEXT", "NULL", None),
    ];
    cases.push(if place == Place::POSTGRES {
        ("UUID", &text, UUID, "JSONB", json, spaced)
    } else {
        ("BINARY(16)", &binary, UUID, "BLOB", "X'00ff'", Some(b"\0\xff"))
    });
    cases.extend(match place {
        Place::POSTGRES => Some(("INT", "7", "n-7", "BYTEA", "'\\x00ff'", Some(&b"\0\xff"[..]))),
        Place::MARIADB => Some(("UUID", text.as_str(), UUID, "LONGTEXT", json, plain)),
        _ => None,
    });
    for (number, (id_type, id, event_id, payload_type, payload, bytes)) in cases.into_iter().enumerate() {
        site.run(&format!(
            "DELETE FROM outbox_event; CREATE TABLE t{number} (id {id_type} PRIMARY KEY, {COLUMNS},
             payload {payload_type}, tenant INT, extra TEXT, made TIMESTAMP(6) NULL)"
        ))
        .await;
        let mut table = table(&format!("t{number}"));
        let column = |name| Identifier::column(name).unwrap();
        table.header_columns =
            ["type", "tenant", "aggregateid"].map(|name| (name.into(), column(name))).into();
        table.headers = Some(column("extra"));
        table.created_at = Some(column("made"));
        table.ids.prefix = event_id.starts_with("n-").then(|| "n-".into());
        let relay = relay_of(&site, table).await;
        let row =
            format!("({id}, '{long}', NULL, '{long}', {payload}, 5, '{{\"k\":\"v\"}}', {})", site.ago(HOUR));
        let insert = format!("INSERT INTO t{number} VALUES {row}");
        site.run(&insert).await;

        let [first] = take(&relay, 9).await.try_into().unwrap();
        let event = first.event().clone();
        assert_eq!(settle(&relay, [first.release(Duration::ZERO, "later")]).await, [Applied]);
        let [second] = take(&relay, 9).await.try_into().unwrap();

        assert_eq!((event.id.as_str(), event.payload.as_deref()), (event_id, bytes), "{id_type}");
        assert_eq!((&event.aggregate.kind, &event.aggregate.id), (&Some(long.clone()), &None));
        let mut headers: Vec<_> = second.event().headers.iter().map(|(name, text)| [name, text]).collect();
        headers.sort();
        assert_eq!(headers, [[REPEAT, "1"], ["k", "v"], ["tenant", "5"], ["type", &long]]);
        let Event { headers, created_at_micros, .. } = event.clone();
        assert_eq!(Event { headers, created_at_micros, ..second.event().clone() }, event);
        assert!(second.since_due() >= HOUR && event.headers.len() == 3, "{second:?}");
        // One batch may have rows of both tables, even with the same id.
        site.run(&insert).await;
        let [third] = take(&relay, 9).await.try_into().unwrap();
        assert!(relay.intake().is_waiting(event_id).await.unwrap());
        assert_eq!(settle(&relay, [sent(second), sent(third)]).await, [Applied; 2]);
        assert_eq!(site.number(&format!("SELECT COUNT(*) FROM t{number}")).await, 0);
        assert_eq!(site.lines("SELECT status FROM outbox_event").await, ["SENT"]);
        relay.release().await.unwrap();
        assert_eq!(relay.intake().status(9).await.unwrap().rows_met, 2);
        relay.outbox().database().close().await;
    }
}

async fn existing_rows_wait_for_a_choice_and_unfit_tables_are_explained(place: Place) {
    let site = site(place).await;
    let audit = Audit { actor: "eve".into(), detail: None };
    for (choice, deleted, published) in [(ExistingRows::Publish, 0, "abc"), (ExistingRows::Delete, 2, "c")] {
        site.run(&format!("DELETE FROM consign_intake; {}", insert("a b"))).await;
        let relay = relay(&site).await;
        assert_eq!(names(&relay.claim(request(9)).await.unwrap().claims), "");
        let status = relay.intake().status(9).await.unwrap();
        assert_eq!((status.adopted, status.waiting), (None, 2));
        let late = site.hold(&insert("c")).await;

        assert_eq!(relay.intake().adopt(choice, &audit).await, Ok(Some(deleted)));

        late.commit().await;
        assert_eq!(relay.intake().adopt(ExistingRows::Delete, &audit).await, Ok(None));
        assert_eq!(send(&relay, 9).await, published);
        relay.release().await.unwrap();
    }
    assert_eq!(site.number("SELECT COUNT(*) FROM consign_audit").await, 2);
    for (columns, problem) in [
        ("id CHAR(36) PRIMARY KEY", "has no column payload"),
        ("id CHAR(36), payload TEXT", "has no key on id"),
        ("id CHAR(36) PRIMARY KEY, payload INT", "must be JSON, text or bytes"),
        ("id INT PRIMARY KEY, payload TEXT", "id_prefix"),
    ] {
        site.run(&format!("DROP TABLE outboxevent; CREATE TABLE outboxevent ({columns}, {COLUMNS})")).await;
        let error = site.outbox().await.intake(table("outboxevent")).status(1).await.unwrap_err();
        assert!(error.to_string().contains(problem), "{error}");
    }
}

/// <https://github.com/ThreeDotsLabs/watermill/issues/311>: a late commit.
/// <https://github.com/apache/flink-cdc/issues/1239>: a rollback after XA PREPARE.
/// <https://github.com/zendesk/maxwell/pull/2254>: a compressed binary log.
async fn only_committed_rows_are_published_however_late_they_commit(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    let late = site.hold(&insert("4")).await;
    let undone = site.hold(&insert("z")).await;
    // With this many, a DELETE that may scan the table does so, and waits for the open transactions.
    site.run(&insert("5 6 7 8 9 a b c d e f g")).await;
    assert_eq!(send(&relay, 99).await, "56789abcdefg");
    undone.release().await;
    late.commit().await;
    assert_eq!(send(&relay, 9).await, "4");

    if let Site::Server(bench) = &site {
        let mut producer = bench.another_session().await;
        let xid = &bench.name;
        for (id, end) in [("1", "ROLLBACK"), ("2", "COMMIT")] {
            let compress = "SET lock_wait_timeout = 60 /*!80020 , binlog_transaction_compression = ON */";
            let prepare =
                format!("{compress}; XA START '{xid}'; {}; XA END '{xid}'; XA PREPARE '{xid}'", insert(id));
            raw_sql(AssertSqlSafe(prepare)).execute(&mut producer).await.unwrap();
            site.run(&insert("7")).await;
            let meanwhile = send(&relay, 9).await;
            raw_sql(AssertSqlSafe(format!("XA {end} '{xid}'"))).execute(&mut producer).await.unwrap();
            assert_eq!(meanwhile, "7");
        }
        assert_eq!(send(&relay, 9).await, "2");
    }
    assert_eq!((left(&site).await.as_str(), relay.intake().status(9).await.unwrap().passed_by), ("", 0));
}

async fn a_deposed_leader_settles_nothing_and_its_locks_block_nothing(place: Place) {
    let site = site(place).await;
    let old = relay(&site).await;
    let new = relay(&site).await;
    site.run(&insert("a b c d e")).await;
    let [first, second] = take(&old, 2).await.try_into().unwrap();
    assert_eq!(names(&new.claim(request(9)).await.unwrap().claims), "");
    end_lease(&site).await;

    // The first rows move to the retry table.
    let held = take(&new, 9).await;
    assert_eq!(names(&held), "c*d*e*");
    assert_eq!(settle(&old, [sent(first)]).await, [Fenced]);
    // The old leader still believes in its lease.
    let [c, d, e] = take(&old, 9).await.try_into().unwrap();
    assert_eq!(settle(&old, [second.dead("late"), sent(c), sent(e)]).await, [Fenced; 3]);
    assert_eq!(settle(&old, [d.dead("late")]).await, [Fenced]);
    assert_eq!((left(&site).await.as_str(), new.intake().status(9).await.unwrap().waiting), ("cde", 3));

    let paused = site.hold("DELETE FROM outboxevent WHERE id = 'd'").await;
    assert_eq!(settle(&new, held.into_iter().map(sent)).await, [Applied; 3]);
    assert_eq!(left(&site).await, "d");
    assert!(new.intake().passed_by(Some("d"), 1).await.unwrap()[0].reason.contains("locked"));
    paused.commit().await;
    assert_eq!(send(&new, 9).await, "a*b*");
}

async fn a_kill_after_a_receipt_repeats_nothing_and_a_reused_key_loses_nothing(place: Place) {
    let site = site(place).await;
    let mut table = table("outboxevent");
    site.run(&format!(
        "DROP TABLE outboxevent; CREATE TABLE outboxevent (id BIGINT PRIMARY KEY, {COLUMNS}, payload TEXT)"
    ))
    .await;
    table.ids.prefix = Some("n".into());
    let killed = relay_of(&site, table.clone()).await;
    let next = relay_of(&site, table).await;
    let reuse = |id| format!("DELETE FROM outboxevent WHERE id = {id}; {}", insert(id).replace("'T'", "'U'"));
    site.run(&insert("1 2 3 4")).await;

    assert_eq!(send(&killed, 3).await, "n1n2n3");

    let status = next.intake().status(9).await.unwrap();
    let receipted = if place == Place::POSTGRES { 0 } else { 3 };
    assert_eq!(
        (status.waiting, status.receipted, left(&site).await.len() as u64),
        (1, receipted, 1 + receipted)
    );
    assert!(!next.intake().is_waiting("n1").await.unwrap());
    site.run(&reuse("2")).await;
    end_lease(&site).await;
    assert_eq!(send(&next, 9).await, "n2*n4*");
    assert_eq!((left(&site).await.as_str(), next.intake().status(9).await.unwrap().receipted), ("", 0));

    site.run(&insert("5")).await;
    let [old] = take(&next, 9).await.try_into().unwrap();
    site.run(&reuse("5")).await;
    assert_eq!(settle(&next, [sent(old)]).await, [Applied]);
    let [new] = take(&next, 9).await.try_into().unwrap();
    assert_eq!(new.event().event_type, "U");
}

async fn after_two_crashes_in_a_row_every_row_is_claimed_in_the_retry_table(place: Place) {
    let site = site(place).await;
    let first = relay(&site).await;
    site.run(&insert("z")).await;
    assert_eq!(names(&take(&first, 9).await), "z");
    // New rows hide the poison row from the second leader, which moves only the first two.
    site.run(&insert("a b c")).await;
    end_lease(&site).await;
    assert_eq!(names(&take(&relay(&site).await, 9).await), "c*z*");
    site.run(&insert("d e")).await;
    end_lease(&site).await;

    let third = relay(&site).await;
    let claims = take(&third, 9).await;

    assert_eq!((claims.len(), left(&site).await.as_str()), (6, ""));
    assert_eq!(
        site.number("SELECT COUNT(*) FROM outbox_event WHERE status = 'SENDING' AND attempts = 1").await,
        6
    );
    settle(&third, claims.into_iter().map(sent)).await;
    site.run(&insert("f")).await;
    assert_eq!(send(&third, 9).await, "f");
    third.release().await.unwrap();
    site.run(&insert("g")).await;
    assert_eq!(send(&relay(&site).await, 9).await, "g");
}

async fn rows_that_cannot_be_read_or_moved_are_passed_by_and_tried_again(place: Place) {
    let site = Site::migrated(place).await;
    let mut table = table("outboxevent");
    site.schema(PayloadColumn::Json).await.with_append_only().apply().await.unwrap();
    site.run(&format!(
        "CREATE TABLE outboxevent (id VARCHAR(36) PRIMARY KEY, {COLUMNS}, payload TEXT, extra TEXT)"
    ))
    .await;
    table.headers = Identifier::column("extra").ok();
    let relay = relay_of(&site, table.clone()).await;
    let observer = site.outbox().await.intake(table);
    site.run(&format!(
        "INSERT INTO outboxevent (id, extra) SELECT CONCAT('0', number), 'x' FROM ({NUMBERS}) AS n WHERE number < 1200;
         {}; UPDATE outboxevent SET type = REPEAT('x', 99) WHERE id = 'a';
         UPDATE outboxevent SET payload = 'x' WHERE id = 'b';
         UPDATE outboxevent SET payload = REPEAT('x', 20001) WHERE id = 'e';
         INSERT INTO outbox_event (event_id, event_type, status) VALUES ('c', 'T', 'SENT')",
        insert("a b c d e")
    ))
    .await;

    let claims = take(&relay, 500).await;
    assert_eq!(names(&claims), "abcd");
    assert_eq!(settle(&relay, claims.into_iter().map(|claim| claim.dead("bad"))).await, [Applied; 4]);

    assert_eq!(site.lines("SELECT event_id FROM outbox_event WHERE status = 'DEAD'").await, ["d"]);
    assert_eq!(observer.status(9).await.unwrap().passed_by, 1204);
    for (id, reason) in
        [("07", "headers"), ("a", "widen"), ("b", "payload"), ("c", "already"), ("e", "20001 bytes")]
    {
        let found = observer.passed_by(Some(id), 9).await.unwrap();
        assert!(found.len() == 1 && found[0].reason.contains(reason), "{id}: {found:?}");
    }
    site.run(&format!("UPDATE consign_passed_by SET retry_at = '2037-01-01'; {}", insert("f"))).await;
    assert_eq!(send(&relay, 9).await, "f");
    site.run("DELETE FROM outboxevent WHERE id < 'a' OR id > 'b'; UPDATE consign_passed_by SET retry_at = '2020-01-01'").await;
    assert_eq!(send(&relay, 9).await, "a*b*");
    let began = Instant::now();
    while observer.status(9).await.unwrap().passed_by > 0 {
        assert!(relay.claim(request(9)).await.unwrap().claims.is_empty() && began.elapsed() < PATIENCE);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn large_rows_and_the_retry_table_get_their_turns_within_the_byte_limit(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    site.run(&format!("{}; UPDATE outboxevent SET payload = REPEAT('x', 10000)", insert("a b c d e"))).await;
    site.insert_all(&["1", "2", "3", "4", "5"]).await;

    let mut turns = Vec::new();
    for _ in 0..5 {
        let claims = take(&relay, 3).await;
        assert!(claims.iter().all(|claim| (claim.weight() > 10_000) == (claim.event().id.as_str() > "9")));
        turns.push(names(&claims));
        settle(&relay, claims.into_iter().map(sent)).await;
    }

    assert_eq!(turns, ["ab", "123", "cd", "45", "e"]);
    // The next pass finds a lower key, and no row that a receipt names.
    site.run(&insert("0")).await;
    assert_eq!((send(&relay, 9).await.as_str(), left(&site).await.as_str()), ("0", ""));
}

/// <https://github.com/eventuate-foundation/eventuate-cdc/issues/77>: columns change while the relay runs.
/// <https://github.com/ThreeDotsLabs/watermill/issues/576>: rows are restored with other transaction ids.
async fn changed_columns_and_a_restored_table_are_picked_up(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    let retype = |column: &str, to: &str| match place {
        Place::POSTGRES => {
            format!("ALTER TABLE outboxevent ALTER {column} TYPE {to} USING CAST({column} AS {to})")
        }
        _ => format!("ALTER TABLE outboxevent MODIFY {column} {to}"),
    };
    let restore = format!(
        "CREATE TABLE copy (note INT, payload TEXT, {COLUMNS}, id CHAR(36) PRIMARY KEY);
         INSERT INTO copy (id, type, payload) SELECT id, type, payload FROM outboxevent;
         DROP TABLE outboxevent; ALTER TABLE copy RENAME TO outboxevent"
    );
    let id_type = if place == Place::MYSQL { "CHAR(36)" } else { "UUID" };
    for change in [retype("payload", "JSON"), retype("payload", "TEXT"), restore, retype("id", id_type)] {
        site.run(&insert(UUID)).await;
        assert_eq!(send(&relay, 9).await, UUID);
        site.run(&format!("{}; {change}", insert(UUID))).await;

        let [claim] = take(&relay, 9).await.try_into().unwrap();

        let Event { event_type, payload, .. } = claim.event();
        assert_eq!((event_type.as_str(), payload.as_deref()), ("T", Some(&b"{}"[..])), "{change}");
        let batch = SettleBatch { settlements: vec![sent(claim)], repeat: false };
        // The engine repeats a settle that failed.
        let _ = relay.settle(&batch).await;
        relay.settle(&batch).await.unwrap();
        assert_eq!(left(&site).await, "", "{change}");
    }
}
