//! The environment that services run in: their folder, port range and user account.

use std::fs::{self, File, TryLockError};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::process::geteuid;

use super::catalog::Service;
use super::progress;
use crate::workspace;

/// Set this variable to `never` to stop databases from flushing to disk at each commit.
pub const FLUSH: &str = "CONSIGN_SERVICES_FLUSH";
/// Set this variable to `logical` to let PostgreSQL feed Debezium.
pub const WAL_LEVEL: &str = "CONSIGN_SERVICES_WAL_LEVEL";
/// Replaces PostgreSQL's limit of 16 prepared transactions. A relay sleeps only with 0, the server's own default.
pub const PREPARED_MAX: &str = "CONSIGN_SERVICES_PREPARED_MAX";
const PORT_BASE: u16 = 23000;
/// The size of the port range that `catalog.rs` uses. Each further set of servers has a range of this size.
const PORT_SPAN: u16 = 500;

/// The settings read from the environment.
#[derive(Clone, Debug)]
pub struct Site {
    /// The absolute folder for all files, with symbolic links resolved.
    pub folder: PathBuf,
    /// The folder for unpacked packages, which several sets of servers can share.
    pub programs: PathBuf,
    pub port_base: u16,
    /// Maximum wait for a server to become ready.
    pub start_timeout: Duration,
    /// Whether databases flush at each commit. A killed server loses nothing either way: the kernel has it.
    pub flushes: bool,
    /// The account that servers run under. `None` if xtask does not run as root.
    account: Option<Account>,
}

#[derive(Clone, Debug)]
struct Account {
    name: String,
    user: u32,
    group: u32,
}

impl Site {
    /// Reads `CONSIGN_SERVICES_{DIR,PROGRAMS,PORT_BASE,TIMEOUT,FLUSH,USER}` and creates the folders.
    pub fn from_environment() -> Result<Self> {
        let port_base = number("CONSIGN_SERVICES_PORT_BASE", PORT_BASE)?;
        ensure!(
            (1024..=u16::MAX - 4 * PORT_SPAN).contains(&port_base),
            "CONSIGN_SERVICES_PORT_BASE={port_base} must be between 1024 and {}",
            u16::MAX - 4 * PORT_SPAN
        );
        let start_timeout = Duration::from_secs(number("CONSIGN_SERVICES_TIMEOUT", 180)?);
        let flushes = match std::env::var(FLUSH).as_deref() {
            Err(_) | Ok("") => true,
            Ok("never") => false,
            Ok(other) => bail!("{FLUSH}={other} is invalid: set it to `never` or unset it"),
        };
        let account = if geteuid().is_root() { Some(service_account()?) } else { None };
        let folder = make_folder(account.is_some())?;
        let programs = match chosen_folder("CONSIGN_SERVICES_PROGRAMS")? {
            Some(chosen) => plain(&chosen, "CONSIGN_SERVICES_PROGRAMS")?,
            None => folder.join("prog"),
        };
        for part in [&programs, &folder.join("run")] {
            fs::create_dir_all(part).with_context(|| format!("cannot create {}", part.display()))?;
            open_to_others(part);
        }
        Ok(Self { folder, programs, port_base, start_timeout, flushes, account })
    }

    /// Returns the site for a second set of servers, which tests can break without affecting the first set.
    pub fn isolated(&self) -> Self {
        Self { folder: self.folder.join("apart"), port_base: self.port_base + PORT_SPAN, ..self.clone() }
    }

    /// Returns the site for the servers of `xtask compare`, whose settings would slow the tests down.
    pub fn for_comparison(&self) -> Self {
        Self {
            folder: self.folder.join("compare"),
            port_base: self.port_base + 2 * PORT_SPAN,
            ..self.clone()
        }
    }

    /// Returns the site for the servers of `xtask dist`, which stops and wipes them.
    pub fn for_packages(&self) -> Self {
        Self { folder: self.folder.join("dist"), port_base: self.port_base + 3 * PORT_SPAN, ..self.clone() }
    }

