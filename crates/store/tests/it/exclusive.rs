//! Exclusive mode, in which one relay is the leader of an outbox.

use std::time::Duration;

use consign_conformance::store::settlement::sent;
use consign_conformance::waiting::eventually;
use consign_core::event::REPEAT;
use consign_core::lease::{Claim, ClaimRequest};
use consign_core::ports::{InboxStore, OutboxStore};
use consign_core::settle::SettleBatch;
use consign_core::settle::Settled::{AlreadyApplied, Applied, Fenced};
use consign_core::time::Monotonic;
use consign_store::mapping::{Identifier, OutboxMapping};
use consign_store::retention::{AttemptLog, Keeping, OnSent};
use consign_store::{ExclusiveOutbox, Outbox, PayloadColumn, Schema};

use crate::site::{Place, Site, inbox_on, outbox_on};

on_every_server!(
    a_leader_writes_only_when_it_settles,
    the_lease_and_the_settles_go_on_while_every_handler_is_blocked,
    no_other_relay_claims_rows_until_the_leader_has_left,
    a_paused_leader_settles_nothing_and_its_rows_are_claimed_as_possible_duplicates,
    a_row_that_was_changed_while_it_was_held_is_not_settled,
    a_leader_without_the_order_index_claims_its_rows,
    every_spelling_of_a_table_has_the_same_lease,
    a_leader_of_format_9_hands_over_whatever_its_second_lease_row_says,
    the_order_index_gives_due_rows_of_any_size_by_sequence_without_a_write,
    later_rows_wait_for_a_locked_row,
    later_rows_wait_for_a_claim_of_another_relay,
    a_new_leader_waits_for_the_rows_that_its_predecessor_still_locks,
);
on!(postgres: the_plan_of_a_read_of_an_empty_table_still_suits_it_when_it_has_grown);

const HOUR: Duration = Duration::from_hours(1);

/// Creates an outbox with the order index, and an event for each word of `ids`.
async fn site(place: Place, ids: &str) -> Site {
    site_with_order(place, &ids.replace(' ', "")).await
}

async fn relay(site: &Site, on_sent: OnSent) -> ExclusiveOutbox {
    let keeping = Keeping { on_sent, attempts: AttemptLog::Failures, lease: HOUR };
    site.outbox_keeping(keeping).await.exclusive("ada".into(), HOUR, 2)
}

fn request(limit: u32) -> ClaimRequest {
    ClaimRequest::new(limit, 1 << 20, HOUR, uuid::Uuid::new_v4().into_bytes(), Monotonic::default())
}

async fn take(relay: &ExclusiveOutbox, limit: u32) -> Vec<Claim> {
    relay.claim(request(limit)).await.unwrap().claims
}

/// Returns the ids of the claims, with `*` marking possible duplicates.
fn names(claims: &[Claim]) -> String {
    let star =
        |claim: &Claim| if claim.event().headers.iter().any(|(name, _)| name == REPEAT) { "*" } else { "" };
    claims.iter().flat_map(|claim| [claim.event().id.as_str(), star(claim)]).collect()
}

fn all_sent(claims: Vec<Claim>) -> SettleBatch {
    SettleBatch { settlements: claims.into_iter().map(sent).collect(), repeat: false }
}

async fn rows(site: &Site) -> String {
    site.lines("SELECT CONCAT(status, attempts) FROM outbox_event ORDER BY event_id").await.join(" ")
}

async fn a_leader_writes_only_when_it_settles(place: Place) {
    for (on_sent, after) in [(OnSent::Keep, "SENT1 DEAD1 NEW0"), (OnSent::Delete, "DEAD1 NEW0")] {
        let site = site(place, "a b c").await;
        let late = site.hold("INSERT INTO outbox_event (event_id, event_type, available_at) VALUES ('0', 'T', CURRENT_TIMESTAMP(6) - INTERVAL '1' HOUR)").await;
        let owner = relay(&site, on_sent).await;
        let [a, b, c] = take_pages(&owner, 3).await.try_into().unwrap();
        assert_eq!(rows(&site).await, "NEW0 NEW0 NEW0");

        let batch =
            SettleBatch { settlements: vec![sent(a), b.dead("bad"), c.release(HOUR, "")], repeat: false };
        assert_eq!(owner.settle(&batch).await.unwrap(), [Applied; 3]);
        assert_eq!(owner.settle(&SettleBatch { repeat: true, ..batch }).await.unwrap(), [AlreadyApplied; 3]);

        assert_eq!(rows(&site).await, after);
        assert_eq!(site.lines("SELECT outcome FROM consign_attempt").await, ["dead"]);
        late.commit().await;
        eventually(HOUR / 60, || async { names(&take(&owner, 2).await) == "0" }).await;
    }
}

