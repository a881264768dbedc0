//! `consign replay`: sets SENT events back to NEW, so that a relay publishes them again with the same ids.
//!
//! It reads the selected events twice: first to count them and to check that a replay is safe, then to change them.
//!
//! A consumer with a queue and `push_to` skips a replayed event as a duplicate. So that its HTTP handler gets the
//! event again, [`PushReplay`] also replays the *push*, the outbox row that the consumer stored for that event.

use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use consign_config::parts::Store;
use consign_config::parts::store::connect::open_store_for_outboxes;
use consign_config::{Config, ConfigArguments, OutboxConfig};
use consign_core::event::EventId;
use consign_core::finding::counted;
use consign_core::printed::shell_option;
use consign_operations::changes::crossing::ConsumerChanges;
use consign_operations::output::{self, Exit, Progress};
use consign_operations::push_replay::{PushReplay, push_replay_commands};
use consign_operations::when::When;
use consign_operations::{effects, horizon};
use consign_store::Outbox;
use consign_store::destination::DestinationFilter;
use consign_store::operators::local_time::LocalTimes;
use consign_store::record::Audit;
use consign_store::replay::{ReplayEvent, ReplayFilter};
use serde_json::json;

use crate::actor::ActorArguments;
use crate::command::usage::{self, usage};
use crate::pace::{BatchPace, Rate, parse_rate};

pub mod window;

use window::{ReplayWindow, ResumeKey};

/// Number of rows that one query examines.
const PAGE: u32 = 5_000;
/// Maximum number of ids that fit in one statement.
const IDS_MAX: usize = 1_000;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign replay --type OrderCreated --since 1h --dry-run\n  consign replay --type \
     OrderCreated --since 1h --rate 200/s --note TICKET-812\n  consign replay --id e-17 --id e-18\n  \
     consign replay --aggregate 42 --until 2026-03-01T12:00:00Z\n\nConsumers skip an event that they have \
     already applied, as long as its deduplication record exists. Events older than replay_horizon_days are \
     therefore rejected with exit code 2, unless --force is given.\n\nEach small batch is one transaction, \
     which includes its rows in consign_audit. Ctrl-C stops after the current batch and prints a key for \
     --after. If the process is killed, resuming from the last printed key repeats about two seconds of \
     events; the audit log has the exact position."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    #[command(flatten)]
    selection: ReplaySelection,
    /// Maximum rate, such as 50/s or 300/m.
    #[arg(long, value_name = "N/s", default_value = "100/s", value_parser = parse_rate)]
    rate: Rate,
    /// Resume from the key that an interrupted replay printed. The other filters must be the same.
    #[arg(long, value_name = "KEY", value_parser = window::parse_key, conflicts_with_all = ["since", "until"])]
    after: Option<ResumeKey>,
    /// Print the number of events, their time range and the expected duration, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Also replay events whose deduplication records may be gone, or have a consumer's earlier name or key.
    /// Consumers may apply them again.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    actor: ActorArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

/// The filters that select events.
#[derive(Debug, clap::Args)]
struct ReplaySelection {
    /// Only the event with this id. May be repeated.
    #[arg(long = "id", value_name = "EVENT_ID")]
    ids: Vec<String>,
    /// Only events of this type.
    #[arg(long = "type", value_name = "TYPE")]
    event_type: Option<String>,
    /// Only events of this aggregate.
    #[arg(long, value_name = "ID")]
    aggregate: Option<String>,
    /// Only events for this destination, whether their row names it or a route selects it.
    #[arg(long, value_name = "NAME")]
    destination: Option<String>,
    /// Only events sent since WHEN: an age such as 1h, or a time such as 2026-03-01T12:00:00Z. A time without
    /// a zone is in the database's time zone.
    #[arg(long, value_name = "WHEN", value_parser = When::parse_start)]
    since: Option<When>,
    /// Only events sent until WHEN.
    #[arg(long, value_name = "WHEN", value_parser = When::parse_end)]
    until: Option<When>,
    /// The outbox. Required if there are several, unless the prefix of the ids identifies it.
    #[arg(long, value_name = "NAME")]
    outbox: Option<String>,
}

