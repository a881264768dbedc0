//! `consign version`, and the build script that finds its commit.

use std::fs;
use std::path::Path;
use std::process::Command;

use consign_testkit::process::output;

use crate::harness::command::run_without_config;

#[tokio::test(flavor = "multi_thread")]
async fn the_flag_prints_one_line_and_the_command_describes_the_build() {
    let line = concat!("consign ", env!("CARGO_PKG_VERSION"), "\n");

    assert_eq!(run_without_config(&["--version"]).stdout, line);
    let build = run_without_config(&["version", "--json"]).json();
    let commit = format!("commit: {}\n", build["commit"].as_str().unwrap_or("unknown"));
    let format = format!("data format: {}\n", build["data_format"]);
    run_without_config(&["version"]).assert_stdout(0, &[line, &commit, &format]);
    let has_kafka = build["features"].as_array().unwrap().iter().any(|name| name == "kafka");
    assert_eq!(has_kafka, cfg!(feature = "kafka"));
}

/// Runs a program without the user's settings for git.
fn run(program: &Path, folder: &Path, arguments: &[&str], variables: &[(&str, &str)]) -> String {
    let mut command = Command::new(program);
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).envs(variables.iter().copied());
    output(command.current_dir(folder).args(arguments)).unwrap().trim().to_owned()
}

#[test]
#[ignore = "needs git and rustc"]
fn a_build_finds_the_commit_of_its_own_source() {
    let folder = tempfile::tempdir().unwrap();
    let script = folder.path().join("build-script");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/build.rs");
    output(Command::new("rustc").args(["--edition=2024", source, "-o"]).arg(&script)).unwrap();
    let own = folder.path().join("crates/cli");
    let vendored = folder.path().join("vendor/consign-cli");
    fs::create_dir_all(&own).unwrap();
    fs::create_dir_all(&vendored).unwrap();
    let git = |arguments: &[&str]| run(Path::new("git"), folder.path(), arguments, &[]);
    let commit_of = |package: &Path, variables: &[(&str, &str)]| {
        run(&script, package, &[], variables).split_once("CONSIGN_COMMIT=").unwrap().1.to_owned()
    };

    assert_eq!(commit_of(&own, &[]), "", "there is no repository");
    git(&["init"]);
    git(&["-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "--allow-empty", "-m", "First"]);
    assert_eq!(commit_of(&own, &[]), git(&["rev-parse", "HEAD"]));
    assert!(run(&script, &own, &[], &[]).contains(".git/refs/heads\n"));
    assert_eq!(commit_of(&own, &[("PATH", "/nonexistent")]), "", "git is not installed");
    assert_eq!(commit_of(&own, &[("CONSIGN_BUILD_COMMIT", "0a1b")]), "0a1b");
    assert_eq!(commit_of(&vendored, &[]), "", "the repository is another project's");
    fs::write(vendored.join(".cargo_vcs_info.json"), r#"{"git": {"sha1": "2c3d"}}"#).unwrap();
    assert_eq!(commit_of(&vendored, &[]), "2c3d");
}
