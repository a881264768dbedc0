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
//! The store postpones the record of a first push whose duplicates are harmless, until that push fails or is slow.
//!
//! `is_enabled(Safeguard::..)` is always true in production. Mutation tests switch such checks off.

mod fingerprint;

use std::sync::Arc;
use std::time::Duration;

use crate::event::{Event, EventId};
use crate::outcome::{Outcome, Proof, answer_reason};
use crate::ports::StoreError;
use crate::route::DestinationName;
use crate::safeguard::{Safeguard, is_enabled};

pub use crate::answer::{Answer, Ending, LearntBy, Verdict, key_of};
pub use fingerprint::{Fingerprint, IdConflict};

// Earlier names, kept so that existing programs compile.
#[doc(hidden)]
pub use self::InDoubtCall as Doubted;
#[doc(hidden)]
pub use self::InDoubtLog as Doubts;
#[doc(hidden)]
pub use self::OutgoingCall as Departure;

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
    pub second_copy: SecondCopy,
    /// Time after a call until a lookup reliably shows its result; `None` if the provider has no lookup.
    pub settled: Option<Duration>,
}

impl Terms {
    /// Returns true if a duplicate is safe that arrives `within` from now, given a first call `since` ago.
    pub fn is_duplicate_safe(&self, since: Duration, within: Duration) -> bool {
        match self.second_copy {
            SecondCopy::Harmless => true,
            SecondCopy::Harmful => false,
            SecondCopy::Recognised(key_lifetime) => {
                since.saturating_add(within) < key_lifetime || !is_enabled(Safeguard::DoubtAge)
            }
        }
    }

    /// Returns instructions for the operator if this in-doubt call cannot be resolved automatically.
    pub fn operator_instructions(
        &self,
        here: &DestinationName,
        earlier: &InDoubtCall,
        within: Duration,
    ) -> Option<String> {
        if earlier.heard.is_some() {
            return None;
        }
        let why = match self.second_copy {
            SecondCopy::Harmless => return None,
            // The routes have changed, perhaps because the original provider failed.
            _ if earlier.destination != *here => {
                format!("{here} cannot check a call that was sent to {}", earlier.destination)
            }
            _ if self.settled.is_some() || self.is_duplicate_safe(earlier.since, within) => return None,
            SecondCopy::Recognised(_) => "the provider's idempotency key has expired".into(),
            SecondCopy::Harmful => "a retry could perform it twice".into(),
        };
        Some(format!(
            "may have been done at {} UTC, and {why}: ask the provider, then run `consign dead resolve ID \
             --done REFERENCE` or `consign dead requeue ID --new-effect`",
            earlier.at
        ))
    }

    /// The earlier name of [`Self::is_duplicate_safe`].
    #[doc(hidden)]
    pub fn bears_copy(&self, since: Duration, within: Duration) -> bool {
        self.is_duplicate_safe(since, within)
    }

