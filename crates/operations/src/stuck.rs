//! Groups stuck events and messages by their last error, for `status`, `doctor`, metrics and the dashboard.
//!
//! It reads a bounded sample of the waiting rows, and gives each stuck row a [`Cause`]. Rows form one [`Group`] if
//! they have the same cause, the same destination or consumer, and errors that differ only in ids and values.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use consign_config::Config;
use consign_core::failure::FailureReason;
use consign_core::ports::{ParkReason, StoreError};
use consign_core::relay::pause_reason;
use consign_core::route::{DestinationName, NoRoute};
use consign_store::driver::failure::is_missing;
use consign_store::pause::Pausable;
use consign_store::status::{Due, ParkedMessage, WaitingEvent, WaitingEvents};
use consign_store::{Inbox, Outbox};

use crate::taken_types::TakenTypes;
use crate::{push, reach};

pub(crate) mod next_attempt;
pub(crate) mod pattern;

use next_attempt::NextAttempt;

/// Commands read at most this many rows of each kind: see [`Outbox::waiting`] and [`Inbox::parked_messages`].
pub const SAMPLED_MAX: u32 = 10_000;
/// At most this many groups of one outbox, or of the inbox, are displayed.
pub const GROUPS_SHOWN: usize = 20;
/// Waiting without an error counts as stuck after this long, and `doctor` calls a failure an error after this long.
pub const GRACE: Duration = Duration::from_secs(30);
/// A relay postpones an event by an hour at most, which is its cap on `Retry-After`.
pub(crate) const POSTPONED_MAX: Duration = Duration::from_hours(1);
/// A push is due for this long before its type counts as untaken, because a worker may be restarting.
const UNTAKEN_GRACE: Duration = Duration::from_secs(5);
const NO_ERROR_COLUMN: &str = "the table has no column last_error";

/// Why the members of a group wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Cause {
    /// No route matches the event, or it names a destination that is not configured.
    NoRoute,
    /// Workers are running, but none of them takes the event's type.
    Untaken,
    /// The last attempt failed.
    Failed,
    /// The message failed while no other message succeeded, so its attempts do not count yet.
    Held,
    /// The message has not failed, and waits for an earlier message of its aggregate.
    Behind,
    /// The message's event is older than a marker purge, so an operator must decide whether it is applied.
    OlderThanPurge,
    /// The event is due, and no relay claims it.
    Unclaimed,
    /// Nothing failed, but the event or message has been queued for a long time.
    Queued,
    /// The event is not due, and its table does not record whether it failed.
    Unrecorded,
    /// An operator has paused the event's destination.
    Paused,
}

impl Cause {
    /// Returns the name used in JSON output.
    pub const fn word(self) -> &'static str {
        match self {
            Self::NoRoute => "no_route",
            Self::Untaken => "untaken",
            Self::Failed => "failed",
            Self::Held => "held",
            Self::Behind => "behind",
            Self::OlderThanPurge => "older_than_purge",
            Self::Unclaimed => "unclaimed",
            Self::Queued => "queued",
            Self::Unrecorded => "unrecorded",
            Self::Paused => "paused",
        }
    }
}

/// Events or messages that wait for the same reason.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Group {
    /// The events' destination or the messages' consumer; `None` for events without a route.
    pub target: Option<String>,
    pub cause: Cause,
    /// The error of the oldest member.
    pub error: String,
    pub count: u64,
    /// The age of the oldest member.
    pub age: Duration,
    /// An id for `consign trace`: that of the oldest member that has one.
    pub example: Option<String>,
    /// The types of the events; empty for messages.
    pub(crate) event_types: BTreeSet<String>,
    /// The first retry, if the members are failed HTTP calls.
    pub(crate) next_attempt: Option<NextAttempt>,
}

impl Group {
    /// Returns whether the members are pushes whose markers another transaction has locked, as a stuck handler does.
    pub(crate) fn has_locked_markers(&self) -> bool {
        FailureReason::parse(&self.error).is_locked_marker()
    }
}

/// The groups among a bounded sample of rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Groups {
    /// Ordered by cause, then the oldest first.
    pub groups: Vec<Group>,
    /// More rows may wait than were read, so the counts are lower bounds.
    pub truncated: bool,
    /// The error of a lookup that failed, so that groups or their causes may be missing.
    pub failure: Option<String>,
}

impl Groups {
    pub fn count(&self, cause: Cause, target: Option<&str>) -> u64 {
        let groups =
            self.groups.iter().filter(|group| group.cause == cause && group.target.as_deref() == target);
        groups.map(|group| group.count).sum()
    }

    pub fn shown(&self) -> &[Group] {
        &self.groups[..self.groups.len().min(GROUPS_SHOWN)]
    }

