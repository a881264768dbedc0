//! `cargo xtask test`: starts the servers, runs every CI check and prints a summary.

mod alerts;
mod build;
mod examples;
mod languages;
mod programs;
mod scratch;
mod servers;
mod summary;

use std::process::{Command, ExitCode};
use std::thread;

use anyhow::{Context, Result, bail, ensure};
use rustix::process::nice;

use crate::services;
use crate::services::catalog::Service;
use crate::services::site::{FLUSH, Site};
use crate::{dependencies, simulate, tidy, torture, workspace};
pub use build::{Build, FEATURES};
use examples::Examples;
use programs::{Environment, Program};
pub use programs::{LAUNCH, launch};
use scratch::Scratch;
use servers::Servers;
use summary::Summary;

/// Feature sets of the library that are each compiled alone. Enabling all features would hide missing gates.
const FEATURE_SETS: &str =
    "mysql,http,api mysql postgres sqlite rabbitmq rocketmq kafka embedded mysql,rabbitmq";
/// C libraries, by the `links` key of their crate, that a check does not need to compile.
const UNLINKED: [&str; 2] = ["rdkafka", "zstd"];

const STEPS: &str = "fmt tidy deny clippy features test examples browser sim torture";
/// The nice level for background checks. They get about a tenth of a busy core and do not slow the tests.
const BACKGROUND_NICE: i32 = 10;
/// Number of events for the `torture` step.
const TORTURE_EVENTS: &str = "10000";
/// Fixed, so that every run injects the same faults. `cargo xtask torture` picks a random seed.
const TORTURE_SEED: &str = "1";
/// The servers that the torture breaks. It always reuses the isolated servers of the outage tests.
const TORTURED: [Service; 3] = [Service::Mysql, Service::Postgres, Service::Rabbitmq4];

/// The steps, in execution order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Format,
    Tidy,
    Deny,
    Clippy,
    Features,
    Test,
    Examples,
    /// The browser tests, which need no server.
    Browser,
    Simulate,
    Torture,
}

impl Step {
    const ALL: [Self; 10] = [
        Self::Format,
        Self::Tidy,
        Self::Deny,
        Self::Clippy,
        Self::Features,
        Self::Test,
        Self::Examples,
        Self::Browser,
        Self::Simulate,
        Self::Torture,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Format => "fmt",
            Self::Tidy => "tidy",
            Self::Deny => "deny",
            Self::Clippy => "clippy",
            Self::Features => "features",
            Self::Test => "test",
            Self::Examples => "examples",
            Self::Browser => "browser",
            Self::Simulate => "sim",
            Self::Torture => "torture",
        }
    }

    fn from_name(name: &str) -> Result<Self> {
        let found = Self::ALL.into_iter().find(|step| step.name() == name);
        found.with_context(|| format!("unknown step `{name}`; use one of: {STEPS}"))
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Options {
    /// The steps to run. Empty selects all steps.
    only: Vec<Step>,
    keep_servers: bool,
    for_cargo_test: Vec<String>,
}

impl Options {
    fn parse(words: &[&str]) -> Result<Self> {
        let mut options = Self::default();
        let mut words = words.iter();
        while let Some(&word) = words.next() {
            match word {
                "--only" => {
                    let name =
                        words.next().with_context(|| format!("--only needs the name of a step: {STEPS}"))?;
                    options.only.push(Step::from_name(name)?);
                }
                "--keep" => options.keep_servers = true,
                "--" => options.for_cargo_test = words.by_ref().map(|&word| word.to_owned()).collect(),
                other => bail!("unknown option `{other}` for `xtask test`; use --only, --keep or --"),
            }
        }
        Ok(options)
    }

    /// Returns `--workspace` unless the cargo arguments select packages.
    fn scope(&self) -> Option<&'static str> {
        let mut for_cargo = self.for_cargo_test.iter().take_while(|word| *word != "--");
        let chosen = for_cargo.any(|word| word.starts_with("-p") || word.starts_with("--package"));
        (!chosen).then_some("--workspace")
    }

    /// Returns the arguments that enable failpoints, unless the selected packages lack that feature.
    fn features(&self) -> &'static [&'static str] {
        let knows = self.scope().is_some() || self.for_cargo_test.iter().any(|word| word == "consign-cli");
        if knows { &["--features", FEATURES] } else { &[] }
    }

    /// Uses the linted build only for a full test run, so that a filtered run compiles less.
    fn build(&self) -> Build {
        if self.for_cargo_test.is_empty() && self.includes(Step::Test) { Build::Linted } else { Build::Plain }
    }

    /// Returns true if the step should run. By default all steps run, or only `test` if tests are filtered.
    fn includes(&self, step: Step) -> bool {
        let every = self.only.is_empty() && (step == Step::Test || self.for_cargo_test.is_empty());
        every || self.only.contains(&step)
    }
}

