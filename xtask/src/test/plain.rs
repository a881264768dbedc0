//! The step `cargo-test`: a plain `cargo test` of the whole workspace, on the shared build.
//!
//! Its tests and those on servers each leave a core idle for much of the time, so they run side by side.

use std::time::Duration;

use super::build;
use super::options::Step;
use super::runner::Job;
use super::summary::TestTime;
use crate::workspace;

/// The job's name within its step.
pub const NAME: &str = "workspace";
/// With these threads, the job ends shortly before the tests on servers.
const THREADS: &str = "3";
/// Rust's test harness names a test that runs for over a minute, but never stops it.
const TIMEOUT: Duration = Duration::from_mins(90);
/// The harness prints the time of each test only with an unstable option.
const RUNNER: &str = r#"--config=target."cfg(target_os = \"linux\")".runner = [
    "sh", "-c", 'RUSTC_BOOTSTRAP=1 exec "$@" -Zunstable-options --report-time', "sh"
]"#;
/// A test fails if it passes one of these settings on to consign.
const USER_SETTINGS: [(&str, &str); 4] = [
    ("CONSIGN_CONFIG", "missing.toml"),
    ("CONSIGN_LOG", "off"),
    ("CONSIGN_LOG_FORMAT", "invalid"),
    ("CONSIGN__STORE__URL", "invalid"),
];

pub fn job(scratch: Option<(String, String)>) -> Job {
    let mut cargo = workspace::cargo();
    cargo.args(["test", "--no-fail-fast", RUNNER]).args(build::flags()).env_remove("RUSTC_WORKSPACE_WRAPPER");
    cargo.env("RUST_TEST_THREADS", THREADS).envs(USER_SETTINGS).envs(scratch);
    Job::new(Step::CargoTest.name(), NAME, cargo, TIMEOUT).with_cases_in_output(time_of)
}

/// Reads a line such as `test claims::order ... ok <1.250s>`.
fn time_of(line: &str) -> Option<TestTime> {
    let (name, result) = line.strip_prefix("test ")?.split_once(" ... ")?;
    let seconds = result.split_once(" <")?.1.strip_suffix("s>")?.parse().ok()?;
    Some(TestTime { name: name.into(), took: Duration::try_from_secs_f64(seconds).ok()?, cpu: None })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_test_that_has_run_has_a_time() {
        let time = TestTime { name: "a::b".into(), took: Duration::from_millis(1250), cpu: None };

        assert_eq!(time_of("test a::b ... ok <1.250s>"), Some(time));
        assert_eq!(time_of("test a::c ... ignored, needs MySQL"), None);
        assert_eq!(time_of("test result: ok. 2 passed; 0 failed"), None);
    }
}