    /// Merges groups of one member each.
    fn of(mut members: Vec<Group>, truncated: bool) -> Self {
        members.sort_by_key(|member| std::cmp::Reverse(member.age));
        let mut groups = BTreeMap::<_, Group>::new();
        for member in members {
            let pattern = pattern::of(&member.error, member.example.as_deref());
            if let Some(group) = groups.get_mut(&(member.cause, member.target.clone(), pattern.clone())) {
                group.count += 1;
                group.example = group.example.take().or(member.example);
                group.event_types.extend(member.event_types);
                group.next_attempt = group.next_attempt.into_iter().chain(member.next_attempt).min();
            } else {
                groups.insert((member.cause, member.target.clone(), pattern), member);
            }
        }
        let mut groups: Vec<Group> = groups.into_values().collect();
        groups.sort_by_key(|group| (group.cause, std::cmp::Reverse(group.age)));
        Self { groups, truncated, failure: None }
    }
}

/// Groups the stuck events of an outbox, reading up to `limit` rows of each kind.
pub async fn events(config: &Config, outbox: &Outbox, limit: u32) -> Result<Groups, StoreError> {
    let WaitingEvents { events, truncated, keeps_errors, .. } = outbox.waiting(limit).await?;
    let may_be_untaken = config.direct_consumers().next().is_some() && events.iter().any(is_left_waiting);
    let taken =
        if may_be_untaken { TakenTypes::read(outbox.database()).await } else { Ok(TakenTypes::default()) };
    let taken_failure =
        taken.as_ref().err().map(|error| format!("the running workers cannot be read: {error}"));
    let taken = taken.unwrap_or_default();

    let member =
        |event| untaken_event(config, &taken, &event).or_else(|| stuck_event(config, event, keeps_errors));
    let mut members: Vec<_> = events.into_iter().filter_map(member).collect();
    let pauses = if members.is_empty() { Ok(Vec::new()) } else { outbox.database().pauses().await };
    // The groups are still useful without the pauses.
    let failure = pauses.as_ref().err().filter(|error| !is_missing(error));
    let failure = failure.map(|error| format!("the pauses cannot be read: {error}")).or(taken_failure);
    let pauses = pauses.unwrap_or_default();
    // Blame the pause for the events of a paused destination, unless they have failed.
    for member in &mut members {
        let Some(name) = &member.target else { continue };
        if pauses.iter().any(|pause| pause.is(Pausable::Destination, name)) && member.cause != Cause::Failed {
            member.cause = Cause::Paused;
            member.error = pause_reason(&DestinationName::new(name.as_str()));
        }
    }
    Ok(Groups { failure, ..Groups::of(members, truncated) })
}

/// Groups up to `limit` parked messages per consumer, and up to `limit` that are older than a marker purge.
pub async fn messages(inbox: &Inbox, limit: u32) -> Result<Groups, StoreError> {
    let messages = inbox.parked_messages(limit).await?;
    let truncated =
        messages.chunk_by(|one, next| one.consumer == next.consumer).any(|own| own.len() >= limit as usize);

    let old = match inbox.messages_before_cutoff(limit).await {
        // The table of dead deliveries does not exist.
        Err(error) if is_missing(&error) => Vec::new(),
        old => old?,
    };
    let truncated = truncated || old.len() >= limit as usize;

    let member = |message: ParkedMessage, cause| {
        let ParkedMessage { consumer, trace_id, detail, age, .. } = message;
        Group {
            target: Some(consumer),
            cause,
            error: detail,
            count: 1,
            age,
            example: trace_id,
            event_types: BTreeSet::new(),
            next_attempt: None,
        }
    };
    let parked = messages.into_iter().filter_map(|message| match message.reason {
        ParkReason::Retry => Some(member(message, Cause::Failed)),
        ParkReason::Held => Some(member(message, Cause::Held)),
        ParkReason::Behind => Some(member(message, Cause::Behind)),
        ParkReason::Gap => Some(member(message, Cause::Queued)),
        ParkReason::Requeued => (message.age >= GRACE).then(|| Group {
            error: "requeued, and no consumer has taken it yet".into(),
            ..member(message, Cause::Queued)
        }),
        ParkReason::Dead => None,
    });
    let members = parked.chain(old.into_iter().map(|message| member(message, Cause::OlderThanPurge)));
    Ok(Groups::of(members.collect(), truncated))
}

fn is_left_waiting(event: &WaitingEvent) -> bool {
    !event.claimed && matches!(event.due, Due::Since(overdue) if overdue >= UNTAKEN_GRACE)
}

/// Returns a group of this one event if no running worker takes its type.
fn untaken_event(config: &Config, taken: &TakenTypes, event: &WaitingEvent) -> Option<Group> {
    let Due::Since(age) = event.due else { return None };
    let destination = reach::destination(config, &event.event_type, event.destination.as_deref()).ok()?;
    (is_left_waiting(event) && taken.lacks(destination.as_str(), &event.event_type)).then(|| Group {
        target: Some(destination.to_string()),
        cause: Cause::Untaken,
        error: "no running worker takes this event type".into(),
        count: 1,
        age,
        example: Some(event.event_id.clone()),
        event_types: BTreeSet::from([event.event_type.clone()]),
        next_attempt: None,
    })
}

