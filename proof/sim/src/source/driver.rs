//! Runs the steps of the production [`SourceLeader`] as `store/src/outbox/source` does, with the same statements in
//! the same order and under the same locks.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use consign_core::event::EventId;
use consign_core::lease::{Claim, ClaimRequest};
use consign_core::ports::{Claimed, StoreError};
use consign_core::settle::{SettleBatch, Settled};
use consign_core::source::{
    Action, Answer, CopyFacts, Handover, RowKey, SourceLeader, Step, Transfer, Write, Written,
};
use consign_core::time::Monotonic;

use crate::options::{Fault, millis};
use crate::trace::Actor;

use super::environment::{Environment, Shared};
use super::setup::Setup;
use super::situations::Met;
use super::table::parse_id;
use super::tasks::{Lock, Wait, wait_for};

const RECEIPTS_PER_CLAIM: usize = 4;

type Result<T> = std::result::Result<T, StoreError>;

pub(super) struct Driver {
    relay: usize,
    setup: Rc<Setup>,
    environment: Shared,
    leader: RefCell<SourceLeader>,
    /// The token of the leader lease, and until when it is certainly valid.
    lease: Cell<Option<(u128, Monotonic)>>,
    /// Held during a claim, and while a settle transfers rows.
    turn: Rc<Lock>,
    following_copies: Rc<Lock>,
}

impl Driver {
    pub fn new(relay: usize, setup: Rc<Setup>, environment: Shared) -> Self {
        let leader = SourceLeader::new(setup.settings.order, setup.settings.held_max()).into();
        Self {
            relay,
            setup,
            environment,
            leader,
            lease: Cell::new(None),
            turn: Rc::default(),
            following_copies: Rc::default(),
        }
    }

    fn now(&self) -> Monotonic {
        self.environment.borrow().log.now
    }

    fn token(&self) -> Option<u128> {
        self.lease.get().filter(|(_, until)| self.now() < *until).map(|(token, _)| token)
    }

    async fn sleep(&self, duration: Duration) {
        wait_for(&self.environment, Wait::Client(self.now().plus(duration))).await;
    }

    /// Runs a statement or a transaction. It may fail, and the reply may be lost after it has committed.
    pub async fn run<T>(&self, statement: impl FnOnce(&mut Environment) -> T) -> Result<T> {
        let latency = self.environment.borrow_mut().latency();
        wait_for(&self.environment, Wait::Server(self.now().plus(latency))).await;
        let (result, latency) = {
            let environment = &mut *self.environment.borrow_mut();
            let mut result = if environment.inject(Fault::StoreFailures, 30) {
                Err(StoreError::Unavailable("connection refused".into()))
            } else {
                Ok(statement(environment))
            };
            if environment.inject(Fault::LostCommits, 30) {
                result = Err(StoreError::CommitUnknown("connection reset".into()));
            }
            if result.is_err() {
                environment.log.note(Actor::Relay(self.relay), "a statement fails", None, 0);
            }
            (result, environment.latency())
        };
        self.sleep(latency).await;
        result
    }

    async fn acquire_lease(&self) -> Result<()> {
        let asked = self.now();
        let length = self.setup.leader_lease;
        let acquiring = self.run(|environment| {
            let token = u128::from(environment.draw.number());
            environment.store.take_over(environment.log.now, token, length)?;
            environment.log.note(Actor::Relay(self.relay), "becomes the leader", None, 0);
            Some(token)
        });
        if let Some(token) = acquiring.await? {
            self.lease.set(Some((token, asked.plus(length))));
        }
        Ok(())
    }

    async fn set_lease_length(&self, length: Duration) -> Result<()> {
        let Some(token) = self.token() else { return Ok(()) };
        let asked = self.now();
        let is_renewed = self
            .run(|environment| environment.store.prolong(environment.log.now, token, length, true))
            .await?;
        if self.lease.get().is_some_and(|(current, _)| current == token) {
            self.lease.set(Some((token, if is_renewed { asked.plus(length) } else { asked })));
        }
        Ok(())
    }

    /// Renews the leader lease after a third of its length. The next call repeats a renewal that fails.
    pub async fn renew_lease(&self) {
        self.sleep(self.setup.leader_lease / 3).await;
        let _ = self.set_lease_length(self.setup.leader_lease).await;
    }

    pub async fn resign(&self) -> Result<()> {
        while self.token().is_some() && self.leader.borrow_mut().holds_rows(self.now()) {
            self.sleep(millis(50)).await;
        }
        let Some(token) = self.token() else { return Ok(()) };
        let progress = self.leader.borrow_mut().resign(token);
        if let Some(progress) = progress {
            let is_recorded = self.run(|environment| environment.record_progress(token, progress)).await?;
            self.environment
                .borrow_mut()
                .log
                .met
                .meet_if(is_recorded && progress.handover == Handover::Clean, Met::Resigned);
        }
        self.set_lease_length(Duration::ZERO).await
    }

