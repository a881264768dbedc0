//! Makes events due now that a relay has postponed for a route or an HTTP destination. This is called a *recall*.
//!
//! A recall finds its events by their `last_error`. That text ends with a suffix, the *mark*. To
//! *wake* an event is to make it due now.

use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::relay::failures::recall::{POSTPONEMENT_MAX, RecallKind};
use consign_core::relay::{BEHIND, Order};
use futures_util::FutureExt;

use crate::driver::database::{Backend, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Row, query};
use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::sql::{EARLY_SELECT, EVENT_RETRY, File, WAITING_PAGE, WAITING_WAKE};
use crate::statement::{lists, padded};
use crate::table::numbers::micros;

/// A `last_error` of this length has room for the longest mark, and for the start of the reason before it.
const ERROR_LENGTH_MIN: u64 = 128;
/// The longest default backoff of an HTTP call, with room for its jitter. A later retry does not start early.
const EARLY_MAX: Duration = Duration::from_mins(61);
const PAGE_ROWS: u32 = 5_000;
/// Bounds the memory of one recall. The relay repeats a recall that has found rows.
const WOKEN_MAX: usize = 100_000;

/// Runs the recalls of one outbox.
#[derive(Clone, Debug)]
pub struct Recaller {
    outbox: Outbox,
    order: Order,
}

/// Selects waiting events.
#[derive(Clone, Copy)]
struct WaitingFilter<'a> {
    mark: &'a str,
    /// Also selects the events behind an earlier one of their aggregate. A claim postpones them again if it must.
    with_followers: bool,
}

struct WaitingRow {
    /// The position in the order of insertion.
    insert_position: Option<i64>,
    id: String,
    due_at: String,
}

impl Recaller {
    pub fn new<D: Backend>(outbox: &Outbox<D>, order: Order) -> Self {
        Self { outbox: outbox.without_backend_type(), order }
    }

    /// Returns whether the table is known to have a `last_error` that can hold the mark of a waiting event.
    pub fn can_wake(&self) -> bool {
        self.error_length() >= ERROR_LENGTH_MIN
    }

    /// Returns the capacity of `last_error`; zero if the column is missing or the table has not been inspected yet.
    fn error_length(&self) -> u64 {
        let Some(prepared) = self.outbox.shared.prepared.peek() else { return 0 };
        prepared.shape.column("last_error").map_or(0, |column| column.length.unwrap_or(u64::MAX))
    }

    /// Makes events with this `mark` due, and returns their number.
    pub async fn recall(&self, mark: &str, kind: &RecallKind) -> Result<u32, StoreError> {
        let waiting = WaitingFilter { mark, with_followers: false };
        let rows = match kind {
            RecallKind::Early { rows_max, except } => self.start_early(waiting, *rows_max, except).await,
            RecallKind::Recovery => self.wake_all(waiting).await,
        };
        self.outbox.reset_if_stale(rows).map(|rows| rows.try_into().unwrap_or(u32::MAX))
    }

    /// Wakes the events that would be due next, unless they have one of the types in `except`.
    async fn start_early(
        &self,
        waiting: WaitingFilter<'_>,
        limit: u32,
        except: &[String],
    ) -> Result<u64, StoreError> {
        let prepared = self.outbox.prepared().await?;
        // The list must not be empty, and no UTF-8 text equals this byte.
        let except: Vec<_> =
            except.iter().map(|name| name.clone().into_bytes()).chain([vec![0xFF]]).collect();
        let select = self.waiting_query(&prepared, EARLY_SELECT, waiting, &[]);
        let select = select.cases("types", padded(&except).cloned()).set("within", micros(EARLY_MAX));
        let update = self.query(&prepared, EVENT_RETRY, &[]);
        let recalling = self.outbox.store().transact(Purpose::Settle, move |session| {
            async move {
                let rows = select.set("limit", limit).fetch_all(session).await?;
                let ids: Vec<String> =
                    rows.iter().map(|row| prepared.ids.read(row, 0)).collect::<Result<_, _>>()?;
                Ok(update.list("ids", ids.iter().map(|id| prepared.ids.bind(id))).execute(session).await?)
            }
            .boxed()
        });
        recalling.await
    }

