//! Findings: what `doctor` and `topology check` report, each with its fix.

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// A stable code, for instance `outbox-index-missing`.
    pub code: &'static str,
    /// How serious the finding is.
    pub severity: Severity,
    /// The table, column, queue or server that was checked.
    pub subject: String,
    /// A description of the finding.
    pub text: String,
    /// How to fix the problem; empty for [`Severity::Fine`].
    pub fix: String,
}

/// How serious a finding is. Only errors make `doctor` exit with 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Severity {
    /// The check passed.
    Fine,
    /// The setup works, but has a drawback.
    Warning,
    /// Messages can be lost, duplicated or blocked.
    Error,
}

impl Finding {
    /// Creates a finding for a check that passed.
    pub fn fine(code: &'static str, subject: impl Into<String>, text: impl Into<String>) -> Self {
        Self {
            code,
            severity: Severity::Fine,
            subject: subject.into(),
            text: text.into(),
            fix: String::new(),
        }
    }

    /// Creates a [`Severity::Warning`] finding.
    pub fn warning(
        code: &'static str,
        subject: impl Into<String>,
        text: impl Into<String>,
        fix: impl Into<String>,
    ) -> Self {
        Self {
            code,
            severity: Severity::Warning,
            subject: subject.into(),
            text: text.into(),
            fix: fix.into(),
        }
    }

    /// Creates a [`Severity::Error`] finding.
    pub fn error(
        code: &'static str,
        subject: impl Into<String>,
        text: impl Into<String>,
        fix: impl Into<String>,
    ) -> Self {
        Self { code, severity: Severity::Error, subject: subject.into(), text: text.into(), fix: fix.into() }
    }
}

/// Formats a number with its noun in the singular or the regular plural: `1 outbox`, `2 outboxes`.
pub fn counted(number: impl std::fmt::Display, noun: &str) -> String {
    match number.to_string().as_str() {
        "1" => format!("1 {noun}"),
        number if noun.ends_with(['x', 'h']) => format!("{number} {noun}es"),
        number => format!("{number} {noun}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_takes_the_singular() {
        let texts =
            [(0, "error"), (1, "outbox"), (2, "outbox"), (11, "batch")].map(|(n, noun)| counted(n, noun));

        assert_eq!(texts, ["0 errors", "1 outbox", "2 outboxes", "11 batches"]);
    }
}
