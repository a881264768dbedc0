//! Tracing an event by id, aggregate or key, and finding its message in a consumer's database.

use std::time::Duration;

use consign_core::event::EventId;
use consign_core::operation::{Comparison, Operation};
use consign_core::ports::{DeadDelivery, InboxStore, ParkDelivery, Parking};
use consign_store::criteria::{Count, Criteria};
use consign_store::trace::{Sought, TracedDelivery, TracedKey};

use super::{message, parked};
use crate::site::{Place, Site};

on_every_database!(
    a_row_is_reported_as_a_relay_reads_it_with_or_without_optional_columns,
    a_search_without_an_index_reports_how_far_back_it_went,
    a_message_is_found_by_its_key_and_its_content,
    missing_tables_are_treated_as_empty,
);

async fn a_row_is_reported_as_a_relay_reads_it_with_or_without_optional_columns(place: Place) {
    for site in [Site::contract(place).await, Site::migrated(place).await] {
        site.insert("e-1").await;
        site.update("attempts = 2 WHERE event_id = 'e-1'").await;
        let outbox = site.outbox().await;

        let traced = outbox.trace(&EventId::stored("e-1")).await.unwrap().expect("the row exists");
        let absent = outbox.trace(&EventId::stored("E-1")).await.unwrap();

        let event = traced.event.expect("a relay can read it");
        let payload: String = String::from_utf8(event.payload.unwrap().to_vec()).unwrap();
        assert_eq!(payload.replace(' ', ""), "{\"orderId\":42}");
        assert_eq!((event.id.as_str(), event.aggregate.id.as_deref()), ("e-1", Some("42")));
        assert_eq!((traced.status.as_str(), traced.attempts, traced.sent_at), ("NEW", 2, None));
        assert!(traced.age >= Duration::from_secs(1) && traced.created_at.is_some(), "{:?}", traced.age);
        assert!(absent.is_none(), "a different id must not match");
    }
}

async fn a_search_without_an_index_reports_how_far_back_it_went(place: Place) {
    const DEPTH: u32 = 20_000;
    let site = Site::migrated(place).await;
    // 30,000 sent events, a microsecond apart.
    let due = "CONCAT('2026-01-01 00:00:00.', 100000 + n)";
    let due = if place == Place::Postgres { &format!("CAST({due} AS TIMESTAMPTZ)") } else { due };
    site.run(&format!(
        "INSERT INTO outbox_event (event_id, event_type, status, aggregate_id, business_key, available_at, created_at)
         WITH RECURSIVE ten (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM ten WHERE n < 9),
         numbers AS (SELECT a.n + 10 * b.n + 100 * c.n + 1000 * d.n + 10000 * e.n AS n
                     FROM ten a, ten b, ten c, ten d, ten e WHERE e.n < 3)
         SELECT n, 'T', 'SENT', n % 14990, n % 14990, {due},
             '2026-01-01 00:00:00.000000'
         FROM numbers",
    ))
    .await;
    let outbox = site.outbox().await;
    let sought = [Sought::Aggregate("7"), Sought::Key("7")];

    for sought in sought {
        let found = outbox.search(sought, Some(DEPTH), 20).await.unwrap();
        assert_eq!(
            found.events,
            ["29987", "14997"],
            "{sought:?}: the third match is older than the searched range"
        );
        let oldest = 100_000 + 30_000 - DEPTH;
        assert_eq!(found.back_to, Some(format!("2026-01-01 00:00:00.{oldest}")), "{sought:?}");

        let all = outbox.search(sought, None, 20).await.unwrap();
        assert_eq!((all.events.join(" "), all.more, all.back_to), ("29987 14997 7".into(), false, None));
        let newest = outbox.search(sought, None, 1).await.unwrap();
        assert_eq!((newest.events, newest.more), (vec!["29987".to_owned()], true));
    }
    let newest = outbox.search(sought[0], Some(DEPTH), 1).await.unwrap();
    assert_eq!((newest.events, newest.more), (vec!["29987".to_owned()], true));
    let mut criteria = Criteria::new("SENT");
    criteria.key = Some("14989".into());
    criteria.to = Some("2026-01-01 00:00:00.129998".into());
    assert_eq!(outbox.count(&criteria, true).await, Ok(Count { matched: 1, is_capped: true }));
    // Each page examines 5,000 rows. In ascending order, the first match is the last of them.
    for (newest_first, from, wanted) in [(true, 110_000, "29979;;;14989"), (false, 109_990, "14989;;;29979;")]
    {
        criteria.from = Some(format!("2026-01-01 00:00:00.{from}"));
        let mut page = outbox.find(&criteria, newest_first, None, 5).await.unwrap();
        let mut pages = Vec::new();
        loop {
            pages.push(page.items.iter().map(|found| &*found.event.event_id).collect::<String>());
            let Some(next) = page.next.filter(|_| page.is_cut) else { break };
            page = outbox.find(&criteria, newest_first, Some(&next), 5).await.unwrap();
        }
        assert_eq!(pages.join(";"), wanted);
    }
    site.run("CREATE INDEX by_aggregate ON outbox_event (aggregate_id)").await;
    site.run("CREATE INDEX by_key ON outbox_event (business_key)").await;
    for sought in sought {
        let found = outbox.search(sought, Some(DEPTH), 20).await.unwrap();
        assert_eq!((found.events.len(), found.more, found.back_to), (3, false, None), "{sought:?}");
    }
    assert_eq!(outbox.search(Sought::Key("no\0ne"), Some(DEPTH), 20).await.unwrap().events, [""; 0]);
}

