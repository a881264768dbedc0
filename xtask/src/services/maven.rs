//! Fetches Java artifacts from Maven Central with the host's Maven, and locates the host's Java.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};

use super::archive::Unavailable;
use super::cache;
use super::catalog::Maven;
use super::host;

/// The subfolder that holds the JAR files.
const LIBRARY: &str = "lib";
/// The Maven goal that copies the run-time class path. Its version is pinned, like every download.
const COPY: &str = "org.apache.maven.plugins:maven-dependency-plugin:2.8:copy-dependencies";
const HOST_PACKAGES: [&str; 2] = ["maven", "default-jre-headless"];

/// JVM options for a short-lived test server, where optimising and verifying bytecode does not pay off.
pub const BRIEF_OPTIONS: &[&str] =
    &["-XX:TieredStopAtLevel=1", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote"];

/// Returns the host's Java, and installs it if it is missing.
pub fn java() -> Result<PathBuf> {
    host::program("java", &HOST_PACKAGES)
}

/// Returns the value for `-cp`, sorted so that it is the same at every start.
pub fn class_path(folder: &Path) -> Result<String> {
    let files: Vec<_> = archives(folder)?.iter().map(|file| file.display().to_string()).collect();
    Ok(files.join(":"))
}

/// Downloads the artifacts and their dependencies into `folder`. Returns the version and the file digests.
pub fn fetch(name: &str, artifacts: &Maven, folder: &Path) -> Result<(String, Value)> {
    // Two Maven processes can corrupt a file that both download to the local repository.
    static RUNNING: Mutex<()> = Mutex::new(());
    let _one_at_a_time = RUNNING.lock();
    let maven = host::program("mvn", &HOST_PACKAGES)?;
    java()?;
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)?;
    fs::write(folder.join("pom.xml"), project(artifacts))?;
    let mut command = Command::new(maven);
    // Treat a checksum mismatch as an error instead of a warning.
    command.args(["--quiet", "--batch-mode", "--strict-checksums", COPY]);
    command.args(["-DincludeScope=runtime", &format!("-DoutputDirectory={LIBRARY}")]).current_dir(folder);
    let output = command.output()?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stdout).into_owned();
        let first: Vec<_> = message.lines().filter(|line| line.contains("ERROR")).take(3).collect();
        bail!(Unavailable(format!("{name}: Maven cannot fetch the artifacts: {}", first.join("\n"))));
    }
    let mut listed = Vec::new();
    for file in archives(folder)? {
        let digest = cache::sha256(&file)?;
        listed.push(json!({ "file": file.file_name().and_then(|name| name.to_str()), "sha256": digest }));
    }
    ensure!(!listed.is_empty(), "{name}: Maven downloaded no JAR files to {}", folder.display());
    Ok((artifacts.version.to_owned(), json!({ "archives": listed })))
}

fn archives(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut files: Vec<_> =
        fs::read_dir(folder.join(LIBRARY))?.map(|entry| Ok(entry?.path())).collect::<Result<_>>()?;
    files.sort();
    Ok(files)
}

/// Returns the POM of an empty project that depends on the artifacts.
fn project(artifacts: &Maven) -> String {
    let own = artifacts.artifacts.iter().map(|&artifact| (artifacts.group, artifact, artifacts.version));
    let dependencies = own.chain(artifacts.others.iter().copied()).map(|(group, artifact, version)| {
        format!(
            "<dependency><groupId>{group}</groupId><artifactId>{artifact}</artifactId>\
             <version>{version}</version></dependency>"
        )
    });
    let dependencies = dependencies.collect::<Vec<_>>().join("\n");
    format!(
        "<project xmlns=\"http://maven.apache.org/POM/4.0.0\"><modelVersion>4.0.0</modelVersion>\n\
         <groupId>consign</groupId><artifactId>service</artifactId><version>1</version><packaging>pom</packaging>\n\
         <dependencies>\n{dependencies}\n</dependencies></project>\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn project_names_every_artifact_with_the_version() {
        let text = project(&Maven { group: "g", artifacts: &["a", "b"], version: "1.2", others: &[] });

        assert_eq!(text.matches("<groupId>g</groupId>").count(), 2);
        assert_eq!(text.matches("<version>1.2</version>").count(), 2);
        assert!(text.contains("<artifactId>b</artifactId>"));
    }
}
