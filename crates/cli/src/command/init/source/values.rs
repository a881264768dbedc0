//! Finds out what the values of a status column or a flag mean.
//!
//! The meanings come from these sources, and an earlier one wins: `--status`, the two values of a flag, well-known
//! words such as `pending`, and the user's answers. Values are compared as text, with `"NULL"` for NULL.
//!
//! `marker` turns the meanings into the settings `pending`, `sent`, `failed` and `ignored` of a source table.

use consign_store::introspection::{Column, ColumnKind};
use consign_store::outbox::source::checks::spellings::{PENDING_VALUES, SENT_VALUES, TRUTHS, is_boolean};
use toml::Value;

use super::facts::{Facts, Stop};
use super::name::{Name, is_among};
use crate::command::init::arguments::Arguments;

/// The words in the names of columns that are set in a sent row, as in `is_published`.
pub const SENT_STEMS: &str =
    "sent published processed dispatched delivered relayed forwarded completed completion handled done";
/// The words in the names of flags that are true in a pending row.
pub const NEGATED_STEMS: &str = "pending unsent unpublished unprocessed";

/// A word for failure is accepted only while no row has it, because many pollers retry such rows.
const FAILED_VALUES: &str = "failed dead deadletter deadlettered error";

const MEANINGS: &str = "NEW, SENDING, SENT, DEAD, DISCARDED or ignore";
const NULL: &str = "NULL";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ValueMeaning {
    Pending,
    /// The earlier poller was publishing the row. The value is in no setting, so `doctor` reports such rows.
    InProgress,
    Sent,
    Failed,
    Ignored,
}

impl ValueMeaning {
    fn parse(word: &str) -> Result<Self, String> {
        Ok(match word.to_ascii_uppercase().as_str() {
            "NEW" => Self::Pending,
            "SENDING" => Self::InProgress,
            "SENT" => Self::Sent,
            "DEAD" => Self::Failed,
            "DISCARDED" | "IGNORE" => Self::Ignored,
            _ => return Err(format!("{word:?} is not one of {MEANINGS}")),
        })
    }
}

/// The meanings of the values of one column.
pub struct ValueMeanings {
    /// In the order in which the values got their meanings. The relay writes the first sent and the first failed
    /// value.
    known: Vec<(String, ValueMeaning)>,
    /// Whether the column holds booleans, which are spelled `false` and `true` here.
    is_boolean: bool,
    is_numeric: bool,
}

