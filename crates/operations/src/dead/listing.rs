//! Selects the dead letters for `consign dead`, and merges them into one list.
//!
//! They come from two *sides*: DEAD events from the outboxes, and dead deliveries from the inbox. A dead push is an
//! outbox row that belongs to a consumer, so either side alone includes it, and a list of both has it once.

use std::time::Duration;

use consign_config::Config;
use consign_config::parts::store::connect::has_shards;
use consign_config::parts::store::for_each_outbox;
use consign_config::parts::{Store, missing_schema};
use consign_store::destination::DestinationFilter;
use consign_store::record::DeadFilter;

use super::elsewhere;
use super::letter::{self, Letter, LetterId};
use crate::age;
use crate::external::{DeadQueue, dead_queues};
use crate::lookup_errors::{is_unavailable, of_half};

/// Maximum number of dead letters that a dry run counts.
pub const COUNTED_MAX: u32 = 100_000;

/// The filters that select dead letters.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Filters {
    /// Only dead letters of the outbox, or only those of consumers.
    #[arg(long, value_enum)]
    side: Option<LetterSide>,
    /// Only events of this outbox.
    #[arg(long, value_name = "NAME", conflicts_with = "consumer")]
    outbox: Option<String>,
    /// Only this event or message type.
    #[arg(long = "type", value_name = "TYPE")]
    letter_type: Option<String>,
    /// Only events for this destination, whether their row names it or a route selects it.
    #[arg(long, value_name = "NAME")]
    destination: Option<String>,
    /// Only dead letters of this consumer, including its pushes and its dead-letter queue.
    #[arg(long, value_name = "NAME")]
    consumer: Option<String>,
    /// Only dead letters whose failure reason contains this text.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Only deliveries that failed, and events that were written, longer ago than this: 90s, 15m, 2h, 30d.
    #[arg(long, value_name = "AGE", value_parser = age::parse)]
    older_than: Option<Duration>,
}

/// Returns the value of `--consumer`, so that the command can replace it with the consumer's stored name.
pub const fn filtered_consumer(filters: &mut Filters) -> Option<&mut String> {
    filters.consumer.as_mut()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum LetterSide {
    /// Events that a relay could not publish.
    Outbox,
    /// Messages that a consumer could not process.
    Inbox,
}

/// The dead letters that match the filters.
#[derive(Debug, Default)]
pub struct Listing {
    /// Oldest first.
    pub letters: Vec<Letter>,
    /// Notes about dead letters that the list cannot include.
    pub notes: Vec<String>,
    /// Whether more dead letters match than the limit allowed.
    pub more: bool,
}

/// Like [`Filters::letters`], and also returns whether every side could be read.
pub async fn list_letters(
    filters: &Filters,
    store: &Store,
    config: &Config,
    limit: u32,
) -> anyhow::Result<(Listing, bool)> {
    filters.list_sides(store, config, limit).await
}

/// Returns the dead-letter queue of the consumer that `--consumer` names.
pub fn named_dead_queue<'c>(filters: &Filters, config: &'c Config) -> Option<DeadQueue<'c>> {
    filters.queues(config).pop().filter(|_| filters.consumer.is_some())
}

impl Filters {
    /// Returns whether any filter is set.
    pub const fn any(&self) -> bool {
        self.side.is_some()
            || self.outbox.is_some()
            || self.letter_type.is_some()
            || self.destination.is_some()
            || self.consumer.is_some()
            || self.reason.is_some()
            || self.older_than.is_some()
    }

    /// Returns these filters with a minimum age of at least `age`.
    pub(super) fn with_minimum_age(&self, age: Duration) -> Self {
        Self { older_than: Some(self.older_than.map_or(age, |own| own.max(age))), ..self.clone() }
    }

    /// Narrows the filters to `reason`. Returns `None` if the existing reason filter excludes it.
    pub(super) fn with_reason(&self, reason: &str) -> Option<Self> {
        let passes = self.reason.as_ref().is_none_or(|own| reason.contains(own));
        passes.then(|| Self { reason: Some(reason.to_owned()), ..self.clone() })
    }

