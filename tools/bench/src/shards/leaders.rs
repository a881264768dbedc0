//! The setup `leaders`: how relays that start in turn share the leaderships of exclusive outboxes.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use consign_operations::output::Progress;
use futures_util::future::try_join_all;
use tokio::time::sleep;

use super::deployment::{Deployment, Layout, Relay};
use super::server::Server;
use super::{Arguments, GoalVerdict, Measurement};
use crate::rounded;
use crate::runner::Report;

const OUTBOXES: u32 = 12;
const RELAYS: [&str; 3] = ["first", "second", "third"];
const GOAL: Duration = Duration::from_mins(1);
const PATIENCE: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn measure(server: &Server, arguments: &Arguments) -> anyhow::Result<Measurement> {
    let outboxes = arguments.outboxes.unwrap_or(OUTBOXES);
    let deployment = Deployment::create(server, Layout::SchemaPerOutbox, outboxes).await?;
    let total = outboxes as usize;

    let mut relays = Vec::new();
    let mut last_start = Instant::now();
    for name in RELAYS {
        last_start = Instant::now();
        let mut relay = deployment.start_relay(&format!("name = \"{name}\"\nmode = \"exclusive\""))?;
        relay.until_ready().await?;
        relays.push(relay);
        // The worst case: one relay leads all outboxes before the others start.
        if relays.len() == 1 {
            let (leaders, leads_all) = until_spread(&deployment, &mut relays, total, total).await?;
            ensure!(leads_all, "a single relay leads only {} of {total} outboxes", leaders[0]);
        }
    }

    // One more than an even share.
    let most = total.div_ceil(RELAYS.len()) + 1;
    let (leaders, is_spread) = until_spread(&deployment, &mut relays, total, most).await?;
    let elapsed = is_spread.then(|| last_start.elapsed());
    try_join_all(relays.into_iter().map(Relay::stop)).await?;

    let figures = Report::default()
        .figure("outboxes", outboxes)
        .figure("leaders_per_relay", leaders.to_vec())
        .detail("leaders_per_relay_max", most)
        .figure("seconds_until_spread", elapsed.map(|elapsed| rounded(elapsed.as_secs_f64())));
    let verdict = GoalVerdict::of(outboxes == OUTBOXES, elapsed.is_some_and(|elapsed| elapsed <= GOAL));
    Ok(Measurement { figures, goal: "at most 5 each, within a minute", verdict })
}

/// Waits until all outboxes have a leader, and no relay leads more than `most`. Returns the last number for each
/// relay, and whether that happened within [`PATIENCE`].
async fn until_spread(
    deployment: &Deployment<'_>,
    relays: &mut [Relay],
    outboxes: usize,
    most: usize,
) -> anyhow::Result<([usize; RELAYS.len()], bool)> {
    let began = Instant::now();
    let mut progress = Progress::start();
    loop {
        relays.iter_mut().try_for_each(|relay| relay.process.check())?;
        let status = deployment.status().await?;
        let rows = status["outbox"].as_array().context("consign status lists no outboxes")?;
        let owners = rows.iter().filter_map(|row| row["owner"].as_str());
        let leaders = RELAYS.map(|name| owners.clone().filter(|owner| owner.starts_with(name)).count());
        let is_spread = leaders.iter().sum::<usize>() == outboxes && leaders.iter().all(|led| *led <= most);
        if is_spread || began.elapsed() >= PATIENCE {
            return Ok((leaders, is_spread));
        }
        progress.update(|| format!("leaders per relay: {leaders:?}"));
        sleep(POLL_INTERVAL).await;
    }
}
