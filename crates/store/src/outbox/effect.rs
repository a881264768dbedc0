//! Records of HTTP calls to providers, stored in the outbox's database.
//!
//! A call is recorded as in doubt before its first byte is sent. The settle replaces that record with the
//! call's result. Only a first push to a handler that deduplicates is sent without a record (`first_push`).
//!
//! In names, an *effect* is such a call, and a *doubt* is a call whose outcome is unknown. A provider's
//! *reference* is its own id for what it did, such as a payment id.
//!
//! This file has the records. `in_doubt` and `before_call` write them before a call, `results` and `follow_up`
//! after it, and `operators` lists and resolves them. All use the two tables through `tables`. `push_cutoff` stops
//! the direct pushes that are older than a marker purge. `task` reads the rows of a client package's task.

use std::collections::HashMap;
use std::time::Duration;

use consign_core::effect::{Answer, HandlerReceipt, InDoubtCall, LearntBy, Verdict, key_of};
use consign_core::event::EventId;
use consign_core::route::DestinationName;

use crate::driver::session::{Bind, Query, Row};
use crate::table::numbers::count;

mod before_call;
pub mod first_push;
pub(crate) mod follow_up;
mod in_doubt;
mod operators;
pub mod push_cutoff;
pub(crate) mod record_lookup;
pub(crate) mod results;
pub(crate) mod tables;
pub mod task;

pub use in_doubt::InDoubtTable;
pub(crate) use operators::CallUpdate;
pub use operators::OpenEffects;

/// Maximum stored length of a provider's reference or request id, which is that of their columns.
const PROVIDER_ID_CHARACTERS_MAX: usize = 255;

/// A row of `consign_effect_doubt`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InDoubtRecord {
    pub event_id: String,
    pub destination: String,
    /// The assigned idempotency key, which replaces the key derived from the event id.
    pub key: Option<String>,
    /// The call with an unknown outcome; `None` if no call can have taken effect.
    pub doubt: Option<InDoubtCall>,
    /// The provider's reference from a late response, or the business key that a failing push handler has named.
    pub reference: Option<String>,
    /// The provider's reference from a second, late response.
    pub second_reference: Option<String>,
}

/// A row of `consign_effect_result`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultRecord {
    pub event_id: String,
    pub destination: String,
    pub key: String,
    pub answer: Answer,
    pub answered_at: String,
    /// Time since the first call started; `Duration::MAX` if that is unknown.
    pub since: Duration,
    /// The provider's reference for a second execution of the same request.
    pub second_reference: Option<String>,
    /// Whether the provider executed the request twice and no operator has resolved that yet.
    pub doubled: bool,
}

/// The in-doubt calls and results of some events, by event id.
#[derive(Clone, Debug, Default)]
pub struct EffectRecords {
    pub doubts: HashMap<String, InDoubtRecord>,
    pub results: HashMap<String, ResultRecord>,
}

impl EffectRecords {
    /// Returns the event's result if the provider confirmed the call.
    pub fn done(&self, id: &str) -> Option<&ResultRecord> {
        self.results.get(id).filter(|result| result.answer.verdict == Verdict::Confirmed)
    }

    /// Returns the event's in-doubt call, unless a confirmed result exists.
    pub fn doubt(&self, id: &str) -> Option<&InDoubtCall> {
        self.doubts.get(id)?.doubt.as_ref().filter(|_| self.done(id).is_none())
    }

    /// Returns the reference in the event's records. That of a push is its business key.
    pub fn reference(&self, id: &str) -> Option<&str> {
        let of_result = self.results.get(id).and_then(|result| result.answer.reference.as_deref());
        of_result.or_else(|| self.doubts.get(id)?.reference.as_deref())
    }

    /// Returns the idempotency key for the event's calls.
    pub fn key(&self, id: &EventId) -> String {
        let given = self.doubts.get(id.as_str()).and_then(|doubt| doubt.key.clone());
        let used = || self.results.get(id.as_str()).map(|result| result.key.clone());
        given.or_else(used).unwrap_or_else(|| key_of(id))
    }
}

impl InDoubtRecord {
    /// Returns the idempotency key that the calls were sent with.
    pub fn key(&self) -> String {
        self.key.clone().unwrap_or_else(|| key_of(&EventId::stored(self.event_id.as_str())))
    }

