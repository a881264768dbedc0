//! `consign reconcile`: compares business rows, events and effects, and makes the repairs that are safe.
//!
//! [`Reconciler`] does the work. This file reads the flags and decides the exit code, and `report` prints the
//! results. A *check* is one comparison, and a *repair* replays or appends a missing event. Two safeguards apply to
//! repairs: a [`Hold`] keeps back one event that is risky or needless to send, and a *refusal* rejects the whole
//! plan if it is suspiciously large.

use std::num::NonZeroU32;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use consign::shutdown::{Shutdown, shutdown};
use consign_config::parts::{self, Store};
use consign_config::{Config, ConfigArguments};
use consign_operations::age;
use consign_operations::output::{self, Exit, Form, Progress};
use consign_operations::reconcile::continuous::losses::{accept_losses, check_reported};
use consign_operations::reconcile::repair::review::{Hold, Risk, review_repairs};
use consign_operations::reconcile::repair::{self, REPAIRS_MAX};
use consign_operations::reconcile::{self, Checked, Options, Reconciler};

use crate::actor::ActorArguments;
use crate::signals;

mod report;

use report::RepairRow;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign reconcile\n  consign reconcile --check points-award --grace 0s --json\n  \
         consign reconcile --continue\n  consign reconcile --repair\n  consign reconcile --repair --yes \
         --note TICKET-812\n  consign reconcile --reported --repair\n  consign reconcile --accept points-award \
         --note TICKET-813\n  consign reconcile --history\n\nEach consumer has a check that compares its \
         sent events (left side) with its deduplication records (right side). [[reconcile.check]] adds \
         checks of business rows and balances. A key is `missing` if only the left side has it, `extra` if \
         only the right side has it, and `different` if the values differ.\n\nExit codes: 0 no \
         discrepancies, 1 a check or repair failed, 2 a repair needs --force, 3 discrepancies found."
)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command line")]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// Run only this check: a consumer's name or the name of a [[reconcile.check]]. May be repeated.
    #[arg(long = "check", value_name = "NAME")]
    checks: Vec<String>,
    /// Skip rows that are newer than this, such as 0s or 2h [default: grace_seconds in the config].
    #[arg(long, value_name = "AGE", value_parser = age::parse)]
    grace: Option<Duration>,
    /// Maximum read rate, or 0 for no limit [default: rows_per_second in the config].
    #[arg(long, value_name = "N")]
    rows_per_second: Option<u32>,
    /// Resume the last run on this machine after it was stopped, was killed or failed.
    #[arg(long = "continue")]
    continues: bool,
    /// Show which discrepancies can be repaired.
    #[arg(long)]
    repair: bool,
    /// With --repair: make the repairs, at most 50,000 for each check.
    #[arg(long, requires = "repair")]
    yes: bool,
    /// With --repair: repair even if a check has more than 1,000 discrepancies, or more than 1 % of its keys.
    /// Up to 100 lost events usually need no --force.
    #[arg(long, requires = "repair")]
    force: bool,
    /// With --repair: also send the events that are held back because of this risk. May be repeated.
    #[arg(long = "allow", value_name = "RISK", value_delimiter = ',', requires = "repair")]
    allowed: Vec<Risk>,
    /// Check only the events that `consign status` reports as missing or overdue, instead of scanning the tables.
    #[arg(long, conflicts_with_all = ["continues", "grace", "history"])]
    reported: bool,
    /// Accept the lost and unchecked events that `consign status` reports for this consumer, instead of starting a run.
    #[arg(long, value_name = "CONSUMER", conflicts_with_all = ["checks", "repair", "reported", "continues", "grace", "history"])]
    accept: Option<String>,
    /// List recent runs instead of starting one.
    #[arg(long, conflicts_with_all = ["repair", "continues", "grace", "rows_per_second"])]
    history: bool,
    #[command(flatten)]
    actor: ActorArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