async fn the_lease_and_the_settles_go_on_while_every_handler_is_blocked(place: Place) {
    let site = site(place, "a b").await;
    let (_proxy, open) = site.behind_proxy().await;
    let database = open(2);
    let inbox = inbox_on(database.clone());
    let _blocked = [inbox.begin().await.unwrap(), inbox.begin().await.unwrap()];
    let leader = outbox_on(database).exclusive("ada".into(), HOUR, 2);

    let claims = take(&leader, 2).await;
    leader.hold().await.unwrap();

    assert_eq!(leader.settle(&all_sent(claims)).await.unwrap(), [Applied; 2]);
    assert_eq!(leader.release().await, Ok(()));
}

/// On MySQL, the lease needs no transaction, and has the permits of polls.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_lease_is_renewed_while_background_work_uses_all_of_its_connections() {
    const SLEEPING: &str =
        "FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'";
    let site = site(Place::Postgres, "a").await;
    let (_proxy, open) = site.behind_proxy().await;
    let database = open(1);
    let leader = outbox_on(database.clone()).exclusive("ada".into(), HOUR, 2);
    assert_eq!(names(&take(&leader, 1).await), "a");

    let slow_work = database.run("SET LOCAL statement_timeout = 0; SELECT pg_sleep(3600)");
    let renewal = async {
        eventually(HOUR / 60, || async { site.lines(&format!("SELECT state {SLEEPING}")).await.len() == 1 })
            .await;
        leader.hold().await.unwrap();
        site.lines(&format!("SELECT pg_cancel_backend(pid)::text {SLEEPING}")).await
    };
    let (slow_result, _) = tokio::join!(slow_work, renewal);

    // The work was cancelled after the renewal, and did not time out before it.
    assert!(slow_result.unwrap_err().to_string().contains("57014"));
}

async fn no_other_relay_claims_rows_until_the_leader_has_left(place: Place) {
    let site = site(place, "a b c").await;
    let owner = relay(&site, OnSent::Keep).await;
    let next = relay(&site, OnSent::Keep).await;
    let competing = site.outbox().await;
    let held = all_sent(take(&owner, 1).await);

    let (left, ()) = tokio::join!(owner.release(), async {
        assert_eq!(names(&take(&next, 9).await) + &names(&take(&owner, 9).await), "");
        let error = competing.claim(request(9)).await.unwrap_err();
        assert!(error.to_string().contains("ada is the leader of outbox_event"), "{error}");
        assert_eq!(owner.settle(&held).await.unwrap(), [Applied]);
    });

    assert_eq!((left, competing.owner().await), (Ok(()), Ok(None)));
    assert_eq!(names(&take(&next, 9).await), "bc");
    assert_eq!(rows(&site).await, "SENT1 NEW0 NEW0");
}

async fn a_paused_leader_settles_nothing_and_its_rows_are_claimed_as_possible_duplicates(place: Place) {
    let site = site(place, "a b c d").await;
    let paused = relay(&site, OnSent::Keep).await;
    let next = relay(&site, OnSent::Keep).await;
    let [a, b] = take(&paused, 2).await.try_into().unwrap();
    site.run("UPDATE consign_partition SET lease_until = CURRENT_TIMESTAMP(6)").await;

    assert_eq!(names(&take_pages(&next, 4).await), "a*b*c*d*");

    for settlement in [sent(a), b.dead("late")] {
        let batch = SettleBatch { settlements: vec![settlement], repeat: false };
        assert_eq!(paused.settle(&batch).await.unwrap(), [Fenced]);
    }
    assert_eq!(rows(&site).await, "SENDING1 SENDING1 NEW0 NEW0");
    paused.hold().await.unwrap();
    assert_eq!(names(&take(&paused, 4).await), "");
}

async fn a_leader_without_the_order_index_claims_its_rows(place: Place) {
    let site = Site::migrated(place).await;
    site.insert_all(&["a", "b", "c"]).await;
    let owner = relay(&site, OnSent::Keep).await;
    let lock = site.hold("UPDATE outbox_event SET last_error = 'edited' WHERE event_id = 'b'").await;

    let held = all_sent(take(&owner, 9).await);

    assert_eq!(rows(&site).await, "SENDING1 NEW0 SENDING1");
    assert_eq!(owner.settle(&held).await.unwrap(), [Applied; 2]);
    lock.release().await;
    eventually(HOUR / 60, || async { names(&take(&owner, 9).await) == "b" }).await;
}

