//! Hands an outbox over to a relay that is connected to more brokers.
//!
//! A leader that has lost one broker would block that broker's events, although another relay could publish them.
//! As in `handover.rs`, relays therefore exchange expiring *entries* through the database:
//!
//! 1. A relay that has lost a broker writes a *request*, which lists the brokers that it reaches and those that it lacks.
//! 2. Another relay answers with an *offer* if, for a whole lease, it has reached all of the first list and some of the second.
//! 3. The first relay stands by while that offer is renewed.
//!
//! An offer always comes from a relay that reaches more, so some relay never stands by. HTTP destinations do not count,
//! because they have no connection that would show their state. A relay that reaches no destination at all needs no
//! offer: its caller releases its leases.

use std::time::Duration;

use crate::relay::Relay;
use crate::route::DestinationName;
use crate::systemic::{SystemicFailure, SystemicFailureNote};
use crate::time::{Monotonic, RandomSource};

use super::handover::{EXCHANGE_EVERY, OFFER_LIFE, entry, live};

const REQUEST: &str = "reaches: ";
const OFFER: &str = "reaches more than: ";
/// Separates the two lists of a request. Spaces separate their names.
const LACKS: &str = "; lacks: ";
const REQUEST_LIFE: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(crate) struct RelayReach {
    /// The length of the relay's leader lease or partition leases. A competing relay has none, and blocks no other.
    lease: Option<Duration>,
    /// The requests of all relays as of the last exchange, each with the time that it had left.
    requests: Vec<(String, Duration)>,
}

/// Makes a relay whose leases have this length take part in the handover.
pub fn yield_to_wider_reach<D>(relay: &mut Relay<D>, lease: Duration) {
    relay.reach.lease = Some(lease);
}

impl<D: RandomSource> Relay<D> {
    /// Returns the entries to write: this relay's offers, and its request unless over half of its lifetime is left.
    pub(crate) fn reach_entries(&self, now: Monotonic) -> Vec<SystemicFailureNote> {
        let requests = &self.reach.requests;
        let is_fresh =
            |own: &String| requests.iter().any(|(request, left)| request == own && *left > REQUEST_LIFE / 2);
        let request =
            self.own_request().filter(|own| !is_fresh(own)).map(|own| entry(REQUEST, &own, REQUEST_LIFE));
        let answered = requests.iter().filter(|(request, _)| self.reaches_more(now, request));
        answered.map(|(request, _)| entry(OFFER, request, OFFER_LIFE)).chain(request).collect()
    }

    /// Reads the entries of all relays, and stands by if there is an offer for this relay's request.
    pub(crate) fn compare_reach(&mut self, now: Monotonic, entries: &[SystemicFailure]) {
        let Some(lease) = self.reach.lease else { return };
        // Entries are stored as systemic failures, whose field `paused` holds the remaining lifetime.
        let time_left = |entry: &SystemicFailure| entry.paused.unwrap_or_default();
        let requests = live(entries, REQUEST, REQUEST_LIFE);
        self.reach.requests =
            requests.map(|(request, entry)| (request.to_owned(), time_left(entry))).collect();
        if !self.reach.requests.is_empty() {
            self.handover.exchange_by(now.plus(EXCHANGE_EVERY));
        }
        let own = self.own_request();
        let offer = live(entries, OFFER, OFFER_LIFE).find(|(request, _)| own.as_deref() == Some(request));
        // A short disconnection is not worth a handover, so the broker must have been lost for a whole lease.
        let lost = self.brokers().find(|(_, broker)| {
            broker.circuit.is_unavailable() && now.since(broker.readiness_changed_at) >= lease
        });
        let lacking = lost.map(|(name, _)| format!("connection to destination {name}"));
        if let Some((lacking, (_, offer))) = lacking.zip(offer) {
            self.handover.stand_by(lacking, now.plus(time_left(offer)));
        }
    }

    /// Returns a text such as `kafka; lacks: rabbit`, if this relay has lost a broker and still reaches some
    /// destination. An offer repeats the text of the request that it answers.
    fn own_request(&self) -> Option<String> {
        self.reach.lease?;
        let names = |is_lacking: bool| -> Vec<&str> {
            let brokers = self.brokers().filter(|(_, broker)| broker.circuit.is_unavailable() == is_lacking);
            brokers.map(|(name, _)| name.as_str()).collect()
        };
        let reached = names(false);
        let lacking = names(true);
        let reaches_any = self.destinations.values().any(|destination| !destination.circuit.is_unavailable());
        (reaches_any && !lacking.is_empty())
            .then(|| format!("{}{LACKS}{}", reached.join(" "), lacking.join(" ")))
    }

    /// Returns whether this relay can take over from the author of the request.
    fn reaches_more(&self, now: Monotonic, request: &str) -> bool {
        let Some((lease, (reached, lacking))) = self.reach.lease.zip(request.split_once(LACKS)) else {
            return false;
        };
        let reaches = |name: &str| {
            self.destinations.get(&DestinationName::new(name)).is_some_and(|broker| {
                !broker.circuit.is_unavailable() && now.since(broker.readiness_changed_at) >= lease
            })
        };
        let can_publish = !self.claimer.backoff.is_failing()
            && !self.settler.backoff.is_failing()
            && self.handover.standby().is_none();
        can_publish && reached.split_whitespace().all(reaches) && lacking.split_whitespace().any(reaches)
    }
}
