//! Dead-letters deliveries: publishes them to the consumer's dead-letter destination if it has one, and
//! otherwise stores them in its database. The database is also the fallback if the destination rejects a
//! message.
//!
//! A message is *invalid* if the consumer cannot parse it or extract its business key. It is not
//! dead-lettered at once, because a wrong config would make every message invalid. It is parked until another
//! message succeeds.
//!
//! [`Worker::refuse`] takes invalid messages. `attribution.rs` compares their failures with other deliveries, and
//! its verdict `Poison` ends the parking.

use std::sync::Arc;
use std::time::Duration;

use super::attribution::{DeliveryIdentity, Probing};
use super::blocking::may_have_copy;
use super::failure::HELD_FOR;
#[cfg(feature = "mutants")]
use super::mutants;
use super::worker::{Report, RetryPlan, TRIES_IN_MEMORY, Worker};
use super::{DeadLetters, News, WorkerContext};
use crate::delivery::{Delivery, Message, Receipt, is_record_header};
use crate::event::{Aggregate, Event, EventId};
use crate::failure::FailureVerdict;
use crate::filter::DuplicateFilter;
use crate::inbox::{Failed, ProcessError};
use crate::lease::{Publish, PublishAttempt};
use crate::outcome::{FailedAnswer, Outcome};
use crate::ports::{Destination, InboxStore, ParkReason, Parking, PublishMode, StoreError};
use crate::route::Route;
#[cfg(feature = "mutants")]
use crate::safeguard::Safeguard;

/// The facts of a dead letter that are needed after its receipt was used.
struct DeadLetterFacts<'a> {
    message: Message,
    key: Option<&'a str>,
    reason: String,
    /// Whether `blocking.rs` may have parked a copy of the message, which the dead letter replaces.
    may_have_copy: bool,
    /// Whether the message's parked row, which may be that copy, keeps the dead letter's place in its aggregate.
    keeps_place: bool,
}

impl<'a> DeadLetterFacts<'a> {
    fn of<R: Receipt>(failed: &Failed<R>, key: Option<&'a str>) -> Self {
        Self {
            message: failed.message.clone(),
            key,
            reason: failed.error.to_string(),
            may_have_copy: may_have_copy(&failed.message, failed.stays_with_broker()),
            keeps_place: false,
        }
    }
}

