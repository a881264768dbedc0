//! Notices database servers that are older than consign's minimum.
//!
//! Such a server is not refused, because it may have all that a config needs. What it lacks shows as a syntax error or an
//! unknown function in any statement. So each driver reports the version when it connects, and the process keeps a note
//! with which it can explain a later failure.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

static NOTES: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// The oldest supported version of a database server, as in `docs/limits.md`.
pub(super) struct Minimum {
    pub(super) product: &'static str,
    pub(super) version: &'static str,
}

impl Minimum {
    /// Keeps a note if a server's version is below the minimum, and logs it once.
    pub(super) fn check(&self, server_version: &str) {
        let Some(note) = self.describe_shortfall(server_version) else { return };
        let is_new = NOTES.lock().unwrap_or_else(PoisonError::into_inner).insert(note.clone());
        if is_new {
            tracing::warn!("{note}");
        }
    }

    fn describe_shortfall(&self, server_version: &str) -> Option<String> {
        let Self { product, version: minimum } = self;
        let found =
            server_version.split(|character: char| !character.is_ascii_digit() && character != '.').next()?;
        let numbers =
            |text: &str| text.split('.').map(|part| part.parse().ok()).collect::<Option<Vec<u32>>>();
        (numbers(found)? < numbers(minimum)?).then(|| {
            format!(
                "the database server is {product} {found}, but consign supports only {product} {minimum} and later: \
                 upgrade the server"
            )
        })
    }
}

/// Returns a sentence for each unsupported server version to which this process has connected.
pub fn outdated_servers() -> Vec<String> {
    NOTES.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_numbers() {
        let minimum = Minimum { product: "MySQL", version: "8.0.17" };

        for old in ["5.7.20-log", "8.0.9", "8.0.16-0ubuntu3"] {
            assert!(minimum.describe_shortfall(old).is_some(), "{old}");
        }
        for supported_or_unknown in ["8.0.17", "8.4.0", "26.7.0-1", "", "proxy"] {
            assert_eq!(minimum.describe_shortfall(supported_or_unknown), None);
        }
    }
}
