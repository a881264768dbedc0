//! `cargo xtask test`: brings up the servers, runs every check that CI runs, and sums up.

mod alerts;
mod languages;
mod programs;
mod servers;

use std::process::{Command, ExitCode};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use rustix::process::nice;

use crate::services;
use crate::services::catalog::Service;
use crate::services::site::{FLUSH, Site};
use crate::{dependencies, simulate, tidy, torture, workspace};
use programs::{Environment, Finished};
pub use programs::{LAUNCH, launch};
use servers::Servers;

/// The end-to-end tests crash the program at named points and play its collector, which only these features allow.
pub const FEATURES: &str = "consign-cli/failpoints,consign-cli/otel";

/// What applications choose of the library, each choice compiled by itself. Together, features hide what one of them lacks.
const CHOICES: [&str; 7] =
    ["mysql,http,api", "mysql", "sqlite", "rabbitmq", "rocketmq", "embedded", "mysql,rabbitmq"];

/// The names of the steps on the command line.
const STEPS: &str = "fmt tidy deny clippy test browser sim torture";
/// A tenth of a busy core, so that tests keep their pace. At 19, the least there is, a thread of RocketMQ that never rests
/// (`services/rocketmq.rs`) would get as much of what tests leave.
const GIVING_WAY: i32 = 10;
/// Events of the torture that is a step.
const TORTURE_EVENTS: &str = "10000";

/// The steps, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Format,
    Tidy,
    Deny,
    Clippy,
    Test,
    /// A part of the tests that needs no server.
    Browser,
    Simulate,
    Torture,
}

impl Step {
    const ALL: [Self; 8] = [
        Self::Format,
        Self::Tidy,
        Self::Deny,
        Self::Clippy,
        Self::Test,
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
            Self::Test => "test",
            Self::Browser => "browser",
            Self::Simulate => "sim",
            Self::Torture => "torture",
        }
    }

    fn from_name(name: &str) -> Result<Self> {
        let found = Self::ALL.into_iter().find(|step| step.name() == name);
        found.with_context(|| format!("unknown step `{name}`; known are: {STEPS}"))
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Options {
    /// Empty means all.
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
                other => bail!("unknown option `{other}` of `xtask test`; known are --only, --keep and --"),
            }
        }
        Ok(options)
    }

    /// The whole workspace, unless the arguments for cargo choose packages.
    fn scope(&self) -> Option<&'static str> {
        let mut for_cargo = self.for_cargo_test.iter().take_while(|word| *word != "--");
        let chosen = for_cargo.any(|word| word.starts_with("-p") || word.starts_with("--package"));
        (!chosen).then_some("--workspace")
    }

    /// Crash points, unless the chosen packages do not know them.
    fn features(&self) -> &'static [&'static str] {
        let knows = self.scope().is_some() || self.for_cargo_test.iter().any(|word| word == "consign-cli");
        if knows { &["--features", FEATURES] } else { &[] }
    }

    /// Without `--only` every step; who chooses tests gets these alone.
    fn includes(&self, step: Step) -> bool {
        let every = self.only.is_empty() && (step == Step::Test || self.for_cargo_test.is_empty());
        every || self.only.contains(&step)
    }
}

/// A step that needs nothing of the others.
type Check = (Step, fn() -> Result<()>);

/// Quick, so that who forgot them hears of it at once.
const EARLY: [Check; 2] = [(Step::Format, format), (Step::Tidy, tidy::check)];
/// They need no server and whole cores: they fill the time in which tests wait.
const ASIDE: [Check; 2] = [(Step::Clippy, clippy), (Step::Simulate, simulate::run)];

