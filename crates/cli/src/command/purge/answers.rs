//! `consign purge --answers`: deletes expired records of an idempotent API written in any language.
//!
//! An *answer* is the stored response to a request. A *marker* records that its idempotency key was used. `Idempotency` is
//! the store of both.

use consign::idempotency::{Idempotency, Purged};
use consign_config::{Config, parts};
use consign_core::finding::counted;
use consign_operations::output::{self, Exit, Progress};
use serde_json::json;

use super::Arguments;
use crate::pace::BatchPace;

pub async fn run(config: &Config, arguments: &Arguments) -> anyhow::Result<Exit> {
    let Some(settings) = config.api else {
        output::print_error(
            "no retention is configured for idempotent requests: add [api] with answer_hours and token_days",
        );
        return Ok(Exit::Usage);
    };

    let once = Idempotency::new(parts::open_store(config).await?.home, settings);
    let pace = BatchPace::new(None)?;
    let mut progress = Progress::start();

    // Without `--yes`, count the expired records and skip the loop that deletes them.
    let mut all = if arguments.yes { Purged::default() } else { once.old().await? };
    let mut finished = !arguments.yes;
    while !finished && !pace.is_stopped() {
        let step = once.forget(arguments.batch).await?;
        all = Purged { answers: all.answers + step.answers, markers: all.markers + step.markers };
        finished = step.answers.max(step.markers) < u64::from(arguments.batch);
        progress.update(|| {
            format!("purged {} and {} so far", counted(all.answers, "answer"), counted(all.markers, "marker"))
        });
    }

    let Purged { answers, markers } = all;
    if arguments.json {
        output::print_json(
            &json!({ "dry_run": !arguments.yes, "answers": answers, "markers": markers, "finished": finished }),
        )?;
    } else {
        let verb = if arguments.yes { "purged" } else { "--yes would purge" };
        output::print(format!("{verb} {} and {}\n", counted(answers, "answer"), counted(markers, "marker")))?;
    }
    Ok(if finished { Exit::Fine } else { Exit::Failed })
}
