//! Redelivers parked messages: failed messages that are stored in the consumer's database for a later retry.
//!
//! A consumer's loop reads a [`ParkedSource`] beside its broker, and a shared queue reads one for its unhandled
//! messages. Each poll leases the rows that it returns, so that no other process retries them at the same time.
//!
//! A parked message is *held* if it failed while no other message succeeded, so that the cause may be systemic.
//! [`Wake::retry_held`] makes such messages due before their delay ends.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign_core::ports::{ParkedDelivery, Parking, StoreError};
use consign_core::time::Monotonic;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use super::followers::Followers;
use crate::clock::ProcessClock;

/// Lease on a parked delivery. If the handler takes longer, the redelivery is detected as a duplicate.
const LEASE: Duration = Duration::from_mins(1);
/// The most deliveries that one query leases, because their payloads are all in memory.
const LEASED_MAX: u32 = 128;
/// Initial polling interval. It doubles after each poll that finds nothing.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(50);
/// Maximum polling interval, and so the longest delay for a delivery that another process parked.
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// Polling interval while the table of parked deliveries is missing.
const POLL_INTERVAL_WITHOUT_TABLE: Duration = Duration::from_secs(30);

/// A query for due deliveries, spawned so that it cannot be cancelled.
type ParkedQuery = JoinHandle<Result<Vec<ParkedDelivery>, StoreError>>;

/// Triggers an immediate poll for parked deliveries.
#[derive(Debug, Default)]
pub(super) struct Wake {
    notify: Notify,
    /// Whether the next poll first makes the held deliveries due.
    retries_held: AtomicBool,
    /// `None` if no message can wait behind another.
    followers: Option<Followers>,
}

/// The consumers of one queue, whose messages share one order.
#[derive(Clone, Debug)]
pub(crate) struct QueueConsumers {
    pub(super) names: Vec<String>,
    wakes: Vec<Arc<Wake>>,
}

impl QueueConsumers {
    pub(crate) fn new(names: Vec<String>) -> Self {
        let wake = |_| Arc::new(Wake { followers: Some(Followers::new(names.clone())), ..Wake::default() });
        let wakes = names.iter().map(wake).collect();
        Self { names, wakes }
    }

    pub(super) fn wake_of(&self, consumer: &str) -> Arc<Wake> {
        let place = self.names.iter().position(|name| name == consumer);
        Arc::clone(&self.wakes[place.expect("a consumer is among those of its queue")])
    }

    /// Makes each consumer look for its next messages in these aggregates.
    pub(super) fn wake_followers(&self, aggregates: &BTreeSet<String>) {
        for wake in self.wakes.iter().filter(|_| !aggregates.is_empty()) {
            wake.followers.iter().for_each(|followers| followers.add_freed(aggregates.iter().cloned()));
            wake.poll();
        }
    }
}

impl Wake {
    pub(super) fn poll(&self) {
        self.notify.notify_one();
    }

    /// Polls, and also retries held deliveries, because the cause of their failure may be gone.
    pub(super) fn retry_held(&self) {
        self.retries_held.store(true, Ordering::Relaxed);
        self.poll();
    }
}

/// Polls for one consumer's parked deliveries that are due, and leases them.
#[derive(Debug)]
pub(super) struct ParkedSource<S> {
    store: Arc<S>,
    consumer: String,
    /// Leased deliveries, each with the time at which its lease expires.
    leased: VecDeque<(ParkedDelivery, Monotonic)>,
    /// The current polling interval.
    poll_interval: Duration,
    next_poll_at: Instant,
    wake: Arc<Wake>,
    clock: ProcessClock,
    /// The query in progress, and the end of its lease. Stored here so that dropping the future of `next` loses no
    /// leased row.
    query: Option<(ParkedQuery, Monotonic)>,
    /// Whether the missing table has been logged.
    warned: bool,
}

