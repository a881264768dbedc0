//! The round trips of frequent work, which add up on a distant server.

use std::time::Duration;

use consign_conformance::store::request::{claim, settle};
use consign_conformance::store::settlement::sent;
use consign_conformance::waiting::eventually;
use consign_core::ports::{DeadDelivery, InboxStore};
use consign_core::settle::Settled;
use consign_store::mapping::OutboxMapping;
use consign_store::record::DeadFilter;
use consign_store::{Database, PayloadColumn, Schema, postgres};
use consign_testkit::postgres::TestDatabase;
use consign_testkit::servers::proxied;
use consign_testkit::waiting::PATIENCE;

use crate::operators::ada;
use crate::operators::parked::message;
use crate::site::{Place, Site, inbox_on, outbox_on};

on!(mysql, postgres:
    reading_the_layout_of_an_outbox_takes_few_round_trips,
    postponing_events_with_different_delays_takes_few_round_trips,
    settling_the_events_of_many_small_claims_takes_few_round_trips,
    requeueing_and_discarding_deliveries_takes_few_round_trips,
);
on!(postgres: a_claim_takes_four_round_trips);

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_idle_poll_takes_one_round_trip_and_finds_events_in_the_configured_schema() {
    let scratch = TestDatabase::new().await;
    let (proxy, url) = proxied(&scratch.url()).await;
    let mut options = crate::postgres::server::options(url);
    options.schema = Some("Shop, public".into());
    options.time_zone = Some("+08:00".into());
    let database = postgres::Database::open(&options).unwrap();
    database.create().await.unwrap();
    let schema = Schema::new(Database::from(database.clone()));
    schema.with_outbox(OutboxMapping::default(), PayloadColumn::Json).apply().await.unwrap();
    let outbox = outbox_on(database);

    // A slow poll makes the next ones wait, and the pool sometimes adds a ping.
    let polls_once = || async {
        let before = proxy.round_trips();
        claim(&outbox, 1).await.claims.is_empty() && proxy.round_trips() - before == 1
    };
    eventually(PATIENCE, polls_once).await;

    scratch
        .run(r#"INSERT INTO "Shop".outbox_event (event_id, event_type, payload) VALUES ('e', 'T', '{}')"#)
        .await;
    assert_eq!(claim(&outbox, 1).await.claims.len(), 1);
}

async fn reading_the_layout_of_an_outbox_takes_few_round_trips(place: Place) {
    let site = Site::migrated(place).await;
    let mut counts = Vec::new();
    // Depending on the timing, the pool adds up to three pings, so only the lowest count is the layout's own.
    for _ in 0..3 {
        let (proxy, open) = site.behind_proxy().await;
        let database = open(1);
        database.run("SELECT 1").await.unwrap();
        let before = proxy.round_trips();

        outbox_on(database).shape().await.unwrap();

        counts.push(proxy.round_trips() - before);
    }
    // A new connection prepares each query first.
    assert!((1..=20).contains(counts.iter().min().unwrap()), "{counts:?}");
}

async fn postponing_events_with_different_delays_takes_few_round_trips(place: Place) {
    let site = Site::migrated(place).await;
    for id in 0..200 {
        site.insert(&format!("e{id}")).await;
    }
    let (proxy, open) = site.behind_proxy().await;
    let outbox = outbox_on(open(1));
    let claims = claim(&outbox, 200).await.claims;
    let releases =
        claims.into_iter().zip(1..).map(|(claim, n)| claim.release(Duration::from_mins(n), "slow"));
    let before = proxy.round_trips();

    assert_eq!(settle(&outbox, releases.collect()).await, [Settled::Applied; 200]);

    let count = proxy.round_trips() - before;
    assert!((1..=20).contains(&count), "{count}");
}

async fn settling_the_events_of_many_small_claims_takes_few_round_trips(place: Place) {
    let site = Site::migrated(place).await;
    let (proxy, open) = site.behind_proxy().await;
    let outbox = outbox_on(open(1));
    let mut claims = Vec::new();
    for id in 0..40 {
        site.insert(&format!("e{id}")).await;
        claims.extend(claim(&outbox, 1).await.claims);
    }
    let before = proxy.round_trips();

    assert_eq!(settle(&outbox, claims.into_iter().map(sent).collect()).await, [Settled::Applied; 40]);

    let count = proxy.round_trips() - before;
    assert!((1..=20).contains(&count), "{count}");
    assert_eq!(site.number("SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'").await, 40);
}

async fn requeueing_and_discarding_deliveries_takes_few_round_trips(place: Place) {
    let site = Site::migrated(place).await;
    let (proxy, open) = site.behind_proxy().await;
    let inbox = inbox_on(open(1));
    for id in 0..200 {
        let message = message(&format!("e{id}"));
        let dead = DeadDelivery {
            consumer: "c",
            business_key: None,
            message: &message,
            reason: "failed",
            aggregate: None,
        };
        inbox.record_dead(&dead).await.unwrap();
    }
    let letters = inbox.dead_deliveries(&DeadFilter { limit: 200, ..DeadFilter::default() }).await.unwrap();
    let ids: Vec<i64> = letters.iter().map(|letter| letter.id).collect();
    let (first, second) = ids.split_at(100);
    let before = proxy.round_trips();

    assert_eq!(inbox.requeue_dead_deliveries(first, &ada()).await.unwrap(), first);
    assert_eq!(inbox.discard_dead_deliveries(second, &ada()).await.unwrap(), second);

    // A new connection prepares each statement first.
    let count = proxy.round_trips() - before;
    assert!((1..=70).contains(&count), "{count}");
}

async fn a_claim_takes_four_round_trips(place: Place) {
    let site = Site::migrated(place).await;
    let (proxy, open) = site.behind_proxy().await;
    let outbox = outbox_on(open(1));

    // The first claims prepare their statements, and some later ones read their rows back.
    let claims_quickly = || async {
        site.run("INSERT INTO outbox_event (event_id, event_type) VALUES (gen_random_uuid(), 'T')").await;
        let before = proxy.round_trips();
        claim(&outbox, 9).await.claims.len() == 1 && proxy.round_trips() - before == 4
    };
    eventually(PATIENCE, claims_quickly).await;
}
