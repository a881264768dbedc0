//! `cargo xtask compare`: builds consign and the Java harness in `xtask/compare`, which runs Debezium, a
//! batch poller, job queues and consign in turn on servers of its own.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result};
use rustix::io::{FdFlags, fcntl_setfd};

use crate::services::host;
use crate::services::site::{FLUSH, PREPARED_MAX, Site, WAL_LEVEL};
use crate::test::succeeds;
use crate::{dist, workspace};

const JAVA_PACKAGES: [&str; 2] = ["maven", "default-jdk-headless"];

/// The harness shares the cores with the processes that it measures, so its JVM must need little CPU time.
const JVM_OPTIONS: [&str; 5] = [
    "-XX:TieredStopAtLevel=1",
    "-XX:+UseSerialGC",
    "-Dfile.encoding=UTF-8",
    "-Dstdout.encoding=UTF-8",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
];

/// Replaces this process with the harness, so that it receives terminal signals and can clean up after them.
pub fn run(words: &[&str]) -> Result<ExitCode> {
    let site = Site::from_environment()?;
    eprintln!("compare: waiting for any other comparison to end, and building the harness");
    // The harness inherits the lock, because a second comparison would delete the servers of the first.
    let lock = site.lock("compare")?;
    let class_path = build_harness()?;
    let harness = |options: &[&str]| {
        let mut java = Command::new("java");
        java.args(JVM_OPTIONS)
            .args(options)
            .arg(format!("-Dcompare.xtask={}", workspace::runner().display()));
        java.args(["-cp", &class_path, "compare.Main"]).args(words);
        java.envs(site.for_comparison().variables()).env_remove(FLUSH).env(WAL_LEVEL, "logical");
        java.env(PREPARED_MAX, "0");
        java
    };
    let mut command = harness(&[]);
    if !words.contains(&"--binary") {
        // Report a wrong option before the build, which takes minutes.
        if !harness(&["-Dcompare.checkOptions=true"]).status().context("cannot start java")?.success() {
            return Ok(ExitCode::from(2));
        }
        command.arg("--binary").arg(dist::build()?);
    }
    fcntl_setfd(&lock, FdFlags::empty())?;
    Err(command.exec()).context("cannot start java")
}

/// Downloads Debezium if needed, compiles the harness, and returns its class path.
fn build_harness() -> Result<String> {
    host::program("javac", &JAVA_PACKAGES)?;
    let mut maven = Command::new(host::program("mvn", &JAVA_PACKAGES)?);
    maven
        .args(["--quiet", "--batch-mode", "--strict-checksums", "-Dstyle.color=never", "compile"])
        .stdout(std::io::stderr());
    succeeds(maven.current_dir(workspace::root().join("xtask/compare")))
        .context("cannot build the harness")?;
    let output = workspace::root().join("target/compare");
    let libraries = fs::read_to_string(output.join("libraries")).context("Maven wrote no class path")?;
    Ok(format!("{}:{libraries}", output.join("classes").display()))
}
