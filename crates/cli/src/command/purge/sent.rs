//! `consign purge --sent`: deletes sent events that are older than their retention.

use std::time::Duration;

use consign_config::internal::open_store_for_outboxes;
use consign_config::parts::Store;
use consign_config::{Config, OutboxConfig};
use consign_core::finding::counted;
use consign_core::ports::StoreError;
use consign_operations::age;
use consign_operations::output::{self, Exit, Progress};
use consign_store::internal::LocalTimes;
use consign_store::retention::Retention;
use consign_store::retention::{PurgeStep, SentPosition, StepSize};
use serde_json::json;

use super::DAY;
use crate::pace::Pace;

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
struct Totals {
    examined: u64,
    /// The examined rows that are older than the retention.
    old: u64,
    oldest: Option<String>,
    /// The formatted time of the oldest row, if the rows are only counted.
    oldest_printed: Option<String>,
    purged: u64,
    batches: u64,
    /// The duration of the slowest batch.
    slowest: Duration,
    /// False if a signal stopped the purge.
    finished: bool,
}

impl Totals {
    fn add(&mut self, step: &PurgeStep) {
        self.examined += step.examined;
        self.old += step.old;
        // Timestamps of one database sort chronologically as text.
        self.oldest = self.oldest.take().into_iter().chain(step.oldest.clone()).min();
        self.purged += step.purged;
        self.batches += u64::from(step.purged > 0);
        self.slowest = self.slowest.max(step.took);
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
    let pace = Pace::new(None)?;
    let mut totals = Totals { finished: true, ..Totals::default() };
    let mut has_failure = false;
    for (outbox, age) in &ages {
        match purge_outbox(&store, outbox, *age, purge, &pace, &mut totals).await {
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

/// Purges or counts the rows of one outbox. Returns `false` if a signal interrupted the work.
async fn purge_outbox(
    store: &Store,
    outbox: &OutboxConfig,
    age: Duration,
    purge: &Purge,
    pace: &Pace,
    totals: &mut Totals,
) -> anyhow::Result<bool> {
    let outbox = store.outbox(outbox)?;
    let before = outbox.before(age).await?;
    let mut size = StepSize::new(purge.rows_max);
    let mut progress = Progress::start();
    let mut after: Option<SentPosition> = None;
    loop {
        let step = if purge.delete {
            outbox.purge_sent(&before, after.as_ref(), size.rows()).await
        } else {
            outbox.look_at_sent(&before, after.as_ref(), size.rows()).await
        };
        match step {
            Ok(step) => {
                totals.add(&step);
                if let Some(oldest) = &step.oldest
                    && !purge.delete
                    && step.oldest == totals.oldest
                {
                    totals.oldest_printed = Some(LocalTimes::print(outbox.database(), oldest).await);
                }
                size.learn(&step);
                if !step.more {
                    return Ok(true);
                }
                after = step.last;
            }
            // Retry with smaller batches. A locked row is an error only once the batch is a single row.
            Err(StoreError::Contended(_)) if size.rows() > 1 => size.shrink(),
            Err(error) => return Err(error.into()),
        }
        if pace.is_stopped() {
            return Ok(false);
        }
        progress.update(|| {
            format!("purged {} so far, examined {}", counted(totals.purged, "sent row"), totals.examined)
        });
    }
}

fn print_totals(totals: &Totals, ages: &[(&OutboxConfig, Duration)], purge: &Purge) -> anyhow::Result<Exit> {
    let Totals { examined, old, oldest, oldest_printed, purged, batches, slowest, finished } = totals;
    if purge.json {
        let seconds = ages.iter().map(|(outbox, age)| (outbox.name.clone(), age.as_secs().into()));
        let seconds: serde_json::Map<_, serde_json::Value> = seconds.collect();
        output::print_json(&json!({
            "older_than_seconds": seconds, "would_purge": if purge.delete { 0 } else { *old }, "purged": purged,
            "examined": examined, "oldest_sent_at": oldest, "batches": batches,
            "slowest_batch_milliseconds": slowest.as_secs_f64() * 1000.0, "finished": finished,
        }))?;
    } else if purge.delete {
        output::print(format!(
            "purged {} in {}, the slowest in {} ms\n",
            counted(purged, "sent row"),
            counted(batches, "batch"),
            slowest.as_millis()
        ))?;
    } else {
        let oldest =
            oldest_printed.as_ref().map_or_else(String::new, |at| format!(", the oldest sent at {at}"));
        output::print(format!("{} would be purged{oldest}\n", counted(old, "sent row")))?;
    }
    if !purge.delete && *old > 0 {
        eprintln!("nothing was deleted: add --yes to delete these rows");
    }
    if *finished {
        return Ok(Exit::Fine);
    }
    eprintln!(
        "stopped after {}, between two batches; run the command again to continue",
        counted(purged, "sent row")
    );
    Ok(Exit::Failed)
}