impl ValueMeanings {
    /// Gives a meaning to every value that a row has, and to the column's default. `stored` are the values that rows
    /// have, with `None` for NULL.
    pub fn find(
        arguments: &Arguments,
        table: &Facts,
        column: &Column,
        stored: &[Option<String>],
    ) -> Result<Self, Stop> {
        // In SQLite, a column that is declared as a boolean may hold text.
        let truths = if table.is_file { "0 1" } else { "0 1 false true" };
        let mut meanings = Self {
            known: Vec::new(),
            is_boolean: is_boolean(column) && stored.iter().flatten().all(|value| is_among(value, truths)),
            is_numeric: column.kind == ColumnKind::Integer || column.kind == ColumnKind::Decimal,
        };
        // Collect all known values: those of rows, the default, and those that the column's definition allows.
        let mut stored: Vec<String> =
            stored.iter().map(|value| meanings.normalize(value.as_deref())).collect();
        stored.sort();
        stored.dedup();
        let allowed = table.allowed_values(column)?;
        let default = column.default.as_deref().map(|value| meanings.normalize(Some(value)));
        let mut values = stored.clone();
        for value in
            default.iter().cloned().chain(allowed.iter().map(|value| meanings.normalize(Some(value))))
        {
            if !values.contains(&value) {
                values.push(value);
            }
        }

        let subject = format!("{}.{}", table.name, column.name);
        let check_allowed = |meanings: &Self, value: &str| {
            let is_allowed = value == NULL || allowed.iter().any(|it| meanings.normalize(Some(it)) == value);
            if allowed.is_empty() || is_allowed {
                return Ok(());
            }
            Err(format!("{subject} does not allow {value:?}: use one of {allowed:?}"))
        };
        for (meaning, value) in &arguments.status {
            let value = meanings.normalize(Some(value));
            check_allowed(&meanings, &value)?;
            meanings.add(value, ValueMeaning::parse(meaning)?)?;
        }
        meanings.infer_flag(column, &values, default.as_deref());
        meanings.infer_words(&values, &stored);

        // Ask about the rest. A value that no row has can wait: `doctor` reports its rows when there are any.
        let unexplained: Vec<&String> =
            stored.iter().chain(&default).filter(|value| meanings.meaning_of(value).is_none()).collect();
        let mut unexplained: Vec<String> = unexplained.into_iter().cloned().collect();
        unexplained.sort();
        unexplained.dedup();
        for value in &unexplained {
            let question = format!("What does {value:?} in {subject} mean: {MEANINGS}?");
            let flag = format!(
                "--status MEANING=VALUE for each of {unexplained:?}; only rows with a NEW value are published"
            );
            table.answer(&question, &flag, |meaning| {
                meanings.add(value.clone(), ValueMeaning::parse(meaning)?)
            })?;
        }
        // The config needs a value for pending rows, and one for sent rows unless they are deleted.
        for (meaning, word, state) in
            [(ValueMeaning::Pending, "NEW", "pending"), (ValueMeaning::Sent, "SENT", "published")]
        {
            let is_needed = meaning == ValueMeaning::Pending || !arguments.delete_sent;
            if is_needed && meanings.with(meaning).next().is_none() {
                let question = format!("Which value of {subject} marks a {state} event?");
                table.answer(&question, &format!("--status {word}=VALUE"), |value| {
                    let value = meanings.normalize(Some(value));
                    check_allowed(&meanings, &value)?;
                    meanings.add(value, meaning)
                })?;
            }
        }
        Ok(meanings)
    }

    /// Returns the text by which a value is compared: `NULL`, `true` or `false` for a boolean, or else the value.
    fn normalize(&self, value: Option<&str>) -> String {
        match value {
            None => NULL.into(),
            // MySQL prints the default of a BIT column as b'0'.
            Some(value) if self.is_boolean && value != NULL => {
                match value.trim_start_matches('b').trim_matches('\'') {
                    "0" => "false".into(),
                    "1" => "true".into(),
                    _ => value.to_ascii_lowercase(),
                }
            }
            Some(value) => value.into(),
        }
    }

    fn meaning_of(&self, value: &str) -> Option<ValueMeaning> {
        self.known.iter().find(|(known, _)| known == value).map(|(_, meaning)| *meaning)
    }

    /// Returns the values that have this meaning.
    fn with(&self, meaning: ValueMeaning) -> impl Iterator<Item = &str> {
        self.known.iter().filter(move |(_, own)| *own == meaning).map(|(value, _)| value.as_str())
    }

    fn add(&mut self, value: String, meaning: ValueMeaning) -> Result<(), String> {
        match self.meaning_of(&value) {
            None => self.known.push((value, meaning)),
            Some(other) if other == meaning => {}
            Some(_) => return Err(format!("{value:?} cannot have two meanings")),
        }
        Ok(())
    }

    /// Adds the pair only if the value has no meaning yet, and the meaning has no value yet.
    fn add_inferred(&mut self, value: &str, meaning: ValueMeaning) {
        if self.meaning_of(value).is_none() && self.with(meaning).next().is_none() {
            self.known.push((value.into(), meaning));
        }
    }

