//! `consign conflicts list|show|resolve`: business keys that arrived again with different content.
//!
//! In a [`ConflictRecord`], the `existing` fields describe the message that was applied, and the others the one
//! that was received later. A *comparison* is the part of the content by which the two were found to differ.

use anyhow::{Context, bail};
use consign_config::parts;
use consign_config::{Config, ConfigArguments};
use consign_core::finding::counted;
use consign_operations::conflicts::{self, ComparedValue};
use consign_operations::lookup_errors::of_half;
use consign_operations::output::config_flag::with_config_flag;
use consign_operations::output::{self, Decisions, Exit, Form, Payload, Table};
use consign_store::Inbox;
use consign_store::operators::local_time::LocalTimes;
use consign_store::record::{ConflictFilter, ConflictRecord, REPROCESSING, SKIPPED};
use serde_json::{Map, Value, json};

use crate::actor::ActorArguments;

/// Maximum number of characters of compared content in a list.
const SHOWN: usize = 60;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign conflicts list --consumer points-award\n  consign conflicts show 3\n  consign \
         conflicts resolve 3 --keep --note \"the shop sent a wrong amount\"\n\nA conflict is a message \
         whose business key was already applied with different content. The first message stays in effect \
         until you resolve the conflict."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    #[command(subcommand)]
    action: ConflictsAction,
}

#[derive(Debug, clap::Subcommand)]
enum ConflictsAction {
    /// List conflicts, newest first.
    List(List),
    /// Show one conflict: the received message, and what is known about the applied one.
    Show {
        /// The conflict id, as shown by `consign conflicts list`.
        #[arg(value_name = "ID")]
        id: String,
        /// Print one JSON document.
        #[arg(long)]
        json: bool,
    },
    /// Resolve conflicts. Each decision is recorded in the audit log.
    #[command(after_help = RESOLVE_HELP)]
    Resolve(Resolve),
}

const RESOLVE_HELP: &str = "--keep: keep the change that was applied first. If the same conflicting content arrives again, the \
     conflict is reopened.\n\n--reprocess: let a running consumer apply the conflicting message as a NEW \
     operation, in addition to the first one. The conflict stays unresolved until then. The first operation is \
     NOT undone: points that it awarded stay awarded. If only one of the two may count, correct the \
     business tables yourself.\n\nExamples:\n  consign conflicts resolve 3 4 --keep --actor mei --note \
     \"typing error\"\n  consign conflicts resolve 5 --reprocess --note TICKET-812";

