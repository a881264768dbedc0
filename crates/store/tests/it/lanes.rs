//! A claim that leaves out a lane reads only a window of its backlog, and the next one goes on from there.

use std::sync::Arc;
use std::time::{Duration, Instant};

use consign_conformance::ordered::OrderedRow;
use consign_conformance::store::request::{claim_as, ids, request};
use consign_core::lanes::{Lane, Quotas};
use consign_core::ports::OutboxStore;
use consign_store::PayloadColumn;
use consign_testkit::waiting::PATIENCE;

use crate::ordered::BLOCK;
use crate::site::{Place, Site};

on_every_database!(a_backlog_is_passed_in_windows_and_hides_no_new_event);

/// Claims without the lanes in `except`, and returns the ids. The lanes in `newest` go newest first.
pub async fn claim_with_quotas(outbox: &impl OutboxStore, except: &[Lane], newest: &[Lane]) -> String {
    let with_quotas = || {
        let mut quotas = Quotas::default();
        quotas.except = except.to_vec();
        quotas.newest = newest.to_vec();
        let mut request = request(9);
        request.quotas = Some(Arc::new(quotas));
        request
    };
    ids(&claim_as(outbox, with_quotas).await).join(" ")
}

async fn a_backlog_is_passed_in_windows_and_hides_no_new_event(place: Place) {
    let site = Site::ordered(place, PayloadColumn::Json).await;
    let row = |number: u32| OrderedRow::new(format!("e{number:05}"), number.to_string());
    site.append(&(0..12_500).map(row).collect::<Vec<_>>(), 0, false).await;
    // Only the ids tell the windows apart.
    site.update("available_at = '2020-01-01 00:00:00.000000'").await;
    let backlog = [Lane::new(None, "OrderPaid", false)];
    let healthy = [Lane::new(None, "Healthy", false)];
    let add_healthy = async |ids: &str| {
        site.update(&format!(
            "event_type = 'Healthy', status = 'NEW', attempts = 0 WHERE event_id IN ({ids})"
        ))
        .await;
    };

    for is_ordered in [false, true] {
        let outbox = site.outbox().await;
        let ordered = outbox.ordered(BLOCK);
        let claim = async |newest: &[Lane]| {
            if is_ordered {
                claim_with_quotas(&ordered, &backlog, newest).await
            } else {
                claim_with_quotas(&outbox, &backlog, newest).await
            }
        };
        add_healthy("'e00007', 'e10200', 'e12499'").await;
        assert_eq!([claim(&[]).await, claim(&[]).await, claim(&[]).await], ["e00007", "e12499", "e10200"]);

        // A row that commits behind the cursor is found by the next pass.
        add_healthy("'e00007', 'e12499'").await;
        assert_eq!(claim(&healthy).await, "e12499");
        let deadline = Instant::now() + PATIENCE;
        while claim(&healthy).await != "e00007" {
            assert!(Instant::now() < deadline, "no further pass has begun");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
}
