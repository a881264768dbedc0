//! Messages from before the cut-off of a marker purge.

use std::time::Duration;

use consign_core::delivery::Message;
use consign_core::inbox::cutoff::REASON;
use consign_core::ports::StoreError;

use super::memory::{Award, Fault, Memory, Step};
use super::operation;
use super::worker::Consumer;
use crate::harness::confirmed;

/// 2026-01-01T00:00:00Z.
const CUTOFF: Duration = Duration::from_hours(490_896);

/// Delivers an event from 2025, and returns the applied, duplicate and dead counts.
fn deliver_old(consumer: &Consumer) -> (u64, u64, u64) {
    let headers = vec![("cloudEvents:time".into(), "2025-06-01T00:00:00Z".into())];
    let message = Message { headers, ..Message::default() };
    let totals = consumer.deliver_message(message, operation("k", 1), Award(Ok(())), false).totals;
    (totals.applied, totals.duplicates, totals.dead)
}

#[test]
fn an_old_event_waits_in_the_table_after_a_purge_even_with_a_dead_letter_destination() {
    let consumer = Consumer::with_dead_letters(Memory::default(), confirmed);
    assert_eq!([(); 2].map(|()| deliver_old(&consumer)), [(1, 0, 0), (0, 1, 0)]);
    consumer.memory.purge(CUTOFF);

    assert_eq!(deliver_old(&consumer), (0, 0, 1));

    assert_eq!(consumer.memory.dead(), [format!("points-award k: {REASON}")]);
    assert_eq!((consumer.memory.effects().len(), consumer.memory.markers()), (1, 0));
    assert!(consumer.kept.lock().unwrap().is_empty());
}

#[test]
fn an_old_event_is_kept_until_its_record_is_committed() {
    let down = Fault::Fails(Step::RecordDead, StoreError::Unavailable("down".into()));
    let consumer = Consumer::new(Memory::failing([down]));
    consumer.memory.purge(CUTOFF);

    assert_eq!(deliver_old(&consumer), (0, 0, 1));

    assert_eq!((consumer.pauses().len(), consumer.memory.effects().len()), (1, 0));
}
