//! Parses the time range of a replay, and the key from which an interrupted replay resumes.

use consign_operations::age::date;

/// The range of send times, which is fixed for a whole replay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayWindow {
    /// `None` means that there is no lower bound.
    pub from: Option<String>,
    pub until: String,
}

/// The value of `--after`: a replay's time range and its position in the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResumeKey {
    pub window: ReplayWindow,
    pub position: String,
}

impl ReplayWindow {
    /// Formats a key for [`parse_key`]: `FROM..UNTIL/POSITION`, without spaces in the timestamps.
    pub fn key(&self, position: &str) -> String {
        let from = self.from.as_deref().unwrap_or_default().replace(' ', "T");
        format!("{from}..{}/{position}", self.until.replace(' ', "T"))
    }
}

pub fn parse_key(text: &str) -> Result<ResumeKey, String> {
    const FORM: &str =
        "not a replay key: use the key that the interrupted replay printed, FROM..UNTIL/POSITION";
    // Split at the first slash: a position may contain slashes, but timestamps do not.
    let (window, position) = text.split_once('/').filter(|(_, position)| !position.is_empty()).ok_or(FORM)?;
    let (from, until) = window.split_once("..").ok_or(FORM)?;
    let from = if from.is_empty() { None } else { Some(date(from).ok_or(FORM)?) };
    let until = date(until).ok_or(FORM)?;
    Ok(ResumeKey { window: ReplayWindow { from, until }, position: position.to_owned() })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use consign_operations::age::{Moment, parse_moment};

    use super::*;

    #[test]
    fn a_moment_is_an_age_or_a_date() {
        let date = |text: &str| Ok(Moment::Date(text.to_owned()));

        assert_eq!(parse_moment("1h"), Ok(Moment::Ago(Duration::from_hours(1))));
        assert_eq!(parse_moment("2026-03-01"), date("2026-03-01 00:00:00.000000"));
        assert_eq!(parse_moment("2026-03-01 12:30"), date("2026-03-01 12:30:00.000000"));
        assert_eq!(parse_moment("2024-02-29T12:30:07.25"), date("2024-02-29 12:30:07.250000"));
        for text in [
            "",
            "yesterday",
            "2026-02-29",
            "2026-13-01",
            "2026-3-1",
            "2026-03-01 24:00",
            "2026-03-01T12:30:00Z",
            "2026-03-01 12:30:00+02:00",
            "2026-03-01 12:30:00.1234567",
            "2026-1-001",
            "2026-001-1",
            "02026-1-01",
            "0000-01-01",
            "2026-03-01 12:3:045",
            "2026-03-01 1:030:00",
            "2026-03-01 12:30:",
            "2026-03-01 12:3",
            "2026-03-01 12:30.5",
            "2026-03-01 12:30:00.",
            "2026-03-01 12:30:00.+5",
            "2026-03-01 ",
            "2026-03-01 12:30 ",
            "２026-03-01",
            "-1h",
        ] {
            assert!(parse_moment(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_printed_key_parses_to_the_same_key() {
        for (from, position) in [(None, "41"), (Some("2026-03-01 12:00:00.000001"), "order/7..8")] {
            let window = ReplayWindow {
                from: from.map(str::to_owned),
                until: "2026-03-02 00:00:00.000000".to_owned(),
            };

            let printed = window.key(position);

            assert!(!printed.contains(' '), "{printed}");
            assert_eq!(parse_key(&printed), Ok(ResumeKey { window, position: position.to_owned() }));
        }
        for text in ["", "41", "../", "..2026-03-02/", "x..2026-03-02/1", "2026-03-02/1"] {
            assert!(parse_key(text).is_err(), "{text}");
        }
    }
}
