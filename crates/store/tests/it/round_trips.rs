//! The round trips of frequent work, which add up on a distant server.

use std::time::Duration;

use consign_conformance::store::request::{claim, settle};
use consign_core::settle::Settled;

use crate::site::{Place, Site, outbox_on};

on!(mysql, postgres:
    reading_the_layout_of_an_outbox_takes_few_round_trips,
    postponing_events_with_different_delays_takes_few_round_trips,
);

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
