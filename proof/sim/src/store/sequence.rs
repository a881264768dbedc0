//! The reads of a leader whose table has the order index. Mirrors `store/src/outbox/exclusive/sequence.rs`.

use std::time::Duration;

use consign_core::leader::sequence::{Fetched, Page, PageDecision, Read};
use consign_core::leader::{Leader, sequence};
use consign_core::lease::ClaimRequest;
use consign_core::ports::Claimed;

use crate::log::RunLog;
use crate::world::order::Met;

use super::claim::Plan;
use super::{Row, SimStore, Status};

pub(crate) enum Fetch {
    Wait(Claimed),
    /// The result, and the locked rows that it has skipped.
    Rows(Fetched, Vec<usize>),
    /// A row needs a claim, and another relay is now the leader.
    Fenced,
}

fn sequence_of(row: usize) -> i64 {
    i64::try_from(row).expect("a run has few rows")
}

impl SimStore {
    pub(crate) fn fetch_in_sequence(
        &mut self,
        log: &mut RunLog,
        request: &ClaimRequest,
        leader: &mut Leader,
        leader_token: u128,
    ) -> Fetch {
        let (read, rows) = loop {
            match leader.plan_read(log.now, request) {
                sequence::Plan::Wait(claimed) => return Fetch::Wait(claimed),
                sequence::Plan::FindHorizon => {
                    leader.set_horizon(
                        self.rows.iter().rposition(|row| row.status == Status::New).map(sequence_of),
                    );
                }
                sequence::Plan::Read(read) => {
                    let (page, rows) = self.read_page(log, request, &read);
                    if leader.review_page(log.now, request, page) == PageDecision::Take {
                        break (read, rows);
                    }
                    log.met.meet_if(page.has_stray_claims == Some(true), Met::AwaitedStrayClaims);
                }
            }
        };

        let Plan { mut rows, more, .. } = self.cut(rows, request);
        let locked: Vec<i64> =
            rows.iter().copied().filter(|row| self.rows[*row].locked).map(sequence_of).collect();
        let end = leader.awaited_lock(log.now, &locked);
        log.met.meet_if(end.is_some(), Met::AwaitedLock);
        rows.retain(|row| end.is_none_or(|end| sequence_of(*row) < end));

        let last = rows.last().copied().map(sequence_of);
        let skipped: Vec<usize> = rows.extract_if(.., |row| self.rows[*row].locked).collect();
        let sequences = rows.iter().copied().map(sequence_of).collect();
        let more = more || end.is_some();

        let Some(held) = self.hold(log, request, &rows, read.mode, leader_token) else {
            return Fetch::Fenced;
        };
        let claimed = self.build_claims(
            log,
            request,
            Plan { left: std::collections::BTreeSet::new(), rows, more, deferred: 0 },
            read.may_repeat,
        );
        Fetch::Rows(
            Fetched { taken: (claimed, held), sequences, last, skipped: skipped.len(), more },
            skipped,
        )
    }

    fn read_page(&self, log: &mut RunLog, request: &ClaimRequest, read: &Read) -> (Page, Vec<usize>) {
        let now = self.clock(log.now);
        let is_selected = |row: &&Row| {
            let sequence = sequence_of(row.number);
            self.is_due(row, now)
                && Some(sequence) > read.after
                && read.horizon.is_none_or(|horizon| sequence <= horizon)
                && !read.excluded.contains(&sequence)
                && (read.excluded_types.is_empty() || !read.excluded_types.contains(&row.event().event_type))
        };
        let mut rows: Vec<usize> = self.rows.iter().filter(is_selected).map(|row| row.number).collect();
        if read.horizon.is_none() {
            rows.sort_by_key(|row| self.rows[*row].available_at);
        }
        rows.truncate(request.limit as usize);
        rows.sort_unstable();
        log.met.meet_if(read.after.is_some() && !rows.is_empty(), Met::ReadAtCursor);
        let is_stray = |row: &Row| row.token.is_some_and(|token| !read.own_claims.contains(&token));
        let page = Page {
            is_full: rows.len() >= request.limit as usize,
            has_stray_claims: rows.first().map(|_| self.rows.iter().any(is_stray)),
            took: Duration::ZERO,
        };
        (page, rows)
    }
}
