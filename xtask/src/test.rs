//! `cargo xtask test`: runs the checks and then the selected tests, and prints a summary.
//!
//! The steps run one after another, so only the doctests compile while tests wait for servers.

mod alerts;
pub mod build;
mod cpu_time;
mod features;
mod history;
mod languages;
mod listing;
mod needs;
mod options;
mod plain;
mod pytest;
mod rails;
mod runner;
mod scratch;
mod selection;
mod servers;
mod summary;
mod tree;

use std::collections::{BTreeMap, BTreeSet};
use std::process::{Command, ExitCode};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use crate::services::archive::Unavailable;
use crate::services::catalog::Service;
use crate::services::site::{FLUSH, Site};
use crate::services::{self, host, program};
use crate::{dependencies, docs, fuzz, simulate, tidy, torture, workspace};
use build::Build;
use history::{History, TestVerdict};
use options::{Options, Step};
use runner::{Finished, Job};
use scratch::Scratch;
use selection::{Filter, OLDER_SERVERS, Selection, Test};
use servers::Servers;
use summary::Summary;

/// For a test, or a case of pytest. Longer than the deadlines inside them, whose failures say what the test was waiting for.
const TEST_TIMEOUT: Duration = Duration::from_mins(10);
const TORTURE_TIMEOUT: Duration = Duration::from_mins(30);
/// The number of tests that use the shared servers at once. Most of them wait for leases, locks or servers.
const PARALLEL_TESTS: usize = 6;
/// The seed is fixed, so that every run injects the same faults.
const TORTURE_ARGUMENTS: [&str; 5] = ["--short", "--events", "10000", "--seed", "1"];
/// The servers that the torture takes over from the outage tests.
const TORTURED: [Service; 3] = [Service::Mysql, Service::Postgres, Service::Rabbitmq4];

pub fn run(words: &[&str]) -> Result<ExitCode> {
    let mut options = Options::parse(words)?;
    let mut history = History {
        file: workspace::target_folder()?.join("test-results.tsv"),
        is_full: options.full,
        tree: tree::digest()?,
    };
    if options.repeats_failures {
        let failures = history.failures()?;
        if failures.ids.is_empty() {
            println!("xtask test: nothing to repeat, because {} lists no failure", history.file.display());
            return Ok(ExitCode::SUCCESS);
        }
        options.select_failures(failures);
        history.is_full = options.full;
    }
    let passed = if options.resumes() { history.passed_in_full()? } else { BTreeSet::new() };
    let mut run = Run { options, history, passed, summary: Summary::default() };
    run.skip_passed_steps();
    if let Some(build) = run.check_and_build() {
        run.test_without_servers()?;
        run.test_on_servers(&build)?;
    } else {
        eprintln!("xtask: a check or the build failed, so the later steps did not run");
    }
    run.finish()
}

struct Run {
    options: Options,
    history: History,
    /// The ids of the tests and steps that a resumed run omits.
    passed: BTreeSet<String>,
    summary: Summary,
}

impl Run {
    fn skip_passed_steps(&mut self) {
        for step in Step::ALL {
            if self.options.includes(step) && step.result_ids().is_some_and(|ids| ids.is_subset(&self.passed))
            {
                self.options.skip(step);
                self.summary.passed_earlier += 1;
            }
        }
    }

    /// Runs a step if it is selected.
    fn step(&mut self, step: Step, work: impl FnOnce() -> Result<()>) {
        self.step_with_warnings(step, || work().map(|()| None));
    }

    fn step_with_warnings<W: IntoIterator<Item = String>>(
        &mut self,
        step: Step,
        work: impl FnOnce() -> Result<W>,
    ) {
        if self.options.includes(step) {
            self.summary.saved_step(step.name(), &self.history, || work().map(Vec::from_iter));
        }
    }

