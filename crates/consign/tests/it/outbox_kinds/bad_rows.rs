//! An event that cannot be published or marked is kept, and blocks no other key.

use consign_core::outcome::Outcome;

use super::case::{Case, PAYLOAD_BYTES_MAX, events, ids};

behaviours! { on [postgres, mysql, mariadb, sqlite]:
    a_row_that_a_trigger_rejects_blocks_no_other_key for each_mode,
    an_oversized_payload_is_kept_and_never_published for each_mode,
    a_poison_event_becomes_a_dead_letter for each_mode,
}
// SQLite cannot add a constraint, and a trigger that names a missing table fails there for every row.
behaviours! { on [postgres, mysql, mariadb]:
    a_row_that_a_constraint_rejects_blocks_no_other_key for each_mode,
    a_schema_error_for_one_row_blocks_no_other_key for each_mode,
}

/// Runs a relay on three events each of the keys `a` and `b`, of which `a-2` is bad. Only that event stays pending,
/// with its successor in ordered mode.
async fn check_only_bad_row_stays(case: &Case) {
    let blocked = ids(if case.kind.is_ordered_mode() { "a-2 a-3" } else { "a-2" });
    let relay = case.start_relay().await;

    case.until_pending(&blocked).await;
    case.insert(&ids("b-4")).await;
    case.until_pending(&blocked).await;

    // An exclusive leader would not resign until its lease on a row that it cannot update has ended.
    drop(relay);
    let mut healthy = case.arrivals();
    healthy.retain(|id| id != "a-2" && !id.starts_with("other"));
    healthy.sort();
    let successor = if case.kind.is_ordered_mode() { "" } else { "a-3" };
    assert_eq!(healthy, ids(&format!("a-1 {successor} b-1 b-2 b-3 b-4")), "{}", case.table);
    assert_eq!(case.pending().await, blocked, "{}", case.table);
}

async fn check_trigger(case: &Case, action: &str) {
    case.insert(&events("a b", 1..=3)).await;
    let change = if case.kind.deletes_rows() { "DELETE" } else { "UPDATE" };
    case.site.add_trigger(&case.table, change, "OLD.event_id = 'a-2'", action).await;

    check_only_bad_row_stays(case).await;
}

async fn a_row_that_a_trigger_rejects_blocks_no_other_key(case: Case) {
    check_trigger(&case, case.site.raise()).await;
}

async fn a_schema_error_for_one_row_blocks_no_other_key(case: Case) {
    check_trigger(&case, "DELETE FROM missing").await;
}

async fn a_row_that_a_constraint_rejects_blocks_no_other_key(case: Case) {
    case.insert(&events("a b", 1..=3)).await;
    let table = &case.table;
    let constraint = if case.kind.deletes_rows() {
        format!(
            "CREATE TABLE {table}_child (parent VARCHAR(20), FOREIGN KEY (parent) REFERENCES {table} (event_id));
             INSERT INTO {table}_child VALUES ('a-2')"
        )
    } else {
        format!("ALTER TABLE {table} ADD CHECK (event_id <> 'a-2' OR sent_at IS NULL)")
    };
    case.site.run(&constraint).await;

    check_only_bad_row_stays(&case).await;
}

async fn an_oversized_payload_is_kept_and_never_published(case: Case) {
    let payload = |id: &str| "x".repeat(if id == "a-2" { PAYLOAD_BYTES_MAX } else { 1 });
    case.site.run(&case.insertion(&events("a b", 1..=3), payload)).await;

    check_only_bad_row_stays(&case).await;

    assert!(!case.arrivals().contains(&"a-2".into()), "{}", case.table);
}

async fn a_poison_event_becomes_a_dead_letter(case: Case) {
    case.record_retry_rows().await;
    case.broker
        .fail_if(|message| (message.id == "a-2").then(|| Outcome::Rejected { reason: "invalid".into() }));
    case.insert(&events("a b", 1..=3)).await;
    let dead = format!("SELECT event_id FROM {} WHERE status = 'DEAD'", case.outbox_table);
    let relay = case.start_relay().await;
    // An event is dead-lettered only if others succeed after it has failed.
    let mut version = 0;
    let is_dead = async || {
        version += 1;
        case.insert(&events("other", version..=version)).await;
        case.site.lines(&dead).await == ["a-2"]
    };
    case.until("the event is a dead letter", is_dead).await;
    relay.drain().await;
    let attempts = case.broker.failed_ids().len();

    // The next relay knows the dead letter only from the tables.
    check_only_bad_row_stays(&case).await;

    assert_eq!(
        case.broker.failed_ids().len(),
        attempts,
        "{}: the dead letter was published again",
        case.table
    );
    case.assert_retry_rows_only_for(&ids(if case.kind.is_ordered_mode() { "a-2 a-3" } else { "a-2" })).await;
}
