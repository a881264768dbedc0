//! The round trips of the work that every command does first, which add up on a distant server.

use crate::site::{Place, Site, outbox_on};

on!(mysql, postgres: reading_the_layout_of_an_outbox_takes_few_round_trips);

async fn reading_the_layout_of_an_outbox_takes_few_round_trips(place: Place) {
    let site = Site::migrated(place).await;
    let (proxy, open) = site.behind_proxy().await;
    let database = open(1);
    database.run("SELECT 1").await.unwrap();
    let before = proxy.round_trips();

    outbox_on(database).shape().await.unwrap();

    let round_trips = proxy.round_trips() - before;
    println!("{round_trips} round trips");
    // A new connection prepares each query first, and the pool may add a ping before and after.
    assert!((1..=20).contains(&round_trips));
}
