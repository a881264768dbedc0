//! The work folder, where `consign reconcile` keeps its sorted keys and checkpoints.
//!
//! Files are written atomically, so `--continue` can resume a run wherever it was killed. A lock on the
//! folder keeps two runs apart.

use std::fs::{self, File, TryLockError};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use consign_config::{Config, Database};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The locked work folder of one user and one database.
pub struct WorkFolder {
    folder: Folder,
    _lock: File,
}

/// A directory of files with one JSON value per line.
#[derive(Clone, Debug)]
pub struct Folder(pub PathBuf);

/// A file that is written under a temporary name and renamed when it is complete.
pub struct DraftFile {
    out: BufWriter<File>,
    path: PathBuf,
}

/// A reader for a file with one JSON value per line.
pub struct LineReader {
    from: BufReader<File>,
    line: String,
}

impl WorkFolder {
    /// Creates and locks the folder.
    pub fn take(config: &Config) -> anyhow::Result<Self> {
        let database = match &config.store.database {
            Database::Sqlite { path } => digest(&fs::canonicalize(path).ok()),
            // Services may share a PostgreSQL database, each with its own schema in the query.
            Database::Server { url, .. } if url.is_postgres() => digest(&(url.to_string(), &url.query)),
            Database::Server { url, .. } => digest(&url.to_string()),
        };
        let parent = config.reconcile.work_folder.clone().unwrap_or_else(std::env::temp_dir);

        let (path, lock) = create_work_folder(&parent, database)?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { folder: Folder(path), _lock: lock }),
            Err(TryLockError::WouldBlock) => {
                bail!("another run is using {}: wait for it to finish", path.display())
            }
            Err(TryLockError::Error(error)) => Err(error).with_context(|| unusable(&path)),
        }
    }

    /// Returns an empty folder for a new run. `plan` is the run's settings, whose hash is stored so that
    /// [`Self::resume`] can detect a change.
    pub fn begin(&self, plan: &impl Hash) -> anyhow::Result<Folder> {
        self.folder.inner("run")?.remove()?;
        let run = self.folder.inner("run")?;
        run.write("plan", &digest(plan))?;
        Ok(run)
    }

    /// Returns the folder of the interrupted run, or an empty folder if the last run finished.
    pub fn resume(&self, plan: &impl Hash) -> anyhow::Result<Folder> {
        let run = self.folder.inner("run")?;
        let Some(earlier) = run.read::<u64>("plan")? else { return self.begin(plan) };
        ensure!(
            earlier == digest(plan),
            "the interrupted run had a different config, checks or grace: use the same settings, or remove \
             --continue"
        );
        Ok(run)
    }
}

/// Returns the folder and the handle to lock. Keys are business data, so only the owner may read the folder.
#[cfg(unix)]
fn create_work_folder(parent: &Path, database: u64) -> anyhow::Result<(PathBuf, File)> {
    use std::os::unix::fs::{DirBuilderExt, MetadataExt};

    let user = rustix::process::geteuid().as_raw();
    let path = parent.join(format!("consign-reconcile-{user}-{database:016x}"));
    fs::DirBuilder::new().recursive(true).mode(0o700).create(&path).with_context(|| unusable(&path))?;

    let metadata = fs::symlink_metadata(&path)?;
    ensure!(
        metadata.is_dir() && metadata.uid() == user,
        "{}, because this one belongs to another user",
        unusable(&path)
    );
    let lock = File::open(&path).with_context(|| unusable(&path))?;
    Ok((path, lock))
}

/// Returns the folder and a file to lock, because Windows cannot lock a directory. The folder inherits the access list
/// of `parent`, which by default is the user's own temporary directory.
#[cfg(windows)]
fn create_work_folder(parent: &Path, database: u64) -> anyhow::Result<(PathBuf, File)> {
    let path = parent.join(format!("consign-reconcile-{database:016x}"));
    fs::create_dir_all(&path).with_context(|| unusable(&path))?;

    let lock = File::options().write(true).create(true).truncate(false).open(path.join("lock"));
    let lock = lock.with_context(|| unusable(&path))?;
    Ok((path, lock))
}

fn unusable(folder: &Path) -> String {
    format!("cannot work in {}: set another work_folder in [reconcile]", folder.display())
}

fn digest(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Folder {
    /// Returns the subfolder `name`, and creates it if needed.
    pub fn inner(&self, name: &str) -> io::Result<Self> {
        let path = self.0.join(name);
        fs::create_dir_all(&path)?;
        Ok(Self(path))
    }

    /// Renames the folder before deleting it, because a partly deleted folder would look like finished work.
    pub fn remove(self) -> io::Result<()> {
        let renamed = self.0.with_extension("removed");
        if renamed.exists() {
            fs::remove_dir_all(&renamed)?;
        }
        fs::rename(&self.0, &renamed)?;
        fs::remove_dir_all(renamed)
    }

    /// Starts writing the file `name`, which appears only after [`DraftFile::finish`].
    pub fn draft(&self, name: &str) -> io::Result<DraftFile> {
        let path = self.0.join(name);
        Ok(DraftFile { out: BufWriter::new(File::create(path.with_extension("draft"))?), path })
    }

    pub fn lines(&self, name: &str) -> io::Result<LineReader> {
        Ok(LineReader { from: BufReader::new(File::open(self.0.join(name))?), line: String::new() })
    }

    pub fn write(&self, name: &str, value: &impl Serialize) -> anyhow::Result<()> {
        let mut draft = self.draft(name)?;
        draft.add(value)?;
        draft.finish()
    }

    /// Reads a file with a single value, or returns `None` if the file does not exist.
    pub fn read<T: DeserializeOwned>(&self, name: &str) -> io::Result<Option<T>> {
        match self.lines(name) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            lines => lines?.next(),
        }
    }
}

impl DraftFile {
    pub fn add(&mut self, value: &impl Serialize) -> anyhow::Result<()> {
        let written = serde_json::to_writer(&mut self.out, value).map_err(io::Error::from);
        written.and_then(|()| self.out.write_all(b"\n")).with_context(|| self.unwritable())
    }

    /// Syncs the file to disk, and gives it its final name.
    pub fn finish(mut self) -> anyhow::Result<()> {
        self.out.flush().and_then(|()| self.out.get_ref().sync_data()).with_context(|| self.unwritable())?;
        Ok(fs::rename(self.path.with_extension("draft"), &self.path)?)
    }

    fn unwritable(&self) -> String {
        format!(
            "cannot write {}: free some disk space, or set another work_folder in [reconcile]",
            self.path.display()
        )
    }
}

impl LineReader {
    pub fn next<T: DeserializeOwned>(&mut self) -> io::Result<Option<T>> {
        self.line.clear();
        if self.from.read_line(&mut self.line)? == 0 {
            return Ok(None);
        }
        Ok(Some(serde_json::from_str(&self.line)?))
    }
}
