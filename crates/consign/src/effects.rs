//! Delivers events as HTTP calls, for example to a webhook or a payment API. See `docs/guides/http-calls.md`.
//!
//! Pass the [`Options`] to `Consign::http_destination`. An *in-doubt record* is committed before a call is sent, so
//! that a relay knows after a crash that the provider may have executed the call.
//!
//! A *push* is a call to a consumer's own HTTP handler. If its duplicates are harmless, the *first push* of an
//! event saves that commit.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use consign_broker::http::take_slot;
use consign_core::effect::{Attempt, Conversation};
use consign_core::event::{Event, EventId};
use consign_core::failure::FailureReason;
use consign_core::lease::{Publish, PublishAttempt};
use consign_core::outcome::{Outcome, Proof, UnknownReason};
use consign_core::ports::{ClaimedEvents, Destination, PublishMode, Readiness};
use consign_core::time::RandomSource;
use consign_store::effect::InDoubtTable;
use consign_store::effect::first_push::{FirstPush, FirstPushes};
use consign_store::outbox::effect::push_cutoff::PushCutoff;
use consign_store::{Backend, Outbox};
use futures_util::future::{BoxFuture, OptionFuture, join};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};

use crate::clock::ProcessClock;
use crate::draw::SystemDraw;

mod handler;
mod late;

use handler::{HandlerConversation, PushHandler, check_cutoff};
use late::LatePushes;

use consign_broker::http::Provider;
pub use consign_broker::http::{
    AnswerRule, Condition, Credentials, Encoding, HeaderMap, HeaderName, HeaderValue, Lookup, Meaning,
    Network, Options, Proxies, SigningKey, TlsOptions, Url,
};
pub use consign_core::effect::{SecondCopy, Verdict};
pub use consign_core::route::Limits;

/// Extra wait after the deadline: a call reads a slow body until its deadline, then needs time to report.
const DEADLINE_GRACE: Duration = Duration::from_millis(250);

/// A relay destination that sends the events of one outbox to one HTTP provider. It connects the rules for one call
/// ([`Attempt`]), the HTTP client ([`Provider`]), and the table of in-doubt records.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct Effects {
    provider: Arc<Provider>,
    in_doubt: InDoubtTable,
    /// Finds the claimed events that have no record of an earlier call.
    first_pushes: Arc<FirstPushes>,
    late_pushes: LatePushes,
    clock: ProcessClock,
    /// Set if the outbox pushes directly to a consumer's handler, without a broker.
    handler: Option<Arc<PushHandler>>,
    /// The time up to which that handler's markers were purged. Older events are not pushed, because the handler
    /// could not recognise them as duplicates.
    cutoff: Option<Arc<PushCutoff>>,
}

impl Effects {
    /// Creates the destination. Pass the relay's `clock`. Requires a tokio runtime.
    pub fn new<D: Backend>(provider: Arc<Provider>, outbox: &Outbox<D>, clock: ProcessClock) -> Self {
        let in_doubt = outbox.doubts();
        let first_pushes = Arc::new(FirstPushes::new(in_doubt.clone()));
        Self {
            provider,
            in_doubt,
            first_pushes,
            late_pushes: LatePushes::default(),
            clock,
            handler: None,
            cutoff: None,
        }
    }

    /// Treats the provider as the handler of `consumer`: only 2xx and 422 count as its decision, and the ids of its
    /// requests are unique among outboxes with different names.
    ///
    /// Events that are older than `cutoff` become dead letters. The handler's markers from before that time may have
    /// been purged, so it could apply such an event twice.
    #[must_use]
    pub fn pushing(self, consumer: &str, outbox: &str, cutoff: PushCutoff) -> Self {
        Self {
            handler: Some(Arc::new(PushHandler { consumer: consumer.into(), outbox: outbox.into() })),
            cutoff: Some(cutoff.into()),
            ..self
        }
    }

    fn is_push(&self, event: &Event) -> bool {
        self.handler.is_some() || event.pushed_by().is_some()
    }

    /// Returns the right to a first push, or else the time of a push's latest requeue. After a failed read, a later
    /// push states that time.
    async fn read_history(&self, event: &Arc<Event>) -> (Option<FirstPush>, Option<i64>) {
        let first_push = self.first_pushes.take(event).await;
        if first_push.is_some() || !self.is_push(event) {
            return (first_push, None);
        }
        (None, self.in_doubt.requeued_micros(&event.id).await.ok().flatten())
    }

