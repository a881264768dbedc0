//! Which events are meant: by id, by business key or by aggregate; and what is said when there is none.

use std::time::Duration;

use consign_config::OutboxConfig;
use consign_core::event::EventId;
use consign_store::diagnostic::counted;
use consign_store::retention::OnSent;
use consign_store::trace::{Searched, Sought, TracedKey};
use futures_util::future::join_all;

use super::report::{Evidence, Handoff, Lines, Reason, Report};
use super::{ATTEMPTS_MAX, Found, Tracer, judge, markers_kept};
use crate::places::{Answer, Receiver, Sender, Silence, ask};

/// Of an aggregate or a key, so many of the newest events are followed.
const EVENTS_MAX: u32 = 20;

/// Follows the newest events of an aggregate.
pub async fn by_aggregate(tracer: Tracer<'_>, report: &mut Report, aggregate: &str) {
    let (events, about) = searched(tracer, Sought::Aggregate(aggregate)).await;
    report.add(about);
    for event_id in &events {
        let followed = by_id(tracer, report, event_id).await;
        if followed != Ok(true) {
            rowless(report, event_id, followed, aggregate, std::iter::empty());
        }
    }
}

/// Follows the event of an id; without one, the events under a business key.
pub async fn by_id_or_key(tracer: Tracer<'_>, report: &mut Report, text: &str) {
    // `consign dead list` writes outbox:EVENT_ID, and outbox/NAME:EVENT_ID where there are several.
    let letter = text.split_once(':').filter(|(side, _)| side.split('/').next() == Some("outbox"));
    for event_id in [Some(text), letter.map(|(_, event_id)| event_id)].into_iter().flatten() {
        if by_id(tracer, report, event_id).await == Ok(true) {
            return;
        }
    }
    let asked =
        tracer.places.receivers.iter().map(|receiver| async move { (receiver, receiver.key(text).await) });
    let met = join_all(asked).await;
    let (found, about) = searched(tracer, Sought::Key(text)).await;
    let keys =
        || met.iter().filter_map(|(receiver, answer)| Some((receiver.name.as_str(), answer.as_ref().ok()?)));
    let mut events: Vec<&String> = Vec::new();
    for event_id in keys().flat_map(|(_, key)| key.event_id.iter().chain(&key.conflicting)).chain(&found) {
        if !events.contains(&event_id) {
            events.push(event_id);
        }
    }
    for event_id in &events {
        let followed = by_id(tracer, report, event_id).await;
        if followed != Ok(true) {
            rowless(report, event_id, followed, text, keys());
        }
    }
    let nameless = keys().filter(|(_, key)| key.applied && key.event_id.is_none());
    for (consumer, key) in nameless {
        let what = "it was applied, by an event that the marker does not name";
        let here = (Handoff::Effect, consumer);
        Lines::of(text, report).fact(here, Evidence::Proved, key.applied_at.as_ref(), what);
    }
    if report.facts.is_empty() {
        report.add(about);
        nobody(report, text, &met);
        tracer.unread(&mut Lines::of(text, report));
    }
}

/// Follows the event of an id; false when no outbox knows it. Where one told nothing, that is why nobody knows.
async fn by_id(tracer: Tracer<'_>, report: &mut Report, text: &str) -> Answer<bool> {
    let id = &EventId::stored(text);
    let asked = tracer.places.senders.iter().map(|sender| async move {
        let store = sender.store.as_ref().map_err(Clone::clone)?;
        let traced = ask(store.trace(id)).await?;
        Ok(traced.map(|traced| Found { sender, store, traced }))
    });
    let answers: Vec<Answer<Option<Found<'_>>>> = join_all(asked).await;
    let mut followed = Ok(false);
    for (sender, answer) in tracer.places.senders.iter().zip(answers) {
        match answer {
            Ok(Some(found)) => {
                tracer.follow(report, &found).await;
                followed = Ok(true);
            }
            Err(silence) if followed == Ok(false) && !has_no_outbox(sender, &silence) => {
                followed = Err(silence);
            }
            Ok(None) | Err(_) => {}
        }
    }
    if followed != Ok(true) && forgotten(tracer, report, id).await {
        return Ok(true);
    }
    followed
}

/// A database that only consumers use has no outbox.
fn has_no_outbox(sender: &Sender, silence: &Silence) -> bool {
    silence.reason == Reason::Unfit && !sender.config.produces()
}

