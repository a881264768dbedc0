//! `consign replay`: SENT events go back to NEW, and a relay publishes them again under the same event ids.
//!
//! - `window`: which events, by date, and where a stopped replay goes on.

use consign_store::Outbox;
use consign_store::diagnostic::counted;
use std::time::Duration;

use anyhow::bail;
use consign_config::parts::{self, Store};
use consign_config::{Config, ConfigArguments, OutboxConfig};
use consign_core::event::EventId;
use consign_operations::output::{self, Exit, Progress};
use consign_operations::{effects, horizon};
use consign_store::destination::DestinationFilter;
use consign_store::record::Audit;
use consign_store::replay::{ReplayEvent, ReplayFilter};
use serde_json::json;

use crate::actor::ActorArguments;
use crate::pace::{Pace, Rate, parse_rate};

pub mod window;

use window::{Key, Moment, Window};

/// Rows read at once while the table is walked.
const PAGE: u32 = 5_000;
/// More ids than this do not fit one statement.
const IDS_MAX: usize = 1_000;

/// What `consign replay` is asked to do.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  consign replay --type OrderCreated --since 1h --dry-run\n  \
                  consign replay --type OrderCreated --since 1h --rate 200/s --note TICKET-812\n  \
                  consign replay --id e-17 --id e-18\n  consign replay --aggregate 42 --until \"2026-03-01 12:00\"\n\n\
                  Consumers that applied an event before see a repeat, as long as their markers are kept: events older than \
                  replay_horizon_days are refused with exit code 2 unless --force is given.\n\n\
                  It works in small batches, each a transaction with its lines of consign_audit. Ctrl-C stops between two and \
                  tells the key with which --after goes on; after a kill the last key told repeats what was replayed \
                  since, two seconds' worth; the audit holds the exact place.")]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    #[command(flatten)]
    choice: Choice,
    /// Not faster than this, such as 50/s or 300/m.
    #[arg(long, value_name = "N/s", default_value = "100/s", value_parser = parse_rate)]
    rate: Rate,
    /// Go on behind this key, which an earlier replay told; the other filters must be the same.
    #[arg(long, value_name = "KEY", value_parser = window::parse_key, conflicts_with_all = ["since", "until"])]
    after: Option<Key>,
    /// Tell how many events, from when to when, and how long it takes; change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Replay events whose markers may be gone: consumers may apply them a second time.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    actor: ActorArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

/// Which events.
#[derive(Debug, clap::Args)]
struct Choice {
    /// This event; may be repeated.
    #[arg(long = "id", value_name = "EVENT_ID")]
    ids: Vec<String>,
    /// Of this event type.
    #[arg(long = "type", value_name = "TYPE")]
    event_type: Option<String>,
    /// Of this aggregate.
    #[arg(long, value_name = "ID")]
    aggregate: Option<String>,
    /// For this destination: their row names it, or the routes send their type there.
    #[arg(long, value_name = "NAME")]
    destination: Option<String>,
    /// Sent since then: an age such as 1h, or a date such as "2026-03-01 12:00" in the time zone of the store.
    #[arg(long, value_name = "WHEN", value_parser = window::parse_moment)]
    since: Option<Moment>,
    /// Sent until then.
    #[arg(long, value_name = "WHEN", value_parser = window::parse_moment)]
    until: Option<Moment>,
    /// In this outbox; needed where there are several, unless the prefix of the ids tells.
    #[arg(long, value_name = "NAME")]
    outbox: Option<String>,
}

/// What is to be replayed.
#[derive(Debug, Default)]
struct Plan {
    events: u64,
    /// By date.
    oldest: Option<String>,
    newest: Option<String>,
    /// The event that was written first, whose marker is the first to go.
    first_written: Option<ReplayEvent>,
    /// An effect among them that no relay sends again, and why.
    withheld: Option<(EventId, String)>,
}

/// How far a replay got.
#[derive(Debug, Default)]
struct Done {
    replayed: u64,
    passed_over: u64,
    key: Option<String>,
    finished: bool,
}

