//! Checks of the final state. They read the database and the audit queue, and never trust a process's own reports.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::time::Duration;

use consign_amqp::{ConsumeOptions, Properties, Publication, Verdict};
use serde_json::Value;
use tokio::time::Instant;

use super::events::AMOUNT;
use super::rabbitmq::{RabbitMqClient, TIMEOUT, connect};
use super::{Deployment, random_name};

/// A message that the audit queue received.
#[derive(Clone, Debug, PartialEq)]
pub struct AuditedMessage {
    /// The message id, which is the event id.
    pub event_id: String,
    pub payload: String,
    pub properties: Properties,
}

impl AuditedMessage {
    /// Returns whether both messages are equal, ignoring the `consign-repeat` header.
    pub fn is_like(&self, other: &Self) -> bool {
        let unmarked = |copy: &Self| {
            let mut copy = copy.clone();
            copy.properties.headers.remove("consign-repeat");
            copy
        };
        unmarked(self) == unmarked(other)
    }

    /// Returns whether the `consign-repeat` header flags the message as a possible duplicate.
    pub fn is_marked_as_repeat(&self) -> bool {
        self.properties.headers.get("consign-repeat").and_then(|value| value.as_text()) == Some("1")
    }
}

impl Deployment {
    /// Returns every message that has reached the audit queue, oldest first, including those from earlier calls.
    ///
    /// It reads up to a sentinel message, so the result includes everything that the broker accepted before the call.
    pub async fn read_audit_queue(&self) -> Vec<AuditedMessage> {
        let mut audited = self.audited.lock().await;
        let work = self.drain_audit(&mut audited);
        tokio::time::timeout(3 * TIMEOUT, work).await.expect("timed out reading the audit queue");
        audited.clone()
    }

    async fn drain_audit(&self, audited: &mut Vec<AuditedMessage>) {
        const PREFETCH: NonZeroU16 = NonZeroU16::new(2000).unwrap();
        let queue = format!("{}-audit", self.name);
        let connection = connect(self.broker).await;
        let sentinel = format!("audit-end-{}", random_name());
        let publisher = connection.open_publisher().await.unwrap();
        let properties = Properties {
            message_id: Some(sentinel.clone()),
            delivery_mode: Some(2),
            ..Properties::default()
        };
        let publication = Publication {
            exchange: String::new(),
            routing_key: queue.clone(),
            properties,
            body: String::new().into(),
        };
        let verdict = publisher.publish(publication, Instant::now() + TIMEOUT).await;
        assert!(
            matches!(verdict, Verdict::Acked { .. }),
            "the broker did not confirm the sentinel message: {verdict:?}"
        );
        let mut consumer = connection.open_consumer(&queue, ConsumeOptions::new(PREFETCH)).await.unwrap();
        loop {
            let delivery = consumer.next().await.expect("the audit queue ended before the sentinel message");
            let properties = delivery.properties.expect("cannot decode the message properties");
            let event_id = properties.message_id.clone().unwrap_or_default();
            delivery.handle.ack().unwrap();
            if event_id == sentinel {
                break;
            }
            let payload = String::from_utf8_lossy(&delivery.body).into_owned();
            audited.push(AuditedMessage { event_id, payload, properties });
        }
        connection.close(TIMEOUT).await;
    }

    /// Empties the audit queue and returns the message ids, sorted.
    pub async fn take_published_ids(&self) -> Vec<String> {
        let taken = RabbitMqClient::open(self.broker).await.take_all(&self.queue_name("audit")).await;
        let mut ids: Vec<String> = taken.into_iter().map(|taken| taken.id).collect();
        ids.sort();
        ids
    }

    /// Asserts [`Deployment::assert_sent`] and [`Deployment::assert_effects_once`]. Returns the published messages by
    /// event id.
    pub async fn assert_sent_and_applied_once(&self, orders: u32) -> BTreeMap<String, Vec<AuditedMessage>> {
        let copies = self.assert_sent(orders).await;
        self.assert_effects_once(orders).await;
        copies
    }

