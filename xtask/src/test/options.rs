//! The command line of `cargo xtask test`.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};

use super::history::Failures;
use super::selection::Filter;

/// A part of the run that `--only` and `--skip` can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Format,
    Tidy,
    Deny,
    Clippy,
    /// The tests that need no server.
    CargoTest,
    Docs,
    Features,
    Simulate,
    Fuzz,
    Alerts,
    /// Builds and lints all code in other languages.
    Lint,
    Test,
    Clients,
    Examples,
    Frameworks,
    Browser,
    Torture,
    /// The torture's table of promises.
    Promises,
}

impl Step {
    pub const ALL: [Self; 18] = [
        Self::Format,
        Self::Tidy,
        Self::Deny,
        Self::Clippy,
        Self::CargoTest,
        Self::Docs,
        Self::Features,
        Self::Simulate,
        Self::Fuzz,
        Self::Alerts,
        Self::Lint,
        Self::Test,
        Self::Clients,
        Self::Examples,
        Self::Frameworks,
        Self::Browser,
        Self::Torture,
        Self::Promises,
    ];
    const FULL_ONLY: [Self; 7] = [
        Self::Docs,
        Self::Features,
        Self::Simulate,
        Self::Fuzz,
        Self::Examples,
        Self::Frameworks,
        Self::Browser,
    ];
    /// The cheap steps, whose failure stops the run.
    const CHECKS: [Self; 4] = [Self::Format, Self::Tidy, Self::Deny, Self::Clippy];
    /// The steps that always need the build of the tests.
    pub const NEEDING_BUILD: [Self; 7] =
        [Self::Clippy, Self::CargoTest, Self::Fuzz, Self::Test, Self::Browser, Self::Torture, Self::Promises];

