//! What is older than `replay_horizon_days` comes again only when somebody insists: the markers that would make it a repeat
//! may be gone. Every command that brings events or deliveries back asks here.

use std::time::Duration;

use anyhow::{Context, ensure};
use consign_config::Config;
use consign_core::event::EventId;
use consign_store::Outbox;
use consign_store::diagnostic::counted;
use consign_store::record::Audit;

const DAY: u64 = 86_400;

/// Why `oldest`, a half-sentence about what was chosen, must not come again unasked.
pub fn refusal(config: &Config, oldest: &str) -> String {
    let kept = config.inbox.retention.map_or_else(
        || "are kept for ever unless somebody purges them".to_owned(),
        |retention| format!("are kept for {}", counted(retention.as_secs() / DAY, "day")),
    );
    format!(
        "{oldest}, and replay_horizon_days is {}: markers {kept}, and an event that comes after its marker is gone is \
         applied again",
        config.inbox.replay_horizon.as_secs() / DAY,
    )
}

/// Has one sent event published again, unless it is older than `horizon`. Only `consign replay` lets anybody insist.
pub async fn replay(
    config: &Config,
    horizon: Duration,
    outbox: &Outbox,
    event_id: &str,
    audit: &Audit,
) -> anyhow::Result<EventId> {
    let found = outbox.revisit(&[event_id]).await?.pop().context("the outbox has no such event")?;
    ensure!(
        found.age.is_some_and(|age| age <= horizon),
        "{}; see whether its consumers have applied it, and use `consign replay --force` if not",
        refusal(
            config,
            &format!("the event is older than {}, or has no date", counted(horizon.as_secs() / DAY, "day"))
        ),
    );
    if let Some(why) =
        crate::effects::withheld(config, outbox, std::slice::from_ref(&found.event.id)).await?.values().next()
    {
        anyhow::bail!("the effect {why}");
    }
    outbox
        .replay(&[found.event.id], audit)
        .await?
        .pop()
        .context("the event is not SENT, and only such a one can be replayed")
}
