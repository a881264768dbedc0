//! The records that the lines of a trace refer to, as values from which the dashboard builds its links.

use std::ops::Deref;

use super::report::{Fact, Report};
use crate::owner::Owner;

/// A record that a fact refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordLink {
    pub owner: Owner,
    pub target: LinkTarget,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkTarget {
    /// Another event, such as the one that applied the key first.
    Event(String),
    DeadDelivery(i64),
    Conflict(i64),
    /// A dead letter whose id the trace does not know.
    DeadLetters,
    /// A conflict whose id the trace does not know.
    Conflicts,
}

/// A report and the links of its facts. [`Report`] and [`Fact`] are API, and cannot gain a field for them.
#[derive(Debug, Default)]
pub struct LinkedReport {
    pub report: Report,
    links: Vec<(Fact, RecordLink)>,
}

impl LinkedReport {
    /// Returns the links of a fact, whose time may have been converted for display.
    pub fn links_of<'r>(&'r self, fact: &'r Fact) -> impl Iterator<Item = &'r RecordLink> {
        let is_same = |it: &Fact| it.event == fact.event && it.place == fact.place && it.text == fact.text;
        self.links.iter().filter(move |(linked, _)| is_same(linked)).map(|(_, link)| link)
    }

    pub(super) fn link_last_fact(&mut self, link: RecordLink) {
        let Some(fact) = self.report.facts.last() else { return };
        if !self.links_of(fact).any(|known| *known == link) {
            self.links.push((fact.clone(), link));
        }
    }

    pub(super) fn append(&mut self, other: Self) {
        self.report.add(other.report);
        self.links.extend(other.links);
    }
}

impl Deref for LinkedReport {
    type Target = Report;

    fn deref(&self) -> &Report {
        &self.report
    }
}
