//! The result of a trace, and its text and JSON forms.
//!
//! A [`Report`] has a [`Fact`] for each observation on an event's path, and a [`Gap`] for each question that could
//! not be answered. The `word` methods return the values in `consign trace --json`, so these must not change.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::links::{LinkTarget, RecordLink};
use super::verdict::TraceVerdict;
use crate::output::Table;
use crate::output::wrap::wrap;
use crate::owner::Owner;
use crate::places::QueryError;

/// A step on an event's path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handoff {
    /// The row in the outbox.
    Intent,
    /// The message at the broker.
    Broker,
    /// The consumer's change, or the HTTP call.
    Effect,
}

/// How certain a line is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// Confirmed by a broker or a committed marker.
    Proved,
    /// Stored in a table.
    Recorded,
    /// Deduced from other facts.
    Inferred,
    /// Not found where it should be.
    Missing,
    /// Cannot be determined.
    Unknown,
}

/// Why a fact cannot be determined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The database or broker is unreachable, or rejects the login.
    Unavailable,
    /// The query timed out.
    TimedOut,
    /// A table is missing, lacks a column, or is not readable by this account.
    BadSchema,
    /// The event's row was deleted.
    RowGone,
    /// The publish attempts were not logged, or have been purged.
    AttemptsGone,
    /// The marker may have been purged.
    MarkerGone,
    /// The marker table has no timestamps.
    Undated,
    /// The marker has a comparison version that the config does not know.
    OtherComparison,
    /// The config does not say which events the queue receives.
    Unbound,
    /// No consumer of the config reads the queue.
    Undeclared,
    /// The consumer's dead letters go to a queue.
    DeadLetterQueue,
    /// The broker cannot be queried for a single message.
    NotQueryable,
    /// A request was sent to a provider, and no response is recorded.
    InDoubt,
    /// Older rows were not searched.
    NotSearched,
    /// The handler of an unsent push has not named its business key.
    KeyNotKnown,
    /// The search of a topic gave up, or found no record.
    NotInTopic,
}

/// One line of a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fact {
    /// The event id, or the search text if no event was found.
    pub event: String,
    pub handoff: Handoff,
    /// An outbox, a destination, a consumer or a queue.
    pub place: String,
    pub evidence: Evidence,
    /// A timestamp by the clock of the database that stored it.
    pub at: Option<String>,
    pub text: String,
    /// The records that the text refers to.
    pub links: Vec<RecordLink>,
    /// The evidence and the text of a confirmed publish, if only its destination's name is inferred.
    pub confirmation: Option<(Evidence, String)>,
}

/// A fact that could not be determined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    pub event: String,
    pub what: String,
    pub reason: Reason,
    pub why: String,
}

/// The facts and gaps of a trace, in the order of the steps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    pub facts: Vec<Fact>,
    pub unknown: Vec<Gap>,
}

impl Fact {
    /// Returns whether the step has not happened, or cannot be determined.
    pub(crate) const fn is_open(&self) -> bool {
        matches!(self.evidence, Evidence::Missing | Evidence::Unknown)
    }
}

impl Gap {
    /// Returns whether the fact is unknown because a lookup failed.
    pub const fn is_failed_lookup(&self) -> bool {
        matches!(self.reason, Reason::Unavailable | Reason::TimedOut | Reason::BadSchema)
    }
}

fn describe_step(handoff: Handoff, place: &str) -> String {
    format!("the {} at {place}", handoff.word())
}

impl Handoff {
    pub const fn word(self) -> &'static str {
        match self {
            Self::Intent => "intent",
            Self::Broker => "broker",
            Self::Effect => "effect",
        }
    }
}

impl Evidence {
    pub const fn word(self) -> &'static str {
        match self {
            Self::Proved => "proved",
            Self::Recorded => "recorded",
            Self::Inferred => "inferred",
            Self::Missing => "missing",
            Self::Unknown => "unknown",
        }
    }
}