    pub async fn claim(&self, request: &ClaimRequest) -> Result<Claimed> {
        let began = self.now();
        match self.claim_source(request, began).await? {
            Some(claimed) => Ok(claimed),
            None => self.claim_retries(request, began).await,
        }
    }

    /// Returns `None` if the retry table has this claim.
    async fn claim_source(&self, request: &ClaimRequest, began: Monotonic) -> Result<Option<Claimed>> {
        let _turn = self.turn.acquire(&self.environment).await;
        if self.token().is_none() {
            self.acquire_lease().await?;
        }
        let Some(token) = self.token() else { return Ok(Some(Claimed::default())) };

        let mut step = self.leader.borrow_mut().begin_claim(self.now(), request, token, self.setup.table);
        loop {
            let answer = match step {
                Step::FollowCopies { frees_edited_dead_rows } => {
                    self.follow_all_copies(token, frees_edited_dead_rows).await?;
                    Answer::Followed { is_done: true }
                }
                Step::LoadState => Answer::State(Some(self.run(Environment::load_state).await?)),
                Step::Record(progress) => {
                    let is_recorded =
                        self.run(|environment| environment.record_progress(token, progress)).await?;
                    Answer::Recorded(is_recorded.then_some(progress))
                }
                Step::ClearReceipts => Answer::ReceiptsCleared { is_done: self.clear_receipts(token).await? },
                Step::FindHorizon => Answer::Horizon(self.run(|environment| environment.horizon()).await?),
                Step::Read(read) => {
                    Answer::Page(self.run(|environment| environment.read(token, &read, began)).await?)
                }
                Step::FindRetries(ids) => {
                    Answer::Retries(self.run(|environment| environment.unfinished_retries(&ids)).await?)
                }
                Step::FindEarlierRows(search) => {
                    Answer::EarlierRows(self.run(|environment| environment.pending_rows(&search)).await?)
                }
                Step::Skip(rows) => {
                    let rows: Vec<RowKey> = rows.into_iter().map(|(row, _)| row).collect();
                    self.skip(&rows).await.map(|()| Answer::Done)?
                }
                Step::Transfer(rows, how) => self.transfer(token, &rows, how).await.map(|_| Answer::Done)?,
                Step::ForgetSkippedRows => {
                    Answer::SkippedRows { remain: self.run(Environment::forget_overdue_rows).await? }
                }
                Step::ClaimRetries => return Ok(None),
                Step::Finish(claimed) => {
                    return Ok(Some(if self.token() == Some(token) { claimed } else { Claimed::default() }));
                }
            };
            step = self.leader.borrow_mut().resume(self.now(), request, answer);
        }
    }

    async fn claim_retries(&self, request: &ClaimRequest, began: Monotonic) -> Result<Claimed> {
        let turn = self.turn.acquire(&self.environment).await;
        let Some(token) = self.token() else { return Ok(Claimed::default()) };
        let claimed = self.run(|environment| environment.claim_retries(token, request, began)).await?;
        drop(turn);
        let found = self.copy_facts(&claimed.claims, began).await;
        let mut review = self.leader.borrow_mut().review_retries(self.now(), claimed, found);
        if !review.decided.is_empty() {
            let settlements: Vec<_> = review.decided.iter().collect();
            let answers = self.run(|environment| environment.settle_retries(&settlements, false)).await;
            review.record_decided(answers.ok());
        }
        // The store only logs this error.
        let _ = self.drop_copies(&review.withdrawn, &review.detached).await;
        Ok(review.claimed)
    }

    async fn copy_facts(&self, claims: &[Claim], began: Monotonic) -> Result<HashMap<EventId, CopyFacts>> {
        if claims.is_empty() || !self.setup.table.keeps_rows {
            return Ok(HashMap::new());
        }
        let mut facts = self.run(|environment| environment.copy_facts(claims, began)).await?;
        self.run(|environment| environment.add_row_states(&mut facts)).await?;
        Ok(facts)
    }

    async fn drop_copies(&self, withdrawn: &[EventId], detached: &[EventId]) -> Result<()> {
        if !withdrawn.is_empty() {
            self.run(|environment| environment.withdraw_copies(withdrawn)).await?;
        }
        if !detached.is_empty() {
            self.run(|environment| environment.detach_copies(detached)).await?;
        }
        Ok(())
    }

    pub async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>> {
        let mut settling = self.leader.borrow_mut().begin_settle(batch, self.token());
        let mut without_claims = None;
        while let Some(write) = settling.next_write() {
            let Some(token) = self.token() else { break };
            if matches!(write.action, Action::Transfer(_)) && without_claims.is_none() {
                without_claims = Some(self.turn.acquire(&self.environment).await);
            }
            settling.record(&write, &self.write(token, &write).await?);
        }
        let rest = settling.for_retry_table(batch);
        let mut retried = Vec::new();
        if !rest.is_empty() {
            retried = self.run(|environment| environment.settle_retries(&rest, batch.repeat)).await?;
            drop(without_claims);
            if let Some(token) = self.token().filter(|_| self.setup.table.keeps_rows) {
                let ids = rest.iter().map(|settlement| parse_id(settlement.id().as_str())).collect();
                let _alone = self.following_copies.acquire(&self.environment).await;
                // A later claim repeats this if it fails.
                let _ = self.follow_copies(token, Some(&ids)).await;
            }
        }
        Ok(self.leader.borrow_mut().finish_settle(self.now(), batch, settling, retried))
    }

