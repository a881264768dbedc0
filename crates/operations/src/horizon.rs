//! Rejects replays and requeues of events older than `replay_horizon_days` unless they are forced. The
//! markers that deduplicate such events may have been purged.

use std::time::Duration;

use anyhow::{Context, ensure};
use consign_config::Config;
use consign_core::event::EventId;
use consign_core::finding::counted;
use consign_store::Outbox;
use consign_store::record::Audit;

const SECONDS_PER_DAY: u64 = 86_400;

/// Builds the error message. `oldest` is its first clause, which describes the oldest selected event.
pub fn refusal(config: &Config, oldest: &str) -> String {
    let kept = config.inbox.retention.map_or_else(
        || "are kept until they are purged manually".to_owned(),
        |retention| format!("are kept for {}", counted(retention.as_secs() / SECONDS_PER_DAY, "day")),
    );
    format!(
        "{oldest}, and replay_horizon_days is {}: markers {kept}, and an event that arrives after its \
         marker is purged is applied again",
        config.inbox.replay_horizon.as_secs() / SECONDS_PER_DAY,
    )
}

/// Fails if an event of this age may not be sent again.
fn check_age(config: &Config, horizon: Duration, age: Option<Duration>) -> anyhow::Result<()> {
    ensure!(
        age.is_some_and(|age| age <= horizon),
        "{}; check whether its consumers have applied it, and use `consign replay --force` if not",
        refusal(
            config,
            &format!(
                "the event is older than {}, or has no timestamp",
                counted(horizon.as_secs() / SECONDS_PER_DAY, "day")
            )
        ),
    );
    Ok(())
}

/// Replays one sent event, unless it is older than `horizon`. Only `consign replay` can override this check.
pub async fn replay(
    config: &Config,
    horizon: Duration,
    outbox: &Outbox,
    event_id: &str,
    audit: &Audit,
) -> anyhow::Result<EventId> {
    let found = outbox.revisit(&[event_id]).await?.pop().context("the outbox has no such event")?;
    check_age(config, horizon, found.age)?;
    if let Some(why) =
        crate::effects::withheld(config, outbox, std::slice::from_ref(&found.event.id)).await?.values().next()
    {
        anyhow::bail!("the HTTP call {why}");
    }
    outbox
        .replay(&[found.event.id], audit)
        .await?
        .pop()
        .context("the event is not SENT, so it cannot be replayed")
}
