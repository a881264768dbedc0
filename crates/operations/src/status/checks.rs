//! The part of a status about the last recorded run of each `[[reconcile.check]]`. It never changes the exit code.

use consign_config::Config;
use consign_config::parts::Store;
use serde::Serialize;

use super::notes::Notes;

/// The counts are `None` unless the last run finished.
#[derive(Debug, Default, Serialize)]
pub struct CheckRow {
    pub check: String,
    pub result: CheckResult,
    /// The time since the last run ended.
    pub age_seconds: Option<u64>,
    pub missing: Option<u64>,
    pub extra: Option<u64>,
    pub different: Option<u64>,
    pub error: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckResult {
    Clean,
    Discrepancies,
    Failed,
    NeverRun,
    /// The recorded runs cannot be read.
    #[default]
    Unknown,
}

pub(super) async fn read(config: &Config, store: &Store, notes: &mut Notes) -> Vec<CheckRow> {
    let mut rows = Vec::new();
    for check in &config.reconcile.checks {
        let row = read_last_run(store, &check.name).await;
        if row.result == CheckResult::Discrepancies {
            notes.warn(format!(
                "check {:?} found discrepancies: run `consign reconcile` to list them",
                row.check
            ));
        }
        rows.push(row);
    }
    rows
}

async fn read_last_run(store: &Store, check: &str) -> CheckRow {
    let mut row = CheckRow { check: check.into(), ..CheckRow::default() };
    let run = match store.home.runs(check, 1).await.map(|mut runs| runs.pop()) {
        Ok(Some(run)) => run,
        Ok(None) => return CheckRow { result: CheckResult::NeverRun, ..row },
        Err(error) => {
            return CheckRow { error: Some(format!("the last run cannot be read: {error}")), ..row };
        }
    };
    row.age_seconds = Some(run.age.as_secs());
    match run.outcome {
        Ok(counts) => CheckRow {
            result: if counts.discrepancies() == 0 { CheckResult::Clean } else { CheckResult::Discrepancies },
            missing: Some(counts.missing),
            extra: Some(counts.extra),
            different: Some(counts.different),
            ..row
        },
        Err(error) => CheckRow { result: CheckResult::Failed, error: Some(error), ..row },
    }
}