    /// Reads all waiting events, and wakes the oldest [`WOKEN_MAX`].
    async fn wake_all(&self, waiting: WaitingFilter<'_>) -> Result<u64, StoreError> {
        // In ordered mode, the *followers*, which wait behind an earlier event of their aggregate, are woken too.
        // That is needed only if some event has waited for this destination.
        let with_followers = self.order != Order::Pipelined;
        if with_followers && self.read_page(waiting, None, 1).await?.is_empty() {
            return Ok(0);
        }
        let waiting = WaitingFilter { with_followers, ..waiting };
        let mut rows = Vec::new();
        let mut last = None;
        loop {
            let mut page = self.read_page(waiting, last.as_ref(), PAGE_ROWS).await?;
            rows.extend(page.iter().map(|row| (row.insert_position, row.id.clone())));
            let has_ended = page.len() < PAGE_ROWS as usize;
            if has_ended || rows.len() >= 2 * WOKEN_MAX {
                rows.sort_unstable();
                rows.truncate(WOKEN_MAX);
            }
            if has_ended {
                break;
            }
            last = page.pop();
        }
        let ids: Vec<_> = rows.into_iter().map(|(_, id)| id).collect();
        self.wake(waiting, &ids).await
    }

    /// Reads up to `limit` waiting events that follow `after`.
    async fn read_page(
        &self,
        waiting: WaitingFilter<'_>,
        after: Option<&WaitingRow>,
        limit: u32,
    ) -> Result<Vec<WaitingRow>, StoreError> {
        let prepared = self.outbox.prepared().await?;
        // Continues after the previous page. This flag is unrelated to the reason `BEHIND`.
        let flags = [(Flag::BEHIND, after.is_some())];
        let mut select = self
            .waiting_query(&prepared, WAITING_PAGE, waiting, &flags)
            // An ordered claim rounds the delay of a follower up.
            .set("within", micros(2 * POSTPONEMENT_MAX))
            .set("limit", limit);
        if let Some(row) = after {
            select = select.set("due_at", &row.due_at).set("id", prepared.ids.bind(&row.id));
        }

        let read = |row: &Row| {
            Ok(WaitingRow {
                insert_position: row.get("place")?,
                id: prepared.ids.read(row, 0)?,
                due_at: row.get("due_at")?,
            })
        };
        self.outbox.store().list(select, read).await
    }

    /// Makes the events due in this order. Claims can take the first ones while the others are still being written.
    async fn wake(&self, waiting: WaitingFilter<'_>, ids: &[String]) -> Result<u64, StoreError> {
        let prepared = self.outbox.prepared().await?;
        let mut woken = 0;
        for ids in lists(ids) {
            // Claims go by due time, so each event becomes due a microsecond before the next one.
            let micros_before_now =
                (0..ids.len()).rev().map(|offset| i64::try_from(offset).unwrap_or_default());
            let update = self
                .waiting_query(&prepared, WAITING_WAKE, waiting, &[])
                .list("ids", ids.iter().map(|id| prepared.ids.bind(id)))
                .list("leads", micros_before_now);
            let waking = self.outbox.store().transact(Purpose::Settle, move |session| {
                async move { Ok(update.execute(session).await?) }.boxed()
            });
            woken += waking.await?;
        }
        Ok(woken)
    }

    fn waiting_query(
        &self,
        prepared: &Prepared,
        file: File,
        waiting: WaitingFilter<'_>,
        flags: &[(Flag, bool)],
    ) -> Query {
        let flags = [flags, &[(Flag::FOLLOWERS, waiting.with_followers)]].concat();
        // `BEHIND` is the `last_error` of a follower that the relay has released.
        self.query(prepared, file, &flags).set("mark", waiting.mark).set("behind", BEHIND)
    }

    fn query(&self, prepared: &Prepared, file: File, flags: &[(Flag, bool)]) -> Query {
        let flags = flags.iter().copied().chain(prepared.table_flags());
        query(&Sql::with_flags(self.outbox.dialect(), file, &prepared.names, &prepared.shape, flags))
    }
}
