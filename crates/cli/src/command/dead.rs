//! `consign dead list|show|requeue|resolve|discard`: what was given up on either side, and what is decided about it.

use anyhow::Context;
use consign_config::parts;
use consign_config::{Config, ConfigArguments};
use consign_core::event::EventId;
use consign_operations::dead::{
    Decider, Filters, Letter, LetterId, Listing, Verb, find, letter, missing, too_old,
};
use consign_operations::output::{self, Exit, Form, Table};
use serde_json::{Map, Value, json};

use crate::actor::ActorArguments;
use crate::pace::{Pace, Rate, parse_rate};

mod decision;
mod resolve;

/// Of a reason, a list shows at most this many characters.
const REASON_SHOWN: usize = 100;

/// What `consign dead` is asked to do.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign dead list --reason \"rows\" --older-than 2h\n  consign dead show delivery:3\n  \
                  consign dead requeue delivery:3 outbox:e-17 --note \"the account exists now\"\n  \
                  consign dead requeue --type OrderCreated --rate 100\n  \
                  consign dead requeue --all --yes --rate 50/s\n  \
                  consign dead resolve e-19 --done re_123\n  \
                  consign dead discard outbox:e-18 --note TICKET-812\n  \
                  consign dead discard --reason \"too large\" --older-than 30d --dry-run\n\n\
                  Both sides in one list: DEAD rows of the outbox (outbox:EVENT_ID, or outbox/NAME:EVENT_ID when there are \
                  several) and deliveries a consumer gave up (delivery:ID). An event's id alone, as logs and messages have it, \
                  names the event, too."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List what waits for a decision, the oldest first.
    List {
        #[command(flatten)]
        filters: Filters,
        /// At most this many.
        #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
        limit: u32,
        /// Print one JSON document.
        #[arg(long)]
        json: bool,
    },
    /// Show one dead letter with its payload.
    Show {
        /// The dead letter, as the list calls it.
        #[arg(value_name = "ID")]
        id: String,
        /// Print one JSON document.
        #[arg(long)]
        json: bool,
    },
    /// Try again: an event is published under the same event id, a delivery is processed by its consumer.
    Requeue {
        #[command(flatten)]
        choice: Choice,
        /// The provider says that a doubtful effect was not done: send it under a new key. Only for events that are named.
        #[arg(long, requires = "ids", conflicts_with = "all")]
        new_effect: bool,
    },
    /// The provider says that a doubtful effect was done: record that, and send the follow-up event.
    Resolve(resolve::Arguments),
    /// Give up for good: an event becomes DISCARDED, a delivery is noted as discarded; both stay in their tables.
    Discard(Choice),
}

/// What `consign dead requeue` and `consign dead discard` are asked to do.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Names or filters choose. --all chooses everything that its filters let through, and without --yes only \
                  tells how many. What died again meanwhile is not taken twice.\n\n\
                  Events go in small batches. Each batch is a transaction with its lines of consign_audit; Ctrl-C stops \
                  between two and tells how far it got."
)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command line")]
struct Choice {
    /// The dead letters, as the list calls them.
    #[arg(value_name = "ID", conflicts_with = "all")]
    ids: Vec<String>,
    /// Everything that the filters let through.
    #[arg(long)]
    all: bool,
    /// With --all: do it, rather than tell how many.
    #[arg(long)]
    yes: bool,
    /// Tell how many, and do nothing.
    #[arg(long, conflicts_with_all = ["yes", "ids"])]
    dry_run: bool,
    #[command(flatten)]
    filters: Filters,
    /// At most this many.
    #[arg(long, value_name = "N", conflicts_with = "ids", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// Not faster than this, such as 50/s or 300/m.
    #[arg(long, value_name = "N/s", value_parser = parse_rate)]
    rate: Option<Rate>,
    /// Requeue what is older than replay_horizon_days or than a purge of markers, too: consumers whose markers are gone apply it a second time.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    actor: ActorArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

/// Lists, shows, requeues or discards.
pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    match arguments.action {
        Action::List { filters, limit, json } => list(&config, &filters, limit, Form::of(json)).await,
        Action::Show { id, json } => show(&config, &id, Form::of(json)).await,
        Action::Requeue { choice, new_effect } => {
            decide(&config, if new_effect { Verb::Renew } else { Verb::Requeue }, choice).await
        }
        Action::Resolve(arguments) => resolve::run(&config, arguments).await,
        Action::Discard(choice) => decide(&config, Verb::Discard, choice).await,
    }
}

