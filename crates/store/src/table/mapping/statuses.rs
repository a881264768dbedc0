//! Maps the five standard statuses to the values in an application's status column.
//!
//! Such a value is called a *word*: with `statuses = { NEW = "pending" }` in the config, the word for NEW is
//! `pending`. Words become string literals in SQL, so they are validated here.

use std::collections::BTreeMap;

/// The standard statuses of an event.
pub const STATUSES: [&str; 5] = ["NEW", "SENDING", "SENT", "DEAD", "DISCARDED"];

/// Maximum length of a status value, in characters.
const WORD_MAX: usize = 64;

/// The column value for each standard status. An unmapped status is stored under its standard name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statuses(BTreeMap<&'static str, String>);

/// Why a status mapping is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidStatus {
    /// The status is not one of [`STATUSES`].
    #[error("{status:?} is not a standard status: use one of {}", STATUSES.join(", "))]
    Unknown { status: String },
    /// The value could escape an SQL string, or compare equal to another value.
    #[error(
        "{word:?} is not a valid value for {status}: use 1 to {WORD_MAX} characters without quotes, \
         backslashes, control characters, or leading and trailing spaces"
    )]
    Malformed { status: String, word: String },
    /// Two statuses have the same value.
    #[error("{word:?} is also the value for {other}: give every status its own value")]
    Same { status: String, word: String, other: &'static str },
}

/// All errors in a status mapping.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
pub struct InvalidStatuses(pub Vec<InvalidStatus>);

impl InvalidStatus {
    /// Returns the status as it was written in the config.
    pub fn status(&self) -> &str {
        match self {
            Self::Unknown { status } | Self::Malformed { status, .. } | Self::Same { status, .. } => status,
        }
    }
}

impl Statuses {
    /// Builds the mapping from pairs of standard status and column value. The error lists every invalid pair.
    pub fn new<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Self, InvalidStatuses> {
        let mut statuses = Self::default();
        let mut invalid = Vec::new();
        let mut accepted = Vec::new();
        for (status, word) in pairs {
            let status_as_written = status.to_owned();
            let spelling = word.to_owned();
            // Ignore case, because keys that come from environment variables do not preserve it.
            match STATUSES.iter().find(|known| known.eq_ignore_ascii_case(status)) {
                None => invalid.push(InvalidStatus::Unknown { status: status_as_written }),
                Some(_) if !is_word(word) => {
                    invalid.push(InvalidStatus::Malformed { status: status_as_written, word: spelling });
                }
                Some(known) => {
                    statuses.0.insert(known, spelling);
                    accepted.push((*known, status_as_written));
                }
            }
        }

        // Look for equal words only now, so that two statuses can swap their names.
        for (known, status) in accepted {
            let word = statuses.word(known);
            let same = |other: &&&'static str| **other != known && is_same(statuses.word(other), word);
            if let Some(other) = STATUSES.iter().find(same) {
                invalid.push(InvalidStatus::Same { status, word: word.to_owned(), other });
            }
        }
        if invalid.is_empty() { Ok(statuses) } else { Err(InvalidStatuses(invalid)) }
    }

    /// Returns the column value for a standard status.
    pub fn word<'a>(&'a self, status: &'a str) -> &'a str {
        self.0.get(status).map_or(status, String::as_str)
    }

    /// Returns the column values in the order of [`STATUSES`].
    pub fn words(&self) -> [&str; STATUSES.len()] {
        STATUSES.map(|status| self.word(status))
    }

    pub(crate) fn longest(&self) -> usize {
        self.words().map(|word| word.chars().count()).into_iter().max().unwrap_or_default()
    }

    /// Converts a column value to its standard status. An unknown value is returned unchanged.
    pub(crate) fn read(&self, word: Option<Vec<u8>>) -> String {
        let bytes = word.unwrap_or_default();
        let word = String::from_utf8_lossy(&bytes);
        self.status(&word).unwrap_or(&word).to_owned()
    }

    /// Returns the standard status for a column value; `None` if the value is unknown.
    pub fn status(&self, word: &str) -> Option<&'static str> {
        STATUSES.into_iter().find(|status| is_same(self.word(status), word))
    }
}

fn is_word(word: &str) -> bool {
    let harmless = |character: char| !character.is_control() && !['\'', '"', '`', '\\'].contains(&character);
    !word.is_empty() && word.chars().count() <= WORD_MAX && word.trim() == word && word.chars().all(harmless)
}

/// Compares without case, as most collations and every ENUM do.
fn is_same(one: &str, other: &str) -> bool {
    if one.is_ascii() && other.is_ascii() {
        return one.eq_ignore_ascii_case(other);
    }
    one.to_lowercase() == other.to_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_can_be_swapped_but_not_shared() {
        let swapped = Statuses::new([("NEW", "SENT"), ("sent", "NEW")]).expect("the values are distinct");
        assert_eq!(swapped.words(), ["SENT", "SENDING", "NEW", "DEAD", "DISCARDED"]);
        assert_eq!((swapped.status("Sent"), swapped.status("done")), (Some("NEW"), None));

        let same =
            Statuses::new([("NEW", "pending"), ("SENT", "Pending"), ("DEAD", "sending")]).unwrap_err().0;
        let others: Vec<_> = same.iter().map(InvalidStatus::status).collect();
        assert_eq!(others, ["NEW", "SENT", "DEAD"], "{same:?}");
    }

    /// `iamsauravsharma/sqlx_migrator#17`: configured values must not allow SQL injection.
    #[test]
    fn values_that_could_escape_a_string_are_rejected() {
        for word in ["", "a'b", "a\\", "a\nb", " a", "a ", "`", "\"", &"a".repeat(65)] {
            let errors = Statuses::new([("NEW", word)]).unwrap_err().0;
            assert!(matches!(errors[..], [InvalidStatus::Malformed { .. }]), "{word:?} was accepted");
        }
        for word in ["0", "in progress", "待发送", "à envoyer", "NEW"] {
            assert_eq!(Statuses::new([("NEW", word)]).expect("a word").word("NEW"), word);
        }
        assert!(matches!(
            Statuses::new([("FRESH", "a")]).unwrap_err().0[..],
            [InvalidStatus::Unknown { .. }]
        ));
    }
}
