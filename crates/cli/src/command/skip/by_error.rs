//! `consign skip --error`: stores the parked messages with a certain error as dead letters.

use std::time::Duration;

use anyhow::Context;
use consign_config::{Config, parts};
use consign_operations::output::{self, Exit};
use consign_store::Inbox;
use consign_store::diagnostic::counted;
use consign_store::internal::{ErrorFilter, Matches, Skipped};
use consign_store::record::Audit;
use serde_json::json;

use super::Arguments;

/// Messages per transaction.
const BATCH_ROWS: usize = 25;
/// A consumer's retry is short, so leased messages are tried in this many passes.
const PASSES_MAX: u32 = 6;
const PASS_INTERVAL: Duration = Duration::from_millis(500);

pub async fn run(config: &Config, text: &str, arguments: &Arguments) -> anyhow::Result<Exit> {
    let consumer = &arguments.consumer;
    let inbox = parts::open_store(config).await?.inbox(config)?;
    let filter = ErrorFilter { consumer: consumer.clone(), text: text.to_owned() };
    let Matches { rows, errors } = filter.find(&inbox).await?;
    let selected = rows.len();
    let Skipped { count, leased } = if arguments.yes {
        skip_all(&inbox, &filter, rows, &arguments.audit()).await?
    } else {
        Skipped::default()
    };
    if arguments.json {
        output::print_json(&json!({
            "dry_run": !arguments.yes,
            "selected": selected,
            "dead_lettered": count,
            "in_progress": leased.len(),
            "errors": errors,
        }))?;
    } else if selected == 0 {
        output::print(
            "no parked message of this consumer has such an error; `consign status` shows the errors\n",
        )?;
    } else if arguments.yes {
        let messages = counted(count, "message");
        output::print(format!("skipped {messages}; see `consign dead list --consumer {consumer}`\n"))?;
    } else {
        output::print(format!("selected {}, with errors such as:\n", counted(selected, "parked message")))?;
        for error in &errors {
            output::print(format!("  {}\n", output::printable(error)))?;
        }
        output::print("nothing was changed; --yes moves the selection to the dead letters\n")?;
    }
    if leased.is_empty() {
        return Ok(Exit::Fine);
    }
    output::print_error(format_args!(
        "cannot skip {} that a consumer is retrying: run the command again in a minute",
        counted(leased.len(), "message")
    ));
    Ok(Exit::Failed)
}

async fn skip_all(
    inbox: &Inbox,
    filter: &ErrorFilter,
    mut rows: Vec<i64>,
    audit: &Audit,
) -> anyhow::Result<Skipped> {
    let mut count = 0;
    for pass in 0..PASSES_MAX {
        if pass > 0 && !rows.is_empty() {
            tokio::time::sleep(PASS_INTERVAL).await;
        }
        for batch in std::mem::take(&mut rows).chunks(BATCH_ROWS) {
            let skipped = filter.skip(inbox, batch, audit).await.with_context(|| {
                format!("skipping stopped after {}, and is safe to repeat", counted(count, "message"))
            })?;
            count += skipped.count;
            rows.extend(skipped.leased);
        }
    }
    Ok(Skipped { count, leased: rows })
}