/// A summary of the selected events.
#[derive(Debug, Default)]
struct ReplayPlan {
    events: u64,
    /// A position in the table that precedes all selected events.
    start: Option<String>,
    /// The position of the last selected event.
    last: Option<String>,
    oldest: Option<String>,
    newest: Option<String>,
    /// The event that was written first. Its marker is the first to be purged.
    first_written: Option<ReplayEvent>,
    /// A selected HTTP call that relays will not send again, and the reason.
    withheld: Option<(EventId, String)>,
    /// Set if a consumer's name, key or push path has changed since a selected event. The consumer would not find
    /// that event's marker, and would apply it again.
    consumer_change: Option<String>,
}

/// The progress of a replay.
#[derive(Debug, Default)]
struct ReplayProgress {
    replayed: u64,
    /// Selected events that were no longer SENT when their batch ran.
    passed_over: u64,
    /// The value of `--after` that resumes behind the last batch.
    key: Option<String>,
    finished: bool,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let config = Arc::new(arguments.config.load()?);
    if let Some(usage_error) = arguments.usage_error() {
        output::print_error(usage_error);
        return Ok(Exit::Usage);
    }

    let outbox = outbox(&config, &arguments.selection)?;
    if let Some(table) = outbox.deleting_source() {
        let table = &table.table;
        let retries = &outbox.table;
        eprintln!(
            "note: published rows of {table} are not kept, so only events that moved to {retries} can be replayed"
        );
    }

    let store = open_store_for_outboxes(&config).await?;
    let mut replay = match Replay::open(&store, &config, outbox, &arguments).await {
        Ok(replay) => replay,
        Err(error) => return usage::report(error),
    };
    let plan = replay.plan(&config, arguments.dry_run).await?;
    let Some(plan) = plan else {
        eprintln!("stopped while counting: nothing was changed");
        return Ok(Exit::Failed);
    };

    let ReplaySelection { ids, destination, .. } = &arguments.selection;
    if (plan.events == 0 || !config.publishes()) && ids.is_empty() && destination.is_none() {
        for command in push_replay_commands(&config) {
            output::print_note(format_args!(
                "pushes whose events are not in this outbox are selected only by {command}"
            ));
        }
    }
    if let Some(reason) = plan.consumer_change.as_ref().filter(|_| arguments.force) {
        output::print_note(reason);
    }

    let refusal = refusal(&config, &plan).filter(|_| !arguments.force);
    if arguments.dry_run {
        replay.print_plan(&plan, refusal.as_deref(), &arguments).await?;
        return Ok(Exit::Fine);
    }
    if let Some(refusal) = refusal {
        output::print_error(refusal);
        return Ok(Exit::Usage);
    }

    let done = replay.execute(&plan, &arguments.actor.audit()).await?;
    replay.print_result(&plan, &done, arguments.json)
}

impl Arguments {
    fn usage_error(&self) -> Option<String> {
        let ReplaySelection { ids, event_type, aggregate, destination, since, until, .. } = &self.selection;
        let dated = since.is_some() || until.is_some() || self.after.is_some();
        let named = event_type.is_some() || aggregate.is_some() || destination.is_some();
        if ids.len() > IDS_MAX {
            return Some(format!(
                "{} ids exceed the limit of {IDS_MAX}: split them over several commands",
                ids.len()
            ));
        }
        (ids.is_empty() && !named && !dated).then(|| {
            "no events selected: give --id, --type, --aggregate, --destination, --since or --until".to_owned()
        })
    }
}

