//! Pauses and resumes destinations and consumers.
//!
//! A pause is a row in the database, which running processes notice within seconds. If the outboxes are in several
//! databases, each stores its own copy of a destination's pause.

use anyhow::{Context, bail};
use consign_config::parts::Store;
use consign_config::parts::store::connect::has_shards;
use consign_config::{Config, ConsumerConfig};
use consign_core::ports::StoreError;
use consign_core::route::DestinationName;
use consign_store::driver::failure::is_missing;
pub use consign_store::pause::{Pausable, Pause};
use consign_store::record::Audit;
use futures_util::future::join_all;

pub mod places;

/// Returns the names in the config that can be paused.
pub fn names(config: &Config, kind: Pausable) -> Vec<&str> {
    if kind == Pausable::Consumer {
        return config.consumers.iter().map(|consumer| consumer.consumer.name()).collect();
    }
    config.destinations.keys().filter(|_| config.produces()).map(DestinationName::as_str).collect()
}

/// Returns the names whose pause also stops `name`: itself, and the consumers that share its queue.
pub fn together<'c>(config: &'c Config, kind: Pausable, name: &'c str) -> Vec<&'c str> {
    let consumers = || config.own_consumers().filter(|_| kind == Pausable::Consumer);
    let Some(own) = consumers().find(|it| it.consumer.name() == name) else { return vec![name] };
    consumers()
        .filter(|it| it.source == own.source && it.queue == own.queue)
        .map(|it| it.consumer.name())
        .collect()
}

/// Returns all pauses, or `None` if the table is missing. If there are several databases, the unavailable ones are
/// skipped.
pub async fn list(config: &Config, store: &Store) -> Result<Option<Vec<Pause>>, StoreError> {
    let mut all = Vec::<Pause>::new();
    let mut has_table = true;
    for &kind in Pausable::ALL {
        let places = store.pause_places(config, kind);
        let answers = join_all(places.iter().map(|(_, database)| database.pauses())).await;
        for answer in answers {
            match answer {
                Ok(mut pauses) => {
                    pauses
                        .retain(|new| new.kind == kind && !all.iter().any(|known| known.is(kind, &new.name)));
                    all.append(&mut pauses);
                }
                Err(error) if is_missing(&error) => has_table = false,
                Err(StoreError::Unavailable(_)) if has_shards(config) => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok((has_table || !all.is_empty()).then_some(all))
}

/// Pauses or resumes in every database concerned. Returns whether anything changed, and a text for the operator.
pub async fn set(
    (config, store): (&Config, &Store),
    kind: Pausable,
    name: &str,
    paused: bool,
    audit: &Audit,
) -> anyhow::Result<(bool, String)> {
    // A consumer without a queue is a route, so its destination is paused.
    let (kind, name) = match config.direct_destination(name).filter(|_| kind == Pausable::Consumer) {
        Some(destination) => (Pausable::Destination, destination.as_str()),
        None => (kind, name),
    };

    let word = kind.word();
    let known = names(config, kind);
    let pauses = list(config, store).await?.unwrap_or_default();
    let is_paused = |name: &str| pauses.iter().any(|pause| pause.is(kind, name));
    // A name that has left the config can still be resumed.
    if !known.contains(&name) && (paused || !is_paused(name)) {
        bail!("there is no {word} {name:?} to pause or resume: this config has {known:?}");
    }

    // If one of several databases fails, the others are still changed before the error is returned.
    let mut changed = false;
    let mut failure = Ok(());
    // A consumer with `push_to` stores messages much faster than its handler takes them, so the stored ones
    // must wait too: the destination that its URL creates is paused with it. A named destination is left as it
    // is, because it may have a pause of its own, which resuming the consumer must not end.
    let push_destination = config.own_endpoint(name).filter(|_| kind == Pausable::Consumer);
    for (kind, name) in
        std::iter::once((kind, name)).chain(push_destination.map(|to| (Pausable::Destination, to.as_str())))
    {
        let places = store.pause_places(config, kind);
        for &(outbox, database) in &places {
            match database.set_paused(kind, name, paused, audit).await {
                Ok(is_changed) => changed |= is_changed,
                Err(error) if places.len() == 1 => return Err(error.into()),
                Err(error) => {
                    let place = outbox.unwrap_or_default();
                    failure = Err(error).context(format!(
                        "the database of outbox {place:?} was not changed, so repeat this later"
                    ));
                }
            }
        }
    }
    failure?;
    // Another operator was faster. The note would otherwise be lost.
    if !changed
        && audit.detail.is_some()
        && let Some((_, database)) = store.pause_places(config, kind).first()
    {
        let action = if paused { "pause_unchanged" } else { "resume_unchanged" };
        database.note(audit, action, &format!("{word} {name}")).await?;
    }

    // The rest only builds the text, which says when the change takes effect and what else it affects.
    let others: Vec<&str> = together(config, kind, name).into_iter().filter(|other| *other != name).collect();
    let consumer =
        config.consumers.iter().find(|it| kind == Pausable::Consumer && it.consumer.name() == name);
    let is_external = consumer.is_some_and(ConsumerConfig::is_external);
    let text = match others.iter().find(|other| is_paused(other)) {
        _ if !changed => {
            format!("nothing changed, because it {} paused", if paused { "was already" } else { "is not" })
        }
        Some(other) if !paused => {
            format!("it still waits for the paused consumer {other}, whose queue it shares")
        }
        _ if !paused => "all processes continue within seconds".into(),
        _ if is_external => {
            "it has external = true, so it stops only if your service uses the consign library".into()
        }
        _ if others.is_empty() => "all processes stop within seconds, until `consign resume`".into(),
        _ => format!("it stops within seconds, and so does {}, which shares its queue", others.join(", ")),
    };

    let unpaused_destination =
        consumer.and_then(ConsumerConfig::push_to).filter(|_| paused && push_destination.is_none());
    let stored = unpaused_destination
        .map(|to| format!("; stored pushes continue unless you also pause the destination {to}"));
    Ok((changed, text + &stored.unwrap_or_default()))
}
