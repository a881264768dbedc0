//! The leader's version of a claim: it reads the due rows that it does not hold yet, and leaves most NEW.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use consign_core::leader::{Held, Taken, Taking};
use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, StoreError};
use consign_failpoint as failpoint;
use futures_util::FutureExt;

use super::{ExclusiveOutbox, Shared, Table, Turn};
use crate::driver::database::{Backend, Purpose};
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::bookmark::Bookmark;
use crate::outbox::claim::{Due, find, fitting, into_claims, mark};
use crate::outbox::duplicate_ids;
use crate::outbox::leader_lease::hex;
use crate::outbox::rejected_rows::Skipped;

const OTHER_RELAYS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

struct Unit {
    shared: Arc<Shared>,
    table: Arc<Table>,
    bookmark: Arc<Bookmark>,
    request: ClaimRequest,
    leader_token: u128,
    checks_other_relays: bool,
}

pub(super) async fn take<D: Backend>(
    ExclusiveOutbox { outbox, shared, .. }: &ExclusiveOutbox<D>,
    table: Arc<Table>,
    request: ClaimRequest,
    leader_token: u128,
    turn: &mut Turn,
) -> Result<Claimed, StoreError> {
    let checks_other_relays = shared.now() >= turn.next_other_relays_check;
    if checks_other_relays {
        turn.next_other_relays_check = shared.now().plus(OTHER_RELAYS_CHECK_INTERVAL);
    }
    let unit = Arc::new(Unit {
        shared: Arc::clone(shared),
        table,
        bookmark: Arc::clone(&outbox.shared.bookmark),
        request,
        leader_token,
        checks_other_relays,
    });
    let attempt = |skipped| {
        let unit = Arc::clone(&unit);
        outbox
            .store()
            .transact(Purpose::Claim, move |session| async move { unit.run(session, &skipped).await }.boxed())
    };
    let taken =
        unit.table.prepared.rejected_rows.around(attempt).await.inspect_err(|_| unit.bookmark.clear())?;
    Ok(shared.leader().receive(shared.now(), leader_token, taken))
}

impl Unit {
    async fn run(&self, session: &mut Session<'_>, skipped: &Skipped) -> Result<Taken, UnitError> {
        let (Self { shared, request, .. }, prepared) = (self, &*self.table.prepared);
        if self.checks_other_relays {
            self.check_other_relays(session).await?;
        }
        let ids = self.free_ids(session, skipped).await?;
        // Postponed rows are no longer due, so the lock leaves them out.
        duplicate_ids::postpone(session, prepared, ids.iter()).await?;
        let (mut due, checksums) = self.lock(session, &ids).await?;
        let (taken, short) = (fitting(&due, prepared, request), ids.len() < request.limit as usize);
        let (more, deferred) = (taken < due.len() || !short, ids.len() - due.len());
        due.truncate(taken);
        self.bookmark.took(due.last().and_then(Due::place), short);
        if due.is_empty() {
            return Ok((Claimed { more, deferred, ..Claimed::default() }, Vec::new()));
        }
        failpoint::pass("claim.after_select");
        let taking = shared.leader().taking(shared.now());
        let (token, until) = (request.token().bits(), shared.now().plus(request.length));
        let hold = |(row, checksum): (&Due, i64)| {
            (
                row.id.clone(),
                Held {
                    token,
                    until,
                    checksum: (taking == Taking::Read && !row.needs_claim()).then_some(checksum),
                },
            )
        };
        let held: Vec<(String, Held)> = due.iter().zip(checksums).map(hold).collect();
        let marked: Vec<String> =
            held.iter().filter(|(_, held)| held.checksum.is_none()).map(|(id, _)| id.clone()).collect();
        mark(session, prepared, request, &marked, Some(self.leader_token)).await?;
        let claimed = into_claims(session, prepared, request, due, taking == Taking::Inherit).await?;
        Ok((Claimed { more, deferred, ..claimed }, held))
    }

    async fn check_other_relays(&self, session: &mut Session<'_>) -> Result<(), UnitError> {
        let own: Vec<_> = self.shared.leader().claims().into_iter().map(|token| Some(hex(token))).collect();
        for row in query(&self.table.other_claims).fetch_all(session).await? {
            if !own.contains(&row.get("token")?) {
                self.shared.fall_back_to_claims(
                    "another relay has claimed rows, possibly an older release without exclusive mode",
                );
            }
        }
        Ok(())
    }

    async fn free_ids(&self, session: &mut Session<'_>, skipped: &Skipped) -> Result<Vec<String>, UnitError> {
        let (Self { shared, table, request, .. }, prepared) = (self, &*self.table.prepared);
        let excluded = shared.leader().sweep(shared.now()) + skipped.len();
        let limit = request.limit.saturating_add(u32::try_from(excluded).unwrap_or(u32::MAX));
        let found = find(session, prepared, table.ids.each_ref(), &self.bookmark, limit).await?;
        let ids = found.iter().filter_map(|row| prepared.ids.find(row, "event_id").transpose());
        let (mut ids, leader) = (ids.collect::<Result<Vec<_>, _>>()?, shared.leader());
        ids.retain(|id| leader.is_free(id) && !skipped.contains(id));
        ids.truncate(request.limit as usize);
        Ok(ids)
    }

    /// Locks the rows that are still due and unlocked. Returns them in order, with their checksums.
    async fn lock(
        &self,
        session: &mut Session<'_>,
        ids: &[String],
    ) -> Result<(Vec<Due>, Vec<i64>), UnitError> {
        let (prepared, mut rows) = (&*self.table.prepared, HashMap::with_capacity(ids.len()));
        let select =
            query(&self.table.rows).list("ids", prepared.ids.bind_all(ids.iter().map(String::as_str)));
        for row in select.fetch_all(session).await? {
            if let Some(due) = Due::read(&row, prepared)?
                && rows.insert(due.id.clone(), (due, row.get::<i64>("checksum")?)).is_some()
            {
                self.shared.fall_back_to_claims("two rows have the same event id");
            }
        }
        for id in ids.iter().filter(|id| !rows.contains_key(*id)) {
            self.shared.leader().pass_by(id.clone(), self.shared.now());
        }
        Ok(ids.iter().filter_map(|id| rows.remove(id)).unzip())
    }
}
