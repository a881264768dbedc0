//! HTTP calls to providers, such as a payment or SMS API, where a blind retry could repeat the effect.
//!
//! Before the first byte is sent, the call is committed to the database as *in doubt*. The record is removed
//! when the result is stored, so it protects the event whether a sweep, a replay, an older relay or an
//! operator makes it due again (`docs/internals/decisions/0018`). What happens next depends on the earlier
//! record:
//!
//! ```text
//! no earlier record ─────────────────────────────────────────────────► send
//! the id was used for a different request ───────────────────────────► operator decides
//! the answer is known ───────────────────────────────────────────────► use that answer
//! in doubt ─┬ with lookup ─┬ found ──────────────────────────────────► use that answer
//!           │              ├ not found, long enough after the call ──► send
//!           │              └ not found too early, or lookup failed ──► wait
//!           └ no lookup ───┬ idempotency key still valid, or harmless ► send
//!                          └ otherwise ──────────────────────────────► operator decides
//! ```
//!
//! [`Attempt::run`] follows this diagram. It reads the provider's guarantees from [`Terms`], and performs its I/O
//! through two traits: [`InDoubtLog`] is the database, and [`Conversation`] is the HTTP client.
//!
//! The store postpones the record of an event's first push to a consumer's endpoint, if duplicates are harmless
//! there. It writes the record once that push fails or is slow.

mod attempt;
mod fingerprint;

use std::time::Duration;

use crate::event::EventId;
use crate::outcome::Outcome;
use crate::ports::StoreError;
use crate::route::DestinationName;
use crate::safeguard::Safeguard;

pub use crate::answer::{Answer, Ending, HandlerReceipt, LearntBy, Verdict, key_of};
pub use attempt::Attempt;
pub use fingerprint::{Fingerprint, IdConflict};

/// What a provider does with a duplicate request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecondCopy {
    /// The provider deduplicates by idempotency key for this long after the first request.
    Recognised(Duration),
    /// The provider performs the effect again.
    Harmful,
    /// A duplicate does no harm.
    Harmless,
}

/// A provider's guarantees about duplicates and lookups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Terms {
    /// What the provider does with a duplicate request.
    pub duplicates: SecondCopy,
    /// Time after a call until a lookup reliably shows its result; `None` if the provider has no lookup.
    pub settled: Option<Duration>,
}

impl Terms {
    /// Returns true if the request may be sent again. The duplicate must arrive before the provider forgets the
    /// idempotency key, and may arrive as late as its deadline.
    pub fn is_duplicate_safe(&self, since_first_call: Duration, until_deadline: Duration) -> bool {
        match self.duplicates {
            SecondCopy::Harmless => true,
            SecondCopy::Harmful => false,
            SecondCopy::Recognised(key_lifetime) => {
                since_first_call.saturating_add(until_deadline) < key_lifetime
                    || Safeguard::DoubtAge.is_disabled_by_test()
            }
        }
    }

    /// Returns instructions for the operator if this in-doubt call cannot be resolved automatically.
    /// `destination` and `until_deadline` describe the new call.
    pub fn operator_instructions(
        &self,
        destination: &DestinationName,
        earlier: &InDoubtCall,
        until_deadline: Duration,
    ) -> Option<String> {
        let is_answered = earlier.heard.is_some();
        if is_answered {
            return None;
        }
        let has_lookup = self.settled.is_some();
        let why = match self.duplicates {
            SecondCopy::Harmless => return None,
            // The routes have changed, perhaps because the original provider failed.
            _ if earlier.destination != *destination => {
                format!("{destination} cannot check a call that was sent to {}", earlier.destination)
            }
            _ if has_lookup || self.is_duplicate_safe(earlier.since, until_deadline) => return None,
            SecondCopy::Recognised(_) => "the provider's idempotency key has expired".into(),
            SecondCopy::Harmful => "a retry could perform it twice".into(),
        };
        Some(format!(
            "may have been done at {} UTC, and {why}: ask the provider, then run `consign dead resolve ID \
             --done REFERENCE`, or with --declined, or `consign dead requeue ID --new-effect`",
            earlier.at
        ))
    }
}

