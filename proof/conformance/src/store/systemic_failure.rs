//! Tests for how relays share systemic failures and open route circuits through the store.

use std::time::Duration;

use consign_core::ports::{OutboxStore, StoreError};
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use tokio::task::JoinSet;

use super::StoreFixture;
use crate::waiting::within;

const LONG: Duration = Duration::from_mins(10);
const ROUTE: &str = "rabbit OrderPaid";
const RELAYS: usize = 8;
const TIMEOUT: Duration = Duration::from_mins(1);

fn failed(pause: Option<Duration>) -> SystemicFailureNote {
    failed_ago(Duration::ZERO, pause)
}

fn failed_ago(ago: Duration, pause: Option<Duration>) -> SystemicFailureNote {
    SystemicFailureNote::Failed { scope: ROUTE.into(), ago, reason: "312 NO_ROUTE".into(), pause }
}

fn succeeded(ago: Duration) -> SystemicFailureNote {
    SystemicFailureNote::Succeeded { scope: ROUTE.into(), ago }
}

/// Shares the notes, retrying after lock contention.
async fn share<S: OutboxStore>(store: &S, notes: &[SystemicFailureNote]) -> Vec<SystemicFailure> {
    loop {
        match store.share_trouble(notes).await {
            Err(StoreError::Contended(_)) => {}
            result => return result.expect("the notes are shared"),
        }
    }
}

async fn only<S: OutboxStore>(store: &S, notes: &[SystemicFailureNote]) -> SystemicFailure {
    let mut known = share(store, notes).await;
    assert_eq!(known.len(), 1, "{known:?}");
    known.remove(0)
}

pub async fn a_failure_shared_by_one_relay_is_visible_to_others<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    let another = fixture.another_store().await;
    assert_eq!(share(&store, &[]).await, []);

    share(&store, &[failed(None)]).await;
    assert_eq!(only(&another, &[]).await.paused, None);
    share(&store, &[failed(Some(LONG)), failed(None)]).await;

    let shared = only(&another, &[]).await;
    assert_eq!((shared.scope.as_str(), shared.reason.as_str()), (ROUTE, "312 NO_ROUTE"));
    assert!(shared.paused.is_some_and(|left| left > LONG / 2 && left <= LONG), "{shared:?}");
    assert!(shared.since < LONG / 2 && shared.succeeded.is_none() && !shared.probe, "{shared:?}");
}

pub async fn only_one_relay_probes_an_open_circuit<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let probe = [SystemicFailureNote::Probe { scope: ROUTE.into(), lease: LONG }];
    let store = fixture.store();
    share(&store, &[failed(Some(LONG))]).await;
    assert!(!only(&store, &probe).await.probe, "no probe is granted before the pause ends");
    share(&store, &[failed(Some(Duration::ZERO))]).await;

    let mut relays = JoinSet::new();
    for _ in 0..RELAYS {
        let store = fixture.another_store().await;
        let probe = probe.clone();
        relays.spawn(async move { only(&store, &probe).await });
    }
    let answers = within(TIMEOUT, relays.join_all()).await;

    assert_eq!(answers.iter().filter(|answer| answer.probe).count(), 1, "{answers:?}");
    assert!(only(&store, &[]).await.paused > Some(LONG / 2), "other relays must wait for the probe's result");
}

pub async fn a_success_closes_the_circuit_for_all_relays<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    let another = fixture.another_store().await;
    share(&store, &[failed(Some(LONG))]).await;

    share(&another, &[succeeded(Duration::ZERO)]).await;

    let shared = only(&store, &[]).await;
    assert_eq!(shared.paused, None);
    assert!(shared.succeeded.is_some_and(|ago| ago < LONG / 2), "{shared:?}");
}

pub async fn a_success_from_before_the_failure_does_not_close_the_circuit<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    share(&store, &[failed(Some(LONG))]).await;

    let shared = only(&store, &[succeeded(LONG)]).await;
    assert!(shared.paused.is_some() && shared.succeeded >= Some(LONG / 2), "{shared:?}");

    let later = only(&store, &[succeeded(LONG / 4), succeeded(LONG)]).await;
    assert!(later.succeeded < Some(LONG / 2), "the most recent success must be kept: {later:?}");
}

pub async fn a_failure_after_a_success_starts_a_new_outage<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    let first = only(&store, &[failed(Some(LONG))]).await;
    let again = only(&store, &[failed(Some(LONG))]).await;
    assert!(again.is_open() && again.since >= first.since, "{first:?}, {again:?}");

    let over = only(&store, &[succeeded(Duration::ZERO)]).await;
    let new = only(&store, &[failed(Some(LONG))]).await;

    assert!(!over.is_open() && over.paused.is_none(), "{over:?}");
    // Both ages come from one query, so the comparison does not depend on how long the calls took.
    assert!(new.paused.is_some() && new.succeeded.is_some_and(|ago| new.since <= ago), "{new:?}");
}

pub async fn a_late_failure_report_does_not_reopen_the_circuit<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    share(&store, &[failed(Some(LONG))]).await;
    share(&store, &[succeeded(Duration::ZERO)]).await;

    let shared = only(&store, &[failed_ago(LONG, Some(LONG))]).await;

    assert_eq!(shared.paused, None, "{shared:?}");
}

pub async fn a_success_without_a_failure_stores_nothing<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;

    assert_eq!(share(&fixture.store(), &[succeeded(Duration::ZERO)]).await, []);
}
