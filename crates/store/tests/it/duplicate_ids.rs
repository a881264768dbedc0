//! An outbox without a unique key on its id.

use std::time::Duration;

use consign_conformance::store::request::request;
use consign_conformance::store::settlement::sent;
use consign_core::ports::OutboxStore;
use consign_core::settle::{SettleBatch, Settled};
use consign_store::mapping::OutboxMapping;
use consign_store::{ExclusiveOutbox, OrderedOutbox, Outbox, PayloadColumn, Schema};

use crate::ordered::BLOCK;
use crate::postgres::server::CREATE_NOCASE;
use crate::site::{Place, Site};

on_every_database!(
    rows_that_share_an_id_wait_and_all_others_are_sent,
    any_number_of_duplicate_ids_delays_no_other_event,
    later_events_of_the_aggregate_wait_behind_a_duplicate_id,
);

enum Relay {
    Competing(Outbox),
    Ordered(OrderedOutbox),
    Exclusive(ExclusiveOutbox),
}

impl Relay {
    async fn each(site: &Site) -> Vec<Self> {
        let mut relays =
            vec![Self::Competing(site.outbox().await), Self::Ordered(site.outbox().await.ordered(BLOCK))];
        if !matches!(site, Site::File(_)) {
            let leader = site.outbox().await.exclusive("ada".into(), Duration::from_hours(1), 500);
            relays.push(Self::Exclusive(leader));
        }
        relays
    }

    /// Claims and settles until nothing moves; returns the payloads that were sent.
    async fn drain(&self, limit: u32) -> String {
        let mut payloads = Vec::new();
        loop {
            let claimed = match self {
                Self::Competing(outbox) => outbox.claim(request(limit)).await,
                Self::Ordered(outbox) => outbox.claim(request(limit)).await,
                Self::Exclusive(outbox) => outbox.claim(request(limit)).await,
            };
            let claimed = claimed.unwrap();
            if claimed.claims.is_empty() && claimed.deferred == 0 {
                payloads.sort();
                return payloads.join(" ");
            }
            let payload = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            payloads
                .extend(claimed.claims.iter().map(|claim| payload(claim.event().payload.as_ref().unwrap())));
            // Mark the batch as a retry, so that the settle inspects each row.
            let batch =
                SettleBatch { settlements: claimed.claims.into_iter().map(sent).collect(), repeat: true };
            let settled = match self {
                Self::Competing(outbox) => outbox.settle(&batch).await,
                Self::Ordered(outbox) => outbox.settle(&batch).await,
                Self::Exclusive(outbox) => outbox.settle(&batch).await,
            };
            assert!(settled.unwrap().iter().all(|settled| *settled == Settled::Applied));
        }
    }
}

/// Creates a table whose ids are case-insensitive and whose key has a second column.
async fn site(place: Place) -> Site {
    let site = Site::empty(place).await;
    if place == Place::Postgres {
        site.run(CREATE_NOCASE).await;
    }
    let collation = if let Place::Server(_) = place { "latin1_swedish_ci" } else { "NOCASE" };
    site.run(&format!(
        "CREATE TABLE outbox_event (event_id VARCHAR(64) COLLATE {collation} NOT NULL, aggregate_id VARCHAR(64),
         event_type VARCHAR(64), payload VARCHAR(64) NOT NULL, PRIMARY KEY (event_id, payload))"
    ))
    .await;
    let schema =
        Schema::new(site.database().await).with_outbox(OutboxMapping::default(), PayloadColumn::Json);
    schema.with_order().apply().await.unwrap();
    site
}

/// Replaces all rows. Each is `id payload aggregate status`, in the order in which they were created and became due.
async fn fill(site: &Site, rows: &[impl AsRef<str>]) {
    let values = rows.iter().enumerate().map(|(place, row)| {
        let date = format!("'2026-01-01 00:00:00.{place:06}'");
        format!("('{}', 'T', {date}, {date})", row.as_ref().replace(' ', "', '"))
    });
    site.run(&format!(
        "DELETE FROM outbox_event;
         INSERT INTO outbox_event (event_id, payload, aggregate_id, status, event_type, created_at, available_at) VALUES {}",
        values.collect::<Vec<_>>().join(", ")
    ))
    .await;
}

async fn rows_that_share_an_id_wait_and_all_others_are_sent(place: Place) {
    let site = site(place).await;
    let rows = [
        "e-1 internal 1 NEW",
        "e-1 partners 1 NEW",
        "e-2 lower 2 NEW",
        "E-2 upper 3 NEW",
        "e-3 again 4 NEW",
        "e-3 before 5 SENT",
        "e-4 later 4 NEW",
        "e-5 other 5 NEW",
    ];
    for limit in [1, 100] {
        for relay in Relay::each(&site).await {
            fill(&site, &rows).await;

            assert_eq!(relay.drain(limit).await, "again later other");

            let waiting = "SELECT payload FROM outbox_event WHERE status = 'NEW' AND attempts = 0
                           AND last_error LIKE '%no unique key%' ORDER BY payload";
            assert_eq!(site.lines(waiting).await, ["internal", "lower", "partners", "upper"]);
            if let Relay::Exclusive(owner) = relay {
                owner.release().await.unwrap();
            }
        }
    }
    let outbox = site.outbox().await;
    let [untaken] = &outbox.status().await.unwrap().untaken[..] else { panic!("expected one reason") };
    assert_eq!((untaken.rows, untaken.finding.code), (4, "outbox-key-repeated"));
    assert!(untaken.finding.text.ends_with(r#"duplicate ids: "E-2", "e-1", "e-2""#), "{untaken:?}");
    let about_the_key = async || {
        let mut faults = outbox.faults().await.unwrap();
        faults.retain(|fault| fault.text.contains("has no unique key"));
        faults
    };
    let [key, waiting] = &about_the_key().await[..] else { panic!("expected two findings") };
    assert_eq!((key.code, waiting), ("outbox-key", &untaken.finding));
    assert!(key.text.contains("\"e-3\""), "the finding must include sent rows: {key:?}");

    site.update("event_id = payload, available_at = created_at").await;
    let [key] = &about_the_key().await[..] else { panic!("expected only the finding about the missing key") };
    site.run(key.fix.rsplit(": ").next().unwrap()).await;
    assert_eq!(about_the_key().await, []);
    assert_eq!(Relay::Competing(outbox).drain(100).await, "internal lower partners upper");
}

async fn any_number_of_duplicate_ids_delays_no_other_event(place: Place) {
    let site = site(place).await;
    let copies = (0..2200).map(|number| format!("e-{} {number} {number} NEW", number % 1100));
    let rows: Vec<String> = copies.chain(["last last last NEW".into()]).collect();
    for relay in Relay::each(&site).await {
        fill(&site, &rows).await;

        assert_eq!(relay.drain(500).await, "last");
    }
}

async fn later_events_of_the_aggregate_wait_behind_a_duplicate_id(place: Place) {
    let site = site(place).await;
    let rows = ["x twin b NEW", "a-1 first a NEW", "x second a NEW", "a-3 third a NEW", "b-2 behind b NEW"];
    fill(&site, &rows).await;

    assert_eq!(Relay::Ordered(site.outbox().await.ordered(BLOCK)).drain(100).await, "first");
}
