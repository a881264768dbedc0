//! `consign doctor`: checks the config, databases and brokers, and prints a fix for each problem.

use consign_config::ConfigArguments;
use consign_core::finding::{Finding, Severity};
use consign_operations::doctor::findings;
use consign_operations::output::{self, Exit, Style};
use consign_store::diagnostic::counted;
use serde_json::json;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign doctor --config consign.toml\n  consign doctor --json\n\nChecks the config, \
         schema, isolation level, clock, time zone, broker durability and stuck events.\nExits with 1 if \
         any finding is an error."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    let findings = findings(&config).await?;
    print(&findings, arguments.json)?;
    let errors = findings.iter().any(|finding| finding.severity == Severity::Error);
    Ok(if errors { Exit::Failed } else { Exit::Fine })
}

/// Prints findings, most severe first.
pub fn print(findings: &[Finding], json: bool) -> anyhow::Result<()> {
    let mut sorted: Vec<&Finding> = findings.iter().collect();
    sorted.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    if json {
        let list: Vec<serde_json::Value> = sorted
            .iter()
            .map(|finding| {
                json!({
                    "code": finding.code, "severity": severity_label(finding.severity), "subject": finding.subject,
                    "text": finding.text, "fix": finding.fix,
                })
            })
            .collect();
        output::print_json(&json!({ "findings": list, "errors": count(findings, Severity::Error),
                                    "warnings": count(findings, Severity::Warning) }))?;
        return Ok(());
    }
    for finding in &sorted {
        let style = match finding.severity {
            Severity::Fine => Style::Green,
            Severity::Warning => Style::Yellow,
            Severity::Error => Style::Red,
        };
        let word = severity_label(finding.severity);
        output::print(lines(finding).replacen(word, &style.paint(&std::io::stdout(), word), 1))?;
    }
    let errors = count(findings, Severity::Error);
    let warnings = count(findings, Severity::Warning);
    output::print(format!("{}, {}\n", counted(errors, "error"), counted(warnings, "warning")))?;
    Ok(())
}

/// Formats a finding, with its fix on a second line.
pub fn lines(finding: &Finding) -> String {
    let [subject, text, fix] =
        [&finding.subject, &finding.text, &finding.fix].map(|text| output::printable(text));
    let fix = if fix.is_empty() { fix } else { format!("        fix: {fix}\n") };
    format!("{:<8}{subject}: {text} [{}]\n{fix}", severity_label(finding.severity), finding.code)
}

fn count(findings: &[Finding], severity: Severity) -> usize {
    findings.iter().filter(|finding| finding.severity == severity).count()
}

const fn severity_label(severity: Severity) -> &'static str {
    match severity {
        Severity::Fine => "fine",
        Severity::Warning => "warning",
        Severity::Error => "error",
    }
}
