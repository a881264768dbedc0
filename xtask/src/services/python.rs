//! Installs Python packages from PyPI into a virtual environment.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};

use super::archive::Unavailable;
use super::host;

/// Debian's Python. The one on the `PATH` may be in a home folder, which the service account cannot read.
const SYSTEM_PYTHON: &str = "/usr/bin/python3";

/// Returns the Python of the virtual environment in `folder`.
pub fn interpreter(folder: &Path) -> PathBuf {
    folder.join("bin/python")
}

/// Returns the version that the first requirement pins.
fn version<'a>(requirements: &[&'a str]) -> &'a str {
    requirements.first().and_then(|first| first.split_once("==")).map_or("", |(_, version)| version)
}

/// Creates a virtual environment in `folder`, and installs the requirements. Returns the version and the list.
pub fn fetch(name: &str, requirements: &[&str], folder: &Path) -> Result<(String, Value)> {
    if !Path::new(SYSTEM_PYTHON).is_file() {
        host::install(SYSTEM_PYTHON, &["python3"])?;
    }
    run(name, Command::new(SYSTEM_PYTHON).args(["-m", "venv", "--clear", "--without-pip"]).arg(folder))?;
    let mut pip = Command::new("python3");
    pip.args(["-m", "pip", "--python"]).arg(interpreter(folder));
    // Compiling all of moto's services takes longer than compiling the two that each start imports.
    run(name, pip.args(["install", "--quiet", "--no-compile"]).args(requirements))?;
    Ok((version(requirements).to_owned(), json!({ "requirements": requirements })))
}

fn run(name: &str, command: &mut Command) -> Result<()> {
    let output = command.output().context("cannot run python3: install Python 3.11 with pip")?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        bail!(Unavailable(format!("{name}: cannot install the Python packages: {}", message.trim())));
    }
    Ok(())
}
