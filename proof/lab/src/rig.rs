//! Runs one side of a scenario: creates its sandbox, restarts its process after each crash, and audits it.

use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{Child, Command};

use super::audit::Found;
use super::life::{PLACE, Side};
use super::place::{Backend, Place};
use super::record::{Moment, Step, What};
use super::scenario::Window;
use super::site::Site;

/// Maximum number of process runs per side.
const RUNS_MAX: u32 = 8;
/// Time limit for one process run.
const RUN_TIMEOUT: Duration = Duration::from_mins(2);

#[derive(Clone, Debug)]
pub struct Ran {
    pub found: Found,
    pub moments: Vec<Moment>,
}

pub async fn run(site: &Site, backend: Backend, id: Window, side: Side) -> anyhow::Result<Ran> {
    let place = site.create(backend, id).await?;
    let ran = run_until_done(&place, id, side).await;
    let ran = match ran {
        Ok(moments) => id.audit().take(&place).await.map(|found| Ran { found, moments }),
        Err(error) => Err(error),
    };
    let removed = site.remove(&place).await;
    let ran = ran.with_context(|| format!("{} on {}, {} side", id.name(), backend.name(), side.name()))?;
    removed.context("cannot remove the lab's temporary database and queue")?;
    Ok(ran)
}

async fn run_until_done(place: &Place, id: Window, side: Side) -> anyhow::Result<Vec<Moment>> {
    let started = Instant::now();
    let mut moments = Vec::new();
    for number in 1..=RUNS_MAX {
        if let Some(Moment { step: Step { actor, .. }, .. }) = moments.last().copied() {
            let step = Step { actor, what: What::Started, order: None };
            moments.push(Moment { at: started.elapsed(), step });
        }
        let (status, errors) = run_once(place, id, side, number, started, &mut moments).await?;
        let deaths = moments.iter().filter(|moment| moment.step.what == What::Died).count();
        if status.success() {
            let wanted = id.deaths(side);
            ensure!(deaths == wanted, "wrong number of crashes: expected {wanted}, found {deaths}");
            return Ok(moments);
        }
        // A planned crash is recorded just before the abort. Any other exit is an error in the lab.
        if moments.last().is_none_or(|moment| moment.step.what != What::Died) || status.code().is_some() {
            bail!("process run {number} failed with {status}: {}", errors.trim());
        }
    }
    bail!("the process crashed in all {RUNS_MAX} runs")
}

async fn run_once(
    place: &Place,
    id: Window,
    side: Side,
    number: u32,
    started: Instant,
    moments: &mut Vec<Moment>,
) -> anyhow::Result<(ExitStatus, String)> {
    let mut child = spawn(place, id, side, number)?;
    let out = child.stdout.take().context("cannot read the child process's stdout")?;
    let mut errors = child.stderr.take().context("cannot read the child process's stderr")?;
    let mut lines = BufReader::new(out).lines();
    let mut text = String::new();
    let listening = async {
        let reading_steps = async {
            while let Some(line) = lines.next_line().await? {
                let step: Step = serde_json::from_str(&line)
                    .context("the child process printed a line that is not a timeline step")?;
                moments.push(Moment { at: started.elapsed(), step });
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

fn spawn(place: &Place, id: Window, side: Side, number: u32) -> anyhow::Result<Child> {
    let program = std::env::current_exe().context("cannot find the path of the consign binary")?;
    Command::new(program)
        .args(["lab-life", "--scenario", id.name(), "--side", side.name(), "--number", &number.to_string()])
        .env(PLACE, serde_json::to_string(place)?)
        .env("CONSIGN_LOG", "off")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .context("cannot start a child process for the scenario")
}
