//! `consign purge`: deletes old markers (here), sent events (`sent`) and idempotent API records (`answers`).
//!
//! A marker is a consumer's deduplication record. It must outlive the *horizon*, the longest time after which a
//! duplicate of its event can still arrive, so the command rejects a shorter retention.

use std::ops::ControlFlow;
use std::time::Duration;

use consign::retention::markers::MarkerPurge;
use consign::shutdown::shutdown;
use consign_config::{Config, ConfigArguments, parts};
use consign_core::finding::counted;
use consign_core::problem::{Problem, ProblemKind};
use consign_operations::age;
use consign_operations::output::{self, Exit, Progress};
use consign_store::operators::local_time::LocalTimes;
use consign_store::record::{PurgeMarkers, PurgePlan, PurgeReport};
use futures_util::FutureExt;
use serde_json::json;

use crate::signals;

mod answers;
mod sent;

const DAY: u64 = 86_400;
/// Outlasts the interval of a weekly purge.
const GROWTH_SHOWN: Duration = Duration::from_hours(8 * 24);

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign purge --markers\n  consign purge --markers --yes\n  consign purge --markers \
     --older-than 90d --batch 500 --yes --json\n  consign purge --sent --older-than 7d --dry-run\n  consign \
     purge --sent --older-than 7d --yes\n\nWithout --yes, the command only prints the number of matching \
     rows and the oldest timestamp. Ctrl-C stops after the current batch.\n\n--sent adapts its batch size \
     to hold locks for about 50 ms. An age below replay_horizon_days is rejected with exit code \
     2. While the verification shows lost or late events, the command deletes nothing from their outbox, and exits with \
     1.\n\n--markers deletes the deduplication records of the config's own consumers, which keep a late \
     duplicate from being applied again. \
     An age below the configured horizon (publishing, consuming and replay together) is rejected with exit \
     code 2. After the purge, a message whose event is older than the cut-off is not applied, and appears \
     in `consign dead list`. An external consumer has no such protection, and applies the message again."
)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command line")]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// Purge markers, the deduplication records of applied messages.
    #[arg(long, conflicts_with = "sent")]
    markers: bool,
    /// Purge sent events from the outboxes.
    #[arg(long)]
    sent: bool,
    /// Purge the stored responses and markers of an idempotent API, using the ages in [api].
    #[arg(long, conflicts_with_all = ["sent", "markers", "older_than"])]
    answers: bool,
    /// Only rows applied or sent longer ago than this, such as 30d [default: retention_days of [inbox] or
    /// [[outbox]]].
    #[arg(long, value_name = "AGE", value_parser = age::parse)]
    older_than: Option<Duration>,
    /// Maximum number of rows per transaction.
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    batch: u32,
    /// Delete the rows. Without this flag, the command only counts them.
    #[arg(long)]
    yes: bool,
    /// Only count the rows, which is also the default without --yes.
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    if arguments.answers {
        return answers::run(&config, &arguments).await;
    }
    if arguments.sent {
        let purge = sent::Purge {
            older_than: arguments.older_than,
            rows_max: arguments.batch,
            delete: arguments.yes && !arguments.dry_run,
            json: arguments.json,
        };
        return sent::run(&config, &purge).await;
    }

    let retention = match marker_retention(&config, &arguments) {
        Ok(retention) => retention,
        Err(refusal) => {
            output::print_error(refusal);
            return Ok(Exit::Usage);
        }
    };
    for consumer in config.consumers.iter().filter(|consumer| consumer.is_external()) {
        eprintln!(
            "warning: consign cannot hold back old messages for the external consumer {:?}: after the purge, your \
             service applies a message again if it first applied it more than {} ago; never replay such events, \
             and empty the queue's dead letters first",
            consumer.consumer.name(),
            age::shown(retention)
        );
    }

    let purge = PurgeMarkers { retention, page: arguments.batch, limit: None };
    if arguments.yes {
        self::purge_markers(&config, &purge, arguments.json).await
    } else {
        count_markers(&config, &purge, arguments.json).await
    }
}