    async fn write(&self, token: u128, Write { action, rows, .. }: &Write) -> Result<Written> {
        match action {
            Action::Transfer(how) => self.transfer(token, rows, *how).await,
            Action::Receipt if rows.iter().all(|row| row.tries == 0) => {
                let is_written = self.run(|environment| environment.write_receipt(token, rows)).await?;
                Ok(if is_written { Written::Except(Vec::new()) } else { Written::LeaseLost })
            }
            Action::Finish | Action::Receipt => self.finish_rows(token, rows, false).await,
        }
    }

    async fn finish_rows(&self, token: u128, rows: &[RowKey], is_receipt: bool) -> Result<Written> {
        if self.run(|environment| environment.finish_rows(token, rows, is_receipt)).await? {
            return self.forget(rows).await.map(|()| Written::Except(Vec::new()));
        }
        if !self.run(|environment| environment.is_leader(token)).await? {
            return Ok(Written::LeaseLost);
        }
        let checksums: Vec<Option<i64>> = self
            .run(|environment| rows.iter().map(|row| environment.unsent_checksum(&row.id)).collect())
            .await?;
        let mut still_pending = Vec::new();
        let mut unchanged = Vec::new();
        let mut gone = Vec::new();
        for (row, checksum) in rows.iter().zip(checksums) {
            still_pending.extend(checksum.map(|_| Arc::clone(&row.id)));
            if checksum == Some(row.checksum) { &mut unchanged } else { &mut gone }.push(row.clone());
        }
        self.environment
            .borrow_mut()
            .log
            .met
            .meet_if(still_pending.len() > unchanged.len(), Met::EditedInFlight);
        self.forget(&gone).await?;
        self.skip(&unchanged).await?;
        Ok(Written::Except(still_pending))
    }

    async fn transfer(&self, token: u128, rows: &[RowKey], how: Transfer) -> Result<Written> {
        let Some(refused) = self.run(|environment| environment.transfer(token, rows, how)).await? else {
            return Ok(Written::LeaseLost);
        };
        let others = rows.iter().filter(|row| refused.iter().all(|refused| refused.id != row.id));
        self.forget(&others.cloned().collect::<Vec<_>>()).await?;
        self.skip(&refused).await?;
        Ok(Written::Except(refused.into_iter().map(|row| row.id).collect()))
    }

    async fn skip(&self, rows: &[RowKey]) -> Result<()> {
        if rows.is_empty() {
            return Ok(());
        }
        self.leader.borrow_mut().expect_skipped_rows();
        self.run(|environment| environment.skip(rows)).await
    }

    async fn forget(&self, rows: &[RowKey]) -> Result<()> {
        let ids: Vec<usize> = rows.iter().filter(|row| row.tries > 0).map(|row| parse_id(&row.id)).collect();
        if ids.is_empty() {
            return Ok(());
        }
        self.run(|environment| environment.table.skipped.retain(|id, _| !ids.contains(id))).await
    }

    /// Returns true if no receipt is left.
    async fn clear_receipts(&self, token: u128) -> Result<bool> {
        let mut after = 0;
        for _ in 0..RECEIPTS_PER_CLAIM {
            let Some((number, rows)) = self.run(|environment| environment.next_receipt(after)).await? else {
                return Ok(true);
            };
            if let Written::LeaseLost = self.finish_rows(token, &rows, true).await? {
                break;
            }
            self.run(|environment| environment.delete_receipt(number)).await?;
            after = number;
        }
        Ok(false)
    }

    async fn follow_all_copies(&self, token: u128, frees_edited_dead_rows: bool) -> Result<()> {
        let _alone = self.following_copies.acquire(&self.environment).await;
        self.follow_copies(token, None).await?;
        if frees_edited_dead_rows {
            self.run(Environment::uncover_changed_rows).await?;
        }
        Ok(())
    }

    /// Brings the rows of all copies up to date, or those of the listed ones.
    async fn follow_copies(&self, token: u128, listed: Option<&BTreeSet<usize>>) -> Result<()> {
        let changed = self.run(|environment| environment.changed_copies(listed)).await?;
        let updates = self.leader.borrow().follow_copies(changed);
        if !updates.is_empty()
            && let Some(failed) = self.run(|environment| environment.follow(token, &updates)).await?
        {
            self.forget(&updates.into_iter().map(|(_, key)| key).collect::<Vec<_>>()).await?;
            self.skip(&failed).await?;
        }
        Ok(())
    }
}