pub async fn run(mut arguments: Arguments) -> anyhow::Result<Exit> {
    let config = Arc::new(arguments.config.load()?);
    config.use_stored_names(arguments.checks.iter_mut().chain(&mut arguments.accept));
    for table in config.outboxes.iter().filter_map(|outbox| Some(&outbox.deleting_source()?.table)) {
        output::print_note(format_args!(
            "published rows of {table} are not kept, so only its events that moved to the retry table are compared"
        ));
    }

    let options = match arguments.options(&config) {
        Ok(options) => options,
        Err(usage_error) => {
            output::print_error(usage_error);
            return Ok(Exit::Usage);
        }
    };

    let store = parts::open_store(&config).await?;
    let form = Form::of(arguments.json);
    let grace = options.grace;
    if arguments.history {
        report::print_history(&store.home, &options.checks, form).await?;
        return Ok(Exit::Fine);
    }
    if let Some(consumer) = &arguments.accept {
        let accepted = accept_losses(&store.home, consumer, &arguments.actor.audit()).await?;
        report::print_accepted(consumer, accepted, form)?;
        return Ok(Exit::Fine);
    }

    let progress = Mutex::new(Progress::start());
    let on_progress = |line| progress.lock().unwrap_or_else(PoisonError::into_inner).update(|| line);
    let reconciler = Reconciler::open(&config, options, &on_progress).await;
    let (trigger, mut stop) = shutdown();
    signals::watch_between_steps(trigger)?;
    let all = tokio::select! {
        all = Box::pin(reconciler.run(&store.home)), if !arguments.reported => all?,
        all = Box::pin(check_reported(&reconciler, &store.home)), if arguments.reported => all,
        () = stop.requested() => {
            anyhow::bail!("stopped: run the same command {}", if arguments.reported { "again" } else { "with --continue to resume" })
        }
    };

    let (repairs, repair_exit) = if arguments.repair {
        arguments.repair(&reconciler, &store, &all, &mut stop).await
    } else {
        (Vec::new(), None)
    };
    report::print(&all, &repairs, grace, form)?;

    let is_consistent =
        all.iter().flat_map(|checked| &checked.outcome).all(|outcome| outcome.counts.discrepancies() == 0);
    // A failed check decides the exit code first, then a rejected or failed repair, then a discrepancy.
    let failed = all.iter().any(|checked| checked.outcome.is_err()).then_some(Exit::Failed);
    Ok(failed.or(repair_exit).unwrap_or(if is_consistent { Exit::Fine } else { Exit::Findings }))
}

impl Arguments {
    fn options(&self, config: &Config) -> Result<Options, String> {
        let mut checks = reconcile::checks(config);
        let usual = Options::of(config);
        if checks.is_empty() {
            return Err(
                "there is nothing to compare: add the config of the producing or consuming service under \
                 [database.NAME], or add a [[reconcile.check]]"
                    .into(),
            );
        }
        if let Some(unknown) = self.checks.iter().chain(&self.accept).find(|name| !checks.contains(name)) {
            return Err(format!(
                "there is no check {unknown:?}: use {} with one of {}",
                if self.accept.is_some() { "--accept" } else { "--check" },
                checks.join(", ")
            ));
        }
        checks.retain(|name| self.checks.is_empty() || self.checks.contains(name));
        Ok(Options {
            checks,
            grace: self.grace.unwrap_or(usual.grace),
            rows_per_second: self.rows_per_second.map_or(usual.rows_per_second, NonZeroU32::new),
            continues: self.continues,
        })
    }

    /// Plans or makes the repairs. Also returns an exit code if they were rejected or failed.
    async fn repair<'r>(
        &self,
        reconciler: &'r Reconciler<'_>,
        store: &Store,
        all: &'r [Checked],
        stop: &mut Shutdown,
    ) -> (Vec<RepairRow<'r>>, Option<Exit>) {
        let mut plan = reconciler.plan(all);
        let reviewed = tokio::select! {
            reviewed = Box::pin(review_repairs(reconciler, store, &mut plan, &self.allowed)) => reviewed,
            () = stop.requested() => Err(anyhow::anyhow!("the command was stopped")),
        };
        if let Err(error) = reviewed {
            output::print_error(format_args!(
                "cannot check whether the repairs are safe, so none was made: {error:#}"
            ));
            return (Vec::new(), Some(Exit::Failed));
        }

        // The refusal compares the discrepancies with the number of checked keys. `--reported` checks only suspect
        // events, so that share would mean nothing.
        let refusal = repair::refusal(all, &plan).filter(|_| !self.force && !self.reported);
        if all.iter().flat_map(|checked| &checked.outcome).any(|outcome| outcome.named.len() >= REPAIRS_MAX) {
            output::print_note(format_args!(
                "one run makes at most {REPAIRS_MAX} repairs for a check: run the command again, or use `consign replay`"
            ));
        }

        let mut exit = None;
        match (refusal, self.yes) {
            _ if plan.is_empty() => output::print_note("no discrepancy can be repaired automatically"),
            _ if plan.iter().all(|repair| Hold::of(repair).is_some()) => {
                output::print_note(
                    "nothing was repaired: each event is held back, for the reason in the plan",
                );
            }
            (Some(refusal), false) => {
                output::print_note(format_args!("this would be rejected without --force: {refusal}"));
            }
            (None, false) => output::print_note("nothing was repaired: add --yes"),
            (Some(refusal), true) => {
                output::print_error(refusal);
                exit = Some(Exit::Usage);
            }
            (None, true) => {
                let results = reconciler.repair(store, &plan, &self.actor.audit()).await;
                let mut errors = results.iter().filter_map(|result| result.as_ref().err());
                exit = errors.any(|error| !error.is::<Hold>()).then_some(Exit::Failed);
                return (plan.into_iter().zip(results.into_iter().map(Some)).collect(), exit);
            }
        }
        (plan.into_iter().map(|repair| (repair, None)).collect(), exit)
    }
}