/// Returns the outbox that `--outbox` names, or else the one whose prefix all ids have, or else the only one.
fn outbox<'a>(config: &'a Config, selection: &ReplaySelection) -> anyhow::Result<&'a OutboxConfig> {
    let mut named = selection.ids.iter().map(|id| OutboxConfig::named_by(&config.outboxes, id));
    let by_ids = named.next().flatten().filter(|first| named.all(|other| other == Some(*first)));
    let name = selection.outbox.as_deref().or(by_ids.map(|outbox| outbox.name.as_str()));
    let names = || config.outboxes.iter().map(|outbox| outbox.name.as_str()).collect::<Vec<_>>().join(", ");
    match (name, config.outboxes.as_slice()) {
        (None, [only]) => Ok(only),
        (None, _) => bail!("there are several outboxes: give --outbox with one of {}", names()),
        (Some(name), outboxes) => match outboxes.iter().find(|outbox| outbox.name == name) {
            Some(outbox) => Ok(outbox),
            None => bail!("there is no outbox {name:?}: the config has {}", names()),
        },
    }
}

/// Returns why the replay needs `--force`. A consumer's change is named beside any other reason, because the flag
/// overrides both.
fn refusal(config: &Config, plan: &ReplayPlan) -> Option<String> {
    let consumer_change = plan.consumer_change.as_ref().map(|reason| {
        format!("{reason}; select only events that were written after the change, or give --force")
    });
    consumer_change
        .into_iter()
        .chain(repeat_refusal(config, plan))
        .reduce(|one, other| format!("{one}. Also, {other}"))
}

/// Returns a refusal if an HTTP call cannot be repeated, or a marker may have been purged.
fn repeat_refusal(config: &Config, plan: &ReplayPlan) -> Option<String> {
    if let Some((id, why)) = &plan.withheld {
        return Some(format!(
            "the HTTP call of event {id} {why}; filter with --type or --destination, or give --force to \
             make such events SENT again without a request"
        ));
    }
    let oldest = plan.first_written.as_ref().filter(|first| first.age > config.inbox.replay_horizon)?;
    let days = oldest.age.as_secs_f64() / Duration::from_hours(24).as_secs_f64();
    let oldest = if oldest.age == Duration::MAX {
        format!("the age of event {} is unknown, because its table has no timestamps", oldest.event_id)
    } else {
        format!("the oldest selected event, {}, is {days:.1} days old", oldest.event_id)
    };
    Some(format!(
        "{}; select newer events (--since uses the last send time, but a marker's age counts from when the \
         event was first applied), raise replay_horizon_days together with retention_days, or give --force",
        horizon::refusal(config, &oldest)
    ))
}

/// One pass over an outbox table.
struct Replay {
    outbox: Outbox,
    name: String,
    pushes: PushReplay,
    changes: ConsumerChanges,
    filter: ReplayFilter,
    window: ReplayWindow,
    /// The position in the table behind which a resumed replay starts.
    after: Option<String>,
    rate: Rate,
    pace: BatchPace,
    /// The timestamp column that `--since` and `--until` refer to.
    dated_by: &'static str,
}

impl Replay {
    async fn open(
        store: &Store,
        config: &Arc<Config>,
        table: &OutboxConfig,
        arguments: &Arguments,
    ) -> anyhow::Result<Self> {
        let selection = &arguments.selection;
        let outbox = store.outbox(table)?;
        let shape = outbox.shape().await?;
        let dated_by = if shape.has("sent_at") { "sent_at" } else { "created_at" };
        if dated_by == "created_at" {
            eprintln!(
                "note: {} has no column sent_at, so events are selected by created_at; `consign migrate` \
                 adds the column",
                table.table
            );
        }

        let (window, after) = if let Some(key) = &arguments.after {
            (key.window.clone(), Some(key.position.clone()))
        } else {
            (fix_window(&outbox, selection).await?, None)
        };
        let filter = ReplayFilter {
            ids: selection.ids.iter().map(|id| EventId::stored(id.as_str())).collect(),
            event_type: selection.event_type.clone(),
            aggregate: selection.aggregate.clone(),
            destination: selection
                .destination
                .as_ref()
                .map(|name| DestinationFilter::new(name.as_str(), &config.routes)),
            from: window.from.clone(),
            until: Some(window.until.clone()),
        };

        let pace = BatchPace::new(Some(arguments.rate))?;
        let pushes = PushReplay::open(config, store, &table.name).await?;
        let changes = ConsumerChanges::read(config, store).await?;
        for note in &changes.unchecked {
            output::print_note(note);
        }

        let name = table.name.clone();
        Ok(Self {
            outbox,
            name,
            pushes,
            changes,
            filter,
            window,
            after,
            rate: arguments.rate,
            pace,
            dated_by,
        })
    }

