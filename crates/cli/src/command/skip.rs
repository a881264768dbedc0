//! `consign skip`: stores a message that holds up its consumer as a dead letter. `record` does so on Kafka, where it
//! also moves the group's offset. `by_error` skips many messages at once, and `pushes` the messages that wait in an
//! outbox for a push handler.

mod by_error;
mod pushes;
#[cfg(feature = "kafka")]
mod record;

use std::time::Duration;

use consign_config::parts::Store;
use consign_config::parts::store::connect::open_store_for_outboxes;
use consign_config::{Config, ConfigArguments, parts};
use consign_core::printed::shell_option;
use consign_operations::output::{self, Decisions, Exit, Form};
use consign_store::Inbox;
use consign_store::inbox::skip::skip_parked;
use consign_store::record::Audit;

use crate::actor::ActorArguments;

/// A message cannot be skipped while a consumer or relay is attempting it. Most attempts are short, so the command
/// makes up to this many passes over the remaining messages.
const PASSES_MAX: u32 = 6;
const PASS_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign skip --consumer points --message order-42-paid --reason TICKET-811\n  \
         consign skip --consumer points --error \"foreign key\" --reason TICKET-811 --yes\n  \
         consign skip --consumer points --partition 3 --offset 1207 --reason \"out of memory\" --dry-run\n  \
         consign skip --consumer points --partition 3 --lost --reason TICKET-812\n\nThe message is stored as a dead \
         letter, which `consign dead` can show, requeue and discard. The command is safe to repeat.\n\nWith \
         --message or --error, the consumers keep running. With --partition, stop all consumers of the group first; `consign \
         status` shows each partition's next offset."
)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command line")]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// The consumer that is held up.
    #[arg(long, value_name = "NAME")]
    consumer: String,
    /// The id of a message that keeps failing, as `consign status` shows it.
    #[arg(long, value_name = "ID", conflicts_with_all = ["partition", "offset", "lost"])]
    message: Option<String>,
    /// Select the parked messages and waiting pushes whose last error contains this text, with the same case.
    #[arg(long, value_name = "TEXT", value_parser = parse_text, conflicts_with_all = ["message", "partition", "offset", "lost"])]
    error: Option<String>,
    /// Confirm --error. Without this flag, --error only prints the count and some of the errors.
    #[arg(long, conflicts_with_all = ["dry_run", "message", "partition"])]
    yes: bool,
    /// Kafka: the partition of the group's topic.
    #[arg(long, value_name = "P", required_unless_present_any = ["message", "error"], value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// Kafka: the offset of a record that kills the consumer. It must be the group's next record in the partition.
    #[arg(long, value_name = "O", required_unless_present_any = ["lost", "message", "error"], value_parser = clap::value_parser!(i64).range(0..))]
    offset: Option<i64>,
    /// Kafka: accept that unread records were deleted, and continue at the partition's oldest record.
    #[arg(long, conflicts_with = "offset")]
    lost: bool,
    /// The reason to record in the audit log, of at most 500 bytes.
    #[arg(long, value_name = "TEXT", value_parser = parse_text)]
    reason: String,
    /// Print what would be skipped, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    actor: ActorArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

impl Arguments {
    fn audit(&self) -> Audit {
        let mut audit = self.actor.audit();
        let note = audit.detail.map(|note| format!("; {note}")).unwrap_or_default();
        audit.detail = Some(format!("{}{note}", self.reason));
        audit
    }
}

fn parse_text(text: &str) -> Result<String, &'static str> {
    (text.len() <= 500 && !text.trim().is_empty()).then(|| text.to_owned()).ok_or("use 1 to 500 bytes")
}

pub async fn run(mut arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    config.use_stored_names([&mut arguments.consumer]);
    #[cfg(feature = "kafka")]
    if let Some(partition) = arguments.partition {
        return record::run(&config, partition, &arguments).await;
    }

    let direct = config.direct_consumers().map(|(name, _)| name);
    let consumers: Vec<&str> = config.consumers.iter().map(|it| it.consumer.name()).chain(direct).collect();
    if !consumers.contains(&arguments.consumer.as_str()) {
        output::print_error(format_args!("--consumer must be one of the config's consumers: {consumers:?}"));
        return Ok(Exit::Usage);
    }

    if let Some(text) = &arguments.error {
        return by_error::run(&config, text, &arguments).await;
    }
    let Some(name) = &arguments.message else {
        output::print_error("--partition needs a build with the feature kafka");
        return Ok(Exit::Usage);
    };

    let mut decisions = Decisions::new(Form::of(arguments.json));
    match skip_message(&config, name, &arguments).await {
        Ok((word, text)) => decisions.done(name.as_str(), word, &text)?,
        Err(error) => decisions.failed(name.as_str(), &error),
    }
    Ok(decisions.end("skipped", serde_json::Map::new())?)
}

/// Opens the store, and the inbox if the consumer reads a queue. Other consumers park no messages.
async fn open(config: &Config, consumer: &str) -> anyhow::Result<(Store, Option<Inbox>)> {
    if config.direct_destination(consumer).is_some() {
        return Ok((open_store_for_outboxes(config).await?, None));
    }
    let store = parts::open_store(config).await?;
    let inbox = store.inbox(config)?;
    Ok((store, Some(inbox)))
}

/// Skips the parked message with the id `name`, or else the waiting push. Returns a word for the result, and its
/// description.
async fn skip_message(
    config: &Config,
    name: &str,
    arguments: &Arguments,
) -> anyhow::Result<(&'static str, String)> {
    let consumer = &arguments.consumer;
    let audit = arguments.audit();
    let (store, inbox) = open(config, consumer).await?;
    // Without an audit entry, `skip_parked` changes nothing. It returns the message's last error, if it is parked.
    let parked = match &inbox {
        Some(inbox) => skip_parked(inbox, consumer, name, (!arguments.dry_run).then_some(&audit)).await?,
        None => None,
    };
    let (error, result) = match parked {
        Some(error) => (error, "the consumer moves on after its next attempt"),
        None => (pushes::skip_named(config, &store, name, arguments).await?, "the push is no longer retried"),
    };
    Ok(if arguments.dry_run {
        ("planned", format!("without --dry-run, it becomes a dead letter; its last error: {error}"))
    } else {
        let see =
            format!("`consign dead list {}` shows the dead letter", shell_option("--consumer", consumer));
        ("skipped", format!("{result}, and {see}{}", pushes::order_advice(config, consumer)))
    })
}
