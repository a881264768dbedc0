//! One type for the outbox of a relay in any mode: competing, ordered or exclusive.
//!
//! [`RelayOutbox`] forwards the relay's claims and settles ([`OutboxStore`]) and its lease renewals
//! ([`Partitioned`]) to the store of its mode. A source table also has a leader, so it uses the variant
//! `Exclusive`.
//!
//! The type also reports two kinds of trouble. *Faults* are `doctor` findings about the tables, and go to the log.
//! *Problems* are observations of this relay, and are stored in the database for `status` and `doctor`.

use std::time::Duration;

use consign_core::finding::{Finding, Severity};
use consign_core::lease::{ClaimRequest, Renewal};
use consign_core::ports::{Claimed, OutboxStore, StoreError};
use consign_core::problem::{Problem, ProblemKind};
use consign_core::relay::{Order, RelaySettings};
use consign_core::settle::{SettleBatch, Settled, SweepRequest, Swept};
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use consign_core::time::RandomSource;
use consign_store::order::OrderSettings;
use consign_store::outbox::exclusive::reads_in_sequence;
use consign_store::outbox::source::{foreign_marks, waiting_rows};
use consign_store::{DeleteWatch, ExclusiveOutbox, OrderedOutbox, Outbox, SourceOutbox, SourceTable};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::{Holdings, PARTITIONS, Partitioned};
use crate::draw::SystemDraw;
use crate::shutdown::Shutdown;
use crate::{faults, problems};

const HIDDEN_ROWS_RECHECK: Duration = Duration::from_secs(10);

/// An outbox together with the mode in which a relay claims its events.
#[derive(Clone, Debug)]
pub enum RelayOutbox {
    /// Any number of relays publish, in no particular order.
    Competing(Outbox),
    /// Events are published in order per aggregate. The string names this relay in the partition leases.
    Ordered(OrderedOutbox, String),
    /// One relay at a time publishes. It keeps the order of a source table, or of an outbox with the order index.
    Exclusive(ExclusiveOutbox),
}

/// Calls a method of the leader's store: the source outbox if there is one, or else the exclusive outbox.
macro_rules! of_leader {
    ($exclusive:ident . $($call:tt)*) => {
        match $exclusive.source_outbox() {
            Some(source) => source.$($call)*,
            None => $exclusive.$($call)*,
        }
    };
}

impl RelayOutbox {
    /// Selects competing or ordered mode according to `order`. Ordered relays share `partitions` partitions.
    /// A random suffix is added to the name `relay`, so that two processes with the same name never share a
    /// lease.
    pub fn new(outbox: Outbox, order: Order, partitions: u16, relay: &str) -> Self {
        match order {
            Order::Pipelined => Self::Competing(outbox),
            Order::PerAggregate { dead } => {
                Self::Ordered(outbox.ordered(OrderSettings { partitions, dead }), unique_name(relay))
            }
        }
    }

    /// Selects exclusive mode, for a database server: one leader publishes while the other relays wait for
    /// its `lease` to expire. A sent row needs only one write if successful attempts are not logged.
    ///
    /// [`keep`](super::keep) must run alongside the relay. In exclusive mode, a failed event holds back no other,
    /// so this falls back to [`new`](Self::new) if `settings` select ordered mode.
    pub fn exclusive(outbox: Outbox, settings: &RelaySettings, lease: Duration, relay: &str) -> Self {
        if settings.order != Order::Pipelined {
            return Self::new(outbox, settings.order, PARTITIONS, relay);
        }
        Self::Exclusive(outbox.exclusive(unique_name(relay), lease, settings.held_at_first()))
    }

    /// Like [`exclusive`](Self::exclusive), but the leader also publishes the rows of the source
    /// `table`. Events that fail go to `outbox`. If `settings` require ordering, the table must have an order.
    pub fn with_source(
        outbox: Outbox,
        table: SourceTable,
        settings: &RelaySettings,
        lease: Duration,
        relay: &str,
    ) -> Self {
        let source = outbox.source(table, settings.order, unique_name(relay), lease, settings.held_max());
        Self::Exclusive(source.into_exclusive())
    }