    /// Counts the selected events, and in a dry run also their pushes. Returns `None` if a signal interrupted the count.
    async fn plan(&mut self, config: &Config, is_dry_run: bool) -> anyhow::Result<Option<ReplayPlan>> {
        let mut plan = ReplayPlan::default();
        let mut progress = Progress::start();
        let mut after = self.after.clone();

        loop {
            let page = self.outbox.replay_page(&self.filter, after.as_deref(), PAGE).await?;
            let ids: Vec<EventId> = page.chosen.iter().map(|event| event.event_id.clone()).collect();
            if is_dry_run {
                // Without an audit record, this only counts the pushes.
                self.pushes.replay(&self.outbox, &ids, None).await?;
            }

            if plan.withheld.is_none() {
                plan.withheld = effects::withheld(config, &self.outbox, &ids).await?.into_iter().min();
            }
            if plan.consumer_change.is_none() {
                let earlier = page.chosen.iter().filter(|event| self.changes.may_precede(event.age));
                let earlier: Vec<&str> = earlier.map(|event| event.event_id.as_str()).collect();
                plan.consumer_change =
                    self.changes.check_replay(config, &self.name, &self.outbox, &earlier).await?;
            }

            if plan.events == 0 {
                plan.start = after;
            }
            for event in page.chosen {
                plan.events += 1;
                plan.last = Some(event.position.clone());
                if plan.newest.as_ref().is_none_or(|newest| *newest < event.at) {
                    plan.newest = Some(event.at.clone());
                }
                if plan.oldest.as_ref().is_none_or(|oldest| *oldest > event.at) {
                    plan.oldest = Some(event.at.clone());
                }
                if plan.first_written.as_ref().is_none_or(|first| first.age < event.age) {
                    plan.first_written = Some(event);
                }
            }

            if page.next.is_none() {
                return Ok(Some(plan));
            }
            if self.pace.is_stopped() {
                return Ok(None);
            }
            progress.update(|| format!("counting: {} so far", counted(plan.events, "event")));
            after = page.next;
        }
    }

    /// Replays in batches until all events are done or a signal arrives.
    async fn execute(&mut self, plan: &ReplayPlan, audit: &Audit) -> anyhow::Result<ReplayProgress> {
        let mut done = ReplayProgress::default();
        let mut progress = Progress::start();
        let mut after = plan.start.clone();

        loop {
            let page = self.outbox.replay_page(&self.filter, after.as_deref(), PAGE).await?;
            for batch in page.chosen.chunks(self.pace.batch()) {
                if !self.pace.next(batch.len()).await {
                    return Ok(done);
                }

                let ids: Vec<EventId> = batch.iter().map(|event| event.event_id.clone()).collect();
                // The pushes come first, because a resumed replay does not select an event that is NEW again.
                let pushed = self.pushes.replay(&self.outbox, &ids, Some(audit)).await;
                pushed.inspect_err(|_| print_resume_key(&done))?;
                let replayed = self.outbox.replay(&ids, audit).await;
                let replayed = replayed.inspect_err(|_| print_resume_key(&done))?;

                done.replayed += replayed.len() as u64;
                done.passed_over += (ids.len() - replayed.len()) as u64;
                done.key = batch.last().map(|event| self.window.key(&event.position));
                progress.update(|| {
                    let resume = shell_option("--after", done.key.as_deref().unwrap_or_default());
                    format!("replayed {} of {} so far; {resume}", done.replayed, plan.events)
                });
            }

            let has_last = page.chosen.iter().any(|event| Some(&event.position) == plan.last.as_ref());
            if page.next.is_none() || has_last {
                done.finished = true;
                return Ok(done);
            }
            after = page.next;
        }
    }

