//! `consign purge --sent`: deletes the sent events and the results of HTTP calls that are older than their retention.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use consign::retention::unapplied::{Purgeable, UnappliedEvents};
use consign_config::parts::Store;
use consign_config::parts::store::connect::open_store_for_outboxes;
use consign_config::{Config, OutboxConfig};
use consign_core::finding::counted;
use consign_core::ports::StoreError;
use consign_operations::age;
use consign_operations::output::{self, Exit, Progress};
use consign_operations::reconcile::continuous::unapplied_events;
use consign_store::operators::local_time::LocalTimes;
use consign_store::outbox::maintenance::retention::{Expired, PurgePage, run_purge_step};
use consign_store::retention::Retention;
use consign_store::retention::{PurgeStep, SentPosition, StepSize};
use serde_json::json;

use super::DAY;
use crate::pace::BatchPace;

pub struct Purge {
    /// The value of `--older-than`.
    pub older_than: Option<Duration>,
    /// Maximum number of rows per batch.
    pub rows_max: u32,
    /// If false, rows are only counted.
    pub delete: bool,
    pub json: bool,
}

#[derive(Debug, Default)]
struct PurgeTotals {
    examined: u64,
    /// The examined rows that are older than the retention.
    old: u64,
    oldest: Option<String>,
    /// The formatted time of the oldest row, if the rows are only counted.
    oldest_printed: Option<String>,
    purged: u64,
    /// The results of HTTP calls that were purged, or that are old and have no event.
    results: u64,
    batches: u64,
    /// The duration of the slowest batch.
    slowest: Duration,
    /// False if a signal stopped the purge.
    finished: bool,
}

impl PurgeTotals {
    fn add(&mut self, kind: Expired, step: &PurgeStep) {
        match kind {
            Expired::Events => {
                self.examined += step.examined;
                self.old += step.old;
                // Timestamps of one database sort chronologically as text.
                self.oldest = self.oldest.take().into_iter().chain(step.oldest.clone()).min();
                self.purged += step.purged;
            }
            Expired::Results => self.results += step.old,
        }
        self.batches += u64::from(step.purged > 0);
        self.slowest = self.slowest.max(step.took);
    }

    /// Names a number of sent rows, together with the results.
    fn describe(&self, sent_rows: u64) -> String {
        let rows = counted(sent_rows, "sent row");
        let results = counted(self.results, "HTTP result");
        match (sent_rows, self.results) {
            (_, 0) => rows,
            (0, _) => results,
            _ => format!("{rows} and {results}"),
        }
    }
}

pub async fn run(config: &Config, purge: &Purge) -> anyhow::Result<Exit> {
    let ages = config.outboxes.iter().map(|outbox| Ok((outbox, sent_retention(config, outbox, purge)?)));
    let ages: Vec<(&OutboxConfig, Duration)> = match ages.collect::<Result<_, String>>() {
        Ok(ages) => ages,
        Err(refusal) => {
            output::print_error(refusal);
            return Ok(Exit::Usage);
        }
    };

    let store = open_store_for_outboxes(config).await?;
    let unapplied = unapplied_events(&Arc::new(config.clone()), &store.home);
    let pace = BatchPace::new(None)?;
    let mut totals = PurgeTotals { finished: true, ..PurgeTotals::default() };
    let mut has_failure = false;
    for (outbox, age) in &ages {
        let purging = async {
            let age = purgeable_age(&unapplied, outbox, *age).await?;
            purge_outbox(&store, outbox, age, purge, &pace, &mut totals).await
        };
        match Box::pin(purging).await {
            Ok(finished) => totals.finished = finished,
            Err(error) if ages.len() == 1 => return Err(error),
            Err(error) => {
                output::print_error(format_args!("outbox {:?}: {error:#}", outbox.name));
                has_failure = true;
            }
        }
        if !totals.finished {
            break;
        }
    }

    let exit = print_totals(&totals, &ages, purge)?;
    Ok(if has_failure { Exit::Failed } else { exit })
}

/// Returns the age from which the outbox's sent rows are purged.
fn sent_retention(config: &Config, outbox: &OutboxConfig, purge: &Purge) -> Result<Duration, String> {
    let age = purge.older_than.or(outbox.retention).ok_or_else(|| {
        format!(
            "no retention is configured for the sent events of outbox {:?}: set retention_days under its \
             [[outbox]], or give --older-than, such as 7d",
            outbox.name
        )
    })?;
    let horizon = config.inbox.replay_horizon;
    if age < horizon {
        return Err(format!(
            "events sent {} ago may still be replayed: replay_horizon_days is {}; give --older-than {}d or more, or lower \
             replay_horizon_days",
            age::shown(age),
            horizon.as_secs() / DAY,
            horizon.as_secs() / DAY
        ));
    }
    Ok(age)
}