    /// Makes the call in its own task, so that a response is recorded even after the relay stops waiting. Returns the
    /// outcome only in that case.
    async fn attempt(
        self,
        attempt: Attempt,
        first_push: Option<FirstPush>,
        place: PublishAttempt,
        deadline: Instant,
        to_relay: oneshot::Sender<Outcome>,
    ) -> Option<Outcome> {
        let outcome = if let Some(handler) = &self.handler {
            let push = handler.as_push(&attempt.event);
            let mut conversation =
                HandlerConversation { inner: self.provider.talk_in(place, &push, deadline), handler };
            self.call(&attempt, first_push, &mut conversation).await
        } else {
            self.call(&attempt, first_push, &mut self.provider.talk_in(place, &attempt.event, deadline)).await
        };

        // `send` returns the outcome if the relay has stopped waiting. No settle will store the provider's
        // response then, so add it to the in-doubt record, where the next attempt finds it.
        let late = to_relay.send(outcome).err()?;
        if let Outcome::Confirmed(Proof::Answered(ending)) | Outcome::Declined { ending, .. } = &late
            && let Err(error) = self.in_doubt.hear(Arc::clone(ending)).await
        {
            let event_id = ending.event.id.as_str();
            let reference = ending.answer.done_as();
            tracing::warn!(
                event_id, reference, %error,
                "cannot record an HTTP response that arrived after the deadline"
            );
        }
        Some(late)
    }

    async fn call(
        &self,
        attempt: &Attempt,
        first_push: Option<FirstPush>,
        conversation: &mut impl Conversation,
    ) -> Outcome {
        match first_push {
            Some(first_push) => first_push.run(attempt, conversation).await,
            None => attempt.run(conversation, &self.in_doubt).await,
        }
    }
}

impl Destination for Effects {
    /// Starts one database read for a whole claim, to learn which of its events are first pushes.
    fn prefetch(&self, events: &mut ClaimedEvents<'_>) {
        let options = self.provider.options();
        // With a lookup, every call needs its in-doubt record: without one, the next relay would repeat the call
        // instead of asking the provider whether it was executed.
        if options.second_copy == SecondCopy::Harmless && options.lookup.is_none() {
            let pushes: Vec<_> = events.filter(|event| self.is_push(event)).collect();
            self.first_pushes.prefetch(&pushes, self.cutoff.as_ref());
        }
    }

    async fn publish(&self, _: PublishMode, publish: Publish) -> Outcome {
        let Publish { event, route, deadline, attempt: mut place } = publish;
        let options = self.provider.options();
        let deadline = self.clock.instant(deadline);
        // The event's type may have a shorter time limit than the destination.
        let limit = options.limits.deadline.min(deadline.saturating_duration_since(Instant::now()));

        // Each of the next three waits gets only a fraction of the call's time limit.
        //
        // The read that `prefetch` started has usually finished. If it hangs, the push commits its in-doubt record
        // like any other call. The cut-off is read meanwhile.
        let wait = limit / 4;
        let cutoff = OptionFuture::from(self.cutoff.as_ref().map(|cutoff| cutoff.prefetch(&event)));
        let (history, _) = join(timeout(wait, self.read_history(&event)), timeout(wait, cutoff)).await;
        let (first_push, requeued_micros) = history.unwrap_or_default();
        place.requeued_micros = requeued_micros;
        if let Some(cutoff) = &self.cutoff
            && let Err(not_sent) = check_cutoff(cutoff, &event, limit / 3).await
        {
            return not_sent;
        }

        // The relays of several outboxes share the provider's request slots.
        let push_type = self.is_push(&event).then_some(event.event_type.as_str());
        let Ok(slot) = timeout(limit / 3, take_slot(&self.provider, push_type)).await else {
            // This outcome uses up no attempt, and does not pause the other types.
            return Outcome::Doubtful {
                reason: FailureReason::ConcurrencyUsed.into(),
                again: Some(Duration::ZERO),
            };
        };

        let token = u128::from_be_bytes(SystemDraw.bits());
        let attempt = Attempt {
            event: Arc::clone(&event),
            destination: route.destination,
            terms: options.terms(),
            token,
        };
        let (to_relay, mut outcome) = oneshot::channel();
        let call = tokio::spawn(self.clone().attempt(attempt, first_push, place, deadline, to_relay));
        if let Ok(outcome) = timeout_at(deadline + DEADLINE_GRACE, &mut outcome).await {
            return outcome.unwrap_or(Outcome::Unknown(UnknownReason::Abandoned));
        }

        // Close before the last look, so that an outcome is either received here or recorded by the call's
        // task.
        outcome.close();
        if let Ok(outcome) = outcome.try_recv() {
            return outcome;
        }

        if self.is_push(&event) {
            self.late_pushes.follow(event.id.clone(), call, slot);
        }
        Outcome::Unknown(UnknownReason::ConfirmTimedOut)
    }

    fn late_outcome(&self, event: &EventId) -> Option<BoxFuture<'static, Outcome>> {
        self.late_pushes.take(event)
    }

    /// Always ready: there is no connection to watch, and the relay detects outages.
    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        match known {
            Readiness::Accepting => pending().await,
            Readiness::Unavailable(_) => Readiness::Accepting,
        }
    }
}