    fn read(row: &Row) -> Result<Self, sqlx::Error> {
        let in_doubt = |since| {
            Ok::<_, sqlx::Error>(InDoubtCall {
                destination: DestinationName::new(row.get::<String>("destination")?),
                token: row.get("token")?,
                at: row.get("dated")?,
                since,
                quiet: duration(row, "quiet_micros")?.unwrap_or_default(),
                heard: row.get::<Option<String>>("outcome")?.map(|_| decode_answer(row)).transpose()?,
            })
        };
        Ok(Self {
            event_id: row.get("event_id")?,
            destination: row.get("destination")?,
            key: row.get("effect_key")?,
            // A row that only assigns an idempotency key has no start time.
            doubt: duration(row, "since_micros")?.map(in_doubt).transpose()?,
            reference: row.get("reference")?,
            second_reference: row.get("second_reference")?,
        })
    }
}

impl ResultRecord {
    fn read(row: &Row) -> Result<Self, sqlx::Error> {
        Ok(Self {
            event_id: row.get("event_id")?,
            destination: row.get("destination")?,
            key: row.get("effect_key")?,
            answer: decode_answer(row)?,
            answered_at: row.get("dated")?,
            since: duration(row, "since_micros")?.unwrap_or(Duration::MAX),
            second_reference: row.get("second_reference")?,
            doubled: row.get("doubled")?,
        })
    }
}

fn duration(row: &Row, column: &str) -> Result<Option<Duration>, sqlx::Error> {
    Ok(row.get::<Option<i64>>(column)?.map(|micros| Duration::from_micros(count(micros))))
}

/// Decodes the provider's answer, whose columns are the same in both tables.
fn decode_answer(row: &Row) -> Result<Answer, sqlx::Error> {
    let outcome: String = row.get("outcome")?;
    let learnt_by: String = row.get("learnt_by")?;
    let status = row.get::<Option<i64>>("status")?.and_then(|status| status.try_into().ok());
    let receipt = HandlerReceipt::ALL.into_iter().find(|receipt| receipt.word() == learnt_by);
    // A receipt takes the place of the source. Only that of a task which an operator has marked as done has no status.
    let of_receipt = if receipt.is_some() && status.is_none() { LearntBy::Person } else { LearntBy::Answer };
    let mut others = [LearntBy::Lookup, LearntBy::Person].into_iter();
    Ok(Answer {
        verdict: if outcome == Verdict::Rejected.word() { Verdict::Rejected } else { Verdict::Confirmed },
        learnt_by: others.find(|source| source.word() == learnt_by).unwrap_or(of_receipt),
        status,
        reference: row.get("reference")?,
        receipt,
        request_id: row.get("request_id")?,
        body: row.get::<Option<Vec<u8>>>("body")?.unwrap_or_default().into(),
        body_cut: row.get("body_cut")?,
        follow_up: row.get("follow_up")?,
    })
}

/// Binds the columns from `outcome` to `follow_up`, with one list item for each answer.
fn bind_answers<'a>(statement: Query, answers: &(impl Iterator<Item = &'a Answer> + Clone)) -> Query {
    let each = || answers.clone();
    statement
        .list("outcome", each().map(|answer| answer.verdict.word()))
        .list(
            "learnt_by",
            each().map(|answer| answer.receipt.map_or(answer.learnt_by.word(), HandlerReceipt::word)),
        )
        .list("status", each().map(|answer| answer.status))
        .list("reference", each().map(|answer| answer.reference.as_deref().map(bind_provider_id)))
        .list("request_id", each().map(|answer| answer.request_id.as_deref().map(bind_provider_id)))
        .list("body", each().map(|answer| Some(&*answer.body).filter(|body| !body.is_empty())))
        .list("body_cut", each().map(|answer| answer.body_cut))
        .list("follow_up", each().map(|answer| &answer.follow_up))
}

/// Converts a provider's reference or request id to a value that every database can store.
fn bind_provider_id(text: &str) -> Bind<'_> {
    Bind::lossy(cut_provider_id(text))
}

fn cut_provider_id(text: &str) -> &str {
    text.char_indices().nth(PROVIDER_ID_CHARACTERS_MAX).map_or(text, |(end, _)| &text[..end])
}
