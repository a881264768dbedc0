//! The timeout and the retries of a *lookup*: one request with which consign inspects a database or administers a
//! broker. Publishing, consuming, writing to a database and migrating have their own limits.
//!
//! The timeout belongs to the process, and not to a config, because it depends on where the operator is. `init` has no
//! config, and `trace` reads those of several services.

use std::sync::OnceLock;
use std::time::Duration;

use tokio::time::{Instant, sleep};

pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// The advice in an error about a lookup that timed out.
pub const ADVICE: &str = "if the server is only slow, raise --lookup-timeout";

const TRIES_MAX: u32 = 3;
const RETRY_DELAY: Duration = Duration::from_millis(200);

static SETTINGS: OnceLock<(Process, Duration)> = OnceLock::new();

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Process {
    /// An operator's command, which can wait for a slow server.
    Command,
    /// A relay, a consumer, the dashboard or an application, which must notice an outage quickly.
    Service,
}

/// Sets the timeout of this process. Only the first call has an effect.
pub fn configure(process: Process, timeout: Duration) {
    let _ = SETTINGS.set((process, timeout));
}

/// Returns the time that one lookup may take, including its retries.
pub fn timeout() -> Duration {
    SETTINGS.get().map_or(DEFAULT_TIMEOUT, |(_, timeout)| *timeout)
}

/// Returns [`timeout`] in an operator's command. Returns `None` in a service, where the caller uses a shorter limit
/// of its own.
pub fn command_timeout() -> Option<Duration> {
    SETTINGS.get().filter(|(process, _)| *process == Process::Command).map(|(_, timeout)| *timeout)
}

/// Returns the timeout for a lookup of a trace. A dashboard page must show a partial trace before its own request times
/// out, even if several lookups get no answer.
pub fn trace_timeout() -> Duration {
    command_timeout().unwrap_or_else(|| timeout() / 5)
}

/// The tries of one request that is safe to repeat. Together, they end within [`timeout`].
#[derive(Debug)]
pub struct Tries {
    deadline: Instant,
    try_number: u32,
}

impl Tries {
    pub fn start() -> Self {
        Self { deadline: Instant::now() + timeout(), try_number: 1 }
    }

    pub fn remaining(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Returns a limit for the current try that leaves time for another connection: a sixth of the timeout, then a
    /// third, and then the rest.
    pub fn limit(&self) -> Duration {
        if self.try_number == TRIES_MAX {
            return self.remaining();
        }
        self.remaining().min(timeout() * self.try_number / 6)
    }

    /// Pauses before the next try. Returns false if no try or no time is left.
    pub async fn retry(&mut self) -> bool {
        if self.try_number == TRIES_MAX || self.remaining() <= RETRY_DELAY {
            return false;
        }
        self.try_number += 1;
        sleep(RETRY_DELAY).await;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of tries and their total time, if each fails after `duration`.
    async fn exhaust(duration: fn(&Tries) -> Duration) -> (u32, Duration) {
        let started = Instant::now();
        let mut tries = Tries::start();
        sleep(duration(&tries)).await;
        while tries.retry().await {
            sleep(duration(&tries)).await;
        }
        (tries.try_number, started.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_server_costs_one_timeout() {
        assert_eq!(exhaust(Tries::limit).await, (3, DEFAULT_TIMEOUT));
        assert_eq!(exhaust(Tries::remaining).await, (1, DEFAULT_TIMEOUT));
    }

    #[tokio::test(start_paused = true)]
    async fn immediate_failures_do_not_wait_for_the_timeout() {
        assert_eq!(exhaust(|_| Duration::ZERO).await, (3, 2 * RETRY_DELAY));
    }
}