/// Raises `age` to keep the events that consumers still wait for. Fails while events are lost or late.
async fn purgeable_age(
    unapplied: &UnappliedEvents,
    outbox: &OutboxConfig,
    age: Duration,
) -> anyhow::Result<Duration> {
    let purgeable = unapplied.purgeable(&outbox.name, age).await;
    match purgeable.context("cannot check whether the events were applied")? {
        Purgeable::OlderThan(age) => Ok(age),
        Purgeable::AfterConsumer(consumer) => bail!(
            "no sent event is purged, because {consumer:?} has not applied events that are lost or late, and their rows \
             may be the last copies: run `consign status`, and let the consumer catch up, or repair or accept the loss"
        ),
    }
}

/// Purges or counts the rows of one outbox. Returns `false` if a signal interrupted the work.
async fn purge_outbox(
    store: &Store,
    outbox: &OutboxConfig,
    age: Duration,
    purge: &Purge,
    pace: &BatchPace,
    totals: &mut PurgeTotals,
) -> anyhow::Result<bool> {
    let outbox = store.outbox(outbox)?;
    let before = outbox.before(age).await?;
    let mut size = StepSize::new(purge.rows_max);
    let mut progress = Progress::start();
    let mut kind = Expired::Events;
    let mut after: Option<SentPosition> = None;

    loop {
        let page =
            PurgePage { before: &before, after: after.as_ref(), rows: size.rows(), deletes: purge.delete };
        match run_purge_step(&outbox, kind, page).await {
            Ok(step) => {
                totals.add(kind, &step);
                if let Some(oldest) = &step.oldest
                    && !purge.delete
                    && step.oldest == totals.oldest
                {
                    totals.oldest_printed = Some(LocalTimes::print(outbox.database(), oldest).await);
                }
                size.learn(&step);
                match kind {
                    _ if step.more => after = step.last,
                    Expired::Events => {
                        kind = Expired::Results;
                        after = None;
                    }
                    Expired::Results => return Ok(true),
                }
            }
            // Retry with smaller batches. A locked row is an error only once the batch is a single row.
            Err(StoreError::Contended(_)) if size.rows() > 1 => size.shrink(),
            Err(error) => return Err(error.into()),
        }

        if pace.is_stopped() {
            return Ok(false);
        }
        progress.update(|| {
            format!("purged {} so far, examined {}", totals.describe(totals.purged), totals.examined)
        });
    }
}

fn print_totals(
    totals: &PurgeTotals,
    ages: &[(&OutboxConfig, Duration)],
    purge: &Purge,
) -> anyhow::Result<Exit> {
    let PurgeTotals { examined, old, oldest, oldest_printed, purged, results, batches, slowest, finished } =
        totals;
    if purge.json {
        let seconds = ages.iter().map(|(outbox, age)| (outbox.name.clone(), age.as_secs().into()));
        let seconds: serde_json::Map<_, serde_json::Value> = seconds.collect();
        output::print_json(&json!({
            "older_than_seconds": seconds, "would_purge": if purge.delete { 0 } else { *old }, "purged": purged,
            "would_purge_results": if purge.delete { 0 } else { *results },
            "purged_results": if purge.delete { *results } else { 0 },
            "examined": examined, "oldest_sent_at": oldest, "batches": batches,
            "slowest_batch_milliseconds": slowest.as_secs_f64() * 1000.0, "finished": finished,
        }))?;
    } else if purge.delete {
        output::print(format!(
            "purged {} in {}, the slowest in {} ms\n",
            totals.describe(*purged),
            counted(batches, "batch"),
            slowest.as_millis()
        ))?;
    } else {
        let oldest =
            oldest_printed.as_ref().map_or_else(String::new, |at| format!(", the oldest sent at {at}"));
        output::print(format!("{} would be purged{oldest}\n", totals.describe(*old)))?;
    }

    if !purge.delete && old + results > 0 {
        eprintln!("nothing was deleted: add --yes to delete these rows");
    }
    if *finished {
        return Ok(Exit::Fine);
    }
    eprintln!(
        "stopped after {}, between two batches; run the command again to continue",
        totals.describe(*purged)
    );
    Ok(Exit::Failed)
}