    /// Returns the environment variables that make a child xtask use this site.
    pub fn variables(&self) -> [(String, String); 3] {
        [
            ("CONSIGN_SERVICES_DIR".into(), self.folder.display().to_string()),
            ("CONSIGN_SERVICES_PROGRAMS".into(), self.programs.display().to_string()),
            ("CONSIGN_SERVICES_PORT_BASE".into(), self.port_base.to_string()),
        ]
    }

    /// Returns the folder of an unpacked package.
    pub fn program(&self, name: &str) -> PathBuf {
        self.programs.join(name)
    }

    /// Returns the folder for a service's data, log and pid file.
    pub fn data(&self, service: Service) -> PathBuf {
        self.folder.join("run").join(service.name())
    }

    /// Returns the folder for a service's TLS certificates.
    pub fn certificates(&self, service: Service) -> PathBuf {
        self.data(service).join("tls")
    }

    /// Locks a service, and prints a message if it has to wait for another xtask.
    pub fn lock_service(&self, service: Service) -> Result<File> {
        let (file, path) = lock_file(&self.folder, service.name())?;
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) => {
                progress(&format!(
                    "{}: waiting for another xtask process that is using this service",
                    service.name()
                ));
            }
            Err(TryLockError::Error(error)) => {
                return Err(error).with_context(|| format!("cannot lock {}", path.display()));
            }
        }
        file.lock().with_context(|| format!("cannot lock {}", path.display()))?;
        Ok(file)
    }

    /// Takes the named lock, which is held until the returned file is dropped.
    pub fn lock(&self, name: &str) -> Result<File> {
        lock(&self.folder, name)
    }

    /// Locks a package for unpacking, across all sites that share the programs folder.
    pub fn lock_program(&self, name: &str) -> Result<File> {
        lock(&self.programs, name)
    }

    /// Returns a command that runs in the data folder, under the service account, with a clean environment.
    pub fn command(&self, program: impl AsRef<Path>, service: Service) -> Command {
        let data = self.data(service);
        let mut command = Command::new(program.as_ref());
        command.env_clear();
        command.env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin").env("LC_ALL", "C.UTF-8").env("HOME", &data);
        // Use a private TMPDIR: at startup, MySQL deletes temporary tables there, which crashes MariaDB.
        command.env("TMPDIR", &data);
        command.current_dir(data).stdin(Stdio::null());
        if let Some(account) = &self.account {
            // Setting the user id also drops supplementary groups.
            command.gid(account.group).uid(account.user);
        }
        command
    }

    /// Makes the service account the owner of the data folder and checks that it can write there.
    pub fn chown_data_folder(&self, service: Service) -> Result<()> {
        let Some(account) = &self.account else { return Ok(()) };
        let data = self.data(service);
        chown_recursively(&data, account)?;
        let reached =
            self.command("test", service).args(["-w", "."]).status().is_ok_and(|status| status.success());
        ensure!(
            reached,
            "user `{}` cannot access {}: make its parent folders searchable (chmod o+x), or set \
             CONSIGN_SERVICES_DIR to an accessible folder",
            account.name,
            data.display()
        );
        Ok(())
    }
}

fn lock(folder: &Path, name: &str) -> Result<File> {
    let (file, path) = lock_file(folder, name)?;
    file.lock().with_context(|| format!("cannot lock {}", path.display()))?;
    Ok(file)
}

fn lock_file(folder: &Path, name: &str) -> Result<(File, PathBuf)> {
    let folder = folder.join("lock");
    fs::create_dir_all(&folder)?;
    let path = folder.join(name);
    let file = File::create(&path).with_context(|| format!("cannot open the lock {}", path.display()))?;
    Ok((file, path))
}

fn number<N: std::str::FromStr>(variable: &str, otherwise: N) -> Result<N> {
    match std::env::var(variable) {
        Ok(text) if !text.is_empty() => {
            text.parse().ok().with_context(|| format!("{variable}={text} is not a number in the valid range"))
        }
        _ => Ok(otherwise),
    }
}

