//! The round trips of the work that every command does first, which add up on a distant server.

use crate::site::{Place, Site, outbox_on};

on!(mysql, postgres: reading_the_layout_of_an_outbox_takes_few_round_trips);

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
