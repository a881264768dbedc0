//! `consign skip --error`: stores the parked messages and waiting pushes with a certain error as dead letters.
//!
//! A parked message waits in the inbox for a consumer's retry, and a push waits in an outbox for a relay's. A
//! message that is being attempted right now is *leased*, and cannot be skipped. Without `--yes`, the command only
//! counts.

use anyhow::Context;
use consign_config::Config;
use consign_core::finding::counted;
use consign_core::printed::shell_option;
use consign_operations::output::config_flag::with_config_flag;
use consign_operations::output::{self, Exit};
use consign_operations::waiting_pushes::PushSelector;
use consign_store::Inbox;
use consign_store::inbox::skip::{ErrorFilter, Matches, Skipped};
use consign_store::record::Audit;
use serde_json::json;

use super::pushes::{SelectedPushes, order_advice};
use super::{Arguments, PASS_INTERVAL, PASSES_MAX, open};

/// Messages per transaction.
const BATCH_ROWS: usize = 25;

pub async fn run(config: &Config, text: &str, arguments: &Arguments) -> anyhow::Result<Exit> {
    let consumer = &arguments.consumer;
    let (store, inbox) = open(config, consumer).await?;
    let filter = ErrorFilter { consumer: consumer.clone(), text: text.to_owned() };
    let Matches { rows, mut errors } = match &inbox {
        Some(inbox) => filter.find(inbox).await?,
        None => Matches::default(),
    };

    let mut pushes = SelectedPushes::find(config, &store, consumer, PushSelector::Error(text)).await;
    errors.extend(pushes.errors());
    let selected = rows.len() + pushes.remaining();
    let noun = if pushes.remaining() == 0 { "parked message" } else { "waiting message" };

    let (count, in_progress) = if arguments.yes {
        let audit = arguments.audit();
        let parked = match &inbox {
            Some(inbox) => skip_parked_rows(inbox, &filter, rows, &audit).await?,
            None => Skipped::default(),
        };
        let count = parked.count + pushes.skip(&audit).await;
        (count, parked.leased.len() + pushes.remaining())
    } else {
        (0, 0)
    };

    if arguments.json {
        output::print_json(&json!({
            "dry_run": !arguments.yes,
            "selected": selected,
            "dead_lettered": count,
            "in_progress": in_progress,
            "errors": errors,
        }))?;
    } else if selected == 0 {
        if pushes.failures.is_empty() {
            output::print(with_config_flag(
                "no waiting message of this consumer has such an error; `consign status` shows the errors\n",
            ))?;
        }
    } else if arguments.yes {
        let messages = counted(count, "message");
        let advice = order_advice(config, consumer);
        output::print(with_config_flag(&format!(
            "skipped {messages}; see `consign dead list {}`{advice}\n",
            shell_option("--consumer", consumer)
        )))?;
    } else {
        output::print(format!("selected {}, with errors such as:\n", counted(selected, noun)))?;
        for error in &errors {
            output::print(format!("  {}\n", output::printable(error)))?;
        }
        output::print("nothing was changed; --yes moves the selection to the dead letters\n")?;
    }

    let mut failures = pushes.failures;
    if in_progress > 0 {
        failures.push(format!(
            "cannot skip {} that a consumer is retrying: run the command again in a minute",
            counted(in_progress, "message")
        ));
    }
    for failure in &failures {
        output::print_error(failure);
    }
    Ok(if failures.is_empty() { Exit::Fine } else { Exit::Failed })
}

/// Skips the parked messages with these row ids, and retries those that are leased. The result lists the rows that
/// were still leased in the last pass.
async fn skip_parked_rows(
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