    /// If the column is a flag, gives false and true their meanings. `--status`, the column's name or its default
    /// must show which of the two is pending.
    fn infer_flag(&mut self, column: &Column, values: &[String], default: Option<&str>) {
        let name = Name::new(&column.name);
        let mentions_sending = name.has_stem(SENT_STEMS) || name.has_stem(NEGATED_STEMS);
        let non_null = || values.iter().filter(|value| *value != NULL);
        let spells_all = |(no, yes): &(&str, &str)| {
            non_null().all(|it| it.eq_ignore_ascii_case(no) || it.eq_ignore_ascii_case(yes))
        };

        // Find the spelling of false and true that all values fit. Without one, the column is not a flag.
        // `TRUTHS` lists such pairs, beginning with false/true and 0/1.
        let pair = match non_null().next() {
            _ if self.is_boolean => Some(TRUTHS[0]),
            _ if !mentions_sending => None,
            None => self.is_numeric.then_some(TRUTHS[1]),
            Some(_) => TRUTHS.into_iter().find(spells_all),
        };
        let Some((no, yes)) = pair else { return };
        let is_upper_case = non_null().any(|value| value.contains(char::is_uppercase));
        let [no, yes] =
            [no, yes].map(|word| if is_upper_case { word.to_uppercase() } else { word.to_owned() });

        let false_is_pending = match (self.meaning_of(&no), self.meaning_of(&yes)) {
            (Some(ValueMeaning::Pending), _) | (_, Some(ValueMeaning::Sent)) => true,
            (Some(ValueMeaning::Sent), _) | (_, Some(ValueMeaning::Pending)) => false,
            _ if mentions_sending => !name.has_stem(NEGATED_STEMS) && !name.has("not"),
            _ if default.is_some() => default == Some(&no),
            _ => return,
        };
        let (pending, sent) = if false_is_pending { (no, yes) } else { (yes, no) };
        self.add_inferred(&pending, ValueMeaning::Pending);
        self.add_inferred(&sent, ValueMeaning::Sent);

        // Without a default, a producer that leaves the flag out writes NULL, so NULL means pending. If rows already
        // have NULL, the user is asked instead: those rows may be older than the column, and sent long ago.
        if false_is_pending
            && column.nullable
            && default.is_none()
            && !values.iter().any(|value| value == NULL)
        {
            self.known.push((NULL.into(), ValueMeaning::Pending));
        }
    }

    /// Gives meanings to well-known words. `values` are all known values, and `stored` those that rows have.
    fn infer_words(&mut self, values: &[String], stored: &[String]) {
        // Finds the value without a meaning that is one of `words`, unless there are several.
        let only = |meanings: &Self, words: &str| {
            let is_word = |value: &&String| {
                meanings.meaning_of(value).is_none() && is_among(&Name::new(value).joined(), words)
            };
            match values.iter().filter(is_word).collect::<Vec<_>>()[..] {
                [only] => Some(only),
                _ => None,
            }
        };
        if let Some(pending) = only(self, PENDING_VALUES) {
            self.add_inferred(pending, ValueMeaning::Pending);
        }
        // In Spring Modulith, PUBLISHED means pending. So such a word counts only beside a value for pending rows.
        if let Some(sent) =
            only(self, SENT_VALUES).filter(|_| self.with(ValueMeaning::Pending).next().is_some())
        {
            self.add_inferred(sent, ValueMeaning::Sent);
        }
        // If rows have this value, the user is asked instead: the poller may still retry them, and consign would
        // not.
        if let Some(failed) = only(self, FAILED_VALUES).filter(|value| !stored.contains(value)) {
            self.add_inferred(failed, ValueMeaning::Failed);
        }
    }

    /// Converts a value to the TOML type that matches the column.
    fn typed(&self, value: &str) -> Value {
        match (value.parse::<bool>(), value.parse::<i64>()) {
            (Ok(truth), _) if self.is_boolean => truth.into(),
            (_, Ok(number)) if self.is_numeric => number.into(),
            _ => value.into(),
        }
    }

    pub fn is_pending(&self, stored: Option<&str>) -> bool {
        self.meaning_of(&self.normalize(stored)) == Some(ValueMeaning::Pending)
    }

    pub fn pending(&self) -> Vec<Value> {
        self.with(ValueMeaning::Pending).map(|value| self.typed(value)).collect()
    }

    pub fn sent(&self) -> Option<Value> {
        self.with(ValueMeaning::Sent).next().map(|value| self.typed(value))
    }

    pub fn failed(&self) -> Option<Value> {
        self.with(ValueMeaning::Failed).next().map(|value| self.typed(value))
    }

    /// Returns the values that need no report, including further values for sent rows.
    pub fn ignored(&self) -> Vec<Value> {
        self.with(ValueMeaning::Ignored)
            .chain(self.with(ValueMeaning::Sent).skip(1))
            .map(|value| self.typed(value))
            .collect()
    }
}
