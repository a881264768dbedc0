//! Reports parked messages to operators. A message is *held* if it failed while no other message succeeded,
//! so the consumer cannot yet know whether the message is at fault.

use std::time::Duration;

use consign_core::finding::{Finding, counted};
use consign_core::inbox::cutoff;
use consign_core::ports::{ParkReason, StoreError};
use consign_core::printed::shell_option;

use crate::driver::database::Backend;
use crate::driver::failure::with_migration_advice;
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, Session, query};
use crate::driver::unit::UnitError;
use crate::inbox::Inbox;
use crate::operators::record::draft::reason_of;
use crate::operators::status::{HeldDeliveries, ParkedMessage};
use crate::sql::{DEAD_DELIVERY_SAMPLE, PARKED_HELD, PARKED_SAMPLE};
use crate::table::numbers::count;

impl<D: Backend> Inbox<D> {
    /// Returns up to `limit` parked messages per consumer, earliest due first.
    pub async fn parked_messages(&self, limit: u32) -> Result<Vec<ParkedMessage>, StoreError> {
        let sample = Sql::own(self.store().dialect(), PARKED_SAMPLE);
        let mut messages = Vec::new();
        for consumer in self.parked_consumers().await? {
            let message = |row: &Row| {
                Ok(ParkedMessage {
                    consumer: consumer.clone(),
                    trace_id: row.get("trace_id")?,
                    reason: reason_of(&row.get::<String>("reason")?),
                    detail: row.get("detail")?,
                    age: Duration::from_micros(row.get::<Option<i64>>("age_micros")?.map_or(0, count)),
                })
            };
            let select = query(&sample).set("consumer", &consumer).set("limit", limit);
            messages.extend(self.store().list(select, message).await?);
        }
        Ok(messages)
    }

    /// Returns the oldest `limit` messages that were dead-lettered for being older than a marker purge.
    pub async fn messages_before_cutoff(&self, limit: u32) -> Result<Vec<ParkedMessage>, StoreError> {
        let message = |row: &Row| {
            Ok(ParkedMessage {
                consumer: row.get("consumer_name")?,
                trace_id: row.get("trace_id")?,
                reason: ParkReason::Held,
                detail: cutoff::REASON.into(),
                age: Duration::from_micros(row.get::<Option<i64>>("age_micros")?.map_or(0, count)),
            })
        };
        let text = Sql::own(self.store().dialect(), DEAD_DELIVERY_SAMPLE);
        self.store().list(query(&text).set("reason", cutoff::REASON).set("limit", limit), message).await
    }
}

/// Returns a summary of the held messages of each consumer that has any.
pub(crate) async fn read_held_deliveries(
    session: &mut Session<'_>,
) -> Result<Vec<HeldDeliveries>, UnitError> {
    let rows = query(&session.own(PARKED_HELD)).fetch_all(session).await.map_err(with_migration_advice)?;
    let held = rows.iter().map(|row| {
        let age: Option<i64> = row.get("age_micros")?;
        Ok::<_, sqlx::Error>(HeldDeliveries {
            consumer: row.get("consumer_name")?,
            deliveries: count(row.get("deliveries")?),
            age: Duration::from_micros(age.map_or(0, count)),
            reason: row.get("reason")?,
        })
    });
    Ok(held.collect::<Result<_, _>>()?)
}

/// Reports held messages for `consign doctor`. One is a warning, since the message itself may be at fault.
/// Several are an error.
pub(crate) fn finding(held: &HeldDeliveries) -> Finding {
    let HeldDeliveries { consumer, deliveries, age, reason } = held;
    let messages = counted(*deliveries, "message");
    let seconds = age.as_secs();

    if *deliveries == 1 {
        return Finding::warning(
            "delivery-held",
            consumer,
            format!(
                "{messages} has failed for {seconds} s, and the same process has applied no other message: {reason}"
            ),
            format!(
                "fix the cause that the error names, and the message is applied within seconds; if the message itself is at \
             fault, it becomes a dead letter after another message is applied, or with \
             `consign skip {} --message ID --reason TEXT`",
                shell_option("--consumer", consumer)
            ),
        );
    }

    Finding::error(
        "deliveries-held",
        consumer,
        format!(
            "{messages} have failed for up to {seconds} s, and the same process has applied no other message; one of \
             the errors is: {reason}"
        ),
        format!(
            "fix the causes that `consign status` lists (a migration, a privilege, the handler, a new payload format); the \
         consumer retries by itself, so nothing has to be requeued or restarted; if the messages' data is at \
         fault, run `consign skip {} --error TEXT --reason TEXT`",
            shell_option("--consumer", consumer)
        ),
    )
}