    /// Runs each cheap check as early as possible. Returns `None` if the run must stop.
    fn check_and_build(&mut self) -> Option<Build> {
        self.step(Step::Format, || succeeds(workspace::cargo().args(["fmt", "--all", "--check"])));
        self.step(Step::Tidy, tidy::check);
        if self.summary.has_failure() {
            return None;
        }
        // This step downloads all dependencies.
        self.step_with_warnings(Step::Deny, dependencies::check);
        if self.summary.has_failure() {
            return None;
        }
        let needs_build = self.options.includes_any(&Step::NEEDING_BUILD)
            || (self.has_suites() && pytest::given_binary().is_none());
        let build =
            if needs_build { self.summary.step("build", build::all_targets)? } else { Build::default() };
        self.step(Step::Clippy, || build.lint());
        (!self.summary.has_failure()).then_some(build)
    }

    fn has_suites(&self) -> bool {
        pytest::selected(&self.options).next().is_some()
    }

    fn test_without_servers(&mut self) -> Result<()> {
        self.step_with_warnings(Step::Docs, docs::check);
        if self.options.includes(Step::Features) {
            host::kafka_toolchain()?;
        }
        self.step(Step::Features, features::check);
        self.step(Step::Simulate, simulate::run);
        self.step(Step::Fuzz, fuzz::run_briefly);
        self.step_with_warnings(Step::Alerts, || alerts::test(&Site::from_environment()?));
        // The ignored tests include the browser test.
        if !self.options.runs_ignored_tests() {
            self.step(Step::Browser, run_browser_test);
        }
        for suite in pytest::linted(&self.options) {
            // A suite's tests need its build, whatever has passed before.
            if self.passed.contains(suite.build_step) && !self.options.includes(suite.step) {
                self.summary.passed_earlier += 1;
            } else {
                self.summary.saved_step(suite.build_step, &self.history, || {
                    suite.build_and_lint().map(|()| Vec::new())
                });
            }
        }
        Ok(())
    }

    /// Runs `cargo test`, the selected Rust tests and the pytest suites, and then the torture.
    fn test_on_servers(&mut self, build: &Build) -> Result<()> {
        let has_suites = self.has_suites() || self.options.includes(Step::CargoTest);
        if !has_suites && !self.options.includes_any(&[Step::Test, Step::Torture, Step::Promises]) {
            return Ok(());
        }
        let mut site = Site::from_environment()?;
        site.flushes = false;
        let tests = if self.options.includes(Step::Test) { self.select(build, &site)? } else { Vec::new() };
        if has_suites || !tests.is_empty() {
            self.start_servers_and_test(&site, &tests)?;
        }
        self.step(Step::Torture, || run_torture(&site, &TORTURE_ARGUMENTS));
        let is_full = self.options.full;
        self.step(Step::Promises, || run_promises(&site, is_full));
        if self.options.includes_any(&[Step::Torture, Step::Promises])
            || tests.iter().any(Test::breaks_servers)
        {
            services::down(&site.isolated(), &Service::ALL)?;
        }
        Ok(())
    }