fn service_account() -> Result<Account> {
    let name = std::env::var("CONSIGN_SERVICES_USER").unwrap_or_else(|_| "nobody".into());
    let accounts = fs::read_to_string("/etc/passwd").context("cannot read the list of users")?;
    let Some((user, group)) = ids_of(&name, &accounts) else {
        bail!(
            "user `{name}` does not exist: set CONSIGN_SERVICES_USER to the user that servers should run as"
        );
    };
    ensure!(user != 0, "CONSIGN_SERVICES_USER={name} is root, and database servers refuse to run as root");
    Ok(Account { name, user, group })
}

/// Returns the user and group id of `name` from a passwd file.
fn ids_of(name: &str, accounts: &str) -> Option<(u32, u32)> {
    let mut fields = accounts
        .lines()
        .map(|line| line.split(':'))
        .find_map(|mut fields| (fields.next() == Some(name)).then_some(fields))?;
    let user = fields.nth(1)?.parse().ok()?;
    let group = fields.next()?.parse().ok()?;
    Some((user, group))
}

fn make_folder(for_other_account: bool) -> Result<PathBuf> {
    let folder = match chosen_folder("CONSIGN_SERVICES_DIR")? {
        Some(chosen) => chosen,
        None => usual_folder(for_other_account)?,
    };
    let folder = plain(&folder, "CONSIGN_SERVICES_DIR")?;
    open_to_others(&folder);
    Ok(folder)
}

fn chosen_folder(variable: &str) -> Result<Option<PathBuf>> {
    let chosen = std::env::var_os(variable).filter(|value| !value.is_empty());
    Ok(chosen.map(std::path::absolute).transpose()?)
}

/// Creates and canonicalises the folder. Rejects paths that Erlang's scripts or library paths cannot quote.
fn plain(folder: &Path, variable: &str) -> Result<PathBuf> {
    fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let folder = folder.canonicalize()?;
    let plain = folder.to_str().is_some_and(|path| !path.contains([':', '$', '\'', '"']) && !has_space(path));
    ensure!(
        plain,
        "{} contains whitespace, quotes, `:` or `$`, which the servers cannot handle: set {variable} to \
         another path",
        folder.display()
    );
    Ok(folder)
}

fn has_space(path: &str) -> bool {
    path.contains(char::is_whitespace)
}

/// Returns `target/services`, or a private temporary folder if the service account cannot enter the checkout.
fn usual_folder(for_other_account: bool) -> Result<PathBuf> {
    let root = workspace::root();
    let inside = root.join("target/services");
    if !for_other_account || root.ancestors().all(is_searchable) {
        return Ok(inside);
    }
    let mut hasher = DefaultHasher::new();
    root.hash(&mut hasher);
    let outside = std::env::temp_dir().join(format!("consign-services-{:016x}", hasher.finish()));
    fs::create_dir_all(&outside)?;
    let owner = fs::symlink_metadata(&outside)?;
    ensure!(
        owner.is_dir() && owner.uid() == geteuid().as_raw(),
        "{} belongs to another user: set CONSIGN_SERVICES_DIR to a folder that you own",
        outside.display()
    );
    progress(&format!("other users cannot access the checkout, so the servers use {}", outside.display()));
    Ok(outside)
}

fn is_searchable(folder: &Path) -> bool {
    fs::metadata(folder).is_ok_and(|metadata| metadata.mode() & 0o001 != 0)
}

/// Keeps a strict umask from locking out the service account. [`Site::chown_data_folder`] checks the result.
fn open_to_others(folder: &Path) {
    let _ = fs::set_permissions(folder, fs::Permissions::from_mode(0o755));
}

fn chown_recursively(path: &Path, account: &Account) -> Result<()> {
    std::os::unix::fs::lchown(path, Some(account.user), Some(account.group))
        .with_context(|| format!("cannot change the owner of {} to `{}`", path.display(), account.name))?;
    if fs::symlink_metadata(path)?.is_dir() {
        for entry in fs::read_dir(path)? {
            chown_recursively(&entry?.path(), account)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_read_from_a_passwd_line() {
        let accounts =
            "root:x:0:0:root:/:/bin/sh\nnobody:x:65534:65533:nobody:/nonexistent:/usr/sbin/nologin\n";

        assert_eq!(ids_of("nobody", accounts), Some((65534, 65533)));
        assert_eq!(ids_of("nob", accounts), None);
    }
}
