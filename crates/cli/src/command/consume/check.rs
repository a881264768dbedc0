//! `consign consume --check`: verifies that each configured consumer can run against the broker and database.

use std::collections::BTreeMap;

use consign_config::parts;
use consign_config::{Config, ConsumerConfig, setup, topology};
use consign_core::declared::{DeclaredConsumer, KEY_CHARACTERS_MAX};
use consign_core::finding::{Finding, Severity, counted};
use consign_core::route::DestinationName;
use consign_operations::output::{self, Exit};
use consign_store::Inbox;
use consign_store::demand::MarkerDemand;
use consign_store::inbox::content::content_findings;
use consign_store::inbox::unfilled::unfilled_column_findings;
use consign_store::mapping::{ComparisonColumn, Identifier};
use serde_json::{Value, json};

/// Finding code for messages that are too large for the database.
const MESSAGE_SIZE: &str = "message-larger-than-packet";

/// The table that ordering guards need.
const PROGRESS_TABLE: &str = "consign_progress";

/// One line of the report, about a consumer, one of its statements, or the shared tables.
struct CheckLine {
    subject: String,
    consumer: Option<String>,
    /// The statement's number, starting at 1.
    statement: Option<usize>,
    /// The text to print if there are no findings.
    fine: String,
    findings: Vec<Finding>,
}

pub async fn run(config: &Config, json: bool) -> anyhow::Result<Exit> {
    if let Some(pushed) = super::direct_consumer(config, None) {
        anyhow::bail!(
            "consumer {pushed:?} reads no queue, because the relay pushes its events: check it with `consign doctor`"
        );
    }
    if config.consumers.is_empty() {
        anyhow::bail!("the config declares no consumer: add a [[consumer]]");
    }
    if config.setup.on_start {
        // `consume` would create these objects at startup, so create them before checking.
        setup::set_up(config).await?;
    }
    let store = parts::open_store(config).await?;
    store.check_pushes(config).await?;
    let lines = check_consumers(config, &store.inbox(config)?).await?;
    print(&lines, json)?;
    let errors = lines.iter().flat_map(|line| &line.findings).any(is_error);
    Ok(if errors { Exit::Findings } else { Exit::Fine })
}

/// Returns a line for each consumer and each of its statements, and a last one for the tables that they share.
async fn check_consumers(config: &Config, inbox: &Inbox) -> anyhow::Result<Vec<CheckLine>> {
    let mut lines = Vec::new();
    let shared = inbox.findings().await?;
    let mut topologies: BTreeMap<&DestinationName, Vec<Finding>> = BTreeMap::new();
    let largest = inbox.largest_message().await?;

    for consumer in &config.consumers {
        if !topologies.contains_key(&consumer.source) {
            let mut findings = topology::check_destination(config, &consumer.source).await?;
            if let Some(largest) = largest {
                findings.extend(size_finding(config, &consumer.source, largest));
            }
            topologies.insert(&consumer.source, findings);
        }

        let mut line = consumer_line(inbox, consumer, &topologies[&consumer.source]).await?;
        if consumer.consumer.guard().is_some() {
            let progress =
                shared.iter().filter(|finding| finding.subject == PROGRESS_TABLE && is_error(finding));
            line.findings.extend(progress.cloned());
        }
        lines.push(line);
        lines.extend(statement_lines(inbox, &consumer.consumer).await?);
    }

    let findings: Vec<Finding> =
        shared.into_iter().filter(|finding| finding.severity != Severity::Fine).collect();
    let fine = format!("{} and consign's own tables exist", config.inbox.table);
    lines.push(CheckLine { subject: "tables".into(), consumer: None, statement: None, fine, findings });
    Ok(lines)
}

/// Checks a consumer's queue, and that the marker table can store its keys and compared values.
async fn consumer_line(
    inbox: &Inbox,
    consumer: &ConsumerConfig,
    topology: &[Finding],
) -> anyhow::Result<CheckLine> {
    let declared = &consumer.consumer;
    let columns = declared.compared_columns().into_iter();
    let columns = columns.map(|(name, kind)| Ok(ComparisonColumn { name: Identifier::column(name)?, kind }));
    let demand = MarkerDemand {
        consumer: declared.name().to_owned(),
        key_characters_max: KEY_CHARACTERS_MAX,
        columns: columns.collect::<anyhow::Result<_>>()?,
        fingerprint: declared.uses_fingerprint(),
        comparison_version: declared.comparison_version(),
    };

    let mut findings: Vec<Finding> = queue_findings(topology, &consumer.queue).collect();
    findings.extend(inbox.consumer_findings(&demand).await?);
    findings.extend(content_findings(inbox, declared).await?);
    if !consumer.is_external() {
        findings.extend(unfilled_column_findings(inbox, &[declared]).await?);
    }
    findings.extend(missing_history(declared));

    let guard = if declared.guard().is_some() { ", guarded" } else { "" };
    let handling = match consumer.push_to() {
        Some(destination) => format!(", and a relay pushes each message to {destination}"),
        None if consumer.is_external() => ", in your own service".to_owned(),
        None => String::new(),
    };
    Ok(CheckLine {
        subject: declared.name().to_owned(),
        consumer: Some(declared.name().to_owned()),
        statement: None,
        fine: format!("reads queue {:?} on {}{guard}{handling}", consumer.queue, consumer.source),
        findings,
    })
}

