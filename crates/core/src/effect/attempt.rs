//! Runs one attempt at an HTTP call: records the call as in doubt, decides whether the request may be sent, and
//! turns the provider's reply into an outcome. The parent module has a diagram of that decision.
//!
//! The [`InDoubtLog`] stores those records: a call *departs* before its first byte is sent, and *lands* when it has
//! stopped sending. An `Ending` is the provider's answer, in the form that the settle stores.

use std::sync::Arc;
use std::time::Duration;

use super::{
    Conversation, Fingerprint, InDoubtCall, InDoubtLog, OutgoingCall, Past, Reply, SecondCopy, Terms,
};
use crate::answer::{Answer, Ending, Verdict};
use crate::event::Event;
use crate::outcome::{Answerer, Outcome, Proof, answer_detail, package_detail};
use crate::ports::StoreError;
use crate::route::DestinationName;
use crate::safeguard::Safeguard;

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

/// Whether the provider may have acted on a request that got no final answer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    Possible,
    RuledOut,
}

/// Whether a rejected request could succeed later.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Retry {
    MayHelp,
    Useless,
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
            reference: None,
        };
        // The fingerprint detects an event id that was used before for a different request.
        let mut request = Fingerprint::new(&self.event, self.terms.duplicates == SecondCopy::Harmless);
        request.is_push |= provider.is_handler();
        let by = if request.is_push { Answerer::Handler } else { Answerer::Provider };
        let (key, past) = record_start(log, &call, &request).await?;
        let has_earlier_call_in_doubt = matches!(past, Past::Doubted(_));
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

        let (outcome, effect) = match reply {
            Reply::Decided(answer) => return Ok(self.final_outcome(by, key, answer)),
            Reply::Invalid(answer) => {
                (declined(by, self.answer_record(key, answer), Retry::MayHelp, ""), Effect::RuledOut)
            }
            Reply::Rejected(answer) => {
                let reason = by.reason(&package_detail(answer.status.unwrap_or_default(), "", &answer.body));
                let ending = Arc::new(self.answer_record(key, answer));
                (Outcome::Declined { reason, ending, for_good: true }, Effect::RuledOut)
            }
            Reply::Stuck(answer) => {
                let why = ", and stored that failure under the idempotency key, so the effect may have been done: \
                     ask the provider";
                (declined(by, self.answer_record(key, answer), Retry::Useless, why), Effect::Possible)
            }
            Reply::Undone(outcome) => (outcome, Effect::RuledOut),
            Reply::Open(outcome) => (outcome, Effect::Possible),
        };

        let reference = if let Outcome::Failed(answer) = &outcome { answer.reference.clone() } else { None };
        let call = OutgoingCall { reference, ..call };

        // A rejected retry says nothing about the earlier calls, so they stay in doubt.
        let stays_in_doubt = effect == Effect::Possible
            || (has_earlier_call_in_doubt && !Safeguard::DoubtOutlivesRefusal.is_disabled_by_test());
        record_end(log, &call, if stays_in_doubt { Effect::Possible } else { Effect::RuledOut }).await;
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
        // If only an operator can decide, no retry is scheduled.
        if let Some(reason) = self.terms.operator_instructions(&self.destination, &earlier, call.within) {
            return Err(Outcome::Doubtful { reason, again: None });
        }
        if let Some(late_answer) = earlier.heard {
            return Ok(Some(late_answer));
        }

        // `settled` is set only if the provider has a lookup.
        if let Some(lookup_delay) = self.terms.settled {
            if let Some(found) = provider.look_up(key).await? {
                return Ok(Some(found));
            }
            if let Some(wait) = wait_after_empty_lookup(&earlier, lookup_delay, provider.lookup_age()) {
                return Err(wait);
            }
        }

        // This is a compare-and-swap on the earlier call's token, so only one relay sends the retry.
        let is_retry_recorded =
            log.depart_again(call, &earlier.token).await.map_err(|error| unrecorded(&error))?;
        if is_retry_recorded {
            return Ok(None);
        }
        Err(Outcome::Doubtful {
            reason: "another relay is sending this event".into(),
            again: Some(Duration::ZERO),
        })
    }

    /// Builds the outcome of a final answer, which also covers all earlier calls.
    fn final_outcome(&self, by: Answerer, key: String, answer: Answer) -> Outcome {
        let ending = Ending { conclusive: true, ..self.answer_record(key, answer) };
        match ending.answer.verdict {
            Verdict::Confirmed => Outcome::Confirmed(Proof::Answered(Arc::new(ending))),
            Verdict::Rejected => declined(by, ending, Retry::Useless, ""),
        }
    }

    /// Builds the record of an answer. It covers only this call, and not the earlier ones.
    fn answer_record(&self, key: String, answer: Answer) -> Ending {
        let event = Arc::clone(&self.event);
        let destination = self.destination.clone();
        let harmless = self.terms.duplicates == SecondCopy::Harmless;
        Ending { event, destination, key, answer, conclusive: false, harmless }
    }
}

