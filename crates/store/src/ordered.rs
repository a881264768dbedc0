//! The outbox in order: claims that never put an event before an earlier one of its aggregate.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, OutboxStore, StoreError};
use consign_core::settle::{SettleBatch, Settled, SweepRequest, Swept};
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use futures_util::FutureExt;

use crate::database::{Backend, Database};
use crate::introspection::TableShape;
use crate::introspection::look::index_on;
use crate::kept::Kept;
use crate::mapping::{Identifier, OutboxMapping};
use crate::order::{OrderSettings, index_columns};
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::session::Session;
use crate::sql::{
    ORDERED_CHAIN, ORDERED_CHAINS, ORDERED_DEFER, ORDERED_DEFER_LOCK, ORDERED_LOCK, ORDERED_PAGE,
    ORDERED_SCAN,
};
use crate::text::{ListText, RowsText, Text, taken};
use crate::unit::UnitError;

mod claim;
mod findings;
mod partition;
mod status;

/// An outbox whose claims keep the order of each aggregate, as [`crate::order`] tells. Settles and sweeps are the
/// outbox's own. Cloning it shares everything.
///
/// Relays of one SQLite file need no partitions: their claims exclude each other, and the states of the rows keep the order.
/// With partitions an outbox claims only in those it holds, so [`OrderedOutbox::hold_partitions`] has to be called before the
/// first claim and again several times per lease.
#[derive(Clone, Debug)]
pub struct OrderedOutbox<D = Database> {
    outbox: Outbox<D>,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    settings: OrderSettings,
    texts: Kept<Texts>,
    held: Mutex<Held>,
    standing_by: AtomicBool,
}

/// The partitions this relay believes to hold; each claim asks the table.
#[derive(Clone, Debug, Default)]
struct Held {
    relay: String,
    tokens: BTreeMap<u16, String>,
    /// When all of them were prolonged last.
    renewed: Option<Instant>,
}

/// The statements of ordered claims on the table as it is.
#[derive(Debug)]
struct Texts {
    page: Text,
    page_shared: Text,
    chains: ChainTexts,
    lock: ListText,
    defer_lock: ListText,
    defer: ListText,
}

/// How chains are read.
#[derive(Debug)]
enum ChainTexts {
    /// By the index of aggregates: one statement reads all chains of about one length.
    Together(ListText),
    /// By the index of aggregates: one statement reads a few chains, each planned by itself, for servers without LATERAL.
    Each(RowsText),
    /// From all unfinished rows at once.
    Scanned(ListText),
}

impl<D: Backend> Outbox<D> {
    /// The same outbox in order.
    pub fn ordered(&self, settings: OrderSettings) -> OrderedOutbox<D> {
        let partitions = if self.dialect().locks_all() { 0 } else { settings.partitions };
        let settings = OrderSettings { partitions, ..settings };
        let shared =
            Shared { settings, texts: Kept::default(), held: Mutex::default(), standing_by: false.into() };
        OrderedOutbox { outbox: self.clone(), shared: Arc::new(shared) }
    }
}

impl<D: Backend> OrderedOutbox<D> {
    pub fn outbox(&self) -> &Outbox<D> {
        &self.outbox
    }

    /// As [`Outbox::look_again`].
    pub fn look_again(&self) {
        self.outbox.look_again();
        self.shared.texts.forget();
    }

    /// How claims work.
    pub fn settings(&self) -> OrderSettings {
        self.shared.settings
    }

