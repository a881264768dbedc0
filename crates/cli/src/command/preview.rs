//! `consign preview`: shows the messages that the relay would publish. It writes and publishes nothing.
//!
//! `messages` builds and prints them. For `--compare`, `recorded` reads the old poller's messages, `matching` finds
//! their rows, and `difference` and `delay` compare the two. `suggestion` looks for the setting that removes a
//! difference, with `inference` and `spelling`. They parse JSON through `bounded`.
//!
//! The *poller* is the program that consign replaces, and its consumers must be able to read consign's messages. In
//! a comparison, `old` is the poller's message, and `new` is consign's for the same row.

mod bounded;
mod delay;
mod difference;
mod inference;
mod matching;
pub mod messages;
mod recorded;
mod spelling;
mod suggestion;

use std::collections::{BTreeSet, HashSet};
use std::path::PathBuf;

use anyhow::{Context, ensure};
use consign_config::{Config, ConfigArguments};
use consign_core::finding::counted;
use consign_operations::output::{self, Exit};
use serde_json::json;

use super::usage::{self, Usage, usage};
use difference::Rules;
use matching::{MessageIndex, MessagePair};
use messages::MessagePreview;
use recorded::Recorded;

/// The number of each topic's last records that are compared.
const RECORDS_PER_TOPIC: u16 = 20;

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  consign preview\n  consign preview --type OrderPaid --json\n  \
    consign preview --compare old-message.json --ignore /sentAt\n  consign preview --compare\n\n\
    Shows the latest message of each event type, sent or not. Works before `consign migrate`, and writes and \
    publishes nothing.\n\n\
    Exits with 3 if a message differs, or if an event could not be published.")]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// Only this outbox.
    #[arg(long, value_name = "NAME")]
    outbox: Option<String>,
    /// Only events of this type.
    #[arg(long = "type", value_name = "TYPE")]
    event_type: Option<String>,
    /// Only the event with this id, with or without its prefix.
    #[arg(long, value_name = "ID")]
    id: Option<String>,
    /// Compare with what the old poller sent. The file, of up to 16 MiB, has a message's body; a JSON object with
    /// `body` and any of `key`, `headers`, `properties`, `topic`, `queue`, `exchange` and `routing_key`; or the output
    /// of RabbitMQ's management API, `kcat -J` or `aws sqs receive-message`. Without a file, reads the last 20 records
    /// of each Kafka topic.
    #[arg(long, value_name = "FILE")]
    #[expect(clippy::option_option, reason = "clap's form for a flag with an optional value")]
    compare: Option<Option<PathBuf>>,
    /// Do not compare this header or property, `key`, `partition`, `delay`, `body`, or a field of the body such as
    /// /meta/sentAt. Can be repeated.
    #[arg(long, value_name = "NAME", requires = "compare")]
    ignore: Vec<String>,
    /// Compare only the destination, names, JSON types, and values that name a type. Use it if the old message's row
    /// is no longer in the table.
    #[arg(long, requires = "compare")]
    shape: bool,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    preview(&arguments).await.or_else(usage::report)
}

async fn preview(arguments: &Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    let names: Vec<&String> = config.outboxes.iter().map(|outbox| &outbox.name).collect();
    if let Some(name) = arguments.outbox.as_ref().filter(|name| !names.contains(name)) {
        return Err(usage(format!("the config has no outbox {name:?}: use one of {names:?}")));
    }
    let mut preview = MessagePreview::default();
    for outbox in &config.outboxes {
        if arguments.outbox.as_ref().is_none_or(|name| *name == outbox.name) {
            preview.add(&config, outbox, messages::read(&config, outbox, arguments.id.as_deref()).await?);
        }
    }
    if arguments.event_type.is_some() {
        preview.messages.retain(|message| message.event_type == arguments.event_type);
    }
    let is_narrowed = arguments.id.is_some() || arguments.event_type.is_some();
    ensure!(
        !is_narrowed || !preview.messages.is_empty(),
        "found no event with that id or type: `consign preview` lists the latest ones"
    );
    let Some(file) = &arguments.compare else {
        if arguments.json {
            output::print_json(&preview.document())?;
        } else {
            output::print(preview.text())?;
        }
        return Ok(if preview.has_problems() { Exit::Findings } else { Exit::Fine });
    };

    ensure!(
        !preview.messages.is_empty(),
        "the table has no row to compare with: stop the poller until the application has written one"
    );
    let recorded = match file {
        Some(file) => {
            recorded::read_file(file).map_err(|error| usage(format!("{}: {error:#}", file.display())))?
        }
        None => read_topics(&config, &mut preview).await?,
    };
    let rules = Rules { ignored: &arguments.ignore, is_shape_only: arguments.shape, ..Rules::default() };
    let candidates = MessageIndex::new(&preview.messages);
    let comparisons = recorded.iter().map(|old| candidates.compare(old, rules)).collect::<Option<Vec<_>>>();
    let mut comparisons =
        comparisons.context("no event can be published: run `consign preview` for the reason")?;
    if is_narrowed && file.is_none() {
        // The topic's other records belong to the events that were left out.
        comparisons.sort_by(|one, other| other.similarity.total_cmp(&one.similarity));
        comparisons.truncate(1);
    }
    let ambiguous = comparisons.iter().filter(|it| candidates.is_ambiguous(it.new));
    let ambiguous: BTreeSet<&String> = ambiguous.flat_map(|it| &it.new.event_type).collect();
    let mut warnings = preview.warnings.clone();
    if !ambiguous.is_empty() {
        warnings.push(format!(
            "events of other types have the same body as those of {ambiguous:?}, so a wrong route can look right: \
             pass --type with the old message's type"
        ));
    }
    for outbox in &config.outboxes {
        if let Err(error) = suggestion::add_settings(&config, outbox, &mut comparisons, rules).await {
            warnings.push(format!("cannot look for the settings that remove the differences: {error:#}"));
        }
    }
    report(&preview, &comparisons, warnings, arguments)
}

