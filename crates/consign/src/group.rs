//! What the relays of several outboxes share in one process. Each outbox still has its own relay engine.
//!
//! Every claim of a relay passes through its `RelayMember`, which limits the claim's bytes, and can add the
//! outbox's name to each claimed event. `budget` bounds the bytes that all relays hold, and `leaders` spreads the
//! leaderships over the processes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use consign_core::lease::{Claim, ClaimRequest};
use consign_core::ports::{Claimed, StoreError};

use crate::wakeup::Wakeup;

mod budget;
pub mod leaders;

use budget::{Account, Budget};

/// The relays of one process.
#[derive(Debug, Default)]
pub struct RelayGroup {
    names_outboxes: AtomicBool,
    budget: Arc<Budget>,
}

impl RelayGroup {
    /// Sets whether messages get the header `consign-outbox` with their outbox's name, and the bytes that all
    /// relays together may hold. Both apply to the next claim of each relay.
    pub fn configure(&self, names_outboxes: bool, bytes_max: Option<usize>) {
        self.names_outboxes.store(names_outboxes, Ordering::Relaxed);
        self.budget.set_bound(bytes_max);
    }
}

/// One relay's part in a [`RelayGroup`].
#[derive(Debug)]
pub(crate) struct RelayMember {
    group: Arc<RelayGroup>,
    outbox: String,
    account: Account,
    /// Whether the last claim was refused, because the relay holds its share of the bytes.
    is_throttled: AtomicBool,
    wakeup: Wakeup,
}

impl RelayMember {
    pub(crate) fn new(group: Arc<RelayGroup>, outbox: String, wakeup: Wakeup) -> Self {
        Self { account: Account::new(&group.budget), group, outbox, is_throttled: false.into(), wakeup }
    }

    /// Runs `claim` within the relay's share of the bytes.
    pub(crate) async fn claim<F>(
        &self,
        mut request: ClaimRequest,
        claim: impl FnOnce(ClaimRequest) -> F,
    ) -> Result<Claimed, StoreError>
    where
        F: Future<Output = Result<Claimed, StoreError>>,
    {
        // The bytes of the events that the relay has claimed and not yet settled.
        let held = request.held_bytes;
        let granted = self.account.reserve(held, request.bytes_max);
        self.is_throttled.store(granted.is_none(), Ordering::Relaxed);
        // The relay already holds its share. Skip the query, but set `more`, because the outbox may not be empty.
        let Some(granted) = granted else { return Ok(Claimed { more: true, ..Claimed::default() }) };
        request.bytes_max = granted;
        let mut claimed = claim(request).await.inspect_err(|_| self.account.record(held, false))?;
        if self.group.names_outboxes.load(Ordering::Relaxed) {
            claimed.claims.iter_mut().for_each(|claim| claim.name_outbox(&self.outbox));
        }
        self.account.record(held + claimed.claims.iter().map(Claim::weight).sum::<usize>(), claimed.more);
        Ok(claimed)
    }

    /// Lets a throttled relay claim again, now that it holds fewer events.
    pub(crate) fn record_settle(&self) {
        if self.is_throttled.swap(false, Ordering::Relaxed) {
            self.wakeup.wake();
        }
    }
}

/// Returns the name under which a problem of a *shard* is stored. A shard is an outbox in another database than
/// `[store]`, so its table name alone may not be unique.
pub fn shard_subject(table: &str, outbox: &str) -> String {
    format!("{table} of outbox {outbox}")
}
