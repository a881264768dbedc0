//! What relays tell each other when events fail whoever's they are.

use std::time::Duration;

use consign_core::ports::{OutboxStore, StoreError};
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use tokio::task::JoinSet;

use super::StoreFixture;
use crate::waiting::within;

const LONG: Duration = Duration::from_mins(10);
const WAY: &str = "rabbit OrderPaid";
const RELAYS: usize = 8;
const PATIENCE: Duration = Duration::from_mins(1);

fn failed(pause: Option<Duration>) -> SystemicFailureNote {
    SystemicFailureNote::Failed {
        scope: WAY.into(),
        ago: Duration::ZERO,
        reason: "312 NO_ROUTE".into(),
        pause,
    }
}

fn succeeded(ago: Duration) -> SystemicFailureNote {
    SystemicFailureNote::Succeeded { scope: WAY.into(), ago }
}

/// Tells; a contended store is told again.
async fn tell<S: OutboxStore>(store: &S, notes: &[SystemicFailureNote]) -> Vec<SystemicFailure> {
    loop {
        match store.share_trouble(notes).await {
            Err(StoreError::Contended(_)) => {}
            result => return result.expect("trouble is shared"),
        }
    }
}

async fn only<S: OutboxStore>(store: &S, notes: &[SystemicFailureNote]) -> SystemicFailure {
    let mut known = tell(store, notes).await;
    assert_eq!(known.len(), 1, "{known:?}");
    known.remove(0)
}

pub async fn what_one_relay_says_the_others_hear<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let (store, another) = (fixture.store(), fixture.another_store().await);
    assert_eq!(tell(&store, &[]).await, []);

    tell(&store, &[failed(None)]).await;
    assert_eq!(only(&another, &[]).await.paused, None);
    tell(&store, &[failed(Some(LONG)), failed(None)]).await;

    let heard = only(&another, &[]).await;
    assert_eq!((heard.scope.as_str(), heard.reason.as_str()), (WAY, "312 NO_ROUTE"));
    assert!(heard.paused.is_some_and(|left| left > LONG / 2 && left <= LONG), "{heard:?}");
    assert!(heard.since < LONG / 2 && heard.succeeded.is_none() && !heard.probe, "{heard:?}");
}

pub async fn one_relay_at_a_time_tries_whether_a_pause_is_over<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let probe = [SystemicFailureNote::Probe { scope: WAY.into(), lease: LONG }];
    let store = fixture.store();
    tell(&store, &[failed(Some(LONG))]).await;
    assert!(!only(&store, &probe).await.probe, "the pause is not over");
    tell(&store, &[failed(Some(Duration::ZERO))]).await;

    let mut relays = JoinSet::new();
    for _ in 0..RELAYS {
        let (store, probe) = (fixture.another_store().await, probe.clone());
        relays.spawn(async move { only(&store, &probe).await });
    }
    let answers = within(PATIENCE, relays.join_all()).await;

    assert_eq!(answers.iter().filter(|answer| answer.probe).count(), 1, "{answers:?}");
    assert!(only(&store, &[]).await.paused > Some(LONG / 2), "the others wait for what comes of it");
}

pub async fn a_success_ends_a_pause_and_counts_for_all<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let (store, another) = (fixture.store(), fixture.another_store().await);
    tell(&store, &[failed(Some(LONG))]).await;

    tell(&another, &[succeeded(Duration::ZERO)]).await;

    let heard = only(&store, &[]).await;
    assert_eq!(heard.paused, None);
    assert!(heard.succeeded.is_some_and(|ago| ago < LONG / 2), "{heard:?}");
}

pub async fn a_success_from_before_the_trouble_ends_no_pause<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    tell(&store, &[failed(Some(LONG))]).await;

    let heard = only(&store, &[succeeded(LONG)]).await;
    assert!(heard.paused.is_some() && heard.succeeded >= Some(LONG / 2), "{heard:?}");

    let later = only(&store, &[succeeded(LONG / 4), succeeded(LONG)]).await;
    assert!(later.succeeded < Some(LONG / 2), "the last one counts: {later:?}");
}

pub async fn trouble_after_a_success_is_new<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    let first = only(&store, &[failed(Some(LONG))]).await;
    let again = only(&store, &[failed(Some(LONG))]).await;
    assert!(again.is_open() && again.since >= first.since, "{first:?}, {again:?}");

    let over = only(&store, &[succeeded(Duration::ZERO)]).await;
    let new = only(&store, &[failed(Some(LONG))]).await;

    assert!(!over.is_open() && over.paused.is_none(), "{over:?}");
    assert!(new.paused.is_some() && new.since <= over.since, "{new:?}");
}

pub async fn news_of_a_pause_that_is_over_begins_none<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    tell(&store, &[failed(Some(LONG))]).await;
    tell(&store, &[succeeded(Duration::ZERO)]).await;

    let late = SystemicFailureNote::Failed {
        scope: WAY.into(),
        ago: LONG,
        reason: "late".into(),
        pause: Some(LONG),
    };
    let heard = only(&store, &[late]).await;

    assert_eq!(heard.paused, None, "{heard:?}");
}

pub async fn a_success_where_nothing_fails_leaves_no_trace<F: StoreFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;

    assert_eq!(tell(&fixture.store(), &[succeeded(Duration::ZERO)]).await, []);
}