impl Reason {
    pub const fn word(self) -> &'static str {
        match self {
            Self::Unavailable => "away",
            Self::TimedOut => "gave_up",
            Self::BadSchema => "unfit",
            Self::RowGone => "row_gone",
            Self::AttemptsGone => "attempts_gone",
            Self::MarkerGone => "marker_gone",
            Self::Undated => "undated",
            Self::OtherComparison => "other_comparison",
            Self::Unbound => "unbound",
            Self::Undeclared => "undeclared",
            Self::DeadLetterQueue => "dead_letter_queue",
            Self::NotQueryable => "unaskable",
            Self::InDoubt => "doubtful",
            Self::NotSearched => "not_searched",
            Self::KeyNotKnown => "key_not_known",
            Self::NotInTopic => "not_in_topic",
        }
    }

    /// Returns advice on how to get the missing information, now or in future. It has no command, because the
    /// gap may be in another service.
    pub const fn advice(self) -> &'static str {
        match self {
            Self::Unavailable => {
                "start the server, or correct its address, user or password, and trace again"
            }
            Self::TimedOut => "trace again when the server is less busy",
            Self::BadSchema => {
                "migrate that database, map the names in its config, or let the account read the table"
            }
            Self::RowGone => {
                "trace the business key to find the markers; retention_days and on_sent in [[outbox]] set \
                 how long rows are kept"
            }
            Self::AttemptsGone => "attempt_log and attempt_days in [relay] set which attempts are kept",
            Self::MarkerGone => {
                "check the business tables; retention_days in [inbox] sets how long markers are kept"
            }
            Self::Undated => "add that column, so that later markers have a time",
            Self::OtherComparison => "add that version to the consumer's compare_history",
            Self::Unbound => "add the queue's bindings to the config, or look them up in the broker",
            Self::Undeclared => {
                "add the config of the service that reads the queue under [database.NAME], or check in that \
                 service"
            }
            Self::DeadLetterQueue => "check the dead-letter queue",
            Self::NotQueryable => {
                "a duplicate is harmless, because consumers recognize it by its id and business key"
            }
            Self::InDoubt => "look up that key at the provider",
            Self::NotSearched => {
                "trace the event's id, create an index on the column, or raise --lookup-timeout"
            }
            Self::KeyNotKnown => "trace the event's id or its aggregate",
            Self::NotInTopic => "read the topic with kcat, and look for the id in the header ce_id",
        }
    }
}

impl Report {
    /// Returns whether the report has lines, none of them is missing or unknown, and no lookup has failed.
    pub fn is_done(&self) -> bool {
        !self.facts.is_empty()
            && !self.facts.iter().any(Fact::is_open)
            && !self.unknown.iter().any(Gap::is_failed_lookup)
    }

    /// Returns whether a search has left out older events.
    pub fn is_partial(&self) -> bool {
        self.unknown.iter().any(|gap| gap.reason == Reason::NotSearched)
    }

    pub fn add(&mut self, other: Self) {
        self.facts.extend(other.facts);
        self.unknown.extend(other.unknown);
    }

    pub fn json(&self) -> Value {
        let facts = self.facts.iter().map(|fact| {
            json!({
                "event": fact.event, "handoff": fact.handoff.word(), "place": fact.place,
                "evidence": fact.evidence.word(), "at": fact.at, "text": fact.text,
            })
        });
        let unknown = self.unknown.iter().map(|gap| {
            json!({
                "event": gap.event, "what": gap.what, "reason": gap.reason.word(), "why": gap.why,
                "how_to_find_out": gap.reason.advice(),
            })
        });
        json!({ "facts": facts.collect::<Vec<_>>(), "unknown": unknown.collect::<Vec<_>>() })
    }

