//! Tests ordered mode with concurrent relays.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use consign_core::ports::OutboxStore;
use consign_core::relay::DeadHead;
use tokio::sync::Barrier;
use tokio::task::JoinSet;

use super::{OrderedFixture, rows};
use crate::store::request::{claim, settle};
use crate::store::settlement::sent;
use crate::waiting::within;

const CLAIMERS: usize = 4;
const AGGREGATES: u32 = 12;
const EVENTS: u32 = 9;
const TIMEOUT: Duration = Duration::from_mins(1);

/// The current publisher and the published events of each aggregate.
#[derive(Default)]
struct Seen {
    holders: BTreeMap<String, usize>,
    published: BTreeMap<String, Vec<String>>,
}

/// Four relays claim concurrently and release some rows. An aggregate must never have two publishers.
pub async fn concurrent_relays_keep_the_order_of_every_aggregate<F: OrderedFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    for step in 0..EVENTS {
        let round: Vec<_> =
            (1..=AGGREGATES).flat_map(|aggregate| rows(&aggregate.to_string(), step..step + 1)).collect();
        fixture.append(&round).await;
    }
    let seen = Arc::new(Mutex::new(Seen::default()));
    let barrier = Arc::new(Barrier::new(CLAIMERS));
    let mut claimers = JoinSet::new();
    for me in 0..CLAIMERS {
        let store = fixture.store(DeadHead::Block).await;
        let seen = Arc::clone(&seen);
        let barrier = Arc::clone(&barrier);
        claimers.spawn(async move {
            barrier.wait().await;
            for round in me.. {
                if publish(&store, &seen, me, round).await >= (AGGREGATES * EVENTS) as usize {
                    return;
                }
                tokio::task::yield_now().await;
            }
        });
    }

    within(TIMEOUT, claimers.join_all()).await;

    let seen = seen.lock().expect("the mutex is not poisoned");
    assert_eq!(seen.published.len(), AGGREGATES as usize);
    for (aggregate, published) in &seen.published {
        let expected: Vec<String> = (0..EVENTS).map(|step| format!("{aggregate}-{step:04}")).collect();
        assert_eq!(published, &expected, "aggregate {aggregate}");
    }
}

/// Claims, publishes and settles once. Returns the total number of events that all relays have published.
async fn publish<S: OutboxStore>(store: &S, seen: &Mutex<Seen>, me: usize, round: usize) -> usize {
    let claimed = claim(store, 7).await;
    let mut chains: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for claim in claimed.claims {
        let aggregate = claim.event().aggregate.id.clone().expect("every row has an aggregate");
        chains.entry(aggregate).or_default().push(claim);
    }
    {
        let mut seen = seen.lock().expect("the mutex is not poisoned");
        for aggregate in chains.keys() {
            let other = seen.holders.insert(aggregate.clone(), me);
            assert_eq!(other, None, "aggregate {aggregate} has two publishers");
        }
    }
    tokio::task::yield_now().await;
    let mut settlements = Vec::new();
    {
        let mut seen = seen.lock().expect("the mutex is not poisoned");
        for (place, (aggregate, claims)) in chains.into_iter().enumerate() {
            // For some chains, publish only the first row and release the rest.
            let published = if (round + place).is_multiple_of(3) { 1 } else { claims.len() };
            for (step, claim) in claims.into_iter().enumerate() {
                if step < published {
                    let id = claim.event().id.as_str().to_owned();
                    seen.published.entry(aggregate.clone()).or_default().push(id);
                    settlements.push(sent(claim));
                } else {
                    settlements.push(claim.release(Duration::ZERO, ""));
                }
            }
            // Another relay may claim the aggregate as soon as the settle starts.
            seen.holders.remove(&aggregate);
        }
    }
    if !settlements.is_empty() {
        settle(store, settlements).await;
    }
    seen.lock().expect("the mutex is not poisoned").published.values().map(Vec::len).sum()
}
