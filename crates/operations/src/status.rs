//! The current counts of a service's databases and brokers, with stuck events and messages grouped by their last error.
//!
//! [`Status`] serializes to the document of `consign status --json`, so its field names are API.
//!
//! - `outboxes`, `consumers`, `order`, `groups`, `checks` and `read_only` read their parts. `waiting` groups stuck events
//!   and messages, and `dead_causes` compares the errors of dead letters.
//! - `workloads` joins the counts of each consumer, and `processes` reads the reports of running processes.
//! - `notes` collects what fits no table, and `summary` selects the worst of many outboxes.

use consign_config::parts::Store;
use consign_config::parts::store::connect::has_shards;
use consign_config::parts::store::transactions::judge as judge_transactions;
use consign_config::{At, Config};
use consign_core::finding::{Finding, Severity, counted};
use consign_core::ports::StoreError;
use consign_core::problem::Problem;
use consign_core::transaction::marker::MarkerStore;
use consign_store::driver::catalog::check_not_hidden;
use consign_store::driver::failure::is_missing;
use consign_store::inbox::cutoff::future_cutoff_findings;
use consign_store::inbox::{inbox_status, probe_markers};
use consign_store::mapping::Identifier;
use consign_store::outbox::queries::status::Totals;
use consign_store::status::{HeldDeliveries, InboxStatus};
use serde::Serialize;
use serde_json::Value;

use crate::changes::routes::{diverted_applied_types, diverted_declared_types};
use crate::changes::{consumer_changes, unless_missing};
use crate::lookup_errors::is_unavailable;
use crate::output::Exit;
use crate::pause::{self, Pause};
use crate::problems::processes::reported;
use crate::problems::waiting::skip_advice;
use crate::problems::{Assessment, RuntimeProblem};
use crate::reconcile::continuous::report::VerificationReport;
use crate::relayed_tables::{check_record, lacks_worker};
use crate::schema_layout::unread_outbox_findings;

pub(crate) mod checks;
mod consumers;
mod dead_causes;
mod groups;
mod notes;
pub(crate) mod order;
pub(crate) mod outboxes;
pub(crate) mod processes;
mod read_only;
mod summary;
mod waiting;
pub(crate) mod workloads;

use checks::CheckRow;
use consumers::{BacklogRow, ConsumerRow, PushRow};
use notes::Notes;
use order::{BlockingMessage, SpreadQueue};
pub use outboxes::OutboxesStatus;
use processes::ProcessReport;
use waiting::WaitingMessages;
use workloads::Workload;

#[derive(Debug, Serialize)]
pub struct Status {
    #[serde(flatten)]
    pub assessment: Assessment,
    #[serde(flatten)]
    pub outboxes: OutboxesStatus,
    /// `None` if the database of `[store]` is unavailable, and the config has outboxes in other databases.
    #[serde(flatten)]
    pub service: Option<ServiceStatus>,
    /// Whether every required lookup succeeded.
    pub complete: bool,
    pub notes: Notes,
}

/// Everything that does not belong to one outbox.
#[derive(Debug, Default, Serialize)]
pub struct ServiceStatus {
    /// Whether workers serve the outbox, and none is running.
    #[serde(skip)]
    pub(crate) lacks_worker: bool,
    /// What running processes report, and purge cut-offs in the future. JSON has them in `runtime_problems`.
    #[serde(skip)]
    pub problems: Vec<ProblemRow>,
    /// The changes to the config that endanger events.
    pub changes: Vec<ProblemRow>,
    pub pauses: Vec<PauseRow>,
    pub inbox: InboxRow,
    pub waiting_messages: Vec<WaitingMessages>,
    pub blocking_messages: Vec<BlockingMessage>,
    pub transactions: Vec<TransactionRow>,
    /// Each broker adapter defines the keys of its entries in `queues` and `groups`.
    pub queues: Vec<Value>,
    pub groups: Vec<Value>,
    pub consumers: Vec<ConsumerRow>,
    pub pushes: Vec<PushRow>,
    /// The queues of consumers with `external = true`.
    pub external: Vec<BacklogRow>,
    /// The queues of the other consumers, if their broker has no entries in `queues` or `groups`.
    pub backlogs: Vec<BacklogRow>,
    pub checks: Vec<CheckRow>,
    pub verification: Vec<VerificationReport>,
    #[serde(skip)]
    pub workloads: Vec<Workload>,
    #[serde(skip)]
    pub(crate) built_in_checks: Vec<CheckRow>,
    #[serde(skip)]
    pub(crate) processes: Vec<ProcessReport>,
    #[serde(skip)]
    pub(crate) spread_queues: Vec<SpreadQueue>,
}

