//! The command line of `cargo xtask test`.

use anyhow::{Context, Result, bail};

use super::build::FEATURES;

/// A part of the run that `--only` can select.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Format,
    Tidy,
    Deny,
    Clippy,
    Api,
    Features,
    Semver,
    Simulate,
    Fuzz,
    Test,
    Clients,
    Examples,
    Frameworks,
    Browser,
    Torture,
}

impl Step {
    const ALL: [Self; 15] = [
        Self::Format,
        Self::Tidy,
        Self::Deny,
        Self::Clippy,
        Self::Api,
        Self::Features,
        Self::Semver,
        Self::Simulate,
        Self::Fuzz,
        Self::Test,
        Self::Clients,
        Self::Examples,
        Self::Frameworks,
        Self::Browser,
        Self::Torture,
    ];
    const FULL_ONLY: [Self; 5] = [Self::Features, Self::Semver, Self::Simulate, Self::Fuzz, Self::Frameworks];
    /// The steps that compile the Kafka adapter.
    pub const COMPILING: [Self; 11] = [
        Self::Clippy,
        Self::Api,
        Self::Features,
        Self::Semver,
        Self::Fuzz,
        Self::Test,
        Self::Clients,
        Self::Examples,
        Self::Frameworks,
        Self::Browser,
        Self::Torture,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Format => "fmt",
            Self::Tidy => "tidy",
            Self::Deny => "deny",
            Self::Clippy => "clippy",
            Self::Api => "api",
            Self::Features => "features",
            Self::Semver => "semver",
            Self::Simulate => "sim",
            Self::Fuzz => "fuzz",
            Self::Test => "test",
            Self::Clients => "clients",
            Self::Examples => "examples",
            Self::Frameworks => "frameworks",
            Self::Browser => "browser",
            Self::Torture => "torture",
        }
    }

    fn from_name(name: &str) -> Result<Self> {
        let found = Self::ALL.into_iter().find(|step| step.name() == name);
        found.with_context(|| format!("unknown step `{name}`; use one of: {}", Self::names()))
    }

    fn names() -> String {
        Self::ALL.map(Self::name).join(" ")
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// The steps to run. Empty selects the default steps.
    only: Vec<Step>,
    /// Adds further server versions and table layouts, and the steps in [`Step::FULL_ONLY`].
    pub full: bool,
    /// Fails the run if a check could not run, for example because its tool is missing.
    pub strict: bool,
    pub keep_servers: bool,
    for_cargo_test: Vec<String>,
}

impl Options {
    pub fn parse(words: &[&str]) -> Result<Self> {
        let mut options = Self::default();
        let mut words = words.iter();
        while let Some(&word) = words.next() {
            match word {
                "--only" => {
                    let name =
                        words.next().with_context(|| format!("--only needs a step: {}", Step::names()))?;
                    options.only.push(Step::from_name(name)?);
                }
                "--full" => options.full = true,
                "--strict" => options.strict = true,
                "--keep" => options.keep_servers = true,
                "--" => options.for_cargo_test = words.by_ref().map(|&word| word.to_owned()).collect(),
                other => bail!(
                    "unknown option `{other}` for `xtask test`; use --full, --strict, --only, --keep or --"
                ),
            }
        }
        Ok(options)
    }

    pub fn includes(&self, step: Step) -> bool {
        if !self.only.is_empty() {
            self.only.contains(&step)
        } else if !self.for_cargo_test.is_empty() {
            step == Step::Test
        } else {
            self.full || !Step::FULL_ONLY.contains(&step)
        }
    }

    pub fn includes_any(&self, steps: &[Step]) -> bool {
        steps.iter().any(|&step| self.includes(step))
    }

    /// Returns whether the step `test` runs the tests that `cargo test` ignores.
    pub fn runs_ignored_tests(&self) -> bool {
        self.includes(Step::Test) && self.for_cargo_test.is_empty()
    }

    /// Returns whether the step `test` runs the tests that the arguments after `--` select.
    pub fn runs_selected_tests(&self) -> bool {
        self.includes(Step::Test) && !self.for_cargo_test.is_empty()
    }

    /// Returns the user's arguments for `cargo test`, extended so that no selected test is ignored.
    pub fn cargo_test_arguments(&self) -> Vec<&str> {
        let mut words = self.for_cargo_test.iter().map(String::as_str);
        let mut arguments: Vec<&str> = words.by_ref().take_while(|&word| word != "--").collect();
        let selects_packages =
            arguments.iter().any(|word| word.starts_with("-p") || word.starts_with("--package"));
        // Cargo rejects a feature of a package that is not selected.
        if !selects_packages || arguments.contains(&"consign-cli") {
            arguments.extend(["--features", FEATURES]);
        }
        arguments.push("--");
        arguments.extend(words);
        if !arguments.iter().any(|word| matches!(*word, "--ignored" | "--include-ignored")) {
            arguments.push("--include-ignored");
        }
        arguments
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

    fn cargo_test_arguments(words: &[&str]) -> String {
        Options::parse(words).unwrap().cargo_test_arguments().join(" ")
    }

    #[test]
    fn arguments_after_the_dashes_go_to_cargo_test_and_select_ignored_tests_too() {
        let arguments = cargo_test_arguments(&["--keep", "--", "-p", "x", "--", "--nocapture"]);

        assert_eq!(arguments, "-p x -- --nocapture --include-ignored");
        assert_eq!(cargo_test_arguments(&["--", "-p", "x", "--", "--ignored"]), "-p x -- --ignored");
    }

    #[test]
    fn kafka_is_compiled_in_whenever_the_program_is_tested() {
        assert!(cargo_test_arguments(&["--", "claim", "--", "-p"]).contains(FEATURES));
        assert!(cargo_test_arguments(&["--", "-p", "consign-cli"]).contains(FEATURES));
        assert!(!cargo_test_arguments(&["--", "-p", "consign-store"]).contains(FEATURES));
    }

    #[test]
    fn feature_sets_and_the_long_simulation_run_only_on_request() {
        assert_eq!(steps(&[]), "fmt tidy deny clippy api test clients examples browser torture");
        assert_eq!(steps(&["--full"]), Step::names());
        assert_eq!(steps(&["--only", "sim"]), "sim");
    }

    #[test]
    fn a_test_filter_skips_other_steps_unless_they_are_requested() {
        assert_eq!(steps(&["--", "claim"]), "test");
        assert_eq!(steps(&["--only", "torture", "--", "claim"]), "torture");
    }

    #[test]
    fn error_for_an_unknown_step_lists_the_known_steps() {
        let error = Options::parse(&["--only", "lint"]).unwrap_err().to_string();

        assert!(error.contains("`lint`") && error.contains("clippy"), "{error}");
    }
}
