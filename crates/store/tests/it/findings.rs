//! Filters for the findings that `doctor` reports.

use consign_core::finding::{Finding, Severity};
use consign_core::ports::StoreError;

type Checked = Result<Vec<Finding>, StoreError>;

pub fn errors(checked: Checked) -> Vec<Finding> {
    checked.unwrap().into_iter().filter(|finding| finding.severity == Severity::Error).collect()
}

pub fn with_code(checked: Checked, code: &str) -> Vec<Finding> {
    checked.unwrap().into_iter().filter(|finding| finding.code == code).collect()
}