impl<S, D, F, E> Worker<S, D, F, E>
where
    S: InboxStore + Parking,
    D: Destination,
    F: DuplicateFilter,
    E: WorkerContext,
{
    /// Parks or dead-letters an invalid message. It stays unacknowledged until it is stored, because brokers
    /// drop a message that is returned too often.
    pub async fn refuse<R: Receipt>(&self, delivery: Delivery<R>, reason: String) -> Report {
        let mut report = Report::default();
        let failed = self.with_attempt_number(Failed::refused(delivery, reason), None);
        // `refusals`, the number of earlier failures, is set only if the delivery comes from the table of parked
        // messages. This was then a failed retry, which slows further retries.
        if failed.refusals().is_some() {
            self.charge_retries(1, self.surroundings.now());
            report.freed.extend(self.order.aggregate(None, &failed.message));
        }

        let Some(mut failed) = self.park_invalid(failed, &mut report).await else {
            self.refresh_parked_count().await;
            self.report_open_circuit();
            return report;
        };

        let aggregate = self.order.held_by_dead_letter(&failed, None);
        for tries in 1.. {
            let dead_lettered = if tries < TRIES_IN_MEMORY {
                self.dead_letter(failed, None, aggregate.as_deref(), &mut report).await
            } else {
                // The dead-letter destination keeps failing, so use the table.
                self.store_dead_letter(failed, None, aggregate.as_deref(), &mut report).await
            };
            let Err(unacked) = dead_lettered else { break };

            // Stop trying if the delivery is parked, because it is stored and will come again. Also stop at
            // shutdown, when `pause` returns false.
            if unacked.refusals().is_some() || !self.surroundings.pause(self.retry_delay(tries)).await {
                self.hand_back(unacked, Duration::ZERO, &mut report).await;
                break;
            }
            failed = unacked;
        }
        report
    }

    /// Parks an invalid message while the cause may be systemic. Returns it if it should be dead-lettered.
    async fn park_invalid<R: Receipt>(
        &self,
        mut failed: Failed<R>,
        report: &mut Report,
    ) -> Option<Failed<R>> {
        if failed.message.undecodable.is_some() {
            // Parking would lose the decoding error.
            return Some(failed);
        }

        let reason = failed.error.to_string();
        let now = self.surroundings.now();
        let verdict = {
            let mut attribution = self.attribution();
            let applied_at_start = attribution.applied_count();
            attribution.record_failure(
                DeliveryIdentity::new(&failed.message, None),
                applied_at_start,
                &reason,
                Probing::after(&failed),
                now,
            )
        };
        if verdict == FailureVerdict::Poison {
            return Some(failed);
        }

        self.attribution().record_held_delivery();
        let attempt = failed.message.delivery_count;
        self.surroundings
            .tell_about(failed.message.id.as_deref(), &News::Unread { reason: &reason, attempt });

        // Parking would acknowledge the delivery, which a FIFO group, for example, does not allow; see
        // `blocking.rs`.
        if failed.stays_with_broker() {
            let failed = self.hold_with_broker(failed, None, attempt, report).await?;
            self.hand_back(failed, HELD_FOR, report).await;
            return None;
        }

        let delay = match verdict {
            FailureVerdict::Systemic => self.systemic_delay(&failed),
            FailureVerdict::Poison | FailureVerdict::Undecided => HELD_FOR,
        };
        let wait = RetryPlan { reason: ParkReason::Held, attempts: attempt, delay, in_memory: true };
        for tries in 1.. {
            failed = match self.park(failed, None, wait, report).await {
                Ok(()) => return None,
                // The message cannot be parked, so dead-letter it.
                Err((failed, StoreError::Schema(_) | StoreError::Data(_))) => return Some(failed),
                Err((failed, _)) => failed,
            };
            if !self.surroundings.pause(self.retry_delay(tries)).await {
                self.hand_back(failed, Duration::ZERO, report).await;
                return None;
            }
        }
        unreachable!("the retry loop only ends by returning")
    }

    /// Dead-letters a delivery, and acknowledges it once the dead letter is durable. A message that the
    /// destination permanently rejects goes to the table. After a temporary failure the delivery is returned.
    ///
    /// A dead letter in the table holds back `aggregate`. A published one cannot, because nothing would end the wait.
    pub(super) async fn dead_letter<R: Receipt>(
        &self,
        mut failed: Failed<R>,
        key: Option<&str>,
        aggregate: Option<&str>,
        report: &mut Report,
    ) -> Result<(), Failed<R>> {
        let reason = failed.error.to_string();
        let DeadLetters::Destination(destination, route) = self.dead_letters.as_ref() else {
            return self.store_dead_letter(failed, key, aggregate, report).await;
        };

        let publish = self.dead_letter_publish(&failed.message, &reason, route.clone());
        let letter = DeadLetterFacts::of(&failed, key);
        let outcome = destination.publish(PublishMode::Window, publish).await;

        let ack = match &outcome {
            Outcome::Confirmed(proof) => failed.dead_lettered(proof).await,
            #[cfg(feature = "mutants")]
            _ if Safeguard::DeadLetterProof.is_disabled_by_test() => {
                mutants::acknowledge_unproven(failed).await
            }
            Outcome::Rejected { reason: why }
            | Outcome::Declined { reason: why, .. }
            | Outcome::Doubtful { reason: why, .. }
            | Outcome::Unroutable { text: why, .. } => {
                let destination_name = route.destination.as_str();
                failed.error = ProcessError::Handler(format!(
                    "{reason}; dead-letter destination {destination_name} rejected the message: {why}"
                ));
                return self.store_dead_letter(failed, key, aggregate, report).await;
            }
            Outcome::Failed(FailedAnswer { reason: why, .. }) | Outcome::Refused { reason: why, .. } => {
                self.report_news(&News::NotDead { key, why });
                return Err(failed);
            }
            Outcome::PartRefused { part, cause } => {
                self.report_news(&News::NotDead { key, why: &part.describe(cause) });
                return Err(failed);
            }
            Outcome::Unknown(why) => {
                self.report_news(&News::NotDead { key, why: &why.to_string() });
                return Err(failed);
            }
        };

        self.record_dead_letter(letter, ack.is_ok(), report).await;
        Ok(())
    }

    /// Stores a dead letter in the consumer's own database.
    pub(super) async fn store_dead_letter<R: Receipt>(
        &self,
        failed: Failed<R>,
        key: Option<&str>,
        aggregate: Option<&str>,
        report: &mut Report,
    ) -> Result<(), Failed<R>> {
        let letter =
            DeadLetterFacts { keeps_place: aggregate.is_some(), ..DeadLetterFacts::of(&failed, key) };
        // Such a row is no longer leased, so its receipt has nothing left to acknowledge.
        let keeps_row = letter.keeps_place && failed.refusals().is_some();
        match failed.record_dead(self.inbox.store(), &self.name, key, aggregate).await {
            Ok(ack) => {
                self.record_dead_letter(letter, ack.is_ok() || keeps_row, report).await;
                Ok(())
            }
            Err((failed, error)) => {
                self.report_news(&News::NotDead { key, why: &error.to_string() });
                Err(failed)
            }
        }
    }

    /// Reports and counts a stored dead letter, and forgets the failures of its delivery.
    async fn record_dead_letter(
        &self,
        letter: DeadLetterFacts<'_>,
        is_acknowledged: bool,
        report: &mut Report,
    ) {
        let DeadLetterFacts { message, key, reason, may_have_copy, keeps_place } = letter;
        self.surroundings.tell_about(message.id.as_deref(), &News::Dead { key, reason: &reason });
        if may_have_copy && keeps_place {
            self.withdraw_blocking(&message, key);
        } else if may_have_copy {
            self.remove_copy(&message, key).await;
        }
        self.attribution().forget_delivery(DeliveryIdentity::new(&message, key).hash);
        if let Some(key) = key {
            self.forget_attempts(&message, key);
        }
        report.totals.dead += u64::from(is_acknowledged);
        report.totals.receipts_lost += u64::from(!is_acknowledged);
    }

    /// Builds the dead letter: the original message, with headers that say where and why it failed.
    fn dead_letter_publish(&self, message: &Message, reason: &str, route: Route) -> Publish {
        const REASON_BYTES_MAX: usize = 1000;
        let cut = reason.floor_char_boundary(REASON_BYTES_MAX);

        let mut headers = message.headers.clone();
        if let Some(position) = message.position() {
            // The source of a dead-letter topic overwrites the record headers, so the position gets other names.
            headers.retain(|(name, _)| !is_record_header(name));
            headers.push(("consign-dead-partition".into(), position.partition.to_string()));
            headers.push(("consign-dead-offset".into(), position.offset.to_string()));
        }
        headers.push(("consign-dead-consumer".into(), self.name.clone()));
        headers.push(("consign-dead-source".into(), message.source.clone()));
        headers.push(("consign-dead-reason".into(), reason[..cut].into()));

        let id = message.id.clone().unwrap_or_else(|| self.surroundings.fresh_id());
        let event = Event {
            id: EventId::stored(id),
            // A destination uses the aggregate id as the record's key.
            aggregate: Aggregate { id: message.key().map(str::to_owned), ..Aggregate::default() },
            event_type: message.message_type.clone().unwrap_or_default(),
            business_key: None,
            payload: Some(message.body.clone()),
            headers,
            destination: None,
            route_key: None,
            created_at_micros: None,
        };

        let deadline = self.surroundings.now().plus(self.settings.publish_deadline);
        Publish { event: Arc::new(event), route, deadline, attempt: PublishAttempt::default() }
    }
}