/// Returns the age from which markers are purged, or an error if duplicates of their events may still arrive.
fn marker_retention(config: &Config, arguments: &Arguments) -> Result<Duration, String> {
    if !arguments.markers {
        return Err("choose what to purge: --markers for deduplication records, --sent for sent events, or \
             --answers for the records of an idempotent API"
            .into());
    }
    let retention = arguments.older_than.or(config.inbox.retention).ok_or(
        "no retention is configured for markers: set retention_days under [inbox], or give --older-than, \
         such as 30d",
    )?;
    if !config.needs_markers() {
        return Err("a purge deletes only the markers of the config's own consumers, and this config has none: use the \
             consumers' config, or list their names in other_names under [inbox]"
            .into());
    }
    if retention < config.horizon.total() {
        return Err(format!(
            "markers that are {} ({} s) old are still needed: duplicates of an event may arrive for {}, and \
             a duplicate is applied again if its marker is gone; give --older-than {}d or more, or lower \
             replay_horizon_days",
            age::shown(retention),
            retention.as_secs(),
            config.horizon,
            config.horizon.total().as_secs().div_ceil(DAY)
        ));
    }
    Ok(retention)
}

async fn count_markers(config: &Config, purge: &PurgeMarkers, json: bool) -> anyhow::Result<Exit> {
    let store = parts::open_store(config).await?;
    let PurgePlan { examined, old, undated, oldest_applied_at } =
        store.inbox(config)?.plan_purge(purge).await?;
    if json {
        output::print_json(&json!({
            "older_than_seconds": purge.retention.as_secs(), "would_purge": old, "examined": examined,
            "undated": undated, "oldest_applied_at": oldest_applied_at, "purged": 0,
        }))?;
    } else {
        let times = LocalTimes::read(&store.home, oldest_applied_at.as_deref()).await;
        let oldest = oldest_applied_at
            .map_or_else(String::new, |at| format!(", the oldest applied at {}", times.printed(&at)));
        output::print(format!(
            "found {old} of {} older than {}{oldest}\n",
            counted(examined, "marker"),
            age::shown(purge.retention)
        ))?;
    }
    warn_undated(undated);
    if old > 0 {
        eprintln!("nothing was deleted: add --yes to delete these rows");
    }
    Ok(Exit::Fine)
}

async fn purge_markers(config: &Config, purge: &PurgeMarkers, json: bool) -> anyhow::Result<Exit> {
    let store = parts::open_store(config).await?;
    let (trigger, stop) = shutdown();
    signals::watch_between_steps(trigger)?;

    let mut progress = Progress::start();
    let observe = |report: &PurgeReport| {
        let line =
            || format!("purged {} so far, examined {}", counted(report.purged, "marker"), report.examined);
        // Report every hundred batches, however fast they are, and in between if they are slow.
        if report.pages > 0 && report.pages.is_multiple_of(100) {
            progress.show(line());
        } else {
            progress.update(line);
        }
        match stop.clone().requested().now_or_never() {
            Some(()) => ControlFlow::Break(()),
            None => ControlFlow::Continue(()),
        }
    };

    let markers = store.marker_purge(config, purge.retention)?;
    let report = markers.inbox.purge_markers_while(purge, observe).await?;
    let PurgeReport { examined, purged, undated, pages, finished, .. } = report;
    if json {
        output::print_json(&json!({
            "older_than_seconds": purge.retention.as_secs(), "purged": purged, "examined": examined,
            "undated": undated, "batches": pages, "finished": finished,
        }))?;
    } else {
        output::print(format!(
            "purged {purged} of {} in {}\n",
            counted(examined, "marker"),
            counted(pages, "batch")
        ))?;
    }

    warn_undated(undated);
    if finished {
        report_growth(&markers, &report).await;
        return Ok(Exit::Fine);
    }
    eprintln!(
        "stopped after {}, between two batches; run the command again to continue",
        counted(purged, "marker")
    );
    Ok(Exit::Failed)
}

/// Warns of the markers that the purge has left to grow, also in `status`. Ends an earlier warning if there are none.
async fn report_growth(markers: &MarkerPurge, report: &PurgeReport) {
    let (problem, duration) = match markers.growth_problem(report) {
        Some(problem) => {
            let finding = problem.finding();
            eprintln!("warning: {}; {}", output::printable(&finding.text), finding.fix);
            (problem, GROWTH_SHOWN)
        }
        None => (Problem::new(ProblemKind::MarkersNotPurged, &markers.table, ""), Duration::ZERO),
    };
    // The purge has succeeded, and its account need not be allowed to store a problem.
    let _ = markers.home.report_problem("purge command", &problem, duration).await;
}

fn warn_undated(undated: u64) {
    if undated > 0 {
        eprintln!(
            "skipped {} without applied_at: markers from before that column existed are never purged",
            counted(undated, "marker")
        );
    }
}
