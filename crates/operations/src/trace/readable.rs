//! Adapts the report of `consign trace` for display. The JSON form has the values as they were found.
//!
//! Each time in a report is in the zone of the database that stored it, so this file finds that database for each
//! line.

use consign_core::ports::StoreError;
use consign_store::operators::local_time::LocalTimes;
use consign_store::{Database, Inbox};
use futures_util::FutureExt;

use super::report::{Fact, Handoff, Report};
use super::search::DUE_BEFORE;
use crate::places::{Places, query};

/// Converts the report's times to UTC, and shows a confirmed publish with the evidence of its confirmation.
pub async fn make_readable(places: &Places, report: &mut Report) {
    for (database, lines) in group_by_database(places, &report.facts) {
        let stored = lines.iter().filter_map(|&line| report.facts[line].at.as_deref()).collect();
        let times = convert(database, stored).await;
        for line in lines {
            let fact = &mut report.facts[line];
            fact.at = fact.at.as_deref().map(|at| times.printed(at));
        }
    }
    // A *gap*, something that the trace could not determine, may have a time in its text. It does not name its
    // outbox, so the time zone is known only if there is just one.
    let only_outbox = places.outboxes().next().filter(|_| places.senders.len() == 1);
    for gap in &mut report.unknown {
        if let Some(time) = gap.what.strip_prefix(DUE_BEFORE) {
            let database = only_outbox.map(|(_, outbox)| outbox.database());
            let time = convert(database, vec![time]).await.printed(time);
            gap.what = format!("{DUE_BEFORE}{time}");
        }
    }
    report.facts.iter_mut().for_each(move_inference_to_place);
}

/// Returns the indexes of the facts, with the database that their times come from: the consumer's, or else that of the
/// event's outbox.
fn group_by_database<'p>(places: &'p Places, facts: &[Fact]) -> Vec<(Option<&'p Database>, Vec<usize>)> {
    let mut groups: Vec<(Option<&Database>, Vec<usize>)> = Vec::new();
    // An event's facts begin with its outbox row (`Intent`), so the later ones belong to that outbox.
    let mut of_outbox = None;
    for (line, fact) in facts.iter().enumerate() {
        let database = match fact.handoff {
            Handoff::Intent => {
                of_outbox =
                    places.outboxes().find(|(name, _)| *name == fact.place).map(|(_, it)| it.database());
                of_outbox
            }
            Handoff::Broker => of_outbox,
            Handoff::Effect => find_inbox(places, &fact.place).map(Inbox::database).or(of_outbox),
        };
        let address = database.map(std::ptr::from_ref);
        match groups.iter_mut().find(|(other, _)| other.map(std::ptr::from_ref) == address) {
            Some((_, lines)) => lines.push(line),
            None => groups.push((database, vec![line])),
        }
    }
    groups
}

/// `place` is a consumer's name, or `NAME:pushed` for the markers of its push handler.
fn find_inbox<'p>(places: &'p Places, place: &str) -> Option<&'p Inbox> {
    let consumer = place.strip_suffix(":pushed").unwrap_or(place);
    let of_receivers = places.receivers.iter().map(|it| (&it.name, &it.inbox));
    let mut inboxes = of_receivers.chain(places.handlers.iter().map(|it| (&it.name, &it.inbox)));
    inboxes.find(|(name, _)| name.as_str() == consumer)?.1.as_ref().ok()
}

async fn convert(database: Option<&Database>, times: Vec<&str>) -> LocalTimes {
    let Some(database) = database else { return LocalTimes::default() };
    query(LocalTimes::read(database, times).map(Ok::<_, StoreError>)).await.unwrap_or_default()
}

/// A confirmed publish is marked `Inferred` if its destination's name comes from the current routes. That reads as
/// if the publish were in doubt, so restore its evidence, and put the remark after the destination's name instead.
fn move_inference_to_place(fact: &mut Fact) {
    if let Some((evidence, text)) = fact.confirmation.take() {
        fact.evidence = evidence;
        fact.text = text;
        fact.place.push_str(" (current route)");
    }
}
