//! Runs real attempts against a real store and a scripted provider.

use std::time::Duration;

use consign_core::effect::{
    Answer, Attempt, Conversation, LearntBy, Reply, SecondCopy, Terms, Verdict, key_of,
};
use consign_core::event::EventId;
use consign_core::lease::{ClaimRequest, Pending, PublishLimits};
use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::ports::OutboxStore;
use consign_core::route::{DestinationName, Route};
use consign_core::settle::{SettleBatch, Settled};
use consign_core::time::Monotonic;
use consign_store::ids::IdSettings;
use consign_store::mapping::{Identifier, OutboxMapping};
use consign_store::retention::{Keeping, OnSent};
use consign_store::{Outbox, PayloadColumn, Schema};
use consign_testkit::random::random_bytes;
use consign_testkit::waiting::wait_for;

use super::HOUR;
use crate::site::Site;

pub const RECOGNISED: SecondCopy = SecondCopy::Recognised(Duration::from_hours(24));
pub const NO_ANSWER: Reply = Reply::Open(Outcome::Unknown(UnknownReason::ConfirmTimedOut));

pub fn confirmation(reference: &str) -> Answer {
    Answer {
        status: Some(200),
        reference: Some(reference.into()),
        ..Answer::bare(Verdict::Confirmed, LearntBy::Answer)
    }
}

pub fn done(reference: &str) -> Reply {
    Reply::Decided(confirmation(reference))
}

pub async fn open(site: &Site, table: &str, on_sent: OnSent) -> Outbox {
    let ids = IdSettings { prefix: (table == "numbered").then(|| "n-".into()), ..IdSettings::default() };
    let mapping = OutboxMapping::new(Identifier::table(table).unwrap()).with_ids(ids);
    let keeping = Keeping { on_sent, ..Keeping::default() };
    Outbox::with_keeping(site.database().await, mapping, "relay-test", keeping)
}

/// Creates an outbox table, and no effect tables.
pub async fn create(site: &Site, table: &str, on_sent: OnSent) -> Outbox {
    let outbox = open(site, table, on_sent).await;
    let schema =
        Schema::new(site.database().await).with_outbox(outbox.mapping().clone(), PayloadColumn::LongBlob);
    schema.apply().await.unwrap();
    outbox
}

pub async fn migrate(site: &Site) -> Vec<String> {
    Schema::new(site.database().await).with_effects().apply().await.unwrap()
}

/// Makes `id` the only event of the outbox.
pub async fn write(site: &Site, outbox: &Outbox, id: &str, payload: &str) {
    let table = outbox.mapping().table();
    let due = site.ago(Duration::from_mins(1));
    site.run(&format!(
        "DELETE FROM {table}; INSERT INTO {table} (event_id, aggregate_id, event_type, payload, status, attempts, \
         available_at, created_at) VALUES ('{id}', 42, 'Refund', '{payload}', 'NEW', 0, {due}, {due})"
    ))
    .await;
}

#[derive(Debug)]
pub struct Called {
    /// The idempotency key of the request, if one was sent.
    pub key: Option<String>,
    pub outcome: Outcome,
}

impl Called {
    /// Returns true if the attempt sent nothing and dead-lettered the event with `text` in the reason.
    pub fn is_dead(&self, text: &str) -> bool {
        self.key.is_none()
            && matches!(&self.outcome, Outcome::Doubtful { reason, again: None } if reason.contains(text))
    }

    /// Returns true if the attempt sent a request whose key is not the one derived from `id`.
    pub fn has_new_key(&self, id: &str) -> bool {
        self.key.as_ref().is_some_and(|key| *key != key_of(&EventId::stored(id)))
    }

    /// Returns true if the attempt sent nothing and reused a recorded confirmation.
    pub fn is_replayed(&self) -> bool {
        self.key.is_none() && matches!(self.outcome, Outcome::Confirmed(_))
    }
}

/// Claims the due event, runs one attempt, and settles a confirmation.
pub async fn call(outbox: &Outbox, duplicates: SecondCopy, reply: Reply) -> Called {
    let (attempt, pending) = claim(outbox, duplicates).await;
    let mut provider = Scripted { reply, key: None };
    let outcome = attempt.run(&mut provider, &outbox.doubts()).await;
    settle(outbox, pending, &outcome).await;
    Called { key: provider.key, outcome }
}

/// Claims the due event.
pub async fn claim(outbox: &Outbox, duplicates: SecondCopy) -> (Attempt, Pending) {
    let now = Monotonic::new(HOUR);
    let destination = DestinationName::new("pay");
    let bits = random_bytes();
    // A backdated row can lie before the bookmark. Only a full scan finds it, and those are rate-limited.
    let claim = wait_for("the due event", async || {
        outbox.claim(ClaimRequest::new(1, 1 << 20, HOUR, bits, now)).await.unwrap().claims.pop()
    })
    .await;
    let route = Route { destination: destination.clone(), key: String::new() };
    let (publish, pending) =
        claim.start(now, PublishLimits { deadline: HOUR, margin: Duration::ZERO }, route).unwrap();
    let terms = Terms { duplicates, settled: None };
    let attempt = Attempt { event: publish.event, destination, terms, token: u128::from_be_bytes(bits) };
    (attempt, pending)
}

/// Settles the event if the outcome is a confirmation.
pub async fn settle(outbox: &Outbox, pending: Pending, outcome: &Outcome) {
    if let Outcome::Confirmed(proof) = outcome {
        let batch = SettleBatch { settlements: vec![pending.confirmed(proof.clone())], repeat: false };
        assert_eq!(outbox.settle(&batch).await, Ok(vec![Settled::Applied]));
    }
}

pub struct Scripted {
    pub reply: Reply,
    pub key: Option<String>,
}

impl Conversation for Scripted {
    fn left(&self) -> Duration {
        HOUR
    }

    async fn connect(&mut self) -> Result<(), Outcome> {
        Ok(())
    }

    async fn send(&mut self, key: &str) -> Reply {
        self.key = Some(key.into());
        self.reply.clone()
    }

    async fn look_up(&mut self, _: &str) -> Result<Option<Answer>, Outcome> {
        Ok(None)
    }
}
