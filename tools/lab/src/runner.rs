//! Runs one side of a scenario: creates its sandbox, restarts its process after each crash, and audits it.

use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{Child, Command};

use super::audit::Found;
use super::process::{SANDBOX, Side};
use super::provisioner::Provisioner;
use super::record::{Action, Step, TimedStep};
use super::sandbox::{Backend, Sandbox};
use super::scenario::Scenario;

/// Maximum number of process runs per side.
const RUNS_MAX: u32 = 8;
/// Time limit for one process run.
const RUN_TIMEOUT: Duration = Duration::from_mins(2);

#[derive(Clone, Debug)]
pub struct SideResult {
    pub found: Found,
    pub timeline: Vec<TimedStep>,
}

pub async fn run(
    provisioner: &Provisioner,
    backend: Backend,
    id: Scenario,
    side: Side,
) -> anyhow::Result<SideResult> {
    let sandbox = provisioner.create(backend, id).await?;
    let result = run_until_done(&sandbox, id, side).await;
    let result = match result {
        Ok(timeline) => id.audit().take(&sandbox).await.map(|found| SideResult { found, timeline }),
        Err(error) => Err(error),
    };
    let removed = provisioner.remove(&sandbox).await;
    let result =
        result.with_context(|| format!("{} on {}, {} side", id.name(), backend.name(), side.name()))?;
    removed.context("cannot remove the lab's temporary database and queue")?;
    Ok(result)
}

async fn run_until_done(sandbox: &Sandbox, id: Scenario, side: Side) -> anyhow::Result<Vec<TimedStep>> {
    let started = Instant::now();
    let mut timeline = Vec::new();
    for number in 1..=RUNS_MAX {
        if let Some(TimedStep { step: Step { actor, .. }, .. }) = timeline.last().copied() {
            let step = Step { actor, action: Action::Started, order: None };
            timeline.push(TimedStep { at: started.elapsed(), step });
        }
        let (status, errors) = run_once(sandbox, id, side, number, started, &mut timeline).await?;
        let crashes = timeline.iter().filter(|moment| moment.step.action == Action::Crashed).count();
        if status.success() {
            let wanted = id.crashes(side);
            ensure!(crashes == wanted, "wrong number of crashes: expected {wanted}, found {crashes}");
            return Ok(timeline);
        }
        // A planned crash is recorded just before the abort. Any other exit is an error in the lab.
        if timeline.last().is_none_or(|moment| moment.step.action != Action::Crashed)
            || status.code().is_some()
        {
            bail!("process run {number} failed with {status}: {}", errors.trim());
        }
    }
    bail!("the process crashed in all {RUNS_MAX} runs")
}

async fn run_once(
    sandbox: &Sandbox,
    id: Scenario,
    side: Side,
    number: u32,
    started: Instant,
    timeline: &mut Vec<TimedStep>,
) -> anyhow::Result<(ExitStatus, String)> {
    let mut child = spawn(sandbox, id, side, number)?;
    let out = child.stdout.take().context("cannot read the child process's stdout")?;
    let mut errors = child.stderr.take().context("cannot read the child process's stderr")?;
    let mut lines = BufReader::new(out).lines();
    let mut text = String::new();

    let listening = async {
        let reading_steps = async {
            while let Some(line) = lines.next_line().await? {
                let step: Step = serde_json::from_str(&line)
                    .context("the child process printed a line that is not a timeline step")?;
                timeline.push(TimedStep { at: started.elapsed(), step });
            }
            anyhow::Ok(())
        };
        let (steps, read) = tokio::join!(reading_steps, errors.read_to_string(&mut text));
        steps?;
        read?;
        Ok(child.wait().await?)
    };

    let ended: anyhow::Result<ExitStatus> = tokio::time::timeout(RUN_TIMEOUT, listening)
        .await
        .with_context(|| format!("process run {number} did not finish within {RUN_TIMEOUT:?}"))?;
    Ok((ended?, text))
}

fn spawn(sandbox: &Sandbox, id: Scenario, side: Side, number: u32) -> anyhow::Result<Child> {
    let program = std::env::current_exe().context("cannot find the path of the consign binary")?;
    Command::new(program)
        .args(["lab-life", "--scenario", id.name(), "--side", side.name(), "--number", &number.to_string()])
        .env(SANDBOX, serde_json::to_string(sandbox)?)
        .env("CONSIGN_LOG", "off")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .context("cannot start a child process for the scenario")
}
