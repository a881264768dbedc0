//! Parks messages: stores them in the database until their next attempt is due.
//!
//! A message is parked if its handler failed, or if it arrived before an earlier version of its aggregate (a
//! *version gap*), or if an earlier message of its aggregate is parked. The broker's copy can then be acknowledged.
//!
//! Consumers poll for due messages without locks. If there are any, a transaction locks them, leases them
//! under a new token so that no other process takes them, and reads them in full. After the attempt, the
//! message is deleted, parked again or given back.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use consign_core::delivery::Message;
use consign_core::event::Headers;
use consign_core::ports::{
    FollowerSearch, Holder, NEVER_DUE, ParkDelivery, ParkedDelivery, Parking, StoreError,
};
use futures_util::FutureExt;
use uuid::Uuid;

use crate::driver::database::{Backend, Purpose, keep_handler_connection};
use crate::driver::failure::with_migration_advice;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::inbox::Inbox;
use crate::inbox::message_row::{MessageRow, write_under_first_digests};
use crate::inbox::record::check_packet;
use crate::operators::record::draft::identity::MessageIdentity;
use crate::operators::record::draft::{ParkedDraft, reason_of, reason_word};
use crate::sql::{
    DEAD_DELIVERY_FIND, PARK, PARKED_ADOPT, PARKED_COUNT_OWN, PARKED_DELETE, PARKED_FETCH, PARKED_FIND,
    PARKED_GIVE_BACK, PARKED_HELD_AGGREGATES, PARKED_HOLDERS, PARKED_IN_TURN, PARKED_LEASE, PARKED_LOCK,
    PARKED_LOOK, PARKED_RELEASE, PARKED_SELECT, UNPARK,
};
use crate::table::headers;
use crate::table::numbers::{count, micros};

/// The LIMIT in `parked_release.sql`. If that many messages were released, more may remain.
const RELEASED_MAX: u64 = 1000;

/// Maximum number of messages that one call leases, because their payloads are all in memory.
const LEASED_MAX: u32 = 128;

/// Each row that any time makes due is due within this.
const EVER_DUE: Duration = Duration::from_secs(NEVER_DUE.as_secs() / 2);

/// Larger messages are parked one to a statement, after a check of the server's packet limit.
const BATCHED_BYTES_MAX: usize = 64 * 1024;

impl<D: Backend> Inbox<D> {
    /// Binds the consumers and aggregates of a statement that looks up each aggregate.
    fn of_aggregates(&self, text: &Sql, consumers: &[String], aggregates: &[impl AsRef<str>]) -> Query {
        let select =
            query(text).cases("consumers", consumers).list("keys", aggregates.iter().map(AsRef::as_ref));
        if self.store().dialect().arrays { select.with_columns() } else { select }
    }

    /// Counts up to `limit` of the rows that are due `within` this time.
    async fn count_due(
        &self,
        consumers: &[&str],
        within: Duration,
        limit: u32,
    ) -> Result<Option<u32>, StoreError> {
        let select = query(&Sql::own(self.store().dialect(), PARKED_COUNT_OWN));
        let select = select.cases("consumers", consumers.iter().copied()).set("within", micros(within));
        let counts =
            self.store().list(select.set("limit", limit), |row: &Row| row.get::<i64>("messages")).await?;
        Ok(counts.first().and_then(|count| u32::try_from(*count).ok()))
    }

    /// Locks, leases and reads up to `limit` of the messages that a poll has found.
    async fn lease_found(
        &self,
        consumer: &str,
        found: Polled,
        limit: u32,
        lease: Duration,
    ) -> Result<Vec<ParkedDelivery>, StoreError> {
        if !found.any_due && found.unblocked.is_empty() {
            return Ok(Vec::new());
        }

        let name = consumer.to_owned();
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let ids = lock(session, &name, limit, &found).await?;
                if ids.is_empty() {
                    return Ok(Vec::new());
                }
                let token = Uuid::new_v4().simple().to_string();
                lease_messages(session, &ids, &token, lease).await?;
                fetch(session, &ids, token).await
            }
            .boxed()
        });
        unit.await
    }
}

