//! Lists and resolves HTTP calls that are in doubt or were executed twice.
//!
//! In the code, an HTTP call to a provider is an *effect*. It is *open* while it is in doubt (`doubtful`), or was
//! executed twice (`doubled`) and no operator has resolved that. A *follow-up event* is an outbox event that
//! consign writes to announce a call's result.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use consign::effects::{Meaning, Options, SecondCopy};
use consign_config::{Config, OutboxConfig};
use consign_core::effect::{Answer, Ending, LearntBy, Verdict};
use consign_core::event::{Event, EventId};
use consign_core::route::DestinationName;
use consign_store::Outbox;
use consign_store::effect::{EffectRecords, InDoubtRecord, OpenEffects, ResultRecord};
use consign_store::record::Audit;
use serde::Serialize;

use crate::push;
use crate::tasks::Task;

/// An HTTP call that is in doubt or was executed twice.
#[derive(Clone, Debug, Serialize)]
pub struct Open {
    pub event_id: String,
    pub destination: String,
    /// `doubled` or `doubtful`.
    pub kind: &'static str,
    /// The idempotency key to look up at the provider.
    pub key: String,
    /// The provider's own ids for the executions that are known.
    pub references: Vec<String>,
    /// The call's state and the next step, phrased to follow a subject such as "the HTTP call".
    pub text: String,
}

impl Open {
    /// Converts the records in `open`, duplicated calls first.
    pub fn all(config: &Config, open: &OpenEffects) -> Vec<Self> {
        let doubts = open.doubts.iter().filter_map(|record| Self::doubtful(config, record, None));
        open.doubles.iter().map(Self::doubled).chain(doubts).collect()
    }

    /// Describes a call that the provider executed twice.
    pub fn doubled(result: &ResultRecord) -> Self {
        let references: Vec<String> =
            result.answer.reference.iter().chain(&result.second_reference).cloned().collect();
        let next = if result.doubled {
            "undo one of them at the provider, then run `consign calls resolve`"
        } else {
            "an operator has resolved this"
        };
        Self {
            event_id: result.event_id.clone(),
            destination: result.destination.clone(),
            kind: "doubled",
            key: result.key.clone(),
            text: format!("was executed twice, as {}: {next}", references.join(" and ")),
            references,
        }
    }

    /// Describes an in-doubt call. `status` is the event's status, if the caller has read it.
    pub(crate) fn doubtful(config: &Config, record: &InDoubtRecord, status: Option<&str>) -> Option<Self> {
        let doubt = record.doubt.as_ref()?;
        // A response that arrived after the relay had stopped waiting.
        let heard = doubt.heard.as_ref();
        let next = match find_provider(config, &record.destination) {
            _ if heard.is_some() => "its response arrived late, and the next attempt records it",
            Some(options) if options.lookup.is_some() => "the next attempt looks it up at the provider",
            Some(_) | None => "the next attempt sends it with the same key",
        };
        let next = match status {
            Some("DEAD") => format!("after `consign dead requeue`, {next}"),
            Some("DISCARDED") => {
                "the event was discarded, so no further attempt is made; `consign dead resolve` records the outcome".into()
            }
            Some(_) => next.into(),
            None => format!("{next} (if the event is DEAD, requeue it first)"),
        };

        Some(Self {
            event_id: record.event_id.clone(),
            destination: record.destination.clone(),
            kind: "doubtful",
            key: record.key(),
            references: heard
                .and_then(|answer| answer.reference.clone())
                .into_iter()
                .chain(record.second_reference.clone())
                .collect(),
            text: operator_action(config, record)
                .filter(|_| status != Some("DISCARDED"))
                .unwrap_or_else(|| format!("may have been executed at {} UTC; {next}", doubt.at)),
        })
    }
}

fn find_provider<'c>(config: &'c Config, name: &str) -> Option<&'c Options> {
    config.destinations.get(&DestinationName::new(name))?.provider()
}

