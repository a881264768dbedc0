//! Extends the leases of claimed rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consign_core::event::EventId;
use consign_core::lease::LeaseToken;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Backend, Purpose};
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::settle::inspect_own_rows;
use crate::table::numbers::micros;

/// The ids of rows, by their lease token.
type Leases = BTreeMap<String, BTreeSet<String>>;

impl<D: Backend> Outbox<D> {
    /// Renews the leases in one transaction, and returns for each row, in order, whether it still had its token.
    pub(in crate::outbox) async fn renew_rows(
        &self,
        rows: &[(&EventId, &LeaseToken)],
        length: Duration,
    ) -> Result<Vec<bool>, StoreError> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let mut leases = Leases::new();
        for (id, token) in rows {
            leases.entry(token.to_hex()).or_default().insert(id.as_str().into());
        }

        let prepared: Arc<Prepared> = self.prepared().await?;
        let renewing = self.store().transact(Purpose::Settle, move |session| {
            async move { renew_in(session, &prepared, leases, length).await }.boxed()
        });
        let renewed = self.reset_if_stale(renewing.await)?;
        Ok(rows.iter().map(|(id, token)| renewed[&token.to_hex()].contains(id.as_str())).collect())
    }
}

/// Returns the leases that were renewed.
async fn renew_in(
    session: &mut Session<'_>,
    prepared: &Prepared,
    mut leases: Leases,
    length: Duration,
) -> Result<Leases, UnitError> {
    for (token, ids) in &mut leases {
        let update =
            query(&prepared.lease_renew).list("ids", prepared.ids.bind_all(ids.iter().map(String::as_str)));
        let changed =
            update.set("token", token.as_str()).set("lease", micros(length)).execute(session).await?;
        if changed != ids.len() as u64 {
            let rows = inspect_own_rows(session, prepared, ids.iter().map(String::as_str).collect()).await?;
            ids.retain(|id| {
                rows.get(id).is_some_and(|row| {
                    row.status == "SENDING" && row.token.as_deref() == Some(token.as_bytes())
                })
            });
        }
    }
    Ok(leases)
}
