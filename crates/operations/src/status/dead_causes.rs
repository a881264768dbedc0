//! Finds the error that the dead letters of an outbox or a consumer have in common.

use consign_core::outcome::without_body;
use consign_store::record::DeadFilter;

use crate::stuck::pattern;

/// The number of dead letters whose errors are compared.
const SAMPLED_MAX: u32 = 100;

/// What the errors of the oldest dead letters show.
#[derive(Debug, Default)]
pub(crate) struct DeadCauses {
    /// The error of the oldest, unless another one has a different error.
    pub shared: Option<String>,
    is_mixed: bool,
}

impl DeadCauses {
    /// Selects the dead letters for [`Self::of`].
    pub(super) fn filter(consumer: Option<String>) -> DeadFilter {
        DeadFilter { consumer, unresolved_only: true, limit: SAMPLED_MAX, ..DeadFilter::default() }
    }

    /// Compares errors, the oldest first. Those that differ only in ids and values count as one.
    pub(super) fn of(errors: Vec<String>) -> Self {
        let patterns: Vec<String> =
            errors.iter().map(|error| pattern::of(without_body(error), None)).collect();
        let is_mixed = patterns.iter().any(|other| *other != patterns[0]);
        Self { shared: errors.into_iter().next().filter(|_| !is_mixed), is_mixed }
    }

    /// Returns what follows the number of `dead` letters in a text.
    pub fn remark(&self, dead: u64) -> String {
        if self.is_mixed {
            ", with different errors".into()
        } else if self.shared.is_some() && dead > u64::from(SAMPLED_MAX) {
            format!(", of which the oldest {SAMPLED_MAX} have the same error")
        } else {
            String::new()
        }
    }
}
