//! The step `cargo-test`: a plain `cargo test` of the whole workspace, on the shared build.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::build;
use super::scratch::Scratch;
use super::summary::TestTime;
use crate::workspace;

/// Rust's test harness never stops a test that hangs. It prints the time of each test only with an unstable option.
const RUNNER: &str = r#"--config=target."cfg(target_os = \"linux\")".runner = [
    "sh", "-c", 'RUSTC_BOOTSTRAP=1 exec timeout --verbose 10m "$@" -Zunstable-options --report-time', "sh"
]"#;
/// A test fails if it passes one of these settings on to consign.
const USER_SETTINGS: [(&str, &str); 4] = [
    ("CONSIGN_CONFIG", "missing.toml"),
    ("CONSIGN_LOG", "off"),
    ("CONSIGN_LOG_FORMAT", "invalid"),
    ("CONSIGN__STORE__URL", "invalid"),
];

/// Runs the tests, `parallel` at a time, and adds their times to `times`.
pub fn run(parallel: usize, times: &mut Vec<TestTime>) -> Result<()> {
    let scratch = Scratch::new();
    let mut cargo = workspace::cargo();
    cargo.args(["test", "--no-fail-fast", RUNNER]).args(build::flags()).env_remove("RUSTC_WORKSPACE_WRAPPER");
    cargo.env("RUST_TEST_THREADS", parallel.to_string());
    cargo.envs(USER_SETTINGS).envs(scratch.as_ref().map(Scratch::variable));
    let mut cargo = cargo.stdout(Stdio::piped()).spawn().context("cannot run cargo")?;

    let mut failed = Vec::new();
    for line in BufReader::new(cargo.stdout.take().context("cannot read the output of cargo")?).split(b'\n') {
        let line = String::from_utf8_lossy(&line?).into_owned();
        println!("{line}");
        match result_of(&line) {
            Some((name, "FAILED", _)) => failed.push(name.to_owned()),
            Some((name, _, Some(took))) => times.push(TestTime { name: name.into(), took, cpu: None }),
            Some(_) | None => {}
        }
    }

    let status = cargo.wait()?;
    ensure!(status.success(), "{status}; the failed tests are {failed:?}");
    Ok(())
}

/// Reads the name, the verdict and the time from a line such as `test claims::order ... ok <1.250s>`.
fn result_of(line: &str) -> Option<(&str, &str, Option<Duration>)> {
    let (name, result) = line.strip_prefix("test ")?.split_once(" ... ")?;
    let (verdict, time) = result.split_once(" <").unwrap_or((result, ""));
    let seconds = time.strip_suffix("s>").and_then(|seconds| seconds.parse().ok());
    Some((name, verdict, seconds.map(Duration::from_secs_f64)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_read_with_and_without_its_time() {
        assert_eq!(
            result_of("test a::b ... ok <1.250s>"),
            Some(("a::b", "ok", Some(Duration::from_millis(1250))))
        );
        assert_eq!(result_of("test a.rs (line 3) ... FAILED"), Some(("a.rs (line 3)", "FAILED", None)));
        assert_eq!(result_of("test result: ok. 2 passed; 0 failed"), None);
    }
}
