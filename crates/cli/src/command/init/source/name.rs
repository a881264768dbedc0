//! Takes the name of a column apart, whether it is `is_sent`, `publishedAt` or `PROCESSED_ON_UTC`.
//!
//! Every parameter `words`, `stems` or `subjects` is a list of lower-case words in one string, separated by spaces.
//!
//! `consign init` guesses the meanings of a source table's columns from these words.

use consign_store::introspection::{Column, ColumnKind};
use consign_store::mapping::Identifier;
use consign_store::outbox::source::checks::spellings::is_boolean;

/// Words that say that a column holds a time, but not which.
const TIME_WORDS: &str = "at on utc date time timestamp datetime ts ms millis";
/// Words for what a poller does with a row.
const STEP_WORDS: &str = "publish send delivery dispatch relay processing completion";

/// The words of a name, in lower case.
pub struct Name(Vec<String>);

/// Returns whether `word` is one of `words`, which spaces separate.
pub fn is_among(word: &str, words: &str) -> bool {
    words.split_whitespace().any(|known| known == word)
}

impl Name {
    /// Splits a name at separators, and where an upper-case letter follows a lower-case one.
    pub fn new(name: &str) -> Self {
        let mut spaced = String::new();
        let mut follows_lower_case = false;
        for letter in name.chars() {
            if letter.is_uppercase() && follows_lower_case {
                spaced.push('_');
            }
            follows_lower_case = letter.is_lowercase();
            spaced.push(letter.to_ascii_lowercase());
        }
        Self(
            spaced
                .split(|next: char| !next.is_alphanumeric())
                .filter(|it| !it.is_empty())
                .map(Into::into)
                .collect(),
        )
    }

    /// Returns the name without separators.
    pub fn joined(&self) -> String {
        self.0.concat()
    }

    /// Returns whether any word of the name is one of `words`.
    pub fn has(&self, words: &str) -> bool {
        self.0.iter().any(|word| is_among(word, words))
    }

    /// Returns whether every word of the name is one of `words`.
    pub fn has_only(&self, words: &str) -> bool {
        self.0.iter().all(|word| is_among(word, words))
    }

    /// Like [`Self::has`], and also for words that were run together, as in `isprocessed` and `publishedat`.
    pub fn has_stem(&self, stems: &str) -> bool {
        self.0.iter().any(|word| {
            let word = word.strip_prefix("is").unwrap_or(word);
            let is_stem =
                |stem| word.strip_prefix(stem).is_some_and(|it| it.is_empty() || is_time_suffix(it));
            stems.split_whitespace().any(is_stem)
        })
    }

    /// Removes the words for time from the name, and returns the position of the rest in `subjects`. For example, the
    /// rest of `date_created` and of `CreatedOnUtc` is `created`.
    pub fn time_subject(&self, subjects: &str) -> Option<usize> {
        let subject: String =
            self.0.iter().filter(|word| !is_among(word, TIME_WORDS)).map(String::as_str).collect();
        let is_it = |known| subject.strip_prefix(known).is_some_and(|it| it.is_empty() || is_time_suffix(it));
        subjects.split_whitespace().position(is_it)
    }

    /// Returns whether the last word of the name is one of `words`.
    pub fn ends_with(&self, words: &str) -> bool {
        self.0.last().is_some_and(|word| is_among(word, words))
    }
}

fn is_time_suffix(text: &str) -> bool {
    is_among(text, TIME_WORDS) || is_among(text, "atutc onutc")
}

/// Returns whether a column holds a time. An integer counts if its name suggests a Unix time. SQLite has no type for
/// times, so there a text or any number with such a name counts too.
pub fn holds_time(column: &Column, is_sqlite: bool) -> bool {
    let name = Name::new(&column.name);
    let has_time_word = name.has(TIME_WORDS) || name.has("epoch");
    match column.kind {
        ColumnKind::DateTime => true,
        ColumnKind::Integer => {
            let is_too_small =
                ["tinyint", "smallint", "mediumint"].iter().any(|it| column.declared.starts_with(it));
            has_time_word && !is_boolean(column) && !is_too_small
        }
        ColumnKind::Text | ColumnKind::Decimal | ColumnKind::Float => has_time_word && is_sqlite,
        ColumnKind::Bytes | ColumnKind::Json | ColumnKind::Other => false,
    }
}

/// Returns whether the column can only be a count of attempts. The relay writes to it, so a name with any unknown word,
/// such as `retries_left`, does not qualify.
pub fn is_attempts(column: &Column) -> bool {
    const COUNTED: &str = "attempt attempts retry retries try tries retrycount";
    let name = Name::new(&column.name);
    column.kind == ColumnKind::Integer
        && name.has(COUNTED)
        && name.has_only(&format!("{COUNTED} {STEP_WORDS} count cnt counter num number of times failed"))
}

/// The same for the text of the last error, which `error_queue` is not.
pub fn is_last_error(column: &Column) -> bool {
    const ERRORS: &str = "error exception failure lasterror errormessage";
    let name = Name::new(&column.name);
    column.kind == ColumnKind::Text
        && name.has(ERRORS)
        && name.has_only(&format!("{ERRORS} {STEP_WORDS} last message msg text reason detail details"))
}

/// Returns whether a config can name the column.
pub fn is_usable(column: &Column) -> bool {
    Identifier::column(&column.name).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stem_is_found_in_every_spelling_but_not_inside_another_word() {
        for name in ["is_sent", "isSent", "issent", "SENT_ON_UTC", "sentat", "sent_to_kafka"] {
            assert!(Name::new(name).has_stem("sent"), "{name}");
        }
        for name in ["consent", "sentence", "unsent", "sentry_id"] {
            assert!(!Name::new(name).has_stem("sent"), "{name}");
        }
    }

    #[test]
    fn the_subject_of_a_timestamp_is_found_before_and_after_its_time_words() {
        for name in ["date_created", "CreatedOnUtc", "createdat", "created"] {
            assert_eq!(Name::new(name).time_subject("occurred created"), Some(1), "{name}");
        }
        assert_eq!(Name::new("created_by").time_subject("created"), None);
    }
}
