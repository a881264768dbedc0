//! Effects outside the database: a provider as a destination of a relay. `docs/guides/http-calls.md` tells how it behaves.
//!
//! The outbox's database needs [`Schema::with_effects`](consign_store::Schema::with_effects), and the relay's routes
//! [`RouteTable::with_limits`](crate::relay::RouteTable::with_limits) with the limits of the [`Options`].

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use consign_core::effect::Attempt;
use consign_core::lease::Publish;
use consign_core::outcome::{Outcome, Proof, UnknownReason};
use consign_core::ports::{Destination, Lane, Readiness};
use consign_core::time::Draw;
use consign_store::effect::InDoubtTable;
use consign_store::{Backend, Outbox};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};

use crate::clock::ProcessClock;
use crate::draw::SystemDraw;

pub use consign_broker::http::*;
pub use consign_core::effect::{SecondCopy, Verdict};

/// An attempt reads a slow body until its deadline, and needs a moment to say so.
const LAST_WORD: Duration = Duration::from_millis(250);

/// The effects of one outbox at one provider.
#[derive(Clone, Debug)]
pub struct Effects {
    provider: Arc<Provider>,
    doubts: InDoubtTable,
    clock: ProcessClock,
}

impl Effects {
    /// `clock` is the relay's. Needs a tokio runtime.
    pub fn new<D: Backend>(provider: Arc<Provider>, outbox: &Outbox<D>, clock: ProcessClock) -> Self {
        Self { provider, doubts: outbox.doubts(), clock }
    }

    /// It outlives the publish: an answer that nobody waits for any more is kept all the same.
    async fn attempt(self, attempt: Attempt, deadline: Instant, relay: oneshot::Sender<Outcome>) {
        let outcome = attempt.run(&mut self.provider.talk(&attempt.event, deadline), &self.doubts).await;
        if let Err(Outcome::Confirmed(Proof::Answered(ending)) | Outcome::Declined { ending, .. }) =
            relay.send(outcome)
            && let Err(error) = self.doubts.hear(Arc::clone(&ending)).await
        {
            let (event_id, reference) = (ending.event.id.as_str(), ending.answer.done_as());
            tracing::warn!(event_id, reference, %error, "an answer came late and could not be recorded");
        }
    }
}

impl Destination for Effects {
    async fn publish(&self, _: Lane, Publish { event, route, deadline }: Publish) -> Outcome {
        let (options, deadline) = (self.provider.options(), self.clock.instant(deadline));
        let Ok(_turn) = timeout(options.limits.deadline / 3, self.provider.turn()).await else {
            return Outcome::Refused {
                reason: "other outboxes use all of its concurrency".into(),
                retry_after: None,
            };
        };
        let token = u128::from_be_bytes(SystemDraw.bits());
        let attempt = Attempt { event, destination: route.destination, terms: options.terms(), token };
        let (relay, mut outcome) = oneshot::channel();
        tokio::spawn(self.clone().attempt(attempt, deadline, relay));
        if let Ok(outcome) = timeout_at(deadline + LAST_WORD, &mut outcome).await {
            return outcome.unwrap_or(Outcome::Unknown(UnknownReason::Abandoned));
        }
        outcome.close();
        outcome.try_recv().unwrap_or(Outcome::Unknown(UnknownReason::ConfirmTimedOut))
    }

    /// There is no connection to watch: the relay's circuit finds out.
    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        match known {
            Readiness::Accepting => pending().await,
            Readiness::Unavailable(_) => Readiness::Accepting,
        }
    }
}
