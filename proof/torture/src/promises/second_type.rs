//! Audits the messages of the second event type, which the ledger omits.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::deployment::Deployment;
use crate::audit::{Findings, Received};
use crate::load::{SECOND_ID_PREFIX, scattered_id};

/// A committed event of the second type.
struct Event {
    number: u64,
    aggregate: String,
}

impl Event {
    fn id(&self) -> String {
        format!("{SECOND_ID_PREFIX}{}", scattered_id(self.number))
    }
}

/// Compares the committed events with the `copies` that their receiver has got.
pub async fn audit(deployment: &Deployment, copies: &[Received]) -> Result<Findings> {
    let committed = super::fault::events(deployment, SECOND_ID_PREFIX, "TRUE");
    let query = format!("SELECT CONCAT(number, ' ', aggregate_id) FROM {committed} ORDER BY number");

    let mut events = Vec::new();
    for line in deployment.database.column(&query).await? {
        let (number, aggregate) = line.split_once(' ').context("an event has no aggregate")?;
        events.push(Event { number: number.parse()?, aggregate: aggregate.into() });
    }
    Ok(compare(&events, copies))
}

/// The `events` are in the order of their commits, and the `copies` of each partition in the order of their arrival.
fn compare(events: &[Event], copies: &[Received]) -> Findings {
    let mut positions: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (position, copy) in copies.iter().enumerate() {
        positions.entry(&copy.event_id).or_default().push(position);
    }

    let mut findings = Findings::default();
    let mut predecessors = BTreeMap::new();
    for event in events {
        let Some(own) = positions.remove(event.id().as_str()) else {
            findings.lost += 1;
            continue;
        };
        findings.duplicates += own.len() as u64 - 1;

        for &position in &own {
            let body: Value = serde_json::from_str(&copies[position].body).unwrap_or_default();
            findings.changed += u64::from(body != json!({ "number": event.number }));
        }

        let first = own[0];
        if let Some(previous) = predecessors.insert(&event.aggregate, first) {
            let has_moved = copies[first].partition != copies[previous].partition;
            findings.out_of_order += u64::from(first < previous || has_moved);
        }
    }

    findings.phantoms = positions.len() as u64;
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copy(number: u64) -> Received {
        let event_id = Event { number, aggregate: String::new() }.id();
        Received { event_id, body: json!({ "number": number }).to_string(), ..Received::default() }
    }

    /// The events 1 and 3 share an aggregate.
    fn findings(copies: &[Received]) -> Findings {
        compare(&[1, 2, 3].map(|number| Event { number, aggregate: (number % 2).to_string() }), copies)
    }

    #[test]
    fn only_the_first_copies_of_one_aggregate_have_an_order() {
        let overtaken = Findings { out_of_order: 1, ..Findings::default() };

        assert_eq!(findings(&[2, 1, 3, 1].map(copy)), Findings { duplicates: 1, ..Findings::default() });
        assert_eq!(findings(&[3, 1, 2].map(copy)), overtaken);
        assert_eq!(findings(&[copy(1), copy(2), Received { partition: 1, ..copy(3) }]), overtaken);
    }

    #[test]
    fn missing_changed_and_uncommitted_messages_are_found() {
        let found = findings(&[copy(1), Received { body: "{}".into(), ..copy(2) }, copy(4)]);

        assert_eq!(found, Findings { lost: 1, changed: 1, phantoms: 1, ..Findings::default() });
    }
}
