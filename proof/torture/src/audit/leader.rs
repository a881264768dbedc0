//! Audits the duplicates and the order in exclusive mode, and of a source table with a sequence.
//!
//! A leader publishes most rows without claiming them, so the attempt log explains only some duplicates, and no order. The
//! audit also uses the relays' publish spans, the header `consign-repeat`, the times at which each row was inserted and
//! marked, and the crashes, locks, refusals and replays that the torture itself caused.

use std::collections::HashMap;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result};

use super::{Findings, Received, UNCLEAR_ATTEMPT};
use crate::collector::{Outcome, Publish};
use crate::database::Database;
use crate::fleet::Mode;

/// A publish starts at least this long before its row's lease ends. It is the smallest `margin_seconds` of any round.
const LEASE_MARGIN: Duration = Duration::from_secs(1);
/// `sent_at` is the start of a statement, which a lock or a frozen server can delay for this long.
const MARK_WAIT_MAX: Duration = Duration::from_secs(10);
/// A span ends just before the relay handles its outcome, and another publish may start in between. This is half of the
/// shortest pause before a retry.
const OUTCOME_LATENCY: Duration = Duration::from_millis(50);
/// In exclusive mode, the leader waits this long for a locked row before it publishes later rows.
const LOCK_WAIT: Duration = Duration::from_secs(25);
/// The leader finds a skipped row again within this time after its lock has ended.
const UNLOCK_LATENCY: Duration = Duration::from_secs(2);
/// Selects the logged attempts after which a row of consign's own table is no longer due.
const FAILED_ATTEMPT: &str = "outcome NOT IN ('confirmed', 'released', 'swept', 'fenced')";
/// A publish without an answer says nothing about the event, so the event must keep its place.
const WAS_ANSWERED: &str = "COALESCE(detail, '') NOT LIKE 'unknown: %'";
const PRINTED_MAX: u64 = 5;

/// What happened during a round, beyond what the tables record.
#[derive(Debug, Default)]
pub struct Evidence {
    pub publishes: Vec<Publish>,
    /// The Unix times at which a relay was killed, or aborted at a failpoint.
    pub crashes: Vec<Duration>,
    /// The event id of each replay.
    pub replays: Vec<String>,
    /// In exclusive mode, the Unix times at which the torture itself kept rows locked.
    pub locks: Vec<Range<Duration>>,
    /// The Unix times of the faults that make a broker refuse single messages.
    pub refusals: Vec<Range<Duration>>,
}

/// A row of the outbox or the source table. The times are Unix times.
#[derive(Clone, Debug)]
struct Row {
    event_id: String,
    aggregate: String,
    inserted: Duration,
    marked: Duration,
    /// The attempts in `consign_attempt` that may have reached the broker without a confirm.
    logged_attempts: usize,
    /// Whether the event went to the retry table, or in exclusive mode has failed by itself.
    has_left_its_place: bool,
}

/// Everything that is known about one event.
#[derive(Debug)]
struct History<'a> {
    row: &'a Row,
    /// The position of the first copy among all messages.
    arrival: Option<usize>,
    /// The copies, without those that Kafka's client resent.
    copies: usize,
    /// The copies that have the header `consign-repeat`.
    flagged: usize,
    /// Sorted by their start.
    publishes: Vec<&'a Publish>,
    /// The relay crashes between the row's insert and its mark.
    crashes: usize,
    replays: usize,
}

/// Adds the duplicates and the overtaken events to `findings`.
pub async fn audit(
    database: &Database,
    mode: Mode,
    copies: &[Received],
    evidence: &Evidence,
    keeps_order: bool,
    findings: &mut Findings,
) -> Result<()> {
    let rows = read_rows(database, mode).await?;
    let histories = histories(&rows, copies, evidence);
    count_duplicates(&histories, mode, findings);
    if keeps_order {
        count_overtaken(&histories, evidence, findings);
    }
    let failed = evidence.publishes.iter().filter(|publish| publish.outcome.is_failure());
    findings.failed_publishes = failed.count() as u64;
    Ok(())
}

/// Returns the marked rows in the order of their sequence. Any other row counts as unfinished.
async fn read_rows(database: &Database, mode: Mode) -> Result<Vec<Row>> {
    let [table, id, aggregate, sequence, inserted, leaves_place] = if mode.has_source_table() {
        ["outboxevent", "CONCAT(id)", "aggregateid", "seq", "inserted_at", UNCLEAR_ATTEMPT]
    } else {
        ["outbox_event", "event_id", "aggregate_id", "sequence", "created_at", FAILED_ATTEMPT]
    };
    let [inserted, marked] = [inserted, "sent_at"].map(|column| database.kind().unix_micros(column));
    let query = format!(
        "SELECT CONCAT_WS(' ', {id}, {aggregate}, {inserted}, {marked}, COALESCE(unclear, 0), COALESCE(leaving, 0))
        FROM {table} LEFT JOIN (
            SELECT event_id AS logged_id, COUNT(DISTINCT CASE WHEN {UNCLEAR_ATTEMPT} THEN lease_token END) AS unclear,
                COUNT(CASE WHEN ({leaves_place}) AND {WAS_ANSWERED} THEN 1 END) AS leaving
            FROM consign_attempt GROUP BY event_id
        ) AS attempt ON logged_id = {id}
        WHERE sent_at IS NOT NULL ORDER BY {sequence}"
    );
    let parse = |line: &str| {
        let mut words = line.split(' ');
        Some(Row {
            event_id: words.next()?.into(),
            aggregate: words.next()?.into(),
            inserted: Duration::from_micros(words.next()?.parse().ok()?),
            marked: Duration::from_micros(words.next()?.parse().ok()?),
            logged_attempts: words.next()?.parse().ok()?,
            has_left_its_place: words.next()? != "0",
        })
    };
    let lines = database.column(&query).await?;
    lines.iter().map(|line| parse(line).with_context(|| format!("cannot parse the row {line:?}"))).collect()
}

