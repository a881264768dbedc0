//! Checks of the final state. They read the database and the audit queue, and never trust a process's own reports.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::{AMOUNT, Copy, World};

impl World {
    /// Asserts [`World::assert_sent`] and [`World::assert_effects_once`]. Returns the published messages by event id.
    pub async fn assert_whole(&self, orders: u32) -> BTreeMap<String, Vec<Copy>> {
        let copies = self.assert_sent(orders).await;
        self.assert_effects_once(orders).await;
        copies
    }

    /// Asserts that every row is SENT, every event was published at least once, and all duplicates are identical.
    pub async fn assert_sent(&self, orders: u32) -> BTreeMap<String, Vec<Copy>> {
        let rows = i64::from(orders);
        assert_eq!(self.count("SENT").await, rows, "number of SENT rows");
        assert_eq!(self.number("SELECT COUNT(*) FROM outbox_event").await, rows, "number of outbox rows");
        let rows = self.payloads().await;
        let copies = by_event(self.audit().await);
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
        self.count("SENT").await == i64::from(rows)
    }

    /// Returns whether there are enough deduplication records for both consumers to have applied every order.
    pub async fn is_consumed(&self, orders: u32) -> bool {
        self.number("SELECT COUNT(*) FROM consumed_operation").await >= 2 * i64::from(orders)
    }

    /// Waits until all orders are sent and consumed.
    pub async fn eventually_finished(&self, deadline: Duration, orders: u32) {
        self.eventually(deadline, "everything is sent and consumed", async || {
            self.is_sent(orders).await && self.is_consumed(orders).await
        })
        .await;
    }
}

/// Groups messages by event id, keeping their order of arrival.
pub fn by_event(copies: Vec<Copy>) -> BTreeMap<String, Vec<Copy>> {
    let mut events: BTreeMap<String, Vec<Copy>> = BTreeMap::new();
    for copy in copies {
        events.entry(copy.event_id.clone()).or_default().push(copy);
    }
    events
}

/// Returns the number of duplicate messages.
pub fn repeats(copies: &BTreeMap<String, Vec<Copy>>) -> usize {
    copies.values().map(|copies| copies.len() - 1).sum()
}