#[derive(Debug, clap::Args)]
struct List {
    /// Only conflicts of this consumer.
    #[arg(long, value_name = "NAME")]
    consumer: Option<String>,
    /// Only conflicts with this business key.
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    /// Include resolved conflicts.
    #[arg(long)]
    all: bool,
    /// Maximum number of conflicts to list.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    limit: u32,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("decision").required(true))]
struct Resolve {
    /// The ids of the conflicts to resolve.
    #[arg(value_name = "ID", required = true)]
    ids: Vec<String>,
    /// Keep the change that was applied first, and ignore the conflicting message.
    #[arg(long, group = "decision")]
    keep: bool,
    /// Apply the conflicting message as a new operation. The first operation is not undone.
    #[arg(long, group = "decision")]
    reprocess: bool,
    #[command(flatten)]
    actor: ActorArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

pub async fn run(mut arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    if let ConflictsAction::List(list) = &mut arguments.action {
        config.use_stored_names(&mut list.consumer);
    }
    match arguments.action {
        ConflictsAction::List(list) => self::list(&config, &list).await,
        ConflictsAction::Show { id, json } => show(&config, &id, Form::of(json)).await,
        ConflictsAction::Resolve(resolve) => self::resolve(&config, &resolve).await,
    }
}

async fn list(config: &Config, list: &List) -> anyhow::Result<Exit> {
    let store = parts::open_store(config).await?;
    let filter = ConflictFilter {
        consumer: list.consumer.clone(),
        key: list.key.clone(),
        before_id: None,
        unresolved_only: !list.all,
        // Read one extra row to detect whether the list is truncated.
        limit: list.limit + 1,
    };

    let found = store.inbox(config)?.conflicts(&filter).await;
    // A service without consumers need not have the table of conflicts.
    let mut conflicts = of_half(config.has_inbox(), found.map_err(Into::into))?;
    let limit = usize::try_from(list.limit).unwrap_or(usize::MAX);
    let more = conflicts.len() > limit;
    conflicts.truncate(limit);

    if list.json {
        let conflicts: Vec<Value> = conflicts.iter().map(summary_json).map(Value::Object).collect();
        output::print_json(&json!({ "conflicts": conflicts, "more": more }))?;
        return Ok(Exit::Fine);
    }

    let mut table =
        Table::new(["ID", "CONSUMER", "KEY", "RECEIVED", "APPLIED", "COUNT", "LAST SEEN", "RESOLUTION"]);
    let times = LocalTimes::read(&store.home, conflicts.iter().map(|it| &*it.last_seen_at)).await;
    for conflict in &conflicts {
        table.row([
            &conflict.id.to_string(),
            &conflict.consumer,
            &conflict.business_key,
            &output::shortened(&conflict.comparison, SHOWN),
            &output::shortened(&conflict.existing, SHOWN),
            &conflict.count.to_string(),
            &times.printed(&conflict.last_seen_at),
            conflict.resolution.as_deref().unwrap_or("-"),
        ]);
    }

    if table.is_empty() {
        eprintln!(
            "no conflicts{}",
            if list.all { "" } else { " to resolve; add --all to include resolved conflicts" }
        );
    } else {
        output::print(&table)?;
    }
    if more {
        eprintln!("the list stops at {}: raise --limit, or filter with --consumer and --key", list.limit);
    }
    Ok(Exit::Fine)
}

async fn show(config: &Config, id: &str, form: Form) -> anyhow::Result<Exit> {
    let id = parse(id)?;
    let store = parts::open_store(config).await?;
    let conflict = store.inbox(config)?.conflict(id).await?.with_context(|| not_found_message(id))?;
    let earlier = conflicts::applied_earlier(&store.inbox(config)?, std::slice::from_ref(&conflict)).await?;
    let earlier = earlier.into_values().next().unwrap_or_default();
    match form {
        Form::Json => {
            let mut document = summary_json(&conflict);
            document.insert("reprocessable".into(), can_reprocess(&conflict).into());
            document.insert("applied_earlier".into(), earlier.into());
            document.insert("headers".into(), headers_json(&conflict));
            document.insert("payload".into(), received_payload(&conflict).json());
            document.insert(
                "existing_payload".into(),
                applied_payload(&conflict).map_or(Value::Null, Payload::json),
            );
            output::print_json(&json!({ "conflict": document }))?;
        }
        Form::Lines => {
            let seen = [&*conflict.first_seen_at, &*conflict.last_seen_at];
            let times =
                LocalTimes::read(&store.home, seen.into_iter().chain(conflict.resolved_at.as_deref())).await;
            output::print(format_conflict(config, &conflict, &earlier, &times))?;
        }
    }
    Ok(Exit::Fine)
}

async fn resolve(config: &Config, resolve: &Resolve) -> anyhow::Result<Exit> {
    // Parse all ids first, so that a typo in one id changes nothing.
    let ids: Vec<i64> = resolve.ids.iter().map(|id| parse(id)).collect::<anyhow::Result<_>>()?;
    let store = parts::open_store(config).await?;
    let inbox = store.inbox(config)?;
    let audit = resolve.actor.audit();
    let mut decisions = Decisions::new(Form::of(resolve.json));
    for id in ids {
        let decided = if resolve.keep {
            inbox.keep_conflict(id, &audit).await
        } else {
            inbox.reprocess_conflict(id, &audit).await
        };
        match decided {
            Ok(true) if resolve.keep => decisions.done(id, "kept", "the first message stays in effect")?,
            Ok(true) => decisions.done(
                id,
                REPROCESSING,
                &format!(
                    "a running consumer will try to apply the message as a new operation, and the first operation \
                     is not undone; `consign conflicts show {id}` has the outcome"
                ),
            )?,
            Ok(false) => decisions.failed(id, &explain_unresolvable(&inbox, id).await),
            Err(error) => decisions.failed(id, &error.into()),
        }
    }
    Ok(decisions.end("resolved", Map::new())?)
}

/// Explains why the conflict `id` could not be resolved.
async fn explain_unresolvable(inbox: &Inbox, id: i64) -> anyhow::Error {
    match inbox.conflict(id).await {
        Ok(Some(conflict)) if conflict.resolved_at.is_none() => anyhow::anyhow!(
            "the conflict is being reprocessed: wait until a consumer has tried its message, or run `consign status` \
             to see why the message waits"
        ),
        Ok(Some(conflict)) => {
            let at = conflict.resolved_at.as_deref().unwrap_or("an unknown time");
            let at = LocalTimes::print(inbox.database(), at).await;
            anyhow::anyhow!(
                "the conflict was already {} at {at}; it reopens if the same content arrives again",
                conflict.resolution.as_deref().unwrap_or("resolved")
            )
        }
        Ok(None) => anyhow::anyhow!(not_found_message(id)),
        Err(error) => error.into(),
    }
}

fn parse(id: &str) -> anyhow::Result<i64> {
    match id.parse() {
        Ok(number) if number > 0 => Ok(number),
        _ => bail!("{id:?} is not a conflict id: use the number that `consign conflicts list` shows"),
    }
}

fn not_found_message(id: i64) -> String {
    format!("there is no conflict {id}: run `consign conflicts list --all` to see all conflicts")
}

/// Returns the JSON fields that `list` and `show` share, without payloads.
fn summary_json(conflict: &ConflictRecord) -> Map<String, Value> {
    let facts = json!({
        "id": conflict.id,
        "consumer": conflict.consumer,
        "key": conflict.business_key,
        "event_id": conflict.event_id,
        "existing_event_id": conflict.existing_event_id,
        "comparison": conflict.comparison,
        "existing": conflict.existing,
        "message_id": conflict.message_id,
        "message_type": conflict.message_type,
        "source": conflict.source,
        "payload_bytes": conflict.payload_bytes,
        "existing_payload_bytes": applied_bytes(conflict),
        "count": conflict.count,
        "first_seen_at": conflict.first_seen_at,
        "last_seen_at": conflict.last_seen_at,
        "resolution": conflict.resolution,
        "resolved_at": conflict.resolved_at,
    });
    match facts {
        Value::Object(facts) => facts,
        _ => Map::new(),
    }
}

/// A message that was stored truncated cannot be reprocessed.
fn can_reprocess(conflict: &ConflictRecord) -> bool {
    u64::try_from(conflict.payload.len()).is_ok_and(|kept| kept == conflict.payload_bytes)
}

fn headers_json(conflict: &ConflictRecord) -> Value {
    conflict
        .headers
        .iter()
        .map(|(name, text)| (name.clone(), Value::from(text.as_str())))
        .collect::<Map<_, _>>()
        .into()
}

fn received_payload(conflict: &ConflictRecord) -> Payload<'_> {
    Payload::new(&conflict.payload, conflict.payload_bytes)
}

fn applied_payload(conflict: &ConflictRecord) -> Option<Payload<'_>> {
    conflicts::applied_payload(conflict).map(|whole| Payload::new(whole, whole.len() as u64))
}