/// Returns instructions for the operator, or `None` if a relay can resolve the in-doubt call by itself.
fn operator_action(config: &Config, record: &InDoubtRecord) -> Option<String> {
    let options = find_provider(config, &record.destination)?;
    let doubt = record.doubt.as_ref()?;
    options.terms().operator_instructions(&doubt.destination, doubt, options.limits.deadline)
}

/// Returns up to `limit` in-doubt calls and `limit` duplicated calls for each provider, and the number of all such calls.
pub async fn open(config: &Config, outbox: &Outbox, limit: u32) -> anyhow::Result<(Vec<Open>, u64)> {
    let mut listed = Vec::new();
    let mut total = 0;
    for (name, _) in config.providers() {
        let calls = push::open_calls(config, outbox, name.as_str(), Duration::ZERO, limit).await?;
        total += calls.doubtful + calls.doubled;
        listed.extend(Open::all(config, &calls));
    }
    Ok((listed, total))
}

/// Returns the records of these events' calls. A config without HTTP calls need not have their tables.
async fn read_records(config: &Config, outbox: &Outbox, ids: &[EventId]) -> anyhow::Result<EffectRecords> {
    Ok(if config.has_effects() { outbox.effects(ids).await? } else { EffectRecords::default() })
}

/// Returns instructions for the operator, if the event's call is in doubt and no relay can resolve it.
fn pending_decision(config: &Config, records: &EffectRecords, id: &EventId) -> Option<String> {
    records.doubt(id.as_str())?;
    operator_action(config, records.doubts.get(id.as_str())?)
}

/// Returns why the event's call, which has succeeded, must not be sent again.
fn harmful_repeat(config: &Config, records: &EffectRecords, id: &EventId) -> Option<String> {
    let result = records.done(id.as_str())?;
    let options = find_provider(config, &result.destination)?;
    (!options.terms().is_duplicate_safe(result.since, options.limits.deadline)).then(|| {
        format!(
            "was already executed at {}, which would execute it again: write a new event if you want that",
            result.destination
        )
    })
}

/// Returns the events that a relay would not send again, with reasons. The relay enforces this; here it only
/// produces an early error message.
pub async fn withheld(
    config: &Config,
    outbox: &Outbox,
    ids: &[EventId],
) -> anyhow::Result<HashMap<EventId, String>> {
    let records = read_records(config, outbox, ids).await?;
    let why = |id| pending_decision(config, &records, id).or_else(|| harmful_repeat(config, &records, id));
    Ok(ids.iter().filter_map(|id| Some((id.clone(), why(id)?))).collect())
}

/// Returns those of the [`withheld`] events whose call is in doubt.
pub async fn undecided(config: &Config, outbox: &Outbox, ids: &[EventId]) -> anyhow::Result<Vec<EventId>> {
    let records = read_records(config, outbox, ids).await?;
    Ok(ids.iter().filter(|id| pending_decision(config, &records, id).is_some()).cloned().collect())
}

/// Returns whether the provider has declined a call, even if the config counts that as confirmed. Of the statuses, only
/// 402 is certain: a 409 may mean that an earlier request has succeeded.
pub fn is_declined(answer: &Answer) -> bool {
    answer.is_declined_by_operator() || answer.verdict == Verdict::Confirmed && answer.status == Some(402)
}

/// Returns whether the event is a push that may be repeated, so that its unknown outcome needs no decision.
pub async fn is_plain_push(config: &Config, outbox: &Outbox, event: &Event) -> anyhow::Result<bool> {
    let route = config.routes.resolve(event);
    Ok(route.is_ok_and(|route| push::retries_safely(config, route.destination.as_str()))
        && withheld(config, outbox, std::slice::from_ref(&event.id)).await?.is_empty())
}

/// Returns the idempotency keys of those events whose call to a provider is in doubt, by event id.
pub async fn keys_in_doubt(
    config: &Config,
    outbox: &Outbox,
    ids: &[EventId],
) -> anyhow::Result<HashMap<String, String>> {
    let records = read_records(config, outbox, ids).await?;
    let in_doubt = records.doubts.values().filter(|record| {
        records.doubt(&record.event_id).is_some() && !push::retries_safely(config, &record.destination)
    });
    Ok(in_doubt.map(|record| (record.event_id.clone(), record.key())).collect())
}

