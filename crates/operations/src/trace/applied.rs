//! The step of `consign trace` for an external consumer that writes no markers. Such a service records its messages
//! in a table of its own, which the consumer's config key `applied` names.
//!
//! The lookup is that of the verification, so `trace` and `status` see the same records.

use consign_core::event::Event;

use super::report::{Evidence, Handoff, Reason, TraceLines};
use crate::places::{Places, Receiver, Sender, query};
use crate::reconcile::records::{Expectation, Recipient, Record};

pub struct TracedTable {
    /// The table's name.
    name: String,
    /// The consumer as the verification sees it.
    recipient: Recipient,
}

impl TracedTable {
    /// Returns `None` if the consumer's records are markers.
    pub fn of(places: &Places, receiver: &Receiver) -> Option<Self> {
        let applied = receiver.config.applied(receiver.consumer.consumer.name())?;
        let name = applied.table.as_ref()?.name.clone();
        let recipient =
            Recipient::all(places).into_iter().find(|it| it.is_external() && it.name == receiver.name)?;
        Some(Self { name, recipient })
    }

    /// Reports the event's record. Returns whether it is missing, so that the message may still be in the queue.
    pub async fn report(&self, lines: &mut TraceLines<'_>, sender: &Sender, event: &Event) -> bool {
        let Self { name: table, recipient } = self;
        let here = (Handoff::Effect, recipient.name.as_str());
        let lookup = Box::pin(async {
            anyhow::Ok(match recipient.open().await {
                Ok(records) => Ok(records.look_up(sender, &[event]).await?[0]),
                Err(obstacle) => Err(obstacle.reason),
            })
        });

        let absent = format!("{table} has no row for the event");
        // The outer error is a failed query. The inner one says why the consumer's records cannot be opened.
        match query(lookup).await {
            Err(failure) => lines.unknown(here, failure.reason, &failure.text),
            // This reason includes its own remedy.
            Ok(Err(reason)) => lines.fact(here, Evidence::Unknown, None, reason),
            Ok(Ok(record)) if record.is_found() => {
                lines.fact(here, Evidence::Proved, None, format!("{table} has a row for the event"));
            }
            Ok(Ok(Record::Unmatchable)) => {
                let text = format!(
                    "{table} cannot be searched, because the event lacks a value of the consumer's `key`, or shares \
                     its id with an event of another outbox"
                );
                lines.fact(here, Evidence::Unknown, None, text);
            }
            Ok(Ok(_)) if recipient.expects(sender, event) == Expectation::Unknown => {
                let why = format!("{absent}, and the config does not say whether the consumer receives it");
                lines.unknown(here, Reason::Unbound, &why);
            }
            Ok(Ok(_)) => {
                let text = format!("{absent}: the service has not applied it, or has deleted the row");
                lines.fact(here, Evidence::Missing, None, text);
                return true;
            }
        }
        false
    }
}
