//! Which pushes are sent without an in-doubt record, and which records they leave.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use consign_core::effect::SecondCopy::Harmless;
use consign_core::effect::{Answer, Attempt, Conversation, Reply, key_of};
use consign_core::event::{Event, PUSHED_HEADER};
use consign_core::outcome::Outcome;
use consign_store::Outbox;
use consign_store::effect::first_push::{FirstPush, FirstPushes};
use consign_store::outbox::effect::push_cutoff::PushCutoff;
use consign_store::retention::OnSent::Keep;
use consign_testkit::waiting::wait_for;
use futures_util::FutureExt;

use super::calls::{NO_ANSWER, Scripted, call, claim, create, done, migrate, settle, write};
use crate::site::{Place, Site, outbox_on};

on_every_database!(
    an_accepted_first_push_writes_only_its_result,
    a_failed_first_push_leaves_its_in_doubt_record,
    an_id_with_any_record_is_not_a_first_push,
    a_lookup_that_begins_during_a_claim_serves_only_that_claim,
    beside_another_outbox_only_a_stored_push_with_an_unused_id_skips_its_record,
);
on!(postgres: after_a_claim_with_pushes_the_next_claim_starts_their_lookup);
on!(sqlite: a_slow_first_push_is_recorded_before_its_response);
on!(sqlite: a_read_serves_one_push_of_its_own_claim);
on!(sqlite: a_refresh_of_the_cutoff_does_not_queue_behind_another);

const IN_DOUBT: &str = "SELECT event_id FROM consign_effect_doubt WHERE doubtful_since IS NOT NULL";

async fn with_event(place: Place) -> (Site, Outbox) {
    let site = Site::empty(place).await;
    let outbox = create(&site, "one", Keep).await;
    migrate(&site).await;
    write(&site, &outbox, "e", "{}").await;
    (site, outbox)
}

async fn first_push(outbox: &Outbox, event: &Arc<Event>) -> Option<FirstPush> {
    let pushes = FirstPushes::new(outbox.doubts());
    pushes.prefetch(&[event], None);
    pushes.take(event).await
}

async fn push(outbox: &Outbox, attempt: &Attempt, handler: &mut impl Conversation) -> Outcome {
    first_push(outbox, &attempt.event).await.expect("the id has no record").run(attempt, handler).await
}

async fn an_accepted_first_push_writes_only_its_result(place: Place) {
    let (site, outbox) = with_event(place).await;
    for id in ["first", "second"] {
        write(&site, &outbox, id, "{}").await;
        let (attempt, pending) = claim(&outbox, Harmless).await;
        let mut handler = Scripted { reply: done("a"), key: None };

        let outcome = push(&outbox, &attempt, &mut handler).await;

        assert_eq!(handler.key, Some(key_of(&attempt.event.id)));
        assert_eq!(site.lines("SELECT event_id FROM consign_effect_doubt").await, [""; 0]);
        settle(&outbox, pending, &outcome).await;
        let records = outbox.effects_of(&attempt.event).await.unwrap();
        assert!(
            records.done(id).unwrap().since < super::HOUR,
            "only the start time reveals a reused numeric id"
        );
    }
}

async fn a_failed_first_push_leaves_its_in_doubt_record(place: Place) {
    let (site, outbox) = with_event(place).await;
    let (attempt, _pending) = claim(&outbox, Harmless).await;
    let mut handler = Scripted { reply: NO_ANSWER, key: None };

    let outcome = push(&outbox, &attempt, &mut handler).await;

    assert!(matches!(outcome, Outcome::Unknown(_)), "{outcome:?}");
    assert_eq!(site.lines(IN_DOUBT).await, ["e"]);
    write(&site, &outbox, "e", "{}").await;
    assert_eq!(call(&outbox, Harmless, done("a")).await.key, handler.key);
    assert_eq!(site.lines(IN_DOUBT).await, [""; 0]);
}

async fn an_id_with_any_record_is_not_a_first_push(place: Place) {
    let (site, outbox) = with_event(place).await;
    for (id, reply) in [("confirmed", done("a")), ("in-doubt", NO_ANSWER)] {
        write(&site, &outbox, id, "{}").await;
        call(&outbox, Harmless, reply).await;
    }
    site.run(
        "INSERT INTO consign_effect_doubt (event_id, outbox, destination, effect_key) \
         VALUES ('renewed', 'one', '', 'key'), ('shared', 'two', '', NULL)",
    )
    .await;

    for id in ["confirmed", "in-doubt", "renewed", "shared", "new"] {
        write(&site, &outbox, id, "{}").await;
        let (attempt, _pending) = claim(&outbox, Harmless).await;
        assert_eq!(first_push(&outbox, &attempt.event).await.is_some(), id == "new", "{id}");
    }
}