/// A problem that a running process reports, a purge cut-off in the future, or a dangerous change.
#[derive(Debug, Serialize)]
pub struct ProblemRow {
    pub code: &'static str,
    pub subject: String,
    pub error: String,
    pub fix: String,
}

#[derive(Debug, Serialize)]
pub struct PauseRow {
    /// `destination` or `consumer`.
    pub paused: &'static str,
    pub name: String,
    pub since_utc: String,
    pub seconds: u64,
    pub actor: String,
    pub note: Option<String>,
}

/// A count is `None` if its table is missing or its query timed out.
#[derive(Debug, Default, Serialize)]
pub struct InboxRow {
    pub markers: Option<u64>,
    pub conflicts: Option<u64>,
    pub dead_deliveries: Option<u64>,
    pub parked_deliveries: Option<u64>,
    pub held_deliveries: Vec<HeldRow>,
}

/// The messages of one consumer that failed while no other message succeeded.
#[derive(Debug, Serialize)]
pub struct HeldRow {
    pub consumer: String,
    pub deliveries: u64,
    pub seconds: f64,
    pub reason: String,
}

/// The transactional messages whose outcome the broker has not confirmed.
#[derive(Debug, Serialize)]
pub struct TransactionRow {
    pub store: String,
    pub unconfirmed: u64,
    pub oldest_unconfirmed_seconds: Option<f64>,
}

impl Status {
    /// Reads the inbox, the brokers, and all outboxes or `only` one. A count that times out becomes a note.
    ///
    /// Only `Totals::Count` reads the sent events and the markers. The verdict does not depend on their numbers.
    pub async fn read_with(
        config: &Config,
        store: &Store,
        only: Option<&str>,
        totals: Totals,
    ) -> anyhow::Result<Self> {
        let mut notes = Notes::default();
        let mut outboxes = outboxes::read(config, store, only, totals, &mut notes).await?;
        read_only::check_shards(config, store, &mut outboxes, &mut notes).await;
        let service = match read_service(config, store, &mut outboxes, totals, &mut notes).await {
            // The outboxes in other databases do not depend on that of `[store]`.
            Err(error) if has_shards(config) && is_unavailable(&error) => {
                notes.fail(format!("the database of [store] is unavailable: {error:#}"));
                None
            }
            service => Some(service?),
        };
        let assessment =
            Assessment::of(config, &outboxes, service.as_ref(), std::mem::take(&mut notes.problems));
        Ok(Self { assessment, outboxes, service, complete: notes.is_complete(), notes })
    }

    pub fn exit(&self) -> Exit {
        let has_doubled_calls = self.outboxes.effects.iter().any(|calls| calls.doubled > 0);
        let mut workloads = self.service.iter().flat_map(|service| &service.workloads);
        if !self.complete {
            Exit::Failed
        } else if has_doubled_calls || workloads.any(|it| it.exceeded_parked_max().is_some()) {
            Exit::Findings
        } else {
            Exit::Fine
        }
    }
}