    /// Returns the selected tests that can run on this host.
    fn select<'a>(&mut self, build: &'a Build, site: &Site) -> Result<Vec<Test<'a>>> {
        let Selection { mut tests, skipped } =
            selection::select(&build.tests, &self.options.filter, self.options.full)?;
        self.summary.tests.skipped = skipped;
        self.summary.passed_earlier += tests.extract_if(.., |test| self.passed.contains(&test.id())).count();
        match &self.options.filter {
            Filter::Ignored => self.remove_tests_of_unavailable_servers(site, &mut tests)?,
            Filter::Patterns(_) => {}
            Filter::Ids(ids) => {
                let missing: Vec<_> =
                    ids.iter().filter(|&id| tests.iter().all(|test| test.id() != *id)).cloned().collect();
                self.history.compact(&missing)?;
                ensure!(
                    missing.is_empty(),
                    "these failed tests no longer exist, and the next --failed omits them; if you renamed one, \
                     run it with a filter: {}",
                    missing.join(", ")
                );
            }
        }
        Ok(tests)
    }

    /// Replaces the tests on an older server with a warning, if that server cannot be downloaded.
    fn remove_tests_of_unavailable_servers(&mut self, site: &Site, tests: &mut Vec<Test>) -> Result<()> {
        for service in OLDER_SERVERS.map(|older| older.service) {
            let needs_service = |test: &Test| test.shared_services().contains(&service);
            if servers::is_given(service) || !tests.iter().any(needs_service) {
                continue;
            }
            match program::fetch(site, service.package()) {
                Ok(_) => {}
                Err(error) if error.is::<Unavailable>() => {
                    tests.retain(|test| !needs_service(test));
                    self.summary.warnings.push(format!("NO TEST RAN ON {}: {error:#}", service.name()));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn start_servers_and_test(&mut self, site: &Site, tests: &[Test]) -> Result<()> {
        let Self { options, history, summary, .. } = self;
        let mut needed: Vec<_> = tests.iter().flat_map(Test::shared_services).collect();
        needed.extend(pytest::selected(options).flat_map(|suite| suite.services(options.full)));
        let scratch = Scratch::new();
        let mut servers = Servers::default();
        servers.variables.extend(scratch.as_ref().map(Scratch::variable));
        let mut warnings = Vec::new();
        let ready = summary.step("services", || {
            let is_needed = |name| tests.iter().any(|test| test.needs.mentions(name));
            if is_needed("Kafka") {
                host::program("kcat", &["kcat"])?;
            }
            if is_needed("sqlite3") {
                host::program("sqlite3", &["sqlite3"])?;
            }
            if is_needed("promtool") && std::env::var_os(alerts::VARIABLE).is_none() {
                let promtool = alerts::fetch_promtool(site)?;
                servers.variables.insert(alerts::VARIABLE.into(), promtool.display().to_string());
            }
            if is_needed("Chromium") {
                install_chromium()?;
            }
            if is_needed("Rails") {
                let client_programs = rails::prepare(site)?;
                servers.variables.insert(rails::VARIABLE.into(), client_programs.display().to_string());
            }
            if is_needed("toolchains") {
                servers.variables.insert(languages::VARIABLE.into(), languages::ready(&mut warnings));
            }
            servers.start(site, &needed, options.full)
        });
        let lacks_toolchain = !warnings.is_empty();
        summary.warnings.append(&mut warnings);
        summary.servers.clone_from(&servers.used);
        if ready.is_some() {
            let by_id: BTreeMap<_, _> = tests.iter().map(|test| (test.id(), test)).collect();
            let warning = |result: &Finished| check_reason(site, by_id.get(&result.id())?, result);
            let record = |result: &Finished| {
                let id = result.id();
                let needs_toolchains = by_id.get(&id).is_some_and(|test| test.needs.mentions("toolchains"));
                let verdict = match result.failure {
                    Some(_) => TestVerdict::Failed,
                    None if needs_toolchains && lacks_toolchain || warning(result).is_some() => {
                        TestVerdict::Warned
                    }
                    None => TestVerdict::Passed,
                };
                history.record(&id, verdict, result.took, result.cpu);
            };
            let mut finished = Vec::new();
            summary.step(Step::Test.name(), || {
                finished = run_tests(options, tests, site, &servers, scratch.as_ref(), &record)?;
                let failed = finished.iter().filter(|test| test.failure.is_some()).count();
                ensure!(failed == 0, "{failed} of {} tests failed", finished.len());
                Ok(())
            });
            summary.warnings.extend(finished.iter().filter_map(warning));
            summary.tests.finished = finished;
        }
        if !options.keep_servers {
            services::down(site, &servers.started)?;
        }
        Ok(())
    }

    fn finish(mut self) -> Result<ExitCode> {
        self.summary.failed_first = self.history.failed_first()?;
        if self.options.full && tree::digest()? != self.history.tree {
            self.history.discard_passes()?;
            self.summary
                .warnings
                .push("the files changed during the run, so its passes are not saved".into());
        }
        if self.options.strict {
            self.summary.fail_on_warnings();
        }
        self.summary.print();
        self.history.compact(&[])?;
        Ok(if self.summary.has_failure() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
    }
}

fn run_tests(
    options: &Options,
    tests: &[Test],
    site: &Site,
    servers: &Servers,
    scratch: Option<&Scratch>,
    record: &(impl Fn(&Finished) + Sync),
) -> Result<Vec<Finished>> {
    let mut solo_jobs = Vec::new();
    let mut early_jobs = Vec::new();
    let mut shared_jobs = Vec::new();
    let mut outage_jobs = Vec::new();
    for suite in pytest::selected(options) {
        let jobs = if suite.runs_first() { &mut early_jobs } else { &mut shared_jobs };
        for &part in pytest::parts(suite.step) {
            let mut command = suite.on_servers(part)?;
            command.envs(&servers.variables);
            jobs.push(Job::new(suite.step.name(), part.name, command, TEST_TIMEOUT));
        }
    }
    for test in tests {
        let mut command = test.binary.command();
        command.args(["--include-ignored", "--nocapture", "--exact", &test.name]);
        servers.configure(&mut command, site, test);
        let jobs = if test.breaks_servers() {
            &mut outage_jobs
        } else if test.runs_alone() {
            &mut solo_jobs
        } else {
            &mut shared_jobs
        };
        jobs.push(Job::new(&test.binary.name, &test.label(), command, TEST_TIMEOUT));
    }

    let plain_job = options.includes(Step::CargoTest).then(|| plain::job(scratch.map(Scratch::variable)));

    let logs = runner::empty_log_folder(site.folder.join("tests"))?;
    let parallel = options.jobs.unwrap_or(PARALLEL_TESTS);
    let mut finished = runner::run(solo_jobs, 1, &logs, record);
    finished.extend(runner::run(early_jobs, parallel, &logs, record));

    thread::scope(|scope| {
        let plain = scope.spawn(|| runner::run(Vec::from_iter(plain_job), 1, &logs, record));
        // The outage tests run one at a time, on a second set of servers.
        let outages = scope.spawn(|| {
            let finished = runner::run(outage_jobs, 1, &logs, record);
            if !finished.is_empty() {
                // An idle RocketMQ uses a tenth of a core. The final shutdown reports any error.
                let unused: Vec<_> =
                    Service::ALL.into_iter().filter(|other| !TORTURED.contains(other)).collect();
                let _ = services::down(&site.isolated(), &unused);
            }
            finished
        });
        finished.extend(runner::run(shared_jobs, parallel, &logs, record));
        for thread in [plain, outages] {
            finished.extend(thread.join().expect("the runner returns failures instead of panicking"));
        }
        Ok(finished)
    })
}

/// Returns a warning if the test would miss a server when a filter selects only this test.
fn check_reason(site: &Site, test: &Test, result: &Finished) -> Option<String> {
    let names = servers::undeclared(site, test, &result.variables_read).join(", ");
    (!test.breaks_servers() && !names.is_empty())
        .then(|| format!("{} uses servers that its `ignore` reason must name: {names}", test.id()))
}

fn install_chromium() -> Result<()> {
    host::program("chromedriver", &["chromium", "chromium-driver", "fonts-wqy-microhei"]).map(drop)
}

fn run_browser_test() -> Result<()> {
    install_chromium()?;
    let mut cargo = workspace::cargo();
    cargo.args(["test", "--test", "chain"]).args(build::flags());
    succeeds(cargo.args(["--", "browser::", "--ignored", "--nocapture"]))
}

fn run_promises(site: &Site, is_full: bool) -> Result<()> {
    host::program("kcat", &["kcat"])?;
    let rows: &[&str] = if is_full { &[] } else { &["--short"] };
    run_torture(site, &[&["--promises", "--seed", "1"], rows].concat())
}

fn run_torture(site: &Site, arguments: &[&str]) -> Result<()> {
    let mut torture = torture::command(&site.isolated())?;
    torture.args(arguments).env(FLUSH, "never");
    runner::run_with_timeout(&mut torture, TORTURE_TIMEOUT, None).map(drop)
}

pub fn succeeds(command: &mut Command) -> Result<()> {
    let status = command.status().with_context(|| format!("cannot run {command:?}"))?;
    if !status.success() {
        bail!("{status}");
    }
    Ok(())
}
