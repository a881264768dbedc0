//! Reserves an outbox for the inbox of a worker, which pushes every row of the table to that inbox.

use std::collections::BTreeSet;

use consign_config::parts::Store;
use consign_config::{Config, RouteTarget};
use consign_core::ports::StoreError;
use consign_store::Outbox;
use consign_store::operators::entry::{EntrySubject, VersionedEntry};
use consign_store::outbox::queries::relays::{RelayActivity, relay_activity};

use super::entry::{Entry, unknown_record};
use super::{RelayedTable, sole_inbox};
use crate::changes::unless_missing;
use crate::taken_types::TakenTypes;

/// Who uses an outbox that a worker wants.
#[derive(Debug)]
pub enum OutboxUser {
    /// The record names these destinations.
    Recorded(BTreeSet<RouteTarget>),
    /// A relay runs that has left no record: one without routes, or of the Rust library.
    Unrecorded,
}

/// Stores `own`, the record of a worker, unless the outbox has another user. Returns that user. With `take_over`, it
/// stores the record in any case.
///
/// Of two inboxes that start together, only one can replace the entry that both have read. The other reads it again.
pub async fn reserve_outbox(
    outbox: &Outbox,
    own: &RelayedTable,
    take_over: bool,
) -> Result<Option<OutboxUser>, StoreError> {
    let home = outbox.database();
    loop {
        let stored = VersionedEntry::read(home, EntrySubject::Destinations).await?;
        let before = Entry::parse(stored.text.as_deref()).ok();

        let user = find_user(outbox, own, before.as_ref()).await?;
        if user.is_some() && !take_over {
            // The user that was found may be a worker of this inbox that has started since the read.
            if VersionedEntry::read(home, EntrySubject::Destinations).await?.text == stored.text {
                return Ok(user);
            }
            continue;
        }

        let mut after = before.clone().unwrap_or_default();
        after.set(own);
        if before.as_ref() == Some(&after) || stored.replace(home, &after.to_text(), None).await? {
            return Ok(user);
        }
    }
}

/// Returns the user for which [`reserve_outbox`] would refuse the outbox. It stores nothing, and needs no table.
pub async fn find_outbox_user(outbox: &Outbox, own: &RelayedTable) -> Result<Option<OutboxUser>, StoreError> {
    let stored = VersionedEntry::read(outbox.database(), EntrySubject::Destinations).await;
    let entry = Entry::parse(unless_missing(stored.map(|it| it.text))?.as_deref()).ok();
    unless_missing(find_user(outbox, own, entry.as_ref()).await)
}

/// `entry` is `None` if it cannot be parsed.
async fn find_user(
    outbox: &Outbox,
    own: &RelayedTable,
    entry: Option<&Entry>,
) -> Result<Option<OutboxUser>, StoreError> {
    match entry.map_or_else(|| Some(unknown_record()), |it| it.get(&own.table)) {
        Some(record) => Ok((!record.admits(own)).then_some(OutboxUser::Recorded(record.targets))),
        None => find_user_elsewhere(outbox, own).await,
    }
}

/// Returns whether the config's outbox is reserved for workers, and none of them is running.
pub(crate) async fn lacks_worker(config: &Config, store: &Store) -> anyhow::Result<bool> {
    let (Some(inbox), [outbox]) = (sole_inbox(config), config.outboxes.as_slice()) else { return Ok(false) };
    let stored = VersionedEntry::read(&store.home, EntrySubject::Destinations).await?;
    let is_own = |record: RelayedTable| record.has_worker() && record.inbox.as_deref() == Some(inbox);
    let is_reserved = Entry::parse(stored.text.as_deref()).is_ok_and(|entry| entry.tables().any(is_own));
    let Some((_, destination)) = config.direct_consumers().next() else { return Ok(false) };
    // Every worker announces its types. On MySQL, an idle one shows no other activity.
    Ok(is_reserved
        && !TakenTypes::read(&store.home).await?.has_process(destination.as_str())
        && relay_activity(&store.outbox(outbox)?).await? != RelayActivity::Running)
}

/// Looks at the records in other schemas, and then for a running relay. A relay that has stopped and left no record
/// does not count, because it may have served this inbox.
async fn find_user_elsewhere(outbox: &Outbox, own: &RelayedTable) -> Result<Option<OutboxUser>, StoreError> {
    let mut records = RelayedTable::read_all(outbox.database()).await?;
    records.retain(|record| record.table == own.table);
    if !records.is_empty() {
        let other = records.into_iter().find(|record| !record.admits(own));
        return Ok(other.map(|record| OutboxUser::Recorded(record.targets)));
    }
    Ok((relay_activity(outbox).await? == RelayActivity::Running).then_some(OutboxUser::Unrecorded))
}