/// An event whose row is gone while its attempts or its result are still recorded.
async fn forgotten(tracer: Tracer<'_>, report: &mut Report, id: &EventId) -> bool {
    for Sender { name, outbox, store, config, .. } in &tracer.places.senders {
        let Ok(store) = store else { continue };
        let attempts = ask(store.attempts(id, ATTEMPTS_MAX)).await.ok().flatten().unwrap_or_default();
        let records =
            if config.has_effects() { ask(store.effects(std::slice::from_ref(id))).await.ok() } else { None };
        let provider = records
            .and_then(|records| Some((records.results.get(id.as_str())?.destination.clone(), records)));
        if attempts.is_empty() && provider.is_none() {
            continue;
        }
        let mut lines = Lines::of(id.as_str(), report);
        let why = format!("its row is gone: {}", deletion(outbox));
        lines.unknown((Handoff::Intent, name), Reason::RowGone, &why);
        judge::attempts(&mut lines, "broker", &attempts);
        if let Some((destination, records)) = provider {
            super::provider::tell(
                &mut lines,
                config,
                (id.as_str(), &destination),
                None,
                &Ok(records),
                tracer.contents,
            );
            return true;
        }
        let why = "the payload went with the row, and consumers form their keys from it";
        lines.unknown((Handoff::Effect, "consumers"), Reason::RowGone, why);
        return true;
    }
    false
}

/// An event that only markers and conflicts know.
fn rowless<'k>(
    report: &mut Report,
    event_id: &str,
    followed: Answer<bool>,
    key: &str,
    met: impl Iterator<Item = (&'k str, &'k TracedKey)>,
) {
    let mut lines = Lines::of(event_id, report);
    let (reason, why) = match followed {
        Ok(_) => {
            let why = "no outbox of this config has its row: it was deleted, or another service sent it";
            (Reason::RowGone, why.to_owned())
        }
        Err(silence) => (silence.reason, silence.text),
    };
    lines.unknown((Handoff::Intent, "outbox"), reason, &why);
    for (consumer, found) in met {
        let here = (Handoff::Effect, consumer);
        if found.event_id.as_deref() == Some(event_id) {
            let text = format!("{key} was applied by this event");
            lines.fact(here, Evidence::Proved, found.applied_at.as_ref(), text);
        } else if found.conflicting.iter().any(|id| id == event_id) {
            let text =
                format!("a conflict: {key} was applied with other content; see `consign conflicts list`");
            lines.fact(here, Evidence::Missing, None, text);
        }
    }
}

/// The events that a search of all outboxes found, and what there is to say about it.
async fn searched(Tracer { places, depth, .. }: Tracer<'_>, sought: Sought<'_>) -> (Vec<String>, Report) {
    let (name, column, what) = match sought {
        Sought::Aggregate(id) => (id, "aggregate_id", "aggregate_id"),
        Sought::Key(key) => (key, "business_key", "event_id or business_key"),
    };
    let asked = places.senders.iter().map(|sender| async move {
        let answer: Answer<Searched> = match &sender.store {
            Ok(store) => ask(store.search(sought, depth, EVENTS_MAX)).await,
            Err(silence) => Err(silence.clone()),
        };
        (sender, answer)
    });
    let (mut events, mut report) = (Vec::new(), Report::default());
    for (sender, answer) in join_all(asked).await {
        let mut lines = Lines::of(name, &mut report);
        let here = (Handoff::Intent, sender.name.as_str());
        match answer {
            Err(silence) if has_no_outbox(sender, &silence) => {}
            Err(silence) => lines.unknown(here, silence.reason, &silence.text),
            Ok(found) => {
                if found.events.is_empty() {
                    let text = format!("no row has this {what}; {}", deletion(&sender.outbox));
                    lines.fact(here, Evidence::Missing, None, text);
                }
                if found.more {
                    let why = format!("the newest {EVENTS_MAX} are followed");
                    lines.gap("earlier events", Reason::NotSearched, why);
                }
                if let Some(date) = found.back_to {
                    let why = format!(
                        "no index leads to {column}, and the newest {depth} rows of each status were looked at"
                    );
                    lines.gap(format!("events due before {date}"), Reason::NotSearched, why);
                }
                events.extend(found.events);
            }
        }
    }
    (events, report)
}

/// Nothing is known under this text: where it was looked for, and what deletes such rows.
fn nobody(report: &mut Report, text: &str, met: &[(&Receiver, Answer<TracedKey>)]) {
    let mut lines = Lines::of(text, report);
    for (receiver, answer) in met {
        let here = (Handoff::Effect, receiver.name.as_str());
        match answer {
            Ok(_) => {
                let text = format!(
                    "no marker and no conflict has this key; `consign purge --markers` deletes markers after {}",
                    days(markers_kept(&receiver.config))
                );
                lines.fact(here, Evidence::Missing, None, text);
            }
            Err(silence) => lines.unknown(here, silence.reason, &silence.text),
        }
    }
}

/// What deletes the rows of an outbox.
fn deletion(outbox: &OutboxConfig) -> String {
    match (outbox.on_sent, outbox.retention) {
        (OnSent::Delete, _) => "sent rows are deleted at once (on_sent = \"delete\")".into(),
        (OnSent::Keep, Some(kept)) => format!("sent rows are deleted after {} (retention_days)", days(kept)),
        (OnSent::Keep, None) => "sent rows are deleted by `consign purge --sent` alone".into(),
    }
}

fn days(span: Duration) -> String {
    counted(span.as_secs().div_ceil(86_400), "day")
}
