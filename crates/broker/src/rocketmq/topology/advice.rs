//! A test helper that applies the fixes suggested by findings about broker settings.

use consign_core::finding::{Finding, Severity};
use consign_rocketmq::admin::BrokerSettings;

/// Applies the settings named in the fixes until no finding remains. Panics if a fix does not work.
pub(super) fn apply_fixes(lines: &str, judge: impl Fn(&BrokerSettings) -> Vec<Finding>) {
    // Fixing one limit can reveal another.
    const ROUNDS: usize = 5;
    let mut lines = format!("{lines}\n");
    for _ in 0..ROUNDS {
        let findings = judge(&BrokerSettings::from_lines(&lines));
        let open: Vec<_> = findings.into_iter().filter(|finding| finding.severity > Severity::Fine).collect();
        if open.is_empty() {
            return;
        }
        for Finding { code, fix, .. } in open {
            let words = fix.split([' ', ',', ';']);
            let settings: Vec<&str> = words.filter(|word| word.contains('=')).collect();
            assert!(!settings.is_empty(), "{code} names no setting: {fix}");
            for setting in settings {
                // The last value of a setting wins.
                lines += setting;
                lines.push('\n');
            }
        }
    }
    panic!(
        "findings remain after their fixes were applied: {:?}",
        judge(&BrokerSettings::from_lines(&lines))
    );
}