async fn a_row_that_was_changed_while_it_was_held_is_not_settled(place: Place) {
    let site = site(place, "a b c d e f g h i j k").await;
    site.update("destination = 'x', route_key = 'y' WHERE event_id = 'h'").await;
    site.run("ALTER TABLE outbox_event ADD note INT").await;
    let owner = relay(&site, OnSent::Delete).await;
    let held = all_sent(take(&owner, 11).await);
    for (id, change) in [
        ("a", "status = 'DISCARDED'"),
        ("b", "payload = '[2]'"),
        ("c", "available_at = CURRENT_TIMESTAMP(6)"),
        ("d", "route_key = 'k'"),
        ("e", "aggregate_id = '43'"),
        ("f", "aggregate_type = 'order'"),
        ("g", "aggregate_version = 2"),
        ("h", "destination = 'y', route_key = 'x'"),
        ("i", "business_key = ''"),
        ("j", "created_at = CURRENT_TIMESTAMP(6)"),
        // A column of the application is not part of the message.
        ("k", "note = 1"),
    ] {
        site.update(&format!("{change} WHERE event_id = '{id}'")).await;
    }

    assert_eq!(owner.settle(&held).await.unwrap(), [&[Fenced; 10][..], &[Applied]].concat());

    assert_eq!(rows(&site).await, format!("DISCARDED0{}", " NEW0".repeat(9)));
}

/// Returns a relay whose config qualifies the table with its database or schema, and the qualified name.
async fn qualified(site: &Site) -> (ExclusiveOutbox, String) {
    let name =
        format!("{}.outbox_event", if let Site::Server(bench) = site { &bench.name } else { "public" });
    let mapping = OutboxMapping::new(Identifier::table(&name).unwrap());
    (Outbox::new(site.database().await, mapping, "bob").exclusive("bob".into(), HOUR, 2), name)
}

async fn every_spelling_of_a_table_has_the_same_lease(place: Place) {
    let site = site(place, "a b").await;
    let (owner, _) = qualified(&site).await;
    let next = relay(&site, OnSent::Keep).await;
    let held = all_sent(take(&owner, 1).await);

    assert_eq!(names(&take(&next, 9).await), "");

    assert_eq!(owner.settle(&held).await.unwrap(), [Applied]);
    owner.release().await.unwrap();
    assert_eq!(names(&take(&next, 9).await), "b");
    assert_eq!(names(&take(&owner, 9).await), "");
}

/// A leader of data format 9 writes its lease under the server's name for the table, and then under its config's.
async fn a_leader_of_format_9_hands_over_whatever_its_second_lease_row_says(place: Place) {
    const LIVE: &str = "SELECT CONCAT_WS('|', outbox, relay) FROM consign_partition
                        WHERE lease_until > CURRENT_TIMESTAMP(6) ORDER BY relay";
    for (ending, has_crashed) in [("token = NULL, relay = NULL", false), ("token = token", true)] {
        let site = site(place, "a").await;
        let (owner, name) = qualified(&site).await;
        for outbox in ["outbox_event", &name] {
            let lease = "'old', 't', CURRENT_TIMESTAMP(6) + INTERVAL '1' HOUR";
            site.run(&format!("INSERT INTO consign_partition VALUES ('{outbox}', 0, 0, {lease})")).await;
        }
        assert_eq!(names(&take(&owner, 9).await), "");

        site.run(&format!(
            "UPDATE consign_partition SET lease_until = CURRENT_TIMESTAMP(6), {ending} WHERE outbox = 'outbox_event'"
        ))
        .await;
        let claims = take(&owner, 9).await;

        assert_eq!(names(&claims), if has_crashed { "a*" } else { "a" });
        assert_eq!(site.lines(LIVE).await, ["outbox_event|bob".to_owned(), format!("{name}|old")]);
        assert_eq!(owner.settle(&all_sent(claims)).await.unwrap(), [Applied]);
    }
}

/// Creates an outbox with the order index. One statement inserts an event for each letter of `ids`.
pub async fn site_with_order(place: Place, ids: &str) -> Site {
    let site = Site::migrated(place).await;
    Schema::new(site.database().await)
        .with_outbox(OutboxMapping::default(), PayloadColumn::Json)
        .with_exclusive()
        .apply()
        .await
        .unwrap();
    let rows: Vec<String> = ids.chars().map(|id| format!("('{id}', 'T', '1')")).collect();
    site.run(&format!("INSERT INTO outbox_event (event_id, event_type, payload) VALUES {}", rows.join(", ")))
        .await;
    site
}

/// Claims pages of two rows until the leader has handed out `count` rows.
async fn take_pages(leader: &ExclusiveOutbox, count: usize) -> Vec<Claim> {
    let claims = tokio::sync::Mutex::new(Vec::new());
    let has_all = || async {
        let mut claims = claims.lock().await;
        claims.extend(take(leader, 2).await);
        claims.len() >= count
    };
    eventually(HOUR / 60, has_all).await;
    claims.into_inner()
}

