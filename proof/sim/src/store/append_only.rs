//! The append-only table, which mirrors `store/src/outbox/source/pass.rs`. Its rows are marked as `appended`,
//! and a claim moves a row to the retry table. Everything else works as in exclusive mode.

use consign_core::leader::{FetchMode, Leader};
use consign_core::lease::ClaimRequest;

use crate::guard::StoreGuard;
use crate::log::RunLog;
use crate::require;
use crate::trace::Actor;
use crate::world::situations::Met;

use super::claim::Plan;
use super::exclusive::checksum;
use super::{Row, SimStore, Status};

/// A leader's way through the table, in the order of the keys.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pass {
    /// The last key that was read.
    cursor: Option<u32>,
    in_backlog: bool,
    /// The number of passes, including this one, whose rows are flagged as duplicates.
    pub flagged: u8,
}

impl Pass {
    /// Returns true if a sent row is named in a receipt instead of being deleted.
    pub fn writes_receipt(self, number: usize) -> bool {
        self.in_backlog && Some(key(number)) <= self.cursor
    }
}

/// Keys are unrelated to the order of inserts, as random UUIDs are.
fn key(number: usize) -> u32 {
    u32::try_from(number).expect("a run has few rows").wrapping_mul(0x9e37_79b1)
}

impl SimStore {
    /// Selects the next rows of the pass, or begins a new pass. Checks I35: no sent row is read again.
    pub(super) fn plan_pass(
        &mut self,
        log: &mut RunLog,
        request: &ClaimRequest,
        owner: &Leader,
        pass: &mut Pass,
    ) -> Plan {
        if !pass.in_backlog {
            if self.guards(StoreGuard::ReceiptsFirst) {
                self.clear_receipts(log);
            }
            pass.cursor.take_if(|_| self.guards(StoreGuard::PassRestarts));
            pass.flagged =
                pass.flagged.saturating_sub(u8::from(owner.fetch_mode(log.now) != FetchMode::Inherit));
        }
        let is_free = |row: &&Row| {
            row.appended && row.status != Status::Absent && owner.is_free(&row.number.to_string())
        };
        let mut rows: Vec<usize> = self.rows.iter().filter(is_free).map(|row| row.number).collect();
        let is_behind = |number: &usize| Some(key(*number)) <= pass.cursor;
        let late = rows.iter().any(|number| is_behind(number) && self.rows[*number].publishes == 0);
        log.met.meet_if(late, Met::CommittedBehindTheCursor);
        rows.retain(|number| !is_behind(number));
        rows.sort_by_key(|number| key(*number));
        let plan = self.cut(rows, request);
        for &number in &plan.rows {
            require!(
                log,
                "I35",
                Some(number),
                self.rows[number].status == Status::New,
                "a sent row was read again"
            );
            pass.cursor = Some(key(number));
        }
        pass.in_backlog = plan.more;
        plan
    }

    /// Deletes all receipts with their rows. Checks I36: no unsent row is deleted.
    fn clear_receipts(&mut self, log: &mut RunLog) {
        let by_checksum = self.guards(StoreGuard::ReceiptChecksum);
        for row in &mut self.rows {
            let Some(named) = row.receipt.take() else { continue };
            log.met.meet_if(named != checksum(row), Met::ReceiptForAReusedKey);
            if row.appended && (named == checksum(row) || !by_checksum) {
                require!(
                    log,
                    "I36",
                    Some(row.number),
                    row.status != Status::New,
                    "an unsent row was deleted"
                );
                log.note(Actor::Store, "deletes after a receipt", Some(row.number), 0);
                row.appended = false;
            }
        }
    }

    /// Leaves a row in the table because the retry table refuses it, or because its DELETE has no effect. Its next publish is flagged.
    pub fn pass_by(&mut self, log: &mut RunLog, number: usize) {
        log.note(Actor::Store, "passes by", Some(number), 0);
        log.met.meet(Met::PassedBy);
        self.rows[number].outcome = "passed by";
        self.rows[number].read = None;
    }
}
