//! The one list of what is wrong with a running system. `status`, `doctor` and the dashboard all show it.
//!
//! [`Status`] reads the facts. `outboxes`, `consumers`, `order` and `processes` judge them, and `waiting` describes stuck
//! events and messages. A problem that `doctor` also finds with a check of its own has the code of that finding.
//! `causes` groups the problems that follow from one failure.

use std::cmp::Reverse;
use std::fmt;
use std::time::Duration;

use consign_config::Config;
use consign_config::parts::Store;
use consign_core::finding::{Finding, Severity};
use consign_core::outcome::without_body;
use consign_store::outbox::queries::status::Totals;
use serde::{Serialize, Serializer};

use crate::status::{OutboxesStatus, ServiceStatus, Status};

pub mod causes;
pub mod consumers;
mod order;
mod outboxes;
pub(crate) mod processes;
pub(crate) mod waiting;

use causes::Symptom;

/// Text and pages show at most this many problems.
pub const PROBLEMS_SHOWN: usize = 20;
/// The age from which an event is late, as in the alert `EventsLate`.
pub(crate) const LATE: Duration = Duration::from_mins(1);
const LOOKUP_FAILED: &str = "lookup-failed";
const CONFLICTS_OPEN: &str = "conflicts-open";

/// An entry of `runtime_problems` in `consign status --json`, so its field names are API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RuntimeProblem {
    pub code: &'static str,
    #[serde(serialize_with = "as_word")]
    pub severity: Severity,
    pub subject: Subject,
    /// The outbox whose events are affected.
    pub outbox: Option<String>,
    pub text: String,
    /// The number of events, messages or calls that `text` names.
    pub count: Option<u64>,
    /// The error of a server or a handler, or the note of an operator.
    pub cause: Option<String>,
    pub fix: Option<String>,
    /// The next command, which can be pasted into a shell.
    pub command: Option<String>,
    /// The error of a server or a client, if `text` includes it.
    #[serde(skip)]
    error_in_text: Option<String>,
    /// Set if the failure of any of `destinations` could cause the problem.
    #[serde(skip)]
    symptom: Option<Symptom>,
    #[serde(skip)]
    destinations: Vec<String>,
}

/// The object that has a problem, by its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", content = "name", rename_all = "snake_case")]
pub enum Subject {
    Outbox(String),
    Destination(String),
    Consumer(String),
    Check(String),
    Other(String),
}

/// The answer to "is everything all right?".
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum HealthVerdict {
    Ok,
    /// There is no problem yet, but work waits, and nothing shows that a process takes it.
    Waiting,
    Problems,
    /// A lookup failed, so there may be more problems than the list has.
    Unknown,
}

/// The verdict, and the problems behind it.
#[derive(Clone, Debug, Serialize)]
pub struct Assessment {
    pub verdict: HealthVerdict,
    /// Errors come first.
    #[serde(rename = "runtime_problems")]
    pub problems: Vec<RuntimeProblem>,
}

impl Assessment {
    /// Reads only what the problems depend on, so the cost does not grow with the sent events and the markers.
    pub async fn read(config: &Config, store: &Store) -> Self {
        match Box::pin(Status::read_with(config, store, None, Totals::Skip)).await {
            Ok(status) => status.assessment,
            Err(error) => Self::failed(&error),
        }
    }

    /// Returns the assessment of a system that cannot be read at all.
    pub fn failed(error: &anyhow::Error) -> Self {
        Self::new(vec![RuntimeProblem::failed_lookup(format!("{error:#}"))], false)
    }

    /// Judges the facts of a status, and adds the problems that were `found` while reading them.
    pub(crate) fn of(
        config: &Config,
        outboxes: &OutboxesStatus,
        service: Option<&ServiceStatus>,
        mut found: Vec<RuntimeProblem>,
    ) -> Self {
        let mut has_unattended_work = false;
        if config.produces() {
            found.extend(outboxes::list(config, outboxes, service));
            has_unattended_work = service.is_some_and(|it| outboxes::has_unattended_work(outboxes, it));
        }
        if let Some(service) = service {
            found.retain(|problem| !consumers::follows_from_missing_queue(service, problem));
            found.extend(order::list(service));
            found.extend(consumers::list(config, service));
            found.extend(processes::list(config, service));
            has_unattended_work |= consumers::has_unattended_work(service);
        }
        Self::new(found, has_unattended_work)
    }

    /// `has_unattended_work` says that work waits, and that nothing shows a process that takes it.
    fn new(mut problems: Vec<RuntimeProblem>, has_unattended_work: bool) -> Self {
        problems.sort_by_key(|problem| Reverse((problem.severity, problem.is_failed_lookup())));
        problems.dedup();
        let verdict = if problems.iter().any(RuntimeProblem::is_failed_lookup) {
            HealthVerdict::Unknown
        } else if !problems.is_empty() {
            HealthVerdict::Problems
        } else if has_unattended_work {
            HealthVerdict::Waiting
        } else {
            HealthVerdict::Ok
        };
        Self { verdict, problems }
    }
}