async fn a_message_is_found_by_its_key_and_its_content(place: Place) {
    const CONSUMER: &str = "points-award";
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let operation = |print: &str| Operation {
        consumer: CONSUMER.into(),
        key: "order:1".into(),
        comparison: Comparison::Fingerprint(print.repeat(64)),
        ..Operation::default()
    };
    let first = operation("a");
    let other = operation("b");
    let body = b"{}".to_vec();
    let [applied, conflicting, parked, dead] =
        ["e-1", "e-2", "e-3", "e-4"].map(|id| message(id, body.clone()));
    site.run(&format!(
        "INSERT INTO consumed_operation (consumer_name, business_key, event_id, fingerprint, applied_at)
         VALUES ('{CONSUMER}', 'order:1', 'e-1', '{}', '2026-01-01 00:00:00.000000')",
        "a".repeat(64)
    ))
    .await;
    let marker = inbox.marker(&first).await.unwrap().expect("the row exists");
    inbox.record_conflict(&other, &conflicting, &marker).await.unwrap();
    let waiting =
        ParkDelivery { business_key: None, delay: Duration::from_mins(1), ..parked::parked(&parked) };
    inbox.park(&waiting).await.unwrap();
    let given_up = DeadDelivery {
        consumer: CONSUMER,
        business_key: None,
        message: &dead,
        reason: "too late",
        aggregate: None,
    };
    inbox.record_dead(&given_up).await.unwrap();

    let found = inbox.trace(CONSUMER, &applied, Some(&first)).await.unwrap();
    assert_eq!(found.marker, Some(marker));
    assert_eq!((found.dated, found.applied_at.as_deref()), (true, Some("2026-01-01 00:00:00.000000")));
    assert!(found.conflict.is_none() && found.parked.is_none() && found.dead.is_none(), "{found:?}");
    let found = inbox.trace(CONSUMER, &conflicting, Some(&other)).await.unwrap();
    assert_eq!(found.conflict.expect("the record is stored").id, 1);
    let found = inbox.trace(CONSUMER, &parked, None).await.unwrap();
    let waits = found.parked.expect("the message is parked");
    assert_eq!((waits.detail.as_str(), waits.attempts), ("no such account", 3));
    let found = inbox.trace(CONSUMER, &dead, None).await.unwrap();
    assert_eq!(found.dead.expect("the message was dead-lettered").reason.as_deref(), Some("too late"));
    let found =
        inbox.trace("sms", &dead, Some(&Operation { consumer: "sms".into(), ..first })).await.unwrap();
    assert!(
        found.marker.is_none() && found.dead.is_none(),
        "another consumer must have no records of the message: {found:?}"
    );

    let key = inbox.trace_key(CONSUMER, "order:1").await.unwrap();
    assert_eq!((key.applied, key.event_id.as_deref()), (true, Some("e-1")));
    assert_eq!(key.conflicting, ["e-2"]);
    assert_eq!(inbox.trace_key(CONSUMER, "order:2").await.unwrap(), TracedKey::default());
}

/// Only the outbox and marker tables exist.
async fn missing_tables_are_treated_as_empty(place: Place) {
    let site = Site::contract(place).await;
    let operation = Operation { consumer: "sms".into(), key: "order:1".into(), ..Operation::default() };
    site.run("INSERT INTO consumed_operation (consumer_name, business_key) VALUES ('sms', 'order:1')").await;
    let inbox = site.inbox().await;

    let TracedDelivery { marker, applied_at, dated, conflict, dead, parked, progress } =
        inbox.trace("sms", &message("e-1", Vec::new()), Some(&operation)).await.unwrap();
    let attempts = site.outbox().await.attempts(&EventId::stored("e-1"), 10).await.unwrap();

    assert!(marker.is_some() && applied_at.is_none() && !dated);
    assert!(conflict.is_none() && dead.is_none() && parked.is_none() && progress.is_none());
    assert_eq!(attempts, None);
}
