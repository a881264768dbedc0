//! Findings, status and concurrent transactions in ordered mode.

mod cost;
mod first_start;
mod scheduled;

use consign_conformance::ordered::OrderedRow;
use consign_conformance::store::request::{claim, ids};
use consign_conformance::store::settlement::sent;
use consign_core::finding::Severity;
use consign_core::relay::DeadHead;
use consign_store::PayloadColumn;
use consign_store::order::{BlockedAggregate, OrderSettings};

use crate::mysql::server::settle;
use crate::site::{Place, Site};

on_every_database!(the_requirements_of_ordering_are_reported, blocked_aggregates_are_reported);
on_every_server!(a_row_that_commits_late_waits_for_its_aggregate_and_is_not_lost,);

pub const BLOCK: OrderSettings = OrderSettings { partitions: 0, dead: DeadHead::Block };

async fn the_requirements_of_ordering_are_reported(place: Place) {
    let findings = async |site: &Site| {
        let findings = site.outbox().await.ordered(BLOCK).ordered_findings().await.expect("findings");
        let severities = findings.iter().map(|finding| (finding.code, finding.severity)).collect::<Vec<_>>();
        (severities, findings)
    };
    let fine = [("outbox-order-sequence", Severity::Fine), ("outbox-order-index", Severity::Fine)];
    assert_eq!(findings(&Site::ordered(place, PayloadColumn::Json).await).await.0, fine);

    let contract = Site::contract(place).await;
    let (severities, found) = findings(&contract).await;
    assert_eq!(
        severities,
        [("outbox-order-sequence", Severity::Warning), ("outbox-order-index", Severity::Warning)]
    );
    contract.run(found[1].fix.split_once("or ").expect("a statement").1).await;
    assert_eq!(findings(&contract).await.0[1], fine[1]);
}

async fn blocked_aggregates_are_reported(place: Place) {
    for (site, full) in
        [(Site::ordered(place, PayloadColumn::Json).await, true), (Site::contract(place).await, false)]
    {
        let rows = [
            OrderedRow::new("a", "1").status("DEAD"),
            OrderedRow::new("b", "1"),
            OrderedRow::new("c", "1"),
            OrderedRow::new("d", "2"),
            OrderedRow::new("e", "2").status("DEAD"),
        ];
        site.append(&rows, 0, full).await;

        let status = site.outbox().await.ordered(BLOCK).order_status().await.expect("a status");

        let blocked = BlockedAggregate {
            aggregate_type: None,
            aggregate_id: "1".into(),
            event_id: Some("a".into()),
            dead: 1,
            waiting: 2,
        };
        assert_eq!((status.blocked, status.relays, status.free), (vec![blocked], vec![], 0));
    }
}

pub fn rows(aggregate: u32, count: u32) -> Vec<OrderedRow> {
    (0..count).map(|step| OrderedRow::new(format!("{aggregate}-{step:05}"), aggregate.to_string())).collect()
}

async fn a_row_that_commits_late_waits_for_its_aggregate_and_is_not_lost(place: Place) {
    let site = Site::ordered(place, PayloadColumn::Json).await;
    let outbox = site.outbox().await.ordered(BLOCK);
    let late = site.hold("INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload) VALUES ('late', '1', 'T', '1')").await;
    site.append(&rows(1, 2), 0, true).await;
    let first = claim(&outbox, 1).await;
    late.commit().await;

    assert!(claim(&outbox, 10).await.claims.is_empty(), "a row of the aggregate is SENDING");
    settle(&outbox, first.claims.into_iter().map(sent).collect()).await;
    assert_eq!(ids(&claim(&outbox, 10).await), ["late", "1-00001"]);
}