impl<D: Backend> Parking for Inbox<D> {
    async fn park(&self, parked: &ParkDelivery<'_>) -> Result<(), StoreError> {
        let draft = ParkedDraft::new(parked)?;
        let unit = self
            .store()
            .transact(Purpose::General, move |session| async move { insert(session, &draft).await }.boxed());
        let rejection = match unit.await {
            Err(StoreError::Data(rejection)) => rejection,
            other => return other,
        };

        // The caller dead-letters a message that cannot be parked, so verify that the message is the cause.
        // If the table rejects an empty message too, report an outage instead. The probe is always rolled
        // back.
        let empty = Message::default();
        let probe = ParkDelivery {
            business_key: None,
            message: &empty,
            detail: "",
            step: None,
            aggregate: None,
            ..*parked
        };
        let probe = ParkedDraft::new(&probe)?;
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                Err(match insert(session, &probe).await {
                    Ok(()) => StoreError::Data(rejection).into(),
                    Err(error) if matches!(error.meaning(), StoreError::Data(_)) => {
                        StoreError::Unavailable(rejection).into()
                    }
                    Err(error) => error,
                })
            }
            .boxed()
        });
        unit.await
    }

    async fn park_all(&self, all: &[ParkDelivery<'_>]) -> Result<(), StoreError> {
        let drafts = all.iter().map(ParkedDraft::new).collect::<Result<Vec<_>, _>>()?;
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let is_small =
                    |it: &ParkedDraft| it.message.body.len() + it.message.headers.len() <= BATCHED_BYTES_MAX;
                let groups: Vec<&[ParkedDraft]> =
                    drafts.chunk_by(|one, next| is_small(one) && is_small(next)).collect();
                for group in groups {
                    match group {
                        [draft] => insert(session, draft).await?,
                        _ => insert_all(session, group).await?,
                    }
                }
                Ok(())
            }
            .boxed()
        });
        unit.await
    }

    async fn due(
        &self,
        consumer: &str,
        limit: u32,
        lease: Duration,
    ) -> Result<Vec<ParkedDelivery>, StoreError> {
        // Only a running consumer polls, and it does so from its start.
        keep_handler_connection(self.store()).await;

        let limit = limit.min(LEASED_MAX);
        if limit == 0 {
            return Ok(Vec::new());
        }

        let name = consumer.to_owned();
        let poll = self.store().read(move |session| async move { poll(session, &name, limit).await }.boxed());
        self.lease_found(consumer, poll.await?, limit, lease).await
    }

    async fn followers_in_turn(
        &self,
        search: FollowerSearch<'_>,
        limit: u32,
        lease: Duration,
    ) -> Result<Vec<ParkedDelivery>, StoreError> {
        let FollowerSearch { consumer, consumers, aggregates } = search;
        let limit = limit.min(LEASED_MAX);
        let flags = [(Flag::BY_AGGREGATE, aggregates.is_some())];
        let text = Sql::own_with_flags(self.store().dialect(), PARKED_IN_TURN, flags);
        let select = self.of_aggregates(&text, consumers, aggregates.unwrap_or_default());
        let select = select.set("consumer", consumer).set("limit", limit);
        let unblocked = self.store().list(select, |row: &Row| row.get::<i64>("id")).await?;
        self.lease_found(consumer, Polled { any_due: false, unblocked }, limit, lease).await
    }

    async fn held_aggregates(
        &self,
        consumers: &[String],
        aggregates: &[&str],
    ) -> Result<Vec<String>, StoreError> {
        // Usually nothing is parked, and the count is much cheaper than the list of aggregates.
        let names: Vec<&str> = consumers.iter().map(String::as_str).collect();
        if self.count_due(&names, NEVER_DUE * 2, 1).await? == Some(0) {
            return Ok(Vec::new());
        }

        let select = self.of_aggregates(
            &Sql::own(self.store().dialect(), PARKED_HELD_AGGREGATES),
            consumers,
            aggregates,
        );
        let held =
            |row: &Row| row.get::<bool>("is_held")?.then(|| row.get::<String>("aggregate")).transpose();
        Ok(self.store().list(select, held).await?.into_iter().flatten().collect())
    }

    async fn holders(&self, consumers: &[String], aggregates: &[&str]) -> Result<Vec<Holder>, StoreError> {
        let select =
            self.of_aggregates(&Sql::own(self.store().dialect(), PARKED_HOLDERS), consumers, aggregates);
        let holder = |row: &Row| {
            let leased_id: Option<i64> = row.get("leased_id")?;
            Ok(Holder {
                aggregate: row.get("aggregate")?,
                id: row.get("id")?,
                is_leased: leased_id.is_some(),
            })
        };
        self.store().list(select, holder).await
    }

    async fn unpark(&self, ids: &[i64], lease_token: &str) -> Result<usize, StoreError> {
        let delete =
            query(&Sql::own(self.store().dialect(), UNPARK)).list("ids", ids).set("token", lease_token);
        let unit = self.store().transact(Purpose::General, move |session| {
            async move { delete.execute(session).await.map_err(with_migration_advice) }.boxed()
        });
        Ok(usize::try_from(unit.await?).unwrap_or(usize::MAX))
    }

    /// Ends the lease of a message that stays parked.
    async fn give_back(&self, id: i64, lease_token: &str) -> Result<(), StoreError> {
        let token = lease_token.to_owned();
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let update = query(&session.own(PARKED_GIVE_BACK)).set("id", id).set("token", &token);
                update.execute(session).await.map_err(with_migration_advice)?;
                Ok(())
            }
            .boxed()
        });
        unit.await
    }

    /// Deletes a message that was parked only as a backup, while its delivery stayed unacknowledged at the broker.
    /// The caller has no lease on that row, so the message itself identifies it.
    async fn remove_copy(&self, consumer: &str, message: &Message) -> Result<(), StoreError> {
        let consumer = consumer.to_owned();
        let identity = MessageIdentity::new(message, None);
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let copy = MessageRow { select: PARKED_FIND, consumer: &consumer, identity: &identity };
                let Some(row) = copy.find(session).await? else { return Ok(()) };
                delete(session, row.get("id")?).await
            }
            .boxed()
        });
        unit.await
    }

    async fn has_dead_letter(&self, consumer: &str, message: &Message) -> Result<bool, StoreError> {
        let consumer = consumer.to_owned();
        let identity = MessageIdentity::new(message, None);
        let reading = self.store().read(move |session| {
            async move {
                let dead =
                    MessageRow { select: DEAD_DELIVERY_FIND, consumer: &consumer, identity: &identity };
                let Some(row) = dead.find(session).await? else { return Ok(false) };
                Ok(row.get::<Option<String>>("resolution")?.is_none())
            }
            .boxed()
        });
        reading.await
    }

    async fn count_parked(&self, consumer: &str, limit: u32) -> Result<Option<u32>, StoreError> {
        self.count_due(&[consumer], EVER_DUE, limit).await
    }

    /// Makes *held* messages due now: those that failed while no other message succeeded. Returns whether
    /// more may remain.
    async fn release(&self, consumer: &str) -> Result<bool, StoreError> {
        let name = consumer.to_owned();
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let update = query(&session.own(PARKED_RELEASE)).set("consumer", &name);
                Ok(update.execute(session).await.map_err(with_migration_advice)? >= RELEASED_MAX)
            }
            .boxed()
        });
        unit.await
    }

    /// Moves the messages of these types that were parked under the name `unhandled`, because no consumer
    /// handled them, to `consumer`.
    async fn adopt(&self, unhandled: &str, consumer: &str, event_types: &[String]) -> Result<(), StoreError> {
        if event_types.is_empty() {
            return Ok(());
        }
        let update = query(&Sql::own(self.store().dialect(), PARKED_ADOPT));
        let update =
            update.set("consumer", consumer).set("unhandled", unhandled).list("event_types", event_types);
        let unit = self.store().transact(Purpose::General, move |session| {
            async move { update.execute(session).await.map(drop).map_err(with_migration_advice) }.boxed()
        });
        unit.await
    }
}

