//! Runs the scenario's steps with the binary of a release, on one database.

use std::collections::HashMap;
use std::fs::{self, OpenOptions};
use std::path::Path;
use std::process::{Child, Command};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};

use super::database::Database;
use super::handler::Handler;
use super::scenario::{Scenario, Step};
use super::sqlite::SqliteFile;
use super::{Options, TESTS};
use crate::services::process::until;
use crate::workspace;

const WAIT_LIMIT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub struct Stage<'a> {
    options: &'a Options,
    database: &'a Database<'a>,
    folder: &'a Path,
    pub queue: SqliteFile,
    handler: Handler,
    /// The running processes, by their command.
    processes: HashMap<String, Process>,
}

impl<'a> Stage<'a> {
    /// Empties `folder`, which will hold the config, the SQLite files and the logs.
    pub fn new(options: &'a Options, database: &'a Database, folder: &'a Path, config: &str) -> Result<Self> {
        if folder.exists() {
            fs::remove_dir_all(folder).with_context(|| format!("cannot remove {}", folder.display()))?;
        }
        fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
        fs::write(folder.join("consign.toml"), config)?;
        let queue = SqliteFile::new(folder.join("queue.db"))?;
        Ok(Self {
            options,
            database,
            folder,
            queue,
            handler: Handler::start(options.format)?,
            processes: HashMap::new(),
        })
    }

    /// Runs the steps, checks that all their states still hold, and returns the number of states.
    pub fn play(&mut self, scenario: &Scenario) -> Result<usize> {
        for step in &scenario.steps {
            self.run(step)?;
        }
        ensure!(self.processes.is_empty(), "the scenario must stop or kill every process that it starts");
        self.record_requests()?;
        let states: Vec<_> = scenario.steps.iter().flat_map(|step| &step.states).collect();
        for (name, query) in &states {
            ensure!(self.holds(query)?, "the state `{name}` was reached, but did not last: {query}");
        }
        Ok(states.len())
    }

    fn run(&mut self, step: &Step) -> Result<()> {
        if let Some(command) = &step.stop {
            self.take_process(command)?.stop().with_context(|| format!("cannot stop `consign {command}`"))?;
        }
        if let Some(command) = &step.kill {
            drop(self.take_process(command)?);
        }
        if !step.command.is_empty() {
            self.run_command(step).with_context(|| step.command.join(" "))?;
        }
        if let Some(command) = &step.start {
            let log = self.folder.join(format!("{command}.log"));
            let log = OpenOptions::new().create(true).append(true).open(log)?;
            let mut program = self.program(command, step)?;
            let child = program.stdout(log.try_clone()?).stderr(log).spawn();
            let child = child.with_context(|| format!("cannot start {command}"))?;
            self.processes.insert(command.clone(), Process(child));
        }
        if !step.sql.is_empty() {
            self.database.transact(&step.sql)?;
        }
        for query in &step.until {
            self.wait_for(query)?;
        }
        for (name, query) in &step.states {
            self.wait_for(query).with_context(|| format!("the state `{name}` was not reached"))?;
        }
        Ok(())
    }

    fn run_command(&self, step: &Step) -> Result<()> {
        let output = self.program(&step.command[0], step)?.args(&step.command[1..]).output()?;
        let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        let is_expected = output.status.code().map(i64::from) == Some(step.exit_code);
        ensure!(is_expected, "it ended with {}:\n{stdout}{stderr}", output.status);
        Ok(())
    }

    /// Returns a command of consign, a worker or the library's service. It lacks this process's variables, which could
    /// point it at another database.
    fn program(&self, name: &str, step: &Step) -> Result<Command> {
        let mut command;
        if matches!(name, "worker" | "tasks") {
            let python = self.options.python.as_ref().context("this scenario needs --python")?;
            // A stored error names the script's absolute path, unless the script is in the working folder.
            let script = self.folder.join(format!("{name}.py"));
            fs::copy(workspace::root().join(TESTS).join(format!("{name}.py")), &script)?;

            command = Command::new(python);
            command.env_clear().env("WORKER_BINARY", &self.options.binary);
            // A killed worker leaves its temporary folder behind.
            command.env("TMPDIR", self.folder).arg(script);
        } else if name == "library" {
            command = Command::new(self.options.library.as_ref().context("this scenario needs --library")?);
            command.env_clear();
        } else {
            command = Command::new(&self.options.binary);
            command.env_clear().arg(name);
        }

        command.env("DATABASE_URL", self.database.url()).env("HANDLER_URL", &self.handler.url);
        command.envs(step.environment.clone()).current_dir(self.folder);
        Ok(command)
    }

    fn take_process(&mut self, command: &str) -> Result<Process> {
        self.check_processes()?;
        self.processes.remove(command).with_context(|| format!("no step has started `consign {command}`"))
    }

    fn check_processes(&mut self) -> Result<()> {
        for (command, process) in &mut self.processes {
            if let Some(status) = process.0.try_wait()? {
                bail!("`consign {command}` exited early: {status}");
            }
        }
        Ok(())
    }

    fn wait_for(&mut self, query: &str) -> Result<()> {
        let deadline = Instant::now() + WAIT_LIMIT;
        while !self.holds(query)? {
            ensure!(Instant::now() < deadline, "no row within {WAIT_LIMIT:?}: {query}");
            self.check_processes()?;
            thread::sleep(POLL_INTERVAL);
            self.record_requests()?;
        }
        Ok(())
    }

    fn holds(&self, query: &str) -> Result<bool> {
        let is_on_queue = query.contains("consign_queue");
        let rows = if is_on_queue { self.queue.query(query) } else { self.database.query(query) };
        Ok(!rows?.is_empty())
    }

    fn record_requests(&self) -> Result<()> {
        for request in self.handler.requests.try_iter() {
            let values = format!("'{}', '{}'", request.name, request.idempotency_key);
            self.database.query(&format!("INSERT INTO handled_request VALUES ({values})"))?;
        }
        Ok(())
    }
}

/// A consign process, which gets SIGKILL when it is dropped.
struct Process(Child);

impl Process {
    fn stop(mut self) -> Result<()> {
        kill_process(Pid::from_child(&self.0), Signal::TERM)?;
        let has_exited = until(WAIT_LIMIT, || self.0.try_wait().is_ok_and(|status| status.is_some()));
        ensure!(has_exited, "it still runs after {WAIT_LIMIT:?}");
        let status = self.0.wait()?;
        ensure!(status.success(), "it ended with {status}");
        Ok(())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
