//! Turns parked messages into dead letters, for `consign skip`.

use consign_core::ports::{DeadDelivery, StoreError};
use futures_util::FutureExt;

use crate::driver::database::Purpose;
use crate::driver::failure::with_migration_advice;
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, Session, query};
use crate::driver::unit::UnitError;
use crate::inbox::{Inbox, parking, record};
use crate::operators::audit;
use crate::operators::record::Audit;
use crate::operators::record::draft::{AuditDraft, DeadDraft};
use crate::sql::{PARKED_ERRORS, PARKED_NAMED, PARKED_SKIP_LOCK};

const PAGE_ROWS: u32 = 1000;
/// Maximum number of different errors in a preview.
const EXAMPLES_MAX: usize = 5;

/// Stores a consumer's parked message as a dead letter, and deletes its parked row. `name` is the message's id or,
/// if it has none, its business key. Without `audit`, nothing is changed.
///
/// Returns the message's last error, or `None` if no such message is parked.
pub async fn skip_parked(
    inbox: &Inbox,
    consumer: &str,
    name: &str,
    audit: Option<&Audit>,
) -> Result<Option<String>, StoreError> {
    let consumer = consumer.to_owned();
    let name = name.to_owned();
    let audit = audit.cloned();
    let unit = inbox.store().transact(Purpose::General, move |session| {
        async move {
            let select = query(&session.own(PARKED_NAMED)).set("consumer", &consumer).set("name", &name);
            let Some(row) = select.fetch_optional(session).await.map_err(with_migration_advice)? else {
                return Ok(None);
            };
            let error: String = row.get("detail")?;
            if let Some(audit) = audit {
                move_to_dead_letters(session, &consumer, &row, &audit).await?;
            }
            Ok(Some(error))
        }
        .boxed()
    });
    unit.await
}

/// Selects a consumer's failed parked messages whose last error contains `text`.
#[derive(Clone, Debug)]
pub struct ErrorFilter {
    pub consumer: String,
    pub text: String,
}

/// The parked messages that an [`ErrorFilter`] selects.
#[derive(Debug, Default)]
pub struct Matches {
    /// The ids of their rows, in ascending order.
    pub rows: Vec<i64>,
    /// The first few of their different errors.
    pub errors: Vec<String>,
}

/// The result of [`ErrorFilter::skip`].
#[derive(Debug, Default)]
pub struct Skipped {
    pub count: usize,
    /// The rows that were left, because a consumer is retrying them and would park them again.
    pub leased: Vec<i64>,
}

impl ErrorFilter {
    /// Finds the messages, and changes nothing.
    pub async fn find(&self, inbox: &Inbox) -> Result<Matches, StoreError> {
        let sql = Sql::own(inbox.store().dialect(), PARKED_ERRORS);
        let mut matches = Matches::default();
        let mut last_id = 0_i64;
        loop {
            let select =
                query(&sql).set("consumer", &self.consumer).set("id", last_id).set("limit", PAGE_ROWS);
            let read = |row: &Row| Ok((row.get::<i64>("id")?, row.get::<String>("detail")?));
            let page = inbox.store().list(select, read).await?;
            let is_last = page.len() < PAGE_ROWS as usize;
            for (id, error) in page {
                last_id = id;
                if error.contains(&self.text) {
                    matches.rows.push(id);
                    if matches.errors.len() < EXAMPLES_MAX && !matches.errors.contains(&error) {
                        matches.errors.push(error);
                    }
                }
            }
            if is_last {
                return Ok(matches);
            }
        }
    }

    /// Turns those of `rows` that still match into dead letters, in one transaction.
    pub async fn skip(&self, inbox: &Inbox, rows: &[i64], audit: &Audit) -> Result<Skipped, StoreError> {
        let Self { consumer, text } = self.clone();
        let rows = rows.to_vec();
        let audit = audit.clone();
        let unit = inbox.store().transact(Purpose::General, move |session| {
            async move {
                let mut skipped = Skipped::default();
                for id in rows {
                    let select =
                        query(&session.own(PARKED_SKIP_LOCK)).set("id", id).set("consumer", &consumer);
                    let Some(row) = select.fetch_optional(session).await? else { continue };
                    if !row.get::<String>("detail")?.contains(&text) {
                        continue;
                    }
                    if row.get::<bool>("leased")? {
                        skipped.leased.push(id);
                    } else {
                        move_to_dead_letters(session, &consumer, &row, &audit).await?;
                        skipped.count += 1;
                    }
                }
                Ok(skipped)
            }
            .boxed()
        });
        unit.await
    }
}

async fn move_to_dead_letters(
    session: &mut Session<'_>,
    consumer: &str,
    row: &Row,
    audit: &Audit,
) -> Result<(), UnitError> {
    let key: Option<String> = row.get("business_key")?;
    let message = parking::decode_delivery(row, "")?.message;
    let reason = format!("skipped by {}: {}", audit.actor, row.get::<String>("detail")?);
    let dead = DeadDelivery {
        consumer,
        business_key: key.as_deref(),
        message: &message,
        reason: &reason,
        aggregate: None,
    };
    let draft = DeadDraft::new(&dead)?;
    record::record_dead_letter(session, &draft).await?;
    parking::delete(session, row.get("id")?).await?;
    let subject = format!("parked message: {consumer} {}", message.id.or(key).unwrap_or_default());
    audit::insert(session, &AuditDraft::new(audit, "message_skip", &subject)).await?;
    Ok(())
}
