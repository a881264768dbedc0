//! Reduces the status of many outboxes to a total and the worst ones.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_config::MANY_OUTBOXES;

use super::Status;
use super::outboxes::{OutboxCounts, OutboxStatusRow, OutboxesStatus};

/// Orders outboxes by how urgently they need attention. The default is that of a healthy, idle outbox.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Urgency {
    is_unreadable: bool,
    /// The number of failing routes, errors of waiting events, and other things that do not go away by themselves.
    problems: usize,
    dead: u64,
    oldest_seconds: u64,
    waiting: u64,
}

impl Status {
    /// If there are many outboxes, keeps only the worst, after a row with the total of all. Returns the note
    /// that says so.
    pub fn summarize(&mut self) -> Option<String> {
        let count = self.outboxes.rows.len();
        if count <= MANY_OUTBOXES {
            return None;
        }
        let total = total(&self.outboxes.rows);
        let all = std::mem::replace(&mut self.outboxes.rows, vec![total]);
        let mut ranked: Vec<_> = all.into_iter().map(|row| (self.rank(&row), row)).collect();
        ranked.retain(|(rank, _)| *rank != Urgency::default());
        ranked.sort_by(|(one, _), (other, _)| other.cmp(one));
        let troubled = ranked.len();
        let unreadable = ranked.iter().filter(|(rank, _)| rank.is_unreadable).count();
        ranked.truncate(MANY_OUTBOXES);

        let shown: BTreeSet<String> = ranked.iter().map(|(_, row)| row.name.clone()).collect();
        let OutboxesStatus { rows, order, stuck, effects, waiting_events } = &mut self.outboxes;
        rows.extend(ranked.into_iter().map(|(_, row)| row));
        order.retain(|row| shown.contains(&row.name));
        stuck.retain(|row| shown.contains(&row.outbox));
        effects.retain(|row| shown.contains(&row.outbox));
        waiting_events.retain(|row| shown.contains(&row.outbox));
        self.notes.retain_outboxes(|name| shown.contains(name));
        let note = format!(
            "{troubled} of {count} outboxes have waiting events or problems, and {unreadable} of these cannot be read; \
             at most {MANY_OUTBOXES} are shown: use --outbox NAME for one, or --json for all"
        );
        self.notes.inform(note.clone());
        Some(note)
    }

    fn rank(&self, OutboxStatusRow { name, counts }: &OutboxStatusRow) -> Urgency {
        let Some(counts) = counts else { return Urgency { is_unreadable: true, ..Urgency::default() } };
        let OutboxesStatus { stuck, effects, waiting_events, .. } = &self.outboxes;
        let oldest = Duration::try_from_secs_f64(counts.oldest_pending_seconds.unwrap_or(0.0));
        let in_source = counts.source.as_ref().map(|source| source.waiting);
        Urgency {
            is_unreadable: false,
            problems: stuck.iter().filter(|it| it.outbox == *name).count()
                + waiting_events.iter().filter(|it| it.outbox == *name).count()
                + effects.iter().filter(|it| it.outbox == *name && it.in_doubt + it.doubled > 0).count()
                + counts.untaken.len()
                + self.notes.count_problems(name),
            dead: counts.dead.unwrap_or(0),
            oldest_seconds: oldest.unwrap_or_default().as_secs(),
            waiting: [counts.new, counts.sending, in_source].into_iter().flatten().sum(),
        }
    }
}

fn total(rows: &[OutboxStatusRow]) -> OutboxStatusRow {
    let readable = || rows.iter().filter_map(|row| row.counts.as_ref());
    let sum = |count: fn(&OutboxCounts) -> Option<u64>| Some(readable().filter_map(count).sum::<u64>());
    let counts = OutboxCounts {
        new: sum(|it| it.new),
        sending: sum(|it| it.sending),
        sent: readable().map(|it| it.sent).sum(),
        dead: sum(|it| it.dead),
        discarded: readable().map(|it| it.discarded).sum(),
        expired: sum(|it| it.expired),
        fenced: readable().map(|it| it.fenced).sum(),
        oldest_pending_seconds: readable().filter_map(|it| it.oldest_pending_seconds).reduce(f64::max),
        only_in_source: readable().map(|it| it.only_in_source).sum(),
        ..OutboxCounts::default()
    };
    OutboxStatusRow { name: format!("(all {})", rows.len()), counts: Some(counts) }
}
