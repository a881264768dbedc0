//! Config errors and their locations.

use std::fmt;

/// The number of problems that an error prints. A file with more is probably not a config at all.
pub const SHOWN_MAX: usize = 100;

/// The location of a config value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// A line of the config file.
    File {
        /// The file's name as given.
        file: String,
        /// The line number, starting at 1.
        line: usize,
    },
    /// An environment variable that overrides a value.
    Variable(String),
}

/// One error in a config.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The location of the offending value.
    pub place: Place,
    /// The key's full path, or empty if the error concerns the whole file.
    pub key: String,
    /// The cause and the suggested fix. Never contains a secret.
    pub text: String,
}

/// All errors found in an invalid config.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// The errors in file order. Never empty.
    pub problems: Vec<Problem>,
}

impl ConfigError {
    /// Sorts the problems by line, with those from environment variables last.
    pub fn new(mut problems: Vec<Problem>) -> Self {
        problems.sort_by_key(|problem| match &problem.place {
            Place::File { line, .. } => *line,
            Place::Variable(_) => usize::MAX,
        });
        Self { problems }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File { file, line } => write!(formatter, "{file}:{line}"),
            Self::Variable(name) => write!(formatter, "variable {name}"),
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.key.is_empty() {
            write!(formatter, "{}: {}", self.place, self.text)
        } else {
            write!(formatter, "{}: {}: {}", self.place, self.key, self.text)
        }
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.problems.as_slice() {
            [problem] => write!(formatter, "{problem}"),
            problems => {
                write!(formatter, "the config has {} problems", problems.len())?;
                if problems.len() > SHOWN_MAX {
                    write!(formatter, "; these are the first {SHOWN_MAX}")?;
                }
                problems.iter().take(SHOWN_MAX).try_for_each(|problem| write!(formatter, "\n  {problem}"))
            }
        }
    }
}

impl std::error::Error for ConfigError {}
