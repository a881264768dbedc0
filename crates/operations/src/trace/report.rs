//! What is known of an event, line by line, and what is not. Pure.

use std::fmt::Write as _;

use crate::output::{Table, printable};
use serde_json::{Value, json};

/// The steps of an event's way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handoff {
    /// The row in the outbox.
    Intent,
    /// The message at the broker.
    Broker,
    /// What a consumer did.
    Effect,
}

/// What a line rests on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// Somebody else confirmed it: a broker, or a committed marker.
    Proved,
    /// A table says so.
    Recorded,
    /// It follows from something else.
    Inferred,
    /// It was looked for exactly where it would be, and is not there.
    Missing,
    /// Nobody can tell.
    Unknown,
}

/// Why something is not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The place cannot be reached, or lets nobody in.
    Away,
    /// The place did not answer in time.
    GaveUp,
    /// A table is missing, lacks a column or may not be read.
    Unfit,
    /// The event's row was deleted.
    RowGone,
    /// How the event was sent was not recorded, or is forgotten.
    AttemptsGone,
    /// The marker is as old as those that are deleted.
    MarkerGone,
    /// The marker table has no dates.
    Undated,
    /// The marker was compared in a way that the config does not know.
    OtherComparison,
    /// The config does not say which events the queue gets.
    Unbound,
    /// No consumer of the config reads the queue.
    Undeclared,
    /// The consumer's dead letters go to a queue.
    DeadLetterQueue,
    /// The broker tells nothing about single messages.
    Unaskable,
    /// A request has left for a provider, and no answer is recorded.
    Doubtful,
    /// Older rows were not looked at.
    NotSearched,
}

/// One line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fact {
    /// The event's id, or what was asked for when no event is known.
    pub event: String,
    pub handoff: Handoff,
    /// An outbox, a destination, a consumer or a queue.
    pub place: String,
    pub evidence: Evidence,
    /// When, by the clock of the place's database.
    pub at: Option<String>,
    pub text: String,
}

/// Something that is not known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    pub event: String,
    pub what: String,
    pub reason: Reason,
    pub why: String,
}

/// Everything that came out, in the order of the handoffs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    pub facts: Vec<Fact>,
    pub unknown: Vec<Gap>,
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
            Self::Away => "away",
            Self::GaveUp => "gave_up",
            Self::Unfit => "unfit",
            Self::RowGone => "row_gone",
            Self::AttemptsGone => "attempts_gone",
            Self::MarkerGone => "marker_gone",
            Self::Undated => "undated",
            Self::OtherComparison => "other_comparison",
            Self::Unbound => "unbound",
            Self::Undeclared => "undeclared",
            Self::DeadLetterQueue => "dead_letter_queue",
            Self::Unaskable => "unaskable",
            Self::Doubtful => "doubtful",
            Self::NotSearched => "not_searched",
        }
    }

    /// How to find out all the same, or next time.
    pub const fn way_out(self) -> &'static str {
        match self {
            Self::Away => "start it, or correct its address, its user or its password, and trace again",
            Self::GaveUp => "trace again when it is less busy",
            Self::Unfit => {
                "run `consign migrate`, map the names in the config, or let the account read the table"
            }
            Self::RowGone => {
                "trace the business key, which leads to markers; retention_days and on_sent of [[outbox]] say how long rows stay"
            }
            Self::AttemptsGone => "attempt_log and attempt_days of [relay] say what is kept",
            Self::MarkerGone => {
                "look at the business tables; retention_days of [inbox] says how long markers stay"
            }
            Self::Undated => "run `consign migrate`, which adds applied_at for later markers",
            Self::OtherComparison => "add that version to the consumer's compare_history",
            Self::Unbound => "add the queue's bindings to the config, or ask the broker for them",
            Self::Undeclared => {
                "name the config of the service that reads it in [database.NAME], or ask that service"
            }
            Self::DeadLetterQueue => "look into the queue of the dead letters",
            Self::Unaskable => "a copy does no harm, since consumers know it by its id and its key",
            Self::Doubtful => "ask the provider about that key",
            Self::NotSearched => "trace the event's id, or create an index on the column",
        }
    }
}