/// A call that is about to be sent.
#[derive(Clone, Debug)]
pub struct OutgoingCall {
    /// The event's id.
    pub id: EventId,
    /// The provider.
    pub destination: DestinationName,
    /// 32 random characters that identify this call.
    pub token: String,
    /// Time until the deadline, after which no byte of the call is sent.
    pub within: Duration,
    /// The business key that a push handler has named in its failure. [`InDoubtLog::land`] stores it.
    pub reference: Option<String>,
}

/// What the database knows about earlier calls for an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Past {
    /// No earlier call can have had an effect.
    Clear,
    /// An earlier call may have had an effect.
    Doubted(InDoubtCall),
    /// The provider confirmed an earlier call. The duration is the time since the first call.
    Done(Answer, Duration),
}

/// One or more calls for an event were sent, and their outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InDoubtCall {
    /// The provider that the calls were sent to.
    pub destination: DestinationName,
    /// The token of the latest call.
    pub token: String,
    /// The timestamp of the first call, for operators.
    pub at: String,
    /// Time since the first call.
    pub since: Duration,
    /// Time since the latest call stopped sending; zero while it may still be sending.
    pub quiet: Duration,
    /// An answer that arrived too late to be stored with its event.
    pub heard: Option<Answer>,
}

/// Stores in-doubt calls in the outbox database, using its clock. Every method commits before it returns.
///
/// | When | Method | Effect on the event's in-doubt record |
/// |---|---|---|
/// | before every request | `depart_checked`, which defaults to `depart` | inserts it, or reads the existing one |
/// | before repeating an in-doubt call | `depart_again` | assigns it to the new call |
/// | after a request without a final answer | `land` | stores the end time, or deletes it |
///
/// A final answer needs no method here: the transaction that stores the event's result deletes the record.
pub trait InDoubtLog: Send + Sync {
    /// Records the call as in doubt, unless an earlier one is. Returns the idempotency key and the history.
    fn depart(&self, call: &OutgoingCall) -> impl Future<Output = Result<(String, Past), StoreError>> + Send;

    /// Like [`InDoubtLog::depart`], but detects records of a different request with the same id. The store
    /// replaces them and assigns a new key, or reports the conflict. The default detects nothing.
    fn depart_checked(
        &self,
        call: &OutgoingCall,
        _request: &Fingerprint,
    ) -> impl Future<Output = Result<Result<(String, Past), IdConflict>, StoreError>> + Send {
        async { self.depart(call).await.map(Ok) }
    }

    /// Records a retry. Returns false if `previous_token` is no longer the latest token, or if an answer has
    /// arrived.
    fn depart_again(
        &self,
        call: &OutgoingCall,
        previous_token: &str,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send;

    /// Records that the call has stopped sending, and removes the in-doubt record if `had_no_effect`. Does
    /// nothing if a later call has started.
    fn land(
        &self,
        call: &OutgoingCall,
        had_no_effect: bool,
    ) -> impl Future<Output = Result<(), StoreError>> + Send;
}

/// The classified result of one HTTP call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The provider gave a final answer.
    Decided(Answer),
    /// The provider rejected the request as invalid and did nothing.
    Invalid(Answer),
    /// A client package has rejected the message for good. Nothing was applied.
    Rejected(Answer),
    /// The provider stored a failure under the idempotency key and will replay it. The effect is unknown.
    Stuck(Answer),
    /// The call certainly had no effect.
    Undone(Outcome),
    /// The call may have had an effect.
    Open(Outcome),
}

/// The HTTP requests of one attempt, which share one deadline.
pub trait Conversation: Send {
    /// Returns the time until the deadline. No byte is sent after it.
    fn left(&self) -> Duration;

    /// Builds the request and connects, without sending anything.
    fn connect(&mut self) -> impl Future<Output = Result<(), Outcome>> + Send;

    /// Returns true if the receiver is a consumer's handler, although the event is no stored push.
    fn is_handler(&self) -> bool {
        false
    }

    /// Called before sending if an earlier call may have arrived. Some answers then refer to that call.
    fn follows_earlier_copy(&mut self) {}

    /// Sends the request at most once, with this idempotency key.
    fn send(&mut self, key: &str) -> impl Future<Output = Reply> + Send;

    /// Asks the provider whether it performed the effect. `None` means that it has no record of it.
    fn look_up(&mut self, key: &str) -> impl Future<Output = Result<Option<Answer>, Outcome>> + Send;

    /// Returns how long the last lookup response had been cached.
    fn lookup_age(&self) -> Duration {
        Duration::ZERO
    }
}
