//! `consign dead list|show|requeue|resolve|discard`: dead letters of the outbox and of consumers.
//!
//! A [`Letter`] is a DEAD event in an outbox, or a message that a consumer has given up on. This file lists and
//! shows them, and checks the selection of a requeue or discard. `decision` then makes those changes in batches.
//! `queue` handles dead letters that are in a broker's queue, and `resolve` and `in_doubt` HTTP calls that are in doubt.

use anyhow::Context;
use consign_config::parts::store::connect::open_store_for_outboxes;
use consign_config::{Config, ConfigArguments};
use consign_core::event::EventId;
use consign_operations::dead::listing::{filtered_consumer, list_letters, named_dead_queue};
use consign_operations::dead::times::LetterTimes;
use consign_operations::dead::{
    Decider, Filters, Letter, LetterId, Listing, RequeueRisk, Verb, find, letter, missing, too_old,
};
use consign_operations::output::{self, Exit, Form, Table};
use consign_operations::tasks::UNKNOWN_OUTCOME;
use serde_json::{Map, Value, json};

use crate::actor::ActorArguments;
use crate::pace::{BatchPace, Rate, parse_rate};

mod decision;
mod in_doubt;
mod queue;
mod resolve;

/// Maximum number of characters of a failure reason in a list.
const REASON_SHOWN: usize = 100;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign dead list --reason \"rows\" --older-than 2h\n  consign dead show \
         delivery:3\n  consign dead requeue delivery:3 outbox:e-17 --note \"the account exists now\"\n  \
         consign dead requeue --type OrderCreated --rate 100\n  consign dead requeue --all --yes --rate \
         50/s\n  consign dead resolve e-19 --done re_123\n  consign dead discard outbox:e-18 --note \
         TICKET-812\n  consign dead discard --reason \"too large\" --older-than 30d --dry-run\n\nA dead \
         letter is either a DEAD event in the outbox (outbox:EVENT_ID, or outbox/NAME:EVENT_ID with several \
         outboxes) or a message that a consumer could not process (delivery:ID). You can also give a plain \
         event id, as it appears in logs and messages."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    #[command(subcommand)]
    action: DeadAction,
}