/// Runs `cargo xtask test`.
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
    let aside: Vec<Check> = chosen(ASIDE).collect();
    let mut servers = Servers::default();
    if options.includes(Step::Test) {
        let mut site = Site::from_environment()?;
        site.flushes = false;
        let apart = site.apart();
        if options.for_cargo_test.is_empty() {
            let mut untested = None;
            summary.time("alerts", || {
                untested = alerts::test(&site)?;
                Ok(())
            });
            summary.warnings.extend(untested);
        }
        tests(&options, (&site, &apart), &aside, &mut servers, &mut summary);
        services::down(&apart, &Service::ALL)?;
        if !options.keep_servers {
            services::down(&site, &servers.started)?;
        }
    } else {
        for check in aside {
            summary.check(check);
        }
        if options.includes(Step::Browser) {
            summary.check((Step::Browser, browser));
        }
    }
    // It has servers of this checkout for itself, also where the tests used others.
    if options.includes(Step::Torture) && !servers.lack_mysql {
        summary.check((Step::Torture, torture));
    }
    summary.print(&servers);
    Ok(if summary.has_failure() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Starts the servers while the tests are compiled, then runs these, and the checks `aside` beside them.
fn tests(
    options: &Options,
    (site, apart): (&Site, &Site),
    aside: &[Check],
    servers: &mut Servers,
    summary: &mut Summary,
) {
    let cargo_test = || {
        let mut cargo = workspace::cargo();
        cargo.args(["test", "--no-fail-fast"]).args(options.scope()).args(options.features());
        cargo
    };
    let mut beside = Summary::default();
    thread::scope(|scope| {
        scope.spawn(|| {
            beside.time("services", || servers.raise(site));
            let ready = languages::ready(&mut servers.warnings);
            servers.variables.insert(languages::VARIABLE.into(), ready);
            if options.includes(Step::Browser) {
                beside.time("chromium", chromium);
            }
        });
        summary.time("build", || succeeds(cargo_test().arg("--no-run").args(&options.for_cargo_test)));
    });
    let mut programs = Vec::new();
    summary.time("doc tests", || {
        let mut cargo = cargo_test();
        cargo.envs(&servers.variables);
        programs = programs::listed(cargo, &options.for_cargo_test, &site.folder)?;
        Ok(())
    });
    if aside.iter().any(|(step, _)| *step == Step::Simulate) {
        // That step runs the same tests, in its own profile.
        programs.retain(|program| !program.name.starts_with("consign-sim "));
    }
    thread::scope(|scope| {
        scope.spawn(|| {
            // This thread gives way, and so does all that it starts.
            let _ = nice(GIVING_WAY);
            for &check in aside {
                beside.check(check);
            }
        });
        let mut finished = Vec::new();
        let environment =
            Environment { usual: servers.variables.clone(), apart: servers.variables_apart(apart) };
        summary.time(Step::Test.name(), || {
            finished = programs::run(programs, &environment, &site.folder.join("tests"), &programs::print)?;
            Ok(())
        });
        summary.programs = finished;
    });
    summary.rows.append(&mut beside.rows);
}

fn format() -> Result<()> {
    succeeds(workspace::cargo().args(["fmt", "--all", "--check"]))
}

fn clippy() -> Result<()> {
    let arguments = ["clippy", "--workspace", "--all-targets", "--features", FEATURES];
    succeeds(workspace::cargo().args(arguments).args(["--", "-D", "warnings"]))?;
    CHOICES.into_iter().try_for_each(compiles_alone)
}

/// Checks the library with no more features than these. What they leave unused is no fault of theirs, so only errors are shown.
fn compiles_alone(features: &str) -> Result<()> {
    let arguments =
        ["check", "--quiet", "--package", "consign", "--no-default-features", "--features", features];
    let checked = workspace::cargo().args(arguments).output().context("cannot run cargo check")?;
    if !checked.status.success() {
        eprint!("{}", String::from_utf8_lossy(&checked.stderr));
        bail!("the library does not compile with the features {features} alone");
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

fn torture() -> Result<()> {
    let mut torture = torture::command()?;
    succeeds(torture.args(["--short", "--events", TORTURE_EVENTS]).env(FLUSH, "never"))
}

fn succeeds(command: &mut Command) -> Result<()> {
    let status = command.status().with_context(|| format!("cannot run {command:?}"))?;
    if !status.success() {
        bail!("{status}");
    }
    Ok(())
}

/// How each step went.
#[derive(Debug, Default)]
struct Summary {
    rows: Vec<(&'static str, Duration, Option<String>)>,
    programs: Vec<Finished>,
    /// What could not be checked.
    warnings: Vec<String>,
}

impl Summary {
    fn check(&mut self, (step, check): Check) {
        eprintln!("\n== {} ==", step.name());
        self.time(step.name(), check);
    }

    fn time(&mut self, name: &'static str, work: impl FnOnce() -> Result<()>) {
        let started = Instant::now();
        let outcome = work();
        self.rows.push((name, started.elapsed(), outcome.err().map(|error| format!("{error:#}"))));
    }

    fn has_failure(&self) -> bool {
        let of_step = self.rows.iter().any(|(_, _, failure)| failure.is_some());
        of_step || self.programs.iter().any(|program| program.failure.is_some())
    }

    fn print(&mut self, servers: &Servers) {
        let verdict = |failure: &Option<String>| match failure {
            Some(reason) => format!("FAILED: {reason}"),
            None => "ok".into(),
        };
        println!("\n== summary ==");
        self.programs.sort_by_key(|program| std::cmp::Reverse(program.took));
        // One that ran no test has nothing to tell, unless it failed.
        let telling = self.programs.iter().filter(|program| program.passed > 0 || program.failure.is_some());
        for Finished { name, passed, took, failure } in telling {
            println!("{name:<34} {:>7.1} s  {passed:>5} passed  {}", took.as_secs_f64(), verdict(failure));
        }
        for (name, took, failure) in &self.rows {
            println!("{name:<34} {:>7.1} s  {}", took.as_secs_f64(), verdict(failure));
        }
        if !servers.used.is_empty() {
            println!("servers:  {}", servers.used.join(", "));
        }
        for warning in servers.warnings.iter().chain(&self.warnings) {
            println!("WARNING:  {warning}");
        }
        println!(
            "{}",
            if self.has_failure() { "xtask test: FAILED" } else { "xtask test: all steps passed" }
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_behind_the_dashes_go_to_cargo_test() {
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
    fn who_chooses_tests_gets_no_other_step_unless_it_is_asked_for() {
        let steps = |words: &[&str]| {
            let options = Options::parse(words).unwrap();
            Step::ALL.into_iter().filter(|&step| options.includes(step)).collect::<Vec<_>>()
        };

        assert_eq!(steps(&[]), Step::ALL);
        assert_eq!(steps(&["--", "claim"]), [Step::Test]);
        assert_eq!(steps(&["--only", "torture", "--", "claim"]), [Step::Torture]);
    }

    #[test]
    fn unknown_step_is_refused_with_the_known_ones() {
        let error = Options::parse(&["--only", "lint"]).unwrap_err().to_string();

        assert!(error.contains("`lint`") && error.contains("clippy"), "{error}");
    }

    #[test]
    fn failure_of_one_step_fails_the_run_though_later_steps_pass() {
        let mut summary = Summary::default();
        summary.time("first", || bail!("broken"));
        summary.time("second", || Ok(()));

        assert!(summary.has_failure());
    }
}