/// Returns `None` for an event that is progressing normally or that its producer has scheduled.
///
/// Otherwise returns a group of this one event. `keeps_errors` says whether the table has the column
/// `last_error`. Without it, the cause is inferred from the attempts and the due time.
fn stuck_event(config: &Config, event: WaitingEvent, keeps_errors: bool) -> Option<Group> {
    let route = reach::destination(config, &event.event_type, event.destination.as_deref());
    // The error stored by a relay whose routes differ from this config's, for example before a reload.
    let no_rule = NoRoute::NoRule { event_type: event.event_type.clone() }.to_string();
    // How long the event has been claimable, if that is longer than the grace period.
    let overdue = match event.due {
        Due::Since(overdue) if !event.leased => Some(overdue).filter(|overdue| *overdue >= GRACE),
        Due::Since(_) | Due::In(_) => None,
    };

    let mut age = event.age;
    let last_error = match (event.last_error, event.due) {
        // A follower has the error of a claim that it shared with the event before it, for example in a crash.
        (Some(error), _) if event.is_follower && !FailureReason::parse(&error).is_postponement() => None,
        // A push that has only just timed out has not failed yet. If its row is due again, the handler has run on.
        (Some(error), due) if FailureReason::parse(&error).is_slow_handler() => {
            (matches!(due, Due::Since(_)) && !event.claimed)
                .then(|| FailureReason::OVERDUE_HANDLER.to_string())
        }
        (error, _) => error,
    };
    let is_call = route.as_ref().is_ok_and(|name| config.providers().any(|(provider, _)| provider == name));
    let next_attempt = last_error
        .as_deref()
        .filter(|_| is_call && !event.claimed)
        .and_then(|error| NextAttempt::of(error, event.due));
    let (cause, error) = match (&route, last_error) {
        (_, Some(error)) if error == no_rule => (Cause::NoRoute, error),
        // If this service only consumes, the outbox may belong to a relay with a different config.
        (Err(no_route), error) if config.produces() || error.is_none() && overdue.is_some() => {
            (Cause::NoRoute, no_route.to_string())
        }
        // A relay put the event back without trying it, for example behind an earlier event of its aggregate.
        (_, Some(error)) if FailureReason::parse(&error).is_postponement() => {
            (age >= GRACE).then_some((Cause::Queued, error))?
        }
        (_, Some(error)) if FailureReason::parse(&error).is_requested_wait() => {
            (age >= GRACE).then(|| (Cause::Queued, push_error(&error)))?
        }
        // Most pushes of a failing handler wait untried, and quote the error of those that were tried.
        (Ok(name), Some(error)) if !push::consumers_at(config, name.as_str()).is_empty() => {
            (Cause::Failed, push_error(&error))
        }
        (_, Some(error)) => (Cause::Failed, error),
        (_, None) if event.tried && !keeps_errors => (
            Cause::Failed,
            format!("an attempt failed, and only the relay's log has the error: {NO_ERROR_COLUMN}"),
        ),
        (_, None) if !keeps_errors && matches!(event.due, Due::In(wait) if wait <= POSTPONED_MAX) => {
            let error = format!(
                "postponed by a relay after a failure, or scheduled by its producer: {NO_ERROR_COLUMN}"
            );
            (age >= GRACE).then_some((Cause::Unrecorded, error))?
        }
        // Nothing failed, so the event is stuck only if it is overdue. Its age then counts from its due time.
        (_, None) => {
            age = overdue?;
            let error = if event.claimed {
                "its lease has expired, and no relay has taken it over"
            } else {
                "due, but no relay has claimed it"
            };
            (Cause::Unclaimed, error.into())
        }
    };

    let target = route.ok().filter(|_| cause != Cause::NoRoute).map(|name| name.to_string());
    let event_types = BTreeSet::from([event.event_type]);
    Some(Group {
        target,
        cause,
        error,
        count: 1,
        age,
        example: Some(event.event_id),
        event_types,
        next_attempt,
    })
}

/// Returns the handler's own error. Only a push that was tried has the prefix of an unknown outcome, so it is dropped.
pub(crate) fn push_error(stored: &str) -> String {
    match FailureReason::parse(stored).root_cause().of_push() {
        FailureReason::Unknown(error) => error.into(),
        cause => cause.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_push_handler_is_not_called_a_provider() {
        let answer = FailureReason::Answered("503").to_string();
        let stored = FailureReason::DestinationUnavailable(&answer).to_string();

        assert_eq!(push_error(&stored), "the handler failed with status 503");
    }

    #[test]
    fn a_push_that_timed_out_and_those_behind_it_have_one_error() {
        let stored =
            [FailureReason::Unknown("no answer"), FailureReason::DestinationUnavailable("no answer")];

        assert_eq!(stored.map(|reason| push_error(&reason.to_string())), ["no answer"; 2]);
    }
}
