//! Tests for how a DEAD row affects the later rows of its aggregate.

use std::collections::BTreeSet;
use std::time::Instant;

use consign_core::relay::DeadHead;

use super::{OrderedFixture, OrderedRow, rows, send_all, with_rows};
use crate::store::request::{claim, ids, settle};
use crate::waiting::millis_since;

pub async fn a_dead_row_blocks_its_aggregate_and_no_other<F: OrderedFixture>(kind: F::Kind) {
    let (fixture, store) =
        with_rows::<F>(kind, DeadHead::Block, &[OrderedRow::new("dead", "1").status("DEAD")]).await;
    fixture.append(&rows("1", 0..2)).await;
    fixture.append(&rows("2", 0..2)).await;
    let began = Instant::now();

    let claimed = claim(&store, 10).await;

    assert_eq!(ids(&claimed), ["2-0000", "2-0001"]);
    for row in ["1-0000", "1-0001"] {
        let due = fixture.due_in_millis(row).await;
        let expected = if fixture.wakes_followers() {
            3_000_000..4_100_000
        } else {
            20_000 - millis_since(began)..40_000
        };
        assert!(expected.contains(&due), "{row} is due again in {due} ms");
    }
}

pub async fn a_dead_row_is_skipped_where_the_policy_says_so<F: OrderedFixture>(kind: F::Kind) {
    let (fixture, store) =
        with_rows::<F>(kind, DeadHead::Skip, &[OrderedRow::new("dead", "1").status("DEAD")]).await;
    fixture.append(&rows("1", 0..2)).await;

    assert_eq!(ids(&claim(&store, 10).await), ["1-0000", "1-0001"]);
}

/// Requeueing the first of two DEAD rows unblocks the rows up to the second one.
pub async fn a_requeued_row_goes_before_those_it_blocked<F: OrderedFixture>(kind: F::Kind) {
    let (fixture, store) = with_rows::<F>(kind, DeadHead::Block, &rows("1", 0..4)).await;
    for id in ["1-0000", "1-0002"] {
        fixture.set_status(id, "DEAD").await;
    }
    assert!(ids(&claim(&store, 10).await).is_empty());
    for id in ["1-0001", "1-0003"] {
        fixture.set_due(id, -1000).await;
    }

    fixture.set_status("1-0000", "NEW").await;

    let claimed = claim(&store, 10).await;
    assert_eq!(ids(&claimed), ["1-0000", "1-0001"]);
    send_all(&store, claimed).await;
    assert!(ids(&claim(&store, 10).await).is_empty(), "the second DEAD row must still block");
}

pub async fn a_discarded_row_blocks_nothing<F: OrderedFixture>(kind: F::Kind) {
    let (fixture, store) =
        with_rows::<F>(kind, DeadHead::Block, &[OrderedRow::new("aside", "1").status("DISCARDED")]).await;
    fixture.append(&rows("1", 0..1)).await;

    assert_eq!(ids(&claim(&store, 10).await), ["1-0000"]);
}

/// A malformed row blocks its aggregate like a DEAD row.
pub async fn a_malformed_row_releases_the_later_rows_of_its_aggregate<F: OrderedFixture>(kind: F::Kind) {
    let (fixture, store) = with_malformed::<F>(kind, DeadHead::Block).await;
    let began = Instant::now();

    let claimed = claim(&store, 10).await;

    let mut taken = ids(&claimed);
    taken.sort_unstable();
    assert_eq!(taken, ["1-0000", "2-0000"]);
    assert_eq!(claimed.to_settle.len(), 2);
    settle(&store, claimed.to_settle).await;
    assert_eq!(fixture.status("bad").await, "DEAD");
    assert_eq!(fixture.status("1-0001").await, "NEW");
    assert!(fixture.due_in_millis("1-0001").await > 20_000 - millis_since(began));
}

pub async fn a_malformed_row_is_skipped_where_the_policy_says_so<F: OrderedFixture>(kind: F::Kind) {
    let (_fixture, store) = with_malformed::<F>(kind, DeadHead::Skip).await;

    let claimed = claim(&store, 10).await;

    let mut taken = ids(&claimed);
    taken.sort_unstable();
    assert_eq!(taken, ["1-0000", "1-0001", "2-0000"]);
    assert_eq!(claimed.to_settle.len(), 1);
}

async fn with_malformed<F: OrderedFixture>(kind: F::Kind, dead: DeadHead) -> (F, F::Store) {
    let (fixture, store) = with_rows::<F>(kind, dead, &rows("1", 0..1)).await;
    fixture.append(&[OrderedRow { attempts: -5, ..OrderedRow::new("bad", "1") }]).await;
    fixture.append(&rows("1", 1..2)).await;
    fixture.append(&rows("2", 0..1)).await;
    (fixture, store)
}

/// 1,000 healthy aggregates must be claimed within a few claims, although 1,200 blocked rows are due earlier.
/// A claim that finds only blocked rows reports how many it postponed, so that the relay claims again
/// immediately.
pub async fn healthy_aggregates_behind_a_blocked_one_are_claimed<F: OrderedFixture>(kind: F::Kind) {
    let (fixture, store) =
        with_rows::<F>(kind, DeadHead::Block, &[OrderedRow::new("dead", "1").status("DEAD")]).await;
    let blocked: Vec<_> = rows("1", 0..1_200).into_iter().map(|row| row.due_in_millis(-60_000)).collect();
    fixture.append(&blocked).await;
    let healthy: Vec<_> = (0..1000)
        .map(|number| OrderedRow::new(format!("h-{number:04}"), (number + 10).to_string()))
        .collect();
    fixture.append(&healthy).await;

    let mut claimed = BTreeSet::new();
    for _ in 0..7 {
        let one = claim(&store, 500).await;
        assert!(!one.claims.is_empty() || claimed.len() == 1000 || (one.more && one.deferred > 500));
        claimed.extend(ids(&one).into_iter().map(str::to_owned));
    }

    assert_eq!(claimed.len(), 1000);
    assert!(claimed.iter().all(|id| id.starts_with("h-")));
}
