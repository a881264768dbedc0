//! The facts from which `consign init` infers the settings of a source table (in `proposal`): the table's
//! definition, samples of its rows, and the user's answers.
//!
//! The inference performs no I/O. If it lacks a fact, it stops with a [`Need`], and its caller adds that fact and starts
//! it again. So `init` reads only the columns that matter, and asks only the questions that arise.

use std::collections::BTreeMap;

use consign_store::ValueCounts;
use consign_store::introspection::Column;
use consign_store::mapping::Identifier;
use consign_store::outbox::source::filter::RowFilter;

use crate::command::init::existing::find_column;

/// The depth of a sample of the whole table.
pub const ALL_ROWS: u64 = i64::MAX.unsigned_abs();
/// The depth of a large sample, which the database can read in time.
pub const MANY_ROWS: u64 = 100_000;
const FEW_ROWS: u64 = 200;

pub struct Facts {
    pub name: Identifier,
    /// Whether the database is SQLite, whose declared column types say little about the values.
    pub is_file: bool,
    /// The columns, each with whether its values are unique.
    pub columns: Vec<(Column, bool)>,
    /// The columns of each unique key. Shorter keys come first.
    pub keys: Vec<Vec<String>>,
    pub samples: Vec<(GroupQuery, ValueCounts)>,
    /// By column, the values that its type or a constraint allows; none if it allows any.
    pub allowed: BTreeMap<String, Vec<String>>,
    /// By the text of the question.
    pub answers: BTreeMap<String, String>,
}

/// A query that groups rows by their values and counts each group, like `GROUP BY`.
#[derive(Debug, PartialEq, Eq)]
pub struct GroupQuery {
    pub columns: Vec<Column>,
    /// A further column to group by, but only by whether it is NULL.
    pub presence: Option<Column>,
    pub filters: Vec<RowFilter>,
    /// The maximum number of rows to read.
    pub depth: u64,
}

impl GroupQuery {
    pub fn of(column: &Column, filters: &[RowFilter], depth: u64) -> Self {
        Self { columns: vec![column.clone()], presence: None, filters: filters.to_vec(), depth }
    }
}

/// A fact that the inference lacks.
#[derive(Debug)]
pub enum Need {
    Sample(Box<GroupQuery>),
    AllowedValues(Box<Column>),
    Answer {
        question: String,
        /// The flags that give the answer in a script.
        flags: String,
        /// Why the previous answer is not usable.
        rejection: Option<String>,
    },
}

/// Why the inference has no proposal.
#[derive(Debug)]
pub enum Stop {
    Needs(Need),
    /// The table or the flags cannot work. The text says what to do.
    Invalid(String),
}

impl From<String> for Stop {
    fn from(problem: String) -> Self {
        Self::Invalid(problem)
    }
}

impl Facts {
    pub const fn new(
        name: Identifier,
        is_file: bool,
        columns: Vec<(Column, bool)>,
        keys: Vec<Vec<String>>,
    ) -> Self {
        Self {
            name,
            is_file,
            columns,
            keys,
            samples: Vec::new(),
            allowed: BTreeMap::new(),
            answers: BTreeMap::new(),
        }
    }

    /// Returns the column that the user has named.
    pub fn column(&self, name: &str) -> Result<&Column, String> {
        find_column(&self.name, &self.columns, name)
    }

    /// Returns the result of `sample`, or stops the inference so that the caller reads it.
    pub fn counts(&self, sample: GroupQuery) -> Result<&ValueCounts, Stop> {
        let found = self.samples.iter().find(|(known, _)| *known == sample);
        found.map(|(_, counts)| counts).ok_or_else(|| Stop::Needs(Need::Sample(Box::new(sample))))
    }

    /// Returns a few distinct values of a column, cut to 300 characters.
    pub fn values(&self, column: &Column, filters: &[RowFilter]) -> Result<Vec<String>, Stop> {
        let counts = self.counts(GroupQuery::of(column, filters, FEW_ROWS))?;
        Ok(counts.iter().filter_map(|(values, _)| values[0].clone()).collect())
    }

    pub fn allowed_values(&self, column: &Column) -> Result<&[String], Stop> {
        let found = self.allowed.get(&column.name).map(Vec::as_slice);
        found.ok_or_else(|| Stop::Needs(Need::AllowedValues(Box::new(column.clone()))))
    }

    /// Returns what `accept` makes of the user's answer. If it fails, the question is asked again.
    pub fn answer<T>(
        &self,
        question: &str,
        flags: &str,
        accept: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<T, Stop> {
        let ask = |rejection| {
            Stop::Needs(Need::Answer { question: question.into(), flags: flags.into(), rejection })
        };
        let answer = self.answers.get(question).ok_or_else(|| ask(None))?;
        accept(answer).map_err(|rejection| ask(Some(rejection)))
    }
}