    pub fn name(self) -> &'static str {
        match self {
            Self::Format => "fmt",
            Self::Tidy => "tidy",
            Self::Deny => "deny",
            Self::Clippy => "clippy",
            Self::CargoTest => "cargo-test",
            Self::Docs => "docs",
            Self::Features => "features",
            Self::Simulate => "sim",
            Self::Fuzz => "fuzz",
            Self::Alerts => "alerts",
            Self::Lint => "lint",
            Self::Test => "test",
            Self::Clients => "clients",
            Self::Examples => "examples",
            Self::Frameworks => "frameworks",
            Self::Browser => "browser",
            Self::Torture => "torture",
            Self::Promises => "promises",
        }
    }

    /// Returns the ids of the saved results that complete the step; `None` if its parts are resumed one by one.
    pub fn result_ids(self) -> Option<BTreeSet<String>> {
        let name = self.name();
        match self {
            Self::Test | Self::Lint => None,
            Self::CargoTest => Some([format!("{name} {}", super::plain::NAME)].into()),
            Self::Clients | Self::Examples | Self::Frameworks => {
                let parts = super::pytest::parts(self).iter().map(|part| format!("{name} {}", part.name));
                Some(parts.chain([format!("{name}: build and lint")]).collect())
            }
            _ => Some([name.into()].into()),
        }
    }

    /// Returns the step that a saved result belongs to: `clients` for `clients pytest` and `clients: build and lint`.
    /// Returns `None` for Rust tests, which are repeated one by one.
    pub fn of_result(id: &str) -> Option<Self> {
        let separator =
            if id.ends_with(" pytest") || id.starts_with(Self::CargoTest.name()) { " " } else { ": " };
        let name = id.split_once(separator).map_or(id, |(name, _)| name);
        Self::ALL.into_iter().find(|&step| step != Self::Test && step.name() == name)
    }

    fn parse(name: &str) -> Result<Vec<Self>> {
        if name == "checks" {
            return Ok(Self::CHECKS.into());
        }
        let found = Self::ALL.into_iter().find(|step| step.name() == name).map(|step| vec![step]);
        found.with_context(|| format!("unknown step `{name}`; use one of: checks {}", Self::names()))
    }

    fn names() -> String {
        Self::ALL.map(Self::name).join(" ")
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command line")]
pub struct Options {
    /// The steps to run. Empty selects the default steps.
    only: Vec<Step>,
    skipped: Vec<Step>,
    /// Selects the tests of the step `test`.
    pub filter: Filter,
    pub repeats_failures: bool,
    /// Adds further server versions, table layouts and sizes, and the steps in [`Step::FULL_ONLY`].
    pub full: bool,
    /// Fails the run on a warning, for example if the tool of a check is missing.
    pub strict: bool,
    pub keep_servers: bool,
    /// With `full`, also runs what has already passed.
    fresh: bool,
    /// The number of tests that run at once, if it is not the default.
    pub jobs: Option<usize>,
}

impl Options {
    pub fn parse(words: &[&str]) -> Result<Self> {
        let mut options = Self::default();
        let mut patterns = Vec::new();
        let mut words = words.iter();
        while let Some(&word) = words.next() {
            let mut steps = || {
                Step::parse(words.next().with_context(|| format!("{word} needs a step: {}", Step::names()))?)
            };
            match word {
                "--only" => options.only.extend(steps()?),
                "--skip" => options.skipped.extend(steps()?),
                "--failed" => options.repeats_failures = true,
                "--full" => options.full = true,
                "--fresh" => options.fresh = true,
                "--jobs" => {
                    let jobs = words
                        .next()
                        .and_then(|jobs| jobs.parse().ok())
                        .filter(|jobs| (1..=64).contains(jobs));
                    options.jobs = Some(jobs.context("--jobs needs a number from 1 to 64")?);
                }
                "--strict" => options.strict = true,
                "--keep" => options.keep_servers = true,
                "--" => {}
                other if other.starts_with('-') => bail!(
                    "unknown option `{other}` for `xtask test`; use --failed, --full, --fresh, --strict, --only, \
                     --skip, --jobs or --keep, or select tests with a filter such as 'store claim'"
                ),
                pattern => patterns.push(pattern.to_owned()),
            }
        }
        if !patterns.is_empty() {
            options.only.push(Step::Test);
            options.filter = Filter::Patterns(patterns);
        }
        ensure!(
            !options.repeats_failures || options.only.is_empty(),
            "--failed selects the tests itself: remove --only and the filters"
        );
        ensure!(options.includes_any(&Step::ALL), "--skip leaves no step to run");
        Ok(options)
    }

    /// Limits the run to these failed steps and tests.
    pub fn select_failures(&mut self, failures: Failures) {
        let mut tests = failures.ids;
        self.full |= failures.is_full;
        self.only = tests.iter().filter_map(|id| Step::of_result(id)).collect();
        tests.retain(|id| Step::of_result(id).is_none());
        if !tests.is_empty() {
            self.only.push(Step::Test);
            self.filter = Filter::Ids(tests);
        }
    }

    /// Returns whether the run omits what has already passed.
    pub fn resumes(&self) -> bool {
        self.full && !self.fresh && !self.repeats_failures
    }

    pub fn skip(&mut self, step: Step) {
        self.skipped.push(step);
    }

    pub fn includes(&self, step: Step) -> bool {
        if self.skipped.contains(&step) {
            false
        } else if self.only.is_empty() {
            self.full || !Step::FULL_ONLY.contains(&step)
        } else {
            self.only.contains(&step)
        }
    }

    pub fn includes_any(&self, steps: &[Step]) -> bool {
        steps.iter().any(|&step| self.includes(step))
    }

    /// Returns whether the step `test` runs all tests that `cargo test` ignores.
    pub fn runs_ignored_tests(&self) -> bool {
        self.includes(Step::Test) && self.filter == Filter::Ignored
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps(words: &[&str]) -> String {
        let options = Options::parse(words).unwrap();
        let included = Step::ALL.into_iter().filter(|&step| options.includes(step));
        included.map(Step::name).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_checks_and_the_other_steps_can_run_separately() {
        assert_eq!(steps(&["--only", "checks"]), "fmt tidy deny clippy");
        assert_eq!(steps(&["--skip", "checks"]), "cargo-test alerts lint test clients torture promises");
    }

    #[test]
    fn failures_select_their_steps_and_tests_at_the_size_at_which_they_failed() {
        let ids = [
            "cargo-test workspace",
            "clients workers pytest",
            "examples: build and lint",
            "sim runs seeds::all",
            "torture",
        ];
        let mut options = Options::parse(&["--failed"]).unwrap();

        options.select_failures(Failures { ids: ids.map(String::from).into(), is_full: true });

        assert_eq!(options.only, [Step::CargoTest, Step::Clients, Step::Examples, Step::Torture, Step::Test]);
        assert_eq!(options.filter, Filter::Ids(["sim runs seeds::all".into()].into()));
        assert!(options.full);
    }

    #[test]
    fn feature_sets_and_the_long_simulation_run_only_on_request() {
        assert_eq!(steps(&[]), "fmt tidy deny clippy cargo-test alerts lint test clients torture promises");
        assert_eq!(steps(&["--full"]), Step::names());
        assert_eq!(steps(&["--only", "sim"]), "sim");
    }

    #[test]
    fn a_test_filter_skips_other_steps_unless_they_are_requested() {
        assert_eq!(steps(&["claim"]), "test");
        assert_eq!(steps(&["--only", "torture", "claim"]), "test torture");
    }

    #[test]
    fn error_for_an_unknown_step_lists_the_known_steps() {
        let error = Options::parse(&["--only", "style"]).unwrap_err().to_string();

        assert!(error.contains("`style`") && error.contains("clippy"), "{error}");
    }
}
