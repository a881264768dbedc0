//! Schedules sweeps, which recover rows whose lease expired under any relay.

use std::time::Duration;

use crate::ports::StoreError;
use crate::relay::failures::backoff::Backoff;
use crate::relay::{Command, Relay, RelayPhase, Report};
use crate::safeguard::Safeguard;
use crate::settle::{SweepRequest, Swept};
use crate::time::{Monotonic, RandomSource};

/// The running sweep, and the time of the next one.
#[derive(Debug)]
pub(crate) struct Sweeper {
    pub(crate) is_running: bool,
    pub(crate) due: Monotonic,
    backoff: Backoff,
}

impl Sweeper {
    pub(crate) fn new(now: Monotonic) -> Self {
        Self { is_running: false, due: now, backoff: Backoff::default() }
    }
}

impl<D: RandomSource> Relay<D> {
    pub(crate) fn sweep(&mut self, now: Monotonic) {
        if self.phase != RelayPhase::Running || self.sweeper.is_running || now < self.sweeper.due {
            return;
        }
        self.sweeper.is_running = true;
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
        self.sweeper.is_running = false;
        self.sweeper.backoff.record_success();
        let rows = swept.returned + swept.dead;
        self.totals.swept += u64::from(rows);
        let full = rows >= self.settings.sweep_rows;
        self.sweeper.due = if full { now } else { now.plus(self.settings.sweep_every) };
        // These rows have already waited for a whole lease, and in ordered mode they block other rows.
        if swept.returned > 0 && self.settings.sweep_delay.is_zero() {
            self.wake(now);
        }
    }

    pub(crate) fn sweep_failed(&mut self, now: Monotonic, error: StoreError) {
        self.sweeper.is_running = false;
        let pause = self.sweeper.backoff.record_failure(&error, &mut self.draw);
        self.sweeper.due = now.plus(pause.max(self.settings.sweep_every));
        self.report(Report::Store("sweep", error));
    }
}
