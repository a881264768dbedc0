//! Reads and writes the *leader lease*, which names the only relay that may publish an outbox in exclusive mode or
//! a source table. It is a row of `consign_partition` with a random token and an expiry. `leadership.rs` decides
//! when to take it, and claims and settles check it.
//!
//! The row is keyed by the server's name for the table, so `outbox_event` and `shop.outbox_event` share one lease.
//! A leader of data formats 3 to 9 also writes a copy under the name in its config. That copy is ignored here.

use std::time::Duration;

use consign_core::ports::StoreError;

use crate::driver::catalog;
use crate::driver::rendered::Sql;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::sql::{OWNER_CHANGE, OWNER_INSERT, OWNER_SELECT};
use crate::table::mapping::{Identifier, OutboxMapping};
use crate::table::numbers::micros;

/// Reads and writes the lease row of one outbox.
#[derive(Clone, Debug)]
pub(in crate::outbox) struct LeaderLease {
    /// The table's name as the server spells it.
    pub(in crate::outbox) outbox: String,
    select: Sql,
}

/// The lease row. `token` is `None` after a leader has resigned cleanly.
#[derive(Clone, Debug, Default)]
pub(in crate::outbox) struct LeaseRow {
    pub(in crate::outbox) relay: Option<String>,
    pub(in crate::outbox) token: Option<String>,
    /// Whether the lease has not expired, by the database's clock.
    pub(in crate::outbox) live: bool,
}

/// Formats a lease token as the tables store it.
pub(in crate::outbox) fn hex(token: u128) -> String {
    format!("{token:032x}")
}

impl LeaderLease {
    /// Returns `None` if `consign_partition` does not exist. SQLite has that table only for a source table.
    pub(in crate::outbox) async fn read(
        session: &mut Session<'_>,
        mapping: &OutboxMapping,
    ) -> Result<Option<Self>, UnitError> {
        let table = Identifier::table("consign_partition").expect("the constant is a valid table name");
        if !catalog::exists(session, &table).await? {
            return Ok(None);
        }
        let outbox = catalog::server_name(session, mapping.table()).await?.to_string();
        Ok(Some(Self { outbox, select: session.own(OWNER_SELECT) }))
    }

    /// Reads the current lease.
    pub(in crate::outbox) async fn lease(&self, session: &mut Session<'_>) -> Result<LeaseRow, UnitError> {
        let Some(row) = query(&self.select).set("outbox", &self.outbox).fetch_optional(session).await? else {
            return Ok(LeaseRow::default());
        };
        Ok(LeaseRow { relay: row.get("relay")?, token: row.get("token")?, live: row.get("live")? })
    }

    /// Fails if a leader with a token other than `leader_token` holds the lease.
    pub(super) async fn admit(
        &self,
        session: &mut Session<'_>,
        leader_token: Option<u128>,
    ) -> Result<(), UnitError> {
        // On SQLite, the leader claims the rows of its retry table like any other relay.
        if session.dialect().locks_all {
            return Ok(());
        }
        let LeaseRow { relay, token, live } = self.lease(session).await?;
        if live && token != leader_token.map(hex) {
            let outbox = &self.outbox;
            let relay = relay.unwrap_or_default();
            return Err(StoreError::Unavailable(format!(
                "{relay} is the leader of {outbox} in exclusive mode, so this relay stands by: configure \
                 the same mode for all relays"
            ))
            .into());
        }
        Ok(())
    }

    /// Gives the lease to the relay name and token in `to` for `length`, or clears it. This is a
    /// compare-and-set: it returns false if the row no longer matches `expected`.
    pub(in crate::outbox) async fn change(
        &self,
        session: &mut Session<'_>,
        expected: &LeaseRow,
        to: Option<(&str, u128)>,
        length: Duration,
    ) -> Result<bool, UnitError> {
        if expected.token.is_none() {
            query(&session.own(OWNER_INSERT)).set("outbox", &self.outbox).execute(session).await?;
        }

        let (relay, token) = to.unzip();
        let update = query(&session.own(OWNER_CHANGE))
            .set("outbox", &self.outbox)
            .set("lease", micros(length))
            .set("relay", relay)
            .set("token", token.map(hex));
        let update = update.set("known_token", &expected.token).set("known_live", expected.live);
        Ok(update.execute(session).await? == 1)
    }
}