/// Reads everything that does not belong to one outbox. It also takes the pushes out of the counts in `outboxes`.
async fn read_service(
    config: &Config,
    store: &Store,
    outboxes: &mut OutboxesStatus,
    totals: Totals,
    notes: &mut Notes,
) -> anyhow::Result<ServiceStatus> {
    let inbox = read_inbox(config, store, totals, notes).await?;
    read_only::check_home(config, store, outboxes, notes).await;

    // Group the waiting messages by error only if there may be any. Messages that are older than a marker purge are
    // stored as dead deliveries.
    let may_wait = inbox.parked.is_some_and(|parked| parked > 0 || inbox.dead_deliveries != Some(0))
        || inbox.gave_up.contains(&"parked_deliveries");
    let waiting_messages = if may_wait { waiting::messages(config, store, notes).await? } else { Vec::new() };
    let blocking_messages = if inbox.parked > Some(0) {
        let found = Box::pin(order::read_blocking_messages(config, store)).await;
        notes.unless_failed("the messages that hold back others", found)
    } else {
        Vec::new()
    };
    let transactions = read_transactions(config, store, notes).await?;
    let queues = read_queues(config, notes).await?;
    let pauses = notes.unless_failed("the pauses", pause::list(config, store).await).unwrap_or_default();
    let problems =
        notes.unless_failed("the problems of running processes", read_problems(config, store).await);
    notes.problems.extend(problems.iter().map(|problem| reported(config, problem)));
    let mut problems: Vec<Finding> = problems.iter().map(Problem::finding).collect();
    if config.needs_markers() {
        let cutoffs = future_cutoff_findings(&store.home, &config.marker_names()).await;
        let cutoffs = cutoffs.or_else(|error| if is_missing(&error) { Ok(Vec::new()) } else { Err(error) });
        let cutoffs = notes.unless_failed("the cut-offs of marker purges", cutoffs);
        notes.problems.extend(cutoffs.iter().cloned().map(RuntimeProblem::from));
        problems.extend(cutoffs);
    }

    // The search reads tables that may belong to other services, so its failure says nothing about this one.
    match Box::pin(unread_outbox_findings(config, store)).await {
        Ok(unread) => notes.problems.extend(unread.into_iter().map(RuntimeProblem::from)),
        Err(error) => notes.add_caveat(format!("the search for unread outboxes failed: {error:#}")),
    }

    let pauses = pauses.into_iter().map(|pause| pause_row(config, pause, notes)).collect();
    let pushes = consumers::separate_pushes(config, store, outboxes, totals, notes).await?;
    let (external, backlogs) = consumers::read_backlogs(config, &queues, notes).await;
    let (verification, failure) = VerificationReport::read_all(config, &store.home).await;
    // This lookup is required: it reads the same table as `read_problems`, and so needs no further privilege.
    if let Some(error) = failure.filter(|error| !is_missing(error)) {
        notes.fail_without_note(format!("the results of the verification cannot be read: {error}"));
    }
    notes.unless_failed("the record of relays", unless_missing(check_record(&store.home).await));
    let groups = groups::read(config, &verification, notes).await?;
    let processes =
        notes.unless_failed("the reports of running processes", processes::read(&store.home).await);
    let lacks_worker = match lacks_worker(config, store).await {
        Err(error) if error.downcast_ref().is_some_and(is_missing) => false,
        answer => notes.unless_failed("the running workers", answer),
    };
    let mut service = ServiceStatus {
        lacks_worker,
        processes,
        verification,
        problems: problems.into_iter().map(problem_row).collect(),
        changes: read_changes(config, store, notes).await?,
        pauses,
        inbox: inbox_row(inbox, &pushes),
        waiting_messages,
        blocking_messages,
        spread_queues: order::find_spread_queues(config, &backlogs).await?,
        transactions,
        queues,
        groups,
        consumers: consumers::list(config),
        pushes,
        external,
        backlogs,
        checks: checks::read(config, store, notes).await,
        built_in_checks: checks::read_built_in(config, store).await,
        workloads: Vec::new(),
    };
    service.workloads = Box::pin(workloads::read(config, store, &service, notes)).await?;
    Ok(service)
}

/// Counts the rows of the inbox. Notes the counts that timed out, and the tables that are hidden from the account.
async fn read_inbox(
    config: &Config,
    store: &Store,
    totals: Totals,
    notes: &mut Notes,
) -> anyhow::Result<InboxStatus> {
    let tables = store.inbox(config)?;
    let mut lacks_markers = false;
    if config.has_inbox() {
        match probe_markers(&tables).await {
            // The probe reads no row, so the table is locked, and consumers wait too.
            Err(StoreError::Contended(_)) => notes.timed_out("inbox", &["markers"]),
            exists => lacks_markers = !exists?,
        }
    }

    let inbox = inbox_status(&tables, totals).await?;
    notes.counts_timed_out("inbox", &inbox.gave_up);

    let lacks = |count: Option<u64>, name| count.is_none() && !inbox.gave_up.contains(&name);
    for (table, is_absent_or_hidden) in [
        (config.inbox.table.as_str(), lacks_markers),
        ("consign_conflict", lacks(inbox.conflicts, "conflicts")),
        ("consign_dead_delivery", lacks(inbox.dead_deliveries, "dead_deliveries")),
        ("consign_parked_delivery", lacks(inbox.parked, "parked_deliveries")),
    ] {
        if config.has_inbox() && is_absent_or_hidden {
            let lookup = check_not_hidden(&store.home, Identifier::table(table)?).await;
            if lookup.is_ok() && config.own_consumers().next().is_some() {
                notes.problems.push(RuntimeProblem::absent_table(table));
            }
            notes.unless_failed(table, lookup);
        }
    }
    for held in &inbox.held {
        notes.warn(held_note(held));
    }
    Ok(inbox)
}

