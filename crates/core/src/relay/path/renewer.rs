//! Renews the leases of the rows that wait for a slow HTTP call, so that a lease need not cover the call's timeout.
//!
//! Those are the rows of running calls, the later events of their aggregates, and a suspected poison message that waits to
//! run alone. If a lease ends nevertheless, the call goes on. Its result is then fenced, and its in-doubt record decides
//! whether another relay may repeat it.

use std::sync::Arc;
use std::time::Duration;

use crate::event::EventId;
use crate::fencing::{Lease, LeaseState};
use crate::lease::Renewal;
use crate::ports::StoreError;
use crate::relay::{Command, Relay, RelayPhase, Report};
use crate::safeguard::Safeguard;
use crate::time::{Monotonic, RandomSource};

/// The relay looks for leases to renew this often per lease, and renews those that are older than that interval.
const CHECKS_PER_LEASE: u32 = 4;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Renewer {
    due: Monotonic,
    is_running: bool,
}

impl<D: RandomSource> Relay<D> {
    /// Returns when to look for leases to renew, if any call is running.
    pub(crate) fn renewal_timer(&self) -> Option<Monotonic> {
        let has_calls =
            self.destinations.values().any(|it| !it.policy.is_broker() && !it.in_flight.is_empty());
        let is_working = matches!(self.phase, RelayPhase::Running | RelayPhase::Draining { .. });
        (has_calls && is_working && !self.renewer.is_running).then_some(self.renewer.due)
    }

    fn renewable_leases(&mut self) -> impl Iterator<Item = (&EventId, &mut Lease)> {
        let http = self.destinations.values_mut().filter(|destination| !destination.policy.is_broker());
        let calls = http.flat_map(|destination| destination.in_flight.values_mut());
        let claims = self.chains.followers_mut().chain(self.suspect.waiting.as_mut().map(|(claim, _)| claim));
        calls
            .map(|call| (&call.pending.event.id, &mut call.pending.lease))
            .chain(claims.map(|claim| (&claim.event.id, &mut claim.lease)))
    }

    pub(crate) fn renew(&mut self, now: Monotonic) {
        if self.renewal_timer().is_none_or(|due| now < due) {
            return;
        }
        let length = self.settings.lease;
        let interval = length / CHECKS_PER_LEASE;
        self.renewer.due = now.plus(interval);

        let old = self.renewable_leases().filter(|(_, lease)| {
            lease.state != LeaseState::Lost && lease.ends.since(now) + interval <= length
        });
        let mut rows: Vec<_> = old.map(|(id, lease)| (id.clone(), Arc::clone(&lease.token))).collect();
        if rows.is_empty() || Safeguard::Renewal.is_disabled_by_test() {
            return;
        }
        rows.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        self.renewer.is_running = true;
        self.commands.push_back(Command::Renew(Renewal { rows, length, asked_at: now }));
    }

    /// Takes the store's answer for each row: whether it still had the lease.
    pub(crate) fn handle_renewed(&mut self, renewal: &Renewal, answers: &[bool]) {
        self.renewer.is_running = false;
        let mut lost = Vec::new();
        for (id, lease) in self.renewable_leases() {
            let first = renewal.rows.partition_point(|(listed, _)| listed < id);
            let mut same =
                renewal.rows.iter().zip(answers).skip(first).take_while(|((listed, _), _)| listed == id);
            match same.find(|((_, token), _)| *token == lease.token) {
                Some((_, true)) => {
                    lease.state = LeaseState::Renewed;
                    lease.ends = renewal.ends();
                }
                Some((_, false)) => {
                    lease.state = LeaseState::Lost;
                    lease.ends = Monotonic::default();
                    lost.push(id.clone());
                }
                None => {}
            }
        }
        lost.sort_unstable();
        for id in lost {
            self.report(Report::LeaseLost(id));
        }
    }

    pub(crate) fn renewal_failed(&mut self, now: Monotonic, error: StoreError) {
        self.renewer.is_running = false;
        self.renewer.due = self.renewer.due.min(now.plus(RETRY_INTERVAL));
        self.report(Report::Store("renew", error));
    }
}
