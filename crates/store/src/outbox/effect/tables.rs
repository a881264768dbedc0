//! Reads, writes and migrates the two tables that record HTTP calls. `consign_effect_doubt` has the calls
//! whose outcome is unknown, and `consign_effect_result` has the provider's final answers.
//!
//! Rows are keyed by event id and outbox, and store a digest of their request. The tables of data format 2 are
//! keyed by event id alone and lack the digest, so they must be migrated first. Their rows then have a NULL digest.
//!
//! An application may reuse an event id, and the old record must not count as the answer to the new request. So
//! [`StoredCalls`] compares each record with the [`Fingerprint`] of the request, and reports an [`IdConflict`].

use std::collections::HashMap;
use std::sync::atomic::Ordering;

use consign_core::effect::{Fingerprint, IdConflict, Verdict};
use consign_core::route::DestinationName;
use uuid::Uuid;

use super::{EffectRecords, InDoubtRecord, ResultRecord};
use crate::driver::catalog::own_columns;
use crate::driver::failure::outdated_table;
use crate::driver::session::{Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::outbox::prepared::Prepared;
use crate::sql::{
    CREATE_CONSIGN_EFFECT_DOUBT, CREATE_CONSIGN_EFFECT_RESULT, EXTEND_CONSIGN_EFFECT, File, IN_DOUBT_DELETE,
    IN_DOUBT_NEW_KEY, IN_DOUBT_REQUEUED, IN_DOUBT_SELECT, IN_DOUBT_SHARE_IDS, RESTORE_CONSIGN_EFFECT,
    RESULT_DELETE, RESULT_SELECT,
};
use crate::table::mapping::{Identifier, Names, OutboxMapping};

/// Maximum rounding error of a `created_at` column without fractional seconds.
const ROUNDING_MICROS: i64 = 1_000_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CallTable {
    InDoubt,
    Results,
}

impl CallTable {
    pub(super) const BOTH: [Self; 2] = [Self::InDoubt, Self::Results];

    const fn name(self) -> &'static str {
        match self {
            Self::InDoubt => "consign_effect_doubt",
            Self::Results => "consign_effect_result",
        }
    }

    /// Returns `None` if the table does not exist.
    async fn is_migrated(self, session: &mut Session<'_>) -> Result<Option<bool>, UnitError> {
        Ok(own_columns(session, self.name(), &["digest"]).await?.map(|present| present.contains("digest")))
    }
}

/// Returns the statements that migrate outdated tables. If the tables `are_needed`, missing ones are created too.
pub(crate) async fn migration(session: &mut Session<'_>, are_needed: bool) -> Result<Vec<String>, UnitError> {
    let dialect = session.dialect();
    let mut statements = Vec::new();
    for (table, file) in
        CallTable::BOTH.into_iter().zip([CREATE_CONSIGN_EFFECT_DOUBT, CREATE_CONSIGN_EFFECT_RESULT])
    {
        let create = session.own(file).sql();
        let name = Identifier::table(table.name()).expect("the constant is a valid table name");
        // The files that extend a table are written for the result table, so substitute this table's name.
        let names = Names::from([(CallTable::Results.name(), name)]);
        let render = |file| dialect.rendering().names(&names).render(dialect.template(file));
        // Only a database that cannot alter the table in place has a statement to restore its rows.
        let [extend, restore] = [EXTEND_CONSIGN_EFFECT, RESTORE_CONSIGN_EFFECT].map(render);
        match table.is_migrated(session).await? {
            None if are_needed => statements.push(create),
            Some(false) if !restore.is_empty() => statements.push([extend, create, restore].join(";\n")),
            Some(false) if !extend.is_empty() => statements.push(extend),
            None | Some(_) => {}
        }
    }
    Ok(statements)
}

/// Fails if a table must be migrated. Returns whether both tables exist.
pub(super) async fn reject_outdated(session: &mut Session<'_>) -> Result<bool, UnitError> {
    let mut both_exist = true;
    for table in CallTable::BOTH {
        match table.is_migrated(session).await? {
            Some(true) => {}
            Some(false) => return Err(outdated_table(table.name()).into()),
            None => both_exist = false,
        }
    }
    Ok(both_exist)
}

/// The two call tables, restricted to one outbox.
#[derive(Clone, Copy)]
pub(super) struct CallTables<'p> {
    pub prepared: &'p Prepared,
    /// The name of the outbox's table, as the config spells it.
    pub outbox: &'p str,
}

/// Identifies the request that a row was written for.
pub(super) struct RequestOrigin {
    pub outbox: String,
    pub destination: String,
    /// `None` if the row is from data format 2, or only assigns a key.
    digest: Option<String>,
    /// When the first call of a result started, in microseconds since the Unix epoch.
    started_micros: Option<i64>,
}

impl RequestOrigin {
    pub(super) fn differs_from(&self, request: &Fingerprint) -> bool {
        self.digest.as_ref().is_some_and(|digest| *digest != request.digest)
    }
}

/// All records with a given set of event ids.
#[derive(Default)]
pub(super) struct StoredCalls {
    /// The records of this outbox.
    pub records: EffectRecords,
    /// The request behind each in-doubt record of this outbox, by event id.
    doubts: HashMap<String, RequestOrigin>,
    /// The request behind each result of this outbox, by event id.
    results: HashMap<String, RequestOrigin>,
    /// The records of other outboxes.
    pub others: HashMap<String, Vec<RequestOrigin>>,
}

impl StoredCalls {
    /// Returns whether any outbox has a record with this id.
    pub(super) fn contains(&self, id: &str) -> bool {
        self.doubts.contains_key(id) || self.results.contains_key(id) || self.others.contains_key(id)
    }

