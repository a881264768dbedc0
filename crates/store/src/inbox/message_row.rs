//! Finds and writes the row of a message among a consumer's parked messages or dead letters.
//!
//! All deliveries of a message share one row, whose unique key is a digest. A message has several possible digests,
//! and uses a later one if a different message has taken the earlier ones; see
//! `operators/record/draft/identity.rs`.

use std::collections::HashSet;

use futures_util::future::BoxFuture;

use crate::driver::failure::with_migration_advice;
use crate::driver::session::{Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::inbox::parking::headers_of;
use crate::operators::record::draft::identity::{Envelope, MessageIdentity, StoredMessages};
use crate::sql::File;

/// The place of one message in one of the two tables.
pub(super) struct MessageRow<'a> {
    /// The query that reads the table's rows by their digests.
    pub(super) select: File,
    pub(super) consumer: &'a str,
    pub(super) identity: &'a MessageIdentity,
}

impl MessageRow<'_> {
    /// Returns the message's row, if it has one.
    pub(super) async fn find(&self, session: &mut Session<'_>) -> Result<Option<Row>, UnitError> {
        let mut rows = read_rows(session, self.select, self.consumer, &[self.identity]).await?;
        let digest = self.identity.find(&rows).map(|(digest, _)| digest.to_owned());
        Ok(digest.and_then(|digest| rows.remove(&digest)).map(|(_, row)| row))
    }

    /// Inserts or updates the message's row in the current transaction, and returns its digest. The statement from
    /// `upsert` gets that as `:digest`.
    ///
    /// This writes first, and undoes the write if it has hit another message's row. A check before the write would miss
    /// a row that another transaction is inserting.
    pub(super) fn write<'a>(
        &'a self,
        session: &'a mut Session<'_>,
        upsert: &'a (dyn Fn() -> Query + Sync),
    ) -> BoxFuture<'a, Result<String, UnitError>> {
        Box::pin(async move {
            // Different messages can share any digest but the last, so only the last needs no check.
            let [ambiguous @ .., unique] = &self.identity.digests;
            session.run("SAVEPOINT consign_message").await?;
            for digest in ambiguous {
                upsert().set("digest", digest).execute(session).await.map_err(with_migration_advice)?;
                if let Some(row) = self.find(session).await?
                    && row.get::<String>("content_digest")? == *digest
                {
                    return Ok(digest.clone());
                }
                session.run("ROLLBACK TO SAVEPOINT consign_message").await?;
            }
            upsert().set("digest", unique).execute(session).await.map_err(with_migration_advice)?;
            Ok(unique.clone())
        })
    }
}

/// Like [`MessageRow::write`] for many messages, in the usual case that each can have its first digest. `upsert` gets
/// those as the list `:digest`. Otherwise this writes nothing, and returns false.
pub(super) async fn write_under_first_digests(
    session: &mut Session<'_>,
    select: File,
    consumer: &str,
    identities: &[&MessageIdentity],
    upsert: Query,
) -> Result<bool, UnitError> {
    let digests: Vec<&str> = identities.iter().map(|identity| identity.digests[0].as_str()).collect();
    // PostgreSQL refuses a statement that writes one row twice.
    if digests.iter().collect::<HashSet<_>>().len() < digests.len() {
        return Ok(false);
    }

    session.run("SAVEPOINT consign_messages").await?;
    upsert.list("digest", digests).execute(session).await.map_err(with_migration_advice)?;
    let rows = read_rows(session, select, consumer, identities).await?;
    let has_first_digest = |identity: &&MessageIdentity| {
        identity.find(&rows).is_some_and(|(digest, _)| digest == identity.digests[0])
    };
    let is_written = identities.iter().all(has_first_digest);
    if !is_written {
        session.run("ROLLBACK TO SAVEPOINT consign_messages").await?;
    }
    Ok(is_written)
}

/// Like [`MessageRow::find`] for many messages. Returns what `read` takes from the row of each.
pub(super) async fn find_all<T>(
    session: &mut Session<'_>,
    select: File,
    consumer: &str,
    identities: &[MessageIdentity],
    read: fn(&Row) -> Result<T, sqlx::Error>,
) -> Result<Vec<Option<T>>, UnitError> {
    let rows = read_rows(session, select, consumer, &identities.iter().collect::<Vec<_>>()).await?;
    let found = identities.iter().map(|identity| identity.find(&rows).map(|(_, row)| read(row)).transpose());
    Ok(found.collect::<Result<_, _>>()?)
}

/// Reads the rows that have any digest of these messages.
async fn read_rows(
    session: &mut Session<'_>,
    select: File,
    consumer: &str,
    identities: &[&MessageIdentity],
) -> Result<StoredMessages<Row>, UnitError> {
    let digests: Vec<&String> = identities.iter().flat_map(|identity| &identity.digests).collect();
    let select = query(&session.own(select)).set("consumer", consumer).list("keys", digests);
    let mut rows = StoredMessages::new();
    for row in select.fetch_all(session).await.map_err(with_migration_advice)? {
        rows.insert(row.get("content_digest")?, (read_envelope(&row)?, row));
    }
    Ok(rows)
}

pub(super) fn read_envelope(row: &Row) -> Result<Envelope, sqlx::Error> {
    let message_type: Option<String> = row.get("message_type")?;
    let source: String = row.get("source")?;
    let business_key: Option<String> = row.get("business_key")?;
    let (headers, _) = headers_of(row)?;
    Ok(Envelope::new(message_type.as_deref(), &source, &headers, business_key.as_deref()))
}
