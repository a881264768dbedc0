//! Decides which Rust tests a run includes, and which of them it repeats on older servers.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use super::build::TestBinary;
use super::listing;
use super::needs::Needs;
use crate::services::catalog::Service;

/// The test binary that starts and breaks its own servers.
const OUTAGE_TESTS: &str = "cli outage";

/// An older version of a server, on which `--full` repeats tests. `docs/limits.md` describes this selection.
#[derive(Clone, Copy, Debug)]
pub struct OlderServer {
    pub service: Service,
    pub replaces: Service,
    /// A test is repeated if it needs the replaced server, and its id starts with one of these.
    prefixes: &'static [&'static str],
}

pub const OLDER_SERVERS: [OlderServer; 2] = [
    OlderServer {
        service: Service::Kafka36,
        replaces: Service::Kafka,
        prefixes: &["broker ", "consign ", "cli chain "],
    },
    OlderServer {
        service: Service::Mysql80,
        replaces: Service::Mysql,
        prefixes: &[
            "store ",
            "consign ",
            "cli chain init::",
            "cli chain migrate::",
            "cli chain operations::status::",
            "cli chain operations::search::",
            "cli chain operations::trace::",
            "cli chain source_",
            "cli chain statement_checks::",
            "cli chain upgrade::",
        ],
    },
];

#[derive(Clone, Debug)]
pub struct Test<'a> {
    pub binary: &'a TestBinary,
    pub name: String,
    pub needs: Needs,
    /// Whether the test uses its full size, and all versions of RabbitMQ.
    pub is_full: bool,
    pub older_server: Option<OlderServer>,
}

impl Test<'_> {
    /// Returns the name, followed by the older server if there is one: `claims::order @mysql80`.
    pub fn label(&self) -> String {
        match self.older_server {
            Some(older) => format!("{} @{}", self.name, older.service.name()),
            None => self.name.clone(),
        }
    }

    /// Returns the text that filters match, and that the runner prints and saves.
    pub fn id(&self) -> String {
        format!("{} {}", self.binary.name, self.label())
    }

    pub fn breaks_servers(&self) -> bool {
        self.binary.name == OUTAGE_TESTS
    }

    /// Returns whether the test keeps all cores busy, so that it would miss its deadlines beside other tests.
    pub fn runs_alone(&self) -> bool {
        self.needs.mentions("an idle machine")
    }

    /// Returns the servers that must be up before the test starts.
    pub fn shared_services(&self) -> Vec<Service> {
        if self.breaks_servers() {
            return Vec::new();
        }
        let substitute = |service| match self.older_server {
            Some(older) if older.replaces == service => older.service,
            _ => service,
        };
        self.needs.services(self.is_full).into_iter().map(substitute).collect()
    }

    fn repeat_on(&self, older: OlderServer) -> Option<Self> {
        let is_repeated = !self.needs.is_full_only()
            && self.shared_services().contains(&older.replaces)
            && older.prefixes.iter().any(|prefix| self.id().starts_with(prefix));
        is_repeated.then(|| Self { is_full: false, older_server: Some(older), ..self.clone() })
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub enum Filter {
    /// The tests that `cargo test` ignores.
    #[default]
    Ignored,
    /// The tests whose id contains every word of at least one of these patterns.
    Patterns(Vec<String>),
    /// The tests with exactly these ids.
    Ids(BTreeSet<String>),
}

#[derive(Debug, Default)]
pub struct Selection<'a> {
    pub tests: Vec<Test<'a>>,
    /// The number of matching tests that are left for `--full`.
    pub skipped: usize,
}

pub fn select<'a>(binaries: &'a [TestBinary], filter: &Filter, is_full: bool) -> Result<Selection<'a>> {
    let mut tests = Vec::new();
    for binary in binaries {
        for (name, needs) in listing::list(binary)? {
            tests.push(Test { binary, name, needs, is_full, older_server: None });
        }
    }
    select_from(tests, filter, is_full)
}

fn select_from<'a>(mut all: Vec<Test<'a>>, filter: &Filter, is_full: bool) -> Result<Selection<'a>> {
    let repeat = |test: &Test<'a>| OLDER_SERVERS.map(|older| test.repeat_on(older));
    let repeated: Vec<_> = all.iter().flat_map(repeat).flatten().collect();
    all.extend(repeated);
    all.retain(|test| match filter {
        Filter::Ignored => !test.needs.is_empty(),
        Filter::Patterns(patterns) => patterns.iter().any(|pattern| matches(test, pattern)),
        Filter::Ids(ids) => ids.contains(&test.id()),
    });
    let (skipped, tests): (Vec<_>, Vec<_>) = all
        .into_iter()
        .partition(|test| !is_full && (test.needs.is_full_only() || test.older_server.is_some()));
    match filter {
        Filter::Ignored => ensure!(!tests.is_empty(), "found no test to run"),
        Filter::Patterns(patterns) => {
            for pattern in patterns {
                let is_in = |tests: &[Test]| tests.iter().any(|test| matches(test, pattern));
                let advice = if is_in(&skipped) { "add --full" } else { "use a part of a test's name" };
                ensure!(is_in(&tests), "no test of this run matches `{pattern}`: {advice}");
            }
        }
        Filter::Ids(_) => {}
    }
    Ok(Selection { tests, skipped: skipped.len() })
}

fn matches(test: &Test, pattern: &str) -> bool {
    let id = test.id();
    pattern.split_whitespace().all(|word| id.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the label and the servers of each selected test.
    fn selected(filter: &Filter, is_full: bool) -> Result<Vec<String>> {
        let binary = TestBinary::named("store it");
        let tests = [("claim::sqlite", ""), ("claim::mysql", "MySQL"), ("sweep", "MySQL (--full)")];
        let tests = tests.map(|(name, reason)| Test {
            binary: &binary,
            name: name.into(),
            needs: Needs(reason.into()),
            is_full,
            older_server: None,
        });
        let selection = select_from(tests.into(), filter, is_full)?;
        Ok(selection
            .tests
            .iter()
            .map(|test| format!("{} {:?}", test.label(), test.shared_services()))
            .collect())
    }

    fn patterns(patterns: &[&str]) -> Filter {
        Filter::Patterns(patterns.iter().map(|&pattern| pattern.to_owned()).collect())
    }

    #[test]
    fn a_pattern_selects_ordinary_and_ignored_tests_that_have_all_of_its_words() {
        assert_eq!(
            selected(&patterns(&["claim"]), false).unwrap(),
            ["claim::sqlite []", "claim::mysql [Mysql]"]
        );
        assert_eq!(selected(&patterns(&["store sqlite"]), false).unwrap(), ["claim::sqlite []"]);
    }

    #[test]
    fn each_pattern_must_match_a_test() {
        let error = |pattern| selected(&patterns(&["claim", pattern]), false).unwrap_err().to_string();

        assert!(error("clam").contains("`clam`: use a part"));
        assert!(error("sweep").contains("`sweep`: add --full"));
    }

    #[test]
    fn only_a_full_run_repeats_tests_on_older_servers() {
        assert_eq!(selected(&Filter::Ignored, false).unwrap(), ["claim::mysql [Mysql]"]);
        assert_eq!(
            selected(&Filter::Ignored, true).unwrap(),
            ["claim::mysql [Mysql]", "sweep [Mysql]", "claim::mysql @mysql80 [Mysql80]"]
        );
    }

    #[test]
    fn an_id_selects_its_test_on_one_server_version() {
        let ids = Filter::Ids(["store it claim::mysql".to_owned()].into());

        assert_eq!(selected(&ids, true).unwrap(), ["claim::mysql [Mysql]"]);
    }
}
