//! The part of a status about the last recorded run of each `[[reconcile.check]]`. It never changes the exit code.

use consign_config::Config;
use consign_config::parts::Store;
use consign_core::ports::StoreError;
use consign_store::driver::failure::is_missing;
use consign_store::reconcile::Run;
use serde::Serialize;

use super::notes::Notes;
use crate::reconcile;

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
        let row = check_row(&check.name, store.home.runs(&check.name, 1).await);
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

/// Returns the checks of consumers and providers whose last run found discrepancies, or cannot be read.
pub(super) async fn read_built_in(config: &Config, store: &Store) -> Vec<CheckRow> {
    let mut names = reconcile::checks(config);
    names.retain(|name| config.reconcile.checks.iter().all(|declared| declared.name != *name));
    let mut rows = Vec::new();
    for name in names {
        match store.home.runs(&name, 1).await {
            Err(error) if is_missing(&error) => break,
            runs => rows.push(check_row(&name, runs)),
        }
    }
    rows.retain(|row| matches!(row.result, CheckResult::Discrepancies | CheckResult::Unknown));
    rows
}

fn check_row(check: &str, runs: Result<Vec<Run>, StoreError>) -> CheckRow {
    let mut row = CheckRow { check: check.into(), ..CheckRow::default() };
    let run = match runs.map(|mut runs| runs.pop()) {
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
