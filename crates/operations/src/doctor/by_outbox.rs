//! Runs all checks of `consign doctor`, and labels each finding with its outbox, or with `None` if it is general.
//!
//! A config can have hundreds of outboxes, so [`select_findings`] uses the labels to show only the worst ones.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use consign_config::Config;
use consign_config::MANY_OUTBOXES;
use consign_config::parts::Store;
use consign_config::parts::store::connect::{has_shards, open_store_for_outboxes};
use consign_config::parts::store::findings::{self as store_findings, OutboxFinding};
use consign_config::parts::store::for_each_outbox;
use consign_config::topology::publish_path::check_publish_paths;
use consign_core::finding::{Finding, Severity, counted};

use super::{config_findings, consumer_findings, event_findings, growth};
use crate::lookup_errors::is_unavailable;
use crate::pause::places::StoredPauses;
use crate::problems::{Assessment, RuntimeProblem, Subject};

/// Like [`findings`](super::findings), and says which outbox each finding is about. It uses the connections of `store`
/// if there is one.
pub async fn findings_by_outbox(
    config: &Config,
    store: Option<&Store>,
) -> anyhow::Result<Vec<OutboxFinding>> {
    let general = |finding| (None, finding);
    let mut findings: Vec<OutboxFinding> = config_findings(config).into_iter().map(general).collect();
    let mut failing_destinations = Vec::new();

    let opened = match store {
        Some(store) => Ok(store.clone()),
        None => open_store_for_outboxes(config).await,
    };
    match &opened {
        Ok(store) => {
            findings.extend(store_findings::findings_by_outbox(store, config).await?);
            let checks = for_each_outbox(&config.outboxes, |outbox| event_findings(config, store, outbox));
            for (outbox, stuck) in checks.await {
                let (found, destinations) = match stuck {
                    Err(error) if config.outboxes.len() > 1 => {
                        let subject = format!("outbox {:?}", outbox.name);
                        let fix = "fix the cause that the error names";
                        (
                            vec![Finding::error("store-unavailable", subject, format!("{error:#}"), fix)],
                            Vec::new(),
                        )
                    }
                    stuck => stuck?,
                };
                findings.extend(found.into_iter().map(|finding| (Some(outbox.name.clone()), finding)));
                failing_destinations.extend(destinations);
            }

            findings.extend(StoredPauses::read(config, store).await.findings().into_iter().map(general));
            match consumer_findings(config, store).await {
                // An earlier finding reports the outage.
                Err(error) if has_shards(config) && is_unavailable(&error) => {}
                found => findings.extend(found?.into_iter().map(general)),
            }
        }
        Err(error) => findings.push(general(Finding::error(
            "store-unavailable",
            "store",
            format!("{error:#}"),
            "start the database, or correct [store] url and its secret",
        ))),
    }

    findings.extend(check_publish_paths(config).await?.into_iter().map(general));
    // Run these concurrently, so that a broker that does not answer costs only one timeout.
    let (unread, dead, runtime) =
        tokio::join!(growth::queue_findings(config), growth::dead_queue_findings(config), async {
            Some(Assessment::read(config, opened.as_ref().ok()?).await.problems)
        });
    findings.extend(unread.into_iter().chain(dead).map(general));
    add_runtime_problems(&mut findings, runtime.unwrap_or_default());

    // Drop the "fine" finding of a provider that accepts connections but fails requests.
    findings.retain(|(_, finding)| {
        finding.code != "provider" || !failing_destinations.contains(&finding.subject)
    });
    Ok(findings)
}

/// Adds the problems that no check has reported. They are warnings, so they never stop a deployment that runs `doctor`.
fn add_runtime_problems(findings: &mut Vec<OutboxFinding>, mut problems: Vec<RuntimeProblem>) {
    problems.retain(|problem| {
        // The checks use these codes only for outboxes and destinations.
        if matches!(problem.subject, Subject::Consumer(_)) && problem.code.starts_with("order-") {
            return true;
        }
        !findings.iter().any(|(outbox, finding)| {
            let is_same = if problem.is_failed_lookup() {
                // The checks give a better account of a server that is down, or of a table that is missing.
                finding.severity == Severity::Error
            } else {
                is_same_fault(problem.code, finding.code) && finding.severity != Severity::Fine
            };
            is_same && (outbox.is_none() || problem.outbox.is_none() || *outbox == problem.outbox)
        })
    });
    for problem in problems {
        findings.push((
            problem.outbox.clone(),
            Finding { severity: Severity::Warning, ..problem.into_finding() },
        ));
    }
}

/// Compares the code of a runtime problem with that of a finding, which may use its broker's own terms.
fn is_same_fault(problem: &str, finding: &str) -> bool {
    problem == finding
        || matches!(
            (problem, finding),
            ("queue-has-dead-letters", "group-dead-letters")
                | ("queue-missing", "group-missing" | "topic-missing")
        )
}

/// The findings to show.
pub struct Shown<'f> {
    pub findings: Vec<&'f Finding>,
    /// The total of all outboxes, if some of their findings are left out.
    pub total: Option<String>,
}

/// If there are many outboxes, keeps only the warnings and errors of the worst ones, and all general findings.
pub fn select_findings(all: &[OutboxFinding]) -> Shown<'_> {
    // The number of errors and of warnings in each outbox.
    let mut counts = BTreeMap::<&str, (usize, usize)>::new();
    for (outbox, finding) in all {
        if let Some(outbox) = outbox {
            let (errors, warnings) = counts.entry(outbox).or_default();
            *errors += usize::from(finding.severity == Severity::Error);
            *warnings += usize::from(finding.severity == Severity::Warning);
        }
    }
    if counts.len() <= MANY_OUTBOXES {
        return Shown { findings: all.iter().map(|(_, finding)| finding).collect(), total: None };
    }

    let mut troubled: Vec<_> = counts.iter().filter(|(_, counts)| **counts != (0, 0)).collect();
    troubled.sort_by_key(|(_, counts)| Reverse(**counts));
    let worst: BTreeSet<&str> = troubled.iter().take(MANY_OUTBOXES).map(|(name, _)| **name).collect();
    let is_shown = |(outbox, finding): &&OutboxFinding| {
        outbox.as_deref().is_none_or(|name| worst.contains(name) && finding.severity != Severity::Fine)
    };

    let with_errors = troubled.iter().filter(|(_, (errors, _))| *errors > 0).count();
    let hidden = if troubled.len() > worst.len() {
        format!("; the worst {MANY_OUTBOXES} are shown")
    } else {
        String::new()
    };
    let total = format!(
        "{}: {with_errors} with errors, {} with only warnings, {} fine{hidden}",
        counted(counts.len(), "outbox"),
        troubled.len() - with_errors,
        counts.len() - troubled.len()
    );
    Shown { findings: all.iter().filter(is_shown).map(|(_, finding)| finding).collect(), total: Some(total) }
}
