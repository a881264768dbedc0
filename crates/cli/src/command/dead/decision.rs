//! Requeues or discards dead letters in rate-limited batches, and prints a summary.
//!
//! For `consign dead`, to *decide* a dead letter is to apply the operator's [`Verb`] to it: requeue, discard, or
//! requeue with a new idempotency key. [`Decider`] changes the database, [`Decisions`] collects and prints the
//! result for each id, and [`BatchPace`] enforces `--rate` and watches for Ctrl-C.

use std::collections::HashSet;

use consign_core::finding::counted;
use consign_core::ports::StoreError;
use consign_operations::dead::decision::decide_unforced;
use consign_operations::dead::listing::list_letters;
use consign_operations::dead::{COUNTED_MAX, Decider, Filters, Letter, LetterId, Verb, batches};
use consign_operations::output::{self, Decisions, Exit, Form, Progress};
use serde_json::{Map, Value};

use crate::pace::BatchPace;

/// Number of dead letters read per query.
const PAGE: u32 = 500;

/// What the operator has asked for.
#[derive(Clone, Copy)]
pub struct RequestedChange {
    pub verb: Verb,
    /// Whether `--force` was given.
    pub is_forced: bool,
}

/// How a bulk operation ended.
#[derive(Debug, PartialEq, Eq)]
enum BulkEnd {
    Finished,
    /// A signal arrived.
    Stopped,
    /// A whole page holds only dead letters that this run has already tried, so it cannot reach the others.
    DeadAgain,
    StoreUnavailable,
}

/// Requeues or discards the dead letters with these ids.
pub async fn decide(
    decider: &Decider<'_>,
    action: RequestedChange,
    ids: &[LetterId],
    form: Form,
    mut pace: BatchPace,
) -> anyhow::Result<Exit> {
    let mut decisions = Decisions::new(form);
    let mut end = BulkEnd::Finished;
    for batch in batches(ids, pace.batch()) {
        if !pace.next(batch.len()).await {
            end = BulkEnd::Stopped;
            break;
        }
        if !decide_batch(decider, action, batch, &mut decisions).await? {
            end = BulkEnd::StoreUnavailable;
            break;
        }
    }
    finish(action.verb, decisions, &end)
}

/// Requeues or discards up to `limit` dead letters that match the filters.
pub async fn decide_all(
    decider: &Decider<'_>,
    action: RequestedChange,
    filters: &Filters,
    limit: u64,
    form: Form,
    mut pace: BatchPace,
) -> anyhow::Result<Exit> {
    let mut decisions = Decisions::new(form);
    let mut progress = Progress::start();
    let mut seen: HashSet<LetterId> = HashSet::new();
    let mut printed_notes = false;
    // Becomes false if a table could not be read. The command then fails after it has handled the others.
    let mut is_complete = true;

    // Always read the first page, because changed dead letters leave the list. `seen` keeps those that stay or return
    // from being changed twice.
    let end = 'pages: loop {
        let (page, is_page_complete) = list_letters(filters, decider.store, decider.config, PAGE).await?;
        is_complete &= is_page_complete;
        if !std::mem::replace(&mut printed_notes, true) {
            print_notes(&page.notes);
        }

        let remaining = usize::try_from(limit.saturating_sub(seen.len() as u64)).unwrap_or(usize::MAX);
        let untried: Vec<LetterId> =
            page.letters.iter().map(Letter::id).filter(|id| !seen.contains(id)).take(remaining).collect();
        if remaining == 0 {
            break BulkEnd::Finished;
        }
        if untried.is_empty() {
            // If a full page is dead again after its requeue, the cause has not been fixed.
            break if page.more { BulkEnd::DeadAgain } else { BulkEnd::Finished };
        }

        for batch in batches(&untried, pace.batch()) {
            if !pace.next(batch.len()).await {
                break 'pages BulkEnd::Stopped;
            }
            let is_store_available = decide_batch(decider, action, batch, &mut decisions).await?;
            seen.extend(batch.iter().cloned());
            if !is_store_available {
                break 'pages BulkEnd::StoreUnavailable;
            }
            progress.update(|| format!("{} {} so far", action.verb.done(), decisions.count()));
        }
    };

    let exit = finish(action.verb, decisions, &end)?;
    Ok(if is_complete { exit } else { Exit::Failed })
}

/// Prints how many dead letters would be changed.
pub async fn plan(
    decider: &Decider<'_>,
    verb: Verb,
    filters: &Filters,
    limit: u64,
    form: Form,
) -> anyhow::Result<Exit> {
    let most = u32::try_from(limit).unwrap_or(u32::MAX).min(COUNTED_MAX);
    let (listing, is_complete) = list_letters(filters, decider.store, decider.config, most).await?;
    let count = counted(listing.letters.len(), "dead letter");
    let more = if listing.more && u64::from(most) < limit { "more than " } else { "" };
    let done = verb.done();
    print_notes(&listing.notes);
    eprintln!("{more}{count} would be {done}: nothing was changed; remove --dry-run, or add --yes to --all");
    if form == Form::Json {
        let ids: Vec<String> = listing.letters.iter().map(|letter| letter.id().to_string()).collect();
        output::print_json(&serde_json::json!({
            done: [], "failed": [], "planned": ids, "more": !more.is_empty(), "notes": listing.notes,
        }))?;
    }
    Ok(if is_complete { Exit::Fine } else { Exit::Failed })
}

/// Changes dead letters of one table in one transaction. Returns `false` if the database is unavailable,
/// since later batches would fail too.
async fn decide_batch(
    decider: &Decider<'_>,
    action: RequestedChange,
    batch: &[LetterId],
    decisions: &mut Decisions,
) -> anyhow::Result<bool> {
    let RequestedChange { verb, is_forced } = action;
    let decided = if is_forced {
        decider.decide(verb, batch).await
    } else {
        decide_unforced(decider, verb, batch).await
    };
    let decided = match decided {
        Ok(decided) => decided,
        Err(error) => {
            for id in batch {
                decisions.failed(id.to_string(), &error);
            }
            return Ok(!is_unavailable(&error));
        }
    };

    for (id, result) in batch.iter().zip(decided) {
        match result {
            Ok(meaning) => decisions.done(id.to_string(), verb.done(), &meaning)?,
            Err(error) => decisions.failed(id.to_string(), &error),
        }
    }
    Ok(true)
}

pub fn print_notes(notes: &[String]) {
    for note in notes {
        output::print_note(note);
    }
}

fn is_unavailable(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| {
        matches!(
            cause.downcast_ref::<StoreError>(),
            Some(StoreError::Unavailable(_) | StoreError::CommitUnknown(_))
        )
    })
}

fn finish(verb: Verb, decisions: Decisions, end: &BulkEnd) -> anyhow::Result<Exit> {
    let done = verb.done();
    let count = counted(decisions.count(), "dead letter");
    match end {
        BulkEnd::Finished => eprintln!("{done} {count}"),
        BulkEnd::Stopped => eprintln!("stopped: {done} {count}; the remaining dead letters are unchanged"),
        BulkEnd::DeadAgain => {
            eprintln!(
                "stopped: {done} {count}, but a full page is still or again dead: fix the cause \
                 first"
            );
        }
        BulkEnd::StoreUnavailable => eprintln!("stopped: {done} {count}; the database is unavailable"),
    }
    let finished = *end == BulkEnd::Finished;
    let exit = decisions.end(done, Map::from_iter([("finished".to_owned(), Value::from(finished))]))?;
    Ok(if finished { exit } else { Exit::Failed })
}
