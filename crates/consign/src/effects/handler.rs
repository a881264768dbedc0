//! Adapts an HTTP call for a *direct push*, which delivers an event from the outbox to a consumer's HTTP handler
//! without a broker.
//!
//! The handler deduplicates with its own markers. So each request carries an id that is derived from the outbox's
//! name and the idempotency key, and an event is not sent if it is older than the
//! [cut-off](consign_core::inbox::cutoff) of a marker purge.

use std::time::Duration;

use consign_core::declared::push_id;
use consign_core::effect::{Answer, Conversation, Reply};
use consign_core::event::{DIRECT_PUSH_HEADER, Event, PUSHED_HEADER};
use consign_core::inbox::cutoff::REASON;
use consign_core::outcome::Outcome;
use consign_store::outbox::effect::push_cutoff::PushCutoff;

/// The consumer that an outbox pushes to.
#[derive(Clone, Debug)]
pub(super) struct PushHandler {
    pub consumer: String,
    pub outbox: String,
}

/// Wraps the HTTP requests of one attempt, and replaces their idempotency key with the id that the handler
/// deduplicates by.
pub(super) struct HandlerConversation<'h, C> {
    pub inner: C,
    pub handler: &'h PushHandler,
}

impl PushHandler {
    /// Returns the event as a push, whose answers the HTTP client judges by the rules for handlers. The header must
    /// not reach a table: consumers reject a message that has it.
    pub fn as_push(&self, event: &Event) -> Event {
        let mut event = event.clone();
        event.headers.push((PUSHED_HEADER.to_owned(), self.consumer.clone()));
        event.headers.push((DIRECT_PUSH_HEADER.to_owned(), event.id.as_str().to_owned()));
        event
    }
}

/// Fails with the outcome of an event that must not be pushed, because the handler's marker may have been purged.
pub(super) async fn check_cutoff(
    cutoff: &PushCutoff,
    event: &Event,
    within: Duration,
) -> Result<(), Outcome> {
    let error = match tokio::time::timeout(within, cutoff.holds(event)).await {
        Ok(Ok(false)) => return Ok(()),
        // The event is older than the cut-off. Without a delay in `again`, it becomes a dead letter.
        Ok(Ok(true)) => return Err(Outcome::Doubtful { reason: REASON.into(), again: None }),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the database did not answer in time".into(),
    };
    // This outcome uses up no attempt, and does not pause the destination.
    let reason = format!("not sent, because the cut-off of the handler's markers cannot be read: {error}");
    Err(Outcome::Doubtful { reason, again: Some(Duration::from_secs(1)) })
}

impl<C: Conversation> Conversation for HandlerConversation<'_, C> {
    fn left(&self) -> Duration {
        self.inner.left()
    }

    async fn connect(&mut self) -> Result<(), Outcome> {
        self.inner.connect().await
    }

    fn is_handler(&self) -> bool {
        true
    }

    fn follows_earlier_copy(&mut self) {
        self.inner.follows_earlier_copy();
    }

    async fn send(&mut self, key: &str) -> Reply {
        self.inner.send(&push_id(&self.handler.outbox, key)).await
    }

    async fn look_up(&mut self, key: &str) -> Result<Option<Answer>, Outcome> {
        self.inner.look_up(&push_id(&self.handler.outbox, key)).await
    }

    fn lookup_age(&self) -> Duration {
        self.inner.lookup_age()
    }
}
