//! How often an idle relay polls, and how wake-ups change that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use consign::clock::ProcessClock;
use consign::relay::RelayRuntime;
use consign::reload::Reload;
use consign::shutdown::{ShutdownTrigger, shutdown};
use consign::wakeup::Wakeup;
use consign_core::lease::{ClaimRequest, Publish};
use consign_core::outcome::Outcome;
use consign_core::ports::{Claimed, Destination, OutboxStore, PublishMode, Readiness, StoreError};
use consign_core::relay::{RelaySettings, Totals};
use consign_core::route::{DestinationName, RouteTable};
use consign_core::settle::{SettleBatch, Settled, SweepRequest, Swept};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

/// An empty outbox that counts claims and completes each one when the test allows it.
struct Empty {
    claims: AtomicUsize,
    answers: Semaphore,
}

impl OutboxStore for Empty {
    async fn claim(&self, _request: ClaimRequest) -> Result<Claimed, StoreError> {
        self.claims.fetch_add(1, Ordering::SeqCst);
        self.answers.acquire().await.expect("never closed").forget();
        Ok(Claimed::default())
    }

    async fn settle(&self, _batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        unreachable!("nothing was claimed")
    }

    async fn renew(&self, _: &consign_core::lease::Renewal) -> Result<Vec<bool>, StoreError> {
        unreachable!("only an HTTP call renews its lease")
    }

    async fn sweep(&self, _: SweepRequest) -> Result<Swept, StoreError> {
        Ok(Swept::default())
    }
}

/// A destination that is always ready and never answers a publish.
struct Unresponsive;

impl Destination for Unresponsive {
    async fn publish(&self, _: PublishMode, _: Publish) -> Outcome {
        std::future::pending().await
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        if *known == Readiness::Accepting {
            std::future::pending::<()>().await;
        }
        Readiness::Accepting
    }
}

/// Starts a relay with default settings, whose only destination `mute` never answers a publish.
pub fn spawn_relay(
    store: Arc<impl OutboxStore + 'static>,
    wakeup: Wakeup,
) -> (ShutdownTrigger, JoinHandle<Totals>) {
    let (trigger, requested) = shutdown();
    let name = DestinationName::new("mute");
    let runtime = RelayRuntime {
        name: "outbox".into(),
        store,
        destinations: BTreeMap::from([(name.clone(), Arc::new(Unresponsive))]),
        routes: RouteTable::new(Vec::new(), vec![name]),
        settings: RelaySettings::default(),
        clock: ProcessClock::start(),
        wakeup,
        reload: Reload::default(),
    };
    (trigger, tokio::spawn(runtime.run(requested)))
}

struct Running {
    store: Arc<Empty>,
    wakeup: Wakeup,
    trigger: ShutdownTrigger,
    relay: JoinHandle<Totals>,
}

impl Running {
    fn start(answers: usize) -> Self {
        let store = Arc::new(Empty { claims: AtomicUsize::new(0), answers: Semaphore::new(answers) });
        let wakeup = Wakeup::default();
        let (trigger, relay) = spawn_relay(Arc::clone(&store), wakeup.clone());
        Self { store, wakeup, trigger, relay }
    }

    fn claims(&self) -> usize {
        self.store.claims.load(Ordering::SeqCst)
    }

    async fn reach(&self, claims: usize) {
        let reached = async {
            while self.claims() < claims {
                sleep(Duration::from_micros(100)).await;
            }
        };
        timeout(Duration::from_mins(1), reached).await.expect("the claims complete");
    }

    async fn stop(self) {
        self.trigger.request();
        self.store.answers.add_permits(1);
        timeout(Duration::from_mins(1), self.relay)
            .await
            .expect("the drain succeeds")
            .expect("no invariant is violated");
    }
}

/// Advances the paused clock and runs the timers that fall due. No real time passes.
async fn advance(duration: Duration) {
    sleep(duration).await;
}

#[tokio::test(start_paused = true)]
async fn an_idle_relay_claims_about_every_90_milliseconds() {
    let running = Running::start(Semaphore::MAX_PERMITS / 2);
    advance(Duration::from_secs(10)).await;
    let before = running.claims();

    advance(Duration::from_mins(1)).await;

    let claims = running.claims() - before;
    assert!((620..=667).contains(&claims), "{claims} claims in a minute");
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_wake_up_makes_an_idle_relay_claim_at_once() {
    let running = Running::start(Semaphore::MAX_PERMITS / 2);
    sleep(Duration::from_millis(10_100)).await;
    let before = running.claims();
    let started = Instant::now();

    running.wakeup.wake();
    running.reach(before + 1).await;

    assert!(started.elapsed() < Duration::from_millis(3), "{:?}", started.elapsed());
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn many_wake_ups_during_a_claim_cause_one_more_claim() {
    let running = Running::start(0);
    running.reach(1).await;
    for _ in 0..10_000 {
        running.wakeup.wake();
    }
    advance(Duration::from_secs(1)).await;
    assert_eq!(running.claims(), 1, "only one claim may run at a time");
    let started = Instant::now();

    running.store.answers.add_permits(1);
    running.reach(2).await;

    assert!(started.elapsed() < Duration::from_millis(3), "{:?}", started.elapsed());
    running.store.answers.add_permits(1);
    sleep(Duration::from_millis(5)).await;
    assert_eq!(running.claims(), 2, "after the burst, the next claim must wait for the poll interval");
    running.stop().await;
}