    /// Formats the verdict, the steps and the gaps of each event. Several events get a summary first.
    pub fn text(&self) -> String {
        let mut paragraphs = Vec::new();
        if self.is_partial() {
            paragraphs.push("partial search: older events were left out, so more may match\n".to_owned());
        }

        let events: BTreeSet<&str> = self.facts.iter().map(|fact| fact.event.as_str()).collect();
        if events.len() > 1 {
            let open = events.iter().filter(|event| !TraceVerdict::of(self, event).is_done()).count();
            paragraphs.push(match open {
                0 => format!("{} traces: nothing is pending\n", events.len()),
                _ => format!("{} traces: {open} not done or unknown\n", events.len()),
            });
        }
        for facts in self.facts.chunk_by(|one, next| one.event == next.event) {
            let event = facts[0].event.as_str();
            paragraphs.push(wrap(&format!("{event}: {}", TraceVerdict::of(self, event)), "", "  "));
            paragraphs.push(format_steps(facts));
            paragraphs.push(self.format_gaps(|gap| gap.event == event));
        }
        // The limits of a search belong to none of the events that it found.
        paragraphs.push(self.format_gaps(|gap| !events.contains(gap.event.as_str())));
        paragraphs.retain(|paragraph| !paragraph.is_empty());
        paragraphs.join("\n")
    }

    fn format_gaps(&self, is_selected: impl Fn(&Gap) -> bool) -> String {
        let gaps = self.unknown.iter().filter(|gap| is_selected(gap));
        gaps.map(|gap| wrap(&self.sentence(gap), "not known: ", "  ")).collect()
    }

    /// Formats a gap with its cause and advice. A cause that the table already shows is not repeated.
    pub fn sentence(&self, gap: &Gap) -> String {
        let is_given = self.facts.iter().any(|fact| fact.event == gap.event && fact.text == gap.why);
        format!("{}: {}; {}", gap.what, if is_given { "see above" } else { &gap.why }, gap.reason.advice())
    }
}

/// Formats a table with each fact's text below its row.
fn format_steps(facts: &[Fact]) -> String {
    const INDENT: &str = "          ";
    let mut table = Table::new(["STEP", "PLACE", "EVIDENCE", "TIME"]);
    for fact in facts {
        table.row([
            fact.handoff.word(),
            &fact.place,
            fact.evidence.word(),
            fact.at.as_deref().unwrap_or("-"),
        ]);
    }
    let table = table.to_string();
    let mut rows = table.split_inclusive('\n');
    let mut text = rows.next().unwrap_or_default().to_owned();
    for (row, fact) in rows.zip(facts) {
        text.push_str(row);
        text.push_str(&wrap(&fact.text, INDENT, INDENT));
    }
    text
}

/// Appends the lines about one event to a report.
#[derive(Debug)]
pub(crate) struct TraceLines<'r> {
    event: String,
    /// The service that the lines are about. Their commands get its config.
    owner: Owner,
    report: &'r mut Report,
}

impl<'r> TraceLines<'r> {
    pub fn of(event: impl Into<String>, report: &'r mut Report) -> Self {
        Self::about(Owner::default(), event, report)
    }

    pub fn about(owner: Owner, event: impl Into<String>, report: &'r mut Report) -> Self {
        Self { event: event.into(), owner, report }
    }