#[derive(Debug, clap::Subcommand)]
enum DeadAction {
    /// List unresolved dead letters, oldest first.
    List {
        #[command(flatten)]
        filters: Filters,
        /// Maximum number of dead letters to list.
        #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
        limit: u32,
        /// Print one JSON document.
        #[arg(long)]
        json: bool,
    },
    /// Show one dead letter with its payload.
    Show {
        /// The dead letter's id, as shown by `consign dead list`.
        #[arg(value_name = "ID")]
        id: String,
        /// Print one JSON document.
        #[arg(long)]
        json: bool,
    },
    /// Retry dead letters: publish events again with the same event id, and process deliveries again.
    ///
    /// With --consumer, once that consumer has no dead letters in the database, moves the messages in its
    /// dead-letter queue back to its queue.
    Requeue {
        #[command(flatten)]
        selection: LetterSelection,
        /// Send an in-doubt HTTP call again with a new idempotency key, after the provider has confirmed that
        /// the call had no effect. With filters or --all, selects only such calls, and prints their number. A
        /// worker's task keeps its key.
        #[arg(long)]
        new_effect: bool,
        /// Confirm the number of calls that --new-effect has printed. If it has changed, no call is sent.
        #[arg(long, value_name = "N", requires = "new_effect", conflicts_with_all = ["ids", "dry_run"])]
        count: Option<usize>,
        /// Also requeue the dead letters that are refused because of this risk.
        #[arg(long = "allow", value_name = "RISK", conflicts_with = "from_queue")]
        allowed: Option<RequeueRisk>,
        /// Move only the messages in the dead-letter queue of --consumer, and leave the dead letters in the database.
        #[arg(long, requires = "consumer", conflicts_with_all = ["new_effect", "count", "ids", "side", "destination", "letter_type", "reason", "older_than"])]
        from_queue: bool,
    },
    /// Record that the provider executed or declined an in-doubt HTTP call, and send its follow-up event.
    Resolve(resolve::Arguments),
    /// Mark dead letters as discarded, so that they are never retried. The rows stay in their tables.
    Discard(LetterSelection),
}

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Select dead letters by id or with filters. --all selects everything that matches the filters, and \
         only prints the count unless you add --yes. A dead letter that fails again during the run is not \
         retried a second time.\n\nEvents are changed in small batches. Each batch is one transaction, \
         which includes its rows in consign_audit. Ctrl-C stops after the current batch and prints the \
         progress."
)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command line")]
struct LetterSelection {
    /// The ids of the dead letters, as shown by `consign dead list`.
    #[arg(value_name = "ID", conflicts_with = "all")]
    ids: Vec<String>,
    /// Select all dead letters that match the filters.
    #[arg(long)]
    all: bool,
    /// Confirm --all. Without this flag, --all only prints the count.
    #[arg(long)]
    yes: bool,
    /// Print how many dead letters are selected, and change nothing.
    #[arg(long, conflicts_with_all = ["yes", "ids"])]
    dry_run: bool,
    #[command(flatten)]
    filters: Filters,
    /// Maximum number of dead letters to change.
    #[arg(long, value_name = "N", conflicts_with = "ids", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// Maximum rate, such as 50/s or 300/m.
    #[arg(long, value_name = "N/s", value_parser = parse_rate)]
    rate: Option<Rate>,
    /// Also requeue dead letters that are older than replay_horizon_days or than a marker purge. Consumers
    /// whose deduplication records are gone will apply them again. Also requeue from a dead-letter queue that may
    /// have a delivery limit.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    actor: ActorArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

pub async fn run(mut arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    if let DeadAction::List { filters, .. }
    | DeadAction::Requeue { selection: LetterSelection { filters, .. }, .. }
    | DeadAction::Discard(LetterSelection { filters, .. }) = &mut arguments.action
    {
        // The tables know a renamed consumer by its `former_name`, so translate `--consumer`.
        config.use_stored_names(filtered_consumer(filters));
    }
    match arguments.action {
        DeadAction::List { filters, limit, json } => list(&config, &filters, limit, Form::of(json)).await,
        DeadAction::Show { id, json } => show(&config, &id, Form::of(json)).await,
        DeadAction::Requeue { selection, from_queue: true, .. } => {
            queue::requeue_only(&config, &selection).await
        }
        DeadAction::Requeue { selection, new_effect: true, count, allowed, .. }
            if selection.ids.is_empty() =>
        {
            Box::pin(in_doubt::renew(&config, selection, count, allowed)).await
        }
        DeadAction::Requeue { selection, new_effect, allowed, .. } => {
            decide(&config, if new_effect { Verb::Renew } else { Verb::Requeue }, selection, allowed).await
        }
        DeadAction::Resolve(arguments) => resolve::run(&config, arguments).await,
        DeadAction::Discard(selection) => decide(&config, Verb::Discard, selection, None).await,
    }
}

async fn list(config: &Config, filters: &Filters, limit: u32, form: Form) -> anyhow::Result<Exit> {
    if let Some(usage_error) = filters.usage_error() {
        output::print_error(usage_error);
        return Ok(Exit::Usage);
    }

    let store = open_store_for_outboxes(config).await?;
    let (Listing { letters, mut notes, more }, are_tables_read) =
        list_letters(filters, &store, config, limit).await?;
    let (queues, are_queues_read) = queue::list(filters.queues(config), &mut notes).await;
    let is_complete = are_tables_read && are_queues_read;

    if form == Form::Json {
        let dead: Vec<Value> = letters.iter().map(|letter| letter.facts_in(config).into()).collect();
        output::print_json(
            &json!({ "dead": dead, "queues": queues, "notes": notes, "more": more, "complete": is_complete }),
        )?;
    } else {
        let times = LetterTimes::read(&store, config, &letters).await?;
        let letters = (!letters.is_empty()).then(|| table(config, &letters, &times));
        let tables: Vec<String> =
            letters.into_iter().chain(queue::table(&queues)).map(|it| it.to_string()).collect();
        if tables.is_empty() && is_complete {
            eprintln!("no unresolved dead letters{}", if notes.is_empty() { "" } else { " in the database" });
        }
        output::print(tables.join("\n"))?;
    }

    decision::print_notes(&notes);
    if more {
        eprintln!("the list stops at {limit}: raise --limit, or filter with --type, --consumer or --reason");
    }
    Ok(if is_complete { Exit::Fine } else { Exit::Failed })
}

fn table(config: &Config, letters: &[Letter], times: &LetterTimes) -> Table {
    let mut table = Table::new(["ID", "TYPE", "TARGET", "KEY", "ATTEMPTS", "TIME", "REASON"]);
    for letter in letters {
        let attempts = letter.attempts().map_or_else(|| "-".into(), |attempts| attempts.to_string());
        let reason =
            letter.reason().map_or_else(|| "-".into(), |reason| output::shortened(reason, REASON_SHOWN));
        table.row([
            &letter.id().to_string(),
            letter.letter_type().unwrap_or("-"),
            letter.consumer(config).or(letter.addressee()).unwrap_or("-"),
            letter.key().unwrap_or("-"),
            &attempts,
            &times.printed(letter, letter.at()),
            &reason,
        ]);
    }
    table
}

async fn show(config: &Config, id: &str, form: Form) -> anyhow::Result<Exit> {
    const ATTEMPTS_READ: u32 = 10;

    let id = LetterId::parse_for(config, id)?;
    let store = open_store_for_outboxes(config).await?;
    let letter = find(&store, config, &id).await?.with_context(|| missing(&id))?;

    let mut facts = letter.facts_in(config);
    if let Letter::Event { outbox, event, .. } = &letter {
        let outbox = store.outbox(letter::outbox(config, Some(outbox))?)?;
        let id = EventId::stored(event.event_id.as_str());
        // Whether the broker, or a task's provider, may have received the event, although no attempt was confirmed.
        let maybe_sent = letter.reason().is_some_and(|reason| reason.contains(UNKNOWN_OUTCOME))
            || !outbox.maybe_sent(std::slice::from_ref(&id)).await?.is_empty();
        // The stored reason may only say why a retry is unsafe. The original failure is in the attempt log.
        let mut earlier: Vec<String> = Vec::new();
        for error in
            outbox.attempts(&id, ATTEMPTS_READ).await?.into_iter().flatten().filter_map(|it| it.detail)
        {
            if !earlier.contains(&error) && !letter.reason().is_some_and(|reason| reason.contains(&error)) {
                earlier.push(error);
            }
        }
        facts.insert("earlier_errors".into(), earlier.into());
        facts.insert("maybe_sent".into(), maybe_sent.into());
    }

    match form {
        Form::Json => {
            let mut document = facts;
            let headers =
                letter.headers().iter().map(|(name, text)| (name.clone(), Value::from(text.as_str())));
            document.insert("headers".into(), headers.collect::<Map<_, _>>().into());
            document.insert("payload".into(), letter.payload().map_or(Value::Null, output::Payload::json));
            output::print_json(&json!({ "dead": document }))?;
        }
        Form::Lines => {
            let times = LetterTimes::read(&store, config, std::slice::from_ref(&letter)).await?;
            output::print(format_letter(&letter, facts, &times))?;
        }
    }
    Ok(Exit::Fine)
}

fn format_letter(letter: &Letter, facts: Map<String, Value>, times: &LetterTimes) -> String {
    let mut table = Table::new(["DEAD LETTER", &letter.id().to_string()]);
    for (name, fact) in facts.into_iter().filter(|(name, _)| name != "id") {
        let text = match fact {
            Value::Null => "-".into(),
            Value::String(time) if name == "at" || name.ends_with("_at") => times.printed(letter, &time),
            Value::String(text) => text,
            Value::Array(texts) if texts.is_empty() => "-".into(),
            Value::Array(texts) => texts.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" | "),
            other => other.to_string(),
        };
        table.row([name.replace('_', " "), text]);
    }
    for (name, text) in letter.headers() {
        table.row([&format!("header {name}"), text]);
    }
    let payload = letter.payload().map_or_else(|| "    (none)\n".into(), output::Payload::lines);
    format!("{table}\npayload:\n{payload}")
}

