//! Detects a marker that is older than its event, as when a producer reuses ids after a failover.
//!
//! The marker and the event may be in different databases. Each age is therefore measured by its own database's clock,
//! and only the ages are compared.
//!
//! The consumer may then have skipped the new event as a duplicate, so `consign trace` must not call it applied.

use std::time::{Duration, Instant};

use consign_core::value::Timestamp;
use consign_store::mapping::OutboxMapping;
use consign_store::{Inbox, Outbox};

use super::report::{Evidence, Handoff, TraceLines};
use crate::places::{Answer, query};

/// Allows for columns without fractions of a second, and for a producer that dates events by its own clock.
const TOLERANCE: Duration = Duration::from_secs(5);

/// The age of an event, and a moment just before its database reported that age.
#[derive(Clone, Copy, Debug)]
pub struct EventAge {
    pub age: Duration,
    pub read_at: Instant,
}

/// Reports a marker that is clearly older than its event, or whose age cannot be read. Returns whether it did.
pub async fn report_if_older(
    lines: &mut TraceLines<'_>,
    consumer: &str,
    inbox: &Answer<Inbox>,
    applied_at: Option<&String>,
    event: Option<EventAge>,
) -> bool {
    let (Ok(inbox), Some(written), Some(event)) = (inbox, applied_at.and_then(|it| parse(it)), event) else {
        return false;
    };

    let stage = (Handoff::Effect, consumer);
    // `moment` reads only the database's clock, so the outbox table need not exist.
    let clock = Outbox::new(inbox.database().clone(), OutboxMapping::default(), "trace");
    let marker_age = match query(clock.moment(Duration::ZERO)).await {
        Ok(now) => parse(&now).unwrap_or_default().saturating_sub(written),
        Err(failure) => {
            lines.unknown(stage, failure.reason, &failure.text);
            return true;
        }
    };

    // Slow queries can only make the event seem older.
    let lead = marker_age.saturating_sub(event.age.saturating_add(event.read_at.elapsed()));
    let Some((evidence, explanation)) = judge(lead) else { return false };
    let text =
        format!("the marker is dated {} s before this event was written, {explanation}", lead.as_secs());
    lines.fact(stage, evidence, applied_at, text);
    true
}

fn parse(time: &str) -> Option<Duration> {
    Timestamp::parse_stored(time)?.since_unix_epoch()
}

/// Explains a marker that is older than its event by `lead`. Returns `None` if that is within the tolerance.
fn judge(lead: Duration) -> Option<(Evidence, &'static str)> {
    if lead <= TOLERANCE {
        None
    } else if resembles_zone_offset(lead) {
        Some((Evidence::Inferred, "probably because one of the two times was written in another time zone"))
    } else {
        let explanation = "so an earlier event may have used the same id, and this one may have been skipped as its \
                           duplicate; check the business tables, and the producer's clock and time zone";
        Some((Evidence::Unknown, explanation))
    }
}

/// Returns whether a wrong time zone explains the `lead`. Zones differ by multiples of 15 minutes, and by at most
/// 26 hours. A marker is written shortly after its event, so the lead is then just below such a multiple.
fn resembles_zone_offset(lead: Duration) -> bool {
    const STEP_SECONDS: u64 = 15 * 60;
    const DELIVERY_SECONDS_MAX: u64 = 60;
    let seconds = lead.saturating_sub(TOLERANCE).as_secs();
    seconds < 26 * 3600 && seconds % STEP_SECONDS >= STEP_SECONDS - DELIVERY_SECONDS_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_marker_is_unknown_unless_rounding_or_a_time_zone_explains_it() {
        for (seconds, expected) in [
            (0, None),
            (5, None),
            (16, Some(Evidence::Unknown)),
            (3_600 - 30, Some(Evidence::Inferred)),
            (8 * 3_600 + 1, Some(Evidence::Inferred)),
            (3_600 + 120, Some(Evidence::Unknown)),
            (48 * 3_600, Some(Evidence::Unknown)),
        ] {
            assert_eq!(
                judge(Duration::from_secs(seconds)).map(|(evidence, _)| evidence),
                expected,
                "{seconds} s"
            );
        }
    }
}
