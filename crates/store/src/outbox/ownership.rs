//! The lease by which one relay owns an outbox: a row of `consign_partition`.

use std::time::Duration;

use consign_core::ports::StoreError;

use crate::introspection::look;
use crate::mapping::{Identifier, OutboxMapping};
use crate::session::{Bind, Session, query};
use crate::settling::micros;
use crate::sql::{OWNER_CHANGE, OWNER_SELECT, PARTITION_INSERT};
use crate::text::Text;
use crate::unit::UnitError;

#[derive(Clone, Debug)]
pub(super) struct Ownership {
    outbox: String,
    select: Text,
}

/// The row. An owner that took leave has left no token.
#[derive(Clone, Debug, Default)]
pub(super) struct Lease {
    pub(super) relay: Option<String>,
    pub(super) token: Option<String>,
    pub(super) live: bool,
}

pub(super) fn hex(token: u128) -> String {
    format!("{token:032x}")
}

impl Ownership {
    /// `None` without the table.
    pub(super) async fn read(
        session: &mut Session<'_>,
        mapping: &OutboxMapping,
    ) -> Result<Option<Self>, UnitError> {
        let table = Identifier::table("consign_partition").expect("a constant name");
        let exists = !session.dialect().locks_all() && look::exists(session, &table).await?;
        Ok(exists
            .then(|| Self { outbox: mapping.table().as_str().into(), select: session.own(OWNER_SELECT) }))
    }

    pub(super) async fn lease(&self, session: &mut Session<'_>) -> Result<Lease, UnitError> {
        let Some(row) = query(&self.select).bind(&self.outbox).fetch_optional(session).await? else {
            return Ok(Lease::default());
        };
        Ok(Lease { relay: row.get("relay")?, token: row.get("token")?, live: row.get("live")? })
    }

    /// Fails while the outbox is owned under another token.
    pub(super) async fn admit(
        &self,
        session: &mut Session<'_>,
        tenure: Option<u128>,
    ) -> Result<(), UnitError> {
        let Lease { relay, token, live } = self.lease(session).await?;
        if live && token != tenure.map(hex) {
            let (outbox, relay) = (&self.outbox, relay.unwrap_or_default());
            return Err(StoreError::Unavailable(format!(
                "{relay} owns {outbox} in exclusive mode, so this relay stands by: give all relays one mode"
            ))
            .into());
        }
        Ok(())
    }

    /// Gives the lease to a relay under a token, or to nobody. False when it is no longer as `known`.
    pub(super) async fn change(
        &self,
        session: &mut Session<'_>,
        known: &Lease,
        to: Option<(&str, u128)>,
        length: Duration,
    ) -> Result<bool, UnitError> {
        if known.token.is_none() {
            query(&session.own(PARTITION_INSERT))
                .bind(&self.outbox)
                .bind_all([0_u16; 2])
                .execute(session)
                .await?;
        }
        let (relay, token) = to.unzip();
        let update = query(&session.own(OWNER_CHANGE))
            .bind(Bind::After(micros(length)))
            .bind(relay)
            .bind(token.map(hex));
        Ok(update.bind(&self.outbox).bind(&known.token).bind(known.live).execute(session).await? == 1)
    }
}