    fn held(&self) -> Held {
        self.shared.held.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    async fn texts(&self) -> Result<Arc<Texts>, StoreError> {
        let prepared = self.outbox.prepared().await?;
        let (mapping, settings) = (self.outbox.mapping().clone(), self.shared.settings);
        let reading = self.outbox.store().read(move |session| {
            async move { Texts::read(session, &mapping, &prepared, settings).await }.boxed()
        });
        self.shared.texts.get(reading).await
    }
}

impl<D: Backend> OutboxStore for OrderedOutbox<D> {
    async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        let settings = self.shared.settings;
        let fence = (settings.partitions > 0)
            .then(|| partition::Fence::new(self.outbox.mapping(), settings.partitions, self.held()));
        if request.limit == 0 || fence.as_ref().is_some_and(partition::Fence::is_empty) {
            return Ok(Claimed::default());
        }
        let prepared = self.outbox.prepared().await?;
        if !self.outbox.is_worth_locking(&prepared.claim_select).await? {
            return Ok(Claimed::default());
        }
        let texts = self.texts().await?;
        let claiming = claim::Claiming { prepared, texts, settings, fence };
        let result = claiming.run(self.outbox.store(), request).await;
        self.shared.texts.noting(self.outbox.noting(result))
    }

    async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        self.outbox.settle(batch).await
    }

    async fn sweep(&self, request: SweepRequest) -> Result<Swept, StoreError> {
        self.outbox.sweep(request).await
    }

    async fn share_trouble(&self, notes: &[SystemicFailureNote]) -> Result<Vec<SystemicFailure>, StoreError> {
        self.outbox.share_trouble(notes).await
    }

    fn stand_by(&self, standing_by: bool) {
        self.shared.standing_by.store(standing_by, Ordering::Relaxed);
    }
}

impl Texts {
    async fn read(
        session: &mut Session<'_>,
        mapping: &OutboxMapping,
        prepared: &Prepared,
        settings: OrderSettings,
    ) -> Result<Self, UnitError> {
        let (dialect, shape) = (session.dialect(), &prepared.shape);
        let repeats = prepared.repeated_ids.is_some();
        let mut names = mapping.names().clone();
        let index = aggregate_index(session, mapping, shape).await?;
        let page = if index.is_some() { ORDERED_PAGE } else { ORDERED_SCAN };
        let indexed = index.is_some();
        if let Some(index) = index {
            names.insert("idx_aggregate", index);
        }
        let text = |shared| Text::with_words(dialect, page, &names, shape, settings.words(shape, shared));
        let mut present = shape.present();
        let words = settings.words(shape, false).into_iter().chain([("chain", true), ("repeats", repeats)]);
        present.extend(taken(words));
        let rendering = dialect.rendering().names(&names).present(&present);
        let list = |file| ListText::with_words(dialect, file, &names, shape, prepared.update_words());
        Ok(Self {
            page: text(false),
            page_shared: text(true),
            chains: if !indexed {
                ChainTexts::Scanned(ListText::rendered(dialect, &rendering, ORDERED_SCAN))
            } else if !repeats && has_lateral(session).await? {
                // This statement finds the rows of a chain by their ids, which must be unique.
                ChainTexts::Together(ListText::rendered(dialect, &rendering, ORDERED_CHAINS))
            } else {
                ChainTexts::Each(RowsText::rendered(dialect, &rendering, ORDERED_CHAIN))
            },
            lock: list(ORDERED_LOCK),
            defer_lock: list(ORDERED_DEFER_LOCK),
            defer: list(ORDERED_DEFER),
        })
    }
}

/// Whether the server knows LATERAL: MySQL since 8.0.14 (manual, Lateral Derived Tables), MariaDB and SQLite not. Any other failure
/// of so plain a statement shows again in the statements themselves.
async fn has_lateral(session: &mut Session<'_>) -> Result<bool, UnitError> {
    let probe =
        "SELECT 1 FROM (SELECT 1 AS one) AS row_of JOIN LATERAL (SELECT row_of.one AS same) AS lateral_row";
    match session.run(probe).await {
        Ok(()) => Ok(true),
        Err(error) if error.as_database_error().is_some() => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// The index by which claims find the earliest rows of an aggregate, whatever it is called. One that its owner gave a
/// name that cannot be quoted counts as missing.
pub(crate) async fn aggregate_index(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Option<Identifier>, UnitError> {
    let found = index_on(session, mapping, index_columns(shape)).await?;
    Ok(found.and_then(|name| Identifier::column(&name).ok()))
}
