//! Records of in-doubt HTTP calls and their results, with the minimal outbox table.

use std::sync::Arc;
use std::time::Duration;

use consign_core::effect::{Answer, Ending, InDoubtLog, LearntBy, OutgoingCall, Past, Verdict};
use consign_core::event::EventId;
use consign_core::lease::{ClaimRequest, PublishLimits};
use consign_core::outcome::Proof;
use consign_core::ports::{OutboxStore, StoreError};
use consign_core::route::{DestinationName, Route};
use consign_core::settle::{SettleBatch, Settled};
use consign_core::time::Monotonic;
use consign_store::{Outbox, Schema};
use futures_util::future::join_all;

use crate::site::{Place, Site};

mod calls;
mod first_pushes;
mod rejected_rows;
mod reused_ids;

on_every_database!(
    only_one_of_many_concurrent_calls_is_recorded_as_the_first,
    result_and_follow_up_are_written_under_the_lease_token_or_not_at_all
);
on_every_server!(a_locked_in_doubt_record_does_not_block_calls_for_other_ids);

const HOUR: Duration = Duration::from_hours(1);

async fn site(place: Place) -> (Site, Outbox) {
    let site = Site::contract(place).await;
    Schema::new(site.database().await).with_effects().apply().await.unwrap();
    let outbox = site.outbox().await;
    (site, outbox)
}

fn copy(number: usize) -> OutgoingCall {
    OutgoingCall {
        reference: None,
        id: EventId::stored("e"),
        destination: DestinationName::new("pay"),
        token: number.to_string(),
        within: HOUR,
    }
}

async fn only_one_of_many_concurrent_calls_is_recorded_as_the_first(place: Place) {
    let (_site, outbox) = site(place).await;
    let relays = &[outbox.doubts(), outbox.doubts()];
    let is_first = async |number: usize| {
        relays[number % 2].depart(&copy(number)).await.is_ok_and(|(_, past)| past == Past::Clear)
    };

    let firsts = join_all((0..9).map(is_first)).await;

    assert_eq!(firsts.iter().filter(|first| **first).count(), 1);
    let first = copy(firsts.iter().position(|first| *first).unwrap());
    assert_eq!(relays[0].depart_again(&copy(10), &first.token).await, Ok(true));
    assert_eq!(relays[1].depart_again(&copy(11), &first.token).await, Ok(false));
    relays[0].land(&first, true).await.unwrap();
    assert!(!is_first(12).await, "a late rejection of the first call must not affect the second");
    relays[0].land(&copy(10), true).await.unwrap();
    assert!(is_first(13).await);
}

/// The locking read names only the first column of the key, and must not reach the next row.
async fn a_locked_in_doubt_record_does_not_block_calls_for_other_ids(place: Place) {
    let (site, outbox) = site(place).await;
    let doubts = outbox.doubts();
    let insert = "INSERT INTO consign_effect_doubt (event_id, outbox, destination)
                  VALUES ('b', 'outbox_event', ''), ('d', 'outbox_event', '')";
    let held = site.hold(insert).await;

    for ids in [&["a"][..], &["a", "c", "e"]] {
        let copies: Vec<_> =
            ids.iter().map(|id| OutgoingCall { id: EventId::stored(*id), ..copy(1) }).collect();
        let departed = join_all(copies.iter().map(|copy| doubts.depart(copy))).await;
        assert!(departed.iter().all(Result::is_ok), "{departed:?}");
    }
    held.release().await;
}

/// Claims the event and builds a provider response with this reference and a body that is invalid JSON.
async fn answered(outbox: &Outbox, reference: u8, follow_up: &str) -> SettleBatch {
    let now = Monotonic::new(HOUR);
    let destination = DestinationName::new("pay");
    let request = ClaimRequest::new(1, 1 << 20, HOUR, [reference; 16], now);
    let claim = outbox.claim(request).await.unwrap().claims.remove(0);
    let (key, _) = outbox.doubts().depart(&copy(reference.into())).await.unwrap();
    let route = Route { destination: destination.clone(), key: String::new() };
    let (publish, pending) =
        claim.start(now, PublishLimits { deadline: HOUR, margin: Duration::ZERO }, route).unwrap();
    let answer = Answer {
        status: Some(200),
        reference: Some(format!("re_{reference}")),
        body: "[1e999]".into(),
        follow_up: Some(follow_up.into()),
        ..Answer::bare(Verdict::Confirmed, LearntBy::Answer)
    };
    let ending = Ending { event: publish.event, destination, key, answer, conclusive: true, harmless: false };
    SettleBatch { settlements: vec![pending.confirmed(Proof::Answered(Arc::new(ending)))], repeat: false }
}

async fn result_and_follow_up_are_written_under_the_lease_token_or_not_at_all(place: Place) {
    const SWEEP: &str = "UPDATE outbox_event SET status = 'NEW', lease_token = NULL";
    let (site, outbox) = site(place).await;
    site.insert("e").await;
    let results = async || {
        site.lines("SELECT CONCAT_WS('|', reference, second_reference, CASE WHEN doubled THEN 1 ELSE 0 END) FROM consign_effect_result")
            .await
    };
    let events = async || site.lines("SELECT status FROM outbox_event ORDER BY status").await;
    let late = answered(&outbox, 1, "Done").await;
    site.run(SWEEP).await;
    let unfit = answered(&outbox, 2, &"long".repeat(100)).await;

    assert_eq!(outbox.settle(&late).await, Ok(vec![Settled::Fenced]));
    assert!(matches!(outbox.settle(&unfit).await, Err(StoreError::Data(_))));
    assert_eq!((results().await, events().await), (vec![], vec!["SENDING".into()]));

    site.run(SWEEP).await;
    let timely = answered(&outbox, 3, "Done").await;
    assert_eq!(outbox.settle(&timely).await, Ok(vec![Settled::Applied]));
    let repeated = outbox.settle(&SettleBatch { repeat: true, ..timely }).await;
    assert_eq!(repeated, Ok(vec![Settled::AlreadyApplied]));
    assert_eq!(results().await, ["re_3|re_1|1"]);
    assert_eq!(events().await, ["NEW", "SENT"]);
    let open = outbox.open_effects("pay", Duration::ZERO, 9).await.unwrap();
    assert_eq!(open.doubles[0].answer.status, Some(200));
}
