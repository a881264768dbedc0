//! Effects outside the database: a payment, a text message. One that may have been done is never repeated on hope.
//!
//! ```text
//! connect ─► commit the doubt ─┬ there was none ───────────────────────────────────────────► send
//!                              ├ the id has records of another request ───────────────────► operator
//!                              ├ its answer is known ──────────────────────────────────────► that answer
//!                              └ there was one ─┬ look-up ─┬ found ────────────────────────► that answer
//!                                               │          ├ absent, long enough after it ─► send
//!                                               │          └ absent too early, or failed ──► wait
//!                                               └ none ────┬ key remembered, or harmless ──► send
//!                                                          └ else ─────────────────────────► operator
//! ```
//!
//! The doubt is committed before the first byte and goes with the settle, so it does not matter who brings a row back: a sweep, a
//! replay, an older relay, a hand (`docs/internals/decisions/0018`).

mod answer;
mod fingerprint;

use std::sync::Arc;
use std::time::Duration;

use crate::event::{Event, EventId};
use crate::outcome::{Outcome, Proof, answer_reason};
use crate::ports::StoreError;
use crate::route::DestinationName;
use crate::safeguard::{Safeguard, stands};

pub use answer::{Answer, Ending, LearntBy, Verdict, key_of};
pub use fingerprint::{Fingerprint, IdConflict};

// Earlier names, kept so that existing programs compile.
#[doc(hidden)]
pub use self::InDoubtCall as Doubted;
#[doc(hidden)]
pub use self::InDoubtLog as Doubts;

/// What a second copy of a request does at a provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecondCopy {
    /// Nothing: the provider knows it by its key, for so long after the first one.
    Recognised(Duration),
    /// The effect once more.
    Harmful,
    /// Nothing that anybody minds.
    Harmless,
}

/// What a provider promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Terms {
    /// What a second copy does.
    pub second_copy: SecondCopy,
    /// So long after a copy a look-up shows what came of it; `None` where nothing can be looked up.
    pub settled: Option<Duration>,
}

impl Terms {
    /// Whether a copy is safe that arrives `within` this span from now, when the first one left `since` ago.
    pub fn bears_copy(&self, since: Duration, within: Duration) -> bool {
        match self.second_copy {
            SecondCopy::Harmless => true,
            SecondCopy::Harmful => false,
            SecondCopy::Recognised(kept) => {
                since.saturating_add(within) < kept || !stands(Safeguard::DoubtAge)
            }
        }
    }

    /// Why only people can go on with this doubt at the destination of these terms, if that is so.
    pub fn needs_people(
        &self,
        here: &DestinationName,
        doubt: &InDoubtCall,
        within: Duration,
    ) -> Option<String> {
        let why = match self.second_copy {
            _ if doubt.heard.is_some() => return None,
            SecondCopy::Harmless => return None,
            // The routes were changed, perhaps because that provider failed.
            _ if doubt.destination != *here => {
                format!("{here} knows nothing of what went to {}", doubt.destination)
            }
            _ if self.settled.is_some() || self.bears_copy(doubt.since, within) => return None,
            SecondCopy::Recognised(_) => "the provider no longer knows the key".into(),
            SecondCopy::Harmful => "a second copy would do it again".into(),
        };
        Some(format!(
            "may have been done at {} UTC, and {why}: ask the provider, then run `consign dead resolve ID --done REFERENCE` or \
             `consign dead requeue ID --new-effect`",
            doubt.at
        ))
    }
}

/// A copy that is about to leave.
#[derive(Clone, Debug)]
pub struct Departure {
    /// Its event.
    pub id: EventId,
    /// Where it goes.
    pub destination: DestinationName,
    /// Names this copy; 32 random characters.
    pub token: String,
    /// No byte of it leaves later than this from now.
    pub within: Duration,
}

/// What was known of an effect before a departure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Past {
    /// No copy can have had an effect.
    Clear,
    /// One may.
    Doubted(InDoubtCall),
    /// It was confirmed; its first copy left so long ago.
    Done(Answer, Duration),
}

