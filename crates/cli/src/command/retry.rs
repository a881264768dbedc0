//! `consign retry`: ends the backoff of events that wait for their next attempt.

use anyhow::ensure;
use consign_config::parts::Store;
use consign_config::parts::store::connect::open_store_for_outboxes;
use consign_config::{Config, ConfigArguments, OutboxConfig};
use consign_core::event::EventId;
use consign_core::finding::counted;
use consign_core::route::DestinationName;
use consign_operations::dead::{LetterId, letter};
use consign_operations::output::{self, Decisions, Exit, Form};
use consign_operations::retry;
use consign_operations::waiting_pushes::{push_outboxes, select_pushes};
use consign_store::criteria::Criteria;
use consign_store::destination::DestinationFilter;
use consign_store::record::Audit;
use serde_json::Map;

use crate::actor::ActorArguments;

#[derive(Debug, clap::Args)]
#[command(
    group = clap::ArgGroup::new("selection").required(true).multiple(true),
    after_help = "Examples:\n  consign retry e-17\n  consign retry --destination points --error unroutable\n  consign \
         retry --consumer app --type MailRequested\n  consign retry --all --dry-run\n\nThe attempt counts as usual, \
         and the open circuit breaker of a broker still applies. A filter also ends the delays that handlers have requested. Events \
         that their producer has scheduled are never sent early. For DEAD events, use `consign dead requeue`."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// Event ids. Write a number as `outbox:17`, and name one of several outboxes as `outbox/NAME:ID`.
    #[arg(value_name = "ID", group = "selection", conflicts_with_all = ["event_type", "destination", "consumer", "error", "all", "outbox"])]
    ids: Vec<String>,
    /// Only events of this type.
    #[arg(long = "type", value_name = "TYPE", group = "selection")]
    event_type: Option<String>,
    /// Only events for this destination.
    #[arg(long, value_name = "NAME", group = "selection")]
    destination: Option<String>,
    /// Only the pushes of this consumer, which must have `push_to`.
    #[arg(long, value_name = "NAME", group = "selection", conflicts_with = "destination")]
    consumer: Option<String>,
    /// Only events whose last error contains this text.
    #[arg(long, value_name = "TEXT", group = "selection", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    error: Option<String>,
    /// All events that wait for a retry.
    #[arg(long, group = "selection")]
    all: bool,
    /// Only events of this outbox [default: all outboxes].
    #[arg(long, value_name = "NAME")]
    outbox: Option<String>,
    /// Maximum number of events per outbox that a filter selects, up to 1,000,000.
    #[arg(long, value_name = "N", default_value_t = retry::EVENTS_MAX, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    limit: u32,
    /// List the events, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    actor: ActorArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let Arguments {
        config,
        ids,
        event_type,
        destination,
        consumer,
        error,
        outbox,
        limit,
        dry_run,
        actor,
        json,
        ..
    } = arguments;
    let config = config.load()?;
    let store = open_store_for_outboxes(&config).await?;
    let mut decisions = Decisions::new(Form::of(json));

    // Select the events of each outbox, by id or else by the filters. `more` is set if `--limit` cut a list.
    let mut chosen = Vec::new();
    let mut more = false;
    for text in &ids {
        let (outbox, id) = letter::event(&config, text)?;
        match retry::check(&store.outbox(outbox)?, &id).await {
            Ok(()) => chosen.push((outbox, vec![id])),
            Err(error) => decisions.failed(text.as_str(), &error),
        }
    }
    if ids.is_empty() {
        let only = outbox.map(|name| letter::outbox(&config, Some(&name))).transpose()?;
        if let Some(name) = &destination {
            let known: Vec<&str> = config.destinations.keys().map(DestinationName::as_str).collect();
            ensure!(
                known.contains(&name.as_str()),
                "there is no destination {name:?}: this config has {known:?}"
            );
        }

        let mut criteria = Criteria::new("NEW");
        criteria.event_type = event_type;
        criteria.error = error;
        criteria.destination = destination.map(|name| DestinationFilter::new(name, &config.routes));
        let outboxes = if let Some(mut name) = consumer {
            // The loaded config knows a renamed consumer by its `former_name`.
            config.use_stored_names([&mut name]);
            let outboxes = push_outboxes(&config, &name);
            ensure!(
                !outboxes.is_empty(),
                "this config has no consumer {name:?} with push_to: check the name; other consumers retry their \
                 parked messages by themselves"
            );
            select_pushes(&config, &name, &mut criteria);
            outboxes
        } else {
            config.outboxes.iter().collect()
        };

        for outbox in outboxes.into_iter().filter(|outbox| only.is_none_or(|only| only == *outbox)) {
            match retry::matching(&store.outbox(outbox)?, &criteria, limit).await {
                Ok((ids, has_more)) => {
                    more |= has_more;
                    chosen.push((outbox, ids));
                }
                Err(error) if config.outboxes.len() == 1 => return Err(error),
                Err(error) => decisions.failed(format!("outbox/{}", outbox.name), &error),
            }
        }
    }

    // Make the selected events due now.
    let word = if dry_run { "planned" } else { "retried" };
    for (outbox, ids) in chosen {
        let results: Vec<(EventId, String)> = if dry_run {
            ids.into_iter().map(|id| (id, "nothing was changed".to_owned())).collect()
        } else {
            Box::pin(make_due(&config, &store, outbox, &ids, &actor.audit())).await?
        };
        for (id, text) in results {
            decisions.done(LetterId::of_event(&config, outbox, id.as_str()).to_string(), word, &text)?;
        }
    }

    let rest = if more { "; more match, so raise --limit" } else { "" };
    eprintln!("{word} {}{rest}", counted(decisions.count(), "event"));
    Ok(decisions.end(word, Map::from_iter([("more".to_owned(), more.into())]))?)
}

/// Makes the events due, and says for each when it is sent.
async fn make_due(
    config: &Config,
    store: &Store,
    outbox: &OutboxConfig,
    ids: &[EventId],
    audit: &Audit,
) -> anyhow::Result<Vec<(EventId, String)>> {
    let table = store.outbox(outbox)?;
    let retried = retry::now(config, &table, ids, audit).await?;
    let found = retry::find_predecessors(config, (outbox, &table), &retried).await;
    if let Err(error) = &found {
        output::print_note(format_args!(
            "some events may still wait behind earlier ones; that lookup failed: {error:#}"
        ));
    }

    let predecessors = found.unwrap_or_default();
    let results = retried.into_iter().map(|id| {
        let text = predecessors.get(id.as_str()).map_or_else(
            || "it is due now".to_owned(),
            |earlier| format!("it still waits behind the earlier event {earlier:?} of its aggregate"),
        );
        (id, text)
    });
    Ok(results.collect())
}
