//! Concurrent claims, settles and consumers, and cancelled calls.

use std::time::Duration;

use consign_conformance::proxy::{Direction, Flow};
use consign_conformance::waiting::eventually;
use consign_core::operation::Operation;
use consign_core::ports::{CommitError, InboxStore, InboxTransaction, Mark, OutboxStore, StoreError};
use consign_core::settle::{SettleBatch, Settled};
use consign_core::value::Value;
use consign_store::mapping::MarkerMapping;
use futures_util::future::join_all;

use crate::bookmark::with_backlog;
use crate::deliveries::mark;
use crate::mysql::server::{claim, dead, ids, released, request, settle};
use crate::operation::{award, of_event};
use crate::site::{POINTS_ACCOUNT, Place, Site, in_parallel, inbox_on, outbox_on};

on_every_server!(
    eight_claimers_take_two_hundred_rows_once,
    every_worker_gets_its_share_in_one_round,
    shuffled_settles_of_eight_relays_never_deadlock,
    fresh_markers_of_sixteen_consumers_never_deadlock,
    a_lock_wait_timeout_prevents_a_partial_commit,
    cancelled_calls_leave_no_transaction_open,
    settles_do_not_starve_behind_claims,
    claimers_settlers_and_producers_never_fail_each_other,
);

/// `dotnetcore/CAP#1257`: instances that start together must not take the same rows.
async fn eight_claimers_take_two_hundred_rows_once(place: Place) {
    let (site, outbox) = with_backlog(place, 200).await;
    let claimers = join_all((0..8).map(|_| site.outbox())).await.into_iter().map(|outbox| async move {
        let mut taken = Vec::new();
        loop {
            let claimed = outbox.claim(request(7)).await.expect("a claim never fails");
            if claimed.claims.is_empty() && !claimed.more {
                return taken;
            }
            taken.extend(ids(&claimed).into_iter().map(str::to_owned));
        }
    });
    let mut taken = in_parallel(claimers).await.concat();

    taken.sort_unstable();
    let claimed_once = taken.windows(2).all(|pair| pair[0] != pair[1]);
    assert!(claimed_once, "a row was claimed twice");
    // A claimer that found only locked rows stopped early, so claim the rest.
    let left = claim(&outbox, 200).await.claims.len();
    assert_eq!(taken.len() + left, 200);
    assert!(taken.len() > 100, "the claimers took only {}", taken.len());
}

/// `cockroachdb/cockroach#121917`: sorting after locking locks more rows than the query returns.
async fn every_worker_gets_its_share_in_one_round(place: Place) {
    let (site, outbox) = with_backlog(place, 40).await;
    let statements = outbox.statements(&MarkerMapping::default(), &[]).await.unwrap();
    let select = statements["claim_select"].sql.replace("$1", "?").replace('?', "10");
    let mut open = Vec::new();
    for _ in 0..4 {
        let mut tx = site.begin_at("READ COMMITTED").await;

        assert_eq!(tx.count(&select).await, 10);
        open.push(tx);
    }
}

/// `cenkalti/dalga#25`: rows locked in different orders.
async fn shuffled_settles_of_eight_relays_never_deadlock(place: Place) {
    let (site, _) = with_backlog(place, 320).await;
    let relays = join_all((0..8).map(|_| site.outbox())).await.into_iter().enumerate().map(
        |(relay, outbox)| async move {
            let mut settled = 0;
            for round in 0..6 {
                let claims = outbox.claim(request(40)).await.expect("a claim never fails").claims;
                let mut settlements =
                    if (round + relay) % 2 == 0 { dead(claims, "over") } else { released(claims) };
                let length = settlements.len().max(1);
                settlements.rotate_left((relay * 7 + round * 3) % length);
                let batch = SettleBatch { settlements, repeat: false };
                let answers = outbox.settle(&batch).await.expect("a settle never deadlocks");
                assert!(answers.iter().all(|answer| *answer == Settled::Applied));
                settled += answers.len();
            }
            settled
        },
    );
    let settled: usize = in_parallel(relays).await.iter().sum();

    assert!(settled >= 320, "only {settled} rows were settled");
    assert_eq!(site.number("SELECT COUNT(*) FROM outbox_event WHERE status = 'SENDING'").await, 0);
}