/// Copies have left, and their effect is not settled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InDoubtCall {
    /// Where they went.
    pub destination: DestinationName,
    /// The token of the last one.
    pub token: String,
    /// When the first one left, for people.
    pub at: String,
    /// How long ago that is.
    pub since: Duration,
    /// For how long nothing of the last one has left any more; zero while it may.
    pub quiet: Duration,
    /// An answer that came too late for its settle.
    pub heard: Option<Answer>,
}

/// Where doubts are kept: in the outbox's database, by its clock. Each call returns after its COMMIT.
pub trait InDoubtLog: Send + Sync {
    /// Gives the effect's key and its past. Where there was no doubt there is one now, under the departure's token.
    fn depart(&self, copy: &Departure) -> impl Future<Output = Result<(String, Past), StoreError>> + Send;

    /// As [`InDoubtLog::depart`], but records of another request under the same id never count as this request's past. The store
    /// either replaces them and assigns a new key, or reports the conflict and records nothing. The default compares nothing.
    fn depart_checked(
        &self,
        copy: &Departure,
        _request: &Fingerprint,
    ) -> impl Future<Output = Result<Result<(String, Past), IdConflict>, StoreError>> + Send {
        async { self.depart(copy).await.map(Ok) }
    }

    /// Makes this copy the last one of a doubt. False when that is no longer `last`, or an answer was heard meanwhile.
    fn depart_again(
        &self,
        copy: &Departure,
        last: &str,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send;

    /// Nothing more leaves of this copy; with `cleared` the doubt is over. It changes nothing once another copy has left.
    fn land(&self, copy: &Departure, cleared: bool) -> impl Future<Output = Result<(), StoreError>> + Send;
}

/// What came of a copy, by evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The provider's last word about the effect.
    Decided(Answer),
    /// It finds fault with the request, and did nothing.
    Invalid(Answer),
    /// It has stored a failure under the key: nobody knows what it did, and it will say nothing else.
    Stuck(Answer),
    /// This copy certainly had no effect.
    Undone(Outcome),
    /// It may have had one.
    Open(Outcome),
}

/// One attempt's talk with a provider, all of it under one deadline.
pub trait Conversation: Send {
    /// What is left until the deadline. No byte leaves after it.
    fn left(&self) -> Duration;

    /// Makes the request and a connection ready, and sends nothing.
    fn connect(&mut self) -> impl Future<Output = Result<(), Outcome>> + Send;

    /// Called before [`Conversation::send`] when an earlier copy may have arrived. Some answers then refer to that copy.
    fn follows_earlier_copy(&mut self) {}

    /// Sends one copy under this key, never two.
    fn send(&mut self, key: &str) -> impl Future<Output = Reply> + Send;

    /// Asks whether the effect was done; `None` says that the provider shows none.
    fn look_up(&mut self, key: &str) -> impl Future<Output = Result<Option<Answer>, Outcome>> + Send;

    /// How long the answer to the last look-up had been in a cache.
    fn lookup_age(&self) -> Duration {
        Duration::ZERO
    }
}

/// One attempt at an effect.
#[derive(Clone, Debug)]
pub struct Attempt {
    /// The request.
    pub event: Arc<Event>,
    /// Where it goes.
    pub destination: DestinationName,
    /// What the provider promises.
    pub terms: Terms,
    /// Random bits that name its copy.
    pub token: u128,
}

impl Attempt {
    /// Sends a copy if that is safe, and tells what the effect came to.
    pub async fn run(&self, provider: &mut impl Conversation, doubts: &impl InDoubtLog) -> Outcome {
        self.go(provider, doubts).await.unwrap_or_else(|stopped| stopped)
    }