/// Plans or replays.
pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    if let Some(mistake) = arguments.mistake() {
        output::print_error(mistake);
        return Ok(Exit::Usage);
    }
    let outbox = outbox(&config, &arguments.choice)?;
    let store = parts::open_store(&config).await?;
    let mut replay = Replay::open(&store, &config, outbox, &arguments).await?;
    let plan = replay.plan(&config).await?;
    let Some(plan) = plan else {
        eprintln!("stopped while counting: nothing was done");
        return Ok(Exit::Failed);
    };
    let refusal = refusal(&config, &plan).filter(|_| !arguments.force);
    if arguments.dry_run {
        replay.tell_plan(&plan, refusal.as_deref(), &arguments)?;
        return Ok(Exit::Fine);
    }
    if let Some(refusal) = refusal {
        output::print_error(refusal);
        return Ok(Exit::Usage);
    }
    let done = replay.carry_out(&plan, &arguments.actor.audit()).await?;
    replay.tell(&plan, &done, arguments.json)
}

impl Arguments {
    fn mistake(&self) -> Option<String> {
        let Choice { ids, event_type, aggregate, destination, since, until, .. } = &self.choice;
        let dated = since.is_some() || until.is_some() || self.after.is_some();
        let named = event_type.is_some() || aggregate.is_some() || destination.is_some();
        if ids.len() > IDS_MAX {
            return Some(format!("{} ids are more than {IDS_MAX}: give fewer at once", ids.len()));
        }
        (ids.is_empty() && !named && !dated).then(|| {
            "say which events: --id, --type, --aggregate, --destination, --since or --until".to_owned()
        })
    }
}

fn outbox<'a>(config: &'a Config, choice: &Choice) -> anyhow::Result<&'a OutboxConfig> {
    let mut named = choice.ids.iter().map(|id| OutboxConfig::named_by(&config.outboxes, id));
    let by_ids = named.next().flatten().filter(|first| named.all(|other| other == Some(*first)));
    let name = choice.outbox.as_deref().or(by_ids.map(|outbox| outbox.name.as_str()));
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

/// Why the plan must not be carried out, when an effect is among its events, or a marker of one may be gone.
fn refusal(config: &Config, plan: &Plan) -> Option<String> {
    if let Some((id, why)) = &plan.withheld {
        return Some(format!(
            "the effect of {id} {why}; choose by --type or --destination, or give --force: such events then become SENT again without a request"
        ));
    }
    let oldest = plan.first_written.as_ref().filter(|first| first.age > config.inbox.replay_horizon)?;
    let days = oldest.age.as_secs_f64() / Duration::from_hours(24).as_secs_f64();
    let oldest = format!("the oldest event chosen, {}, is {days:.1} days old", oldest.event_id);
    Some(format!(
        "{}; choose younger events (--since goes by when an event was sent last, its marker by when it was applied first), \
         raise replay_horizon_days together with retention_days, or give --force",
        horizon::refusal(config, &oldest)
    ))
}

/// One walk over one table.
struct Replay {
    outbox: Outbox,
    filter: ReplayFilter,
    window: Window,
    after: Option<String>,
    rate: Rate,
    pace: Pace,
    /// The column that dates an event.
    dated_by: &'static str,
}

impl Replay {
    async fn open(
        store: &Store,
        config: &Config,
        table: &OutboxConfig,
        arguments: &Arguments,
    ) -> anyhow::Result<Self> {
        let choice = &arguments.choice;
        let outbox = store.outbox(table)?;
        let shape = outbox.shape().await?;
        let dated_by = if shape.has("sent_at") { "sent_at" } else { "created_at" };
        if dated_by == "created_at" {
            eprintln!(
                "note: {} has no column sent_at: events are dated by created_at; `consign migrate` adds it",
                table.table
            );
        }
        let (window, after) = if let Some(key) = &arguments.after {
            (key.window.clone(), Some(key.position.clone()))
        } else {
            // An end that is set once keeps the replay from what was sent after it began.
            let until = choice.until.clone().unwrap_or(Moment::Ago(Duration::ZERO));
            let from = match &choice.since {
                Some(since) => Some(date(&outbox, since).await?),
                None => None,
            };
            (Window { from, until: date(&outbox, &until).await? }, None)
        };
        let filter = ReplayFilter {
            ids: choice.ids.iter().map(|id| EventId::stored(id.as_str())).collect(),
            event_type: choice.event_type.clone(),
            aggregate: choice.aggregate.clone(),
            destination: choice
                .destination
                .as_ref()
                .map(|name| DestinationFilter::new(name.as_str(), &config.routes)),
            from: window.from.clone(),
            until: Some(window.until.clone()),
        };
        let pace = Pace::new(Some(arguments.rate))?;
        Ok(Self { outbox, filter, window, after, rate: arguments.rate, pace, dated_by })
    }

