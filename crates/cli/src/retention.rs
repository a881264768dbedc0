//! Background purge of sent rows older than `retention_days` and attempts older than `attempt_days`.

use anyhow::Context;
use consign::retention::{Retention, Spans, forget};
use consign::shutdown::Shutdown;
use tokio::task::JoinSet;

use consign_config::{Config, OutboxConfig};

pub fn start<S: Retention + 'static>(config: &Config, outboxes: Vec<S>, shutdown: &Shutdown) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    for (index, (outbox, store)) in config.outboxes.iter().zip(outboxes).enumerate() {
        let spans = Spans {
            sent: outbox.retention,
            attempts: is_first_in_database(&config.outboxes, index).then_some(config.attempts.retention),
        };
        let (name, stop) = (outbox.name.clone(), shutdown.clone());
        tasks.spawn(async move { forget(&name, &store, spans, stop).await });
    }
    tasks
}

/// Outboxes in one database share its attempt log, so only the first of them purges the log.
fn is_first_in_database(outboxes: &[OutboxConfig], index: usize) -> bool {
    outboxes[..index].iter().all(|earlier| earlier.database != outboxes[index].database)
}

/// Waits for the purge tasks to finish their current batch.
pub async fn end(mut tasks: JoinSet<()>) -> anyhow::Result<()> {
    while let Some(ended) = tasks.join_next().await {
        ended.context("the background purge panicked")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::Path;

    use super::*;
    use consign_config::Environment;

    #[test]
    fn one_outbox_per_database_purges_the_attempt_log() {
        let outbox =
            |table: &str, url: &str| format!("[[outbox]]\nname = {table:?}\ntable = {table:?}\n{url}\n");
        let shard = "url = \"sqlite:shard.db\"";
        let text = [
            "[store]\nurl = \"sqlite:orders.db\"\n".to_owned(),
            outbox("a", ""),
            outbox("b", ""),
            outbox("c", shard),
            outbox("d", shard),
        ]
        .concat();
        let environment = Environment { variables: BTreeMap::new() };
        let config = Config::read("consign.toml", &text, Path::new("/"), &environment).unwrap();

        let purges = (0..4).map(|index| is_first_in_database(&config.outboxes, index)).collect::<Vec<_>>();

        assert_eq!(purges, [true, false, true, false]);
    }
}
