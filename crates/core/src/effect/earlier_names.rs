//! Earlier names of methods, kept so that existing programs compile. consign itself uses none of them.

use std::time::Duration;

use super::{InDoubtCall, Terms};
use crate::route::DestinationName;

impl Terms {
    /// The earlier name of [`Self::is_duplicate_safe`].
    #[doc(hidden)]
    pub fn bears_copy(&self, since: Duration, within: Duration) -> bool {
        self.is_duplicate_safe(since, within)
    }

    /// The earlier name of [`Self::operator_instructions`].
    #[doc(hidden)]
    pub fn needs_people(
        &self,
        here: &DestinationName,
        earlier: &InDoubtCall,
        within: Duration,
    ) -> Option<String> {
        self.operator_instructions(here, earlier, within)
    }
}