    /// Asserts that every row is SENT, every event was published at least once, and all duplicates are identical.
    pub async fn assert_sent(&self, orders: u32) -> BTreeMap<String, Vec<AuditedMessage>> {
        let rows = i64::from(orders);
        assert_eq!(self.count_status("SENT").await, rows, "number of SENT rows");
        assert_eq!(self.number("SELECT COUNT(*) FROM outbox_event").await, rows, "number of outbox rows");
        let rows = self.payloads().await;
        let copies = group_by_event(self.read_audit_queue().await);
        let lost: Vec<&String> = rows.keys().filter(|id| !copies.contains_key(*id)).collect();
        let unexpected: Vec<&String> = copies.keys().filter(|id| !rows.contains_key(*id)).collect();
        assert!(lost.is_empty(), "{} events never reached the audit queue: {lost:?}", lost.len());
        assert!(unexpected.is_empty(), "{} messages belong to no event: {unexpected:?}", unexpected.len());
        for (id, copies) in &copies {
            let row: Value = serde_json::from_str(&rows[id]).unwrap();
            let published: Value = serde_json::from_str(&copies[0].payload).unwrap();
            assert_eq!(published, row, "the published payload of {id} differs from the outbox row");
            assert!(
                copies.iter().all(|copy| copy.is_like(&copies[0])),
                "the duplicates of {id} differ: {copies:#?}"
            );
        }
        copies
    }

    /// Asserts that each order from 1 to `orders` awarded points and produced a text message exactly once.
    pub async fn assert_effects_once(&self, orders: u32) {
        for user in 7..10 {
            let count = (1..=orders).filter(|order| 7 + order % 3 == user).count();
            let points = format!("SELECT points FROM points_account WHERE user_id = {user}");
            assert_eq!(
                self.number(&points).await,
                AMOUNT * i64::try_from(count).unwrap(),
                "points of user {user}"
            );
        }
        for consumer in ["points-award", "sms"] {
            let markers =
                format!("SELECT COUNT(*) FROM consumed_operation WHERE consumer_name = '{consumer}'");
            assert_eq!(self.number(&markers).await, i64::from(orders), "deduplication records of {consumer}");
        }
        assert_eq!(self.number("SELECT COUNT(*) FROM sms_message").await, i64::from(orders), "text messages");
        let notified = "SELECT COUNT(DISTINCT order_id) FROM sms_message";
        assert_eq!(self.number(notified).await, i64::from(orders), "orders with a text message");
    }

    pub async fn is_sent(&self, rows: u32) -> bool {
        self.count_status("SENT").await == i64::from(rows)
    }

    /// Returns whether there are enough deduplication records for both consumers to have applied every order.
    pub async fn is_consumed(&self, orders: u32) -> bool {
        self.number("SELECT COUNT(*) FROM consumed_operation").await >= 2 * i64::from(orders)
    }

    /// Waits until all orders are sent and consumed.
    pub async fn until_sent_and_consumed(&self, deadline: Duration, orders: u32) {
        self.eventually(deadline, "everything is sent and consumed", async || {
            self.is_sent(orders).await && self.is_consumed(orders).await
        })
        .await;
    }
}

/// Groups messages by event id, keeping their order of arrival.
pub fn group_by_event(copies: Vec<AuditedMessage>) -> BTreeMap<String, Vec<AuditedMessage>> {
    let mut events: BTreeMap<String, Vec<AuditedMessage>> = BTreeMap::new();
    for copy in copies {
        events.entry(copy.event_id.clone()).or_default().push(copy);
    }
    events
}

/// Returns the number of duplicate messages.
pub fn count_duplicates(copies: &BTreeMap<String, Vec<AuditedMessage>>) -> usize {
    copies.values().map(|copies| copies.len() - 1).sum()
}