/// The result of a poll that takes no locks.
struct Polled {
    /// Whether any parked message is due.
    any_due: bool,
    /// Messages that are not due yet, but no longer wait for an earlier version or message.
    unblocked: Vec<i64>,
}

/// Parks a message in the current transaction. Fails if the database cannot store its id or type exactly,
/// because the next attempt could derive another business key from them.
pub(super) async fn insert(session: &mut Session<'_>, draft: &ParkedDraft) -> Result<(), UnitError> {
    check_packet(session, &draft.message).await?;
    let upsert = session.own(PARK);
    let row = MessageRow { select: PARKED_FIND, consumer: &draft.consumer, identity: &draft.identity };
    row.write(session, &|| bind_parked(&upsert, std::slice::from_ref(draft))).await.map(drop)
}

/// Like [`insert`] for several messages of one consumer, in their order. Each must be far below the server's packet limit.
pub(super) async fn insert_all(session: &mut Session<'_>, drafts: &[ParkedDraft]) -> Result<(), UnitError> {
    let Some(first) = drafts.first() else { return Ok(()) };
    let upsert = bind_parked(&session.own(PARK), drafts);
    let identities: Vec<&MessageIdentity> = drafts.iter().map(|draft| &draft.identity).collect();
    if !write_under_first_digests(session, PARKED_FIND, &first.consumer, &identities, upsert).await? {
        for draft in drafts {
            insert(session, draft).await?;
        }
    }
    Ok(())
}

