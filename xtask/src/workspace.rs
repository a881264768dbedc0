//! Locates the repository, this executable and cargo.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// Returns the workspace root above the current folder, or else the workspace that xtask was built in.
pub fn root() -> PathBuf {
    let current = std::env::current_dir().unwrap_or_default();
    let above = current.ancestors().find(|folder| is_root(folder)).map(Path::to_path_buf);
    above.unwrap_or_else(|| {
        let built_in = Path::new(env!("CARGO_MANIFEST_DIR"));
        built_in.parent().unwrap_or(built_in).to_path_buf()
    })
}

/// Returns the path of this executable, without the " (deleted)" suffix that the kernel adds after a rebuild.
pub fn runner() -> PathBuf {
    let file = std::env::current_exe().unwrap_or_else(|_| root().join("target/debug/xtask"));
    file.to_str().and_then(|name| name.strip_suffix(" (deleted)")).map_or(file.clone(), PathBuf::from)
}

/// Returns a cargo command that runs in the workspace root, using the cargo that started xtask.
pub fn cargo() -> Command {
    command(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// Returns the Rust target of this machine.
pub fn host_platform() -> Result<String> {
    let output = command("rustc").args(["--print", "host-tuple"]).output().context("cannot run rustc")?;
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// Returns a command that runs in the workspace root, and that may start cargo.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(root());
    // Remove the variables that cargo set for xtask, which would make build scripts rerun needlessly.
    for (name, _) in std::env::vars_os() {
        let set_by_cargo = name
            .to_str()
            .is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"));
        if set_by_cargo {
            command.env_remove(name);
        }
    }
    command
}

/// Runs a command whose exit code becomes that of xtask.
pub fn exit_code_of(command: &mut Command) -> Result<ExitCode> {
    let status =
        command.status().with_context(|| format!("cannot run {}", command.get_program().display()))?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}

pub fn target_folder() -> Result<PathBuf> {
    let output = cargo().args(["metadata", "--no-deps", "--format-version", "1"]).output()?;
    ensure!(output.status.success(), "cargo metadata failed: {}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout)?;
    let folder = metadata["target_directory"].as_str().context("cargo metadata lists no target directory")?;
    Ok(folder.into())
}

/// Returns all tracked and unignored files, relative to the root.
pub fn files(root: &Path) -> Result<Vec<PathBuf>> {
    let arguments = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
    let output = Command::new("git").args(arguments).current_dir(root).output().context("cannot run git")?;
    let message = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "git cannot list the files of {}: {}", root.display(), message.trim());
    let names = String::from_utf8(output.stdout).context("a file name is not UTF-8")?;
    Ok(names.split_terminator('\0').map(PathBuf::from).collect())
}

fn is_root(folder: &Path) -> bool {
    folder.join("Cargo.toml").is_file() && folder.join("xtask/Cargo.toml").is_file()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_is_found_from_a_folder_below_it() {
        assert!(root().join("xtask/src/workspace.rs").is_file());
    }
}
