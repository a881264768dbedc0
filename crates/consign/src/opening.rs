//! Waits at startup for a database or broker that is not available yet.

use std::error::Error;
use std::fmt::Display;
use std::iter::successors;
use std::time::Duration;

use consign_core::ports::StoreError;
use tokio::time::{Instant, sleep};

use crate::shutdown::Shutdown;

/// Initial retry delay. It doubles after each failure.
const PAUSE: Duration = Duration::from_millis(250);
/// Maximum retry delay, and so the longest idle time after the database recovers.
const PAUSE_MAX: Duration = Duration::from_secs(4);
const LOG_EVERY: Duration = Duration::from_mins(1);

/// Retries `open` with backoff until it succeeds, since a database or broker often starts later than its
/// clients. `what` names it in the log. An attempt is never cancelled, because it may be changing the schema.
///
/// Returns `None` if `stop` is requested first, or the first error for which `is_unavailable` returns false.
pub async fn retry_while_unavailable<T, E, F>(
    what: &str,
    mut stop: Shutdown,
    is_unavailable: impl Fn(&E) -> bool,
    mut open: impl FnMut() -> F,
) -> Result<Option<T>, E>
where
    E: Display,
    F: Future<Output = Result<T, E>>,
{
    let mut pause = PAUSE;
    let mut last_logged: Option<Instant> = None;

    loop {
        let error = match open().await {
            Ok(opened) => {
                if last_logged.is_some() {
                    tracing::info!("the {what} is available");
                }
                return Ok(Some(opened));
            }
            Err(error) if is_unavailable(&error) => error,
            Err(error) => return Err(error),
        };

        if last_logged.is_none_or(|last_logged| last_logged.elapsed() >= LOG_EVERY) {
            last_logged = Some(Instant::now());
            tracing::warn!(
                error = format!("{error:#}"),
                "waiting for the {what} to become available before starting"
            );
        }

        tokio::select! {
            () = sleep(pause) => {}
            () = stop.requested() => return Ok(None),
        }
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// Returns true if the error or one of its sources is transient: the database is unavailable or locked.
pub fn is_unavailable(error: &(dyn Error + 'static)) -> bool {
    let mut causes = successors(Some(error), |&error| error.source());
    let cause = causes.find_map(|cause| cause.downcast_ref());
    matches!(cause, Some(StoreError::Unavailable(_) | StoreError::Contended(_)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shutdown::shutdown;

    /// Returns an `open` function that fails with `error` until call number `times`.
    fn failing(
        mut times: u32,
        error: StoreError,
    ) -> impl FnMut() -> std::future::Ready<Result<u32, StoreError>> {
        let mut tries = 0;
        move || {
            tries += 1;
            times = times.saturating_sub(1);
            std::future::ready(if times > 0 { Err(error.clone()) } else { Ok(tries) })
        }
    }

    fn is_transient(error: &StoreError) -> bool {
        is_unavailable(error)
    }

    #[tokio::test(start_paused = true)]
    async fn an_unavailable_store_is_retried_until_it_opens() {
        let (_trigger, stop) = shutdown();

        let opened = retry_while_unavailable(
            "store",
            stop,
            is_transient,
            failing(30, StoreError::Unavailable("refused".into())),
        )
        .await;

        assert_eq!(opened, Ok(Some(30)));
    }

    #[tokio::test]
    async fn a_permanent_error_ends_the_waiting() {
        let (_trigger, stop) = shutdown();
        let error = StoreError::Schema("there is no table outbox_event".into());

        let opened = retry_while_unavailable("store", stop, is_transient, failing(30, error.clone())).await;

        assert_eq!(opened, Err(error));
    }

    #[tokio::test(start_paused = true)]
    async fn a_drain_ends_the_waiting() {
        let (trigger, stop) = shutdown();
        let waiting = tokio::spawn(retry_while_unavailable(
            "store",
            stop,
            is_transient,
            failing(u32::MAX, StoreError::Contended("held".into())),
        ));
        sleep(LOG_EVERY).await;
        assert!(!waiting.is_finished());

        trigger.request();

        assert_eq!(waiting.await.expect("the task does not panic"), Ok(None));
    }
}