    /// Returns a writer for the same event, whose lines are about this service.
    pub fn with_owner(&mut self, owner: Owner) -> TraceLines<'_> {
        TraceLines { event: self.event.clone(), owner, report: self.report }
    }

    /// Links the last fact to a record.
    pub fn link(&mut self, target: LinkTarget) {
        let link = RecordLink { owner: self.owner.clone(), target };
        if let Some(fact) = self.report.facts.last_mut().filter(|fact| !fact.links.contains(&link)) {
            fact.links.push(link);
        }
    }

    /// Links the last fact to another event, if its id is known.
    pub fn link_event(&mut self, id: Option<&str>) {
        if let Some(id) = id {
            self.link(LinkTarget::Event(id.into()));
        }
    }

    /// Adds a line about the step `handoff` at `place`.
    pub fn fact(
        &mut self,
        (handoff, place): (Handoff, &str),
        evidence: Evidence,
        at: Option<&String>,
        text: impl Into<String>,
    ) {
        self.report.facts.push(Fact {
            event: self.event.clone(),
            handoff,
            place: place.into(),
            evidence,
            at: at.cloned(),
            text: self.owner.advice(&text.into()),
            links: Vec::new(),
            confirmation: None,
        });
    }

    /// Weakens the last fact, a confirmed publish, because the current routes may have changed since.
    pub fn infer_destination(&mut self) {
        if let Some(fact) = self.report.facts.last_mut() {
            fact.confirmation = Some((fact.evidence, fact.text.clone()));
            fact.evidence = Evidence::Inferred;
            fact.text.push_str("; the destination's name comes from the current routes");
        }
    }

    /// Records a step whose result cannot be determined.
    pub fn unknown(&mut self, (handoff, place): (Handoff, &str), reason: Reason, why: &str) {
        self.fact((handoff, place), Evidence::Unknown, None, why);
        self.gap(describe_step(handoff, place), reason, why);
    }

    /// Records a lookup that failed, unless an earlier lookup of the step has failed in the same way.
    pub fn failure(&mut self, (handoff, place): (Handoff, &str), failure: &QueryError) {
        let step = describe_step(handoff, place);
        let why = self.owner.advice(&failure.text);
        let is_same = |gap: &Gap| gap.event == self.event && gap.what == step && gap.why == why;
        if !self.report.unknown.iter().any(is_same) {
            self.unknown((handoff, place), failure.reason, &failure.text);
        }
    }

    /// Removes the event's gaps with this reason, because later evidence has made them irrelevant.
    pub fn withdraw(&mut self, reason: Reason) {
        self.report.unknown.retain(|gap| gap.event != self.event || gap.reason != reason);
    }

    /// Records a detail that cannot be determined, unless it is already recorded.
    pub fn gap(&mut self, what: impl Into<String>, reason: Reason, why: impl Into<String>) {
        let why = self.owner.advice(&why.into());
        let gap = Gap { event: self.event.clone(), what: what.into(), reason, why };
        if !self.report.unknown.contains(&gap) {
            self.report.unknown.push(gap);
        }
    }

    /// Returns whether a fact about the event already contains `text`.
    pub fn mention(&self, text: &str) -> bool {
        let text = self.owner.advice(text);
        self.report.facts.iter().any(|fact| fact.event == self.event && fact.text.contains(&text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: (Handoff, &str) = (Handoff::Effect, "sms");

    #[test]
    fn only_what_is_missing_or_unknown_leaves_an_event_unfinished() {
        let done = |evidence| {
            let mut report = Report::default();
            let mut lines = TraceLines::of("e-1", &mut report);
            lines.fact(HERE, Evidence::Proved, None, "");
            lines.fact(HERE, evidence, None, "");
            lines.gap("when", Reason::Undated, "");
            report.is_done()
        };

        assert!([Evidence::Proved, Evidence::Recorded, Evidence::Inferred].into_iter().all(done));
        assert!(![Evidence::Missing, Evidence::Unknown].into_iter().any(done));
        assert!(!Report::default().is_done(), "an empty report is not done");
    }

    #[test]
    fn stored_texts_can_neither_forge_lines_nor_drive_a_terminal() {
        let mut report = Report::default();
        let forged = "e\nintent  proved\u{1b}[2J";
        let mut lines = TraceLines::of(forged, &mut report);
        lines.unknown(HERE, Reason::Unavailable, forged);

        let text = report.text();

        assert_eq!(text.lines().count(), 8, "{text}");
        assert!(!text.contains("\nintent"), "{text}");
        assert!(!text.contains('\u{1b}'), "{text}");
        assert_eq!(report.json()["facts"][0]["event"], forged);
    }
}