    /// Counts what is chosen. `None` when somebody asked to stop.
    async fn plan(&self, config: &Config) -> anyhow::Result<Option<Plan>> {
        let mut plan = Plan::default();
        let mut progress = Progress::start();
        let mut after = self.after.clone();
        loop {
            let page = self.outbox.replay_page(&self.filter, after.as_deref(), PAGE).await?;
            if plan.withheld.is_none() {
                let ids: Vec<EventId> = page.chosen.iter().map(|event| event.event_id.clone()).collect();
                plan.withheld = effects::withheld(config, &self.outbox, &ids).await?.into_iter().min();
            }
            for event in page.chosen {
                plan.events += 1;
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
            if !page.more {
                return Ok(Some(plan));
            }
            if self.pace.is_stopped() {
                return Ok(None);
            }
            progress.tell(|| format!("counting: {} events so far", plan.events));
            after = page.last;
        }
    }

    /// Replays batch by batch until the end of the walk, or until somebody asks to stop.
    async fn carry_out(&mut self, plan: &Plan, audit: &Audit) -> anyhow::Result<Done> {
        let mut done = Done::default();
        let mut progress = Progress::start();
        let mut after = self.after.clone();
        loop {
            let page = self.outbox.replay_page(&self.filter, after.as_deref(), PAGE).await?;
            for batch in page.chosen.chunks(self.pace.batch()) {
                if !self.pace.next(batch.len()).await {
                    return Ok(done);
                }
                let ids: Vec<EventId> = batch.iter().map(|event| event.event_id.clone()).collect();
                let replayed = self.outbox.replay(&ids, audit).await;
                let replayed = replayed.inspect_err(|_| tell_key(&done))?;
                done.replayed += replayed.len() as u64;
                done.passed_over += (ids.len() - replayed.len()) as u64;
                done.key = batch.last().map(|event| self.window.key(&event.position));
                progress.tell(|| {
                    let key = done.key.as_deref().unwrap_or_default();
                    format!("replayed {} of {} so far; --after {key}", done.replayed, plan.events)
                });
            }
            if !page.more {
                done.finished = true;
                return Ok(done);
            }
            after = page.last;
        }
    }

    fn tell_plan(&self, plan: &Plan, refusal: Option<&str>, arguments: &Arguments) -> anyhow::Result<()> {
        let seconds = self.rate.span(plan.events).as_secs_f64();
        if arguments.json {
            output::print_json(&json!({
                "dry_run": true, "events": plan.events, "oldest": plan.oldest, "newest": plan.newest,
                "dated_by": self.dated_by, "from": self.window.from, "until": self.window.until,
                "seconds": seconds, "refused": refusal,
            }))?;
        } else {
            let span = match (&plan.oldest, &plan.newest) {
                (Some(oldest), Some(newest)) => format!(", {} from {oldest} to {newest}", self.dated_by),
                _ => String::new(),
            };
            output::print(format!(
                "{} would be replayed in {seconds:.1} s{span}\n",
                counted(plan.events, "event")
            ))?;
            if let Some(refusal) = refusal {
                output::print_note(format_args!("without --force it would be refused: {refusal}"));
            }
        }
        eprintln!("nothing was done: leave out --dry-run to do it");
        Ok(())
    }

    fn tell(&self, plan: &Plan, done: &Done, json: bool) -> anyhow::Result<Exit> {
        if json {
            output::print_json(&json!({
                "dry_run": false, "events": plan.events, "replayed": done.replayed,
                "passed_over": done.passed_over, "finished": done.finished, "after": done.key,
                "dated_by": self.dated_by,
            }))?;
        } else {
            output::print(format!("replayed {} of {}\n", done.replayed, counted(plan.events, "event")))?;
        }
        if done.passed_over > 0 {
            eprintln!("{} were no longer SENT when their turn came: they were passed over", done.passed_over);
        }
        if done.finished {
            return Ok(Exit::Fine);
        }
        tell_key(done);
        Ok(Exit::Failed)
    }
}

fn tell_key(done: &Done) {
    match &done.key {
        Some(key) => eprintln!("stopped after {}; go on with --after {key}", counted(done.replayed, "event")),
        None => eprintln!("stopped before the first batch: nothing was done"),
    }
}

async fn date(outbox: &Outbox, moment: &Moment) -> anyhow::Result<String> {
    match moment {
        Moment::Ago(age) => Ok(outbox.moment(*age).await?),
        Moment::Date(date) => Ok(date.clone()),
    }
}