fn operation(key: &str) -> Operation {
    of_event("event", award(key))
}

/// `TencentBlueKing/bk-ci#11779`: gap locks of locking reads and upserts on an empty table.
async fn fresh_markers_of_sixteen_consumers_never_deadlock(place: Place) {
    let site = Site::contract(place).await;
    site.run(POINTS_ACCOUNT).await;
    for user in 0..16 {
        site.run(&format!("INSERT INTO points_account VALUES ({user}, 0)")).await;
    }
    let (_proxy, open) = site.behind_proxy().await;
    let inbox = inbox_on(open(16));
    let consumers = (0..16_i128).map(|consumer| {
        let inbox = inbox.clone();
        async move {
            for number in 0..40 {
                let mut tx = inbox.begin().await.expect("a transaction");
                let key = format!("order:{}", number * 16 + consumer);
                assert_eq!(tx.mark(&operation(&key)).await, Ok(Mark::Inserted));
                let add = "UPDATE points_account SET points = points + 1 WHERE user_id = ?";
                assert_eq!(tx.execute(add, &[Value::Integer(consumer)]).await, Ok(1));
                tx.commit().await.expect("the commit succeeds");
            }
        }
    });
    in_parallel(consumers).await;

    assert_eq!(site.number("SELECT SUM(points) FROM points_account").await, 640);
    assert_eq!(site.number("SELECT COUNT(*) FROM consumed_operation").await, 640);
}

/// `zodb/relstorage#313`: a lock wait timeout rolls back only one statement, so earlier ones could still
/// commit.
async fn a_lock_wait_timeout_prevents_a_partial_commit(place: Place) {
    let site = Site::contract(place).await;
    site.run(POINTS_ACCOUNT).await;
    site.run("INSERT INTO points_account VALUES (1, 0), (2, 0)").await;
    let inbox = site.inbox().await;
    let holder = site.hold("UPDATE points_account SET points = points WHERE user_id = 2").await;
    let mut tx = inbox.begin().await.expect("a transaction");
    assert_eq!(tx.mark(&operation("order:1")).await, Ok(Mark::Inserted));
    let add = "UPDATE points_account SET points = points + 1 WHERE user_id = ?";
    assert_eq!(tx.execute(add, &[Value::Integer(1)]).await, Ok(1));

    let waited = tx.execute(add, &[Value::Integer(2)]).await;
    let committed = tx.commit().await;

    assert!(matches!(waited, Err(StoreError::Contended(_))), "{waited:?}");
    assert!(matches!(committed, Err(CommitError::RolledBack(StoreError::Contended(_)))), "{committed:?}");
    assert_eq!(site.number("SELECT SUM(points) FROM points_account").await, 0);
    assert_eq!(site.number("SELECT COUNT(*) FROM consumed_operation").await, 0);
    holder.release().await;
    assert_eq!(mark(&inbox, &operation("order:1")).await, Ok(Mark::Inserted));
}