fn bind_parked(upsert: &Sql, drafts: &[ParkedDraft]) -> Query {
    query(upsert)
        .list("consumer", drafts.iter().map(|draft| &draft.consumer))
        .list("key", drafts.iter().map(|draft| &draft.key))
        .list("message_id", drafts.iter().map(|draft| &draft.message.id))
        .list("message_type", drafts.iter().map(|draft| &draft.message.message_type))
        .list("source", drafts.iter().map(|draft| Bind::lossy(&draft.message.source)))
        .list("headers", drafts.iter().map(|draft| &draft.message.headers))
        .list("payload", drafts.iter().map(|draft| &draft.message.body[..]))
        .list("reason", drafts.iter().map(|draft| reason_word(draft.reason)))
        .list("detail", drafts.iter().map(|draft| Bind::lossy(&draft.detail)))
        .list("attempts", drafts.iter().map(|draft| draft.attempts))
        .list("aggregate", drafts.iter().map(|draft| &draft.aggregate))
        .list("version", drafts.iter().map(|draft| draft.version))
        .list("delay", drafts.iter().map(|draft| draft.delay_micros))
}

pub(super) async fn delete(session: &mut Session<'_>, id: i64) -> Result<(), UnitError> {
    let delete = query(&session.own(PARKED_DELETE)).set("id", id);
    delete.execute(session).await.map_err(with_migration_advice)?;
    Ok(())
}

async fn poll(session: &mut Session<'_>, consumer: &str, limit: u32) -> Result<Polled, UnitError> {
    let select = query(&session.own(PARKED_LOOK)).set("consumer", consumer).set("limit", limit);
    let select = select.set("within", micros(EVER_DUE));
    let mut found = Polled { any_due: false, unblocked: Vec::new() };
    for row in select.fetch_all(session).await.map_err(with_migration_advice)? {
        if row.get("next")? {
            found.unblocked.push(row.get("id")?);
        } else {
            found.any_due = true;
        }
    }
    Ok(found)
}

