//! Recalls the *surplus*: the events that a relay has postponed until a slow HTTP provider has time for them.

use consign_core::internal::SURPLUS_DELAY_MAX;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use super::Outbox;
use super::settling::micros;
use crate::driver::database::{Backend, Purpose};
use crate::driver::session::query;
use crate::sql::{EVENT_RETRY, SURPLUS_SELECT};
use crate::statement::rendered::Sql;

#[derive(Clone, Debug)]
pub struct Surplus(Outbox);

impl Surplus {
    pub fn of<D: Backend>(outbox: &Outbox<D>) -> Self {
        Self(outbox.without_backend_type())
    }

    /// Returns whether the table is known to have the column by which a recall finds its events.
    pub fn can_recall(&self) -> bool {
        self.0.shared.prepared.peek().is_some_and(|prepared| prepared.shape.has("last_error"))
    }

    /// Makes the last `limit` events due that were postponed for `reason`, and returns their number.
    pub async fn recall(&self, reason: &str, limit: u32) -> Result<u32, StoreError> {
        let prepared = self.0.prepared().await?;
        let [select, update] = [SURPLUS_SELECT, EVENT_RETRY].map(|file| {
            query(&Sql::with_flags(
                self.0.dialect(),
                file,
                &prepared.names,
                &prepared.shape,
                prepared.table_flags(),
            ))
        });
        let select =
            select.set("error", prepared.last_error(reason)).set("within", micros(SURPLUS_DELAY_MAX));
        let recalling = self.0.store().transact(Purpose::Settle, move |session| {
            async move {
                let rows = select.set("limit", limit).fetch_all(session).await?;
                let ids: Vec<String> =
                    rows.iter().map(|row| prepared.ids.read(row, 0)).collect::<Result<_, _>>()?;
                let update = update.list("ids", ids.iter().map(|id| prepared.ids.bind(id)));
                Ok(u32::try_from(update.execute(session).await?).unwrap_or(limit))
            }
            .boxed()
        });
        self.0.reset_if_stale(recalling.await)
    }
}
