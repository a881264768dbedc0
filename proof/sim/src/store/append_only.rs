//! The remains of an earlier model of append-only tables, kept so that existing programs compile. The scenario in
//! `source.rs` has replaced it.

#![expect(deprecated, reason = "this module defines the deprecated items")]

use consign_core::leader::{Leader, Taken};
use consign_core::lease::ClaimRequest;
use consign_core::settle::Settlement;

use crate::log::RunLog;
use crate::trace::Actor;

use super::SimStore;

#[doc(hidden)]
#[deprecated(note = "the simulator runs the production leader of source tables")]
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Pass {
    pub flagged: u8,
}

impl Pass {
    pub fn writes_receipt(self, _number: usize) -> bool {
        false
    }
}

impl SimStore {
    #[doc(hidden)]
    #[deprecated(note = "the simulator runs the production leader of source tables, so the pass is ignored")]
    pub fn read(
        &mut self,
        log: &mut RunLog,
        request: &ClaimRequest,
        owner: &mut Leader,
        (leader_token, _): (u128, &mut Option<Pass>),
    ) -> Option<Taken> {
        self.fetch(log, request, owner, leader_token)
    }

    #[doc(hidden)]
    #[deprecated(
        note = "the simulator runs the production leader of source tables, so no receipt is written"
    )]
    pub fn adopt(&mut self, log: &mut RunLog, settlement: &Settlement, read: (u128, i64), _receipt: bool) {
        self.claim_in_settle(log, settlement, read);
    }

    #[doc(hidden)]
    #[deprecated(note = "the simulator runs the production leader of source tables")]
    pub fn pass_by(&mut self, log: &mut RunLog, number: usize) {
        log.note(Actor::Store, "passes by", Some(number), 0);
        self.rows[number].outcome = "passed by";
        self.rows[number].read = None;
    }
}
