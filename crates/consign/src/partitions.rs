//! Renews the leases by which relays share an outbox. [`keep`] runs beside each relay for that.
//!
//! In ordered mode, the aggregates are divided into *partitions*. Each relay leases its share of them, and claims
//! only their events. In exclusive mode and for a source table, the only lease is the leader's. Competing relays
//! need no such lease. [`RelayOutbox`] implements [`Partitioned`] for all of these modes.

use std::sync::Arc;
use std::time::Duration;

use consign_core::ports::{Destination, Readiness, StoreError};
use futures_util::FutureExt;
use tokio::time::{Instant, sleep};

use crate::shutdown::Shutdown;

mod outbox;

pub use consign_store::order::Holdings;
pub use outbox::RelayOutbox;

/// Default number of partitions. All relays of an outbox must use the same number.
pub const PARTITIONS: u16 = 64;
/// Default time for which a relay keeps its partitions without renewing them.
pub const LEASE: Duration = Duration::from_secs(10);

/// Maximum renewal interval. A relay that joins or leaves is noticed within two renewals.
const RENEW_EVERY_MAX: Duration = Duration::from_secs(1);
/// The same while no event is due. Renewals are the most expensive thing that an idle relay does.
const IDLE_RENEW_EVERY_MAX: Duration = Duration::from_secs(4);

/// An outbox that relays share through leases.
pub trait Partitioned: Send + Sync {
    /// Renews this process's leases, and acquires or releases partitions to reach its fair share. Returns
    /// `None` if the outbox is not partitioned. After an error, existing leases stay valid until they expire.
    fn hold(&self, lease: Duration) -> impl Future<Output = Result<Option<Holdings>, StoreError>> + Send;

    /// Releases all leases of this process. After an error, they expire on their own.
    fn release(&self) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// Returns whether no event is due, so that the leases may be renewed less often.
    fn is_idle(&self) -> bool {
        false
    }

    /// Makes the next claim inspect the table schema again, for example after a migration.
    fn look_again(&self);
}

/// Renews the relay's partition leases until shutdown. Releases them as soon as shutdown begins: in-flight
/// rows already block their own aggregates, and other aggregates need not wait.
///
/// If none of the `destinations` is available for a whole `lease`, the partitions are left to other relays
/// until one recovers. A failed renewal is safe: the order holds if another relay takes the same partitions, and a
/// leader claims nothing once its lease has expired.
pub async fn keep<O: Partitioned, D: Destination>(
    outbox: String,
    store: Arc<O>,
    destinations: Vec<Arc<D>>,
    lease: Duration,
    mut shutdown: Shutdown,
) {
    // Renew at least three times per lease, so that one failed renewal does not lose it.
    let interval = (lease / 3).min(RENEW_EVERY_MAX);
    let mut last_available = Instant::now();
    // False after the leases were released for an outage, so that they are released only once.
    let mut is_participating = true;
    let mut idle_renewal_at = last_available;

    loop {
        if destinations.is_empty() || destinations.iter().any(|destination| is_accepting(&**destination)) {
            last_available = Instant::now();
        }

        // While no event is due, the next renewal can wait until `idle_renewal_at`. A failed one is not postponed.
        let skips_renewal = store.is_idle() && Instant::now() < idle_renewal_at;
        if last_available.elapsed() < lease && !skips_renewal {
            is_participating = true;
            let renewal_started = Instant::now();
            let held = store.hold(lease).await;
            idle_renewal_at = if held.is_ok() {
                renewal_started + (lease / 3).min(IDLE_RENEW_EVERY_MAX)
            } else {
                renewal_started
            };

            match held {
                // The outbox is not partitioned, so there is nothing to renew.
                Ok(None) => return,
                Ok(Some(holdings)) if holdings.taken > 0 || holdings.gone > 0 => tracing::info!(
                    outbox,
                    partitions = holdings.partitions.len(),
                    taken = holdings.taken,
                    gone = holdings.gone,
                    relays = holdings.relays,
                    "partitions were rebalanced"
                ),
                Ok(Some(_)) => {}
                Err(error) => tracing::warn!(outbox, %error, "cannot renew partition leases; retrying"),
            }
        } else if last_available.elapsed() >= lease && is_participating {
            is_participating = false;
            tracing::warn!(outbox, "all destinations are down; releasing partitions to other relays");
            release(&outbox, &*store).await;
        }

        tokio::select! {
            () = sleep(interval) => {}
            () = shutdown.requested() => break,
        }
    }

    release(&outbox, &*store).await;
}

