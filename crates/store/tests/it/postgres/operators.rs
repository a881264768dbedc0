//! Operator queries on an outbox whose columns have types that reject some input.

use consign_core::event::EventId;
use consign_core::route::RouteTable;
use consign_store::destination::DestinationFilter;
use consign_store::record::DeadFilter;
use consign_store::replay::ReplayFilter;
use consign_store::trace::Sought;

use crate::site::{Place, Site};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn input_that_a_column_cannot_hold_finds_nothing() {
    const ID: &str = "0190a1b2-0000-7000-8000-0000000000ff";
    let site = Site::empty(Place::Postgres).await;
    site.run(&format!(
        "CREATE TYPE state AS ENUM ('NEW', 'SENDING', 'SENT', 'DEAD', 'DISCARDED');
         CREATE TYPE kind AS ENUM ('Paid');
         CREATE TABLE outbox_event (event_id UUID PRIMARY KEY, aggregate_id UUID, event_type kind, payload JSONB,
             status state, attempts INT, available_at TIMESTAMP, created_at TIMESTAMP, destination kind,
             lease_token TEXT, locked_until TIMESTAMP);
         CREATE INDEX ON outbox_event (aggregate_id);
         INSERT INTO outbox_event VALUES ('{ID}', '{ID}', 'Paid', '1', 'DEAD', 1, now(), now(), 'Paid')"
    ))
    .await;
    let outbox = site.outbox().await;

    for (id, kind, found) in [(ID, "Paid", 1), ("7", "Other", 0), ("\0", "\0", 0)] {
        let destination = Some(DestinationFilter::new("Paid", &RouteTable::default()));
        let dead = DeadFilter { event_type: Some(kind.into()), destination, ..DeadFilter::default() };
        let replay = ReplayFilter { aggregate: Some(id.into()), ..ReplayFilter::default() };
        let counts = [
            outbox.search(Sought::Aggregate(id), Some(9), 9).await.unwrap().events.len(),
            outbox.trace(&EventId::stored(id)).await.unwrap().iter().count(),
            outbox.dead(&dead).await.unwrap().len(),
            outbox.replay_page(&replay, None, 1).await.unwrap().next.iter().count(),
        ];
        assert_eq!(counts, [found; 4], "{id:?}");
    }
    assert_eq!(outbox.status().await.unwrap().dead, Some(1));
}
