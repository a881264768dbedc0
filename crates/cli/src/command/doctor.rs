//! `consign doctor`: checks the config, databases and brokers, and prints a fix for each problem.

use std::cmp::Reverse;
use std::io::{IsTerminal, stdout};

use consign_config::ConfigArguments;
use consign_config::parts::store::findings::OutboxFinding;
use consign_core::finding::counted;
use consign_core::finding::{Finding, Severity};
use consign_operations::dead::letter;
use consign_operations::doctor::by_outbox::{Shown, findings_by_outbox, select_findings};
use consign_operations::output::config_flag::with_config_flag;
use consign_operations::output::{self, Exit, Style};
use serde_json::json;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign doctor --config consign.toml\n  consign doctor --json\n\nChecks the config, \
         schema, isolation level, clock, time zone, broker durability and stuck events.\nAdds the other \
         problems of `consign status` as warnings. Exits with 1 if \
         any finding is an error."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
    /// Report only on this outbox, besides the config, the consumers and the brokers. Without it, the text shows a total and
    /// the ten worst of many outboxes.
    #[arg(long, value_name = "NAME")]
    outbox: Option<String>,
    /// Also print the checks that found no problem. This is the default unless the output is a terminal.
    #[arg(long)]
    all: bool,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    let only = arguments.outbox.as_deref();
    if let Some(Err(error)) = only.map(|name| letter::outbox(&config, Some(name))) {
        output::print_error(error);
        return Ok(Exit::Usage);
    }
    let mut found = findings_by_outbox(&config, None).await?;
    found.retain(|(outbox, _)| only.is_none() || outbox.is_none() || outbox.as_deref() == only);
    print_found(&found, arguments.json, arguments.all || !stdout().is_terminal())?;
    Ok(if count(&found, Severity::Error) > 0 { Exit::Failed } else { Exit::Fine })
}

/// Prints findings, most severe first.
pub fn print(findings: &[Finding], json: bool) -> anyhow::Result<()> {
    print_found(&findings.iter().map(|finding| (None, finding.clone())).collect::<Vec<_>>(), json, true)
}

fn print_found(found: &[OutboxFinding], json: bool, shows_fine: bool) -> anyhow::Result<()> {
    let errors = count(found, Severity::Error);
    let warnings = count(found, Severity::Warning);
    if json {
        let mut sorted: Vec<&OutboxFinding> = found.iter().collect();
        sorted.sort_by_key(|(_, finding)| Reverse(finding.severity));
        let list = sorted.iter().map(|(outbox, finding)| {
            json!({
                "code": finding.code, "severity": severity_label(finding.severity), "subject": finding.subject,
                "text": finding.text, "fix": finding.fix, "outbox": outbox,
            })
        });
        output::print_json(
            &json!({ "findings": list.collect::<Vec<_>>(), "errors": errors, "warnings": warnings }),
        )?;
        return Ok(());
    }

    let Shown { mut findings, total } = select_findings(found);
    findings.retain(|finding| shows_fine || finding.severity != Severity::Fine);
    findings.sort_by_key(|finding| Reverse(finding.severity));
    for finding in findings {
        let style = match finding.severity {
            Severity::Fine => Style::Green,
            Severity::Warning => Style::Yellow,
            Severity::Error => Style::Red,
        };
        let word = severity_label(finding.severity);
        output::print(lines(finding).replacen(word, &style.paint(&stdout(), word), 1))?;
    }

    if let Some(total) = total {
        output::print(format!("{total}; use --outbox NAME for one, or --json for all\n"))?;
    }
    if !shows_fine {
        let fine = counted(count(found, Severity::Fine), "check");
        output::print(format!("{fine} found no problem; use --all to list them\n"))?;
    }
    output::print(format!("{}, {}\n", counted(errors, "error"), counted(warnings, "warning")))?;
    Ok(())
}

/// Formats a finding, with its fix on a second line.
pub fn lines(finding: &Finding) -> String {
    let [subject, text, fix] = [&finding.subject, &finding.text, &finding.fix]
        .map(|text| output::printable(&with_config_flag(text)));
    let fix = if fix.is_empty() { fix } else { format!("        fix: {fix}\n") };
    format!("{:<8}{subject}: {text} [{}]\n{fix}", severity_label(finding.severity), finding.code)
}

fn count(found: &[OutboxFinding], severity: Severity) -> usize {
    found.iter().filter(|(_, finding)| finding.severity == severity).count()
}

const fn severity_label(severity: Severity) -> &'static str {
    match severity {
        Severity::Fine => "fine",
        Severity::Warning => "warning",
        Severity::Error => "error",
    }
}