/// Reads what other producers have last written to the topics of the previewed messages.
async fn read_topics(config: &Config, preview: &mut MessagePreview) -> anyhow::Result<Vec<Recorded>> {
    let routes = preview.latest().into_iter().filter_map(|message| message.route.clone());
    let topics: BTreeSet<_> = routes.map(|route| (route.destination, route.key)).collect();
    let mut recorded = Vec::new();
    for (destination, topic) in &topics {
        let records = config.destinations[destination].last_records(topic, RECORDS_PER_TOPIC).await;
        let records =
            records.with_context(|| format!("cannot read the topic {topic:?}"))?.ok_or_else(|| {
                usage("only Kafka can be read without taking messages from consumers: pass --compare FILE")
            })?;
        let before = recorded.len();
        recorded.extend(records.into_iter().filter_map(Recorded::from_record));
        if recorded.len() == before {
            preview.warnings.push(format!("the topic {topic:?} has no recent record of another producer"));
        }
    }
    let topics: Vec<&String> = topics.iter().map(|(_, topic)| topic).collect();
    ensure!(
        !recorded.is_empty(),
        Usage(format!(
            "the topics {topics:?} have no recent record of the poller: check the routes, or pass a FILE"
        ))
    );
    Ok(recorded)
}

/// Prints the comparisons, with warnings about what they did not cover. The text shows only one comparison for each
/// event type and set of differing parts.
fn report(
    preview: &MessagePreview,
    comparisons: &[MessagePair<'_>],
    mut warnings: Vec<String>,
    arguments: &Arguments,
) -> anyhow::Result<Exit> {
    let differing = comparisons.iter().filter(|it| !it.differences.is_empty()).count();
    let types: BTreeSet<&String> = preview.messages.iter().flat_map(|message| &message.event_type).collect();
    let is_left_out = |name: &&String| comparisons.iter().all(|it| it.new.event_type.as_ref() != Some(name));
    let left_out: Vec<&String> = types.into_iter().filter(is_left_out).collect();
    if !left_out.is_empty() {
        warnings.push(format!("no old message was compared for the types {left_out:?}"));
    }
    if preview.has_problems() {
        warnings.push("some events cannot be published: run `consign preview` for the reason".into());
    }
    warnings.extend(
        comparisons.iter().filter_map(|it| it.old.warning.map(String::from)).collect::<BTreeSet<_>>(),
    );
    warnings.extend(comparisons.iter().find_map(|it| it.new.timing.warning(it.old, arguments.shape)));

    if arguments.json {
        let comparisons: Vec<_> = comparisons.iter().map(MessagePair::document).collect();
        output::print_json(
            &json!({ "comparisons": comparisons, "differing": differing, "warnings": warnings }),
        )?;
    } else {
        let mut shown = HashSet::new();
        for comparison in comparisons {
            let parts: Vec<&String> =
                comparison.differences.iter().map(|difference| &difference.part).collect();
            if shown.insert((&comparison.new.event_type, parts)) {
                output::print(comparison.text())?;
            }
        }

        output::print(messages::warning_lines(&warnings))?;
        let scope = if arguments.shape { " by shape" } else { "" };
        output::print(format!(
            "{} compared{scope}, {differing} different.\n",
            counted(comparisons.len(), "message")
        ))?;
        if differing > 0 && !arguments.shape {
            output::print(
                "If no consumer reads a part, pass --ignore NAME. If the old message is of another event, pass --id ID, \
                 or --shape if its row is gone.\n",
            )?;
        }
    }

    Ok(if differing > 0 || preview.has_problems() { Exit::Findings } else { Exit::Fine })
}