impl<S: Parking + 'static> ParkedSource<S> {
    pub(super) fn new(store: Arc<S>, consumer: &str, wake: Arc<Wake>, clock: ProcessClock) -> Self {
        let consumer = consumer.to_owned();
        Self {
            store,
            consumer,
            leased: VecDeque::new(),
            poll_interval: POLL_INTERVAL_MIN,
            next_poll_at: Instant::now(),
            wake,
            clock,
            query: None,
            warned: false,
        }
    }

    /// Returns whether leased deliveries are waiting to be taken.
    pub(super) fn has_leased(&self) -> bool {
        !self.leased.is_empty()
    }

    /// Returns the next delivery that is already leased, and its lease expiry.
    pub(super) fn take_leased(&mut self) -> Option<(ParkedDelivery, Monotonic)> {
        self.leased.pop_front()
    }

    /// Returns the leased deliveries that the consumer never took, so that they can be released.
    pub(super) async fn into_unprocessed(mut self) -> VecDeque<(ParkedDelivery, Monotonic)> {
        if let Some((poll, until)) = self.query.take()
            && let Ok(Ok(due)) = poll.await
        {
            self.leased.extend(due.into_iter().map(|parked| (parked, until)));
        }
        self.leased
    }

    /// Returns the next due delivery and its lease expiry, leasing at most `limit` at once. With `retry_at`,
    /// retries are paced, and none is leased before that time. Cancel safe.
    pub(super) async fn next(
        &mut self,
        limit: usize,
        retry_at: Option<Monotonic>,
    ) -> (ParkedDelivery, Monotonic) {
        loop {
            if let Some(parked) = self.take_leased() {
                return parked;
            }

            let Some((query, until)) = &mut self.query else {
                let paced_until = retry_at.map(|at| self.clock.instant(at));
                // Do not sleep until a time in the past. Such a sleep may still last until the timer's next tick,
                // and a busy consumer would always cancel this future before then.
                if let Some(until) = paced_until.filter(|until| *until > Instant::now()) {
                    sleep_until(until).await;
                }
                tokio::select! {
                    () = sleep_until(self.next_poll_at) => {}
                    () = self.wake.notify.notified() => self.poll_interval = POLL_INTERVAL_MIN,
                }

                // Measured from before the query, so that the lease in the database never expires first.
                let until = self.clock.now().plus(LEASE);
                self.query = Some((self.spawn_query(limit), until));
                continue;
            };

            let polled = query.await;
            let until = *until;
            self.query = None;
            let polled = polled.unwrap_or_else(|error| Err(StoreError::Unavailable(error.to_string())));
            self.handle_poll(polled, until);
        }
    }

    fn spawn_query(&self, limit: usize) -> ParkedQuery {
        let store = Arc::clone(&self.store);
        let consumer = self.consumer.clone();
        let limit = u32::try_from(limit).unwrap_or(u32::MAX).min(LEASED_MAX);
        let wake = Arc::clone(&self.wake);
        tokio::spawn(async move {
            if wake.retries_held.swap(false, Ordering::Relaxed) {
                // `release` makes a limited number due, and returns true if the next poll must continue. After an
                // error, the remaining deliveries wait until their delay ends.
                wake.retries_held.fetch_or(store.release(&consumer).await?, Ordering::Relaxed);
            }
            let Some(followers) = &wake.followers else { return store.due(&consumer, limit, LEASE).await };
            let mut leased = followers.lease(&*store, &consumer, limit, LEASE).await?;
            if followers.has_freed() {
                wake.poll();
            }

            // A long line of followers must leave room for retries.
            let room = limit.saturating_sub(leased.len().try_into().unwrap_or(u32::MAX)).max(limit / 2);
            match store.due(&consumer, room, LEASE).await {
                Ok(due) => leased.extend(due),
                Err(error) if leased.is_empty() => return Err(error),
                // The next poll reports the error.
                Err(_) => {}
            }
            Ok(leased)
        })
    }

    /// Queues the deliveries of a poll, which are leased `until`, and schedules the next poll.
    fn handle_poll(&mut self, polled: Result<Vec<ParkedDelivery>, StoreError>, until: Monotonic) {
        let pause = match polled {
            Ok(due) if due.is_empty() => {
                self.poll_interval = (self.poll_interval * 2).min(POLL_INTERVAL_MAX);
                self.poll_interval
            }
            Ok(due) => {
                self.leased.extend(due.into_iter().map(|parked| (parked, until)));
                self.poll_interval = POLL_INTERVAL_MIN;
                Duration::ZERO
            }
            Err(StoreError::Schema(reason)) => {
                if !std::mem::replace(&mut self.warned, true) {
                    tracing::warn!(
                        consumer = self.consumer,
                        reason,
                        "cannot park failed messages, so they stay unacknowledged while they are retried; \
                         run `consign migrate` to create the missing table"
                    );
                }
                POLL_INTERVAL_WITHOUT_TABLE
            }
            Err(error) => {
                tracing::debug!(consumer = self.consumer, %error, "cannot poll for parked deliveries");
                POLL_INTERVAL_MAX
            }
        };

        self.next_poll_at = Instant::now() + pause;
    }
}