    /// The earlier name of [`Self::operator_instructions`].
    #[doc(hidden)]
    pub fn needs_people(
        &self,
        here: &DestinationName,
        earlier: &InDoubtCall,
        within: Duration,
    ) -> Option<String> {
        self.operator_instructions(here, earlier, within)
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

    /// Records a retry. Returns false if `last` is no longer the latest token, or if an answer has arrived.
    fn depart_again(
        &self,
        call: &OutgoingCall,
        last: &str,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send;

    /// Records that the call has stopped sending, and removes the in-doubt record if `cleared`. Does nothing
    /// if a later call has started.
    fn land(&self, call: &OutgoingCall, cleared: bool)
    -> impl Future<Output = Result<(), StoreError>> + Send;
}

/// The classified result of one HTTP call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The provider gave a final answer.
    Decided(Answer),
    /// The provider rejected the request as invalid and did nothing.
    Invalid(Answer),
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

/// One attempt to deliver an event to a provider.
#[derive(Clone, Debug)]
pub struct Attempt {
    /// The event to send.
    pub event: Arc<Event>,
    /// The provider.
    pub destination: DestinationName,
    /// The provider's guarantees.
    pub terms: Terms,
    /// Random bits that identify this call.
    pub token: u128,
}

impl Attempt {
    /// Sends the request if that is safe, and returns the outcome.
    pub async fn run(&self, provider: &mut impl Conversation, log: &impl InDoubtLog) -> Outcome {
        self.try_run(provider, log).await.unwrap_or_else(|stopped| stopped)
    }

    /// The steps of `run`. `Err` is an outcome that ends the attempt before the request is sent.
    async fn try_run(
        &self,
        provider: &mut impl Conversation,
        log: &impl InDoubtLog,
    ) -> Result<Outcome, Outcome> {
        // Connect first, so that an unreachable provider leaves no in-doubt record after a crash.
        provider.connect().await?;
        let call = OutgoingCall {
            id: self.event.id.clone(),
            destination: self.destination.clone(),
            token: format!("{:032x}", self.token),
            within: provider.left(),
        };
        // Record the call as in doubt, and learn about earlier calls.
        let mut request = Fingerprint::new(&self.event, self.terms.second_copy == SecondCopy::Harmless);
        request.is_push |= provider.is_handler();
        let (key, past) = match log.depart_checked(&call, &request).await {
            Ok(known) => known.map_err(|conflict| conflict.outcome())?,
            Err(error) => {
                if matches!(error, StoreError::CommitUnknown(_)) {
                    // The record may exist although nothing will be sent, so remove it.
                    record_end(log, &call, true).await;
                }
                return Err(unrecorded(&error));
            }
        };
        let is_only_call_in_doubt = !matches!(past, Past::Doubted(_));
        if past != Past::Clear {
            provider.follows_earlier_copy();
        }
        // Send the request, unless an earlier call's answer is used instead. A confirmed call is repeated
        // only if a duplicate is safe.
        let earlier_answer = match past {
            Past::Clear => None,
            Past::Done(answer, since) => {
                (!self.terms.is_duplicate_safe(since, call.within)).then_some(answer)
            }
            Past::Doubted(earlier) => self.resolve(earlier, &call, &key, provider, log).await?,
        };
        let reply = match earlier_answer {
            Some(answer) => Reply::Decided(answer),
            None => provider.send(&key).await,
        };
        let (outcome, had_no_effect) = match reply {
            Reply::Decided(answer) => return Ok(self.decided(key, answer)),
            Reply::Invalid(answer) => (declined(self.ending(key, answer, false), false, ""), true),
            Reply::Stuck(answer) => {
                let why = ", and stored that failure under the idempotency key, so the effect may have been done: \
                     ask the provider";
                (declined(self.ending(key, answer, false), true, why), false)
            }
            Reply::Undone(outcome) => (outcome, true),
            Reply::Open(outcome) => (outcome, false),
        };
        // Remove the in-doubt record only if this call had no effect and no earlier one is in doubt: a
        // rejected retry says nothing about the earlier calls.
        let cleared =
            had_no_effect && (is_only_call_in_doubt || !is_enabled(Safeguard::DoubtOutlivesRefusal));
        record_end(log, &call, cleared).await;
        Ok(outcome)
    }

    /// Resolves an in-doubt call. Returns its answer, or `None` if it is safe to send again.
    async fn resolve(
        &self,
        earlier: InDoubtCall,
        call: &OutgoingCall,
        key: &str,
        provider: &mut impl Conversation,
        log: &impl InDoubtLog,
    ) -> Result<Option<Answer>, Outcome> {
        if let Some(reason) = self.terms.operator_instructions(&self.destination, &earlier, call.within) {
            return Err(Outcome::Doubtful { reason, again: None });
        }
        if earlier.heard.is_some() {
            return Ok(earlier.heard);
        }
        // Ask the provider. Finding nothing counts only once the last call has been over for `settled`.
        if let Some(settled) = self.terms.settled {
            if let Some(found) = provider.look_up(key).await? {
                return Ok(Some(found));
            }
            // A cached answer describes the provider as it was when the answer was made.
            let age = provider.lookup_age();
            let quiet = earlier.quiet.saturating_sub(age);
            let remaining = settled.saturating_sub(quiet);
            if (!remaining.is_zero() || quiet.is_zero()) && is_enabled(Safeguard::SettledLookup) {
                let reason = match age.as_secs() {
                    0 => "the lookup found nothing, but the provider may still be processing the last call"
                        .into(),
                    age => format!(
                        "the lookup found nothing, but its answer came from a cache and is {age} s old, too \
                         old to rule out the last call: turn off caching for the lookup URL"
                    ),
                };
                return Err(Outcome::Doubtful { reason, again: Some(remaining) });
            }
        }
        if log.depart_again(call, &earlier.token).await.map_err(|error| unrecorded(&error))? {
            return Ok(None);
        }
        Err(Outcome::Doubtful {
            reason: "another relay is sending this event".into(),
            again: Some(Duration::ZERO),
        })
    }

    fn decided(&self, key: String, answer: Answer) -> Outcome {
        let ending = self.ending(key, answer, true);
        match ending.answer.verdict {
            Verdict::Confirmed => Outcome::Confirmed(Proof::Answered(ending)),
            Verdict::Rejected => declined(ending, true, ""),
        }
    }

    /// Builds the record of an answer. `conclusive` means that it also covers all earlier calls.
    fn ending(&self, key: String, answer: Answer, conclusive: bool) -> Arc<Ending> {
        let event = Arc::clone(&self.event);
        let destination = self.destination.clone();
        let harmless = self.terms.second_copy == SecondCopy::Harmless;
        Arc::new(Ending { event, destination, key, answer, conclusive, harmless })
    }
}

/// Records that the call has stopped sending, and removes its in-doubt record if `cleared`. Errors are
/// ignored: the call then stays in doubt, which is safe.
async fn record_end(log: &impl InDoubtLog, call: &OutgoingCall, cleared: bool) {
    let _ = log.land(call, cleared).await;
}

/// Builds the outcome of a rejection. `for_good` means that no retry can help, and `why` is added to the
/// error text.
fn declined(ending: Arc<Ending>, for_good: bool, why: &str) -> Outcome {
    let reason = answer_reason(ending.answer.status.unwrap_or_default(), why, &ending.answer.body);
    Outcome::Declined { reason, ending, for_good }
}

/// Builds the outcome of a call that was not sent, because its in-doubt record could not be written.
fn unrecorded(error: &StoreError) -> Outcome {
    Outcome::Refused {
        reason: format!("not sent, because the call could not be recorded first: {error}"),
        retry_after: None,
    }
}