    /// Returns the conflict, if the confirmed result with this id belongs to a request other than `request`.
    pub(super) fn result_conflict(
        &self,
        id: &str,
        request: &Fingerprint,
        prepared: &Prepared,
    ) -> Option<IdConflict> {
        let origin = self.records.done(id).and(self.results.get(id))?;
        let destination = DestinationName::new(origin.destination.as_str());
        if origin.differs_from(request) {
            return Some(IdConflict::Confirmed(destination));
        }
        // Equal id and content mean the same request, unless the id is auto-increment and can be reused.
        if origin.digest.is_some() && !prepared.shape.columns["event_id"].numbered {
            return None;
        }
        // The row is a new event if it was created after the recorded call started. It is also new if sent rows are
        // deleted, because the row of the confirmed call is then gone.
        let dates = request.created_at_micros.zip(origin.started_micros);
        let is_younger = dates.is_some_and(|(created, started)| created > started + ROUNDING_MICROS);
        (prepared.deletes_sent || is_younger).then_some(IdConflict::EarlierRow(destination))
    }

    /// Returns the conflict, if the in-doubt call with this id belongs to a request other than `request`.
    pub(super) fn doubt_conflict(&self, id: &str, request: &Fingerprint) -> Option<IdConflict> {
        let doubt = self.records.doubt(id)?;
        self.doubts[id].differs_from(request).then(|| IdConflict::InDoubt(doubt.destination.clone()))
    }

    /// Returns whether the provider rejected a request that had this id but different content.
    pub(super) fn rejected_another(&self, id: &str, request: &Fingerprint) -> bool {
        let result = self.records.results.get(id);
        result.is_some_and(|result| result.answer.verdict == Verdict::Rejected)
            && self.results[id].differs_from(request)
    }
}

impl<'p> CallTables<'p> {
    /// Fails if a table must be migrated, so that no call is sent whose result could not be stored.
    pub(super) async fn of(session: &mut Session<'_>, prepared: &'p Prepared) -> Result<Self, UnitError> {
        if !prepared.has_current_call_tables.load(Ordering::Relaxed) && reject_outdated(session).await? {
            prepared.has_current_call_tables.store(true, Ordering::Relaxed);
        }
        Ok(Self { prepared, outbox: prepared.names[OutboxMapping::TABLE].as_str() })
    }

    /// Returns a statement with `:outbox` set.
    pub(super) fn query(self, session: &Session<'_>, file: File) -> Query {
        query(&session.own(file)).set("outbox", self.outbox)
    }

    /// Reads the records of `ids`, and locks them if `locked` is set. A settle replaces an in-doubt record
    /// with a result, so results are read last: a concurrent settle then cannot hide a call.
    pub(super) async fn read(
        self,
        session: &mut Session<'_>,
        ids: &[&str],
        locked: bool,
    ) -> Result<StoredCalls, sqlx::Error> {
        let mut known = StoredCalls::default();
        for (table, file) in CallTable::BOTH.into_iter().zip([IN_DOUBT_SELECT, RESULT_SELECT]) {
            let select = query(&session.own_with_flags(file, [(Flag::LOCKED, locked)]));
            for row in select.list("ids", ids).fetch_all(session).await? {
                self.add(&mut known, table, &row)?;
            }
        }
        Ok(known)
    }

    /// Files a row under this outbox's records or under the other outboxes'.
    fn add(self, known: &mut StoredCalls, table: CallTable, row: &Row) -> Result<(), sqlx::Error> {
        let id: String = row.get("event_id")?;
        let origin = RequestOrigin {
            outbox: row.get("outbox")?,
            destination: row.get("destination")?,
            digest: row.get("digest")?,
            started_micros: if table == CallTable::Results { row.get("started_micros")? } else { None },
        };
        if origin.outbox != self.outbox {
            known.others.entry(id).or_default().push(origin);
        } else if table == CallTable::InDoubt {
            known.records.doubts.insert(id.clone(), InDoubtRecord::read(row)?);
            known.doubts.insert(id, origin);
        } else {
            known.records.results.insert(id.clone(), ResultRecord::read(row)?);
            known.results.insert(id, origin);
        }
        Ok(())
    }

    pub(super) async fn delete(
        self,
        session: &mut Session<'_>,
        table: CallTable,
        ids: &[&str],
    ) -> Result<(), sqlx::Error> {
        let file = if table == CallTable::InDoubt { IN_DOUBT_DELETE } else { RESULT_DELETE };
        self.query(session, file).list("ids", ids).execute(session).await.map(drop)
    }

    /// Deletes the records of an event and gives its next call a random idempotency key.
    pub(super) async fn renew(self, session: &mut Session<'_>, id: &str) -> Result<(), sqlx::Error> {
        for table in CallTable::BOTH {
            self.delete(session, table, &[id]).await?;
        }
        let insert = self.query(session, IN_DOUBT_NEW_KEY).set("id", id);
        insert.set("key", Uuid::new_v4().to_string()).execute(session).await.map(drop)
    }

    /// Stores the current time, which the later pushes of these events state as that of their requeue.
    pub(super) async fn record_requeue(
        self,
        session: &mut Session<'_>,
        ids: &[&str],
    ) -> Result<(), sqlx::Error> {
        self.query(session, IN_DOUBT_REQUEUED).list("ids", ids).execute(session).await.map(drop)
    }

    /// Allows several outboxes to have an in-doubt record with the same event id, by dropping the unique
    /// index on the id alone. The statement is empty for a database that has no such index.
    pub(super) async fn allow_shared_ids(self, session: &mut Session<'_>) -> Result<(), sqlx::Error> {
        let statement = session.own(IN_DOUBT_SHARE_IDS).sql();
        if !statement.is_empty() {
            session.run(statement).await?;
        }
        Ok(())
    }
}