async fn list(config: &Config, filters: &Filters, limit: u32, form: Form) -> anyhow::Result<Exit> {
    if let Some(mistake) = filters.mistake() {
        output::print_error(mistake);
        return Ok(Exit::Usage);
    }
    let store = parts::open_store(config).await?;
    let Listing { letters, notes, more } = filters.letters(&store, config, limit).await?;
    if form == Form::Json {
        let dead: Vec<Value> = letters.iter().map(|letter| letter.facts().into()).collect();
        output::print_json(&json!({ "dead": dead, "notes": notes, "more": more }))?;
    } else if letters.is_empty() {
        eprintln!("nothing dead waits for a decision");
    } else {
        output::print(table(&letters))?;
    }
    decision::tell(&notes);
    if more {
        eprintln!(
            "there are more than {limit}: raise --limit, or narrow with --type, --consumer or --reason"
        );
    }
    Ok(Exit::Fine)
}

fn table(letters: &[Letter]) -> Table {
    let mut table = Table::new(["ID", "TYPE", "FOR", "KEY", "ATTEMPTS", "AT", "REASON"]);
    for letter in letters {
        let attempts = letter.attempts().map_or_else(|| "-".into(), |attempts| attempts.to_string());
        let reason =
            letter.reason().map_or_else(|| "-".into(), |reason| output::shortened(reason, REASON_SHOWN));
        table.row([
            &letter.id().to_string(),
            letter.letter_type().unwrap_or("-"),
            letter.addressee().unwrap_or("-"),
            letter.key().unwrap_or("-"),
            &attempts,
            letter.at(),
            &reason,
        ]);
    }
    table
}

async fn show(config: &Config, id: &str, form: Form) -> anyhow::Result<Exit> {
    const ATTEMPTS_READ: u32 = 10;
    let id = LetterId::meant(config, id)?;
    let store = parts::open_store(config).await?;
    let letter = find(&store, config, &id).await?.with_context(|| missing(&id))?;
    let mut facts = letter.facts();
    if let Letter::Event { outbox, event, .. } = &letter {
        let outbox = store.outbox(letter::outbox(config, Some(outbox))?)?;
        let id = EventId::stored(event.event_id.as_str());
        let maybe_sent = !outbox.maybe_sent(std::slice::from_ref(&id)).await?.is_empty();
        // The reason may only say why no further attempt is safe; the failure that led to it is in the attempt log.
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
        Form::Lines => output::print(page(&letter, facts))?,
    }
    Ok(Exit::Fine)
}

/// One dead letter as a text.
fn page(letter: &Letter, facts: Map<String, Value>) -> String {
    let mut table = Table::new(["DEAD LETTER", &letter.id().to_string()]);
    for (name, fact) in facts.into_iter().filter(|(name, _)| name != "id") {
        let text = match fact {
            Value::Null => "-".into(),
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

impl Choice {
    /// A choice that cannot be meant.
    fn mistake(&self) -> Option<String> {
        if !self.ids.is_empty() {
            return self.filters.any().then(|| {
                "names and filters both choose: give names, or filters with or without --all".into()
            });
        }
        if !self.all && !self.filters.any() {
            return Some("say which: <ID>..., filters such as --type, or --all".into());
        }
        self.filters.mistake()
    }

    /// Whether it only asks how many.
    const fn asks(&self) -> bool {
        self.dry_run || self.all && !self.yes
    }
}

async fn decide(config: &Config, verb: Verb, choice: Choice) -> anyhow::Result<Exit> {
    if let Some(mistake) = choice.mistake() {
        output::print_error(mistake);
        return Ok(Exit::Usage);
    }
    let form = Form::of(choice.json);
    let ids = parse(config, &choice.ids)?;
    let store = parts::open_store(config).await?;
    let decider = Decider { store: &store, config, audit: choice.actor.audit() };
    let limit = choice.limit.unwrap_or(u64::MAX);
    let refusal = match verb {
        Verb::Requeue | Verb::Renew if !choice.force => {
            too_old(&store, config, &ids, &choice.filters).await?
        }
        Verb::Requeue | Verb::Renew | Verb::Discard => None,
    };
    if choice.asks() {
        if let Some(refusal) = refusal {
            output::print_note(format_args!("without --force it would be refused: {refusal}"));
        }
        return decision::plan(&decider, verb, &choice.filters, limit, form).await;
    }
    if let Some(refusal) = refusal {
        output::print_error(refusal);
        return Ok(Exit::Usage);
    }
    let pace = Pace::new(choice.rate)?;
    if ids.is_empty() {
        decision::decide_all(&decider, verb, &choice.filters, limit, form, pace).await
    } else {
        decision::decide(&decider, verb, &ids, form, pace).await
    }
}

/// Reads every id before anything is decided, so that a slip of the hand decides nothing.
fn parse(config: &Config, ids: &[String]) -> anyhow::Result<Vec<LetterId>> {
    let mut parsed = Vec::with_capacity(ids.len());
    for id in ids {
        let id = LetterId::meant(config, id)?;
        if let LetterId::Event { outbox, .. } = &id {
            letter::outbox(config, outbox.as_deref())?;
        }
        parsed.push(id);
    }
    Ok(parsed)
}