/// Describes messages that failed while no other message succeeded. Their errors appear in a separate table.
fn held_note(held: &HeldDeliveries) -> String {
    format!(
        "consumer {:?}: {} failed in the last {} s while the same process applied no other message; it retries \
         by itself, so fixing the cause is enough; {}",
        held.consumer,
        counted(held.deliveries, "message"),
        held.age.as_secs(),
        skip_advice(&held.consumer, held.deliveries),
    )
}

fn inbox_row(inbox: InboxStatus, pushes: &[PushRow]) -> InboxRow {
    // A dead push counts as a dead letter of its consumer.
    let dead_pushes: u64 = pushes.iter().filter_map(|row| row.dead).sum();
    let held = inbox.held.into_iter().map(|HeldDeliveries { consumer, deliveries, age, reason }| HeldRow {
        consumer,
        deliveries,
        seconds: age.as_secs_f64(),
        reason,
    });
    InboxRow {
        markers: inbox.markers,
        conflicts: inbox.conflicts,
        dead_deliveries: inbox.dead_deliveries.map(|dead| dead + dead_pushes),
        parked_deliveries: inbox.parked,
        held_deliveries: held.collect(),
    }
}

async fn read_transactions(
    config: &Config,
    store: &Store,
    notes: &mut Notes,
) -> anyhow::Result<Vec<TransactionRow>> {
    let Some(transaction) = &config.transaction else { return Ok(Vec::new()) };
    let standing = store.transaction_markers(transaction).standing().await?;
    let row = TransactionRow {
        store: transaction.store.as_str().into(),
        unconfirmed: standing.unconfirmed,
        oldest_unconfirmed_seconds: standing.oldest_unconfirmed.map(|age| age.as_secs_f64()),
    };
    let finding = judge_transactions(transaction, Ok(standing));
    if finding.severity != Severity::Fine {
        notes.problems.push(finding.into());
    }
    Ok(vec![row])
}

async fn read_queues(config: &Config, notes: &mut Notes) -> anyhow::Result<Vec<Value>> {
    let mut queues = Vec::new();
    for (name, destination) in &config.destinations {
        for queue in destination.status(At { config, name }).await? {
            if let Some(error) = queue["error"].as_str() {
                notes.fail(format!("queue {} cannot be read: {error}", queue["queue"]));
                notes.attribute_last_failure(name.as_str());
            }
            queues.push(queue);
        }
    }
    Ok(queues)
}

/// Returns the problems that the running processes of this config report. [`Store::problems`] selects them but
/// ignores errors, so a first query checks that the table can be read.
async fn read_problems(config: &Config, store: &Store) -> Result<Vec<Problem>, StoreError> {
    match store.home.problems().await {
        Err(error) if is_missing(&error) => Ok(Vec::new()),
        Ok(all) if !all.is_empty() => Ok(store.problems(config).await),
        none => none,
    }
}

async fn read_changes(config: &Config, store: &Store, notes: &mut Notes) -> anyhow::Result<Vec<ProblemRow>> {
    for (name, former) in &config.former_names {
        notes.inform(format!("consumer {name:?} is shown under its former name {former:?}"));
    }
    let mut findings = diverted_declared_types(config);
    findings
        .extend(notes.unless_failed("the applied event types", diverted_applied_types(config, store).await));
    let changes = consumer_changes(config, &store.inbox(config)?).await;
    findings.extend(notes.unless_failed("the changes of consumers", changes));
    notes.problems.extend(findings.iter().cloned().map(RuntimeProblem::from));
    Ok(findings.into_iter().map(problem_row).collect())
}

fn problem_row(finding: Finding) -> ProblemRow {
    ProblemRow { code: finding.code, subject: finding.subject, error: finding.text, fix: finding.fix }
}

fn pause_row(config: &Config, pause: Pause, notes: &mut Notes) -> PauseRow {
    let Pause { kind, name, by, since, age, .. } = pause;
    for other in pause::together(config, kind, &name).into_iter().filter(|other| *other != name) {
        notes.warn(format!("consumer {other:?} shares a queue with the paused {name:?}, so it waits too"));
    }
    PauseRow {
        paused: kind.word(),
        name,
        since_utc: since.split('.').next().unwrap_or_default().into(),
        seconds: age.as_secs(),
        actor: by.actor,
        note: by.detail,
    }
}
