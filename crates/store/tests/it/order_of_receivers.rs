//! What an ordered claim takes if events are scheduled, or go to several receivers.

use std::time::Duration;

use consign_conformance::store::request::{claim, ids};
use consign_core::route::{DestinationName, RouteTable, Rule, Template};
use consign_store::outbox::ordered::blockers::find_blockers;
use consign_store::outbox::ordered::receivers::Receivers;
use consign_store::{Outbox, PayloadColumn};

use crate::ordered::BLOCK;
use crate::site::{Place, Site};

on_every_database!(
    a_scheduled_event_takes_its_place_at_its_due_time,
    an_event_waits_only_for_those_of_its_own_receiver,
);

/// Returns a table with the index on aggregates, and one without it.
async fn sites(place: Place) -> [Site; 2] {
    [Site::ordered(place, PayloadColumn::Json).await, Site::migrated(place).await]
}

/// Replaces the rows with events of one aggregate: an id, a type, and how many seconds ago each was created and due.
async fn write(site: &Site, events: &[(&str, &str, u64, u64)]) {
    site.run("DELETE FROM outbox_event").await;
    for (id, event_type, created, due) in events {
        let [created, due] = [created, due].map(|seconds| site.ago(Duration::from_secs(*seconds)));
        site.run(&format!(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, created_at, available_at)
             VALUES ('{id}', '1', {}, '{{}}', {created}, {due})",
            site.text(event_type)
        ))
        .await;
    }
}

async fn fail(site: &Site, id: &str) {
    let failure =
        "attempts = 1, last_outcome = 'retry', last_error = 'no', available_at = '2037-01-01 00:00:00'";
    site.update(&format!("{failure} WHERE event_id = '{id}'")).await;
}

async fn claimed(outbox: &Outbox, limit: u32) -> String {
    ids(&claim(&outbox.ordered(BLOCK), limit).await).join(" ")
}

async fn a_scheduled_event_takes_its_place_at_its_due_time(place: Place) {
    let events = [
        ("remind", "T", 900, 200),
        ("expire", "T", 900, 400),
        ("warn", "T", 900, 500),
        ("paid", "T", 600, 600),
        ("asked", "T", 300, 300),
    ];
    for site in &sites(place).await {
        let outbox = &site.outbox().await;

        write(site, &events).await;
        assert_eq!(claimed(outbox, 9).await, "paid warn expire asked remind");
        write(site, &events).await;
        assert_eq!(claimed(outbox, 1).await, "paid");

        write(site, &events[2..4]).await;
        fail(site, "paid").await;
        let blockers = find_blockers(outbox, None).await.unwrap();
        assert_eq!((&*blockers[0].event_id, &blockers[0].followers[..]), ("paid", &["warn".to_owned()][..]));
        assert_eq!(claimed(outbox, 9).await, "");

        write(site, &events[2..4]).await;
        site.update("status = 'DEAD' WHERE event_id = 'paid'").await;
        assert_eq!(claimed(outbox, 9).await, "");
        assert_eq!(outbox.ordered(BLOCK).order_status().await.unwrap().blocked[0].waiting, 1);
    }
}

async fn an_event_waits_only_for_those_of_its_own_receiver(place: Place) {
    let [broker, hook] = ["broker", "it's a hook"].map(DestinationName::new);
    let rule = |event_type: &str, destination: &DestinationName| Rule {
        event_type: event_type.into(),
        destination: destination.clone(),
        key: Template::parse("k").unwrap(),
        retry: None,
    };
    let rules = vec![rule("Mäil'); *", &hook), rule("Text", &hook), rule("*", &broker)];
    let routes = RouteTable::new(rules, vec![broker, hook.clone()]).with_separate_orders(vec![hook]);
    let events = [
        ("mail", "Mäil'); 1", 9, 9),
        ("paid", "Paid", 8, 8),
        ("text", "Text", 7, 7),
        ("named", "Text", 6, 6),
        ("lower", "text", 5, 5),
    ];

    for site in &sites(place).await {
        let outbox = &site.outbox().await;
        outbox.set_receivers(Receivers::of(&routes));
        let prepare = async || {
            write(site, &events).await;
            site.update("destination = 'broker' WHERE event_id = 'named'").await;
        };

        for (id, blocked, taken) in [("mail", 1, "paid named lower"), ("paid", 2, "mail text")] {
            prepare().await;
            fail(site, id).await;
            assert_eq!(find_blockers(outbox, None).await.unwrap()[0].followers.len(), blocked);
            assert_eq!(claimed(outbox, 9).await, taken);
        }

        prepare().await;
        site.update("status = 'DEAD' WHERE event_id IN ('mail', 'paid')").await;
        assert_eq!(claimed(outbox, 9).await, "text", "a dead call to a third party holds back nothing");
        let blocked = outbox.ordered(BLOCK).order_status().await.unwrap().blocked;
        assert_eq!(
            blocked.iter().map(|it| (it.event_id.as_deref(), it.waiting)).collect::<Vec<_>>(),
            [(Some("paid"), 2)]
        );
    }
}
