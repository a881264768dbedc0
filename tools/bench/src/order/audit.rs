//! Checks that the events of each aggregate arrive in version order.

use std::collections::HashMap;

#[derive(Debug, Default)]
pub struct Audit {
    /// Highest version per aggregate. Versions start at 1 and have no gaps, so lower ones count as seen.
    seen: HashMap<u32, u32>,
    /// Distinct events.
    pub events: u64,
    /// Duplicate deliveries.
    pub repeats: u64,
    /// Events that arrived before their predecessor.
    pub violations: u64,
}

impl Audit {
    /// Records a delivery. Skipping a version is a violation, so any lower version can count as a duplicate.
    pub fn delivered(&mut self, aggregate: u32, version: u32) {
        let seen = self.seen.entry(aggregate).or_default();
        if version <= *seen {
            self.repeats += 1;
            return;
        }
        if version != *seen + 1 {
            self.violations += 1;
        }
        self.events += u64::from(version - *seen);
        *seen = version;
    }
}

#[cfg(test)]
mod tests {
    use super::Audit;

    fn audit(deliveries: &[(u32, u32)]) -> Audit {
        let mut audit = Audit::default();
        for (aggregate, version) in deliveries {
            audit.delivered(*aggregate, *version);
        }
        audit
    }

    #[test]
    fn consecutive_versions_and_duplicates_are_not_violations() {
        let audit = audit(&[(7, 1), (9, 1), (7, 2), (7, 1), (7, 2), (7, 3)]);

        assert_eq!((audit.events, audit.repeats, audit.violations), (4, 2, 0));
    }

    #[test]
    fn skipping_a_version_is_a_violation() {
        assert_eq!(audit(&[(7, 1), (7, 3), (7, 2)]).violations, 1);
        assert_eq!(audit(&[(7, 2)]).violations, 1);
    }
}