/// A step that does not depend on other steps.
type Check = (Step, fn() -> Result<()>);

/// Quick checks, which run first to give early feedback.
const EARLY: [Check; 2] = [(Step::Format, format), (Step::Tidy, tidy::check)];
/// CPU-bound checks that run while the tests wait. Each gets a thread, because each compiles serially.
const BACKGROUND: [Check; 2] = [(Step::Simulate, simulate::run), (Step::Features, features)];

pub fn run(words: &[&str]) -> Result<ExitCode> {
    let options = Options::parse(words)?;
    let mut summary = Summary::default();
    let chosen = |checks: [Check; 2]| checks.into_iter().filter(|(step, _)| options.includes(*step));
    chosen(EARLY).for_each(|check| summary.check(check));
    if options.includes(Step::Deny) {
        let mut unchecked = Vec::new();
        summary.time(Step::Deny.name(), || {
            unchecked = dependencies::check()?;
            Ok(())
        });
        summary.warnings = unchecked;
    }
    let builds = [Step::Clippy, Step::Features, Step::Test, Step::Examples, Step::Browser, Step::Torture];
    if builds.into_iter().any(|step| options.includes(step)) {
        services::host::kafka_toolchain()?;
    }
    if options.includes(Step::Clippy) && options.build() == Build::Plain {
        summary.check((Step::Clippy, clippy));
    }
    if options.includes(Step::Browser) && !options.includes(Step::Test) {
        summary.check((Step::Browser, browser));
    }
    let mut servers = Servers::default();
    if [Step::Test, Step::Examples, Step::Torture].into_iter().any(|step| options.includes(step)) {
        on_servers(&options, chosen(BACKGROUND).collect(), &mut servers, &mut summary)?;
    } else {
        chosen(BACKGROUND).for_each(|check| summary.check(check));
    }
    summary.print(&servers);
    Ok(if summary.has_failure() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Runs the tests and then the torture, with the background checks in parallel.
fn on_servers(
    options: &Options,
    background: Vec<Check>,
    servers: &mut Servers,
    summary: &mut Summary,
) -> Result<()> {
    let mut site = Site::from_environment()?;
    site.flushes = false;
    let isolated = site.isolated();
    let examples = options.includes(Step::Examples).then(Examples::lint);
    let programs = options.includes(Step::Test).then(|| prepare(options, &site, servers, summary));
    let examples = examples.map(|examples| examples.run(options, &site, servers));
    let mut beside: Vec<_> = background.into_iter().map(|check| (check, Summary::default())).collect();
    thread::scope(|scope| {
        for (check, summary) in &mut beside {
            scope.spawn(|| {
                // Lower the priority of this thread and of the processes that it starts.
                let _ = nice(BACKGROUND_NICE);
                summary.check(*check);
            });
        }
        if let Some(programs) = programs {
            test(programs, (&site, &isolated), servers, summary);
        }
        summary.rows.extend(examples.into_iter().flat_map(|examples| examples.finish().rows));
        // Stop the servers in the background, so that the torture can start immediately.
        let started = if options.keep_servers { &[] } else { &servers.started[..] };
        let ending = scope.spawn(|| services::down(&site, started));
        if options.includes(Step::Torture) && !servers.lack_mysql {
            summary.check((Step::Torture, || torture(options.build(), &isolated)));
        }
        services::down(&isolated, &Service::ALL)?;
        ending.join().expect("stopping servers returns errors instead of panicking")
    })?;
    summary.rows.extend(beside.into_iter().flat_map(|(_, beside)| beside.rows));
    Ok(())
}

/// Starts the servers while the tests compile, runs the doc tests, and returns the other test binaries.
fn prepare(options: &Options, site: &Site, servers: &mut Servers, summary: &mut Summary) -> Vec<Program> {
    if options.for_cargo_test.is_empty() {
        let mut untested = None;
        summary.time("alerts", || {
            untested = alerts::test(site)?;
            Ok(())
        });
        summary.warnings.extend(untested);
    }
    let cargo_test = || {
        let mut cargo = options.build().cargo();
        cargo.args(["test", "--no-fail-fast"]).args(options.scope()).args(options.features());
        cargo
    };
    let mut beside = Summary::default();
    thread::scope(|scope| {
        scope.spawn(|| {
            beside.time("services", || servers.start_all(site));
            // The tutorial's test runs this client.
            beside.time("sqlite3", || services::host::program("sqlite3", &["sqlite3"]).map(drop));
            let ready = languages::ready(&mut servers.warnings);
            servers.variables.insert(languages::VARIABLE.into(), ready);
            if options.includes(Step::Browser) {
                beside.time("chromium", chromium);
            }
        });
        match options.build() {
            Build::Plain => {
                summary
                    .time("build", || succeeds(cargo_test().arg("--no-run").args(&options.for_cargo_test)));
            }
            Build::Linted => build_and_lint(options, summary),
        }
    });
    let mut programs = Vec::new();
    summary.time("doc tests", || {
        let mut cargo = cargo_test();
        cargo.envs(&servers.variables);
        programs = programs::listed(cargo, &options.for_cargo_test, &site.folder)?;
        Ok(())
    });
    if options.includes(Step::Simulate) {
        // The `sim` step runs these tests in an optimised profile.
        programs.retain(|program| program.name != "consign-sim runs");
    }
    summary.rows.append(&mut beside.rows);
    programs
}

fn test(programs: Vec<Program>, (site, isolated): (&Site, &Site), servers: &Servers, summary: &mut Summary) {
    let scratch = Scratch::new();
    let mut environment =
        Environment { usual: servers.variables.clone(), isolated: servers.isolated_variables(isolated) };
    for variables in [&mut environment.usual, &mut environment.isolated] {
        variables.extend(scratch.as_ref().map(Scratch::variable));
    }
    // Stop unused servers early: an idle RocketMQ uses a tenth of a core. Errors are reported at the end.
    let stop_unused = || {
        let others: Vec<_> = Service::ALL.into_iter().filter(|other| !TORTURED.contains(other)).collect();
        let _ = services::down(isolated, &others);
    };
    let mut finished = Vec::new();
    summary.time(Step::Test.name(), || {
        let logs = site.folder.join("tests");
        finished = programs::run(programs, &environment, &logs, &programs::print, &stop_unused)?;
        Ok(())
    });
    summary.programs = finished;
}

/// Builds with clippy as the compiler, which also serves as the `clippy` step.
fn build_and_lint(options: &Options, summary: &mut Summary) {
    let mut warnings = None;
    summary.time("build", || {
        warnings = Some(build::linted()?);
        Ok(())
    });
    if options.includes(Step::Clippy) {
        summary.time(Step::Clippy.name(), || {
            let warnings = warnings.context("the build failed")?;
            ensure!(
                warnings == 0,
                "the build has warnings ({warnings}); run with `--only clippy` to see them again"
            );
            Ok(())
        });
    }
}

fn format() -> Result<()> {
    succeeds(workspace::cargo().args(["fmt", "--all", "--check"]))
}

fn clippy() -> Result<()> {
    let arguments = ["clippy", "--workspace", "--all-targets", "--features", FEATURES];
    succeeds(workspace::cargo().args(arguments).args(["--", "-D", "warnings"]))
}

fn features() -> Result<()> {
    let host = Command::new("rustc").args(["--print", "host-tuple"]).output().context("cannot run rustc")?;
    let host = String::from_utf8(host.stdout)?;
    // Cargo skips the build script of a library whose link settings are given.
    let settings =
        UNLINKED.map(|library| format!("--config=target.{}.{library}.rustc-link-lib=[]", host.trim()));
    FEATURE_SETS.split(' ').try_for_each(|features| compiles_alone(features, &settings))
}

/// Checks the library with only these features. Unused-code warnings are expected, so only errors are shown.
fn compiles_alone(features: &str, settings: &[String]) -> Result<()> {
    let arguments =
        ["check", "--quiet", "--package", "consign", "--no-default-features", "--features", features];
    let checked = workspace::cargo().args(arguments).args(settings).env("CARGO_INCREMENTAL", "0").output();
    let checked = checked.context("cannot run cargo check")?;
    if !checked.status.success() {
        eprint!("{}", String::from_utf8_lossy(&checked.stderr));
        bail!("the library does not compile with only the features {features}");
    }
    Ok(())
}

fn chromium() -> Result<()> {
    services::host::program("chromedriver", &["chromium", "chromium-driver", "fonts-wqy-microhei"]).map(drop)
}

fn browser() -> Result<()> {
    chromium()?;
    let arguments =
        ["test", "--workspace", "--features", FEATURES, "--test", "chain", "--", "browser::", "--nocapture"];
    succeeds(workspace::cargo().args(arguments))
}

fn torture(build: Build, site: &Site) -> Result<()> {
    let mut torture = torture::command(build, site)?;
    succeeds(
        torture.args(["--short", "--events", TORTURE_EVENTS, "--seed", TORTURE_SEED]).env(FLUSH, "never"),
    )
}

pub fn succeeds(command: &mut Command) -> Result<()> {
    let status = command.status().with_context(|| format!("cannot run {command:?}"))?;
    if !status.success() {
        bail!("{status}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_after_the_dashes_go_to_cargo_test() {
        let options =
            Options::parse(&["--only", "test", "--keep", "--", "-p", "x", "--", "--nocapture"]).unwrap();

        assert_eq!(options.only, [Step::Test]);
        assert!(options.keep_servers);
        assert_eq!(options.for_cargo_test, ["-p", "x", "--", "--nocapture"]);
    }

    #[test]
    fn whole_workspace_is_tested_unless_packages_are_chosen() {
        let scope = |words: &[&str]| Options::parse(words).unwrap().scope();

        assert_eq!(scope(&[]), Some("--workspace"));
        assert_eq!(scope(&["--", "claim", "--", "-p"]), Some("--workspace"));
        assert_eq!(scope(&["--", "-p", "consign-store"]), None);
    }

    #[test]
    fn crash_points_are_compiled_in_whenever_the_program_is_tested() {
        let features = |words: &[&str]| Options::parse(words).unwrap().features();

        assert_eq!(features(&[]), ["--features", FEATURES]);
        assert_eq!(features(&["--", "-p", "consign-cli"]), ["--features", FEATURES]);
        assert!(features(&["--", "-p", "consign-store"]).is_empty());
    }

    #[test]
    fn a_test_filter_skips_other_steps_unless_they_are_requested() {
        let steps = |words: &[&str]| {
            let options = Options::parse(words).unwrap();
            Step::ALL.into_iter().filter(|&step| options.includes(step)).collect::<Vec<_>>()
        };

        assert_eq!(steps(&[]), Step::ALL);
        assert_eq!(steps(&["--", "claim"]), [Step::Test]);
        assert_eq!(steps(&["--only", "torture", "--", "claim"]), [Step::Torture]);
    }

    #[test]
    fn clippy_compiles_the_tests_only_when_all_of_them_run() {
        let build = |words: &[&str]| Options::parse(words).unwrap().build();

        assert_eq!([build(&[]), build(&["--only", "test"])], [Build::Linted; 2]);
        assert_eq!([build(&["--", "claim"]), build(&["--only", "clippy"])], [Build::Plain; 2]);
    }

    #[test]
    fn error_for_an_unknown_step_lists_the_known_steps() {
        let error = Options::parse(&["--only", "lint"]).unwrap_err().to_string();

        assert!(error.contains("`lint`") && error.contains("clippy"), "{error}");
    }
}