/// Returns the outcome that postpones the event, if the lookup came too early to rule out the last call. A lookup
/// shows a call reliably only `lookup_delay` after that call has ended.
fn wait_after_empty_lookup(
    earlier: &InDoubtCall,
    lookup_delay: Duration,
    cache_age: Duration,
) -> Option<Outcome> {
    // A cached answer describes the provider as it was when the answer was made.
    let since_call_ended = earlier.quiet.saturating_sub(cache_age);
    let remaining = lookup_delay.saturating_sub(since_call_ended);
    let is_reliable = remaining.is_zero() && !since_call_ended.is_zero();
    if is_reliable || Safeguard::SettledLookup.is_disabled_by_test() {
        return None;
    }
    let reason = match cache_age.as_secs() {
        0 => "the lookup found nothing, but the provider may still be processing the last call".into(),
        age => format!(
            "the lookup found nothing, but its answer came from a cache and is {age} s old, too old to rule out \
             the last call: turn off caching for the lookup URL"
        ),
    };
    Some(Outcome::Doubtful { reason, again: Some(remaining) })
}

/// Commits the call as in doubt. Returns its idempotency key, and what is known about earlier calls.
async fn record_start(
    log: &impl InDoubtLog,
    call: &OutgoingCall,
    request: &Fingerprint,
) -> Result<(String, Past), Outcome> {
    match log.depart_checked(call, request).await {
        Ok(known) => known.map_err(|conflict| conflict.outcome()),
        Err(error) => {
            if matches!(error, StoreError::CommitUnknown(_)) {
                // The record may exist although nothing will be sent, so remove it.
                record_end(log, call, Effect::RuledOut).await;
            }
            Err(unrecorded(&error))
        }
    }
}

/// Records that the call has stopped sending, and removes its in-doubt record if an effect is ruled out. Errors are
/// ignored: the call then stays in doubt, which is safe.
async fn record_end(log: &impl InDoubtLog, call: &OutgoingCall, effect: Effect) {
    let _ = log.land(call, effect == Effect::RuledOut).await;
}

/// Builds the outcome of a rejection. `explanation` is added to the error text.
fn declined(by: Answerer, ending: Ending, retry: Retry, explanation: &str) -> Outcome {
    let reason =
        by.reason(&answer_detail(ending.answer.status.unwrap_or_default(), explanation, &ending.answer.body));
    Outcome::Declined { reason, ending: Arc::new(ending), for_good: retry == Retry::Useless }
}

/// Builds the outcome of a call that was not sent, because its in-doubt record could not be written.
fn unrecorded(error: &StoreError) -> Outcome {
    Outcome::Refused {
        reason: format!("not sent, because the call could not be recorded first: {error}"),
        retry_after: None,
    }
}
