//! Records where the continuous verification of a new outbox begins, before its relay starts.
//!
//! The first round of verification runs beside the relay, or in another process, so it cannot distinguish the
//! relay's first events from those of an earlier publisher. A [`Baseline`] draws that line. It holds the newest
//! sent event, and the *gaps*: the ranges of older events that are still unsent, such as delayed ones. The
//! verification covers the gaps, and everything after the newest sent event.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use consign_config::Config;
use consign_config::parts::Store;
use consign_core::ports::StoreError;
use consign_core::verification::{Baseline, Range};
use consign_store::Database;
use futures_util::{StreamExt, stream};
use tokio::time::{Instant, sleep, timeout};

use super::outbox::{SentReader, SharedReads};
use super::stored::Stored;
use super::{CONCURRENT_OUTBOXES, report, routing_of, spans_per_outbox};
use crate::places::Sender;

/// The longest time by which recording the baselines delays the start of the relays.
const DELAY_MAX: Duration = Duration::from_secs(5);
/// An outbox that has not answered within this time gets no baseline.
const READ_TIME: Duration = Duration::from_secs(4);
/// After this time no further gap is listed, and the remaining unsent events are only counted.
const GAP_LISTING_TIME: Duration = Duration::from_secs(2);
/// Cancels the search for one outbox's gaps, even during a query.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);
/// The stored state has a limited number of spans (ranges of events), and a gap needs two that cannot be merged.
/// One gap per eight spans therefore limits the gaps to a quarter of the state.
const SPANS_PER_GAP: usize = 8;
const NO_ANSWER: &str = "a database did not answer in time";

/// Stores a baseline of each outbox for the consumers whose verification of it has not begun. Call it before the relays
/// start. After a failure, the verification begins with its first round.
pub async fn record_baselines(config: &Arc<Config>, store: &Store) {
    let error = match timeout(DELAY_MAX, Box::pin(record(config, store))).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => format!("{error:#}"),
        Err(_) => NO_ANSWER.to_owned(),
    };
    tracing::info!(error, "cannot record where the verification begins; it may omit the pending events");
}

async fn record(config: &Arc<Config>, store: &Store) -> anyhow::Result<()> {
    let names = report::verifiable_names(config);
    if names.is_empty() {
        return Ok(());
    }

    // A hash of the routes, bindings and keys. A baseline is valid only while they stay the same.
    let routing = routing_of(config);
    let mut states = Vec::new();
    for name in &names {
        let (entry, mut stored) = match Stored::read(&store.home, name).await {
            // A state that cannot be parsed concerns only its own consumer.
            Err(StoreError::Data(_)) => continue,
            read => read?,
        };
        stored.discard_outdated_baselines(routing, entry.now);
        states.push((name, stored));
    }

    let gaps_max = spans_per_outbox(config.outboxes.len()) / SPANS_PER_GAP;
    let search_until = Instant::now() + GAP_LISTING_TIME;
    let mut reading = Vec::new();
    for outbox in &config.outboxes {
        let reader = SentReader::new(&Sender {
            name: outbox.name.clone(),
            neighbour: None,
            config: Arc::clone(config),
            outbox: outbox.clone(),
            store: Ok(store.outbox(outbox)?),
        });
        // A *ledger* is one outbox's part of a consumer's stored state.
        if !states.iter().all(|(_, stored)| stored.has_begun(|ledger| reader.owns(ledger))) {
            reading.push(Box::pin(read(reader, gaps_max, search_until)));
        }
    }

    let asked = reading.len();
    let answers: Vec<_> = stream::iter(reading)
        .buffer_unordered(CONCURRENT_OUTBOXES)
        .take_until(sleep(READ_TIME))
        .collect()
        .await;
    let have_all_answered = answers.len() == asked;

    let baselines: Vec<_> = answers.into_iter().flatten().collect();
    if !baselines.is_empty() {
        for (name, _) in &states {
            write(&store.home, name, routing, &baselines).await?;
        }
    }
    ensure!(have_all_answered, NO_ANSWER);
    Ok(())
}

/// Returns the outbox's name in the stored states, and its baseline. Returns `None` if the outbox cannot be read,
/// which the rounds will report.
async fn read(mut outbox: SentReader, gaps_max: usize, until: Instant) -> Option<(String, Baseline)> {
    let reads = outbox.begin_round(None).await.ok()?;
    let mut baseline = Baseline { newest: reads.newest.clone(), ..Baseline::default() };
    // Without an index of the pending rows, one query can take too long. The newest event is worth storing even then.
    let searched = timeout(SEARCH_TIMEOUT, find_gaps(&reads, &mut baseline, gaps_max, until)).await;
    if let Err(error) = searched.unwrap_or_else(|_| Err(anyhow!(NO_ANSWER))) {
        tracing::warn!(
            outbox = reads.sender.name,
            %error,
            "cannot list the pending events that are older than a sent one; only `consign reconcile` will check them"
        );
    }
    Some((reads.ledger.clone(), baseline))
}

/// Adds the gaps to `baseline`, going backwards from the newest sent event. If only 3, 4 and 7 of the events 1 to 8
/// are unsent, the gaps are "after 6 through 7" and "after 2 through 4".
async fn find_gaps(
    reads: &SharedReads<'_>,
    baseline: &mut Baseline,
    gaps_max: usize,
    until: Instant,
) -> anyhow::Result<()> {
    let up_to = |through| Range { after: None, through };
    let mut sent = baseline.newest.clone();
    while let Some(end) = sent {
        let Some((through, unsent)) = reads.index.last_unsent(&up_to(end)).await? else { break };
        if baseline.gaps.len() == gaps_max || Instant::now() >= until {
            baseline.unlisted = unsent;
            break;
        }
        sent = reads.index.last_sent(&up_to(through.clone())).await?;
        baseline.gaps.push(Range { after: sent.clone(), through });
    }
    Ok(())
}

/// If several processes start together, the first stored baseline stays, because it precedes all their relays.
async fn write(
    home: &Database,
    name: &str,
    routing: u64,
    baselines: &[(String, Baseline)],
) -> anyhow::Result<()> {
    loop {
        let (entry, mut stored) = Stored::read(home, name).await?;
        stored.discard_outdated_baselines(routing, entry.now);
        let known = stored.baselines.len();
        for (ledger, baseline) in baselines {
            if !stored.has_begun(|begun| begun == ledger) {
                stored.baselines.insert(ledger.clone(), Baseline { taken_at: entry.now, ..baseline.clone() });
            }
        }
        // `write` returns false if another process has changed the state since it was read.
        if stored.baselines.len() == known || stored.write(entry, home, None).await? {
            return Ok(());
        }
    }
}
