//! Collects the notes that `consign status` prints below its tables, and the lookups that failed.
//!
//! A failed lookup makes the verdict "unknown". A *required* lookup also makes the status incomplete, so that the
//! command exits with an error.

use std::fmt::Display;

use consign_store::outbox::queries::status::Totals;
use serde::{Serialize, Serializer};

use crate::problems::RuntimeProblem;
use crate::problems::causes::Symptom;

/// Serializes to the list of its texts.
#[derive(Debug, Default)]
pub struct Notes {
    entries: Vec<Note>,
    /// Whether a required lookup failed, so that the status is incomplete.
    has_failure: bool,
    /// The problems that the counts of a status do not show, such as its failed lookups.
    pub(super) problems: Vec<RuntimeProblem>,
}

#[derive(Debug)]
struct Note {
    /// The outbox that the note is about.
    outbox: Option<String>,
    kind: NoteKind,
    text: String,
}

#[derive(Debug, PartialEq, Eq)]
enum NoteKind {
    Detail,
    /// Limits what the verdict means, so even the short form of `status` prints it.
    Caveat,
    Problem,
}

impl Notes {
    pub fn texts(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().map(|note| note.text.as_str())
    }

    pub fn caveats(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().filter(|note| note.kind == NoteKind::Caveat).map(|note| note.text.as_str())
    }

    pub(super) const fn is_complete(&self) -> bool {
        !self.has_failure
    }

    /// Adds a note that needs no action.
    pub(super) fn inform(&mut self, text: String) {
        self.entries.push(Note { outbox: None, kind: NoteKind::Detail, text });
    }

    /// Adds a note that the reader of the verdict must see, although it does not change the verdict.
    pub(super) fn add_caveat(&mut self, text: String) {
        self.entries.push(Note { outbox: None, kind: NoteKind::Caveat, text });
    }

    /// Adds a note about a problem. It does not change the exit code.
    pub(super) fn warn(&mut self, text: String) {
        self.entries.push(Note { outbox: None, kind: NoteKind::Problem, text });
    }

    /// Adds a note about a required lookup that failed.
    pub(super) fn fail(&mut self, text: String) {
        self.warn(text.clone());
        self.fail_without_note(text);
    }

    /// Records a required lookup that failed, if another part of the status already shows its error.
    pub(super) fn fail_without_note(&mut self, text: String) {
        self.raise_failed_lookup(text);
        self.has_failure = true;
    }

    /// Records a failed lookup for the verdict, but not for the exit code.
    pub(super) fn raise_failed_lookup(&mut self, text: String) {
        self.problems.push(RuntimeProblem::failed_lookup(text));
    }

    /// Records which broker has not answered the last failed lookup.
    pub(super) fn attribute_last_failure(&mut self, destination: &str) {
        let last = self.problems.pop();
        self.problems.extend(last.map(|problem| problem.with_symptom(Symptom::FailedLookup, [destination])));
    }

    /// Names the counts whose queries timed out, if there are any.
    pub(super) fn timed_out(&mut self, subject: &str, numbers: &[&str]) {
        if !numbers.is_empty() {
            self.fail(format!("{subject}: the query timed out for {}", numbers.join(", ")));
        }
    }

    /// Like [`Self::timed_out`], but a total gets only a note, because a large history is no fault.
    pub(super) fn counts_timed_out(&mut self, subject: &str, counts: &[&str]) {
        let (totals, required): (Vec<&str>, Vec<&str>) =
            counts.iter().copied().partition(|count| Totals::includes(count));
        self.timed_out(subject, &required);
        if !totals.is_empty() {
            self.inform(format!(
                "{subject}: these totals are unknown, because counting timed out: {}",
                totals.join(", ")
            ));
        }
    }

    /// Returns the result of a lookup of `what`. If the lookup failed, notes that and returns the default value.
    pub(super) fn unless_failed<T: Default>(&mut self, what: &str, answer: Result<T, impl Display>) -> T {
        answer.unwrap_or_else(|error| {
            self.fail(format!("{what} cannot be read: {error}"));
            T::default()
        })
    }

    /// Adds notes that are all about one outbox.
    pub(super) fn append_for_outbox(&mut self, outbox: &str, other: Self) {
        self.has_failure |= other.has_failure;
        self.problems.extend(other.problems.into_iter().map(|problem| problem.in_outbox(outbox)));
        self.entries
            .extend(other.entries.into_iter().map(|note| Note { outbox: Some(outbox.into()), ..note }));
    }

    pub(super) fn count_problems(&self, outbox: &str) -> usize {
        self.entries
            .iter()
            .filter(|note| note.kind == NoteKind::Problem && note.outbox.as_deref() == Some(outbox))
            .count()
    }

    /// Keeps the general notes, and those about the selected outboxes.
    pub(super) fn retain_outboxes(&mut self, is_selected: impl Fn(&str) -> bool) {
        self.entries.retain(|note| note.outbox.as_deref().is_none_or(&is_selected));
    }
}

impl Serialize for Notes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.texts())
    }
}
