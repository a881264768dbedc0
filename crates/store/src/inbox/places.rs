//! Keeps the place of a dead letter in its aggregate.
//!
//! The table of dead letters has no aggregate. So a dead letter that holds back later messages also has a parked row,
//! which is never due. A requeue makes that row due, and a discard or a skip deletes it.

use consign_core::delivery::Message;
use consign_core::ports::{DeadDelivery, NEVER_DUE, ParkDelivery, ParkReason, StoreError};

use crate::driver::database::Backend;
use crate::driver::failure::is_missing;
use crate::driver::session::{Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::inbox::Inbox;
use crate::inbox::message_row::find_all;
use crate::inbox::record::read_without_aborting;
use crate::operators::record::DeadDeliveryRecord;
use crate::operators::record::draft::{DeadDraft, ParkedDraft};
use crate::sql::{PARKED_DISCARD, PARKED_FIND, PARKED_REQUEUE};

const REQUEUED: &str = "an operator has requeued the dead letter";

/// Returns the row for a dead letter, if it holds back an aggregate.
pub(super) fn draft(dead: &DeadDelivery<'_>, stored: &DeadDraft) -> Result<Option<ParkedDraft>, StoreError> {
    // An operator's command finds the row by the message as the dead letter has it.
    let draft = |aggregate| {
        ParkedDraft::new(&ParkDelivery {
            consumer: dead.consumer,
            business_key: dead.business_key,
            message: &Message { id: stored.message.id.clone(), ..dead.message.clone() },
            reason: ParkReason::Dead,
            detail: dead.reason,
            attempts: dead.message.delivery_count,
            step: None,
            aggregate: Some(aggregate),
            delay: NEVER_DUE,
        })
    };
    dead.aggregate.map(draft).transpose()
}

impl<D: Backend> Inbox<D> {
    /// Returns the ids of those of one consumer's dead letters that hold back their aggregates.
    pub async fn dead_letters_with_place(
        &self,
        letters: &[&DeadDeliveryRecord],
    ) -> Result<Vec<i64>, StoreError> {
        let Some(consumer) = letters.first().map(|letter| letter.consumer.clone()) else {
            return Ok(Vec::new());
        };
        let mut ids = Vec::new();
        let mut identities = Vec::new();
        for letter in letters {
            let is_truncated = (letter.payload.len() as u64) < letter.payload_bytes;
            let whole = if is_truncated { self.dead_delivery(letter.id).await? } else { None };
            if let Ok(draft) = ParkedDraft::requeued(whole.as_ref().unwrap_or(letter)) {
                ids.push(letter.id);
                identities.push(draft.identity);
            }
        }

        let read = |row: &Row| row.get::<bool>("is_waiting");
        let reading = self.store().read(move |session| {
            Box::pin(async move { find_all(session, PARKED_FIND, &consumer, &identities, read).await })
        });
        Ok(ids
            .into_iter()
            .zip(reading.await?)
            .filter(|(_, row)| *row == Some(false))
            .map(|(id, _)| id)
            .collect())
    }
}

/// Makes the rows of one consumer's requeued messages due. Returns the messages that have no such row.
pub(super) async fn requeue(
    session: &mut Session<'_>,
    drafts: Vec<ParkedDraft>,
) -> Result<Vec<ParkedDraft>, UnitError> {
    let rows = find(session, &drafts).await?;
    let mut ids: Vec<i64> = Vec::new();
    let mut others = Vec::new();
    for (draft, row) in drafts.into_iter().zip(rows) {
        match row {
            None => others.push(draft),
            Some((id, headers)) if headers.as_ref() == Some(&draft.message.headers) => ids.push(id),
            Some((id, _)) => {
                let update = query(&session.own_with_flags(PARKED_REQUEUE, [(Flag::REPLACE, true)]));
                let update = update.set("headers", &draft.message.headers).set("detail", REQUEUED);
                update.list("ids", [id]).execute(session).await?;
            }
        }
    }
    query(&session.own(PARKED_REQUEUE)).set("detail", REQUEUED).list("ids", ids).execute(session).await?;
    Ok(others)
}

/// Deletes the rows of one consumer's discarded messages.
pub(super) async fn discard(session: &mut Session<'_>, drafts: &[ParkedDraft]) -> Result<(), UnitError> {
    let ids: Vec<i64> = find(session, drafts).await?.into_iter().flatten().map(|(id, _)| id).collect();
    query(&session.own(PARKED_DISCARD)).list("ids", ids).execute(session).await?;
    Ok(())
}

/// Returns, for each message, the id and the headers of the row that keeps its place.
async fn find(
    session: &mut Session<'_>,
    drafts: &[ParkedDraft],
) -> Result<Vec<Option<(i64, Option<String>)>>, UnitError> {
    let Some(consumer) = drafts.first().map(|draft| draft.consumer.clone()) else { return Ok(Vec::new()) };
    let identities: Vec<_> = drafts.iter().map(|draft| draft.identity.clone()).collect();
    let read = |row: &Row| {
        let is_waiting: bool = row.get("is_waiting")?;
        Ok(Some((row.get("id")?, row.get("headers")?)).filter(|_| !is_waiting))
    };
    let finding = read_without_aborting(session, move |session| {
        Box::pin(async move { find_all(session, PARKED_FIND, &consumer, &identities, read).await })
    });
    match finding.await {
        Err(error) if is_missing(&error.meaning()) => Ok(vec![None; drafts.len()]),
        found => Ok(found?.into_iter().map(Option::flatten).collect()),
    }
}