    async fn go(
        &self,
        provider: &mut impl Conversation,
        doubts: &impl InDoubtLog,
    ) -> Result<Outcome, Outcome> {
        // First, so that a provider that is away makes no doubts, whoever is killed meanwhile.
        provider.connect().await?;
        let copy = Departure {
            id: self.event.id.clone(),
            destination: self.destination.clone(),
            token: format!("{:032x}", self.token),
            within: provider.left(),
        };
        let request = Fingerprint::new(&self.event, self.terms.second_copy == SecondCopy::Harmless);
        let (key, past) = match doubts.depart_checked(&copy, &request).await {
            Ok(known) => known.map_err(|conflict| conflict.outcome())?,
            Err(error) => {
                if matches!(error, StoreError::CommitUnknown(_)) {
                    land(doubts, &copy, true).await;
                }
                return Err(unrecorded(&error));
            }
        };
        let first = !matches!(past, Past::Doubted(_));
        if past != Past::Clear {
            provider.follows_earlier_copy();
        }
        let known = match past {
            Past::Clear => None,
            Past::Done(answer, since) => (!self.terms.bears_copy(since, copy.within)).then_some(answer),
            Past::Doubted(doubt) => self.clear_up(doubt, (&copy, &key), provider, doubts).await?,
        };
        let reply = match known {
            Some(answer) => Reply::Decided(answer),
            None => provider.send(&key).await,
        };
        let (outcome, undone) = match reply {
            Reply::Decided(answer) => return Ok(self.decided(key, answer)),
            Reply::Invalid(answer) => (declined(self.ending(key, answer, false), false, ""), true),
            Reply::Stuck(answer) => {
                let why =
                    ", which it has stored under the key, so the effect may have been done: ask the provider";
                (declined(self.ending(key, answer, false), true, why), false)
            }
            Reply::Undone(outcome) => (outcome, true),
            Reply::Open(outcome) => (outcome, false),
        };
        // A refusal says nothing about the copies before it.
        land(doubts, &copy, undone && (first || !stands(Safeguard::DoubtOutlivesRefusal))).await;
        Ok(outcome)
    }

    /// The answer to an earlier copy, or `None` when this one may leave.
    async fn clear_up(
        &self,
        doubt: InDoubtCall,
        (copy, key): (&Departure, &str),
        provider: &mut impl Conversation,
        doubts: &impl InDoubtLog,
    ) -> Result<Option<Answer>, Outcome> {
        if let Some(reason) = self.terms.needs_people(&self.destination, &doubt, copy.within) {
            return Err(Outcome::Doubtful { reason, again: None });
        }
        if doubt.heard.is_some() {
            return Ok(doubt.heard);
        }
        if let Some(settled) = self.terms.settled {
            if let Some(found) = provider.look_up(key).await? {
                return Ok(Some(found));
            }
            // A cached answer describes the provider as it was when the answer was made.
            let age = provider.lookup_age();
            let quiet = doubt.quiet.saturating_sub(age);
            let rest = settled.saturating_sub(quiet);
            if (!rest.is_zero() || quiet.is_zero()) && stands(Safeguard::SettledLookup) {
                let reason = match age.as_secs() {
                    0 => "the look-up finds nothing, and the last copy may still be at work".into(),
                    age => format!(
                        "the look-up finds nothing, but its answer came from a cache and is {age} s old, too old to rule out \
                         the last call: turn off caching for the look-up url"
                    ),
                };
                return Err(Outcome::Doubtful { reason, again: Some(rest) });
            }
        }
        if doubts.depart_again(copy, &doubt.token).await.map_err(|error| unrecorded(&error))? {
            return Ok(None);
        }
        Err(Outcome::Doubtful { reason: "another relay is at it".into(), again: Some(Duration::ZERO) })
    }

    fn decided(&self, key: String, answer: Answer) -> Outcome {
        let ending = self.ending(key, answer, true);
        match ending.answer.verdict {
            Verdict::Confirmed => Outcome::Confirmed(Proof::Answered(ending)),
            Verdict::Rejected => declined(ending, true, ""),
        }
    }

    fn ending(&self, key: String, answer: Answer, conclusive: bool) -> Arc<Ending> {
        let (event, destination) = (Arc::clone(&self.event), self.destination.clone());
        let harmless = self.terms.second_copy == SecondCopy::Harmless;
        Arc::new(Ending { event, destination, key, answer, conclusive, harmless })
    }
}

/// When this fails the doubt stays as it is, which errs on the safe side.
async fn land(doubts: &impl InDoubtLog, copy: &Departure, cleared: bool) {
    let _ = doubts.land(copy, cleared).await;
}

fn declined(ending: Arc<Ending>, for_good: bool, why: &str) -> Outcome {
    let reason = answer_reason(ending.answer.status.unwrap_or_default(), why, &ending.answer.body);
    Outcome::Declined { reason, ending, for_good }
}

fn unrecorded(error: &StoreError) -> Outcome {
    Outcome::Refused {
        reason: format!("nothing is sent before that is recorded: {error}"),
        retry_after: None,
    }
}