/// Locks up to `limit` messages: first the due ones, oldest first, then those whose wait has ended.
async fn lock(
    session: &mut Session<'_>,
    consumer: &str,
    limit: u32,
    found: &Polled,
) -> Result<Vec<i64>, UnitError> {
    let mut ids: Vec<i64> = Vec::new();
    if found.any_due {
        // A backlog of failing messages must leave room for those that can now be applied.
        let limit = limit - (limit / 2).min(found.unblocked.len().try_into().unwrap_or(u32::MAX));
        let select = query(&session.own(PARKED_SELECT)).set("consumer", consumer).set("limit", limit);
        for row in select.fetch_all(session).await? {
            ids.push(row.get("id")?);
        }
    }
    // A message whose wait has ended may have become due since the poll, so avoid locking it twice.
    let unblocked = found.unblocked.iter().copied().filter(|id| !ids.contains(id));
    let unblocked: Vec<i64> = unblocked.take((limit as usize).saturating_sub(ids.len())).collect();
    for row in query(&session.own(PARKED_LOCK)).list("ids", unblocked).fetch_all(session).await? {
        ids.push(row.get("id")?);
    }
    Ok(ids)
}

async fn lease_messages(
    session: &mut Session<'_>,
    ids: &[i64],
    token: &str,
    lease: Duration,
) -> Result<(), UnitError> {
    let update =
        query(&session.own(PARKED_LEASE)).set("token", token).set("lease", micros(lease)).list("ids", ids);
    let changed = update.execute(session).await?;
    if changed != ids.len() as u64 {
        let wanted = ids.len();
        return Err(StoreError::Mismatch(format!(
            "leasing parked messages changed {changed} rows instead of {wanted}"
        ))
        .into());
    }
    Ok(())
}

/// Reads the leased messages, in the order of `ids`.
async fn fetch(
    session: &mut Session<'_>,
    ids: &[i64],
    token: String,
) -> Result<Vec<ParkedDelivery>, UnitError> {
    let select = query(&session.own(PARKED_FETCH)).list("ids", ids).set("token", &token);
    let mut rows = HashMap::with_capacity(ids.len());
    for row in select.fetch_all(session).await? {
        let delivery = decode_delivery(&row, &token)?;
        rows.insert(delivery.id, delivery);
    }
    let fetched = |id: &i64| {
        rows.remove(id).ok_or_else(|| {
            StoreError::Mismatch(format!("parked message {id} was leased but cannot be read back")).into()
        })
    };
    ids.iter().map(fetched).collect()
}

pub(super) fn decode_delivery(row: &Row, token: &str) -> Result<ParkedDelivery, sqlx::Error> {
    let reason: String = row.get("reason")?;
    let attempts: i64 = row.get("attempts")?;
    let payload: Vec<u8> = row.get("payload")?;
    let (headers, problem) = headers_of(row)?;
    Ok(ParkedDelivery {
        id: row.get("id")?,
        lease_token: token.to_owned(),
        reason: reason_of(&reason),
        overdue: row.get("overdue")?,
        age: Duration::from_micros(row.get::<Option<i64>>("age_micros")?.map_or(0, count)),
        message: Message {
            id: row.get("message_id")?,
            message_type: row.get("message_type")?,
            headers,
            undecodable: problem.map(|problem| format!("headers: {problem}")),
            body: payload.into(),
            redelivered: attempts > 0,
            delivery_count: u32::try_from(attempts.saturating_add(1)).unwrap_or(u32::MAX),
            source: row.get("source")?,
        },
    })
}

/// Reads the truncated payload of a record. SQLite truncates an empty payload to NULL.
pub(super) fn payload_of(row: &Row) -> Result<Bytes, sqlx::Error> {
    Ok(row.get::<Option<Vec<u8>>>("payload")?.unwrap_or_default().into())
}

/// Parses the headers of a record. If they are invalid, returns empty headers and the parse error.
pub(super) fn headers_of(row: &Row) -> Result<(Headers, Option<String>), sqlx::Error> {
    let text: Option<String> = row.get("headers")?;
    Ok(match headers::read(text.as_deref().unwrap_or("null").as_bytes()) {
        Ok(headers) => (headers, None),
        Err(problem) => (Headers::new(), Some(problem)),
    })
}
