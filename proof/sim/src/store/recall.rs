//! Makes postponed rows due early, for a relay that asks for that.

use consign_core::relay::Relay;
use consign_core::relay::failures::recall::Recall;
use consign_core::time::Monotonic;

use super::{SimStore, Status};
use crate::draw::Seeded;

impl SimStore {
    /// Runs the recall that `relay` needs, if any, and returns the number of its rows. The store keeps no error texts, so
    /// the caller supplies them by row.
    pub(crate) fn recall<'e>(
        &mut self,
        now: Monotonic,
        relay: &mut Relay<Seeded>,
        last_error: impl Fn(usize) -> Option<&'e String>,
    ) -> u32 {
        let Some(recall) = relay.poll_recall(now) else { return 0 };
        let rows = self.make_due(now, &recall, last_error);
        relay.finish_recall(now, &recall, rows);
        rows
    }

    /// Runs the transaction of a recall, and returns the number of its rows.
    pub(crate) fn make_due<'e>(
        &mut self,
        now: Monotonic,
        recall: &Recall,
        last_error: impl Fn(usize) -> Option<&'e String>,
    ) -> u32 {
        let clock = self.clock(now);
        let is_recalled = |number: &usize| {
            let row = self.row(*number);
            row.status == Status::New
                && row.available_at > clock
                && last_error(*number).is_some_and(|error| recall.matches(&row.event().event_type, error))
        };

        // Like `early_select.sql`, a limited recall takes the rows that are due next.
        let mut recalled: Vec<usize> = (0..self.rows().len()).filter(is_recalled).collect();
        recalled.sort_by_key(|number| self.row(*number).available_at);
        recalled.truncate(recall.rows_max() as usize);

        for number in &recalled {
            self.row_mut(*number).available_at = clock;
        }
        recalled.len().try_into().expect("a run has few rows")
    }
}
