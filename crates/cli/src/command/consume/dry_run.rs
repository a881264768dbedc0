//! `consign consume --dry-run`: applies one message in a transaction that is always rolled back.

use std::io::Read;
use std::path::Path;

use anyhow::Context;
use consign_config::parts;
use consign_config::{Config, ConsumerConfig};
use consign_core::delivery::Message;
use consign_core::finding::counted;
use consign_operations::dry_run::{Report, try_message};
use consign_operations::output::{self, Exit};
use serde_json::{Value, json};

/// The message properties that the payload file does not contain.
#[derive(Debug, clap::Args)]
pub struct MessageArguments {
    /// The consumer to use. Required if the config declares several.
    #[arg(long, value_name = "NAME", requires = "dry_run")]
    consumer: Option<String>,
    /// The message type.
    #[arg(long = "type", value_name = "TYPE", requires = "dry_run")]
    message_type: Option<String>,
    /// The message id, which is the event id [default: no id].
    #[arg(long, value_name = "ID", requires = "dry_run")]
    id: Option<String>,
    /// A message header. May be repeated.
    #[arg(long = "header", value_name = "NAME=VALUE", requires = "dry_run", value_parser = parse_header)]
    headers: Vec<(String, String)>,
}

pub async fn run(
    config: &Config,
    file: &Path,
    arguments: &MessageArguments,
    json: bool,
) -> anyhow::Result<Exit> {
    let mut name = arguments.consumer.clone();
    // The loaded config knows a renamed consumer by its `former_name`.
    config.use_stored_names(&mut name);
    let Some(consumer) = select_consumer(config, name.as_deref()) else {
        return Ok(Exit::Usage);
    };
    let message = Message {
        id: arguments.id.clone(),
        message_type: arguments.message_type.clone(),
        headers: arguments.headers.clone(),
        body: read(file)?.into(),
        delivery_count: 1,
        source: consumer.queue.clone(),
        ..Message::default()
    };
    let inbox = async { parts::open_store(config).await?.inbox(config) };
    let report = try_message(consumer, &message, inbox).await?;
    print(&report, json)?;
    Ok(if report.outcome.succeeds() { Exit::Fine } else { Exit::Findings })
}

/// Returns the selected consumer, or prints a usage error and returns `None`.
fn select_consumer<'a>(config: &'a Config, name: Option<&str>) -> Option<&'a ConsumerConfig> {
    let names: Vec<&str> = config.consumers.iter().map(|consumer| consumer.consumer.name()).collect();
    let found = match name {
        Some(name) => config.consumers.iter().find(|consumer| consumer.consumer.name() == name),
        None => config.consumers.first().filter(|_| config.consumers.len() == 1),
    };
    if found.is_none() {
        if let Some(pushed) = super::direct_consumer(config, name) {
            output::print_error(format_args!(
                "consumer {pushed:?} gets its events as pushes, which have no dry run: insert an event into a test \
                 database, and run `consign run --until-idle`"
            ));
            return None;
        }

        let list = names.join(", ");
        match name {
            Some(name) if names.is_empty() => {
                output::print_error(format_args!("there is no consumer {name:?} that reads a queue"));
            }
            Some(name) => {
                output::print_error(format_args!(
                    "there is no consumer {name:?}: use --consumer with one of {list}"
                ));
            }
            None if names.is_empty() => {
                output::print_error("the config declares no consumer: add a [[consumer]]");
            }
            None => {
                output::print_error(format_args!(
                    "the config declares several consumers: add --consumer with one of {list}"
                ));
            }
        }
    }
    found
}

fn read(file: &Path) -> anyhow::Result<Vec<u8>> {
    if file == Path::new("-") {
        let mut bytes = Vec::new();
        std::io::stdin().read_to_end(&mut bytes).context("cannot read the message from stdin")?;
        return Ok(bytes);
    }
    std::fs::read(file).with_context(|| format!("cannot read the message in {}", file.display()))
}

fn parse_header(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("write name=value".into()),
    }
}

fn print(report: &Report<'_>, json: bool) -> anyhow::Result<()> {
    if json {
        output::print_json(&report_json(report))?;
        return Ok(());
    }

    output::print(format!("consumer    {}\n", report.consumer))?;
    if let Some(operation) = &report.operation {
        output::print(format!("key         {}\n", output::printable(&operation.key)))?;
        output::print(format!(
            "comparison  {} (version {})\n",
            output::printable(&operation.comparison.text()),
            operation.comparison_version
        ))?;
        if let Some(guard) = &operation.guard {
            output::print(format!("aggregate   {}\n", output::printable(&guard.aggregate)))?;
        }
    }

    for (index, ran) in report.ran.iter().enumerate() {
        output::print(format!(
            "statement {} matched {}, expected {}\n",
            index + 1,
            counted(ran.rows, "row"),
            ran.expected
        ))?;
    }

    let explanation = output::printable(&report.outcome.explanation());
    output::print(format!("result      {}: {explanation}\n", report.outcome.word()))?;
    output::print("nothing was committed or acknowledged\n".to_owned())?;
    Ok(())
}

fn report_json(report: &Report<'_>) -> Value {
    let statements: Vec<Value> = report
        .ran
        .iter()
        .map(|ran| json!({ "rows": ran.rows, "expected": ran.expected.to_string(), "ok": ran.expected.accepts(ran.rows) }))
        .collect();
    let operation = report.operation.as_ref();
    json!({
        "consumer": report.consumer,
        "key": operation.map(|operation| &operation.key),
        "comparison": operation.map(|operation| operation.comparison.text()),
        "comparison_version": operation.map(|operation| operation.comparison_version),
        "aggregate": operation.and_then(|operation| operation.guard.as_ref()).map(|guard| &guard.aggregate),
        "result": report.outcome.word(),
        "reason": report.outcome.explanation(),
        "statements": statements,
        "committed": false,
    })
}