    /// Returns an error message if the filters contradict each other.
    pub fn usage_error(&self) -> Option<String> {
        match (&self.destination, &self.consumer, self.side) {
            (None, None, Some(LetterSide::Inbox)) if self.outbox.is_some() => {
                Some("--outbox is for events, and --side inbox has none: remove one of them".into())
            }
            (Some(_), Some(_), _) => {
                Some("--destination is for events and --consumer is for deliveries: give one of them".into())
            }
            (Some(_), None, Some(LetterSide::Inbox)) => {
                Some("--destination is for events, and --side inbox has none: remove one of them".into())
            }
            (None, Some(_), Some(LetterSide::Outbox)) => {
                Some("--consumer is for deliveries, and --side outbox has none: remove one of them".into())
            }
            _ => None,
        }
    }

    /// Lists up to `limit` matches. A side without tables yields a note, or an error if it was selected.
    pub async fn letters(&self, store: &Store, config: &Config, limit: u32) -> anyhow::Result<Listing> {
        Ok(self.list_sides(store, config, limit).await?.0)
    }

    /// Returns the list, and whether every side and outbox could be read.
    async fn list_sides(
        &self,
        store: &Store,
        config: &Config,
        limit: u32,
    ) -> anyhow::Result<(Listing, bool)> {
        let mut listing = Listing::default();
        let mut side_error = None;
        let mut has_listed_a_side = false;
        let mut outbox_errors = Vec::new();

        for side in self.sides() {
            // `of_half` turns a missing table into an empty list, unless the user selected that side or the
            // config uses it.
            let is_selected = self.only_side().is_some();
            let letters = match side {
                LetterSide::Outbox => of_half(
                    is_selected || config.produces(),
                    self.list_events(store, config, limit, &mut outbox_errors).await,
                ),
                LetterSide::Inbox => of_half(
                    is_selected || config.has_inbox(),
                    self.list_deliveries(store, config, limit, &mut outbox_errors).await,
                ),
            };
            match letters {
                Ok(letters) => {
                    has_listed_a_side = true;
                    listing.letters.extend(letters);
                }
                Err(error) => {
                    // The outboxes in other databases can be listed without that of `[store]`.
                    let outage = (has_shards(config) && is_unavailable(&error)).then(|| format!("{error:#}"));
                    let missing = missing_schema(&error).or(outage).filter(|_| self.only_side().is_none());
                    let Some(missing) = missing else { return Err(error) };
                    listing.notes.push(format!("{} is not listed: {missing}", side.words()));
                    side_error = Some(error);
                }
            }
        }

        let is_complete = side_error.is_none() && outbox_errors.is_empty();
        listing.notes.append(&mut outbox_errors);
        // Notes are enough only if one side could be listed.
        if let (Some(error), false) = (side_error, has_listed_a_side) {
            return Err(error);
        }
        if self.only_side() != Some(LetterSide::Outbox) {
            listing.notes.extend(elsewhere::notes(config, self.consumer.as_deref()));
        }

        // Both sides use the same timestamp format and the same server's clock.
        listing.letters.sort_by(|one, other| one.at().cmp(other.at()));
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        listing.more = listing.letters.len() > limit;
        listing.letters.truncate(limit);
        Ok((listing, is_complete))
    }

    /// Lists the outboxes' dead letters. With several outboxes, each unreadable one only adds to `outbox_errors`.
    async fn list_events(
        &self,
        store: &Store,
        config: &Config,
        limit: u32,
        outbox_errors: &mut Vec<String>,
    ) -> anyhow::Result<Vec<Letter>> {
        let outboxes = match &self.outbox {
            Some(name) => std::slice::from_ref(letter::outbox(config, Some(name))?),
            None => &config.outboxes,
        };
        let destination = self.destination.as_ref();
        let destination = destination.map(|name| DestinationFilter::new(name.as_str(), &config.routes));
        let filter = DeadFilter { destination, ..self.to_store_filter(limit) };

        let mut letters = Vec::new();
        let filter = &filter;
        let read = |outbox| async move { anyhow::Ok(store.outbox(outbox)?.dead(filter).await?) };
        for (outbox, events) in for_each_outbox(outboxes, read).await {
            let events = match events {
                Err(error) if outboxes.len() > 1 && config.produces() => {
                    outbox_errors.push(format!("outbox {:?} is not listed: {error:#}", outbox.name));
                    continue;
                }
                events => events?,
            };
            for event in events {
                let id = LetterId::of_event(config, outbox, &event.event_id);
                letters.push(Letter::of_event(config, id, outbox, event));
            }
        }
        Ok(letters)
    }