fn applied_bytes(conflict: &ConflictRecord) -> Option<u64> {
    conflicts::applied_payload(conflict).map(|whole| whole.len() as u64)
}

/// Formats a conflict for `show`: shared fields, both versions side by side, then both payloads.
fn format_conflict(
    config: &Config,
    conflict: &ConflictRecord,
    earlier: &[String],
    times: &LocalTimes,
) -> String {
    let or_none = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".into());
    let mut common = Table::new(["CONFLICT", &conflict.id.to_string()]);
    let resolution = match (&conflict.resolution, &conflict.resolved_at) {
        (Some(resolution), Some(at)) => format!("{resolution} at {}", times.printed(at)),
        (Some(resolution), None) => format!("unresolved: {resolution}"),
        (None, _) => "unresolved".into(),
    };
    let message = format!("{} ({})", or_none(&conflict.message_id), or_none(&conflict.message_type));
    common
        .row(["consumer", &conflict.consumer])
        .row(["key", &conflict.business_key])
        .row(["source", &conflict.source])
        .row(["message", &message])
        .row(["count", &conflict.count.to_string()])
        .row(["first seen", &times.printed(&conflict.first_seen_at)])
        .row(["last seen", &times.printed(&conflict.last_seen_at)])
        .row(["resolution", &resolution]);
    for (name, text) in &conflict.headers {
        common.row([&format!("header {name}"), text]);
    }

    let bytes = |bytes: Option<u64>| bytes.map_or_else(|| "-".into(), |bytes| counted(bytes, "byte"));
    let mut sides = Table::new(["", "RECEIVED", "APPLIED"]);
    sides
        .row(["event id", &or_none(&conflict.event_id), &or_none(&conflict.existing_event_id)])
        .row(["comparison", &conflict.comparison, &conflict.existing])
        .row(["payload", &bytes(Some(conflict.payload_bytes)), &bytes(applied_bytes(conflict))]);
    // A fingerprint means nothing to a reader, so add the values that it covers.
    let joined = |values: Vec<ComparedValue<'_>>| conflicts::join_values(&values);
    let received = conflicts::received_values(config, conflict).map(joined);
    if let Some(received) = received.filter(|received| *received != conflict.comparison) {
        let applied = conflicts::applied_values(config, conflict).map_or_else(|| "not known".into(), joined);
        sides.row(["values", &received, &applied]);
    }
    for content in earlier {
        sides.row(["also applied", "", content]);
    }

    let existing = applied_payload(conflict).map_or_else(
        || "    (not known: no stored payload is proved by the marker's fingerprint)\n".into(),
        Payload::lines,
    );
    let hint = match (conflict.resolution.as_deref(), can_reprocess(conflict)) {
        (Some(REPROCESSING), _) => {
            "\nThe message is not applied yet. `consign status` shows whether it is waiting or has \
             become a dead letter.\n"
                .into()
        }
        (Some(SKIPPED), _) => format!(
            "\nThe message was not applied, because its aggregate already has a later version or state. Correct \
             the\nbusiness tables if they lack its change, then run `consign conflicts resolve {} --keep`.\n",
            conflict.id
        ),
        (Some(_), _) => String::new(),
        (None, true) => format!(
            "\nResolve it with `consign conflicts resolve {0} --keep` or `consign conflicts resolve {0} \
             --reprocess`.\n",
            conflict.id
        ),
        (None, false) => format!(
            "\nThe message was stored truncated, so it cannot be reprocessed. Handle it manually, then \
             run\n`consign conflicts resolve {0} --keep`.\n",
            conflict.id
        ),
    };
    format!(
        "{common}\n{sides}\nreceived payload:\n{}\napplied payload:\n{existing}{}",
        received_payload(conflict).lines(),
        with_config_flag(&hint)
    )
}
