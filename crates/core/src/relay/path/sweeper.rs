//! Schedules sweeps, which recover rows whose lease expired under any relay.

use std::time::Duration;

use crate::ports::StoreError;
use crate::relay::{Command, Relay, RelayPhase, Report};
use crate::safeguard::Safeguard;
use crate::settle::{SweepRequest, Swept};
use crate::time::{Monotonic, RandomSource};

impl<D: RandomSource> Relay<D> {
    pub(crate) fn sweep(&mut self, now: Monotonic) {
        if self.phase != RelayPhase::Running || self.sweeping || now < self.sweep_due {
            return;
        }
        self.sweeping = true;
        // A sweep does not know each row's route, so it uses the most lenient of all retry policies.
        let (attempts_max, min_age_before_dead) = if Safeguard::SweepCap.is_disabled_by_test() {
            (1, Duration::ZERO)
        } else {
            self.routes.most_lenient_limits(&self.settings.retry)
        };
        self.commands.push_back(Command::Sweep(SweepRequest {
            limit: self.settings.sweep_rows,
            delay: self.settings.sweep_delay,
            attempts_max,
            min_age_before_dead,
        }));
    }

    pub(crate) fn handle_swept(&mut self, now: Monotonic, swept: Swept) {
        self.sweeping = false;
        self.sweep_backoff.record_success();
        let rows = swept.returned + swept.dead;
        self.totals.swept += u64::from(rows);
        let full = rows >= self.settings.sweep_rows;
        self.sweep_due = if full { now } else { now.plus(self.settings.sweep_every) };
        // These rows have already waited for a whole lease, and in ordered mode they block other rows.
        if swept.returned > 0 && self.settings.sweep_delay.is_zero() {
            self.wake(now);
        }
    }

    pub(crate) fn sweep_failed(&mut self, now: Monotonic, error: StoreError) {
        self.sweeping = false;
        let pause = self.sweep_backoff.record_failure(&error, &mut self.draw);
        self.sweep_due = now.plus(pause.max(self.settings.sweep_every));
        self.report(Report::Store("sweep", error));
    }
}
