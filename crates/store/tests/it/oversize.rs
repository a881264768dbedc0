//! Payloads that exceed the relay's size limit.

use consign_conformance::proxy::Direction;
use consign_conformance::store::request::{ids, request};
use consign_core::ports::{Claimed, OutboxStore};
use consign_core::relay::DeadHead;
use consign_core::settle::{SettleBatch, Settled};
use consign_store::order::OrderSettings;
use consign_store::{Outbox, PayloadColumn};

use crate::site::{Place, Site, outbox_on};

on_every_database!(
    an_oversized_payload_is_dead_lettered_unread_and_other_rows_are_claimed,
    an_oversized_payload_is_dead_lettered_unread_in_ordered_mode,
);

const LIMIT: u64 = 1 << 20;
const LONG: u64 = 8 << 20;

/// Creates three events of one aggregate. The second is too large.
async fn site(place: Place) -> Site {
    let site = Site::ordered(place, PayloadColumn::LongBlob).await;
    site.insert_all(&["a", "b", "c"]).await;
    let text = match place {
        Place::Server(_) => format!("REPEAT('x', {LONG})"),
        Place::File => format!("CAST(hex(zeroblob({})) AS BLOB)", LONG / 2),
        Place::Postgres => format!("CAST(REPEAT('x', {LONG}) AS BYTEA)"),
    };
    site.update(&format!("payload = {text} WHERE event_id = 'b'")).await;
    site
}

/// Settles the oversized event and checks that it is DEAD, with its size and the limit in the reason.
async fn check(site: &Site, settler: &impl OutboxStore, claimed: Claimed) {
    assert_eq!(ids(&claimed), ["a", "c"]);
    let batch = SettleBatch { settlements: claimed.to_settle, repeat: false };
    let settled = settler.settle(&batch).await.expect("the settle succeeds");
    assert!(settled.iter().all(|settled| *settled == Settled::Applied), "{settled:?}");
    let dead = site.rows("SELECT status, last_error FROM outbox_event WHERE event_id = 'b'").await;
    let [status, reason] = &dead[0][..] else { panic!("{dead:?}") };
    assert_eq!(status.as_deref(), Some("DEAD"));
    let reason = reason.as_deref().unwrap_or_default();
    assert!(reason.contains(&LONG.to_string()) && reason.contains(&LIMIT.to_string()), "{reason}");
}

/// A claim always takes at least one row, but must not read a payload that is known to be too large.
async fn an_oversized_payload_is_dead_lettered_unread_and_other_rows_are_claimed(place: Place) {
    let site = site(place).await;
    let outbox = site.outbox().await.with_payload_max(LIMIT);
    if place == Place::File {
        let claimed = outbox.claim(request(10)).await.expect("the claim succeeds");
        return check(&site, &outbox, claimed).await;
    }
    let (proxy, open) = site.behind_proxy().await;
    let counted = outbox_on(open(1));

    let claimed = counted.with_payload_max(LIMIT).claim(request(10)).await.expect("the claim succeeds");

    let read = proxy.bytes(Direction::ToClient);
    assert!(read < LIMIT, "{read} bytes came from the server");
    check(&site, &outbox, claimed).await;
}

async fn an_oversized_payload_is_dead_lettered_unread_in_ordered_mode(place: Place) {
    let site = site(place).await;
    let settings = OrderSettings { partitions: 0, dead: DeadHead::Skip };
    let outbox: Outbox = site.outbox().await.with_payload_max(LIMIT);
    let ordered = outbox.clone().ordered(settings);

    let claimed = ordered.claim(request(10)).await.expect("the claim succeeds");

    check(&site, &outbox, claimed).await;
}