    async fn print_plan(
        &self,
        plan: &ReplayPlan,
        refusal: Option<&str>,
        arguments: &Arguments,
    ) -> anyhow::Result<()> {
        let seconds = self.rate.duration_of(plan.events).as_secs_f64();
        if arguments.json {
            output::print_json(&json!({
                "dry_run": true, "events": plan.events, "oldest": plan.oldest, "newest": plan.newest,
                "dated_by": self.dated_by, "from": self.window.from, "until": self.window.until,
                "seconds": seconds, "refused": refusal,
                "pushes": self.pushes.replayed, "pushes_skipped": self.pushes.skipped(),
            }))?;
        } else {
            let span = match (&plan.oldest, &plan.newest) {
                (Some(oldest), Some(newest)) => {
                    let times =
                        LocalTimes::read(self.outbox.database(), [oldest.as_str(), newest.as_str()]).await;
                    format!(", {} from {} to {}", self.dated_by, times.printed(oldest), times.printed(newest))
                }
                _ => String::new(),
            };
            output::print(format!(
                "{} would be replayed in {seconds:.1} s{span}\n",
                counted(plan.events, "event")
            ))?;
            if let Some(refusal) = refusal {
                output::print_note(format_args!("this would be rejected without --force: {refusal}"));
            }
        }

        self.print_pushes("would also be replayed");
        eprintln!("nothing was changed: remove --dry-run to replay the events");
        Ok(())
    }

    fn print_pushes(&self, verb: &str) {
        if self.pushes.replayed > 0 {
            eprintln!("pushes of these events that {verb}: {}", self.pushes.replayed);
        }
        for note in self.pushes.notes() {
            output::print_note(note);
        }
    }

    fn print_result(&self, plan: &ReplayPlan, done: &ReplayProgress, json: bool) -> anyhow::Result<Exit> {
        if json {
            output::print_json(&json!({
                "dry_run": false, "events": plan.events, "replayed": done.replayed,
                "passed_over": done.passed_over, "finished": done.finished, "after": done.key,
                "dated_by": self.dated_by, "pushes": self.pushes.replayed, "pushes_skipped": self.pushes.skipped(),
            }))?;
        } else {
            output::print(format!("replayed {} of {}\n", done.replayed, counted(plan.events, "event")))?;
        }
        self.print_pushes("were also replayed");
        if done.passed_over > 0 {
            eprintln!("skipped {} whose status was no longer SENT", counted(done.passed_over, "event"));
        }
        if done.finished {
            return Ok(Exit::Fine);
        }
        print_resume_key(done);
        Ok(Exit::Failed)
    }
}

fn print_resume_key(done: &ReplayProgress) {
    match &done.key {
        Some(key) => {
            let resume = shell_option("--after", key);
            eprintln!("stopped after {}; resume with {resume}", counted(done.replayed, "event"));
        }
        None => eprintln!("stopped before the first batch: nothing was changed"),
    }
}

/// Fixes both ends of the range, which excludes the events that are sent while the replay runs.
async fn fix_window(outbox: &Outbox, selection: &ReplaySelection) -> anyhow::Result<ReplayWindow> {
    let database = outbox.database();
    let from = match &selection.since {
        Some(since) => Some(since.in_database(database).await?),
        None => None,
    };
    let now = outbox.moment(Duration::ZERO).await?;
    if let Some(from) = from.as_ref().filter(|from| **from > now) {
        let times = LocalTimes::read(database, [from.as_str(), now.as_str()]).await;
        return Err(usage(format!(
            "--since is in the future: it means {}, and the time is now {}; write the time with its zone, because a \
             time without one is in the database's time zone",
            times.printed(from),
            times.printed(&now)
        )));
    }
    let until = match &selection.until {
        Some(until) => until.in_database(database).await?,
        None => now,
    };
    Ok(ReplayWindow { from, until })
}