    /// Lists the consumers' dead letters. A dead push is an outbox row, but belongs to its consumer.
    async fn list_deliveries(
        &self,
        store: &Store,
        config: &Config,
        limit: u32,
        outbox_errors: &mut Vec<String>,
    ) -> anyhow::Result<Vec<Letter>> {
        let filter = DeadFilter {
            consumer: self.consumer.clone(),
            unresolved_only: true,
            ..self.to_store_filter(limit)
        };
        let deliveries = store.inbox(config)?.dead_deliveries(&filter).await?;
        let mut letters: Vec<Letter> = deliveries.into_iter().map(Letter::Delivery).collect();

        // Add the dead pushes, unless the outbox side lists them too. A consumer without a queue (a *direct* one)
        // has the DEAD events of its destination.
        for (_, to) in
            config.direct_consumers().filter(|(name, _)| self.only_side().is_some() && self.includes(name))
        {
            let of_destination = Self { destination: Some(to.to_string()), ..self.clone() };
            letters.extend(of_destination.list_events(store, config, limit, outbox_errors).await?);
        }

        // A consumer with a queue stores its pushes in the push outbox.
        if let Some(outbox) = config.push_outbox().filter(|_| self.only_side().is_some()) {
            for consumer in
                config.push_consumers().map(|it| it.consumer.name()).filter(|it| self.includes(it))
            {
                for event in store.outbox(outbox)?.dead_pushes(consumer, &filter).await? {
                    let id = LetterId::of_event(config, outbox, &event.event_id);
                    letters.push(Letter::of_event(config, id, outbox, event));
                }
            }
        }
        Ok(letters)
    }

    /// Returns the dead-letter queues of the selected consumers. No other filter applies to a queue.
    pub fn queues<'c>(&self, config: &'c Config) -> Vec<DeadQueue<'c>> {
        dead_queues(config).filter(|queue| self.includes(queue.consumer.consumer.name())).collect()
    }

    /// Returns whether a filter needs the content or the age of each dead letter.
    pub const fn reads_letters(&self) -> bool {
        self.letter_type.is_some() || self.reason.is_some() || self.older_than.is_some()
    }

    /// Returns whether the filters admit the dead letters of this consumer.
    fn includes(&self, consumer: &str) -> bool {
        self.only_side() != Some(LetterSide::Outbox)
            && self.consumer.as_ref().is_none_or(|wanted| wanted == consumer)
    }

    fn to_store_filter(&self, limit: u32) -> DeadFilter {
        DeadFilter {
            event_type: self.letter_type.clone(),
            reason_contains: self.reason.clone(),
            older_than: self.older_than,
            // Read one extra row to detect whether the list is truncated.
            limit: limit.saturating_add(1),
            ..DeadFilter::default()
        }
    }

    fn sides(&self) -> impl Iterator<Item = LetterSide> {
        let only = self.only_side();
        [LetterSide::Outbox, LetterSide::Inbox]
            .into_iter()
            .filter(move |side| only.is_none_or(|only| only == *side))
    }

    /// Returns the side that `--side`, `--outbox`, `--destination` or `--consumer` selects.
    fn only_side(&self) -> Option<LetterSide> {
        let by_destination =
            (self.destination.is_some() || self.outbox.is_some()).then_some(LetterSide::Outbox);
        let by_consumer = self.consumer.is_some().then_some(LetterSide::Inbox);
        self.side.or(by_destination).or(by_consumer)
    }
}

impl LetterSide {
    const fn words(self) -> &'static str {
        match self {
            Self::Outbox => "the outbox",
            Self::Inbox => "the inbox",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contradictory_filters_are_rejected() {
        let name = || Some("x".to_owned());
        let contradictory = [
            Filters { destination: name(), consumer: name(), ..Filters::default() },
            Filters { destination: name(), side: Some(LetterSide::Inbox), ..Filters::default() },
            Filters { consumer: name(), side: Some(LetterSide::Outbox), ..Filters::default() },
        ];

        assert!(contradictory.iter().all(|filters| filters.usage_error().is_some()));
        assert_eq!(
            Filters { consumer: name(), side: Some(LetterSide::Inbox), ..Filters::default() }.usage_error(),
            None
        );
    }

    #[test]
    fn a_filter_that_one_side_has_means_that_side() {
        let destination = Filters { destination: Some("main".into()), ..Filters::default() };
        let consumer = Filters { consumer: Some("sms".into()), ..Filters::default() };

        assert_eq!(destination.sides().collect::<Vec<_>>(), [LetterSide::Outbox]);
        assert_eq!(consumer.sides().collect::<Vec<_>>(), [LetterSide::Inbox]);
        assert_eq!(Filters::default().sides().count(), 2);
    }
}