async fn a_lookup_that_begins_during_a_claim_serves_only_that_claim(place: Place) {
    let (site, outbox) = with_event(place).await;
    let (attempt, _pending) = claim(&outbox, Harmless).await;
    assert!(first_push(&outbox, &attempt.event).await.is_some());
    write(&site, &outbox, "f", "{}").await;
    let (attempt, _pending) = claim(&outbox, Harmless).await;
    assert!(first_push(&outbox, &attempt.event).await.is_some());

    site.run("INSERT INTO consign_effect_doubt (event_id, outbox, destination) VALUES ('f', 'one', '')")
        .await;

    assert!(first_push(&outbox, &Arc::new(Event::clone(&attempt.event))).await.is_none());
}

async fn after_a_claim_with_pushes_the_next_claim_starts_their_lookup(place: Place) {
    let site = Site::migrated(place).await;
    migrate(&site).await;
    let (proxy, open) = site.behind_proxy().await;
    let outbox = outbox_on(open(2));

    // A lookup that starts after its claim needs two round trips. An early one may still be running.
    wait_for("a push that waits for no lookup", async || {
        site.run(
            "INSERT INTO outbox_event (event_id, event_type, payload) VALUES (gen_random_uuid(), 'T', '1')",
        )
        .await;
        let (attempt, _pending) = claim(&outbox, Harmless).await;
        site.run("SELECT 1").await;
        let before = proxy.round_trips();
        assert!(first_push(&outbox, &attempt.event).await.is_some());
        (proxy.round_trips() == before).then_some(())
    })
    .await;
}

async fn beside_another_outbox_only_a_stored_push_with_an_unused_id_skips_its_record(place: Place) {
    let (site, one) = with_event(place).await;
    let two = create(&site, "two", Keep).await;
    write(&site, &two, "f", "{}").await;
    call(&one, Harmless, done("a")).await;
    call(&two, Harmless, done("b")).await;

    for (outbox, id) in [(&one, "new"), (&two, "new"), (&one, "f")] {
        write(&site, outbox, id, "{}").await;
        let (direct, _pending) = claim(outbox, Harmless).await;
        let mut stored = Event::clone(&direct.event);
        stored.headers.push((PUSHED_HEADER.into(), "billing".into()));

        assert!(first_push(outbox, &direct.event).await.is_none());
        assert_eq!(first_push(outbox, &Arc::new(stored)).await.is_some(), id == "new");
    }
}

async fn a_read_serves_one_push_of_its_own_claim(place: Place) {
    let (_site, outbox) = with_event(place).await;
    let (attempt, _pending) = claim(&outbox, Harmless).await;
    let pushes = FirstPushes::new(outbox.doubts());
    let claim_again = || {
        let event = Arc::new(Event::clone(&attempt.event));
        pushes.prefetch(&[&event], None);
        event
    };

    drop(claim_again());
    assert!(pushes.take(&attempt.event).await.is_none(), "the read belongs to another claim");
    let first = claim_again();
    assert!(pushes.take(&first).await.is_some());
    assert!(pushes.take(&first).await.is_none(), "the read was used");
    assert!(pushes.take(&claim_again()).await.is_none(), "the first push is not settled yet");
    drop(first);
    assert!(pushes.take(&claim_again()).await.is_some());
}

async fn a_slow_first_push_is_recorded_before_its_response(place: Place) {
    let (site, outbox) = with_event(place).await;
    let (attempt, _pending) = claim(&outbox, Harmless).await;
    let mut handler = Unresponsive;

    tokio::select! {
        outcome = push(&outbox, &attempt, &mut handler) => panic!("the push has ended: {outcome:?}"),
        id = wait_for("the in-doubt record", async || site.lines(IN_DOUBT).await.pop()) => assert_eq!(id, "e"),
    }
}

struct Unresponsive;

impl Conversation for Unresponsive {
    fn left(&self) -> Duration {
        Duration::from_millis(20)
    }

    async fn connect(&mut self) -> Result<(), Outcome> {
        Ok(())
    }

    async fn send(&mut self, _: &str) -> Reply {
        std::future::pending().await
    }

    async fn look_up(&mut self, _: &str) -> Result<Option<Answer>, Outcome> {
        Ok(None)
    }
}

async fn a_refresh_of_the_cutoff_does_not_queue_behind_another(place: Place) {
    let site = Site::migrated(place).await;
    let cutoff = PushCutoff::new(site.database().await, "shop", "one", None);
    let mut running = pin!(cutoff.refresh());
    running.as_mut().now_or_never();

    assert_eq!(cutoff.refresh().now_or_never(), Some(()));
}