async fn the_order_index_gives_due_rows_of_any_size_by_sequence_without_a_write(place: Place) {
    for (on_sent, after) in [(OnSent::Keep, "SENT1 SENT1 NEW0 SENT1 SENT1"), (OnSent::Delete, "NEW0")] {
        let site = site_with_order(place, "edcba").await;
        let large = format!("payload = '\"{}\"'", "x".repeat(9000));
        for (id, change) in
            [("a", "available_at = '2020-01-01'"), ("c", "available_at = '2037-01-01'"), ("d", &large)]
        {
            site.run(&format!("UPDATE outbox_event SET {change} WHERE event_id = '{id}'")).await;
        }
        let leader = relay(&site, on_sent).await;

        let claims = take_pages(&leader, 4).await;

        assert_eq!(names(&claims), "edba");
        assert_eq!(claims[1].event().payload.as_ref().unwrap().len(), 9002);
        assert_eq!(rows(&site).await, "NEW0 NEW0 NEW0 NEW0 NEW0");
        assert_eq!(leader.settle(&all_sent(claims)).await.unwrap(), [Applied; 4]);
        assert_eq!(rows(&site).await, after);
    }
}

/// The leader's read keeps its plan until the next ANALYZE, and almost any index suits an empty table.
async fn the_plan_of_a_read_of_an_empty_table_still_suits_it_when_it_has_grown(place: Place) {
    const SCHEDULED: i64 = 20_000;
    const SESSIONS: &str = "SELECT COUNT(*) FROM pg_stat_activity
        WHERE datname = current_database() AND application_name = 'consign'";
    const ROWS_READ: &str = "SELECT CAST(SUM(idx_tup_read) AS BIGINT) FROM pg_stat_user_indexes
        WHERE relname = 'outbox_event'";
    let site = site_with_order(place, "a").await;
    site.run(
        "ALTER TABLE outbox_event SET (autovacuum_enabled = off);
         CREATE INDEX ON outbox_event (aggregate_id, status, sequence);
         ANALYZE outbox_event",
    )
    .await;
    let database = site.database().await;
    let leader = outbox_on(database.clone()).exclusive("ada".into(), HOUR, 2);
    assert_eq!(leader.settle(&all_sent(take_pages(&leader, 1).await)).await.unwrap(), [Applied]);

    site.run(&format!(
        "INSERT INTO outbox_event (event_id, event_type, payload, available_at)
         SELECT n, 'T', '1', '2037-01-01' FROM generate_series(1, {SCHEDULED}) AS n"
    ))
    .await;
    site.insert("b").await;
    assert_eq!(names(&take_pages(&leader, 1).await), "b");

    // A session reports its counters when it ends.
    database.close().await;
    site.until(HOUR / 60, SESSIONS, 0).await;
    let rows_read = site.number(ROWS_READ).await;
    assert!((1..SCHEDULED).contains(&rows_read), "{rows_read}");
}

async fn later_rows_wait_for_a_locked_row(place: Place) {
    let site = site_with_order(place, "cba").await;
    let application = site.hold("UPDATE outbox_event SET payload = '2' WHERE event_id = 'b'").await;
    let leader = relay(&site, OnSent::Keep).await;

    assert_eq!(names(&take(&leader, 9).await), "c");

    application.commit().await;
    assert_eq!(names(&take_pages(&leader, 2).await), "ba");
}

async fn later_rows_wait_for_a_claim_of_another_relay(place: Place) {
    let site = site_with_order(place, "abc").await;
    let competing = site.outbox().await;
    let [claim] = competing.claim(request(1)).await.unwrap().claims.try_into().unwrap();
    let leader = relay(&site, OnSent::Keep).await;

    assert_eq!(names(&take(&leader, 9).await), "");

    let release = SettleBatch { settlements: vec![claim.release(Duration::ZERO, "")], repeat: false };
    assert_eq!(competing.settle(&release).await.unwrap(), [Applied]);
    assert_eq!(names(&take_pages(&leader, 3).await), "a*bc");
}

async fn a_new_leader_waits_for_the_rows_that_its_predecessor_still_locks(place: Place) {
    let site = site(place, "a b c").await;
    let paused = relay(&site, OnSent::Keep).await;
    let next = relay(&site, OnSent::Keep).await;
    assert_eq!(names(&take(&paused, 2).await), "ab");
    site.run("UPDATE consign_partition SET lease_until = CURRENT_TIMESTAMP(6)").await;
    let settling = site.hold("UPDATE outbox_event SET status = 'SENT' WHERE event_id = 'a'").await;

    assert_eq!(names(&take(&next, 2).await), "");

    settling.release().await;
    assert_eq!(names(&take_pages(&next, 3).await), "a*b*c*");
}
