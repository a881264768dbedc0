//! The queries of operators see each event once, whether it is in the source table or in the retry table.

use consign_conformance::store::settlement::sent;
use consign_core::event::EventId;
use consign_store::SourceOutbox;
use consign_store::criteria::Criteria;
use consign_store::replay::ReplayFilter;
use consign_store::trace::Sought;
use consign_store::walk::Position;

use super::{HOUR, audit, insert, relay, site, states};
use crate::append_only::{send, settle, take};
use crate::site::{Place, Site};

on_every_database!(
    counts_traces_and_scans_cover_both_tables,
    a_prefix_search_pages_through_both_tables,
    a_replay_leaves_the_row_marked_as_sent
);

/// Leaves a1 and a2 sent, a3 in the retry table, b1 dead, and a4 and b2 unread.
async fn history(site: &Site) -> SourceOutbox {
    let relay = relay(site).await;
    insert(site, "a1 a2 a3 b1").await;
    let [a1, a2, a3, b1] = take(&relay, 9).await.try_into().unwrap();
    settle(&relay, [sent(a1), sent(a2), a3.release(HOUR, "later"), b1.dead("bad")]).await;
    insert(site, "a4 b2").await;
    relay
}

async fn counts_traces_and_scans_cover_both_tables(place: Place) {
    let site = site(place).await;
    let relay = history(&site).await;
    site.run(&format!("UPDATE jobs SET made_at = {} WHERE id = 'b2'", site.ago(2 * HOUR))).await;
    let outbox = relay.outbox();

    let status = outbox.status().await.unwrap();
    assert_eq!((status.new, status.sent, status.dead), (Some(3), Some(2), Some(1)));
    assert!(status.oldest_pending > Some(HOUR) && outbox.oldest_pending().await.unwrap() > Some(HOUR));
    for (id, status) in [("a1", "SENT"), ("a3", "NEW"), ("b1", "DEAD"), ("b2", "NEW")] {
        let traced = outbox.trace(&EventId::stored(id)).await.unwrap().expect(id);
        assert_eq!((&*traced.status, traced.sent_at.is_some()), (status, status == "SENT"), "{id}");
    }
    let mut found = outbox.search(Sought::Aggregate("a"), Some(100), 9).await.unwrap().events;
    assert_eq!(outbox.search(Sought::Aggregate("a"), None, 9).await.unwrap().events, found);
    found.sort();
    assert_eq!(found, ["a1", "a2", "a3", "a4"]);
    assert_eq!(outbox.find_by_prefix("b", None, 9).await.unwrap().items.len(), 2);
    assert_eq!(outbox.count(&Criteria::new("NEW"), false).await.unwrap().matched, 3);
    assert_eq!(outbox.revisit(&["a1", "a3", "none"]).await.unwrap().len(), 2);

    let mut listed = Vec::new();
    let mut after = None;
    loop {
        let page = outbox.find(&Criteria::new("NEW"), false, after.as_ref(), 1).await.unwrap();
        listed.extend(page.items.into_iter().map(|found| found.event.event_id));
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    assert_eq!(listed, ["a3", "b2", "a4"]);

    for rows in [1, 2, 4] {
        let mut walked = Vec::new();
        let mut behind = Position::new();
        loop {
            let page =
                outbox.walk(&behind, rows, |it| Some((it.event.id.to_string(), it.is_sent))).await.unwrap();
            walked.extend(page.kept.into_iter().map(|(id, is_sent)| id + if is_sent { "+" } else { "" }));
            behind = page.end;
            if page.rows < rows {
                break;
            }
        }
        assert_eq!(walked, ["a3", "b1", "a1+", "a2+", "a4", "b2"], "pages of {rows}");
    }
}

async fn a_prefix_search_pages_through_both_tables(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    insert(&site, "a1 a2 a3 a4").await;
    let [a1, a2, a3, a4] = take(&relay, 9).await.try_into().unwrap();
    settle(&relay, [sent(a1), sent(a2), a3.dead("bad"), a4.dead("bad")]).await;
    insert(&site, "a5 b1").await;

    for limit in [1_u32, 2, 3, 5] {
        let mut after: Option<String> = None;
        for wanted in ["a3", "a4", "a1", "a2", "a5"].chunks(limit as usize) {
            let page = relay.outbox().find_by_prefix("a", after.as_deref(), limit).await.unwrap();
            let mut ids: Vec<&str> = page.items.iter().map(|found| found.event.event_id.as_str()).collect();
            ids.sort_unstable();
            let mut wanted = wanted.to_vec();
            wanted.sort_unstable();
            assert_eq!(ids, wanted, "pages of {limit}");
            after = page.next;
        }
        assert_eq!(after, None, "pages of {limit}");
    }
}

async fn a_replay_leaves_the_row_marked_as_sent(place: Place) {
    let site = site(place).await;
    let relay = history(&site).await;
    assert_eq!(send(&relay, 9).await, "a4b2");
    let outbox = relay.outbox();
    let until = Some(outbox.moment(std::time::Duration::ZERO).await.unwrap());
    let filter = ReplayFilter { aggregate: Some("a".into()), until, ..ReplayFilter::default() };

    let mut replayed = Vec::new();
    let mut after = None;
    loop {
        let page = outbox.replay_page(&filter, after.as_deref(), 2).await.unwrap();
        let ids: Vec<EventId> = page.chosen.into_iter().map(|event| event.event_id).collect();
        replayed.extend(outbox.replay(&ids, &audit()).await.unwrap().iter().map(EventId::to_string));
        after = page.next;
        if after.is_none() {
            break;
        }
    }

    assert_eq!(replayed, ["a1", "a2", "a4"]);
    let before = states(&site).await;
    assert_eq!(before, ["done", "done", "open", "failed", "done", "done"]);
    assert_eq!(send(&relay, 9).await, "a1*a2*a4*");
    assert_eq!(states(&site).await, before);
    assert_eq!(site.lines("SELECT event_id FROM consign_copy ORDER BY event_id").await, ["a3", "b1"]);
    assert_eq!(site.number("SELECT COUNT(*) FROM consign_audit").await, 3);
}