/// `transact-rs/sqlx#4385`: a cancelled BEGIN leaves its transaction open on a pooled connection, and the next
/// user's writes are lost in it.
async fn cancelled_calls_leave_no_transaction_open(place: Place) {
    let (site, _) = with_backlog(place, 60).await;
    let (proxy, open) = site.behind_proxy().await;
    let database = open(1);
    let outbox = outbox_on(database.clone());
    let inbox = inbox_on(database);
    outbox.claim(request(0)).await.expect("the claim succeeds");
    proxy.set(Direction::ToClient, Flow::Delay(Duration::from_millis(3)));
    let mut cut_short = 0;
    for round in 0..150_u64 {
        let patience = Duration::from_micros(round * 200);
        cut_short += i32::from(tokio::time::timeout(patience, outbox.claim(request(1))).await.is_err());
        let work = async {
            let mut tx = inbox.begin().await?;
            tx.mark(&operation(&format!("order:{round}"))).await?;
            tx.execute("UPDATE outbox_event SET aggregate_id = 1 WHERE event_id = 'e00000'", &[]).await?;
            tx.commit().await.map_err(|error| match error {
                CommitError::RolledBack(error) | CommitError::Unknown(error) => error,
            })
        };
        let done = tokio::time::timeout(patience, work).await;
        cut_short += i32::from(done.is_err());
    }
    proxy.heal();

    assert!(cut_short > 50, "only {cut_short} calls were cancelled");
    eventually(Duration::from_secs(30), || async { site.open_transactions().await == 0 }).await;
    // On a busy machine, reconnecting can take longer than one call's timeout.
    eventually(Duration::from_secs(30), || async { inbox.begin().await.is_ok() }).await;
    assert_eq!(mark(&inbox, &operation("afterwards")).await, Ok(Mark::Inserted));
    let seen = "SELECT COUNT(*) FROM consumed_operation WHERE business_key = 'afterwards'";
    assert_eq!(site.number(seen).await, 1);
    let half = "SELECT COUNT(*) FROM outbox_event WHERE (status = 'SENDING') <> (lease_token IS NOT NULL)";
    assert_eq!(site.number(half).await, 0);
}

/// Claims that wait for a metadata lock must not use up the connections that settles need.
async fn settles_do_not_starve_behind_claims(place: Place) {
    let site = Site::contract(place).await;
    site.insert("a").await;
    let outbox = site.outbox().await;
    let claims = outbox.claim(request(1)).await.expect("the claim succeeds").claims;
    let hanging = (0..20)
        .map(|_| {
            let outbox = outbox.clone();
            tokio::spawn(async move { outbox.claim(request(1)).await })
        })
        .collect::<Vec<_>>();

    let batch = SettleBatch { settlements: released(claims), repeat: false };
    let settled = outbox.settle(&batch).await;

    assert_eq!(settled, Ok(vec![Settled::Applied]));
    for claim in hanging {
        claim.await.expect("no claim panics").expect("a claim waits for its connection");
    }
}

/// `TencentBlueKing/bk-ci#11779`, `cenkalti/dalga#25`: locking rows in different orders deadlocks. Shuffled
/// settles must still lock in key order. A call that loses a race reports contention and succeeds later.
async fn claimers_settlers_and_producers_never_fail_each_other(place: Place) {
    const ROWS: usize = 600;
    let (site, outbox) = with_backlog(place, ROWS).await;
    let workers = (0..8).map(|_| {
        let outbox = outbox.clone();
        async move {
            let mut settled = 0;
            loop {
                let claimed = match outbox.claim(request(60)).await {
                    Ok(claimed) => claimed,
                    Err(StoreError::Contended(_)) => continue,
                    Err(error) => panic!("{error}"),
                };
                if claimed.claims.is_empty() {
                    return settled;
                }
                let mut settlements = dead(claimed.claims, "test");
                settlements.reverse();
                let batch = SettleBatch { settlements, repeat: false };
                loop {
                    match outbox.settle(&batch).await {
                        Ok(answers) => {
                            assert!(answers.iter().all(|answer| *answer == Settled::Applied));
                            settled += answers.len();
                            break;
                        }
                        Err(StoreError::Contended(_)) => {}
                        Err(error) => panic!("{error}"),
                    }
                }
            }
        }
    });
    let producer = async {
        for number in 0..200 {
            site.insert(&format!("late-{number}")).await;
        }
    };

    let (settled, ()) = tokio::join!(in_parallel(workers), producer);
    let settled: usize = settled.iter().sum();

    // Claim the rows that were inserted after the last worker stopped.
    let rest = claim(&outbox, 500).await;
    let late = ids(&rest).len();
    let _ = settle(&outbox, released(rest.claims)).await;
    assert_eq!(settled + late, ROWS + 200);
    let dead = site.number("SELECT COUNT(*) FROM outbox_event WHERE status = 'DEAD'").await;
    assert_eq!(usize::try_from(dead).expect("a count"), settled);
}
