//! Effects at providers, beside their outbox: a doubt from before the first byte, a result from the settle on.
//!
//! - `tables`: their keys and migration. `doubts`, `departure`: what attempts write. `ending`, `follow_up`: what settles write.
//! - `people`: what operators see and decide.

use std::collections::HashMap;
use std::time::Duration;

use consign_core::effect::{Answer, InDoubtCall, LearntBy, Verdict, key_of};
use consign_core::event::EventId;
use consign_core::route::DestinationName;

use crate::diagnostic::cut;
use crate::packet;
use crate::session::{Query, Row};
use crate::settling::count;

mod departure;
mod doubts;
pub(crate) mod ending;
pub(crate) mod follow_up;
mod people;
pub(crate) mod tables;

pub use doubts::InDoubtTable;
pub use people::OpenEffects;

// Earlier names, kept so that existing programs compile.
#[doc(hidden)]
pub use self::InDoubtRecord as DoubtRecord;
#[doc(hidden)]
pub use self::InDoubtTable as EffectDoubts;
pub(crate) use people::Sequel;

/// References and the like are cut to this many bytes.
const NAME_BYTES_MAX: usize = 255;

/// A row of `consign_effect_doubt`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InDoubtRecord {
    pub event_id: String,
    pub destination: String,
    /// The idempotency key that it was assigned in place of the one derived from its id.
    pub key: Option<String>,
    /// `None` when no copy can have had an effect.
    pub doubt: Option<InDoubtCall>,
    /// Of a second answer that came too late.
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
    /// How long ago its first copy left; as long as can be where nobody knows.
    pub since: Duration,
    /// The provider did it once more, under this name.
    pub second_reference: Option<String>,
    /// Nobody has dealt with that yet.
    pub doubled: bool,
}

/// What is recorded of some effects, by the ids of their events.
#[derive(Clone, Debug, Default)]
pub struct EffectRecords {
    pub doubts: HashMap<String, InDoubtRecord>,
    pub results: HashMap<String, ResultRecord>,
}

impl EffectRecords {
    /// The result of an effect that was confirmed.
    pub fn done(&self, id: &str) -> Option<&ResultRecord> {
        self.results.get(id).filter(|result| result.answer.verdict == Verdict::Confirmed)
    }

    /// The doubt about an effect that was not.
    pub fn doubt(&self, id: &str) -> Option<&InDoubtCall> {
        self.doubts.get(id)?.doubt.as_ref().filter(|_| self.done(id).is_none())
    }

    /// The key that an effect goes under.
    pub fn key(&self, id: &EventId) -> String {
        let given = self.doubts.get(id.as_str()).and_then(|doubt| doubt.key.clone());
        let used = || self.results.get(id.as_str()).map(|result| result.key.clone());
        given.or_else(used).unwrap_or_else(|| key_of(id))
    }
}

impl InDoubtRecord {
    /// The key that its copies went under.
    pub fn key(&self) -> String {
        self.key.clone().unwrap_or_else(|| key_of(&EventId::stored(self.event_id.as_str())))
    }

    fn read(row: &Row) -> Result<Self, sqlx::Error> {
        let doubted = |since| {
            Ok::<_, sqlx::Error>(InDoubtCall {
                destination: DestinationName::new(row.get::<String>("destination")?),
                token: row.get("token")?,
                at: row.get("dated")?,
                since,
                quiet: span(row, "quiet_micros")?.unwrap_or_default(),
                heard: row.get::<Option<String>>("outcome")?.map(|_| answer(row)).transpose()?,
            })
        };
        Ok(Self {
            event_id: row.get("event_id")?,
            destination: row.get("destination")?,
            key: row.get("effect_key")?,
            doubt: span(row, "since_micros")?.map(doubted).transpose()?,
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
            answer: answer(row)?,
            answered_at: row.get("dated")?,
            since: span(row, "since_micros")?.unwrap_or(Duration::MAX),
            second_reference: row.get("second_reference")?,
            doubled: row.get("doubled")?,
        })
    }
}

fn span(row: &Row, column: &str) -> Result<Option<Duration>, sqlx::Error> {
    Ok(row.get::<Option<i64>>(column)?.map(|micros| Duration::from_micros(count(micros))))
}

fn answer(row: &Row) -> Result<Answer, sqlx::Error> {
    let (outcome, learnt_by): (String, String) = (row.get("outcome")?, row.get("learnt_by")?);
    let mut others = [LearntBy::Lookup, LearntBy::Person].into_iter();
    Ok(Answer {
        verdict: if outcome == Verdict::Rejected.word() { Verdict::Rejected } else { Verdict::Confirmed },
        learnt_by: others.find(|way| way.word() == learnt_by).unwrap_or(LearntBy::Answer),
        status: row.get::<Option<i64>>("status")?.and_then(|status| status.try_into().ok()),
        reference: row.get("reference")?,
        request_id: row.get("request_id")?,
        body: row.get::<Option<Vec<u8>>>("body")?.unwrap_or_default().into(),
        body_cut: row.get("body_cut")?,
        follow_up: row.get("follow_up")?,
    })
}

/// Binds the columns from `outcome` to `follow_up`.
fn bind_answer(statement: Query, answer: &Answer) -> Query {
    statement
        .bind(answer.verdict.word())
        .bind(answer.learnt_by.word())
        .bind(answer.status)
        .bind(answer.reference.as_deref().map(name))
        .bind(answer.request_id.as_deref().map(name))
        .bind(Some(&*answer.body).filter(|body| !body.is_empty()))
        .bind(answer.body_cut)
        .bind(&answer.follow_up)
}

fn name(text: &str) -> &str {
    cut(text, NAME_BYTES_MAX)
}

fn lists<'l, 'i>(ids: &'l [&'i str]) -> impl Iterator<Item = &'l [&'i str]> {
    packet::pieces(ids, |rest| packet::list(rest, |id| packet::weight(1, id.len())))
}
