//! An owner's claim: due ids out of the index, then the rows that it does not hold yet. Most stay NEW.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use consign_core::lease::ClaimRequest;
use consign_core::owner::{Held, Taken, Taking};
use consign_core::ports::{Claimed, StoreError};
use consign_failpoint as failpoint;
use futures_util::FutureExt;

use super::{ExclusiveOutbox, Shared, Table, Turn};
use crate::database::{Backend, Purpose};
use crate::outbox::bookmark::Bookmark;
use crate::outbox::claim::{Due, find, fitting, give_out, mark};
use crate::outbox::ownership::hex;
use crate::outbox::repeated;
use crate::refusals::Passed;
use crate::session::{Session, query};
use crate::statement::{lists, padded};
use crate::unit::UnitError;

const RIVALS_EVERY: Duration = Duration::from_secs(1);

struct Unit {
    shared: Arc<Shared>,
    table: Arc<Table>,
    bookmark: Arc<Bookmark>,
    request: ClaimRequest,
    tenure: u128,
    looks_for_rivals: bool,
}

pub(super) async fn take<D: Backend>(
    ExclusiveOutbox { outbox, shared }: &ExclusiveOutbox<D>,
    table: Arc<Table>,
    request: ClaimRequest,
    tenure: u128,
    turn: &mut Turn,
) -> Result<Claimed, StoreError> {
    let looks_for_rivals = shared.now() >= turn.rivals_due;
    if looks_for_rivals {
        turn.rivals_due = shared.now().plus(RIVALS_EVERY);
    }
    let unit = Arc::new(Unit {
        shared: Arc::clone(shared),
        table,
        bookmark: Arc::clone(&outbox.shared.bookmark),
        request,
        tenure,
        looks_for_rivals,
    });
    let once = |passed| {
        let unit = Arc::clone(&unit);
        outbox
            .store()
            .transact(Purpose::Claim, move |session| async move { unit.run(session, &passed).await }.boxed())
    };
    let taken = unit.table.prepared.refusals.around(once).await.inspect_err(|_| unit.bookmark.forget())?;
    Ok(shared.owner().receive(shared.now(), tenure, taken))
}

impl Unit {
    async fn run(&self, session: &mut Session<'_>, passed: &Passed) -> Result<Taken, UnitError> {
        let (Self { shared, request, .. }, prepared) = (self, &*self.table.prepared);
        if self.looks_for_rivals {
            self.look_for_rivals(session).await?;
        }
        let ids = self.free_ids(session, passed).await?;
        // Postponed rows are no longer due, so the lock leaves them out.
        repeated::postpone(session, prepared, ids.iter()).await?;
        let (mut due, checksums) = self.lock(session, &ids).await?;
        let (taken, short) = (fitting(&due, prepared, request), ids.len() < request.limit as usize);
        let (more, deferred) = (taken < due.len() || !short, ids.len() - due.len());
        due.truncate(taken);
        self.bookmark.took(due.last().and_then(Due::place), short);
        if due.is_empty() {
            return Ok((Claimed { more, deferred, ..Claimed::default() }, Vec::new()));
        }
        failpoint::pass("claim.after_select");
        let taking = shared.owner().taking(shared.now());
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
        mark(session, prepared, request, &marked, Some(self.tenure)).await?;
        let claimed = give_out(session, prepared, request, due, taking == Taking::Inherit).await?;
        Ok((Claimed { more, deferred, ..claimed }, held))
    }

    async fn look_for_rivals(&self, session: &mut Session<'_>) -> Result<(), UnitError> {
        let own: Vec<_> = self.shared.owner().claims().into_iter().map(|token| Some(hex(token))).collect();
        for row in query(&self.table.rivals).fetch_all(session).await? {
            if !own.contains(&row.get("token")?) {
                self.shared.beware(
                    "another relay has claimed rows, perhaps one of a release that knows no exclusive mode",
                );
            }
        }
        Ok(())
    }

    async fn free_ids(&self, session: &mut Session<'_>, passed: &Passed) -> Result<Vec<String>, UnitError> {
        let (Self { shared, table, request, .. }, prepared) = (self, &*self.table.prepared);
        let in_the_way = shared.owner().sweep(shared.now()) + passed.len();
        let limit = request.limit.saturating_add(u32::try_from(in_the_way).unwrap_or(u32::MAX));
        let found = find(session, prepared, table.ids.each_ref(), &self.bookmark, limit).await?;
        let ids = found.iter().filter_map(|row| prepared.ids.find(row, "event_id").transpose());
        let (mut ids, owner) = (ids.collect::<Result<Vec<_>, _>>()?, shared.owner());
        ids.retain(|id| owner.is_free(id) && !passed.contains(id));
        ids.truncate(request.limit as usize);
        Ok(ids)
    }

    /// Those of the rows that are still due and that nobody has locked, in the same order, with their checksums.
    async fn lock(
        &self,
        session: &mut Session<'_>,
        ids: &[String],
    ) -> Result<(Vec<Due>, Vec<i64>), UnitError> {
        let (prepared, mut rows) = (&*self.table.prepared, HashMap::with_capacity(ids.len()));
        for list in lists(ids) {
            let select = query(self.table.rows.sized(list.len()))
                .bind_all(prepared.ids.bind_all(padded(list).map(String::as_str)));
            for row in select.fetch_all(session).await? {
                if let Some(due) = Due::read(&row, prepared)?
                    && rows.insert(due.id.clone(), (due, row.get::<i64>("checksum")?)).is_some()
                {
                    self.shared.beware("two rows have one id");
                }
            }
        }
        for id in ids.iter().filter(|id| !rows.contains_key(*id)) {
            self.shared.owner().pass_by(id.clone(), self.shared.now());
        }
        Ok(ids.iter().filter_map(|id| rows.remove(id)).unzip())
    }
}
