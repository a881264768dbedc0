//! Keeps a new relay unready while all of its brokers refuse its login, so that a rollout with wrong credentials stops.
//!
//! The check logs in by itself, because some publishers do so only for an event, and a relay that is idle or stands by
//! has none. The first accepted login ends the check for good. All outboxes share the brokers, so the result belongs to
//! the process.

use std::sync::Arc;
use std::time::Duration;

use consign_broker::admin::LoginAnswer;
use consign_config::{At, Config};
use consign_core::route::DestinationName;
use consign_operations::readiness::LOGIN_PART;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::Dashboard;

// The reasons that the check can give in the readiness report.
const PENDING: &str = "waiting for the first answer";
const REFUSED: &str =
    "refused since this process started; correct the credentials (`consign topology check` shows the error)";
/// A rollout continues after one successful probe, so the process is unready until its brokers answer. A broker that is
/// silent for this long counts as unreachable.
const FIRST_ANSWER_WITHIN: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// What is known of a broker that has accepted no login.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LoginState {
    Pending,
    Unreachable,
    /// A later outage does not change this state, because it corrects no password.
    Refused,
}

/// Starts the check. Call it before the process reports that it has started.
pub fn check_logins(dashboard: &Arc<Dashboard>, tasks: &mut JoinSet<()>) {
    let brokers = list_brokers(&dashboard.config);
    if brokers.is_empty() {
        return;
    }
    dashboard.health.report(LOGIN_PART, Some(PENDING));
    let dashboard = Arc::clone(dashboard);
    tasks.spawn(async move {
        let log_in = |index: usize| {
            let (config, name) = (&*dashboard.config, &brokers[index]);
            config.destinations[name].try_login(At { config, name })
        };
        report_until_accepted(brokers.len(), log_in, |problem| dashboard.health.report(LOGIN_PART, problem))
            .await;
    });
}

/// Returns the destinations, except HTTP providers and the brokers that only consumers use.
fn list_brokers(config: &Config) -> Vec<DestinationName> {
    let is_broker_of_relay = |name: &&DestinationName| {
        let is_provider = config.providers().any(|(provider, _)| provider == *name);
        let is_source = config.own_consumers().any(|it| it.source == **name);
        !is_provider && (!is_source || config.routes.leads_to(name))
    };
    config.destinations.keys().filter(is_broker_of_relay).cloned().collect()
}

/// Retries the login at each broker, numbered from 0 to `brokers - 1`, until one accepts it. Meanwhile, `report`
/// gets the readiness problem of the first case that applies:
///
/// 1. A broker is unreachable: none.
/// 2. A broker has not answered yet: `PENDING`.
/// 3. All brokers have refused: `REFUSED`.
async fn report_until_accepted<F: Future<Output = anyhow::Result<LoginAnswer>>>(
    brokers: usize,
    log_in: impl Fn(usize) -> F,
    report: impl Fn(Option<&'static str>),
) {
    let log_in = &log_in;
    let attempt = |index: usize, delay: Duration| async move {
        sleep(delay).await;
        (index, log_in(index).await)
    };
    let mut attempts: FuturesUnordered<_> =
        (0..brokers).map(|index| attempt(index, Duration::ZERO)).collect();
    let mut states = vec![LoginState::Pending; brokers];
    let deadline = Instant::now() + FIRST_ANSWER_WITHIN;

    loop {
        // An unreachable broker may yet accept the login, so it clears the problem: an outage must not stop a
        // rollout.
        let is_pending = states.contains(&LoginState::Pending);
        let problem = if is_pending { PENDING } else { REFUSED };
        report((!states.contains(&LoginState::Unreachable)).then_some(problem));

        tokio::select! {
            Some((index, answer)) = attempts.next() => {
                match answer {
                    Ok(LoginAnswer::Accepted) => break,
                    Ok(LoginAnswer::Refused) => states[index] = LoginState::Refused,
                    Err(_) if states[index] == LoginState::Refused => {}
                    Err(_) => states[index] = LoginState::Unreachable,
                }
                attempts.push(attempt(index, RETRY_DELAY));
            }
            () = sleep_until(deadline), if is_pending => {
                for state in states.iter_mut().filter(|state| **state == LoginState::Pending) {
                    *state = LoginState::Unreachable;
                }
            }
        }
    }
    report(None);
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use tokio::time::timeout;

    use super::*;

    /// Returns each change of the readiness. A script has a letter for each login: the broker `a`ccepts it, `r`efuses
    /// it or is `d`own. After its script, a broker is silent.
    async fn changes(scripts: &[&str]) -> Vec<Option<&'static str>> {
        let letters = RefCell::new(scripts.iter().map(|script| script.chars()).collect::<Vec<_>>());
        let log_in = |index: usize| {
            let letter = letters.borrow_mut()[index].next();
            async move {
                match letter {
                    Some('a') => Ok(LoginAnswer::Accepted),
                    Some('r') => Ok(LoginAnswer::Refused),
                    Some(_) => Err(anyhow::anyhow!("connection refused")),
                    None => std::future::pending().await,
                }
            }
        };
        let reports = RefCell::new(Vec::new());
        let check =
            report_until_accepted(scripts.len(), log_in, |problem| reports.borrow_mut().push(problem));
        let _ = timeout(Duration::from_mins(1), check).await;
        let mut reports = reports.take();
        reports.dedup();
        reports
    }

    #[tokio::test(start_paused = true)]
    async fn a_relay_is_never_ready_while_all_brokers_have_only_refused_it() {
        for scripts in [&["rr"][..], &["rd"], &["r", "r"]] {
            assert_eq!(changes(scripts).await, [Some(PENDING), Some(REFUSED)], "{scripts:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_broker_that_has_accepted_or_is_unreachable_makes_the_relay_ready() {
        for scripts in [&["ar"][..], &["dd"], &[""], &["r", "a"], &["r", "d"], &["r", ""]] {
            assert_eq!(changes(scripts).await, [Some(PENDING), None], "{scripts:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_after_an_outage_counts_until_a_login_is_accepted() {
        assert_eq!(changes(&["drar"]).await, [Some(PENDING), None, Some(REFUSED), None]);
    }
}