    /// Inspects the tables now, so that an unreachable database or a wrong schema is reported at startup.
    pub async fn check_schema(self) -> Result<Self, StoreError> {
        self.table().shape().await?;
        if let Self::Exclusive(exclusive) = &self {
            of_leader!(exclusive.check().await)?;
        }
        let Self::Ordered(ordered, relay) = self else { return Ok(self) };
        let wanted = ordered.settings().partitions;
        // This disables partitions if their tables are missing.
        let ordered = ordered.as_shared().await?;
        if ordered.settings().partitions < wanted {
            tracing::warn!(
                table = %ordered.outbox().mapping().table(),
                "table consign_partition is missing, so relays cannot divide the aggregates between them; \
                 run `consign migrate`"
            );
        }
        Ok(Self::Ordered(ordered, relay))
    }

    /// Returns the table problems that block or slow down publishing in this mode.
    pub async fn faults(&self) -> Result<Vec<Finding>, StoreError> {
        let mut faults = self.table().faults().await?;
        if let Some(ordered) = self.ordered_claims() {
            let findings = ordered.ordered_findings().await?;
            faults.extend(findings.into_iter().filter(|finding| finding.severity == Severity::Error));
        }
        if let Some(source) = self.source_outbox() {
            let findings = self.table().source_findings(source.table()).await?;
            faults.extend(findings.into_iter().filter(|finding| finding.severity != Severity::Fine));
        }
        Ok(faults)
    }

    /// Until shutdown, logs the [`faults`](Self::faults) under the name `outbox`, and reports the rows that the relay
    /// skips or cannot see to `status` and `doctor`. `write` stores a problem; see [`problems::report`].
    pub(crate) async fn report<F>(
        &self,
        outbox: &str,
        write: impl Fn(String, Problem, Duration) -> F,
        stop: Shutdown,
    ) where
        F: Future<Output = Result<(), StoreError>>,
    {
        let hidden_rows = watch::Sender::new(None);
        // The problems are rows that the database refuses to update, that row-level security may hide, that wait in
        // the source table after a failure, or that another program marks as sent.
        let current = || {
            let waiting = self.source_outbox().and_then(waiting_rows);
            self.table()
                .rejected_rows()
                .into_iter()
                .chain(hidden_rows.borrow().clone())
                .chain(waiting)
                .chain(self.source_outbox().and_then(foreign_marks))
                .collect()
        };
        let check = || async {
            let faults = self.faults().await?;
            let table = self.table().mapping().table().as_str();
            let fault = faults.iter().find(|fault| fault.code == "table-row-security");
            hidden_rows
                .send_replace(fault.map(|it| Problem::new(ProblemKind::HiddenRows, table, it.fix.clone())));
            Ok(faults)
        };
        // Check more often while rows are hidden, so that `status` soon shows the fix.
        let recheck = async {
            loop {
                tokio::time::sleep(HIDDEN_ROWS_RECHECK).await;
                if hidden_rows.borrow().is_some() {
                    _ = check().await;
                }
            }
        };
        let reporting = async {
            tokio::join!(
                faults::report(outbox, check, stop.clone()),
                problems::report(current, write, stop.clone()),
                self.watch_deletes(outbox, stop.clone()),
            );
        };
        tokio::select! {
            () = reporting => {}
            () = recheck => {}
        }
    }

    /// Until shutdown, logs an error while another program deletes rows of an append-only table.
    async fn watch_deletes(&self, outbox: &str, mut stop: Shutdown) {
        let Some(source) = self.source_outbox() else { return };
        let mut watch = DeleteWatch::default();
        let mut last_logged = None::<Instant>;

        loop {
            match watch.look(source).await {
                Ok(rows @ 1..) if last_logged.is_none_or(|at| at.elapsed() >= Duration::from_mins(1)) => {
                    last_logged = Some(Instant::now());
                    tracing::error!(
                        outbox, table = %source.table().table, rows,
                        "another program deletes rows of the append-only table, and events that it deletes \
                         before the relay reads them are lost; run `consign doctor`"
                    );
                }
                Ok(_) => {}
                Err(error) => tracing::debug!(outbox, %error, "cannot read the server's count of deletes"),
            }

            if timeout(DeleteWatch::EVERY, stop.requested()).await.is_ok() {
                return;
            }
        }
    }

    /// Tells an ordered outbox that its relay starts; see [`OrderedOutbox::record_start`].
    pub(crate) fn record_start(&self, is_default_mode: bool) {
        if let Some(ordered) = self.ordered_claims() {
            ordered.record_start(is_default_mode, self.source_outbox().is_some());
        }
    }