/// A marker records the version of the `compare` settings under which it was written. The consumer needs those
/// settings to check a duplicate, so this warns about earlier versions that `compare_history` lacks.
fn missing_history(consumer: &DeclaredConsumer) -> Option<Finding> {
    let known = |version: &u32| consumer.earlier().iter().any(|earlier| earlier.version == *version);
    let missing: Vec<String> = (1..consumer.comparison_version())
        .filter(|version| !known(version))
        .map(|it| it.to_string())
        .collect();
    (!missing.is_empty()).then(|| {
        Finding::warning(
            "comparison-history",
            consumer.name(),
            format!(
                "deduplication records written with comparison version {} would stop the consumer",
                missing.join(" or ")
            ),
            "add the version to compare_history, unless all its deduplication records have been purged",
        )
    })
}

/// Warns if the broker accepts larger messages than fit in one database packet. Brokers do not report their
/// size limit to clients, so the check needs `message_bytes_max` in the config.
fn size_finding(config: &Config, source: &DestinationName, largest: u64) -> Option<Finding> {
    let broker_max = config.destinations.get(source)?.message_bytes_max();
    broker_max.filter(|broker_max| *broker_max as u64 > largest).map(|broker_max| {
        Finding::warning(
            MESSAGE_SIZE,
            source.as_str(),
            format!(
                "the broker accepts messages of {broker_max} bytes, but the database only {largest} per packet: \
                 a larger message that fails cannot be stored in consign_parked_delivery, and its dead \
                 letter is stored in parts"
            ),
            "raise the database's max_allowed_packet, or lower message_bytes_max and the broker's own limit",
        )
    })
}

/// Selects the findings that concern `queue` or that prevented checking it.
fn queue_findings(topology: &[Finding], queue: &str) -> impl Iterator<Item = Finding> {
    let quoted = format!("{queue:?}");
    let concerns = move |finding: &&Finding| {
        finding.severity != Severity::Fine
            && (finding.subject.contains(&quoted)
                || matches!(finding.code, "broker-unreachable" | "broker-not-visible" | MESSAGE_SIZE))
    };
    topology.iter().filter(concerns).cloned()
}

async fn statement_lines(inbox: &Inbox, consumer: &DeclaredConsumer) -> anyhow::Result<Vec<CheckLine>> {
    let checked = consumer.all_statements().zip(inbox.statement_findings(consumer).await?);
    let lines = checked.enumerate().map(|(index, ((statement, _), findings))| CheckLine {
        subject: format!("{} statement {}", consumer.name(), index + 1),
        consumer: Some(consumer.name().to_owned()),
        statement: Some(index + 1),
        fine: format!(
            "binds {}; rows expected: {}",
            counted(statement.parameters().len(), "value"),
            statement.expect_rows
        ),
        findings,
    });
    Ok(lines.collect())
}

fn print(lines: &[CheckLine], json: bool) -> anyhow::Result<()> {
    let findings = || lines.iter().flat_map(|line| &line.findings);
    let errors = findings().filter(|finding| is_error(finding)).count();
    if json {
        let checks: Vec<Value> = lines.iter().map(line_json).collect();
        output::print_json(
            &json!({ "checks": checks, "errors": errors, "warnings": findings().count() - errors }),
        )?;
        return Ok(());
    }
    for line in lines {
        if line.findings.is_empty() {
            output::print(format!("ok       {}: {}\n", line.subject, line.fine))?;
        }
        for finding in &line.findings {
            let word = if is_error(finding) { "error" } else { "warning" };
            let text = output::printable(&finding.text);
            let place = describe_location(line, finding);
            output::print(format!("{word:<9}{place}: {text} [{}]\n", finding.code))?;
            output::print(format!("         fix: {}\n", output::printable(&finding.fix)))?;
        }
    }
    let warnings = findings().count() - errors;
    output::print(format!("{}, {}\n", counted(errors, "error"), counted(warnings, "warning")))?;
    Ok(())
}

fn describe_location(line: &CheckLine, finding: &Finding) -> String {
    if line.subject == finding.subject {
        return line.subject.clone();
    }
    format!("{}: {}", line.subject, output::printable(&finding.subject))
}

fn line_json(line: &CheckLine) -> Value {
    let findings: Vec<Value> = line
        .findings
        .iter()
        .map(|finding| {
            let severity = if is_error(finding) { "error" } else { "warning" };
            json!({
                "code": finding.code, "severity": severity, "subject": finding.subject, "text": finding.text,
                "fix": finding.fix,
            })
        })
        .collect();
    let ok = !line.findings.iter().any(is_error);
    json!({
        "consumer": line.consumer, "statement": line.statement, "subject": line.subject, "ok": ok,
        "text": line.findings.is_empty().then_some(&line.fine), "findings": findings,
    })
}

fn is_error(finding: &Finding) -> bool {
    finding.severity == Severity::Error
}