impl LetterSelection {
    /// Returns an error message if the selection is empty or contradictory.
    fn usage_error(&self) -> Option<String> {
        if !self.ids.is_empty() {
            return self.filters.any().then(|| {
                "ids cannot be combined with filters: give either ids, or filters with or without --all"
                    .into()
            });
        }
        if !self.all && !self.filters.any() {
            return Some("no dead letters selected: give <ID>..., a filter such as --type, or --all".into());
        }
        self.filters.usage_error()
    }

    /// Returns whether the command only prints what it would change.
    const fn only_counts(&self) -> bool {
        self.dry_run || self.all && !self.yes
    }
}

/// Requeues or discards the selected dead letters, as `verb` says.
async fn decide(
    config: &Config,
    verb: Verb,
    selection: LetterSelection,
    allowed: Option<RequeueRisk>,
) -> anyhow::Result<Exit> {
    if let Some(usage_error) = selection.usage_error() {
        output::print_error(usage_error);
        return Ok(Exit::Usage);
    }

    let form = Form::of(selection.json);
    let ids = parse(config, &selection.ids)?;
    let store = open_store_for_outboxes(config).await?;
    let decider = Decider { store: &store, config, audit: selection.actor.audit(), allowed };
    let limit = selection.limit.unwrap_or(u64::MAX);

    // A consumer's dead letters may be in a queue of the broker instead of a table.
    if verb == Verb::Requeue && ids.is_empty() {
        match named_dead_queue(&selection.filters, config) {
            Some(queue) if queue::is_selected(&decider, queue, &selection).await? => {
                return queue::requeue(&decider, queue, &selection).await;
            }
            Some(_) => {}
            None => queue::note_remaining(selection.filters.queues(config)).await,
        }
    }

    // A dead letter that is older than the consumers' markers could be applied twice, so it needs `--force`.
    let refusal = match verb {
        Verb::Requeue | Verb::Renew if !selection.force => {
            too_old(&store, config, &ids, &selection.filters).await?
        }
        Verb::Requeue | Verb::Renew | Verb::Discard => None,
    };
    if selection.only_counts() {
        if let Some(refusal) = refusal {
            output::print_note(format_args!("this would be rejected without --force: {refusal}"));
        }
        return decision::plan(&decider, verb, &selection.filters, limit, form).await;
    }
    if let Some(refusal) = refusal {
        output::print_error(refusal);
        return Ok(Exit::Usage);
    }

    let pace = BatchPace::new(selection.rate)?;
    let action = decision::RequestedChange { verb, is_forced: selection.force };
    if ids.is_empty() {
        decision::decide_all(&decider, action, &selection.filters, limit, form, pace).await
    } else {
        decision::decide(&decider, action, &ids, form, pace).await
    }
}

/// Parses all ids first, so that a typo in one id changes nothing.
fn parse(config: &Config, ids: &[String]) -> anyhow::Result<Vec<LetterId>> {
    let mut parsed = Vec::with_capacity(ids.len());
    for id in ids {
        let id = LetterId::parse_for(config, id)?;
        if let LetterId::Event { outbox, .. } = &id {
            letter::outbox(config, outbox.as_deref())?;
        }
        parsed.push(id);
    }
    Ok(parsed)
}