/// Checks a provider's reference that an operator has entered.
pub fn reference(text: &str) -> anyhow::Result<String> {
    ensure!((1..=255).contains(&text.len()), "for the provider's reference, use 1 to 255 bytes");
    Ok(text.to_owned())
}

/// Returns the follow-up events that can mean success at a destination. With several, [`resolve`] needs one.
pub fn follow_ups<'c>(config: &'c Config, destination: &str) -> Vec<&'c String> {
    find_provider(config, destination).map(success_event_types).unwrap_or_default()
}

/// Like [`follow_ups`], for a call that the provider has declined.
pub fn declined_follow_ups<'c>(config: &'c Config, destination: &str) -> Vec<&'c String> {
    let declines = find_provider(config, destination).map(declines).unwrap_or_default();
    declines.into_keys().collect()
}

/// What an operator has found in the provider's records.
#[derive(Clone, Copy, Debug)]
pub enum CallDecision<'r> {
    /// The provider executed the call. `reference` is its id for that execution.
    Done { reference: &'r str },
    /// The provider received the call, and declined it.
    Declined,
}

/// Records an operator's decision on the call of a dead or discarded event, or on a task. Returns the stored answer.
pub async fn resolve(
    config: &Config,
    (declared, outbox): (&OutboxConfig, &Outbox),
    id: &EventId,
    (decision, follow_up): (CallDecision<'_>, Option<String>),
    audit: &Audit,
) -> anyhow::Result<Answer> {
    let traced = outbox
        .trace(id)
        .await?
        .context("there is no such event: run `consign dead list` to see the dead letters")?;
    let event = traced.event.map_err(anyhow::Error::msg)?;
    let destination = config.routes.resolve(&event)?.destination;
    let options = find_provider(config, destination.as_str()).with_context(|| {
        format!("the event goes to {destination}, which is not an HTTP provider: requeue or discard it")
    })?;

    if let CallDecision::Done { reference } = decision
        && let Some(task) = Task::find(config, (declared, outbox), &event).await?
    {
        return task.mark_done(outbox, Some(reference), audit).await;
    }
    // Without its marker, a SENT push would be reported as lost, and a repair would send it again.
    let consumer = push::consumer_at(config, destination.as_str(), &event);
    ensure!(
        !consumer.is_some_and(|it| config.keeps_records(it))
            || !is_plain_push(config, outbox, &event).await?,
        "the event is a push to a handler, so requeue or discard it; only a task whose rows of consign_progress are in \
         the outbox's database can be marked as done"
    );

    let answer = match decision {
        CallDecision::Done { reference } => Answer {
            reference: Some(reference.into()),
            follow_up: success_follow_up(options, &destination, follow_up)?,
            ..Answer::bare(Verdict::Confirmed, LearntBy::Person)
        },
        CallDecision::Declined => declined_answer(options, &destination, follow_up.as_deref())?,
    };

    // A result under this id may belong to an earlier event. `effects_of` returns only this event's own.
    let records = outbox.effects(std::slice::from_ref(id)).await?;
    ensure!(
        records.done(id.as_str()).is_none() || outbox.effects_of(&event).await?.done(id.as_str()).is_some(),
        "the event was never sent, because its id was used before for another request: run `consign dead requeue ID \
         --new-effect`, or discard it"
    );

    let was_discarded = traced.status == "DISCARDED";
    if was_discarded || matches!(decision, CallDecision::Declined) {
        let doubt = records
            .doubt(id.as_str())
            .context("the call is not in doubt: run `consign trace` on the event to see its result")?;
        ensure!(
            doubt.heard.is_none() || was_discarded,
            "the provider's response has arrived late: run `consign dead requeue ID`, which records it"
        );
        let has_succeeded = doubt.heard.as_ref().is_some_and(|late| {
            late.verdict == Verdict::Confirmed && late.status.is_none_or(|status| status < 400)
        });
        ensure!(
            !has_succeeded || matches!(decision, CallDecision::Done { .. }),
            "a late response of the provider shows that it has executed the call: mark the call as done"
        );
    }

    let key = records.key(id);
    let harmless = options.second_copy == SecondCopy::Harmless;
    let ending = Ending {
        event: Arc::new(event),
        destination,
        key,
        answer: answer.clone(),
        conclusive: true,
        harmless,
    };
    ensure!(
        outbox.resolve_effect(ending, was_discarded, audit).await?,
        "the event is {}, but only a DEAD or DISCARDED event can be resolved",
        traced.status
    );
    Ok(answer)
}

/// Chooses the follow-up event of an executed call: the one that the operator named, or else the only one that means
/// success.
fn success_follow_up(
    options: &Options,
    destination: &DestinationName,
    named: Option<String>,
) -> anyhow::Result<Option<String>> {
    let Some(named) = named else {
        return match &success_event_types(options)[..] {
            events @ [_, _, ..] => {
                bail!("several follow-up events can mean success: give --event with one of {events:?}")
            }
            events => Ok(events.first().map(ToString::to_string)),
        };
    };
    let of_rules = options.answers.iter().map(|rule| &rule.event);
    let known: Vec<&String> =
        of_rules.chain(options.lookup.iter().map(|lookup| &lookup.event)).flatten().collect();
    ensure!(
        known.contains(&&named),
        "--event {named:?} is not a follow-up event of {destination}: use one of {known:?}"
    );
    Ok(Some(named))
}

/// Returns the answer that a relay would have stored if it had received the provider's refusal.
fn declined_answer(
    options: &Options,
    destination: &DestinationName,
    named: Option<&str>,
) -> anyhow::Result<Answer> {
    let declines = declines(options);
    let events: Vec<&String> = declines.keys().copied().collect();
    let chosen = if let Some(named) = named {
        let found = declines.iter().find(|(event, _)| event.as_str() == named);
        Some(found.with_context(|| {
            format!("--event {named:?} is not a follow-up event of a call that {destination} declines: use one of {events:?}")
        })?)
    } else {
        ensure!(
            events.len() <= 1,
            "several follow-up events can mean a declined call: give --event with one of {events:?}"
        );
        declines.first_key_value()
    };

    let verdict = chosen.map_or(Verdict::Rejected, |(_, verdict)| *verdict);
    Ok(Answer {
        follow_up: chosen.map(|(event, _)| (*event).clone()),
        ..Answer::bare(verdict, LearntBy::Person)
    })
}

/// Returns the follow-up events that can mean a declined call, with the verdicts of their rules. A config may count
/// a refusal such as 402 as confirmed, so that it makes no dead letter.
fn declines(options: &Options) -> BTreeMap<&String, Verdict> {
    let successes = success_event_types(options);
    let mut declines = BTreeMap::new();
    for rule in &options.answers {
        let (Meaning::Decided(verdict), Some(event)) = (rule.meaning, &rule.event) else { continue };
        let has_only_errors = rule.condition.statuses.iter().all(|statuses| *statuses.start() >= 400);
        if verdict == Verdict::Rejected || (has_only_errors && !successes.contains(&event)) {
            declines.entry(event).or_insert(verdict);
        }
    }
    declines
}

/// Returns the types of the follow-up events that are configured for a successful call.
fn success_event_types(options: &Options) -> Vec<&String> {
    let rules = options.answers.iter().filter(|rule| {
        rule.meaning == Meaning::Decided(Verdict::Confirmed)
            && rule.condition.statuses.iter().any(|statuses| *statuses.start() < 300)
    });
    let mut events: Vec<&String> = rules.filter_map(|rule| rule.event.as_ref()).collect();
    events.sort();
    events.dedup();
    // If the lookup has a follow-up event, it is the only candidate.
    options.lookup.as_ref().and_then(|lookup| lookup.event.as_ref()).map_or(events, |event| vec![event])
}