/// `readiness_after` resolves immediately only if the destination is not accepting events.
fn is_accepting(destination: &impl Destination) -> bool {
    destination.readiness_after(&Readiness::Accepting).now_or_never().is_none()
}

/// Repeats the release after a lock conflict, because other relays would otherwise wait for a whole lease.
async fn release(outbox: &str, store: &impl Partitioned) {
    const RETRIES: u8 = 3;
    let mut released = store.release().await;
    for _ in 0..RETRIES {
        if matches!(released, Err(StoreError::Contended(_))) {
            released = store.release().await;
        }
    }
    if let Err(error) = released {
        tracing::warn!(
            outbox, %error,
            "cannot release partitions; other relays take over when the leases expire"
        );
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use consign_core::lease::Publish;
    use consign_core::outcome::Outcome;
    use consign_core::ports::PublishMode;
    use tokio::sync::watch;

    use super::*;
    use crate::shutdown::shutdown;

    #[derive(Default)]
    struct Share(AtomicBool, AtomicBool);

    impl Share {
        fn is_held(&self) -> bool {
            self.0.load(Ordering::SeqCst)
        }
    }

    impl Partitioned for Share {
        async fn hold(&self, _lease: Duration) -> Result<Option<Holdings>, StoreError> {
            self.0.store(true, Ordering::SeqCst);
            Ok(Some(Holdings::default()))
        }

        async fn release(&self) -> Result<(), StoreError> {
            self.0.store(false, Ordering::SeqCst);
            Ok(())
        }

        fn is_idle(&self) -> bool {
            self.1.load(Ordering::SeqCst)
        }

        fn look_again(&self) {
            unreachable!("renewing partitions never reloads the schema")
        }
    }

    struct Broker(watch::Sender<Readiness>);

    impl Broker {
        fn new() -> Arc<Self> {
            Arc::new(Self(watch::Sender::new(Readiness::Accepting)))
        }

        fn is(&self, readiness: Readiness) {
            self.0.send_replace(readiness);
        }
    }

    impl Destination for Broker {
        async fn publish(&self, _mode: PublishMode, _publish: Publish) -> Outcome {
            unreachable!("renewing partitions never publishes")
        }

        async fn readiness_after(&self, known: &Readiness) -> Readiness {
            let mut readiness = self.0.subscribe();
            readiness.wait_for(|now| now != known).await.expect("the sender is borrowed").clone()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_relay_that_reaches_no_broker_leaves_its_share_to_others_until_it_does() {
        let unavailable = || Readiness::Unavailable("no route to host".into());
        let share = Arc::new(Share::default());
        let near = Broker::new();
        let far = Broker::new();
        let (trigger, shutdown) = shutdown();
        let destinations = vec![Arc::clone(&near), Arc::clone(&far)];
        let keeper = tokio::spawn(keep("outbox".into(), Arc::clone(&share), destinations, LEASE, shutdown));

        near.is(unavailable());
        sleep(LEASE * 3).await;
        assert!(share.is_held(), "the second broker is still available");

        far.is(unavailable());
        sleep(LEASE / 2).await;
        assert!(share.is_held(), "a short outage must not release partitions");
        sleep(LEASE).await;
        assert!(!share.is_held());
        sleep(LEASE * 3).await;
        assert!(!share.is_held());

        near.is(Readiness::Accepting);
        sleep(RENEW_EVERY_MAX * 2).await;
        assert!(share.is_held());

        // An idle relay renews every fourth second.
        share.1.store(true, Ordering::SeqCst);
        let mut renewals = 0;
        for _ in 0..=12 {
            renewals += u8::from(share.0.swap(false, Ordering::SeqCst));
            sleep(RENEW_EVERY_MAX).await;
        }
        assert_eq!(renewals, 1 + 3);

        share.0.store(true, Ordering::SeqCst);
        trigger.request();
        keeper.await.expect("the task ends on shutdown");
        assert!(!share.is_held());
    }
}
