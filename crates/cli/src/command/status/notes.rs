//! The notes below the tables of `consign status`, some of which report a lookup that failed.

use std::fmt::Display;
use std::ops::{Deref, DerefMut};

#[derive(Default)]
pub struct Notes {
    pub texts: Vec<String>,
    /// Whether a lookup failed, so that the status is incomplete.
    pub has_failure: bool,
}

impl Notes {
    /// Adds a note about a lookup that failed.
    pub fn fail(&mut self, text: String) {
        self.texts.push(text);
        self.has_failure = true;
    }

    /// Names the counts whose queries timed out, if there are any.
    pub fn timed_out(&mut self, subject: &str, numbers: &[&str]) {
        if !numbers.is_empty() {
            self.fail(format!("{subject}: the query timed out for {}", numbers.join(", ")));
        }
    }

    /// Returns the result of a lookup of `what`. If the lookup failed, notes that and returns the default value.
    pub fn unless_failed<T: Default>(&mut self, what: &str, answer: Result<T, impl Display>) -> T {
        answer.unwrap_or_else(|error| {
            self.fail(format!("{what} cannot be read: {error}"));
            T::default()
        })
    }
}

impl Deref for Notes {
    type Target = Vec<String>;

    fn deref(&self) -> &Vec<String> {
        &self.texts
    }
}

impl DerefMut for Notes {
    fn deref_mut(&mut self) -> &mut Vec<String> {
        &mut self.texts
    }
}