    /// Returns the ordered outbox through which events are claimed: in ordered mode, or for an ordered source
    /// table.
    fn ordered_claims(&self) -> Option<&OrderedOutbox> {
        if let Self::Ordered(ordered, _) = self { Some(ordered) } else { self.source_outbox()?.ordered() }
    }

    /// Returns the leader's store for a source table and its retry table, if the relay has a source table.
    pub(crate) fn source_outbox(&self) -> Option<&SourceOutbox> {
        if let Self::Exclusive(exclusive) = self { exclusive.source_outbox() } else { None }
    }

    /// Returns whether this is an outbox in exclusive mode whose leader keeps the order.
    pub(crate) fn reads_in_sequence(&self) -> bool {
        matches!(self, Self::Exclusive(exclusive) if reads_in_sequence(exclusive))
    }

    /// Returns the underlying outbox table.
    pub fn table(&self) -> &Outbox {
        match self {
            Self::Competing(outbox) => outbox,
            Self::Ordered(ordered, _) => ordered.outbox(),
            Self::Exclusive(exclusive) => exclusive.outbox(),
        }
    }
}

fn unique_name(relay: &str) -> String {
    let [a, b, c, d, ..] = SystemDraw.bits();
    format!("{relay}-{a:02x}{b:02x}{c:02x}{d:02x}")
}

impl OutboxStore for RelayOutbox {
    async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        match self {
            Self::Competing(outbox) => outbox.claim(request).await,
            Self::Ordered(ordered, _) => ordered.claim(request).await,
            Self::Exclusive(exclusive) => of_leader!(exclusive.claim(request).await),
        }
    }

    async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        match self {
            Self::Competing(_) | Self::Ordered(..) => self.table().settle(batch).await,
            Self::Exclusive(exclusive) => of_leader!(exclusive.settle(batch).await),
        }
    }

    async fn renew(&self, renewal: &Renewal) -> Result<Vec<bool>, StoreError> {
        match self {
            Self::Competing(_) | Self::Ordered(..) => self.table().renew(renewal).await,
            Self::Exclusive(exclusive) => of_leader!(exclusive.renew(renewal).await),
        }
    }

    async fn sweep(&self, request: SweepRequest) -> Result<Swept, StoreError> {
        match self.ordered_claims() {
            Some(ordered) => ordered.sweep(request).await,
            // Later rows would overtake a swept row that is not due.
            None if self.reads_in_sequence() => {
                self.table().sweep(SweepRequest { delay: Duration::ZERO, ..request }).await
            }
            None => self.table().sweep(request).await,
        }
    }

    async fn share_trouble(&self, notes: &[SystemicFailureNote]) -> Result<Vec<SystemicFailure>, StoreError> {
        self.table().share_trouble(notes).await
    }

    fn stand_by(&self, standing_by: bool) {
        match self {
            Self::Competing(_) => {}
            Self::Ordered(ordered, _) => ordered.stand_by(standing_by),
            Self::Exclusive(exclusive) => of_leader!(exclusive.stand_by(standing_by)),
        }
    }

    fn suits_large_batches(&self) -> bool {
        !matches!(self, Self::Ordered(..)) && self.table().suits_large_batches()
    }
}

impl Partitioned for RelayOutbox {
    async fn hold(&self, lease: Duration) -> Result<Option<Holdings>, StoreError> {
        match self {
            Self::Ordered(ordered, relay) if ordered.settings().partitions > 0 => {
                ordered.hold_partitions(relay, lease).await.map(Some)
            }
            Self::Competing(_) | Self::Ordered(..) => Ok(None),
            Self::Exclusive(exclusive) => {
                of_leader!(exclusive.hold().await).map(|()| Some(Holdings::default()))
            }
        }
    }

    async fn release(&self) -> Result<(), StoreError> {
        match self {
            Self::Competing(_) => Ok(()),
            Self::Ordered(ordered, _) => ordered.release_partitions().await,
            Self::Exclusive(exclusive) => of_leader!(exclusive.release().await),
        }
    }

    fn is_idle(&self) -> bool {
        self.table().is_idle()
    }

    fn look_again(&self) {
        match self.ordered_claims() {
            Some(ordered) => ordered.look_again(),
            None => self.table().look_again(),
        }
    }
}