fn histories<'a>(rows: &'a [Row], copies: &[Received], evidence: &'a Evidence) -> Vec<History<'a>> {
    let history = |row: &'a Row| History {
        row,
        arrival: None,
        copies: 0,
        flagged: 0,
        publishes: Vec::new(),
        crashes: evidence.crashes.iter().filter(|&time| (row.inserted..=row.marked).contains(time)).count(),
        replays: evidence.replays.iter().filter(|&id| *id == row.event_id).count(),
    };
    let mut histories: Vec<History> = rows.iter().map(history).collect();
    let indexes: HashMap<&String, usize> = rows.iter().map(|row| &row.event_id).zip(0..).collect();
    for (position, copy) in copies.iter().enumerate().filter(|(_, copy)| !copy.resent) {
        let Some(&index) = indexes.get(&copy.event_id) else { continue };
        let history = &mut histories[index];
        history.arrival.get_or_insert(position);
        history.copies += 1;
        history.flagged += usize::from(copy.marked);
    }
    for publish in &evidence.publishes {
        let Some(&index) = indexes.get(&publish.event_id) else { continue };
        histories[index].publishes.push(publish);
    }
    for history in &mut histories {
        history.publishes.sort_by_key(|publish| publish.began);
    }
    histories
}

fn count_duplicates(histories: &[History], mode: Mode, findings: &mut Findings) {
    for history in histories {
        let unexplained = history.unexplained_duplicates(mode);
        if unexplained > 0 && findings.unexplained_duplicates < PRINTED_MAX {
            eprintln!("torture: unexplained duplicate: {history:?}");
        }
        findings.unexplained_duplicates += unexplained as u64;
    }
}

/// Counts the events that first arrived after a later event of their aggregate. `histories` are in sequence order.
fn count_overtaken(histories: &[History], evidence: &Evidence, findings: &mut Findings) {
    // For each aggregate, the events that follow the current one, sorted by their arrival.
    let mut followers: HashMap<&str, Vec<&History>> = HashMap::new();
    for history in histories.iter().rev().filter(|history| history.arrival.is_some()) {
        let later = followers.entry(&history.row.aggregate).or_default();
        let ahead = later.partition_point(|other| other.arrival < history.arrival);
        if ahead > 0
            && !history.row.has_left_its_place
            && !history.may_have_been_locked(later[0], &evidence.locks)
        {
            match later[..ahead].iter().find(|other| !history.may_be_overtaken_by(other, &evidence.refusals))
            {
                None => findings.overtaken_in_flight += 1,
                Some(other) => {
                    if findings.out_of_order < PRINTED_MAX {
                        eprintln!("torture: out of order: {history:?} was overtaken by {other:?}");
                    }
                    findings.out_of_order += 1;
                }
            }
        }
        later.insert(ahead, history);
    }
}

impl History<'_> {
    /// Each duplicate needs a cause of its own. Unless that is a logged attempt, it also needs the repeat header.
    fn unexplained_duplicates(&self, mode: Mode) -> usize {
        let failures = self.publishes.iter().filter(|publish| publish.outcome.is_failure()).count();
        let causes = failures + self.crashes + self.replays + self.late_marks();
        // A stall of the machine can also cause a takeover, after which exclusive mode repeats a row once.
        let causes = causes.max(usize::from(mode == Mode::Exclusive));
        self.copies.saturating_sub(1 + self.row.logged_attempts + causes.min(self.flagged))
    }

    /// Counts the confirmed publishes after which the row stayed pending for so long that its lease may have ended.
    fn late_marks(&self) -> usize {
        let starts = self.publishes.iter().map(|publish| publish.began);
        let pending_until = starts
            .filter(|&began| began <= self.row.marked + MARK_WAIT_MAX)
            .fold(self.row.marked, Duration::max);
        let confirmed = self.publishes.iter().filter(|publish| publish.outcome == Outcome::Confirmed);
        confirmed.filter(|publish| publish.began + LEASE_MARGIN <= pending_until).count()
    }

    /// Returns whether a fault may have kept this row locked for [`LOCK_WAIT`] when `later` was published.
    fn may_have_been_locked(&self, later: &Self, locks: &[Range<Duration>]) -> bool {
        let published = later.publishes.first().map_or(later.row.marked, |publish| publish.began);
        locks.iter().any(|lock| {
            let skipped = lock.start.max(self.row.inserted) + LOCK_WAIT;
            skipped <= lock.end && (skipped..lock.end + UNLOCK_LATENCY).contains(&published)
        })
    }

    /// Returns whether `later` was in flight when the broker refused this event during one of `refusals`, and was
    /// never published while this event waited for its retry. A timeout excuses nothing.
    fn may_be_overtaken_by(&self, later: &Self, refusals: &[Range<Duration>]) -> bool {
        let mut was_in_flight = false;
        for publish in &later.publishes {
            // The publishes of one batch start together, but their times are converted one by one.
            let own = self.publishes.iter().rfind(|own| own.began <= publish.began + OUTCOME_LATENCY);
            if let Some(failure) = own.filter(|own| own.outcome.is_failure()) {
                if publish.began > failure.ended + OUTCOME_LATENCY {
                    return false;
                }
                was_in_flight |= failure.outcome == Outcome::Refused
                    && refusals.iter().any(|fault| fault.contains(&failure.ended));
            }
            // Any further publish is a duplicate, which may arrive at any time.
            if publish.outcome == Outcome::Confirmed {
                break;
            }
        }
        was_in_flight
    }
}

#[cfg(test)]
mod tests;
