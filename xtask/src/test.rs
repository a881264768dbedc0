//! `cargo xtask test`: brings up the servers, runs every check that CI runs, and sums up.

mod alerts;
mod build;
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
use programs::{Environment, Program};
pub use programs::{LAUNCH, launch};
use scratch::Scratch;
use servers::Servers;
use summary::Summary;

/// What applications choose of the library, each choice compiled by itself. Together, features hide what one of them lacks.
const CHOICES: [&str; 7] =
    ["mysql,http,api", "mysql", "sqlite", "rabbitmq", "rocketmq", "embedded", "mysql,rabbitmq"];

/// The names of the steps on the command line.
const STEPS: &str = "fmt tidy deny clippy features test browser sim torture";
/// A tenth of a busy core, so that tests keep their pace.
const GIVING_WAY: i32 = 10;
/// Events of the torture that is a step.
const TORTURE_EVENTS: &str = "10000";
/// Fixed, so that every run has the same faults in the same order. `cargo xtask torture` draws a new one.
const TORTURE_SEED: &str = "1";
/// What it breaks. It takes them over from the tests that break servers, also where the other tests use those of the environment.
const TORTURED: [Service; 2] = [Service::Mysql, Service::Rabbitmq4];

/// The steps, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Format,
    Tidy,
    Deny,
    Clippy,
    Features,
    Test,
    /// A part of the tests that needs no server.
    Browser,
    Simulate,
    Torture,
}

impl Step {
    const ALL: [Self; 9] = [
        Self::Format,
        Self::Tidy,
        Self::Deny,
        Self::Clippy,
        Self::Features,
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
            Self::Features => "features",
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

    /// Who chooses tests, or steps that need not all of them, pays for no more than these.
    fn build(&self) -> Build {
        if self.for_cargo_test.is_empty() && self.includes(Step::Test) { Build::Linted } else { Build::Plain }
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
/// They need no server and whole cores: they fill the time in which tests wait. Each has a thread, since each compiles one crate
/// after the other.
const ASIDE: [Check; 2] = [(Step::Simulate, simulate::run), (Step::Features, features)];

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
    if options.includes(Step::Clippy) && options.build() == Build::Plain {
        summary.check((Step::Clippy, clippy));
    }
    if options.includes(Step::Browser) && !options.includes(Step::Test) {
        summary.check((Step::Browser, browser));
    }
    let mut servers = Servers::default();
    if options.includes(Step::Test) || options.includes(Step::Torture) {
        on_servers(&options, chosen(ASIDE).collect(), &mut servers, &mut summary)?;
    } else {
        chosen(ASIDE).for_each(|check| summary.check(check));
    }
    summary.print(&servers);
    Ok(if summary.has_failure() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// The tests, then the torture, and the checks `aside` beside both.
fn on_servers(
    options: &Options,
    aside: Vec<Check>,
    servers: &mut Servers,
    summary: &mut Summary,
) -> Result<()> {
    let mut site = Site::from_environment()?;
    site.flushes = false;
    let apart = site.apart();
    let programs = options.includes(Step::Test).then(|| prepare(options, &site, servers, summary));
    let mut beside: Vec<_> = aside.into_iter().map(|check| (check, Summary::default())).collect();
    thread::scope(|scope| {
        for (check, summary) in &mut beside {
            scope.spawn(|| {
                // This thread gives way, and so does all that it starts.
                let _ = nice(GIVING_WAY);
                summary.check(*check);
            });
        }
        if let Some(programs) = programs {
            test(programs, (&site, &apart), servers, summary);
        }
        // Servers take their time to end, and the torture need not wait for that.
        let started = if options.keep_servers { &[] } else { &servers.started[..] };
        let ending = scope.spawn(|| services::down(&site, started));
        if options.includes(Step::Torture) && !servers.lack_mysql {
            summary.check((Step::Torture, || torture(options.build(), &apart)));
        }
        services::down(&apart, &Service::ALL)?;
        ending.join().expect("ending a server reports errors, it never panics")
    })?;
    summary.rows.extend(beside.into_iter().flat_map(|(_, beside)| beside.rows));
    Ok(())
}

/// Starts the servers while the tests are compiled, runs the doc tests, and gives the other programs.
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
            beside.time("services", || servers.raise(site));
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
        // That step runs the same tests, in its own profile.
        programs.retain(|program| program.name != "consign-sim runs");
    }
    summary.rows.append(&mut beside.rows);
    programs
}

fn test(programs: Vec<Program>, (site, apart): (&Site, &Site), servers: &Servers, summary: &mut Summary) {
    let scratch = Scratch::new();
    let mut environment =
        Environment { usual: servers.variables.clone(), apart: servers.variables_apart(apart) };
    for variables in [&mut environment.usual, &mut environment.apart] {
        variables.extend(scratch.as_ref().map(Scratch::variable));
    }
    // An idle RocketMQ takes a tenth of a core. What does not end now is told of at the end of the run.
    let spare = || {
        let others: Vec<_> = Service::ALL.into_iter().filter(|other| !TORTURED.contains(other)).collect();
        let _ = services::down(apart, &others);
    };
    let mut finished = Vec::new();
    summary.time(Step::Test.name(), || {
        let logs = site.folder.join("tests");
        finished = programs::run(programs, &environment, &logs, &programs::print, &spare)?;
        Ok(())
    });
    summary.programs = finished;
}

/// The build is the step `clippy` too.
fn build_and_lint(options: &Options, summary: &mut Summary) {
    let mut warnings = None;
    summary.time("build", || {
        warnings = Some(build::linted()?);
        Ok(())
    });
    if options.includes(Step::Clippy) {
        summary.time(Step::Clippy.name(), || {
            let warnings = warnings.context("the build failed")?;
            ensure!(warnings == 0, "the build gave {warnings} warnings; `--only clippy` shows them again");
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

fn torture(build: Build, site: &Site) -> Result<()> {
    let mut torture = torture::command(build, site)?;
    succeeds(
        torture.args(["--short", "--events", TORTURE_EVENTS, "--seed", TORTURE_SEED]).env(FLUSH, "never"),
    )
}

fn succeeds(command: &mut Command) -> Result<()> {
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
    fn clippy_compiles_the_tests_only_when_all_of_them_run() {
        let build = |words: &[&str]| Options::parse(words).unwrap().build();

        assert_eq!([build(&[]), build(&["--only", "test"])], [Build::Linted; 2]);
        assert_eq!([build(&["--", "claim"]), build(&["--only", "clippy"])], [Build::Plain; 2]);
    }

    #[test]
    fn unknown_step_is_refused_with_the_known_ones() {
        let error = Options::parse(&["--only", "lint"]).unwrap_err().to_string();

        assert!(error.contains("`lint`") && error.contains("clippy"), "{error}");
    }
}