impl Report {
    /// Whether every line says that its step is done.
    pub fn is_done(&self) -> bool {
        let open = |fact: &Fact| matches!(fact.evidence, Evidence::Missing | Evidence::Unknown);
        !self.facts.is_empty() && !self.facts.iter().any(open)
    }

    /// Adds what another one says.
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
                "how_to_find_out": gap.reason.way_out(),
            })
        });
        json!({ "facts": facts.collect::<Vec<_>>(), "unknown": unknown.collect::<Vec<_>>() })
    }

    /// A table for each event, and below it what is not known of it.
    pub fn text(&self) -> String {
        let mut text = String::new();
        for facts in self.facts.chunk_by(|one, next| one.event == next.event) {
            let event = &facts[0].event;
            if !text.is_empty() {
                text.push('\n');
            }
            let mut table = Table::new(["HANDOFF", "PLACE", "EVIDENCE", "AT", "WHAT"]);
            for fact in facts {
                let at = fact.at.as_deref().unwrap_or("-");
                table.row([fact.handoff.word(), &fact.place, fact.evidence.word(), at, &fact.text]);
            }
            let gaps = self.unknown.iter().filter(|gap| gap.event == *event);
            let _ = write!(text, "{}\n{table}", printable(event));
            for gap in gaps {
                let _ = writeln!(text, "not known: {}", printable(&self.sentence(gap)));
            }
        }
        text
    }

    /// What is not known, why, and how to find out. A reason that a line of the table already gives is not repeated.
    pub fn sentence(&self, gap: &Gap) -> String {
        let is_given = self.facts.iter().any(|fact| fact.event == gap.event && fact.text == gap.why);
        format!("{}: {}; {}", gap.what, if is_given { "see above" } else { &gap.why }, gap.reason.way_out())
    }
}

/// The lines about one event.
#[derive(Debug)]
pub(crate) struct Lines<'r> {
    event: String,
    report: &'r mut Report,
}

impl<'r> Lines<'r> {
    pub fn of(event: impl Into<String>, report: &'r mut Report) -> Self {
        Self { event: event.into(), report }
    }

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
            text: text.into(),
        });
    }

    /// A step of which nobody can tell whether it is done.
    pub fn unknown(&mut self, (handoff, place): (Handoff, &str), reason: Reason, why: &str) {
        self.fact((handoff, place), Evidence::Unknown, None, why);
        self.gap(format!("the {} at {place}", handoff.word()), reason, why);
    }

    /// Takes back what was said to be unknown for this reason.
    pub fn withdraw(&mut self, reason: Reason) {
        self.report.unknown.retain(|gap| gap.event != self.event || gap.reason != reason);
    }

    /// Something beside the steps that nobody can tell.
    pub fn gap(&mut self, what: impl Into<String>, reason: Reason, why: impl Into<String>) {
        let gap = Gap { event: self.event.clone(), what: what.into(), reason, why: why.into() };
        if !self.report.unknown.contains(&gap) {
            self.report.unknown.push(gap);
        }
    }

    /// Whether a line about this event contains `text`.
    pub fn mention(&self, text: &str) -> bool {
        self.report.facts.iter().any(|fact| fact.event == self.event && fact.text.contains(text))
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
            let mut lines = Lines::of("e-1", &mut report);
            lines.fact(HERE, Evidence::Proved, None, "");
            lines.fact(HERE, evidence, None, "");
            lines.gap("when", Reason::Undated, "");
            report.is_done()
        };

        assert!([Evidence::Proved, Evidence::Recorded, Evidence::Inferred].into_iter().all(done));
        assert!(![Evidence::Missing, Evidence::Unknown].into_iter().any(done));
        assert!(!Report::default().is_done(), "nobody knows anything");
    }

    #[test]
    fn stored_texts_can_neither_forge_lines_nor_drive_a_terminal() {
        let mut report = Report::default();
        let forged = "e\nintent  proved\u{1b}[2J";
        let mut lines = Lines::of(forged, &mut report);
        lines.unknown(HERE, Reason::Away, forged);

        let text = report.text();

        assert_eq!(text.lines().count(), 4, "{text}");
        assert!(!text.contains('\u{1b}'), "{text}");
        assert_eq!(report.json()["facts"][0]["event"], forged);
    }
}
