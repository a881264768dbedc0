//! Prints a human-readable status: the verdict, one row for each outbox and consumer, and then the problems.

use std::io::stdout;

use consign_config::Config;
use consign_core::finding::Severity;
use consign_core::finding::counted;
use consign_operations::output::config_flag::{with_config_flag, with_user_command};
use consign_operations::output::wrap::wrap;
use consign_operations::output::{self, Style, Table, printable, shortened};
use consign_operations::problems::causes::{ProblemGroup, group_by_cause};
use consign_operations::problems::{HealthVerdict, PROBLEMS_SHOWN, RuntimeProblem, Subject};
use consign_operations::reconcile::continuous::problem::VerificationProblemKind;
use consign_operations::reconcile::continuous::report::VerificationReport;
use consign_operations::status::{OutboxesStatus, ServiceStatus, Status};

const LINE_MAX: usize = 100;
/// A longer name is cut in the tables. The problems have the whole name.
const NAME_MAX: usize = 40;
const SYMPTOMS_SHOWN: usize = 8;

/// `omissions` says which outboxes the status leaves out.
pub fn print(config: &Config, status: &Status, omissions: Option<String>) -> std::io::Result<()> {
    let problems = group_by_cause(&status.assessment.problems);
    let mut sections = vec![verdict(status.assessment.verdict, &problems)];
    sections.extend(config.produces().then(|| outbox_table(&status.outboxes)));
    sections.extend(status.service.as_ref().map(consumer_table));
    sections.extend(problems.iter().take(PROBLEMS_SHOWN).map(|problem| describe(config, problem)));

    let mut notes: Vec<String> = omissions.into_iter().collect();
    if let hidden @ 1.. = problems.len().saturating_sub(PROBLEMS_SHOWN) {
        notes.push(format!("`consign status --json` lists {}", counted(hidden, "more problem")));
    }
    notes.extend(status.notes.caveats().map(str::to_owned));
    for report in status.service.iter().flat_map(|service| &service.verification) {
        let reasons =
            report.problems().into_iter().filter(|it| it.kind == VerificationProblemKind::NotVerified);
        notes.extend(reasons.map(|reason| format!("{}: {}", report.consumer, reason.text)));
    }
    sections.push(notes.iter().map(|note| wrap(note, "note: ", "  ")).collect());

    sections.retain(|section| !section.is_empty());
    output::print(sections.join("\n"))
}

fn verdict(verdict: HealthVerdict, problems: &[ProblemGroup<'_>]) -> String {
    let errors = problems.iter().filter(|problem| problem.severity() == Severity::Error).count();
    let counts = format!("{}, {}", counted(errors, "error"), counted(problems.len() - errors, "warning"));
    let (style, word, text) = match verdict {
        HealthVerdict::Ok => (Style::Green, "OK", "no problem found"),
        HealthVerdict::Waiting => (
            Style::Yellow,
            "WAITING",
            "work waits; if it stays, check that `consign run` and your consumers are running",
        ),
        HealthVerdict::Problems => {
            (if errors > 0 { Style::Red } else { Style::Yellow }, "PROBLEMS", counts.as_str())
        }
        HealthVerdict::Unknown => {
            (Style::Red, "UNKNOWN", "a lookup failed, so the numbers and problems below are incomplete")
        }
    };
    format!("{}: {}\n", style.paint(&stdout(), word), with_user_command(text))
}

fn outbox_table(outboxes: &OutboxesStatus) -> String {
    let mut table = Table::new(["OUTBOX", "WAITING", "OLDEST", "DEAD"]);
    for row in &outboxes.rows {
        let name = shortened(&row.name, NAME_MAX);
        let Some(counts) = &row.counts else {
            table.row([name.as_str(), "-", "-", "-"]);
            continue;
        };
        let oldest = counts.oldest_pending_seconds.map_or_else(|| "-".into(), |age| format!("{age:.0} s"));
        table.row([name, number(counts.waiting()), oldest, number(counts.dead)]);
    }
    render(&table)
}

/// The verification also knows push handlers and the consumers of other services, which have no counts here.
fn consumer_table(service: &ServiceStatus) -> String {
    let mut names: Vec<&String> = service.verification.iter().map(|report| &report.consumer).collect();
    for workload in &service.workloads {
        if !names.contains(&&workload.consumer) {
            names.push(&workload.consumer);
        }
    }
    let mut table = Table::new(["CONSUMER", "WAITING", "PARKED", "DEAD", "VERIFICATION"]);
    for name in names {
        let workload = service.workloads.iter().find(|it| it.consumer == *name);
        let counts =
            workload.map_or([None; 3], |it| [it.waiting(), Some(it.parked), Some(it.dead_letters())]);
        let [waiting, parked, dead] = counts.map(number);
        let report = service.verification.iter().find(|it| it.consumer == *name);
        let verification = report.map_or_else(|| "-".into(), VerificationReport::cell);
        table.row([shortened(name, NAME_MAX), waiting, parked, dead, verification]);
    }
    render(&table)
}

fn number(count: Option<u64>) -> String {
    count.map_or_else(|| "-".into(), |count| count.to_string())
}

/// Cuts long rows, and emphasizes the headings.
fn render(table: &Table) -> String {
    if table.is_empty() {
        return String::new();
    }
    let mut lines: Vec<String> =
        table.to_string().lines().map(|line| shortened(line, LINE_MAX - "...".len())).collect();
    lines[0] = Style::Bold.paint(&stdout(), &lines[0]);
    lines.join("\n") + "\n"
}

fn describe(config: &Config, group: &ProblemGroup<'_>) -> String {
    let RuntimeProblem { cause, fix, command, .. } = group.cause;
    let (style, word) =
        if group.severity() == Severity::Error { (Style::Red, "error") } else { (Style::Yellow, "warning") };
    let first = wrap(&headline(config, group.cause), &format!("{word}: "), "    ");

    let mut lines = first.replacen(word, &style.paint(&stdout(), word), 1);
    lines.extend(cause.iter().map(|cause| wrap(cause, "  cause: ", "    ")));
    lines.extend(fix.iter().map(|fix| wrap(fix, "  fix: ", "    ")));
    lines.extend(command.iter().map(|command| format!("  $ {}\n", printable(&with_config_flag(command)))));

    for symptom in group.symptoms.iter().take(SYMPTOMS_SHOWN) {
        let mut parts = vec![headline(config, symptom)];
        parts.extend(symptom.cause.clone().filter(|_| symptom.cause != *cause));
        let mut text = parts.join(": ");
        if let Some(cause) = cause {
            text = text.replace(cause, "(same error)");
        }
        lines += &wrap(&text, "  also: ", "    ");
    }
    if let hidden @ 1.. = group.symptoms.len().saturating_sub(SYMPTOMS_SHOWN) {
        lines += &wrap(&format!("{hidden} more, which `consign status --json` lists"), "  also: ", "    ");
    }
    lines
}

fn headline(config: &Config, RuntimeProblem { subject, outbox, text, .. }: &RuntimeProblem) -> String {
    match outbox {
        Some(outbox) if config.outboxes.len() > 1 && !matches!(subject, Subject::Outbox(_)) => {
            format!("outbox {outbox:?}, {subject}: {text}")
        }
        Some(_) | None => format!("{subject}: {text}"),
    }
}
