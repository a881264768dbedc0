//! `consign skip --partition`: moves a Kafka consumer group past one record (`--offset`), which becomes a dead
//! letter, or past records that retention has deleted (`--lost`).
//!
//! The dead letter and the audit record are durable before the offset moves, so a killed command loses nothing.

use anyhow::{Context, bail, ensure};
use consign_broker::kafka::{Admin, PartitionLag};
use consign_config::{Config, ConsumerConfig, parts, unhandled_name};
use consign_core::delivery::Message;
use consign_core::ports::{DeadDelivery, InboxStore};
use consign_core::printed::shell_option;
use consign_operations::output::{self, Decisions, Exit, Form};

use super::Arguments;

/// The change that moves the group on.
struct GroupMove {
    /// The record to store, and the consumer that gets the dead letter. `None` accepts a loss.
    letter: Option<(Message, String)>,
    /// The offset at which the group continues.
    next: i64,
    text: String,
}

pub async fn run(config: &Config, partition: i32, arguments: &Arguments) -> anyhow::Result<Exit> {
    let on_kafka = config.consumers.iter().filter_map(|consumer| {
        let source = config.destinations.get(&consumer.source)?;
        Some((consumer, source.offsets()?, source.topic_of(&consumer.queue)?))
    });
    let Some((consumer, admin, topic)) =
        on_kafka.clone().find(|(it, ..)| it.consumer.name() == arguments.consumer)
    else {
        let names: Vec<&str> = on_kafka.map(|(it, ..)| it.consumer.name()).collect();
        output::print_error(format_args!(
            "--consumer must be one of the consumers that read from Kafka: {names:?}"
        ));
        return Ok(Exit::Usage);
    };
    let id = format!("group {:?}, topic {topic:?}, partition {partition}", consumer.queue);
    let mut decisions = Decisions::new(Form::of(arguments.json));
    match skip(config, consumer, &admin?, (topic, partition), &id, arguments).await {
        Ok((word, text)) => decisions.done(id, word, &text)?,
        Err(error) => decisions.failed(id, &error),
    }
    Ok(decisions.end("skipped", serde_json::Map::new())?)
}

/// Moves the group on in one partition, unless this is a dry run or it has already moved. `id` names the partition in
/// the audit log. Returns a word for the result, and its description.
async fn skip(
    config: &Config,
    consumer: &ConsumerConfig,
    admin: &Admin,
    (topic, partition): (&str, i32),
    id: &str,
    arguments: &Arguments,
) -> anyhow::Result<(&'static str, String)> {
    let group = &consumer.queue;
    let partitions = admin.lag(group, topic).await?.partitions;
    let lag = partitions.iter().find(|lag| lag.partition == partition);
    let lag =
        lag.context("there is no such partition; `consign status --json` lists the topic's partitions")?;

    // No offset means `--lost`. There is a loss if the group's committed offset is outside the partition.
    let step = match (arguments.offset, lag.loss()) {
        (None, None) => return Ok(("unchanged", "no records are lost".into())),
        (None, Some(loss)) => GroupMove { letter: None, next: lag.first, text: loss },
        (Some(_), Some(loss)) => bail!("{loss}; accept that first, with --lost instead of --offset"),
        (Some(offset), None) if offset < lag.next() => {
            return Ok((
                "unchanged",
                format!("the group has passed offset {offset}; its next offset is {}", lag.next()),
            ));
        }
        (Some(offset), None) => read_next_record(config, consumer, admin, (topic, lag), offset).await?,
    };
    let GroupMove { letter, next, text } = step;
    if arguments.dry_run {
        return Ok(("planned", format!("{text}; without --dry-run, the group continues at offset {next}")));
    }

    let store = parts::open_store(config).await?;
    // This commit moves nothing. It fails while the group has members, before anything is recorded.
    admin.commit(group, topic, partition, lag.committed.unwrap_or(lag.first)).await?;

    let mut audit = arguments.actor.audit();
    let note = audit.detail.map(|note| format!("; {note}")).unwrap_or_default();
    audit.detail = Some(format!("{text}: {}{note}", arguments.reason));
    let (action, see) = if let Some((message, consumer)) = &letter {
        let reason = format!("skipped by {}: {}", audit.actor, arguments.reason);
        store
            .inbox(config)?
            .record_dead(&DeadDelivery {
                consumer,
                business_key: None,
                message,
                reason: &reason,
                aggregate: None,
            })
            .await?;
        (
            "record_skip",
            format!("`consign dead list {}` shows the dead letter", shell_option("--consumer", consumer)),
        )
    } else {
        ("lost_records_accept", "`consign replay` can send the lost events again".into())
    };
    store.home.note(&audit, action, id).await?;

    admin
        .commit(group, topic, partition, next)
        .await
        .context("the skip is recorded, but the group has not moved")?;
    Ok(("skipped", format!("{text}; the group continues at offset {next}, and {see}")))
}

/// Reads the group's next record, which must be the one at `offset`.
async fn read_next_record(
    config: &Config,
    consumer: &ConsumerConfig,
    admin: &Admin,
    (topic, lag): (&str, &PartitionLag),
    offset: i64,
) -> anyhow::Result<GroupMove> {
    let message = admin.record(&consumer.queue, topic, lag.partition, lag.next()).await?;
    let message = message.context("the group has no unread record here, or an open transaction blocks it")?;
    let next = message.position().context("the record has no position")?.offset;
    ensure!(
        next == offset,
        "the group's next record is at offset {next}, and only that one can be skipped: use --offset {next}, or run \
         the consumer with prefetch = 1 until it stops at the record"
    );

    // Consumers that share a group each take their own event types.
    let takes = |other: &&ConsumerConfig| {
        (&other.source, &other.queue) == (&consumer.source, &consumer.queue)
            && (other.events.is_empty()
                || message.message_type.as_ref().is_some_and(|it| other.events.contains(it)))
    };
    let taker = std::iter::once(consumer).chain(&config.consumers).find(takes);
    let owner = taker.map_or_else(
        || unhandled_name(&consumer.source, &consumer.queue),
        |it| it.consumer.name().to_owned(),
    );

    let text = format!(
        "offset {offset} holds message {:?} of {} bytes",
        message.id.as_deref().unwrap_or_default(),
        message.body.len()
    );
    Ok(GroupMove { letter: Some((message, owner)), next: offset + 1, text })
}