impl RuntimeProblem {
    fn warning(code: &'static str, subject: Subject, text: impl Into<String>) -> Self {
        let outbox = if let Subject::Outbox(name) = &subject { Some(name.clone()) } else { None };
        Self {
            code,
            severity: Severity::Warning,
            subject,
            outbox,
            text: text.into(),
            count: None,
            cause: None,
            fix: None,
            command: None,
            error_in_text: None,
            symptom: None,
            destinations: Vec::new(),
        }
    }

    fn error(code: &'static str, subject: Subject, text: impl Into<String>) -> Self {
        Self { severity: Severity::Error, ..Self::warning(code, subject, text) }
    }

    pub(crate) fn failed_lookup(error: String) -> Self {
        Self::error(LOOKUP_FAILED, Subject::Other("lookup".into()), "some numbers cannot be read")
            .with_cause(Some(error))
            .with_fix("fix the cause that the error names; a slow server needs a longer --lookup-timeout")
    }

    /// Describes a table of consign whose records cannot be counted, because it does not exist.
    pub(crate) fn absent_table(table: &str) -> Self {
        let problem = Self::failed_lookup(format!("the table {table} does not exist"));
        Self { fix: None, ..problem }.with_command("consign migrate")
    }

    pub(crate) fn read_only(subject: Subject) -> Self {
        Self::error(
            "server-read-only",
            subject,
            "the database is read-only, so relays and consumers cannot work",
        )
        .with_fix("point its address at the primary, or allow writes again; they then continue by themselves")
        .with_command("consign doctor")
    }

    /// Returns the words of a server, a handler or an operator, without consign's own description.
    pub fn reported_error(&self) -> Option<&str> {
        // The cause of a conflict only defines the term.
        let cause = self.cause.as_deref().filter(|_| self.code != CONFLICTS_OPEN);
        cause.or(self.error_in_text.as_deref())
    }

    pub(crate) fn is_failed_lookup(&self) -> bool {
        self.code == LOOKUP_FAILED
    }

    pub(crate) fn in_outbox(self, outbox: &str) -> Self {
        Self { outbox: Some(outbox.into()), ..self }
    }

    pub(crate) fn with_symptom<'d>(
        self,
        symptom: Symptom,
        destinations: impl IntoIterator<Item = &'d str>,
    ) -> Self {
        Self {
            symptom: Some(symptom),
            destinations: destinations.into_iter().map(str::to_owned).collect(),
            ..self
        }
    }

    fn with_count(self, count: u64) -> Self {
        Self { count: Some(count), ..self }
    }

    fn with_cause(self, cause: Option<String>) -> Self {
        // A response may quote a payload, and problems reach terminals, tickets and alerts.
        let cause = cause.map(|cause| without_body(&cause).to_owned());
        Self { cause: cause.filter(|cause| !cause.is_empty()), ..self }
    }

    fn with_fix(self, fix: impl Into<String>) -> Self {
        Self { fix: Some(fix.into()), ..self }
    }

    fn with_command(self, command: impl Into<String>) -> Self {
        Self { command: Some(command.into()), ..self }
    }

    /// Returns the problem in the form of `doctor`.
    pub(crate) fn into_finding(self) -> Finding {
        let text: Vec<String> = std::iter::once(self.text).chain(self.cause).collect();
        let command = self.command.map(|command| format!("run `{command}`"));
        let fix: Vec<String> = self.fix.into_iter().chain(command).collect();
        Finding {
            code: self.code,
            severity: self.severity,
            subject: self.subject.name().into(),
            text: text.join(": "),
            fix: fix.join("; "),
        }
    }
}

impl From<Finding> for RuntimeProblem {
    fn from(Finding { code, severity, subject, text, fix }: Finding) -> Self {
        Self { severity, ..Self::warning(code, Subject::Other(subject), text).with_fix(fix) }
    }
}

impl Subject {
    pub fn name(&self) -> &str {
        match self {
            Self::Outbox(name)
            | Self::Destination(name)
            | Self::Consumer(name)
            | Self::Check(name)
            | Self::Other(name) => name,
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Outbox(name) => write!(formatter, "outbox {name:?}"),
            Self::Destination(name) => write!(formatter, "destination {name}"),
            Self::Consumer(name) => write!(formatter, "consumer {name}"),
            Self::Check(name) => write!(formatter, "check {name}"),
            Self::Other(name) => formatter.write_str(name),
        }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference to the field")]
fn as_word<S: Serializer>(severity: &Severity, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(if *severity == Severity::Error { "error" } else { "warning" })
}
