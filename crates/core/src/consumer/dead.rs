//! Giving a delivery up: where its dead letter goes, and what becomes of one that nobody takes.

use std::sync::Arc;
use std::time::Duration;

use super::blame::{Fault, Suspect};
use super::refused::{HELD_FOR, Wait};
use super::worker::{HELD_TRIES, Report, Worker};
#[cfg(feature = "mutants")]
use super::wrong;
use super::{DeadLetters, News, Surroundings};
use crate::delivery::{Delivery, Message, Receipt};
use crate::event::{Aggregate, Event, EventId};
use crate::filter::RepeatFilter;
use crate::inbox::{Failed, ProcessError};
use crate::lease::Publish;
use crate::outcome::Outcome;
use crate::ports::{Destination, InboxStore, Lane, ParkReason, Parking, StoreError};
use crate::route::Route;
#[cfg(feature = "mutants")]
use crate::safeguard::{Safeguard, stands};

impl<S, D, F, E> Worker<S, D, F, E>
where
    S: InboxStore + Parking,
    D: Destination,
    F: RepeatFilter,
    E: Surroundings,
{
    /// Puts a delivery aside that gives no operation, once another one was applied: until then, all of them may be like that.
    /// It stays in hand until somebody has taken it: a broker counts what is handed back, and drops it in the end.
    pub async fn refuse<R: Receipt>(&self, delivery: Delivery<R>, reason: String) -> Report {
        let mut report = Report::default();
        let failed = self.counted(Failed::refused(delivery, reason), None);
        let Some(mut failed) = self.unread(failed, &mut report).await else {
            self.tell_of_pause();
            return report;
        };
        for tries in 1.. {
            let buried = if tries < HELD_TRIES {
                self.bury(failed, None, &mut report).await
            } else {
                // Its place for dead letters had time enough.
                self.record(failed, None, &mut report).await
            };
            let Err(back) = buried else { break };
            // What was parked is left to its lease, and comes again from there.
            if back.refusals().is_some() || !self.surroundings.pause(self.pause(tries)).await {
                self.hand_back(back, Duration::ZERO, &mut report).await;
                break;
            }
            failed = back;
        }
        report
    }

    /// Parks a delivery that gives no operation while nothing speaks against it alone. Gives it back when it is to be put aside.
    async fn unread<R: Receipt>(&self, mut failed: Failed<R>, report: &mut Report) -> Option<Failed<R>> {
        if failed.message.undecodable.is_some() {
            // Parked, what was wrong with it would be forgotten.
            return Some(failed);
        }
        let (reason, now) = (failed.error.to_string(), self.surroundings.now());
        let fault = {
            let mut blame = self.blame();
            let begun = blame.applied();
            blame.refused(Suspect::new(&failed.message, None), begun, &reason, now)
        };
        if fault == Fault::Own {
            return Some(failed);
        }
        self.blame().hold();
        let attempt = failed.message.delivery_count;
        self.surroundings
            .tell_about(failed.message.id.as_deref(), &News::Unread { reason: &reason, attempt });
        if failed.stays_with_broker() {
            self.hand_back(failed, HELD_FOR, report).await;
            return None;
        }
        let wait = Wait { reason: ParkReason::Held, attempts: attempt, delay: HELD_FOR, in_hand: true };
        for tries in 1.. {
            failed = match self.park(failed, None, wait, report).await {
                Ok(()) => return None,
                // It can wait nowhere.
                Err((failed, StoreError::Schema(_) | StoreError::Data(_))) => return Some(failed),
                Err((failed, _)) => failed,
            };
            if !self.surroundings.pause(self.pause(tries)).await {
                self.hand_back(failed, Duration::ZERO, report).await;
                return None;
            }
        }
        unreachable!("it is tried until it is parked")
    }

    /// Gives a delivery up: it is acknowledged only after its dead letter is durable. What its destination will never take
    /// is recorded in the consumer's own database.
    ///
    /// # Errors
    /// It could not be put aside for now.
    pub(super) async fn bury<R: Receipt>(
        &self,
        mut failed: Failed<R>,
        key: Option<&str>,
        report: &mut Report,
    ) -> Result<(), Failed<R>> {
        let (reason, suspect) = (failed.error.to_string(), Suspect::new(&failed.message, key).name);
        let DeadLetters::Destination(destination, route) = self.dead_letters.as_ref() else {
            return self.record(failed, key, report).await;
        };
        let publish = self.dead_letter(&failed.message, &reason, route.clone());
        let id = failed.message.id.clone();
        let outcome = destination.publish(Lane::Window, publish).await;
        let settled = match &outcome {
            Outcome::Confirmed(proof) => failed.dead_lettered(proof).await,
            #[cfg(feature = "mutants")]
            _ if !stands(Safeguard::DeadLetterProof) => wrong::acknowledge_unproven(failed).await,
            Outcome::Rejected { reason: why }
            | Outcome::Declined { reason: why, .. }
            | Outcome::Doubtful { reason: why, .. }
            | Outcome::Unroutable { text: why, .. } => {
                let place = route.destination.as_str();
                failed.error = ProcessError::Handler(format!("{reason}; {place} does not take it: {why}"));
                return self.record(failed, key, report).await;
            }
            Outcome::Refused { .. } | Outcome::Unknown(_) => {
                self.tell(&News::NotDead { key, why: &format!("{outcome:?}") });
                return Err(failed);
            }
        };
        self.surroundings.tell_about(id.as_deref(), &News::Dead { key, reason: &reason });
        self.buried(suspect, key, settled.is_ok(), report);
        Ok(())
    }

    /// Records a dead delivery in the consumer's own database.
    pub(super) async fn record<R: Receipt>(
        &self,
        failed: Failed<R>,
        key: Option<&str>,
        report: &mut Report,
    ) -> Result<(), Failed<R>> {
        let (reason, suspect) = (failed.error.to_string(), Suspect::new(&failed.message, key).name);
        let id = failed.message.id.clone();
        match failed.record_dead(self.inbox.store(), &self.name, key).await {
            Ok(settled) => {
                self.surroundings.tell_about(id.as_deref(), &News::Dead { key, reason: &reason });
                self.buried(suspect, key, settled.is_ok(), report);
                Ok(())
            }
            Err((failed, error)) => {
                self.tell(&News::NotDead { key, why: &error.to_string() });
                Err(failed)
            }
        }
    }

    fn buried(&self, suspect: u64, key: Option<&str>, settled: bool, report: &mut Report) {
        self.blame().forget(suspect);
        if let Some(key) = key {
            self.attempts().forget(key);
        }
        report.totals.dead += u64::from(settled);
        report.totals.receipts_lost += u64::from(!settled);
    }

    fn dead_letter(&self, message: &Message, reason: &str, route: Route) -> Publish {
        const REASON_BYTES_MAX: usize = 1000;
        let cut = reason.floor_char_boundary(REASON_BYTES_MAX);
        let mut headers = message.headers.clone();
        headers.push(("consign-dead-consumer".into(), self.name.clone()));
        headers.push(("consign-dead-source".into(), message.source.clone()));
        headers.push(("consign-dead-reason".into(), reason[..cut].into()));
        let id = message.id.clone().unwrap_or_else(|| self.surroundings.fresh_id());
        let event = Event {
            id: EventId::stored(id),
            aggregate: Aggregate::default(),
            event_type: message.message_type.clone().unwrap_or_default(),
            business_key: None,
            payload: Some(message.body.clone()),
            headers,
            destination: None,
            route_key: None,
            created_at_micros: None,
        };
        let deadline = self.surroundings.now().plus(self.settings.publish_deadline);
        Publish { event: Arc::new(event), route, deadline }
    }
}
